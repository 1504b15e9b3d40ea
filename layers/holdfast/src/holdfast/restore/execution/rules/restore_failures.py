"""Error families and hints for the error codes of restore scripts (node_scripts/restore.sh, node_scripts/restore/).

See also runs/rules/node_failures.py. A script that fails does no damage, and can run again once the cause is fixed.
"""

from holdfast.errors import DamagedError, PermanentError, RefusedError, TransientError
from holdfast.runs.rules.node_failures import failures_by_code

# `with_advice` in restore_advice.py appends the next command to these hints.
_TRANSIENT: dict[str, str] = {
    "download_unreachable": "Check the node's routes, firewall and proxy settings (HTTPS_PROXY, NO_PROXY).",
    "download_url_expired": "The retry uses a new URL. If it also fails, check the node's clock.",
}
_REFUSED: dict[str, str] = {
    "backup_over_quota": "Raise --quota-backend-bytes in etcd's settings on every node, and restart etcd.",
    "ca_key_missing": (
        "Give the machines the old names and addresses. Or issue their certificates with your authority, set up their "
        "manifests with kubeadm, and use `--mode etcd`."
    ),
    "cluster_still_runs": (
        "If those machines were only unreachable, list them in the cluster file again: they may have newer data, and "
        "need no restore. To replace them, shut them down for good."
    ),
    "certificate_expires": "Renew the certificates with their authority, put them on the nodes, and use `--mode etcd`.",
    "member_differs": "The members have changed, so make a new plan. To list them: etcdctl member list",
    "quorum_would_be_lost": "Recover more voting members first, or restore the cluster from a backup.",
}
_DAMAGED: dict[str, str] = {
    "restore_bundle_differs": "Use another backup, and check who else can write to the bucket.",
    "restore_snapshot_differs": (
        "The next attempt downloads the snapshot again. If it still differs, check the node's disk, or use another "
        "backup."
    ),
}
_PERMANENT: dict[str, str] = {
    "api_forbidden": (
        "Make this succeed on the node: kubectl --kubeconfig /etc/kubernetes/admin.conf auth can-i '*' '*'. "
        "`holdfast cluster check` names the repair."
    ),
    "api_not_ready": "Check the API server's log in /var/log/pods on the node.",
    "api_watch_silent": "Check the API server and etcd logs in /var/log/pods on the node.",
    "api_write_failed": "Check admission webhooks first: one whose service is down rejects every write.",
    "download_denied": (
        "Check that the role that signed the URL can read the object, and that its session has not expired."
    ),
    "download_gone": "Use another backup: a lifecycle rule or a user deleted the object from the bucket.",
    "download_part_rejected": "Check proxies between the node and the store.",
    "download_plan_invalid": "Report this as a bug in Holdfast.",
    "download_refused": "See the store's error in the message.",
    "download_untrusted": "Make the node trust the CA of the store, or of the proxy that intercepts TLS.",
    "etcd_not_ready": (
        "All members must run. Check etcd's log on each node, in /var/log/pods or in the journal: journalctl -u etcd"
    ),
    "hash_differs": "Do not start the API servers. Compare the members' hashes: etcdctl endpoint hashkv --cluster",
    "kubelet_not_active": "Check kubelet's log on the node: journalctl -u kubelet",
    "learner_not_promoted": "Check the new member's log: it must be able to reach the other members' peer URLs.",
    "member_change_failed": "See etcd's error in the message.",
    "node_not_ready": "Check on the node why kubelet cannot reach the API: journalctl -u kubelet",
    "restore_bundle_missing": "Find out what removed the bundle from the node during the restore.",
    "restore_data_in_the_way": (
        "Inspect the data that etcd wrote, then move it away: something started etcd during the restore."
    ),
    "restore_disk_full": "Free up disk space on the node.",
    "restore_etcd_still_runs": "Find that process with `fuser` and stop it.",
    "restore_file_changed": "Before the point of no return, start a new run. After it, undo that change.",
    "restore_layout_unsupported": (
        "Fix the node's layout, or restore the node manually (docs/runbooks/restore-by-hand.md)."
    ),
    "restore_manifest_missing": "Restore the manifest from the secrets bundle.",
    "restore_manifest_twice": "Remove one of the manifest's two copies: something recreated it during the restore.",
    "restore_manifest_unreadable": (
        "Set --initial-cluster and --initial-cluster-state=existing in etcd's manifest or unit manually."
    ),
    "restore_nothing_rebuilt": "Find out what removed the new data from the node during the restore.",
    "restore_pod_not_started": (
        "Check kubelet's log on the node: journalctl -u kubelet. List its containers: crictl ps -a"
    ),
    "restore_pod_still_runs": "Check that kubelet is running on the node: static pods do not stop without it.",
    "restore_rebuild_failed": "See the tool's error in the message.",
    "restore_runtime_silent": "Check that containerd or Docker is running, and that root can use its client.",
    "restore_snapshot_missing": "Find out what removed the snapshot from the node during the restore.",
    "restore_tool_failed": "See the tool's error in the message.",
    "restore_tool_missing": "Install etcdutl (or etcdctl, up to 3.5) on the node, in the same version as etcd.",
    "restore_unit_failed": "Check the unit on the node: systemctl status UNIT. Read its log: journalctl -u UNIT",
}

FAILURES = failures_by_code(
    {TransientError: _TRANSIENT, RefusedError: _REFUSED, DamagedError: _DAMAGED, PermanentError: _PERMANENT}
)
