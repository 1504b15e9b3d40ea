"""The one-line JSON reports of the OpenShift restore scripts."""

from typing import Annotated, Literal

from pydantic import Field, StringConstraints

from holdfast.models.base import StoredModel
from holdfast.models.text import Lines, SafeText

_HexId = Annotated[str, StringConstraints(pattern=r"^[0-9a-f]{1,16}$")]
_Guard = Literal["on", "off"]


class HostReport(StoredModel):
    """Report of check_host: the number of running containers."""

    containers: int


class FetchedFile(StoredModel):
    """Report of fetch: the size of the verified snapshot."""

    bytes: int = Field(gt=32)


class FetchedArchive(StoredModel):
    """Report of fetch_bundle: the number of files in the vendor's archive."""

    files: int = Field(ge=4)


class RemovedReport(StoredModel):
    """Report of forget, tidy and forget_copy: whether there was anything to remove."""

    removed: bool


class MovedReport(StoredModel):
    """Report of save_old, put_data_aside, copy_data and their undo scripts: the old data's path, or ""."""

    kept: SafeText


class StoppedReport(StoredModel):
    """Report of stop_pod and disable_etcd: the components that have fully stopped."""

    stopped: tuple[SafeText, ...]


class RestartedReport(StoredModel):
    """Report of put_pod_back and enable_etcd.

    The components in `down` are not running. They may already have been down before the restore.
    """

    back: tuple[SafeText, ...]
    down: tuple[SafeText, ...] = ()


class VendorScriptReport(StoredModel):
    """Report of cluster_restore and quorum_restore: the vendor script's last output and the old data's path."""

    script: SafeText
    kept: SafeText  # the old data's path
    words: Lines  # the script's last lines of output


class SingleMemberReport(StoredModel):
    """Report of etcd_alone: a single-member cluster, with ids as etcdctl prints them."""

    member_id: _HexId
    cluster_id: _HexId
    version: SafeText
    revision: int


class ApiReadyReport(StoredModel):
    """Report of api_back."""

    ready: bool


class RolloutReport(StoredModel):
    """Report of redeploy: the component's static pod revision before the step, and the one that all nodes now run."""

    kind: SafeText
    before: int
    revision: int


class GuardReport(StoredModel):
    """Report of guard_off, guard_on and guard_put_back. `was` is the state before this run, or "" if unknown."""

    guard: _Guard
    was: Literal["", "on", "off"]


class StableReport(StoredModel):
    """Report of wait_stable. `by` is "oc" in runs of earlier releases, which waited for every operator."""

    stable: bool
    by: Literal["oc", "looking"]
    warnings: tuple[SafeText, ...] = ()


class NodesReport(StoredModel):
    """Report of nodes_ready. `away` lists other nodes that are not Ready."""

    ready: tuple[SafeText, ...]
    away: tuple[SafeText, ...] = ()


class PodsReport(StoredModel):
    """Report of pods_back: how many pods are not running, with warnings about the first few."""

    away: int  # the number of pods that are not running
    warnings: Lines = ()


# The report model of each restore script in distributions/openshift/scripts/restore/.
OPENSHIFT_RESTORE_REPORTS: dict[str, type[StoredModel]] = {
    "openshift/check_host": HostReport,
    "openshift/fetch": FetchedFile,
    "openshift/fetch_bundle": FetchedArchive,
    "openshift/forget": RemovedReport,
    "openshift/tidy": RemovedReport,
    "openshift/save_old": MovedReport,
    "openshift/put_old_back": MovedReport,
    "openshift/stop_pod": StoppedReport,
    "openshift/put_pod_back": RestartedReport,
    "openshift/put_data_aside": MovedReport,
    "openshift/put_data_back": MovedReport,
    "openshift/disable_etcd": StoppedReport,
    "openshift/enable_etcd": RestartedReport,
    "openshift/cluster_restore": VendorScriptReport,
    "openshift/etcd_alone": SingleMemberReport,
    "openshift/api_back": ApiReadyReport,
    "openshift/redeploy": RolloutReport,
    "openshift/guard_off": GuardReport,
    "openshift/guard_on": GuardReport,
    "openshift/guard_put_back": GuardReport,
    "openshift/wait_stable": StableReport,
    "openshift/nodes_ready": NodesReport,
    "openshift/pods_back": PodsReport,
    "openshift/copy_data": MovedReport,
    "openshift/forget_copy": RemovedReport,
    "openshift/quorum_restore": VendorScriptReport,
}
