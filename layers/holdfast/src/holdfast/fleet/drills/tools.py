"""Store releases of etcd and kube-apiserver in the installation's bucket, and install them in a testbed."""

import hashlib
import io
import os
import platform
import tarfile
import zlib
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path

from holdfast.adapters.drill_sandbox.base import Testbed
from holdfast.adapters.storage.base import ObjectReader, ObjectWriter
from holdfast.errors import InvalidInputError, PermanentError, RefusedError
from holdfast.fleet.drills.rules.tools import (
    TOOLS_PREFIX,
    Release,
    add_command,
    arch_of,
    best_version,
    parse_tool_key,
    programs_of,
    tool_key,
    version_order,
)
from holdfast.models.drill import DrillBinary, StoredTool, ToolName
from holdfast.runs.rules.etcd_versions import same_minor

MAX_TOOL_BYTES = 256 << 20


@dataclass(frozen=True)
class Program:
    path: Path
    version: str

    def describe(self) -> DrillBinary:
        with self.path.open("rb") as file:
            digest = hashlib.file_digest(file, "sha256").hexdigest()
        return DrillBinary(name=self.path.name, version=self.version, sha256=digest)


def machine_arch() -> str:
    return {"x86_64": "amd64", "aarch64": "arm64"}.get(platform.machine(), platform.machine())


def how_to_provide(name: ToolName, version: str) -> str:
    """Return the command or instruction that gives this machine's drills a release."""
    if _runs_stored_tools():
        return add_command(name, version, machine_arch())
    return f"put {' and '.join(programs_of(name, version))} {version} for {platform.system()} on PATH"


def _runs_stored_tools() -> bool:
    return platform.system() == "Linux"


def add_tool(bucket: ObjectWriter, release: Release, content: bytes, sha256: str) -> StoredTool:
    """Check a release against its published checksum and store it unchanged, without running it.

    Raises RefusedError `drill_tool_checksum_mismatch` and InvalidInputError `drill_tool_invalid`.
    """
    if len(content) > MAX_TOOL_BYTES:
        raise _invalid(release, f"it is larger than {MAX_TOOL_BYTES >> 20} MiB")
    for name, program in verified_programs(release, content, sha256):
        if arch_of(program) != release.arch:
            raise _invalid(release, f"{name} is not a program for linux-{release.arch}")
    tool = StoredTool(name=release.name, version=release.version, arch=release.arch, sha256=sha256, size=len(content))
    bucket.put(tool_key(tool), content, content_type="application/octet-stream")
    return tool


def list_tools(bucket: ObjectReader) -> list[StoredTool]:
    """Return the stored releases, sorted by name and version. If a release was added twice, the later file wins."""
    objects = sorted(bucket.list(TOOLS_PREFIX), key=lambda info: info.modified)
    tools = filter(None, (parse_tool_key(info.key, info.size) for info in objects))
    latest = {(tool.name, version_order(tool.version), tool.arch): tool for tool in tools}
    return [latest[key] for key in sorted(latest)]


def install_tool(
    bucket: ObjectReader, testbed: Testbed, name: ToolName, wanted: str, search_path: Sequence[Path]
) -> list[Program]:
    """Return the programs of the wanted minor version, from the bucket or else from the search path.

    The programs are in the order of `programs_of`; the list is empty if none are found. Raises PermanentError if a
    stored release was modified or does not run.
    """
    stored = {tool.version: tool for tool in list_tools(bucket) if (tool.name, tool.arch) == (name, machine_arch())}
    version = best_version(stored, wanted)
    if version is None or not _runs_stored_tools():
        return next(
            (programs for folder in search_path if (programs := _programs_in(testbed, folder, name, wanted))), []
        )
    release, content = Release(name, version, machine_arch()), bucket.read(tool_key(stored[version]))
    for file_name, program in verified_programs(release, content, stored[version].sha256):
        path = testbed.directory / file_name
        path.write_bytes(program)
        path.chmod(0o700)
    if programs := _programs_in(testbed, testbed.directory, name, wanted):
        return programs
    raise PermanentError(
        "drill_tool_invalid",
        f"the stored {name} {version} does not run on this machine, or reports a different version",
        hint="Use a --work-dir that is not mounted noexec, or add the release again: "
        + add_command(name, version, release.arch),
    )


def _programs_in(testbed: Testbed, folder: Path, name: ToolName, wanted: str) -> list[Program]:
    programs = []
    for file_name in programs_of(name, wanted):
        path = folder.absolute() / file_name
        version = testbed.version_of(path) if os.access(path, os.X_OK) else None
        if version is None or not same_minor(version, wanted):
            return []
        programs.append(Program(path, version))
    return programs


def verified_programs(
    release: Release, content: bytes, sha256: str, names: Sequence[str] = ()
) -> Iterator[tuple[str, bytes]]:
    """Check a release's checksum, then yield the name and content of its programs (default: those for a drill)."""
    _verify_checksum(release, content, sha256)
    return _unpack(release, content, names or programs_of(release.name, release.version))


def _verify_checksum(release: Release, content: bytes, expected: str) -> None:
    actual = hashlib.sha256(content).hexdigest()
    if actual != expected:
        raise RefusedError(
            "drill_tool_checksum_mismatch",
            f"{release.file_name} has SHA-256 {actual}, expected {expected}",
            hint=f"Download it again: {add_command(release.name, release.version, release.arch)}",
        )


def _unpack(release: Release, content: bytes, names: Sequence[str]) -> Iterator[tuple[str, bytes]]:
    if release.name != "etcd":
        yield release.name, content
        return
    folder = release.file_name.removesuffix(".tar.gz")
    missing = {f"{folder}/{name}": name for name in names}
    try:
        with tarfile.open(fileobj=io.BytesIO(content), mode="r:gz") as archive:
            for member in archive:
                if member.size > MAX_TOOL_BYTES:
                    raise _invalid(release, f"it contains a file larger than {MAX_TOOL_BYTES >> 20} MiB")
                if member.name in missing and member.isfile() and (file := archive.extractfile(member)):
                    yield missing.pop(member.name), file.read()
    except (tarfile.TarError, EOFError, OSError, zlib.error) as error:
        raise _invalid(release, "it is not a complete .tar.gz archive") from error
    if missing:
        raise _invalid(release, f"it does not contain {' and '.join(missing)}")


def _invalid(release: Release, reason: str) -> InvalidInputError:
    return InvalidInputError(
        "drill_tool_invalid",
        f"the file is not {release.name} {release.version}: {reason}",
        hint=f"Use the official release: {release.urls(None)[0]}",
    )
