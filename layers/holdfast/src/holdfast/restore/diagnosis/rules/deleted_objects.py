"""Note what the last backup has and the cluster lacks. A deletion may be intended, so this is never an outage.

The diagnosis compares fewer than 1,000 names of a kind, and 20 kB of names in all. It does not compare those in SQLite.

The kinds are namespaces, CRDs, Nodes, ClusterRoleBindings and the workloads in `kube-system`.
"""

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence

from holdfast.common.text.name_lists import join_first
from holdfast.formats.kubernetes.landmarks import FOLDERS, KEY
from holdfast.models.database import DatabaseSummary
from holdfast.models.node import MemberContents

_MAX_NAMES = 5

type _Names = Mapping[str, Sequence[str]]


def landmark_notes(
    cluster_id: str, backup: DatabaseSummary, members: Iterable[MemberContents], retired: Collection[str] = ()
) -> Iterator[str]:
    """Note what is gone, is being deleted or was recreated, according to the member that has listed its objects.

    `retired` are the Nodes of the backup's machines that are gone. Their kubelets must not be restarted.
    """
    live = next((each for each in members if each.landmarks), None)
    if live is None:
        return
    is_encrypted = bool(backup.encryption_keys)
    names_now = {
        folder: (*names, *(retired if FOLDERS.get(folder) == "node" else ())) for folder, names in live.landmarks
    }
    yield from deletion_notes(cluster_id, backup.landmarks, names_now, is_encrypted=is_encrypted)
    timeline = f"holdfast timeline {cluster_id}"
    if names := [each for each in live.terminating if KEY.fullmatch(f"/registry/namespaces/{each}".encode())]:
        yield (
            f"being deleted (Terminating): {join_first([f'ns/{each}' for each in names], _MAX_NAMES)}. If that is a "
            "mistake, remove no finalizer yet, because disks can go with a namespace. For the command that names "
            f"them and then restores it: {timeline}"
        )
    recreated = [
        f"{FOLDERS[folder]}/{name}"
        for folder, name, revision in sorted(live.created)
        if revision > backup.head.revision and name in backup.landmarks.get(folder, ()) and FOLDERS[folder] != "node"
    ]
    if recreated:
        listed = join_first(recreated, _MAX_NAMES)
        yield f"recreated or restored since the last backup, with a new UID: {listed}. For what was lost: {timeline}"


def deletion_notes(cluster_id: str, backed_up: _Names, live: _Names, *, is_encrypted: bool) -> Iterator[str]:
    """Both have names by folder. `live` lacks the folders that could not be listed in full."""
    for folder, kind in FOLDERS.items():
        if folder in live and (gone := sorted(set(backed_up.get(folder, ())).difference(live[folder]))):
            listed = join_first([f"{kind}/{each}" for each in gone], _MAX_NAMES)
            yield f"deleted since the last backup: {listed}. {_cure(cluster_id, kind, gone[0], is_encrypted)}"
    if unread := [kind for folder, kind in FOLDERS.items() if live and folder in backed_up and folder not in live]:
        yield f"not checked for deletions, because the list is too long or could not be read: {', '.join(unread)}"


def _cure(cluster_id: str, kind: str, name: str, is_encrypted: bool) -> str:
    subject = f"{kind}/{name}"
    if kind == "node":
        return (
            "If such a machine still runs, restart its kubelet, and set the labels and taints that this shows: "
            f"holdfast object get {cluster_id} latest {subject}"
        )
    if kind in ("daemonset", "deployment", "statefulset"):
        subject = f"{kind}/kube-system/{name}"
    command = f"holdfast object restore {cluster_id} --before-deletion {subject}{' --decrypt' if is_encrypted else ''}"
    return f"To bring back {name}, and all that was deleted with it: {command} --wait"
