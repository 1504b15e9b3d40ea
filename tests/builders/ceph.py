"""A real local Ceph RADOS Gateway: one monitor, one in-memory OSD and one gateway, ready in a second or two.

Release 16 has no conditional puts and none of the newer checksums, but it enforces Object Lock, versioning, quotas and
bucket policies. The kernel kills the daemons when this process exits, so none outlives a test or benchmark.
"""

import contextlib
import json
import shutil
import ssl
import subprocess
import time
import urllib.request
import uuid
from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from holdfast.adapters.drill_sandbox.child import kill_with_parent_argv
from holdfast_emulator.etcd_member import free_port
from holdfast_emulator.pki import CertificateAuthority, issue_ca

PACKAGES = "ceph-mon ceph-osd radosgw ceph-common"
PROGRAMS = ("ceph-mon", "ceph-osd", "radosgw", "radosgw-admin", "ceph-authtool", "monmaptool", "osdmaptool")
START_TIMEOUT_S = 60.0
MB = 1024 * 1024
# By default the monitor batches changes for a second, so the dozen changes at startup would take 20 s. A gateway
# notifies all others before it changes a bucket, and by default waits 30 s for one that was killed. Pools have one
# placement group. The admin socket is disabled because socket paths are limited to 107 bytes.
CONFIGURATION = """
[global]
fsid={fsid}
mon host=v2:127.0.0.1:{monitor}
keyring={folder}/keyring
run dir={folder}
log file={folder}/$name.log
admin socket=
pid file=
mon data={folder}/mon
osd data={folder}/osd
osd objectstore=memstore
memstore device bytes={memory}
osd pool default size=1
osd pool default min size=1
osd pool default pg num=1
osd pool default pgp num=1
osd pool default pg autoscale mode=off
osd crush chooseleaf type=0
mon allow pool size one=true
mon max pg per osd=1000
mon data avail warn=0
mon data avail crit=0
ms bind msgr1=false
paxos propose interval=0.02
paxos min wait=0.01
osd client watch timeout=1
{options}
[client.rgw]
rgw frontends=beast tcp_nodelay=1 endpoint=127.0.0.1:{plain} ssl_endpoint=127.0.0.1:{tls} {pair}
"""


class CephError(RuntimeError):
    """Ceph did not start, or an administrative command failed."""


def why_no_ceph() -> str:
    """Return why Ceph cannot be started, or "" if it can."""
    missing = [program for program in PROGRAMS if shutil.which(program) is None]
    advice = f"apt-get install --no-install-recommends {PACKAGES}" if shutil.which("apt-get") else "install Ceph"
    return f"{', '.join(missing)} not found: {advice}" if missing else ""


def ceph_release() -> int:
    """Return the installed major version: 16 on Debian 12, and 18 on Debian 13."""
    return int(subprocess.check_output(["radosgw", "--version"], text=True).split()[2].partition(".")[0])


@dataclass(frozen=True)
class CephUser:
    """A gateway user and their access keys."""

    name: str
    access_key: str
    secret_key: str


@dataclass
class CephGateway:
    """A running gateway.

    `url` is HTTPS with a private CA, whose PEM certificate is `ca` and is stored in `ca_file`. `plain_url` is the same
    gateway without TLS.
    """

    folder: Path
    plain_port: int = field(default_factory=free_port)
    tls_port: int = field(default_factory=free_port)
    authority: CertificateAuthority = field(default_factory=lambda: issue_ca("The store's own CA"))
    _daemons: "dict[str, subprocess.Popen[bytes]]" = field(default_factory=dict)

    @property
    def url(self) -> str:
        return f"https://127.0.0.1:{self.tls_port}"

    @property
    def plain_url(self) -> str:
        return f"http://127.0.0.1:{self.plain_port}"

    @property
    def ca(self) -> str:
        return self.authority.certificate

    @property
    def ca_file(self) -> Path:
        return self.folder / "ca.pem"

    def start(self, *, memory_mb: int, options: str = "") -> None:
        monitor, fsid = free_port(), str(uuid.uuid4())
        for each in ("mon", "osd"):
            (self.folder / each).mkdir(parents=True)
        self._write_configuration(fsid=fsid, monitor=monitor, memory=memory_mb * MB, options=options)
        self._write_keys()
        monitors, osds = (str(self.folder / name) for name in ("monmap", "osdmap"))
        address = f"[v2:127.0.0.1:{monitor}]"
        self._run("monmaptool", "--create", "--clobber", "--addv", "a", address, "--fsid", fsid, monitors)
        # Creating the monitor with an OSD map avoids having to register the OSD afterwards.
        self._run("osdmaptool", *self._conf, "--createsimple", "1", "--clobber", osds)
        keyring = str(self.folder / "keyring")
        mkfs_options = ("--mkfs", "-i", "a", "--monmap", monitors, "--osdmap", osds, "--keyring", keyring)
        self._run("ceph-mon", *mkfs_options, *self._conf)
        self._spawn("ceph-mon", "-i", "a")
        self._run("ceph-osd", "-i", "0", "--mkfs", *self._conf, "--osd-uuid", str(uuid.uuid4()))
        self._spawn("ceph-osd", "-i", "0")
        self.start_gateway()

    def start_gateway(self) -> None:
        self._spawn("radosgw", "-n", "client.rgw")
        self._wait_until_ready()

    def stop_gateway(self) -> None:
        """Kill the gateway immediately. The objects remain on the OSD."""
        self._kill("radosgw")

    def stop(self) -> None:
        for program in tuple(self._daemons):
            self._kill(program)

    def new_user(self, name: str, *options: str) -> CephUser:
        access, secret = uuid.uuid4().hex[:20], uuid.uuid4().hex
        keys = (f"--access-key={access}", f"--secret-key={secret}")
        self.admin("user", "create", f"--uid={name}", f"--display-name={name}", *keys, *options)
        return CephUser(name, access, secret)

    def admin(self, *arguments: str) -> Any:
        """Run `radosgw-admin` and return its output, parsed if it is JSON."""
        output = self._run("radosgw-admin", *self._conf, "-n", "client.rgw", *arguments)
        try:
            return json.loads(output)
        except ValueError:
            return output

    @property
    def _conf(self) -> tuple[str, str]:
        return "-c", str(self.folder / "ceph.conf")

    def _write_configuration(self, **values: object) -> None:
        server, file = self.authority.issue_member("gateway"), self.folder / "gateway.pem"
        file.write_text(server.certificate + server.key)
        values |= {"plain": self.plain_port, "tls": self.tls_port}
        values |= {"folder": self.folder, "pair": f"ssl_certificate={file} ssl_private_key={file}"}
        (self.folder / "ceph.conf").write_text(CONFIGURATION.format(**values))
        self.ca_file.write_text(self.ca)

    def _write_keys(self) -> None:
        keyring = str(self.folder / "keyring")
        self._run("ceph-authtool", "--create-keyring", keyring, "--gen-key", "-n", "mon.", "--cap", "mon", "allow *")
        capabilities = ("--cap", "mon", "allow *", "--cap", "osd", "allow *")
        for name in ("client.admin", "client.rgw", "osd.0"):
            self._run("ceph-authtool", keyring, "--gen-key", "-n", name, *capabilities)

    def _run(self, *command: str) -> str:
        result = subprocess.run(command, check=False, capture_output=True, text=True, timeout=START_TIMEOUT_S)
        if result.returncode < 0:  # on a busy machine, radosgw-admin of release 16 sometimes crashes
            result = subprocess.run(command, check=False, capture_output=True, text=True, timeout=START_TIMEOUT_S)
        if result.returncode != 0:
            raise CephError(f"{' '.join(command[:3])} failed: {result.stderr.strip()[-600:]}")
        return result.stdout

    def _spawn(self, program: str, *arguments: str) -> None:
        path = shutil.which(program)
        if path is None:
            raise CephError(why_no_ceph())
        with (self.folder / f"{program}.out").open("ab") as output:
            self._daemons[program] = subprocess.Popen(
                kill_with_parent_argv(path, "-f", *arguments, *self._conf),
                cwd="/",  # Debian 13's OSD finds its classes by a relative path
                stdin=subprocess.DEVNULL,
                stdout=output,
                stderr=output,
                start_new_session=True,
            )

    def _kill(self, program: str) -> None:
        daemon = self._daemons.pop(program, None)
        if daemon:
            daemon.kill()
            daemon.wait()

    def _wait_until_ready(self) -> None:
        tls_context = ssl.create_default_context(cadata=self.ca)
        deadline, last_error = time.monotonic() + START_TIMEOUT_S, OSError("no request was sent")
        while time.monotonic() < deadline:
            for program, daemon in self._daemons.items():
                if daemon.poll() is not None:
                    raise CephError(f"{program} exited: {(self.folder / f'{program}.out').read_text()[-2000:]}")
            try:
                urllib.request.urlopen(self.url, timeout=5, context=tls_context).close()  # noqa: S310
            except OSError as error:  # includes URLError
                last_error = error
                time.sleep(0.05)
            else:
                return
        raise CephError(f"the gateway at {self.url} was not ready within {START_TIMEOUT_S:.0f} s: {last_error}")


@contextlib.contextmanager
def ceph_gateway(folder: Path, *, memory_mb: int = 1024, options: str = "") -> Iterator[CephGateway]:
    """Run a gateway until the block ends, with its files and keys below `folder`.

    `options` are extra lines for ceph.conf.
    """
    if why := why_no_ceph():
        raise CephError(why)
    gateway = CephGateway(folder.absolute())
    try:
        gateway.start(memory_mb=memory_mb, options=options)
        yield gateway
    finally:
        gateway.stop()
