"""Write the manifests of a salvaged point, and build the command that applies them."""

import shlex
from collections.abc import Iterator
from pathlib import Path

from holdfast.backup.inspect import open_file
from holdfast.cli.files.new_folder import write_files
from holdfast.cli.output.as_yaml import yaml_text
from holdfast.common.text.figures import plural
from holdfast.continuous.history_points import HistoryPoint
from holdfast.continuous.rules.undelete import incident_limits
from holdfast.errors import PermanentError
from holdfast.formats.kubernetes.encryption import Keyring
from holdfast.formats.wal.history import History
from holdfast.models.base import Model
from holdfast.models.object_restore import ExtractedObject
from holdfast.models.plan import Finding, warn
from holdfast.objects.rules.export import ExportedObject
from holdfast.objects.rules.summary import format_names
from holdfast.objects.snapshot import Snapshot
from holdfast.restore.objects.salvaged import SalvagedObjects, export_salvaged

# The API server must serve these before kubectl reads their resources.
_DEFINITIONS = "definitions"


class Manifests(Model):
    """`directory` and `command` are empty if there is nothing to apply."""

    directory: str
    command: str
    objects: tuple[ExtractedObject, ...]
    warnings: tuple[Finding, ...]
    summary: str


def write_manifests(
    file: Path,
    point: HistoryPoint,
    history: History,
    keyring: Keyring | None,
    *,
    overwrite: bool,
    next_incident: bool,
    named: str = "",
) -> Manifests:
    """Write a new folder beside the point's snapshot `file`, which stays useful even if no object can be exported."""
    try:
        with open_file(file) as database:
            snapshot = Snapshot(database.source, load_keys=(lambda: keyring) if keyring else None)
            found = export_salvaged(
                snapshot, point, history, overwrite=overwrite, next_incident=next_incident, named=named
            )
    except PermanentError as error:
        found = SalvagedObjects([], [warn(error.code, f"no manifests were written: {error.message}")])
    folder, files = _new_folder(file), {_path(each): each.manifest for each in found.exported if each.file}
    definitions = sum("/" in name for name in files)
    if files:
        texts = ((name, yaml_text(manifest)) for name, manifest in files.items())
        write_files(folder, texts, private=True, subfolders=[_DEFINITIONS] if definitions else [])
    steps, first = [], shlex.quote(str(folder / _DEFINITIONS))
    if definitions:
        steps += [f"kubectl apply --server-side -f {first}", f"kubectl wait --for=condition=Established -f {first}"]
    if len(files) > definitions:
        steps.append(f"kubectl apply -f {shlex.quote(str(folder))}")
    return Manifests(
        directory=str(folder) if files else "",
        command=" && ".join(steps),
        objects=tuple(each.entry.model_copy(update={"file": _path(each)}) for each in found.exported),
        warnings=(*found.warnings, *_omissions(point)),
        summary="; ".join(_effects(found.exported)),
    )


def _effects(exported: list[ExportedObject]) -> Iterator[str]:
    """A salvage has no plan to approve, so its report names what the command changes."""
    written = [each.item for each in exported if each.file]
    if overwritten := [each for each in written if each.action == "overwrite"]:
        yield f"overwrites {format_names(overwritten)}"
    if others := [each for each in written if each.action != "overwrite"]:
        yield f"restores {format_names(others)}"


def _new_folder(file: Path) -> Path:
    """An earlier salvage's manifests must not be applied along with these."""
    folder, number = file.with_name(f"{file.stem}-manifests"), 1
    while folder.exists() or folder.is_symlink():
        number += 1
        folder = file.with_name(f"{file.stem}-manifests-{number}")
    return folder


def _path(exported: ExportedObject) -> str:
    """A dependency needs no folder of its own here, because it is exported only if it is missing."""
    name = exported.file.rpartition("/")[2]
    return f"{_DEFINITIONS}/{name}" if name and exported.item.kind == "CustomResourceDefinition" else name


def _omissions(point: HistoryPoint) -> Iterator[Finding]:
    if point.deleted:
        yield from incident_limits(point.deleted, "replace the point and --out with --list")
    if point.deleted and (earlier := point.deleted.earlier):
        hint = f"To include them, and all later deletions, replace --before-deletion with --revision {earlier.revision}"
        yield warn("earlier_deletions", f"left out, because deleted earlier: {earlier.summary}", hint)


def manifest_lines(manifests: Manifests) -> Iterator[str]:
    for each in manifests.warnings:
        yield from f"warning: {each.text}. {each.hint}".strip().splitlines()
    if not manifests.command:
        yield "wrote no manifests: no deleted object was found that can be put back"
        return
    count = plural(sum(bool(each.file) for each in manifests.objects), "manifest")
    yield f"wrote {count} to {manifests.directory}, with the values of Secrets, and without owner references"
    yield f"Applying them {manifests.summary}"
    yield "To put these objects back:"
    yield f"   {manifests.command}"
