"""A node's etcd member: whether it responds, what its data is worth, and the repairs that use etcdctl."""

import json
import shlex
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from functools import cached_property
from typing import Literal

from holdfast.backup.rules.corruption import (
    compared_revision,
    diverged_members,
    has_unattributed_corruption,
    has_unequal_members,
)
from holdfast.formats.node_output.etcd_log import (
    shows_damaged_data,
    shows_damaged_sqlite,
    shows_rejected_user,
)
from holdfast.models.health import CureCommand, Effects, Fault
from holdfast.models.node import NodeSurvey
from holdfast.restore.diagnosis.rules.restarts import stop_containers
from holdfast.restore.diagnosis.rules.subjects.files import FileFacts
from holdfast.restore.diagnosis.rules.subjects.log_quotes import quote_etcd, quote_program
from holdfast.restore.diagnosis.rules.subjects.repair import Repair
from holdfast.restore.diagnosis.rules.subjects.reported_node import COMPONENTS, ETCD
from holdfast.restore.inspection.rules.observed_cluster import ObservedCluster
from holdfast.restore.source.rules.other_folders import has_empty_database
from holdfast.restore.source.rules.source_plan import history_problem

FIND_KEY_IN_DRILL = "A drill of a new backup names the object."
REPLACE_WITH = " To replace a member: holdfast"
_FIND_KEY_IN_LIST = (
    "`kubectl get KIND -A --chunk-size=1` fails at the object, so its key is the next one in `ectl get "
    "/registry/KIND --prefix --keys-only`."
)
# Holdfast could not query the member, which may well be running.
_QUERY_CODES = ("etcd_tool_missing", "etcd_permission_denied", "node_output_unreadable", "node_output_truncated")


type _NodeData = Literal["intact", "unchecked", "stale", "empty", "damaged", "none", "unknown", "absent"]


@dataclass(frozen=True, eq=False)
class DataFacts(FileFacts):
    @property
    def is_etcd_hidden(self) -> bool:
        """Whether Holdfast had no way to query a member, which may well be running."""
        if self.status:
            return False
        if self.survey is None:
            return self.should_run_etcd
        if self.as_peer and self.as_peer.state == "working":
            return True
        if self.survey.etcd_problem and not self.missing_files:
            return not self.has_stopped(ETCD)
        has_no_tool = self.failure is not None and self.failure.code in _QUERY_CODES and not self.has_stopped(ETCD)
        return self.should_run_etcd and (has_no_tool or self.is_runtime_down)

    @property
    def is_etcd_silent(self) -> bool:
        """Whether the member was queried in vain. It may still run: without a quorum, a starting etcd serves nobody."""
        return self.should_run_etcd and self.status is None and not self.is_etcd_hidden

    @property
    def is_rejected(self) -> bool:
        """Whether etcd's authentication has rejected Holdfast's query."""
        return shows_rejected_user(self.reported)

    @cached_property
    def alarms(self) -> tuple[str, ...]:
        alarms = self.observed.etcd.alarms if self.observed.etcd else ()
        member_id = self.status.member_id if self.status else self.member.member_id if self.member else ""
        # NOSPACE makes every member reject writes, whichever raised it.
        return tuple(sorted({each.kind for each in alarms if each.member_id == member_id or each.kind == "NOSPACE"}))

    @cached_property
    def data(self) -> _NodeData:
        probe, status = self.probe, self.status
        if "CORRUPT" in self.alarms or self.has_diverged or self.sqlite_damage:
            return "damaged"
        if status and self.observed.lost_data:
            return "empty" if self.name in self.observed.nodes.values() else "unchecked"  # or it runs another etcd
        if self.observed.doubt_about(self.name) == "disputed" and self._has_database:
            return "unchecked"
        if status and (has_unattributed_corruption(self.observed.etcd) or has_unequal_members(self.observed.etcd)):
            return "unchecked"
        if status and status.is_sqlite and not status.is_leader and not self._was_read_in_full:
            return "unchecked"
        if status:
            has_kept_up = status.leader_id != "0" and self.name in self.observed.nodes.values()
            return "intact" if has_kept_up else self._data_at(status.revision)
        if not self.should_run_etcd:
            return "absent"
        is_in_use = self.as_peer is not None and self.as_peer.state == "working"
        if self.facts is None or is_in_use or (self.layout and self.layout.is_sqlite):
            return "unknown"
        # etcd replaces a file of zero bytes with an empty database, and then finds that it does not match its log.
        if has_empty_database(self.facts):
            return "empty"
        if probe.data == "sound" and not (probe.revision <= 1 and shows_damaged_data(probe.etcd_log)):
            return self._data_at(probe.revision)
        if probe.data == "damaged" or shows_damaged_data(probe.etcd_log):
            return "damaged"
        if self.facts.db_size:
            return "unchecked"
        is_folder_known = self.layout is not None or self.is_blank
        return "none" if is_folder_known and not self.facts.data_exists else "unknown"

    def _data_at(self, revision: int) -> _NodeData:
        if not history_problem(self.name, revision, self.history):
            return "intact"
        return "stale" if revision > 1 else "empty"

    @property
    def sqlite_damage(self) -> str:
        """The error that shows an SQLite database to be damaged, or "". The log counts only without a full check."""
        if not (self.status and self.status.is_sqlite) or self._was_read_in_full:
            return ""
        return next(filter(shows_damaged_sqlite, (*self.status.errors, self.probe.service_log)), "")

    @property
    def _was_read_in_full(self) -> bool:
        return not any(each.notes or each.status.errors for each in self.observed.etcds if each.node == self.name)

    @property
    def is_damaged(self) -> bool:
        return self.data == "damaged" or (self.is_etcd_silent and shows_damaged_data(self.probe.etcd_log))

    @property
    def has_diverged(self) -> bool:
        if self.observed.doubt_about(self.name) == "outvoted" and self._has_database:
            return not self.observed.lost_data
        return self.status is not None and self.status.member_id in diverged_members(self.observed.etcd)

    @property
    def _has_database(self) -> bool:
        return self.status is not None or bool(self.facts and self.facts.db_size)

    @property
    def has_bad_data(self) -> bool:
        """Whether there is evidence against the member's data or membership. Nothing else justifies replacing it."""
        is_useless = self.data in ("none", "empty") or self.is_unlisted or self.has_former_members_data
        return self.is_damaged or (self.is_etcd_silent and is_useless)

    @property
    def has_former_members_data(self) -> bool:
        """Whether its member was added, but exits before it has ever joined, although the node has a database."""
        return self.member is not None and not self.member.name and self.data == "intact" and not self.is_running(ETCD)

    @property
    def has_lost_wal(self) -> bool:
        """Without its write-ahead log, etcd counts from 1 again, and skips entries that its database seems to have."""
        return self.status is not None and 0 < self.status.raft_index < self.probe.start_index

    @property
    def is_left_behind(self) -> bool:
        """Whether etcd went on without this member, whose database may have writes that the others lack.

        A member that was removed looks like one that `--force-new-cluster` dropped. Their revisions prove nothing,
        because the others soon overtake it.
        """
        return self.is_unlisted and self.status is None and self.data in ("intact", "unchecked", "stale")


def describe_revisions(observed: ObservedCluster) -> str:
    parts = [
        f"{each.node} has revision {each.status.revision} at Raft entry {each.status.raft_applied_index}"
        for each in observed.etcds
    ]
    if revision := compared_revision(observed.etcd):
        digests = observed.etcd.digests.values() if observed.etcd else ()
        result = "differ" if len({each.hash for each in digests if each.revision == revision}) > 1 else "were compared"
        parts.append(f"their hashes {result} at revision {revision}")
    else:
        parts += (f"a comparison found {each.member} to differ at revision {each.revision}" for each in observed.doubts)
    return "; ".join(parts)


def data_faults(node: DataFacts) -> Iterator[Fault]:
    if not node.has_bad_data:
        return
    detail = "etcd has raised a CORRUPT alarm" if "CORRUPT" in node.alarms else quote_etcd(node)
    if node.has_diverged:
        text = "etcd's data on {nodes} differs from the other members'"
        yield Fault(cause="data_damaged", text=text, detail=describe_revisions(node.observed))
    elif node.sqlite_damage:
        yield Fault(cause="data_damaged", text="the SQLite database is damaged on {nodes}", detail=node.sqlite_damage)
    elif node.is_damaged and node.data == "intact":
        text = "etcd cannot start from its files on {nodes}, although the database is sound"
        yield Fault(cause="data_damaged", text=text, detail=detail)
    elif node.is_damaged:
        yield Fault(cause="data_damaged", text="etcd's data is damaged on {nodes}", detail=detail)
    elif node.is_unlisted:
        yield Fault(cause="member_missing", text="etcd has no member on {nodes}")
    elif node.has_former_members_data:
        yield Fault(cause="member_missing", text="etcd's member on {nodes} was added again, but has the old one's data")
    else:
        yield Fault(cause="data_damaged", text="etcd has lost its data on {nodes}", detail=detail)


def etcd_faults(node: DataFacts) -> Iterator[Fault]:
    if node.is_etcd_hidden:
        detail = node.reported or (node.survey.etcd_problem if node.survey else "")
        yield Fault(cause="unchecked", text="Holdfast cannot query etcd on {nodes}", detail=detail)
    elif node.has_bad_data:
        return
    elif node.is_etcd_silent and node.probe.api == "up" and node.is_running(ETCD):
        yield Fault(cause="unchecked", text="Holdfast cannot query etcd on {nodes}", detail=node.reported)
    elif node.is_rejected:
        text = "etcd has authentication turned on, and rejects the client certificate on {nodes}"
        yield Fault(cause="etcd_down", text=text, detail=quote_etcd(node), component=ETCD, blocks_restore="always")
    elif node.keeps_restarting(ETCD):
        yield _unexplained("etcd keeps restarting on {nodes}", quote_program(node, ETCD))
    elif node.is_etcd_silent:
        state = "runs but does not respond" if node.is_running(ETCD) else "is down"
        yield _unexplained(f"etcd {state} on {{nodes}}, for an unknown reason", quote_etcd(node))
    elif node.status and node.status.leader_id == "0":
        yield _unexplained("etcd has no leader on {nodes}", quote_program(node, ETCD))


def _unexplained(text: str, detail: str) -> Fault:
    return Fault(cause="unknown", text=text, detail=detail, component=ETCD, is_symptom=True)


def etcdctl_on(nodes: Iterable[DataFacts]) -> tuple[str, tuple[str, ...]]:
    """Return the first node's etcdctl, and where to run it. If no node has one, the user's own has to connect."""
    node = next((node for node in nodes if node.controls.etcdctl), None)
    return (node.controls.etcdctl, (node.name,)) if node else ("etcdctl", ())


def reclaim_space(node: DataFacts | None, revision: int, others: Sequence[DataFacts] = ()) -> Repair:
    """Return etcd's documented cure for a NOSPACE alarm. Without `node`, the user's own etcdctl has to connect.

    `others` are the nodes of the other members.
    """
    etcdctl, where = etcdctl_on([node] if node else [])
    lines: Iterable[str] = (
        f'ectl() {{ {etcdctl} --command-timeout=10m "$@"; }}',
        f"ectl compact --physical {revision}",
        "ectl defrag --cluster",
        "ectl alarm disarm",
    )
    commands = tuple(CureCommand(line=line, nodes=where) for line in lines)
    if node and node.layout and not where:
        commands = tuple(_reclaim_over_http((node, *others), revision))
    advice = (
        "Drop etcd's old revisions, shrink its files and clear the alarm. If the alarm returns, delete large objects "
        "and repeat this, or raise --quota-backend-bytes."
    )
    return Repair(advice, commands)


def _reclaim_over_http(nodes: Sequence[DataFacts], revision: int) -> Iterator[CureCommand]:
    """etcd's HTTP API may listen only on loopback, so each member is defragmented from its own node."""
    surveys, etcd = [node.survey for node in nodes if node.survey and node.survey.etcd], nodes[0].observed.etcd
    for survey in surveys:
        requests: list[tuple[str, dict[str, object]]] = [("maintenance/defragment", {})]
        if survey is surveys[0]:
            requests.insert(0, ("kv/compaction", {"revision": revision, "physical": True}))
        if survey is surveys[-1] and etcd:
            members = [str(int(alarm.member_id, 16)) for alarm in etcd.alarms if alarm.kind == "NOSPACE"]
            disarm = {"action": "DEACTIVATE", "alarm": "NOSPACE"}
            requests += (("maintenance/alarm", {**disarm, "memberID": member}) for member in members)
        lines = (*_define_post(survey), *(shlex.join(("post", path, json.dumps(body))) for path, body in requests))
        yield from (CureCommand(line=line, nodes=(survey.node,)) for line in lines)


def _define_post(survey: NodeSurvey) -> Iterator[str]:
    if layout := survey.etcd:
        tls = shlex.join(("--cacert", layout.ca, "--cert", layout.cert, "--key", layout.key))
        url = shlex.quote(f"{survey.etcd_http_url}/v3/")
        yield f"""post() {{ curl -sS -g --noproxy '*' {tls} {url}"$1" -d "$2" && echo; }}"""


def delete_undecodable(nodes: Sequence[DataFacts], cluster_id: str) -> Repair:
    """The API server does not name the key, and cannot delete an object that it cannot read."""
    advice = (
        "A restart will not help. Delete the object's key with `ectl del /registry/KIND/NAMESPACE/NAME`, "
        "where KIND is a plural such as pods, and recreate the object."
    )
    lines = (f"holdfast backup run {cluster_id} --wait", f"holdfast drill run {cluster_id} --wait")
    commands = (*(CureCommand(line=line, needs_stack=True) for line in lines), *_with_etcdctl(nodes))
    return Repair(advice, commands, FIND_KEY_IN_DRILL, _FIND_KEY_IN_LIST)


def compare_members(nodes: Sequence[DataFacts], cluster_id: str, revision: int) -> Repair:
    advice = (
        "Compare the members' hashes. Replace the member whose hash differs from the others'. Once all are equal, "
        "clear any alarm with `ectl alarm disarm`."
    )
    commands = _with_etcdctl(nodes, "ectl member list", f"ectl endpoint hashkv --cluster --rev {revision}")
    return Repair(advice, commands, f"{REPLACE_WITH.strip()} member replace {cluster_id} NODE --wait")


def remove_member(nodes: Sequence[DataFacts], member_id: str) -> CureCommand:
    etcdctl, where = etcdctl_on(node for node in nodes if node.status)
    line = f"{etcdctl} member remove {member_id} >/dev/null"
    return CureCommand(line=line, nodes=where, effects=Effects(removes=(member_id,)))


def _with_etcdctl(nodes: Sequence[DataFacts], *lines: str) -> tuple[CureCommand, ...]:
    """Define `ectl` for the lines."""
    etcdctl, where = etcdctl_on(node for node in nodes if node.status)
    return tuple(CureCommand(line=line, nodes=where) for line in (f'ectl() {{ {etcdctl} "$@"; }}', *lines))


def stop_members(nodes: Sequence[DataFacts]) -> tuple[CureCommand, ...]:
    """Stop the members and move their data aside, so that a manifest that is put back cannot start them from it.

    The API server and the controllers restart, because their caches hold the other history.
    """
    commands = []
    for node in nodes:
        if node.layout is None:
            continue
        data, manifests, own = node.layout.host_data_dir.rstrip("/"), node.manifests(ETCD), (node.name,)
        folder = f"{data}.split-{node.now:%Y%m%dT%H%M%SZ}"
        steps = [f"mkdir -m 700 {shlex.quote(folder)}"]
        if manifests:
            steps += [shlex.join(("mv", *manifests, folder)), stop_containers(node, list(COMPONENTS))]
        steps += [node.controls.stop_etcd, shlex.join(("mv", f"{data}/member", folder))]
        if node.layout.wal_dir:
            steps += [f"mkdir -p {shlex.quote(folder)}/member/wal"]
            steps += [f"mv {shlex.quote(node.layout.wal_dir)}/*.wal {shlex.quote(folder)}/member/wal"]
        effects = Effects(stops=own, overwrites=own, saves=own, saved_in=folder)
        commands.append(CureCommand(line=" && ".join(filter(None, steps)), nodes=own, effects=effects))
    return tuple(commands)
