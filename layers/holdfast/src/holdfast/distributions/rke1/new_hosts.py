"""The commands that restore onto new hosts with rke."""

import shlex

from holdfast.models.cluster import ClusterSpec, SshTransport

# Where rke stores snapshots, and looks them up by name.
SNAPSHOTS_DIR = "/opt/rke/etcd-snapshots"
_SNAPSHOT_NAME = "holdfast"
# The path of rke's state file in a bundle.
STATE_FILE = "etc/kubernetes/cluster.rkestate"


def download_command(cluster_id: str, backup_id: str, folder: str) -> str:
    return f"holdfast backup download {cluster_id} {backup_id} {folder} --new-hosts"


def rke_restore_commands(spec: ClusterSpec | None, folder: str) -> tuple[str, ...]:
    """Return the restore commands.

    They upload the snapshot to the first host in Holdfast's cluster file, which may already list the new hosts. rke
    then copies the snapshot to the other hosts.
    """
    host, sudo = "root@HOST", ""
    if spec is not None and isinstance(spec.transport, SshTransport):
        host = f"{spec.transport.user}@{spec.transport.nodes[0].host}"
        sudo = "" if spec.transport.user == "root" else "sudo "
    quoted_folder = shlex.quote(folder)
    upload = f"umask 077; mkdir -p {SNAPSHOTS_DIR}; cat >{SNAPSHOTS_DIR}/{_SNAPSHOT_NAME}"
    return (
        f"$EDITOR {quoted_folder}/cluster.yml",
        f"ssh {host} \"{sudo}sh -c '{upload}'\" <{quoted_folder}/snapshot.db",
        f"rke etcd snapshot-restore --config {quoted_folder}/cluster.yml --name {_SNAPSHOT_NAME} --use-local-state",
    )
