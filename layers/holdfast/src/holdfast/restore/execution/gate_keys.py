"""Asking the nodes whether they still have the encryption keys and the write-ahead logs that a plan assumes.

A rotation between the plan and its approval would leave the restored Secrets unreadable. And a cluster that was down
both times may have run in between.
"""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import datetime

from holdfast.adapters.transports.base import Transport
from holdfast.distributions.base import Distribution
from holdfast.errors import HoldfastError
from holdfast.formats.kubernetes.key_names import missing_keys
from holdfast.models.command import Command
from holdfast.models.restore import RestoreFacts
from holdfast.models.run import Pending
from holdfast.restore.approvals.rules.gate import has_data_again
from holdfast.restore.diagnosis.rules.controls import peer_variables
from holdfast.restore.inspection.rules.membership import host_of, peers_in
from holdfast.runs.nodes.node_facts import NodeReports
from holdfast.runs.nodes.node_steps import new_step, parse_step_report, poll_short_steps
from holdfast.runs.rules.waiting import next_wait

STAGE = "keys"
_UNREAD = "?"
# In the polling state, this precedes the name of a node whose log has changed. No key's name starts with it.
_CHANGED_LOG = "/"
# This precedes the address of a member that has a leader, although none on the nodes responds.
_WORKING_PEER = "@"
# This precedes the name of a node that has data again.
_REFILLED = "^"
_MARKS = (_CHANGED_LOG, _WORKING_PEER, _REFILLED)


@dataclass(frozen=True)
class Differences:
    """The values of the `Inspection` fields with the same names."""

    lost_keys: tuple[str, ...] | None = ()
    changed_logs: tuple[str, ...] = ()
    working_peers: tuple[str, ...] = ()
    refilled: tuple[str, ...] = ()

    @classmethod
    def of(cls, answer: tuple[str, ...] | None) -> "Differences":
        """Sort the final answer of `poll_key_query` into keys and logs."""
        notes = (_UNREAD,) if answer is None else answer
        logs = tuple(each.removeprefix(_CHANGED_LOG) for each in notes if each.startswith(_CHANGED_LOG))
        keys = tuple(each for each in notes if not each.startswith(_MARKS))
        peers = tuple(each.removeprefix(_WORKING_PEER) for each in notes if each.startswith(_WORKING_PEER))
        refilled = tuple(each.removeprefix(_REFILLED) for each in notes if each.startswith(_REFILLED))
        return cls(None if keys == (_UNREAD,) else keys, logs, peers, refilled)


def begin_key_query(reports: NodeReports, query: str, now: datetime) -> Pending:
    """Return the polling state, which also carries `reports` until the nodes have answered."""
    asked = (each for each in reports.surveys if each.apiserver or (each.etcd and not reports.etcds))
    steps = tuple(new_step(each.node, query, "Started", STAGE, now) for each in asked)
    carried = {"surveys": reports.surveys, "etcds": reports.etcds, "failures": reports.failures}
    return Pending.model_validate({"stage": STAGE, "wait_s": 1, "since": now, "steps": steps} | carried)


def poll_key_query(
    transport: Transport,
    driver: Distribution,
    keys: Sequence[str],
    pending: Pending,
    clock: Callable[[], datetime],
    wal_sums: Mapping[str, str] | None = None,
    without_log: Mapping[str, int] | None = None,
) -> Pending | tuple[str, ...] | None:
    """Poll once. Return the keys that some node lacks, and a mark for each log that differs from `wal_sums`.

    Returns None if nothing is known to differ, but not all nodes have answered.
    """
    sums = wal_sums or {}
    surveys = {survey.node: survey for survey in pending.surveys}

    def command_of(node: str) -> Command:
        command = driver.restore_facts(surveys[node])
        scope = {"sums_wal": "1" if node in sums else "", "certificates": "", "skips_tool": "1"}
        if not pending.etcds and driver.planner.nodes_are_hosts:
            scope |= peer_variables(driver.controls(surveys[node]), surveys[node], pending, ()) | {"only_peers": "1"}
        return replace(command, values={**command.values, **scope})

    polled = poll_short_steps(transport, pending.steps, command_of, clock, wait_for_node=False)
    notes, unread = set(pending.notes), set(polled.failed)
    for node, result in polled.done.items():
        try:
            facts = parse_step_report(node, result, RestoreFacts)
        except HoldfastError:
            unread.add(node)
            continue
        if surveys[node].apiserver:
            notes.update(missing_keys(keys, facts.encryption_keys))
        if facts.wal_sum and facts.wal_sum != sums.get(node):
            notes.add(f"{_CHANGED_LOG}{node}")
        if has_data_again(without_log or {}, node, facts):
            notes.add(f"{_REFILLED}{node}")
        notes.update(f"{_WORKING_PEER}{host_of(each.url)}" for each in peers_in({node: facts}) if each.has_leader)
    if keys and any(surveys[node].apiserver for node in unread):
        notes.add(_UNREAD)
    if polled.waiting:
        wait_s = next_wait((clock() - pending.since).total_seconds())
        return pending.model_copy(update={"steps": tuple(polled.waiting), "notes": tuple(notes), "wait_s": wait_s})
    if any(each != _UNREAD and not each.startswith(_MARKS) for each in notes):
        notes.discard(_UNREAD)
    return None if notes == {_UNREAD} else tuple(sorted(notes))
