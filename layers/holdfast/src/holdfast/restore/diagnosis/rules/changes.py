"""Name what has changed on a node since a backup. A change is no fault, but it may explain one.

Each backup over SSH or Systems Manager records every node's names and addresses, the mount of etcd's data, and the size
and modification time of up to 64 configuration files; of `resolv.conf` and the CNI's files, only the size. On kubeadm,
it also records the static pods' images and flags.

Changes to the failing program's flags and files are also part of the evidence. A change alone is no fault. No file is
hashed, and no flag's value is shown. Backups of earlier releases cannot tell what has changed, and in an outage the
note says so.

Backups continue during many outages, so Holdfast compares with the last healthy one among the newest 25: etcd had a
quorum and no alarm, no file was missing and, on kubeadm, every control-plane process ran. A change that was made before
that backup, and took effect only at a later restart, is not listed.
"""

from collections.abc import Collection, Iterable, Iterator
from dataclasses import dataclass

from holdfast.catalogue.rules.chosen_backup import ChosenBackup
from holdfast.catalogue.rules.cluster_findings import DEGRADED_CODES
from holdfast.models.node import Inventory, NodeSurvey

# Earlier releases did not record these.
_NETWORK_FILES = ("/etc/resolv.conf", "/etc/cni/net.d")


@dataclass(frozen=True)
class Change:
    """`path` is the file that has changed or holds the change, and `component` the static pod, if there is one."""

    text: str
    path: str = ""
    component: str = ""
    flag: str = ""
    is_new: bool = False  # the file
    image: tuple[str, str] | None = None  # the former one and the present one


def changes_since(before: NodeSurvey, now: NodeSurvey, absent: Collection[str]) -> tuple[Change, ...] | None:
    """Return the changes, or None if a survey has no inventory. `absent` has the paths that are known to be gone."""
    old, new = before.inventory, now.inventory
    if old is None or new is None:
        return None
    pods = tuple(_pods(old, new))
    explained = {each.path for each in pods}
    files = (each for each in _files(old, new, absent) if each.path not in explained)
    mount = _value("the mount point of etcd's data", old.data_mount, new.data_mount if now.etcd else "")
    return (*mount, *_host(before, now), *pods, *files)


def was_healthy(backup: ChosenBackup) -> bool:
    """Return whether a backup shows no sign of an outage. Backups continue for as long as etcd responds."""
    if any(each.code in DEGRADED_CODES for each in backup.manifest.cluster_warnings):
        return False
    return not any(each.missing or (each.inventory and each.inventory.has_stopped_pods) for each in backup.surveys)


def is_within(path: str, folders: Iterable[str]) -> bool:
    return any(f"{path}/".startswith(f"{folder.rstrip('/')}/") for folder in folders)


def is_network_file(path: str) -> bool:
    return is_within(path, _NETWORK_FILES)


def _host(before: NodeSurvey, now: NodeSurvey) -> Iterator[Change]:
    yield from _value("the host name", before.hostname, now.hostname)
    yield from _value("the node's name", before.node_name, now.node_name)
    yield from _value("the address", ", ".join(sorted(before.addresses)), ", ".join(sorted(now.addresses)))
    yield from _value("kubelet's version", before.kubelet_version, now.kubelet_version)


def _value(subject: str, old: str, new: str) -> Iterator[Change]:
    if old and new and old != new:
        yield Change(f"{subject} is {new} (was {old})")


def _pods(old: Inventory, new: Inventory) -> Iterator[Change]:
    for name in sorted(old.manifests.keys() & new.manifests.keys()):
        path = new.manifests[name]
        if old.images[name] != new.images[name]:
            former, present = old.images[name], new.images[name]
            yield Change(f"{name}'s image is {present} (was {former})", path, name, image=(former, present))
        before, now = _flags(old.flags[name]), _flags(new.flags[name])
        for flag in sorted(before | now):
            if flag not in now:
                yield Change(f"{name} --{flag} removed", path, name, flag)
            elif flag not in before:
                yield Change(f"{name} --{flag} added", path, name, flag)
            elif before[flag] != now[flag]:
                yield Change(f"{name} --{flag} changed", path, name, flag)


def _flags(marks: str) -> dict[str, str]:
    return {mark.partition("=")[0]: mark for mark in marks.split()}


def _files(old: Inventory, new: Inventory, absent: Collection[str]) -> Iterator[Change]:
    """A file also drops out of the inventory if nothing names it any more, so only `absent` proves a removal."""
    if not old.files:  # an import knows no file's time
        return
    owners = {path: name for name, path in old.manifests.items()}
    has_network_files = any(map(is_network_file, old.files))
    for path in sorted(old.files | new.files):
        if is_network_file(path) and not has_network_files:
            continue
        if path not in old.files:
            yield Change(f"{path} added", path, is_new=True)
        elif path in absent:
            yield Change(f"{path} removed", path, owners.get(path, ""))
        elif path in new.files and old.files[path] != new.files[path]:
            # kubelet puts an empty file in the place of a lost kubeconfig.
            verb = "emptied" if new.files[path].startswith("0:") else "modified"
            yield Change(f"{path} {verb}", path, owners.get(path, ""))
