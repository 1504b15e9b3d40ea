"""Run programs on hosts with the user's `ssh` and its configuration, keys, agent and jump hosts."""

import subprocess
from dataclasses import dataclass
from pathlib import Path
from typing import Annotated

import typer

from holdfast.errors import InvalidInputError, PermanentError, TransientError

# `sh -s` reads the program from stdin. The command is one quoted word, so that any login shell can run it.
_AS_ROOT = """/bin/sh -c '
[ "$(id -u)" -ne 0 ] || exec /bin/sh -s
sudo -n /bin/sh -c : && exec sudo -n /bin/sh -s
printf "{\\"code\\":\\"node_sudo_refused\\",\\"message\\":\\"%s is not root, and sudo refuses\\"}" "$(id -un)"
'"""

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


def destination(name: str, config: Path | None = None) -> Destination:
    """Resolve `name` with the user's SSH configuration, or with the file `config`.

    Raises PermanentError `ssh_missing`, or InvalidInputError `ssh_proxy_unsupported` for an unsupported route.
    """
    lines = _ssh("-G", "-T", "--", name, config=config).stdout.decode("utf-8", "replace").splitlines()
    # The first value of a repeated setting wins.
    settings = {name: value for name, _, value in reversed([line.partition(" ") for line in lines])}
    jump = settings.get("proxyjump", "none")
    command = settings.get("proxycommand", "none")
    if command != "none" or "," in jump:
        route = "a ProxyCommand" if command != "none" else f"several jump hosts ({jump})"
        raise InvalidInputError(
            "ssh_proxy_unsupported",
            f"your SSH configuration reaches {name} through {route}; Holdfast supports only a single jump host",
            hint="Use an address behind a single jump host, or use transport ssm. See docs/reference/transports.md",
        )
    jump = "" if jump == "none" else jump
    return Destination(settings.get("hostname", name), int(settings.get("port", "22")), settings.get("user", ""), jump)


def _ssh(*arguments: str, config: Path | None, program: str = "") -> "subprocess.CompletedProcess[bytes]":
    """Run ssh. Raises PermanentError `ssh_missing`, or InvalidInputError `file_unreadable`."""
    options = config_options(config)
    try:
        return subprocess.run(  # noqa: S603 - the host is a single argument, after --
            ["ssh", *options, *arguments],  # noqa: S607 - the user's own ssh, from PATH
            input=program.encode(),
            stdout=subprocess.PIPE,
            check=False,
        )
    except FileNotFoundError:
        raise PermanentError(
            "ssh_missing",
            "ssh is not installed on this machine",
            hint="to print a script that you can run on the node yourself: holdfast credentials script",
        ) from None


def config_options(config: Path | None) -> tuple[str, ...]:
    """Return ssh's options for a configuration file. Raises InvalidInputError `file_unreadable`."""
    return ("-F", _readable(config)) if config else ()


def _readable(config: Path) -> str:
    """Return the file's path. The shell does not expand the tilde in --ssh-config=~/FILE."""
    path = config.expanduser()
    try:
        path.open("rb").close()
    except OSError as error:
        hint = "Check the path that you passed to --ssh-config."
        raise InvalidInputError("file_unreadable", f"{config}: {error.strerror}", hint=hint) from None
    return str(path)


def run_over_ssh(program: str, host: str, *, as_root: bool = True, config: Path | None = None) -> bytes:
    """Run `program` on `host` ([USER@]HOST or an ssh alias) and return its output, which may contain a secret.

    ssh's prompts and errors go to the terminal. Raises TransientError `node_unreachable` or PermanentError
    `ssh_missing`.
    """
    # -T: no remote terminal, so the output is a plain pipe.
    process = _ssh("-T", "--", host, _AS_ROOT if as_root else "/bin/sh -s", config=config, program=program)
    if process.returncode == 255 and not process.stdout:  # ssh's own failures
        raise TransientError(
            "node_unreachable",
            f"ssh could not connect to {host}; its error is above",
            hint=f"to test the connection: ssh {f'-F {config} ' if config else ''}{host}",
        )
    return process.stdout
