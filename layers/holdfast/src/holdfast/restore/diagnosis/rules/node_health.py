"""A node's row in the diagnosis: one check per aspect, its faults, and what has changed.

The columns:

- `REACHABLE`: The transport runs commands on the node. Unreachable nodes are tried in parallel, for one connection
  timeout; an SSM agent has 30 seconds to accept the command.
- `SERVICE`: kubelet, or the distribution's service, keeps running, and the container runtime answers.
- `FILES`: The node still has the control plane's manifests, and the keys and configuration files that they name.
- `CERTS`: The days until the first certificate expires.
- `DISK`: The free space for etcd's data.
- `ADDRESS`: The host has the address in etcd's URLs.
- `ETCD`: The member's role, or its alarms. `working` means that only the peers' query has reached it. `silent` means
  that it runs but serves no client, as after a start without a quorum.
- `API`: `/readyz`, and the dry runs.
- `DATA`: A stopped member's database is read with `etcdutl snapshot status`, for at most four seconds. It is `stale` if
  a backup or the continuous log is newer, and `unchecked` if the node has no such tool or the time runs out. etcd's log
  can still show damage; on RKE2, the service's log is read too. SQLite is read with `PRAGMA quick_check`, within the
  same limit.

Below the table is a digest of the broken program's log since the boot (program_evidence.py). A long line keeps its
beginning and its end. The node hides passwords, tokens, the paths of foreign URLs and anything that looks like a key
before it sends a line.
"""

from collections.abc import Iterator
from dataclasses import dataclass
from functools import cached_property

from holdfast.common.text.figures import human_bytes
from holdfast.models.health import Check, Fault, NodeHealth, ProgramEvidence
from holdfast.restore.diagnosis.rules.chain import NodeFacts, faults_of
from holdfast.restore.diagnosis.rules.subjects.reported_node import ETCD
from holdfast.runs.rules.node_facts import ETCD_CLUSTERS_DIFFER

_OK, _UNKNOWN, _ABSENT = (
    Check(state="ok", text="ok"),
    Check(state="unknown", text="unknown"),
    Check(state="absent", text="-"),
)


@dataclass(frozen=True, eq=False)
class NodeState(NodeFacts):
    @cached_property
    def faults(self) -> tuple[Fault, ...]:
        return faults_of(self)


@dataclass(frozen=True, eq=False)
class InspectedNode(NodeState):
    """What is known about one node, and how it is judged."""

    @cached_property
    def health(self) -> NodeHealth:
        return NodeHealth(
            node=self.name,
            reachable=Check(state="ok", text="yes") if self.is_reachable else _failed("no"),
            service=self._service(),
            files=self._files(),
            certificates=self._certificates(),
            disk=self._disk(),
            address=self._address(),
            etcd=self._etcd(),
            api_server=self._api_server(),
            data=self._data(),
            faults=self.faults,
            changes=None if self.changes is None else tuple(each.text for each in self.changes),
            programs=tuple(self._faulty_programs()),
        )

    def _faulty_programs(self) -> Iterator[ProgramEvidence]:
        for name in dict.fromkeys(fault.component for fault in self.faults):
            program = self.probe.program(name)
            if program.messages or program.restarts:
                yield ProgramEvidence(
                    program=name,
                    messages=program.messages,
                    restarts=program.restarts,
                    age_s=program.age_s if program.pid else None,
                    last_end=program.last_end,
                )

    def _service(self) -> Check:
        probe = self.probe
        if self.is_runtime_down:
            return _failed("no runtime")
        if probe.program("service").state == "frozen":
            return _failed("frozen")
        state = probe.service if self.controls.service else "up" if self.status else probe.runtime
        return {"up": Check(state="ok", text="up"), "down": _failed("down"), "unknown": _UNKNOWN}[state]

    def _files(self) -> Check:
        if self.survey is None or self.is_worker:
            return _ABSENT if self.is_worker else _UNKNOWN
        return _failed("missing") if self.missing_files else _OK

    def _certificates(self) -> Check:
        if self.expired:
            return _failed("expired")
        if self.foreign_certificates:
            return _failed("other host")
        if not (self.facts and self.facts.certificates):
            return _ABSENT if self.is_worker else _UNKNOWN
        days = (min(expiry for _, expiry in self.facts.certificates) - self.now.timestamp()) // 86_400
        return Check(state="ok", text=f"{days:.0f} d")

    def _disk(self) -> Check:
        if self.probe.unmounted:
            return _failed("unmounted")
        if self.probe.read_only:
            return _failed("read-only")
        if self.is_disk_full:
            return _failed("no inodes" if self.probe.no_inodes else "full")
        return Check(state="ok", text=human_bytes(self.free_bytes)) if self.survey else _UNKNOWN

    def _address(self) -> Check:
        if self.lost_address:
            return _failed("changed")
        if self.survey and not self.should_run_etcd:
            return _ABSENT
        return _OK if self.status or (self.survey and self.survey.addresses) else _UNKNOWN

    def _etcd(self) -> Check:
        status, code = self.status, self.failure.code if self.failure else ""
        if code == ETCD_CLUSTERS_DIFFER:
            return _failed("separate")
        if status and self.alarms:
            return _failed(", ".join(self.alarms))
        if status and status.leader_id == "0":
            return _failed("no leader")
        if status:
            return Check(
                state="ok", text="learner" if status.is_learner else "leader" if status.is_leader else "follower"
            )
        if self.as_peer and self.as_peer.state == "working":
            return Check(state="ok", text="working")
        if self.is_etcd_hidden:
            return _UNKNOWN
        if not self.should_run_etcd:
            return _ABSENT
        if self.is_unlisted:
            return _failed("no member")
        return _failed("silent" if self.is_running(ETCD) else "down")

    def _api_server(self) -> Check:
        if self.probe.webhook:
            return _failed("webhook")
        states = {"up": Check(state="ok", text="ready"), "absent": _ABSENT, "unknown": _UNKNOWN}
        return states.get(self.api, _failed(self.api))

    def _data(self) -> Check:
        if self.data == "absent":
            return _ABSENT
        if self.data in ("unknown", "unchecked"):
            return Check(state="unknown", text=self.data)
        return Check(state="ok", text="intact") if self.data == "intact" else _failed(self.data)


def _failed(text: str) -> Check:
    return Check(state="failed", text=text)
