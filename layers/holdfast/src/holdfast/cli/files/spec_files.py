"""Load the clusters in several files, folders and YAML documents, and report the errors of all of them together."""

import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path

from holdfast.cli.files.cluster_hints import CLUSTER
from holdfast.cli.files.spec_file import parse_cluster_spec
from holdfast.cli.files.spec_source import read_source
from holdfast.cli.files.yaml_text import normalize_text
from holdfast.errors import InvalidInputError
from holdfast.models.cluster import ClusterSpec

_SUFFIXES = (".yaml", ".yml", ".json")
_MAX_ERRORS = 20
# YAML forbids this marker at the start of a line anywhere else, even inside a string.
_DOCUMENT_START = re.compile(r"^(?=---(?:\s|$))", re.MULTILINE)
_DIRECTIVE = re.compile(r"^%.*", re.MULTILINE)
_CONTENT = re.compile(r"^(?!%|(?:---|\.\.\.)?[ \t]*(?:#.*)?$)", re.MULTILINE)


@dataclass(frozen=True)
class LoadedClusters:
    """`skipped_folders` are subfolders that have cluster files. Like kubectl, Holdfast does not descend into them."""

    specs: tuple[ClusterSpec, ...]
    skipped_folders: tuple[Path, ...]


def load_clusters(paths: Sequence[Path]) -> LoadedClusters:
    """Raise the same errors as `load_cluster_spec`, and `cluster_spec_invalid` if an id is defined twice."""
    specs: dict[str, ClusterSpec] = {}
    sources: dict[str, str] = {}
    errors: list[InvalidInputError] = []
    files = {file.resolve(): file for path in paths for file in _files(path)}
    for result in (each for file in files.values() for each in _load(file)):
        if isinstance(result, InvalidInputError):
            errors.append(result)
        elif (cluster_id := result[1].id) in specs:
            text = f"{result[0]}: the cluster {cluster_id} is already defined in {sources[cluster_id]}"
            errors.append(InvalidInputError(CLUSTER.invalid_code, text, hint="remove one of them, or change its id"))
        else:
            sources[cluster_id], specs[cluster_id] = result
        if len(errors) == _MAX_ERRORS:
            break
    if errors:
        raise _combined(errors)
    subfolders = (each for path in paths if path.is_dir() for each in _visible(path) if each.is_dir())
    return LoadedClusters(tuple(specs.values()), tuple(each for each in subfolders if _is_skipped(each, files)))


def _files(path: Path) -> list[Path]:
    if not path.is_dir():
        return [path]
    if files := [each for each in _visible(path) if _is_cluster_file(each)]:
        return files
    text = f"{path}: the folder has no file that ends in {', '.join(_SUFFIXES)}"
    raise InvalidInputError(CLUSTER.unreadable_code, text, hint="pass each subfolder with its own -f")


def _visible(folder: Path) -> list[Path]:
    try:
        return sorted(each for each in folder.iterdir() if not each.name.startswith("."))
    except OSError as error:
        hint = "check the folder's permissions"
        raise InvalidInputError(CLUSTER.unreadable_code, f"{folder}: {error.strerror}", hint=hint) from error


def _is_cluster_file(path: Path) -> bool:
    return path.suffix.lower() in _SUFFIXES and not path.is_dir()


def _is_skipped(folder: Path, loaded: dict[Path, Path]) -> bool:
    return any(_is_cluster_file(each) and each.resolve() not in loaded for each in folder.rglob("*"))


def _load(path: Path) -> Iterator[tuple[str, ClusterSpec] | InvalidInputError]:
    """Yield each document's source and cluster, or its error."""
    try:
        name, text = read_source(path, CLUSTER)
    except InvalidInputError as error:
        yield error
        return
    for document in _documents(text):
        try:
            yield name, parse_cluster_spec(document, name)
        except InvalidInputError as error:
            yield error


def _documents(text: str) -> Iterator[str]:
    """Yield each document after as many empty lines as precede it, so that errors have the file's line numbers."""
    parts = _DOCUMENT_START.split(normalize_text(text))
    if sum(bool(_CONTENT.search(part)) for part in parts) < 2:
        yield text
        return
    line = 0
    for part in parts:
        if _CONTENT.search(part):
            yield "\n" * line + _DIRECTIVE.sub("", part)  # a directive belongs to the next document
        line += part.count("\n")


def _combined(errors: Sequence[InvalidInputError]) -> InvalidInputError:
    if len(errors) == 1:
        return errors[0]
    codes = {each.code for each in errors}
    lines = [each.message for each in errors]
    if len(errors) == _MAX_ERRORS:
        lines.append(f"stopped after {_MAX_ERRORS} invalid files or documents")
    code = codes.pop() if len(codes) == 1 else CLUSTER.invalid_code
    return InvalidInputError(code, "\n".join(lines), hint=CLUSTER.reference_hint)
