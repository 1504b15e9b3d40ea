"""Parse a node's files, disks and name from its survey, the read-only report that a run collects first."""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from pathlib import PurePosixPath

from holdfast.errors import PermanentError
from holdfast.formats.node_output.certificates import kubelet_node_name
from holdfast.formats.node_output.disk import FileSystem, read_df
from holdfast.formats.node_output.process import flags
from holdfast.formats.node_output.unreadable import unreadable


@dataclass(frozen=True)
class NodeFiles:
    """The files and directories that exist on a node, including symlinks."""

    files: frozenset[str]
    folders: frozenset[str]

    def existing(self, paths: Iterable[str]) -> tuple[str, ...]:
        """Return the paths that exist, sorted, omitting any that is nested under another of them."""
        present = {path for path in paths if path in self.files or path in self.folders}
        nested = {path for path in present if any(str(parent) in present for parent in PurePosixPath(path).parents)}
        return tuple(sorted(present - nested))


def read_paths(text: str) -> NodeFiles:
    """Parse "f PATH" and "d PATH" lines, with " -> TARGET" for symlinks. Other lines are ignored."""
    paths_by_kind: dict[str, set[str]] = {"f": set(), "d": set()}
    for line in text.splitlines():
        kind, _, rest = line.partition(" ")
        path = rest.partition(" -> ")[0]
        if kind in paths_by_kind and path.startswith("/"):
            paths_by_kind[kind].add(path)
    return NodeFiles(files=frozenset(paths_by_kind["f"]), folders=frozenset(paths_by_kind["d"]))


@dataclass(frozen=True)
class Disks:
    """The file systems of Holdfast's work directory and of the surveyed folders.

    A folder is left out if df failed for it, as on a dead network mount.
    """

    work: FileSystem
    folders: Mapping[str, FileSystem]

    def of(self, folder: str) -> FileSystem:
        """Return the file system of the folder or its nearest known parent, or else that of the work directory."""
        for path in (folder, *map(str, PurePosixPath(folder).parents)):
            if path in self.folders:
                return self.folders[path]
        return self.work


def read_disks(source: str, text: str) -> Disks:
    """Parse "work DF_LINE" and "PATH DF_LINE" lines.

    Raises PermanentError `node_output_unreadable` if the "work" line is missing.
    """
    file_systems: dict[str, FileSystem] = {}
    for line in text.splitlines():
        path, _, row = line.partition(" ")
        try:
            file_systems[path] = read_df(source, row)
        except PermanentError:
            continue
    if "work" not in file_systems:
        raise unreadable(source, "df reported nothing for Holdfast's work directory")
    return Disks(work=file_systems.pop("work"), folders=file_systems)


def reported_node_name(sections: Mapping[str, str]) -> str:
    """Return the node name from the kubelet's certificate, or else from --hostname-override; "" if neither has it."""
    override = flags(sections.get("kubelet", "").splitlines()).get("hostname-override", "")
    return kubelet_node_name(sections.get("kubelet-certificate", "")) or override.lower()
