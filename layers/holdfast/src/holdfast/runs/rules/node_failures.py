"""Error families and hints for the error codes of node scripts (node_scripts/snapshot.sh, node_scripts/bundle.sh).

The script supplies the message. The family decides whether the step is retried.
"""

from collections.abc import Mapping

from holdfast.errors import DamagedError, HoldfastError, PermanentError, RefusedError, TransientError
from holdfast.models.etcd import EndpointFailure

FailureInfo = tuple[type[HoldfastError], str]

_TRANSIENT: dict[str, str] = {
    "node_etcd_not_running": "Check on the node whether etcd is restarting: crictl ps -a",
    "upload_gone": "If this persists, check whether a lifecycle rule or another run aborts the uploads.",
    "upload_part_rejected": "Check proxies between the node and the store if this persists.",
    "upload_unreachable": "Check the node's routes, firewall and proxy settings (HTTPS_PROXY, NO_PROXY).",
    "upload_url_expired": (
        "If this persists, check the bandwidth to the store: each part must upload within 15 minutes."
    ),
}
_REFUSED: dict[str, str] = {
    "etcd_member_moved": "Run the backup again: it rediscovers which node has which member.",
    "node_disk_short": "Free up space on the node: a backup temporarily needs twice the database size.",
}
_DAMAGED: dict[str, str] = {
    "node_snapshot_damaged": "Check the node's disk and memory, and take the snapshot from another member.",
    "node_snapshot_empty": "Check etcd's log on the node, and try taking a snapshot manually.",
}
_PERMANENT: dict[str, str] = {
    "node_bundle_empty": "Check where the node keeps its certificates and manifests.",
    "node_curl_too_old": "Install curl 7.29 or newer on the node.",
    "node_disk_full": "Free up space on the node, then run the backup again. The step's files have been removed.",
    "node_snapshot_failed": "Check the member's log and disk.",
    "node_tool_failed": "Try the tool manually on the node.",
    "node_tool_missing": "Install the tool on the node.",
    "node_work_dir": "Check the node's file system at /var/lib: it may be full or read-only.",
    "own_snapshot_gone": "Run the command again, or name another snapshot: the cluster prunes its old snapshots.",
    "upload_denied": (
        "Check that the role that signed the URL can write there, and that its session has not been revoked."
    ),
    "upload_plan_invalid": "Check who can modify the list of upload URLs. If it was not modified, report a bug.",
    "upload_refused": "See the store's error in the message.",
    "upload_too_large": "Run the backup again: the database has grown since the backup was planned.",
    "upload_untrusted": "Make the node trust the CA of the store, or of the proxy that intercepts TLS.",
}
# A node answers with these if it cannot store a step.
DISK_CODES = ("node_disk_full", "node_work_dir")


def failures_by_code(families: Mapping[type[HoldfastError], Mapping[str, str]]) -> dict[str, FailureInfo]:
    """Flatten {family: {code: hint}} into {code: (family, hint)}."""
    return {code: (family, hint) for family, hints in families.items() for code, hint in hints.items()}


FAILURES = failures_by_code(
    {TransientError: _TRANSIENT, RefusedError: _REFUSED, DamagedError: _DAMAGED, PermanentError: _PERMANENT}
)


def has_responded(failure: EndpointFailure) -> bool:
    """Return whether a node that has sent no usable survey is nevertheless reachable."""
    return failure.code in (*DISK_CODES, "node_output_unreadable")
