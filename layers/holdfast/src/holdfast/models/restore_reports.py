"""The one-line JSON reports of the restore scripts (node_scripts/restore/).

Member and cluster ids are hexadecimal, as etcdctl prints them. The report of facts.sh, `RestoreFacts`, is in
models/restore.py.
"""

import base64
import binascii
import gzip
import io
import json
from typing import Annotated, Any

from pydantic import AfterValidator, Field, StringConstraints, model_validator

from holdfast.models.applications import ServingFaults
from holdfast.models.base import StoredModel
from holdfast.models.restore import RestoreFacts
from holdfast.models.text import Lines, SafeText, sanitize

HexId = Annotated[str, StringConstraints(pattern=r"^[0-9a-f]{1,16}$")]
# The transport's output limit bounds a report's transmitted size. This limit bounds its decompressed size.
_MAX_UNPACKED_BYTES = 4 * 1024 * 1024


class StoppedPods(StoredModel):
    """Report of stop_pods: the stopped containers, whose manifests were moved aside."""

    stopped: tuple[SafeText, ...]


class StartedPods(StoredModel):
    """Report of start_pods: the restarted containers."""

    started: tuple[SafeText, ...]


class PutBackReport(StoredModel):
    """Report of put_pods_back and put_unit_back: the containers or the unit that the rollback put back.

    Those in `down` are not running. They may already have been down before the restore.
    """

    back: tuple[SafeText, ...]
    down: tuple[SafeText, ...] = ()


class UnitReport(StoredModel):
    """Report of stop_unit, start_unit and enable_units."""

    unit: SafeText


class FetchReport(StoredModel):
    """Report of fetch: the size of the verified snapshot, and whether it was `prepared` before the approval."""

    bytes: int = Field(gt=32)
    prepared: bool = Field(default=False, exclude_if=lambda value: not value)


class RebuildReport(StoredModel):
    """Report of rebuild and prepare."""

    # The ids of all members of the new cluster, sorted. Every node must report the same ids.
    members: tuple[HexId, ...] = Field(min_length=1)
    tool: SafeText
    bumped: int = 0  # the revision bump; 0 if the tool does not support it
    owner: SafeText
    mode: SafeText


class ForgetReport(StoredModel):
    """Report of forget_new: whether there was anything to remove."""

    removed: bool


class OldDataReport(StoredModel):
    """Report of swap and put_aside: the old data's path, or "" if there was none."""

    kept: SafeText


class BundleFilesReport(StoredModel):
    """Report of fetch_bundle, renew_certificates, swap_files and put_files_back.

    `files` counts the files that the script handled. `kept` counts the old files that swap_files replaced and saved.
    """

    files: int
    kept: int = 0


class EtcdReadyReport(StoredModel):
    """Report of etcd_ready: a healthy member."""

    member_id: HexId
    cluster_id: HexId
    leader: HexId
    version: SafeText
    voters: int
    learners: int
    revision: int  # the member's latest revision at the time of the HashKV query
    at: int = 0  # the revision at which `hash` was computed; if 0, it was computed at `revision`
    # How many members, including this one, returned the same hash at `revision`. It is 0 if `at` is set: every node
    # then reports its hash at that revision, so the script does not compare them.
    alike: int = 0
    hash: int
    compact_revision: int


class KeyCounts(StoredModel):
    """Report of count_keys: the live keys at a revision, by resource (named as in formats/snapshot/keyspace.py).

    The script compresses the resources (gzip, base64) if the line would be too long.
    """

    revision: int = 0
    keys: int = 0
    other: int = 0
    resources: dict[str, int] = Field(default_factory=dict)

    @model_validator(mode="before")
    @classmethod
    def _unpack_resources(cls, value: Any) -> Any:
        if not isinstance(value, dict) or "packed" not in value:
            return value
        try:
            with gzip.GzipFile(fileobj=io.BytesIO(base64.b64decode(str(value["packed"]), validate=True))) as packed:
                text = packed.read(_MAX_UNPACKED_BYTES)
            return {**value, "resources": json.loads(text)}
        except (OSError, EOFError, binascii.Error, ValueError) as error:
            raise ValueError("cannot decode the compressed counts") from error


class ReadyReport(StoredModel):
    """Report of reclaim_space, start_api and node_ready. `renewed` means that the node was seen to renew its lease."""

    ready: bool
    renewed: bool = False


class ServingReport(ReadyReport):
    """Report of k3s/api_ready, with warnings about nodes that did not renew their leases."""

    warnings: tuple[SafeText, ...] = ()


class ActiveReport(StoredModel):
    """Report of restart_kubelet."""

    active: bool


class StartedKubelet(StoredModel):
    """Report of start_kubelet. `warnings` name kubelet files that are missing from the backup."""

    active: bool
    warnings: Lines = ()


class WriteWatchReport(StoredModel):
    """Report of write_watch: whether an object was written, and whether a watch saw it."""

    wrote: bool
    seen: bool
    warnings: tuple[SafeText, ...] = ()


class ApiWritesReport(StoredModel):
    """Report of api_writes: the HTTP status of each failed write, by its line number. 000 stands for no response."""

    failed: dict[SafeText, SafeText] = Field(default_factory=dict)


class WarningsReport(StoredModel):
    """Report of the scripts that edit files and objects: what is left for the operator."""

    # Longer than other texts, because they list files or end with a command.
    warnings: tuple[Annotated[str, AfterValidator(lambda text: sanitize(text, 600))], ...] = ()


class ConfigMapsReport(WarningsReport):
    """Report of edit_configmaps. `configmaps` has packed sections (frames.sh), with commas for line feeds."""

    configmaps: str = ""
    has_failed: bool = False


class RemovedMember(StoredModel):
    """Report of remove_member. `removed` is false if the member was already gone."""

    removed: bool


class LearnerReport(StoredModel):
    """Report of add_learner."""

    member_id: HexId


class PromotedReport(StoredModel):
    """Report of promote."""

    promoted: bool


class JoinFilesReport(StoredModel):
    """Report of join_files and join_unit: whether a file had to be changed."""

    changed: bool


class WorkerApiReport(StoredModel):
    """The URL that a worker's kubelet calls, or "" if no ready API server of its cluster is there."""

    ready_server: str = Field(default="", max_length=300)


# The report model of each script in node_scripts/restore/. Distributions add their own.
SHARED_REPORTS: dict[str, type[StoredModel]] = {
    "facts": RestoreFacts,
    "stop_pods": StoppedPods,
    "start_pods": StartedPods,
    "put_pods_back": PutBackReport,
    "stop_unit": UnitReport,
    "start_unit": UnitReport,
    "put_unit_back": PutBackReport,
    "enable_units": UnitReport,
    "fetch": FetchReport,
    "rebuild": RebuildReport,
    "prepare": RebuildReport,
    "forget_new": ForgetReport,
    "swap": OldDataReport,
    "put_aside": OldDataReport,
    "fetch_bundle": BundleFilesReport,
    "renew_certificates": BundleFilesReport,
    "check_alone": ReadyReport,
    "edit_files": WarningsReport,
    "edit_kubeconfigs": WarningsReport,
    "edit_configmaps": ConfigMapsReport,
    "issue_keys": WarningsReport,
    "adapt_files": WarningsReport,
    "point_to_api": WarningsReport,
    "publish_address": WarningsReport,
    "update_nodes": WarningsReport,
    "swap_files": BundleFilesReport,
    "put_files_back": BundleFilesReport,
    "etcd_ready": EtcdReadyReport,
    "count_keys": KeyCounts,
    "reclaim_space": ReadyReport,
    "start_api": ReadyReport,
    "api_writes": ApiWritesReport,
    "restart_kubelet": ActiveReport,
    "start_kubelet": StartedKubelet,
    "node_ready": ReadyReport,
    "serving": ServingFaults,
    "worker_api": WorkerApiReport,
    "write_watch": WriteWatchReport,
    "remove_member": RemovedMember,
    "add_learner": LearnerReport,
    "promote": PromotedReport,
    "join_files": JoinFilesReport,
    "join_unit": JoinFilesReport,
}
