"""Releases of etcd and kube-apiserver: where they are published and stored, and which release a backup needs.

The drill prefers the exact patch version, then the newest patch version that you added, then the programs on `PATH`.
"""

import re
from collections.abc import Iterable
from dataclasses import dataclass

from holdfast.errors import InvalidInputError
from holdfast.models.drill import StoredTool, ToolName
from holdfast.runs.rules.etcd_versions import same_minor

TOOLS_PREFIX = "_tools/"  # no cluster id begins with an underscore
FUNCTION_ARCH = "amd64"
_VERSION = r"[0-9]{1,4}\.[0-9]{1,4}\.[0-9]{1,4}"
# The pattern is strict, so that an object written by a backup or restore role is never mistaken for a program.
_KEY = re.compile(
    rf"{TOOLS_PREFIX}(?P<name>etcd|kube-apiserver)/(?P<version>{_VERSION})/linux-(?P<arch>amd64|arm64)"
    r"/(?P<sha256>[0-9a-f]{64})"
)
_CHECKSUM_LINE = re.compile(r"(?:sha256:)?([0-9a-f]{64})(?:\s+\*?(\S+))?")
_PUBLISHERS = {
    "etcd": "https://github.com/etcd-io/etcd/releases/download",
    "kube-apiserver": "https://dl.k8s.io/release",
}
_ELF_MACHINES = {b"\x3e\0": "amd64", b"\xb7\0": "arm64"}


@dataclass(frozen=True)
class Release:
    name: ToolName
    version: str
    arch: str = FUNCTION_ARCH

    @property
    def file_name(self) -> str:
        return f"etcd-v{self.version}-linux-{self.arch}.tar.gz" if self.name == "etcd" else self.name

    def urls(self, mirror: str | None) -> tuple[str, str]:
        """Return the URLs of the file and of its published checksum."""
        folder = f"{(mirror or _PUBLISHERS[self.name]).rstrip('/')}/v{self.version}"
        if self.name == "etcd":
            return f"{folder}/{self.file_name}", f"{folder}/SHA256SUMS"
        url = f"{folder}/bin/linux/{self.arch}/{self.file_name}"
        return url, f"{url}.sha256"


def upstream_version(text: str) -> str:
    """Return "1.31.4" for "v1.31.4+vendor1", or "" if the text is not a version."""
    match = re.fullmatch(rf"[vV]?({_VERSION})(?:[-+_].*)?", text.strip())
    return match[1] if match else ""


def version_order(version: str) -> tuple[int, ...]:
    return tuple(map(int, version.split(".")))


def best_version(available: Iterable[str], wanted: str) -> str | None:
    """Return the wanted version if available, otherwise the highest patch release of its minor version."""
    matching = (each for each in available if same_minor(each, wanted))
    return max(matching, key=lambda each: (each == wanted, version_order(each)), default=None)


def programs_of(name: ToolName, version: str) -> tuple[str, ...]:
    """Return the file names of a tool's programs: the server and, for etcd, its restore tool."""
    if name != "etcd":
        return (name,)
    return name, "etcdutl" if version_order(version) >= (3, 5) else "etcdctl"


def parse_checksum(text: str, file_name: str) -> str:
    """Return a file's SHA-256 from a bare checksum or from `sha256sum` output. Raises `drill_tool_invalid`."""
    for line in text.lower().splitlines():
        match = _CHECKSUM_LINE.fullmatch(line.strip())
        if match and (match[2] or file_name).rpartition("/")[2] == file_name:
            return match[1]
    raise InvalidInputError(
        "drill_tool_invalid",
        f"found no SHA-256 checksum for {file_name}",
        hint="Pass the 64 hexadecimal digits from the release page with --sha256. If it has none, add another "
        "patch release: drills accept any of the same minor version.",
    )


def arch_of(program: bytes) -> str | None:
    """Return the architecture of a Linux program from its first 20 bytes, or None for any other file."""
    return _ELF_MACHINES.get(program[18:20]) if program.startswith(b"\x7fELF") else None


def tool_key(tool: StoredTool) -> str:
    return f"{TOOLS_PREFIX}{tool.name}/{tool.version}/linux-{tool.arch}/{tool.sha256}"


def parse_tool_key(key: str, size: int) -> StoredTool | None:
    match = _KEY.fullmatch(key)
    return StoredTool.model_validate({**match.groupdict(), "size": size}) if match else None


def add_command(name: ToolName, version: str, arch: str = FUNCTION_ARCH) -> str:
    return f"holdfast drill tools add {name} {version}" + ("" if arch == FUNCTION_ARCH else f" --arch {arch}")
