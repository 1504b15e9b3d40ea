"""The `own_snapshots` section of a cluster file: the bucket where the cluster stores its own snapshots."""

from typing import Self

from pydantic import model_validator

from holdfast.models.storage import BucketName, ObjectFolder, RoleSpec, StoreAddress, StoreSecret


class OwnSnapshotsSpec(StoreAddress):
    """A bucket that Holdfast only reads."""

    bucket: BucketName
    folder: ObjectFolder | None = None
    credentials: StoreSecret | None = None
    role: RoleSpec | None = None

    @model_validator(mode="after")
    def _check_access(self) -> Self:
        if (self.role is None) == (self.credentials is None):
            raise ValueError("own_snapshots needs either role or credentials to read the bucket")
        self.check_ca_has_endpoint()
        return self

    @property
    def prefix(self) -> str:
        """The key prefix of the snapshots."""
        return f"{self.folder.strip('/')}/" if self.folder else ""
