"""Asking the nodes whether they still have the encryption keys and the write-ahead logs that a plan assumes.

A rotation between the plan and its approval would leave the restored Secrets unreadable. And a cluster that was down
both times may have run in between.
"""

from collections.abc import Callable
from dataclasses import dataclass, replace
from datetime import datetime

from holdfast.distributions.base import Distribution
from holdfast.engine.nodes.node_facts import NodeReports
from holdfast.engine.nodes.node_steps import new_step, parse_step_report, poll_short_steps
from holdfast.errors import HoldfastError
from holdfast.models.command import Command
from holdfast.models.gate import Assumptions
from holdfast.models.restore import RestoreFacts
from holdfast.models.run import Pending
from holdfast.objects.key_names import missing_keys
from holdfast.planning.waiting import next_wait
from holdfast.transports.base import Transport

STAGE = "keys"
_UNREAD = "?"
# In the polling state, this precedes the name of a node whose log has changed. No key's name starts with it.
_CHANGED_LOG = "/"


@dataclass(frozen=True)
class Differences:
    """The values of the `Inspection` fields with the same names."""

    lost_keys: tuple[str, ...] | None = ()
    changed_logs: tuple[str, ...] = ()


def begin_key_query(reports: NodeReports, query: str, now: datetime) -> Pending:
    """Return the polling state, which also carries `reports` until the nodes have answered."""
    asked = (each for each in reports.surveys if each.apiserver or (each.etcd and not reports.etcds))
    steps = tuple(new_step(each.node, query, "Started", STAGE, now) for each in asked)
    carried = {"surveys": reports.surveys, "etcds": reports.etcds, "failures": reports.failures}
    return Pending.model_validate({"stage": STAGE, "wait_s": 1, "since": now, "steps": steps} | carried)


def poll_key_query(
    transport: Transport, driver: Distribution, assumes: Assumptions, pending: Pending, clock: Callable[[], datetime]
) -> Pending | Differences:
    """Poll once. `lost_keys` is None if no node is known to lack a key, but not all have answered."""
    surveys = {survey.node: survey for survey in pending.surveys}

    def command_of(node: str) -> Command:
        command = driver.restore_facts(surveys[node])
        return replace(command, values={**command.values, "sums_wal": "1"}) if node in assumes.wal_sums else command

    polled = poll_short_steps(transport, pending.steps, command_of, clock, wait_for_node=False)
    notes, unread = set(pending.notes), set(polled.failed)
    for node, result in polled.done.items():
        try:
            facts = parse_step_report(node, result, RestoreFacts)
        except HoldfastError:
            unread.add(node)
            continue
        if surveys[node].apiserver:
            notes.update(missing_keys(assumes.encryption_keys, facts.encryption_keys))
        if facts.wal_sum and facts.wal_sum != assumes.wal_sums.get(node):
            notes.add(f"{_CHANGED_LOG}{node}")
    if assumes.encryption_keys and any(surveys[node].apiserver for node in unread):
        notes.add(_UNREAD)
    if polled.waiting:
        wait_s = next_wait((clock() - pending.since).total_seconds())
        return pending.model_copy(update={"steps": tuple(polled.waiting), "notes": tuple(notes), "wait_s": wait_s})
    logs = {each for each in notes if each.startswith(_CHANGED_LOG)}
    return Differences(
        lost_keys=None if notes - logs == {_UNREAD} else tuple(sorted(notes - logs - {_UNREAD})),
        changed_logs=tuple(sorted(each.removeprefix(_CHANGED_LOG) for each in logs)),
    )
