"""The options and arguments of the commands that use the user's own `ssh` (adapters/transports/own_ssh.py runs it)."""

import getopt
import os
import re
import shlex
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from holdfast.errors import InvalidInputError, PermanentError, TransientError

if TYPE_CHECKING:
    from holdfast.adapters.transports.own_ssh import OwnSsh

IdentityOption = Annotated[
    Path | None,
    typer.Option("--identity", "-i", metavar="FILE", help="SSH private key (default: as ssh chooses)."),
]
SshConfigOption = Annotated[
    Path | None,
    typer.Option("--ssh-config", "-F", metavar="FILE", help="SSH configuration file (default: ~/.ssh/config)."),
]


@dataclass(frozen=True)
class Destination:
    """An SSH destination after applying the user's configuration. `jump` is the jump host, or ""."""

    host: str
    port: int
    user: str
    jump: str
    jump_options: tuple[str, ...] = ()  # from a ProxyCommand
    unsupported_route: str = ""  # one that only the user's own ssh can take


def ssh_targets(words: Iterable[str]) -> list[str]:
    """Return the hosts as arguments for ssh, which accepts HOST:PORT only in a URI. Commas separate hosts too."""
    hosts = " ".join(words).replace(",", " ").split()
    targets = (f"ssh://{each}" if re.fullmatch(r"([^:]+|[^:]*\[.+\]):[0-9]+", each) else each for each in hosts)
    return list(dict.fromkeys(targets))


def destination(name: str, settings: Mapping[str, str], *, any_route: bool = False) -> Destination:
    """Read a host's `OwnSsh.settings`. Without `any_route`, raises InvalidInputError `ssh_proxy_unsupported`."""
    address = (settings.get("hostname", name), int(settings.get("port", "22")), settings.get("user", ""))
    jump, command = settings.get("proxyjump", "none"), settings.get("proxycommand", "none")
    if forwarding := _forwarding_host(command):
        return Destination(*address, *forwarding)
    if command != "none" or "," in jump:
        route = "a ProxyCommand" if command != "none" else f"several jump hosts ({jump})"
        if any_route:
            return Destination(*address, "", unsupported_route=f"your SSH configuration reaches {name} through {route}")
        raise InvalidInputError(
            "ssh_proxy_unsupported",
            f"your SSH configuration reaches {name} through {route}; Holdfast supports only a single jump host",
            hint="Use an address behind a single jump host, or transport ssm. A data folder can use your own ssh. See "
            "docs/reference/transports.md",
        )
    if jump == "none":
        return Destination(*address, "")
    return Destination(*address, jump if "://" in jump else f"ssh://{jump}")


def _forwarding_host(command: str) -> tuple[str, tuple[str, ...]] | None:
    """Return the host and the options of `ssh -W %h:%p HOST`, the older spelling of a jump host."""
    try:
        program, *words = shlex.split(command.removeprefix("exec "))
        options, hosts = getopt.gnu_getopt(words, "46AaCqTxW:F:i:l:o:p:")
    except ValueError, getopt.GetoptError:
        return None
    if Path(program).name != "ssh" or len(hosts) != 1 or dict(options).get("-W") not in ("%h:%p", "[%h]:%p"):
        return None
    kept = (word for option in options if option[0] != "-W" and option[1] for word in option)
    return hosts[0], tuple(map(os.path.expanduser, kept))


def config_options(config: Path | None, identity: Path | None = None) -> tuple[str, ...]:
    """Return ssh's options for a configuration file and a key. Raises InvalidInputError `file_unreadable`."""
    key = ("-i", _readable(identity, "--identity")) if identity else ()
    return ("-F", _readable(config, "--ssh-config"), *key) if config else key


def _readable(file: Path, option: str) -> str:
    """Return the file's path. The shell does not expand the tilde in --ssh-config=~/FILE."""
    path = file.expanduser()
    try:
        path.open("rb").close()
    except OSError as error:
        hint = f"Check the path that you passed to {option}."
        raise InvalidInputError("file_unreadable", f"{file}: {error.strerror}", hint=hint) from None
    return str(path)


def can_prompt() -> bool:
    """ssh prompts on the terminal even if standard input is a pipe, or else through SSH_ASKPASS."""
    try:
        os.close(os.open("/dev/tty", os.O_RDWR))
    except OSError:
        return os.name == "nt" or "SSH_ASKPASS" in os.environ
    return True


def open_shell(ssh: "OwnSsh", host: str, *, as_root: bool = True) -> Callable[[str], bytes]:
    """Log in, and return a function that runs a program there. Call it before any spinner, because ssh may prompt.

    Raises TransientError `node_unreachable`, or PermanentError `node_sudo_refused` or `ssh_missing`.
    """
    try:
        ssh.authenticate(host, may_prompt=can_prompt(), as_root=as_root)
    except PermanentError as error:
        if error.code not in ("node_unreachable", "node_access_denied"):
            raise
        raise TransientError("node_unreachable", error.message, hint=error.hint) from None
    return lambda program: ssh.run_program(host, program, as_root=as_root).encode()


def run_over_ssh(program: str, host: str, *, config: Path | None = None, identity: Path | None = None) -> bytes:
    """Run `program` as root and return its output, which may contain a secret. Raises the errors of `open_shell`."""
    from holdfast.adapters.transports.own_ssh import own_ssh

    targets = ssh_targets([host])
    if len(targets) != 1:
        raise typer.BadParameter("--ssh takes one host")
    with own_ssh(targets, config_options(config, identity)) as ssh:
        return open_shell(ssh, targets[0])(program)
