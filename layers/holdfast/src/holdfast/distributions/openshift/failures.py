"""Error codes of the OpenShift scripts.

See also runs/rules/node_failures.py and restore_failures.py. Most backup codes correspond to messages
from the vendor's script, which scripts/openshift_backup.sh recognizes. If a restore or replacement script fails, it
does no damage and can be run again.
"""

from holdfast.errors import DamagedError, PermanentError, RefusedError, TransientError
from holdfast.runs.rules.node_failures import failures_by_code

_FORCE_HINT = "`holdfast backup run CLUSTER --force` skips that check; such a backup is never verified."
_TRANSIENT: dict[str, str] = {
    "openshift_progressing": (
        f"See which operator is progressing: oc get co. Back up when it has finished. {_FORCE_HINT}"
    ),
}
_DAMAGED: dict[str, str] = {
    "openshift_archive_damaged": "Check the host's disk and memory, then run the backup again.",
    "openshift_snapshot_corrupt": "Check the host's disk and memory, and take the backup on another host.",
}
_BACKUP_FAILURES: dict[str, str] = {
    "openshift_archive_incomplete": "Compare /etc/kubernetes/manifests and static-pod-resources on that host.",
    "openshift_backup_failed": "See the script's output in the message, and try it manually on the host.",
    "openshift_backup_timeout": (
        "Check the host's load, the proxy and the registry: the script may be waiting for an image."
    ),
    "openshift_backup_unfinished": "Run cluster-backup.sh manually on the host, and check its output.",
    "openshift_no_etcd_pod": "In the cluster file, list control-plane hosts that have a working etcd pod.",
    "openshift_no_etcdctl": "Check the host's proxy, pull secret and storage: podman could not open etcd's image.",
    "openshift_no_pair": (
        "Check whether something else writes to that folder, and whether /usr/local/bin/cluster-backup.sh was modified."
    ),
    "openshift_not_control_plane": "Check /etc/kubernetes/manifests: the host is not a healthy control-plane node.",
    "openshift_operators_unknown": f"Check that an API server is running. {_FORCE_HINT}",
    "openshift_pair_lost": "Run the backup again to recreate both files.",
    "openshift_script_missing": "Check the operator, which installs the script with each etcd pod: oc get co etcd",
    "node_not_root": "Give the transport's user passwordless sudo, or connect as root.",
}
_DESCRIBE = "Check the Machines: oc describe machines.machine.openshift.io -n openshift-machine-api"
_REFUSED: dict[str, str] = {
    "member_host_awaited": "Follow the steps in the message, in order.",
    "member_returned": "Check again in a few minutes: holdfast member status ID. Nothing was removed.",
    "openshift_data_stray": (
        "Move the stray files out of /var/lib/etcd: they would make the vendor's script fail after etcd has stopped."
    ),
    "openshift_workload_in_the_way": (
        "Move that pod off the control-plane hosts, or scale its workload to zero: the vendor's script would stop "
        "etcd, and then wait for that container forever."
    ),
    "topology_unsupported": "Follow the vendor's procedure for two-node clusters with fencing.",
}
_CHANGE_FAILURES: dict[str, str] = {
    "member_not_joined": (
        "Check the pods: oc get pods -n openshift-etcd. Read the operator's log: oc logs -n openshift-etcd-operator "
        "deploy/etcd-operator. If a member crashes on old data, replace it in a separate run."
    ),
    "members_not_settled": "See what the operator is waiting for: oc get etcd cluster -o yaml",
    "openshift_api_silent": "Check the API server on the host: crictl ps -a --name kube-apiserver",
    "openshift_machine_not_ready": f"{_DESCRIBE}. A new node may be waiting for its certificate: oc get csr",
    "openshift_machine_refused": "See the API's error in the message.",
    "openshift_machine_stays": f"{_DESCRIBE}. If the host is gone for good, remove the finalizer "
    "machine.machine.openshift.io from the Machine.",
    "openshift_machine_unknown": (
        "The Machine was removed. Check the others: oc get machines.machine.openshift.io -n openshift-machine-api. "
        "Then make a new plan."
    ),
    "openshift_machine_unreadable": (
        "Write the new manifest manually, and create it: oc apply -f FILE. Then make a new plan."
    ),
}

FAILURES = failures_by_code(
    {
        TransientError: _TRANSIENT,
        RefusedError: _REFUSED,
        DamagedError: _DAMAGED,
        PermanentError: _BACKUP_FAILURES | _CHANGE_FAILURES,
    }
)
