"""The files that restored settings name, but that the bundle lacks, so that the machine must have them.

These are the files that static pods mount, and those in kubelet's configuration and flags. Folders and logs do not
count, because the restore creates them, nor does what kubelet or a running program creates. A mount without a type
counts if it is named like a file. So does a `FileOrCreate`, which kubelet would create empty, unless it is a lock.
A backup from release 0.8 or earlier does not record kubelet's files.
"""

import re
from collections.abc import Collection, Iterable, Iterator
from typing import NamedTuple

from holdfast.common.text.name_lists import join_all
from holdfast.formats.node_output.settings_files import KUBELET_FILES, RESOLVER
from holdfast.models.node import NodeSurvey
from holdfast.models.plan import Finding, refuse, warn
from holdfast.models.settings import NodeSettings, SettingsFile
from holdfast.restore.plan.rules.edits.moves import is_control_plane
from holdfast.restore.plan.rules.edits.splices import FileEdit

_CODE = "bundle_missing"
_OWN_RESOLVER = "/etc/resolv.conf"
_PLAIN_PATH = re.compile(r"/[\w./@+-]+", re.ASCII)
_FILE_NAME = re.compile(r".*[^/]\.(?!sock|lock|pid)[a-z]{2,10}")
_LOCK = re.compile(r".*[./](lock|pid|sock)|/var/lock/.*")
# The logs are those of node_scripts/logs.sh.
_CREATED = re.compile(r"(/var)?/run/.*|/(dev|proc|sys)/.*|.*/logs?(/.*)?|.*\.log")

# What node_scripts/pod_files.sh leaves out of a bundle, although a pod mounts it or a file in the bundle names it.
_OF_THE_MACHINE = re.compile(
    r"/(proc|sys|dev|run|var/run|tmp|usr(?!/local/etc/)|lib.*|bin|sbin|boot|etc/ssh|etc/cni)(/.*)?|.*/bin|"
    r"/(etc|var|var/lib|opt|home|root|etc/ssl|etc/ssl/certs|etc/pki|etc/pki/tls|etc/pki/tls/certs)|"
    r"/var/lib/((kubelet|docker|cloud)(/.*)?|(container|holdfast).*)|.*/ca-(certificates.*|trust(/.*)?)|"
    r"/etc/(hosts|hostname|resolv\.conf|nsswitch\.conf|machine-id|.*-release|localtime|timezone|passwd|shadow|group)|"
    r"/etc/(ssl|pki/tls)/(cert\.pem|.*ca-bundle.*)"
)
_SETTINGS_FILE = re.compile(r"/etc/.*\.(crt|key|pem|ya?ml|json|conf|kubeconfig)")


class _NamedFile(NamedTuple):
    """The control plane cannot start without one that `is_vital`."""

    path: str
    source: SettingsFile
    is_vital: bool


def is_mounted_file(kind: str, path: str) -> bool:
    """Return whether a hostPath volume of this type, or "-", is a file that has to exist beforehand."""
    is_file = kind == "File" or (kind == "-" and _FILE_NAME.fullmatch(path))
    is_file = is_file or (kind == "FileOrCreate" and not _LOCK.fullmatch(path))
    return bool(is_file and _PLAIN_PATH.fullmatch(path) and not _CREATED.fullmatch(path))


def paths_to_find(surveys: Iterable[NodeSurvey]) -> list[str]:
    """Return the paths that a machine has to look for, given a backup's surveys."""
    paths = {each.path for survey in surveys for each in _named_files(survey)}
    return sorted({*paths, _OWN_RESOLVER}) if paths else []


def resolver_edits(settings: NodeSettings, absent: Collection[str]) -> Iterator[FileEdit]:
    """Point kubelet to the machine's own resolver file, if the service that wrote the former one does not run there."""
    for file in settings.of_kind("kubelet"):
        if stale := [each for each in file.named(RESOLVER) if _is_replaceable(each.value or "", absent)]:
            yield FileEdit(file, dict.fromkeys(stale, _OWN_RESOLVER))


def check_named_files(
    restored: NodeSurvey, absent: Collection[str], kept: Collection[str] = (), *, can_edit: bool = True
) -> Iterator[Finding]:
    """`absent` has the paths that the machine lacks, and `kept` the files that stay in place of the bundle's."""
    lacking = [each for each in _named_files(restored) if each.path in absent and each.source.path not in kept]
    if can_edit:
        lacking = [each for each in lacking if not _is_replaceable(each.path, absent)]
    if vital := [each for each in lacking if each.is_vital]:
        yield refuse(
            _CODE,
            f"the control plane cannot start on {restored.node} without {_listed(vital)}",
            f"The backup has no copy. Put one on {restored.node}, and plan again.",
        )
    if others := [each for each in lacking if not each.is_vital]:
        yield warn(
            _CODE,
            f"static pods on {restored.node} may not start without {_listed(others)}",
            f"The backup has no copy. Put one on {restored.node} before you approve the run.",
        )


def _listed(files: Iterable[_NamedFile]) -> str:
    return join_all(list(dict.fromkeys(f"{each.path} (in {each.source.name})" for each in files)))


def _is_replaceable(path: str, absent: Collection[str]) -> bool:
    """A file elsewhere than in /run is the operator's, and may name other servers."""
    is_generated = re.fullmatch(r"(/var)?/run/.*resolv\.conf", path) is not None
    return is_generated and path in absent and _OWN_RESOLVER not in absent


def _named_files(survey: NodeSurvey) -> list[_NamedFile]:
    """What the backup itself knows to be missing has findings of its own."""
    if survey.settings is None or survey.topology == "none":
        return []
    found = (*_mounted(survey.settings), *_of_kubelet(survey.settings, is_vital=survey.static_pod_path is not None))
    return [each for each in found if not _is_bundled(survey, each.path) and each.path not in survey.missing]


def _is_bundled(survey: NodeSurvey, path: str) -> bool:
    """A node adds to its bundle what the pods mount, and the settings in /etc that the bundle's files name."""
    if survey.is_bundled(path):
        return True
    if survey.settings is None or survey.settings.is_imported:
        return False
    mounts = [each.partition(" ")[2] for file in survey.settings.files for each in file.mounts]
    added = [*mounts, path] if _SETTINGS_FILE.fullmatch(path) else mounts
    return any(f"{path}/".startswith(f"{each}/") and not _OF_THE_MACHINE.fullmatch(each) for each in added if each)


def _mounted(settings: NodeSettings) -> Iterator[_NamedFile]:
    # Of several manifests for one pod, such as etcd.yaml and etcd.yaml.bak, a restore installs one.
    pods = {each.pod or each.path: each for each in sorted(settings.of_kind("pod"), key=lambda each: -len(each.path))}
    mounts = [(file, *each.partition(" ")[::2]) for file in pods.values() for each in file.mounts]
    created = {path for _, kind, path in mounts if kind == "DirectoryOrCreate"}
    emptied = {path for _, kind, path in mounts if kind == "FileOrCreate"}
    for file, kind, path in mounts:
        if is_mounted_file(kind, path) and path not in created:
            yield _NamedFile(path, file, is_vital=kind == "File" and path not in emptied and is_control_plane(file))


def _of_kubelet(settings: NodeSettings, *, is_vital: bool) -> Iterator[_NamedFile]:
    for file in settings.of_kind("kubelet"):
        paths = map(file.value, KUBELET_FILES)
        yield from (_NamedFile(each, file, is_vital) for each in paths if _PLAIN_PATH.fullmatch(each))
