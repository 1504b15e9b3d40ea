"""Read and write cluster files in a directory, such as a git repository."""

from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import TYPE_CHECKING

from holdfast.errors import PermanentError

if TYPE_CHECKING:
    from holdfast.models.cluster import ClusterSpec


def specs_in(folder: Path) -> "Iterator[ClusterSpec]":
    """Yield the clusters in a directory, if it exists. Raises the same errors as `load_cluster_spec`."""
    from holdfast.cli.files.spec_file import load_cluster_spec

    for path in sorted((*folder.glob("*.yaml"), *folder.glob("*.yml"))):
        yield load_cluster_spec(path)


def write_spec(folder: Path, spec: "ClusterSpec", *, replace: bool = False) -> None:
    """Write `ID.yaml`.

    Raises PermanentError `file_failed` if the write fails, or if the file exists and `replace` is false.
    """
    _write(folder, spec.id, spec_text(spec), replace=replace)


def write_draft(folder: Path, cluster_id: str, fields: "Mapping[str, object]", missing: str) -> None:
    """Write an incomplete cluster file, with comments on what is missing. Raises the same errors as `write_spec`."""
    comments = "".join(f"# {line}".rstrip() + "\n" for line in ("This file is incomplete.", *missing.splitlines()))
    _write(folder, cluster_id, comments + _yaml(dict(fields)))


def _write(folder: Path, cluster_id: str, text: str, *, replace: bool = False) -> None:
    path = folder / f"{cluster_id}.yaml"
    try:
        folder.mkdir(parents=True, exist_ok=True)
        with path.open("w" if replace else "x", encoding="utf-8") as file:
            file.write(text)
    except OSError as error:
        hint = "check the directory, its permissions and the free disk space"
        raise PermanentError("file_failed", f"{path}: {error.strerror}", hint=hint) from error


def spec_text(spec: "ClusterSpec") -> str:
    """Return the cluster file as YAML, without default values."""
    fields = spec.model_dump(mode="json", exclude_defaults=True)
    if fields.get("continuous") == {}:
        fields["continuous"] = True
    return _yaml(fields)


def _yaml(fields: dict[str, object]) -> str:
    import yaml

    return str(yaml.safe_dump(fields, sort_keys=False, allow_unicode=True))
