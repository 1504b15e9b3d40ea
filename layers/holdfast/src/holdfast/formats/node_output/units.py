"""Parse the systemd services that node_scripts/units.sh reports."""

from collections.abc import Mapping
from dataclasses import dataclass

from holdfast.formats.node_output.sections import pairs

_SECTION_PREFIX = "unit "
# Files that belong to a package, to the current boot or to the whole machine. A restore must not replace or edit them.
_FOREIGN_PATHS = ("/usr/", "/lib/", "/run/", "/var/run/", "/etc/environment")


@dataclass(frozen=True)
class Service:
    """A systemd service, as its files describe it.

    `files` are the unit, drop-in and environment files that were set up for this node; some may not exist. `peer_files`
    are those that set etcd's peer URL. `arguments` is the command from the word `etcd` on, or empty if it runs another
    program. `config` is the text of etcd's configuration file, if it has one.
    """

    name: str
    enabled: bool
    files: tuple[str, ...]
    peer_files: tuple[str, ...]
    arguments: tuple[str, ...]
    environment: Mapping[str, str]
    config: str | None


def read_services(output: Mapping[str, str]) -> dict[str, Service]:
    """Return the survey's services by name."""
    names = [section.removeprefix(_SECTION_PREFIX) for section in output if section.startswith(_SECTION_PREFIX)]
    return {name: _service(name, output) for name in names if name.endswith(".service")}


def _service(name: str, output: Mapping[str, str]) -> Service:
    rows = [line.partition(" ") for line in output[f"{_SECTION_PREFIX}{name}"].splitlines()]

    def values(kind: str) -> tuple[str, ...]:
        return tuple(value for each, _, value in rows if each == kind)

    def own_paths(kind: str) -> tuple[str, ...]:
        paths = dict.fromkeys(values(kind))
        return tuple(path for path in paths if path.startswith("/") and not path.startswith(_FOREIGN_PATHS))

    return Service(
        name=name,
        enabled=bool(values("enabled")),
        files=own_paths("file"),
        peer_files=own_paths("peers"),
        arguments=values("arg"),
        environment=pairs("\n".join(values("env"))),
        config=output.get(f"{_SECTION_PREFIX}{name} config"),
    )
