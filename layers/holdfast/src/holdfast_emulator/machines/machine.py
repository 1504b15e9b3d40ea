"""A test machine: Linux namespaces with their own root directory, processes, users, sudo, boot id and a real sshd.

A machine shares the host's network, kernel, clock, /dev, /sys and read-only /usr; it is not a security boundary. It
needs root and util-linux, but no container engine. If it runs no sshd, root in a user namespace is enough. A machine
dies with the thread that started it. `Machine.path` maps its files to the host; `Machine.enter` runs programs in it.
"""

import contextlib
import os
import shlex
import shutil
import signal
import socket
import subprocess
import sys
import uuid
from functools import cache
from pathlib import Path
from typing import Literal, Self

from holdfast.errors import PermanentError
from holdfast.runtime.workstation.etcd_binaries import etcd_binary
from holdfast_emulator.etcd_member import free_port
from holdfast_emulator.machines.keys import HostKey, host_key
from holdfast_emulator.machines.waiting import wait_for

Sudo = Literal["nopasswd", "password", "none", "requiretty"]

USER = "core"
PROGRAMS = ("unshare", "nsenter", "setpriv", "pivot_root", "mount", "hostname", "curl", "openssl")
SSH_PROGRAMS = ("sshd", "sudo")
_BOOT = Path(__file__).with_name("boot.sh")
# boot.sh mounts this package and the emulator beside it, so both must come from one installation.
_HOLDFAST = Path(__file__).resolve().parents[2] / "holdfast"
# Some systems allow the namespaces, but deny mounts or pivot_root.
_BOOT_PROBE = (
    *("unshare", "--mount", "--uts", "--pid", "--fork", "--mount-proc", "sh", "-c"),
    "mount -t tmpfs try /tmp && cd /tmp && mkdir old && PATH=$PATH:/usr/sbin:/sbin pivot_root . old",
)
_USER_PROBE = ("setpriv", "--reuid=1000", "--regid=1000", "--clear-groups", "/bin/true")
_PROBE_TIMEOUT_S = 20
_PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
# All machines share the host's cores. With one thread, Go programs such as etcdctl start in half the CPU time.
_ONE_THREAD = "GOMAXPROCS=1"
# No user has a password.
_SUDO_PAM = "auth required pam_deny.so\naccount required pam_permit.so\nsession required pam_permit.so\n"
_SUDO_DEFAULTS = f"Defaults secure_path={_PATH}, env_keep+=GOMAXPROCS, !pam_setcred\nroot ALL=(ALL:ALL) ALL\n"
_SUDOERS: dict[Sudo, str] = {
    "nopasswd": f"{USER} ALL=(ALL) NOPASSWD: ALL\n",
    "password": f"{USER} ALL=(ALL) ALL\n",
    "none": "",
    "requiretty": f"Defaults requiretty\n{USER} ALL=(ALL) NOPASSWD: ALL\n",
}
_ENTER = """#!/bin/sh
pid=$(cat {pid}) 2>/dev/null || {{ echo "{name} is off" >&2; exit 255; }}
exec nsenter --target "$pid" {namespaces} --root env -i HOME=/root LANG=C \\
	{variables} "$@"
"""
_COMMAND_LINES = """for each in /proc/[0-9]*; do
	[ "${each#/proc/}" = $$ ] || { tr "\\0" " " <$each/cmdline; echo; }
done 2>/dev/null"""
# A machine that shares the host's network reports only its own address.
_IP = """#!/bin/sh
[ "$*" = "-o addr show scope global" ] || PATH=/usr/sbin:/usr/bin:/sbin:/bin exec ip "$@"
echo "2: eth0    inet {address}/24 scope global eth0"
"""
_FOLDERS = ("/etc/boot.d", "/home", "/usr/local/bin", "/mnt", "/opt", "/srv", "/var/log", "/var/lib", "/var/empty")


@cache
def why_no_machines(*, ssh: bool = True) -> str:
    """Return why this host cannot run machines (with sshd, if `ssh`), or "" if it can."""
    if error := namespace_error():
        return f"Linux namespaces are not available ({error})"
    needed, path = PROGRAMS + (SSH_PROGRAMS if ssh else ()), os.environ.get("PATH", "") + ":/usr/sbin"
    missing = [each for each in needed if shutil.which(each, path=path) is None]
    if missing:
        return f"machines need {', '.join(missing)} on PATH (run `make system` to install them)"
    if ssh and (error := _probe_error(_USER_PROBE)):
        return f"machines with sshd need to switch users ({error})"
    return ""


def namespace_error(prefix: tuple[str, ...] = ()) -> str:
    """Try the first steps of a boot under the command `prefix`, and return the error or ""."""
    return _probe_error((*prefix, *_BOOT_PROBE))


def _probe_error(command: tuple[str, ...]) -> str:
    if shutil.which(command[0]) is None:
        return f"{command[0]} is not installed"
    try:
        result = subprocess.run(  # noqa: S603 - our own arguments
            command, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=_PROBE_TIMEOUT_S, check=False
        )
    except subprocess.TimeoutExpired:
        return f"{command[0]} timed out after {_PROBE_TIMEOUT_S} s"
    if result.returncode == 0:
        return ""
    return result.stderr.strip().partition("\n")[0] or f"{command[0]} exited with code {result.returncode}"


class Machine:
    """A machine with its files in `<folder>/<name>`. Use it as a context manager to boot and stop it.

    sshd listens on `address`, which must be in 127.0.0.0/8, and offers the key types in `host_keys`. It accepts
    `public_key` for the users `core` and root. If `public_key` is "", the machine has no sshd or sudo.
    """

    # The nsenter options used by `enter`.
    namespaces = "--mount --uts --pid"

    def __init__(
        self,
        folder: Path,
        name: str,
        public_key: str = "",
        *,
        address: str = "127.0.0.1",
        sudo: Sudo = "nopasswd",
        forwarding: bool = False,
        host_keys: tuple[str, ...] = ("ed25519",),
    ) -> None:
        self.name = name
        self.address = address
        self.folder = folder / name
        self.root = self.folder / "root"
        self.host_keys: tuple[HostKey, ...] = tuple(host_key(kind) for kind in host_keys)
        self.ssh_port = free_port()
        self._public_key = public_key
        self._forwarding = forwarding
        self._process: subprocess.Popen[bytes] | None = None
        self._create_files(sudo)

    @property
    def fingerprints(self) -> tuple[str, ...]:
        return tuple(each.fingerprint for each in self.host_keys)

    def path(self, inside: str) -> Path:
        """Map a path in the machine to the host. Under /usr, only /usr/local/bin is private and writable."""
        programs = "/usr/local/bin"
        if inside.startswith(programs):
            return self.folder / "programs" / inside.removeprefix(programs).lstrip("/")
        return self.root / inside.lstrip("/")

    def write(self, inside: str, text: str, *, mode: int = 0o644) -> Path:
        """Write a file in the machine, creating its parent directories."""
        path = self.path(inside)
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text)
        path.chmod(mode)
        return path

    def enter(self) -> tuple[str, ...]:
        """Return the argv prefix that runs a program in the machine as root.

        The prefix stays valid across reboots. The command exits with 255 while the machine is off.
        """
        return (str(self.folder / "enter"),)

    def run(self, *argv: str, text: str = "", timeout_s: float = 60) -> str:
        """Run a program and return its stdout. Raises PermanentError `machine_failed` with its stderr."""
        result = subprocess.run(  # noqa: S603 - inside our own machine
            [*self.enter(), *argv], input=text, capture_output=True, text=True, timeout=timeout_s, check=False
        )
        if result.returncode != 0:
            raise PermanentError("machine_failed", f"{shlex.join(argv)} on {self.name}: {result.stderr.strip()}")
        return result.stdout

    def hide(self, program: str) -> None:
        """Hide a program until the next boot."""
        for folder in ("bin", "sbin"):
            if self.path(f"/usr/local/{folder}/{program}").exists() or Path(f"/usr/{folder}/{program}").exists():
                self.run("mount", "--bind", "/dev/null", f"/usr/{folder}/{program}")

    def command_lines(self) -> list[str]:
        """Return the command line of every process in the machine, except the one that lists them."""
        return [line.strip() for line in self.run("sh", "-c", _COMMAND_LINES).splitlines() if line.strip()]

    def start(self) -> None:
        self.launch()
        self.wait_until_up()

    def launch(self) -> None:
        """Boot without waiting, so that several machines can boot in parallel."""
        self.write("/etc/boot_id", f"{uuid.uuid4()}\n", mode=0o444)
        (self.root / "run" / "booted").unlink(missing_ok=True)
        command = ["setpriv", "--pdeathsig", "KILL", "unshare", "--mount", "--uts", "--pid", "--fork"]
        command += ["--kill-child=KILL", str(_BOOT), str(self.root), self.name, str(etcd_binary("etcd").parent)]
        command += [sys.base_prefix, str(_HOLDFAST)]
        # The machine's programs call only addresses on this host, which a proxy could not reach.
        environment = {name: value for name, value in os.environ.items() if not name.lower().endswith("_proxy")}
        with (self.folder / "boot.log").open("ab") as log:
            self._process = subprocess.Popen(  # noqa: S603 - our own script and arguments
                command, stdin=subprocess.DEVNULL, stdout=log, stderr=log, env=environment, start_new_session=True
            )

    def wait_until_up(self) -> None:
        pid = wait_for(self._first_process, f"the first process of {self.name}", 10)
        (self.folder / "pid").write_text(str(pid))
        wait_for(self._is_up, f"{self.name} to boot", 20)

    def stop(self) -> None:
        """Kill all processes and keep the files, as in a power loss."""
        if self._process is None:
            return
        pid_file = self.folder / "pid"
        if pid_file.exists():
            # Killing PID 1 kills the whole namespace; its parent then exits.
            with contextlib.suppress(ProcessLookupError):  # the boot has failed
                os.kill(int(pid_file.read_text()), signal.SIGKILL)
            pid_file.unlink()
        else:
            self._process.kill()
        self._process.wait()
        self._process = None

    def reboot(self) -> None:
        self.stop()
        self.start()

    def __enter__(self) -> Self:
        try:
            self.start()
        except BaseException:
            self.stop()
            raise
        return self

    def __exit__(self, *_: object) -> None:
        self.stop()

    def set_sudo(self, sudo: Sudo) -> None:
        """Change the sudo policy, effective immediately."""
        self.write("/etc/sudoers", _SUDO_DEFAULTS + _SUDOERS[sudo], mode=0o440)

    def _first_process(self) -> int | None:
        if self._process is None or self._process.poll() is not None:
            log = (self.folder / "boot.log").read_text(errors="replace")[-500:]
            raise PermanentError("machine_failed", f"{self.name} did not boot: {log}")
        children = Path(f"/proc/{self._process.pid}/task/{self._process.pid}/children").read_text().split()
        return int(children[0]) if children else None

    def _is_up(self) -> bool:
        self._first_process()
        if not (self.root / "run" / "booted").exists():
            return False
        if not self._public_key:
            return True
        log = self.path("/var/log/sshd.log")
        if log.exists() and "Cannot bind" in log.read_text():
            raise PermanentError("machine_failed", f"{self.name}: port {self.ssh_port} is taken")
        with contextlib.suppress(OSError), socket.create_connection((self.address, self.ssh_port), timeout=5) as sock:
            return sock.recv(4) == b"SSH-"
        return False

    def _create_files(self, sudo: Sudo) -> None:
        for folder in _FOLDERS:
            self.path(folder).mkdir(parents=True)
        self.path("/root").mkdir(mode=0o700)
        for folder in ("/tmp", "/var/tmp"):  # noqa: S108 - in the machine
            self.path(folder).mkdir()
            self.path(folder).chmod(0o1777)
        self.path("/var/run").symlink_to("/run")
        enter = self.folder / "enter"
        pid = shlex.quote(str(self.folder / "pid"))
        variables = f"PATH={_PATH} {_ONE_THREAD}"
        enter.write_text(_ENTER.format(pid=pid, name=self.name, variables=variables, namespaces=self.namespaces))
        enter.chmod(0o755)
        if "--net" not in self.namespaces:
            self.write("/usr/local/bin/ip", _IP.format(address=self.address), mode=0o755)
        self._add_users()
        if self._public_key:
            self._authorize_key()
            self._add_sshd()
            self.write("/etc/pam.d/sudo", _SUDO_PAM)
            self.set_sudo(sudo)

    def _add_users(self) -> None:
        users = [(USER, 1000, f"/home/{USER}", "/bin/sh"), ("root", 0, "/root", "/bin/sh")]
        users += [("sshd", 110, "/run/sshd", "/usr/sbin/nologin"), ("nobody", 65534, "/", "/usr/sbin/nologin")]
        self.write("/etc/passwd", "".join(f"{name}:x:{uid}:{uid}::{home}:{sh}\n" for name, uid, home, sh in users))
        self.write("/etc/group", "".join(f"{name}:x:{uid}:\n" for name, uid, _, _ in users))
        self.write("/etc/shadow", "".join(f"{name}:*:19000:0:99999:7:::\n" for name, *_ in users), mode=0o640)
        self.write("/etc/hostname", f"{self.name}\n")
        self.write("/etc/hosts", f"127.0.0.1 localhost {self.name}\n")

    def _authorize_key(self) -> None:
        for home, uid in ((f"/home/{USER}", 1000), ("/root", 0)):
            self.write(f"{home}/.ssh/authorized_keys", f"{self._public_key}\n", mode=0o600)
            for each in (home, f"{home}/.ssh", f"{home}/.ssh/authorized_keys"):
                os.chown(self.path(each), uid, uid)

    def _add_sshd(self) -> None:
        lines = [f"ListenAddress {self.address}:{self.ssh_port}", "PidFile none", "UsePAM no", "PrintMotd no"]
        lines += ["PasswordAuthentication no", "KbdInteractiveAuthentication no", "PermitRootLogin prohibit-password"]
        lines += [f"AllowTcpForwarding {'yes' if self._forwarding else 'local'}", "LogLevel VERBOSE"]
        # OpenSSH's client prefers a post-quantum key exchange, which is much slower.
        lines += ["KexAlgorithms -sntrup*", f"SetEnv {_ONE_THREAD}"]
        for key in self.host_keys:
            lines.append(f"HostKey /etc/ssh/ssh_host_{key.kind}_key")
            self.write(f"/etc/ssh/ssh_host_{key.kind}_key", key.private, mode=0o600)
            self.write(f"/etc/ssh/ssh_host_{key.kind}_key.pub", f"{key.public}\n")
        self.write("/etc/ssh/sshd_config", "\n".join(lines) + "\n")
        self.write("/etc/boot.d/sshd", "#!/bin/sh\nexec /usr/sbin/sshd -D -e\n", mode=0o755)
