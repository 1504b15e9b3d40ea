"""Real etcd members with mutual TLS on loopback, for tests, the demo, benchmarks and restore drills."""

import shutil
import subprocess
import time
import uuid
from collections.abc import Callable
from pathlib import Path
from types import TracebackType
from typing import Self

from holdfast.adapters.etcd.base import EtcdDeadlines
from holdfast.adapters.etcd.client import GrpcEtcdCluster
from holdfast.errors import HoldfastError, PermanentError, TransientError
from holdfast.models.credentials import EtcdTls
from holdfast.models.etcd import EtcdFacts
from holdfast.runtime.workstation.etcd_binaries import EtcdTool, etcd_binary
from holdfast_emulator.etcd_member import LocalMember, free_port
from holdfast_emulator.etcd_writer import EtcdWriter
from holdfast_emulator.pki import CertificateAuthority, issue_ca

START_ATTEMPTS = 4
# etcd's suggested maximum. With the default quota of 2 GiB, restoring a larger snapshot would trigger a NOSPACE alarm.
MAX_QUOTA_BYTES = 8 * 1024**3
_POLL_S = 0.1
_POLL_DEADLINES = EtcdDeadlines(call_s=3.0)


class LocalEtcd:
    """A local etcd cluster. Create it with `start`; `stop()` or leaving the `with` block kills every process.

    The kernel also kills the members when the thread that started them exits, so that thread must outlive the cluster.
    They run in their own sessions, so Ctrl-C reaches only the caller, which then stops them.
    """

    def __init__(self, folder: Path, authority: CertificateAuthority, members: list[LocalMember]) -> None:
        self.folder = folder
        self.authority = authority
        self.members = members
        self.token = f"holdfast-{uuid.uuid4().hex[:12]}"
        client = authority.issue_client()
        self.tls = EtcdTls.model_validate({"ca": authority.certificate, "cert": client.certificate, "key": client.key})

    @classmethod
    def start(
        cls,
        folder: Path,
        *,
        members: int = 3,
        snapshot: Path | None = None,
        quota_bytes: int | None = None,
        authority: CertificateAuthority | None = None,
        timeout_s: float = 60.0,
        port: Callable[[], int] = free_port,
    ) -> Self:
        """Start a cluster and wait until it is healthy. Creates `folder` if needed, and retries if a port is taken.

        `snapshot` is a raw file from `etcdctl snapshot save`; every member is restored from it with a new token.
        """
        extra = ("--quota-backend-bytes", str(quota_bytes)) if quota_bytes else ()
        authority = authority or issue_ca()
        for _ in range(START_ATTEMPTS):
            names = [f"etcd-{number}" for number in range(members)]
            new_members = [LocalMember(name, folder / name, port(), port(), extra) for name in names]
            cluster = cls(folder, authority, new_members)
            if cluster._bring_up(snapshot, timeout_s):
                return cluster
        raise TransientError(
            "etcd_ports_taken", f"no free loopback ports in {START_ATTEMPTS} attempts", hint="Try again."
        )

    @property
    def endpoints(self) -> tuple[str, ...]:
        return tuple(member.endpoint for member in self.members)

    def client(self, *, deadlines: EtcdDeadlines | None = None) -> GrpcEtcdCluster:
        return GrpcEtcdCluster(self.endpoints, self.tls, deadlines=deadlines)

    def writer(self) -> EtcdWriter:
        return EtcdWriter(self.endpoints[0], self.tls)

    def etcdctl(self, *arguments: str, tool: EtcdTool = "etcdctl") -> str:
        """Run etcdctl and return its stdout. Uses the first member unless `arguments` has --endpoints."""
        command = [str(etcd_binary(tool)), *arguments]
        if tool == "etcdctl":
            command += self._etcdctl_flags(has_endpoints="--endpoints" in " ".join(arguments))
        result = subprocess.run(command, check=False, capture_output=True, text=True, timeout=120)  # noqa: S603 - our own binary
        if result.returncode != 0:
            raise PermanentError("etcd_tool_failed", f"{tool} {arguments[0]}: {result.stderr.strip()[-500:]}")
        return result.stdout

    def stop(self) -> None:
        for member in self.members:
            member.stop()

    def stop_member(self, index: int) -> None:
        self.members[index].stop()

    def start_member(self, index: int) -> None:
        """Restart a stopped member with the same data and ports, without waiting (see `wait_until`)."""
        self.members[index].start(self._initial_cluster(), self.token)

    def pause_member(self, index: int) -> None:
        self.members[index].pause()

    def resume_member(self, index: int) -> None:
        self.members[index].resume()

    def add_learner(self, timeout_s: float = 30.0) -> int:
        """Add a learner, wait for it to come up, and return its index in `members`."""
        name = f"learner-{len(self.members)}"
        learner = LocalMember(name, self.folder / name, free_port(), free_port())
        learner.write_certificates(self.authority)
        self.etcdctl("member", "add", name, "--learner", f"--peer-urls={learner.peer_url}")
        self.members.append(learner)
        learner.start(self._initial_cluster(), self.token, state="existing")
        self.wait_until(lambda facts: any(status.is_learner for status in facts.statuses), timeout_s)
        return len(self.members) - 1

    def wait_until(
        self, condition: Callable[[EtcdFacts], bool], timeout_s: float = 30.0, *, fail_on_exit: bool = False
    ) -> EtcdFacts:
        """Poll until the facts meet `condition`, or raise TransientError `etcd_local_timeout`.

        With `fail_on_exit`, a member that exits raises PermanentError `etcd_local_died` immediately.
        """
        deadline = time.monotonic() + timeout_s
        client = self.client(deadlines=_POLL_DEADLINES)
        while True:
            if fail_on_exit:
                self._raise_if_members_exited()
            try:
                facts = client.facts()
                reason = "the cluster has not reached the expected state"
                if condition(facts):
                    return facts
            except HoldfastError as error:
                reason = str(error)
            if time.monotonic() > deadline:
                raise TransientError("etcd_local_timeout", f"after {timeout_s:g} s: {reason}", hint=self._logs_hint())
            time.sleep(_POLL_S)

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self.stop()

    def _bring_up(self, snapshot: Path | None, timeout_s: float) -> bool:
        """Start all members. Returns False if another process took one of the ports."""
        try:
            for member in self.members:
                shutil.rmtree(member.folder, ignore_errors=True)
                member.write_certificates(self.authority)
                if snapshot is not None:
                    self._restore(member, snapshot)
            for member in self.members:
                member.start(self._initial_cluster(), self.token)
            self.wait_until(self._is_healthy, timeout_s, fail_on_exit=True)
        except HoldfastError:
            self.stop()
            if any(member.port_was_taken() for member in self.members):
                return False
            raise
        except BaseException:
            self.stop()
            raise
        return True

    def _is_healthy(self, facts: EtcdFacts) -> bool:
        leaders = {status.leader_id for status in facts.statuses}
        return len(facts.statuses) == len(self.members) and len(leaders) == 1 and leaders != {"0"}

    def _raise_if_members_exited(self) -> None:
        dead = [member.name for member in self.members if not member.running]
        if dead:
            raise PermanentError("etcd_local_died", f"{', '.join(dead)} exited during startup", hint=self._logs_hint())

    def _restore(self, member: LocalMember, snapshot: Path) -> None:
        self.etcdctl(
            "snapshot",
            "restore",
            str(snapshot),
            f"--data-dir={member.data}",
            f"--name={member.name}",
            f"--initial-cluster={self._initial_cluster()}",
            f"--initial-cluster-token={self.token}",
            f"--initial-advertise-peer-urls={member.peer_url}",
            tool="etcdutl",
        )

    def _initial_cluster(self) -> str:
        return ",".join(f"{member.name}={member.peer_url}" for member in self.members)

    def _etcdctl_flags(self, *, has_endpoints: bool) -> list[str]:
        client = self.folder / "client"
        client.mkdir(exist_ok=True)
        flags = [] if has_endpoints else [f"--endpoints={self.endpoints[0]}"]
        for flag, file, text in (
            ("cacert", "ca.crt", self.tls.ca),
            ("cert", "client.crt", self.tls.cert),
            ("key", "client.key", self.tls.key),
        ):
            path = client / file
            path.touch(mode=0o600)
            path.write_text(text.get_secret_value())
            flags.append(f"--{flag}={path}")
        return flags

    def _logs_hint(self) -> str:
        return "See " + ", ".join(str(member.log) for member in self.members) + "."


def restore_throwaway(snapshot: Path, folder: Path) -> LocalEtcd:
    """Restore a raw snapshot into a single member in `folder`, to prove that it restores."""
    return LocalEtcd.start(folder, members=1, snapshot=snapshot, quota_bytes=MAX_QUOTA_BYTES)
