"""A snapshot file that the command line has checked and uploaded, for a run to turn into a backup."""

from pydantic import Field

from holdfast.models.base import Model, Sha256Hex, Utc
from holdfast.models.node import NodeSurvey, SnapshotName
from holdfast.models.text import Lines, SafeText

MAX_MACHINES = 9  # their surveys are part of a run's input, whose size Step Functions limits


class Upload(Model):
    """The objects' keys follow from the run's id, so a request cannot point at anything else in the buckets."""

    file: SnapshotName
    raw_size: int = Field(gt=0, le=1 << 40)
    sha256: Sha256Hex  # of the database, as in `SnapshotObject`
    # Of the uploaded object, once it is stored. The run then copies its frames as they are.
    object_sha256: Sha256Hex | None = Field(default=None, exclude_if=lambda value: value is None)
    taken_at: Utc
    dated_by: SafeText  # the evidence for `taken_at`
    companion_sha256: Sha256Hex | None = None  # of the gzipped tar that becomes the secrets bundle
    warnings: Lines = ()  # for the manifest
    # The machines that the snapshot describes. The companion then holds one bundle for each, under its name.
    surveys: tuple[NodeSurvey, ...] = Field(default=(), max_length=MAX_MACHINES, exclude_if=lambda value: not value)
    # Of the files that those bundles were made from. Unlike the bundles, they are the same if the command is repeated.
    given_sha256: Sha256Hex | None = Field(default=None, exclude_if=lambda value: value is None)
    has_new_keys: bool = Field(default=False, exclude_if=lambda value: not value)
