"""Members that a restore left out respond again. Backups, plans and the diagnosis all follow the restore."""

from datetime import timedelta

import pytest

from builders.command_line import holdfast
from builders.fake_node_backups import CLUSTER, attach_transport, with_advancing_clock
from builders.fake_node_restores import RestorableNodes, restorable_cluster, run_started_state
from builders.fake_nodes import CLUSTER_ID, FIRST_MEMBER
from builders.frames import framed_output
from builders.machine import BackupMachine
from builders.messages import mentions
from builders.services import MemoryServices
from holdfast.backup.preflight.abandoned import refuse_abandoned
from holdfast.catalogue.catalog import load_manifest
from holdfast.errors import RefusedError
from holdfast.formats.node_output.sections import sections
from holdfast.models.command import Command, CommandResult
from holdfast.models.etcd import EtcdHead
from holdfast.models.health import Diagnosis
from holdfast.models.run import Outcome
from holdfast.restore.diagnosis.outage import inspect_hosts
from holdfast.restore.records.history import record_restore
from holdfast.restore.source.rules.source_plan import data_on_nodes

FORMAT = "holdfast-etcd-1"


class RestoredNodes(RestorableNodes):
    """n1 runs the restored etcd alone, and the others still run the former one."""

    leaderless = ""

    def program(self, node: str, command: Command) -> CommandResult:
        if "requests" in command.values:
            write = '{"key": "L3JlZ2lzdHJ5L3NlY3JldHMvc2hvcC9sYXRl", "mod_revision": "10979"}'
            return CommandResult(0, f'{{"ranges": [{{"kvs": [{write}]}}, {{}}]}}')
        return super().program(node, command)

    def _etcd(self, node: str) -> CommandResult:
        self.members = 1 if node == "n1" else 3
        output = sections(node, FORMAT, super()._etcd(node))
        swaps = (
            {str(CLUSTER_ID): "77"}
            if node == "n1"
            else {f'"leader": {FIRST_MEMBER + 1}': f'"leader": {FIRST_MEMBER + 2}'}
        )
        if node == self.leaderless:
            swaps = {f'"leader": {FIRST_MEMBER + 1}': '"leader": 0'}
        for old, new in swaps.items():
            output = {name: text.replace(old, new) for name, text in output.items()}
        return framed_output(FORMAT, output)


@pytest.fixture
def site() -> tuple[MemoryServices, RestoredNodes]:
    services, before, backup = restorable_cluster()
    before.unreachable, before.etcd_down = frozenset(), frozenset(("n1", "n2", "n3"))
    plan = run_started_state(services, backup=backup)
    steps = tuple(step.model_copy(update={"commands": step.commands[:1]}) for step in plan.steps)
    record_restore(services, plan.model_copy(update={"steps": steps}), ())
    services.clock.advance(timedelta(days=1))
    nodes = RestoredNodes(services)
    attach_transport(nodes)
    return services, nodes


def back_up(services: MemoryServices) -> Outcome:
    return with_advancing_clock(BackupMachine(services)).execute(CLUSTER, services.clock())


def verdict_of(services: MemoryServices) -> Diagnosis:
    observed, _ = inspect_hosts(services, services.clusters.get(CLUSTER), "members", lambda _: None)
    assert observed.diagnosis
    assert {data.node for data in data_on_nodes(observed)} <= {"n1"}
    return observed.diagnosis


def test_the_cure_joins_the_majority_to_the_restored_member(site: tuple[MemoryServices, RestoredNodes]) -> None:
    verdict = verdict_of(site[0])
    assert [command.replaces for command in verdict.commands] == ["n2", "n3"]
    assert mentions(verdict.evidence[0], "n2 and n3", "secrets/shop/late")
    assert mentions(verdict.advice, "Keep the restored etcd on n1", "data of n2 and n3 is kept")
    for words in (
        ("member", "replace", CLUSTER, "n2", "--dry-run"),
        ("restore", "plan", CLUSTER, "latest", "--allow=cluster_healthy"),
    ):
        planned = holdfast(*words, services=site[0], while_waiting=[lambda: None] * 50)
        assert planned.code == 0, planned.stdout + planned.stderr


def test_the_plan_does_not_doubt_that_the_last_abandoned_member_is_outdated(
    site: tuple[MemoryServices, RestoredNodes],
) -> None:
    services, nodes = site
    nodes.etcd_down, nodes.leaderless = frozenset({"n2"}), "n3"
    words = ("member", "replace", CLUSTER, "n3", "--dry-run", "-o", "json")
    plan = holdfast(*words, services=services, while_waiting=[lambda: None] * 50).value["plan"]
    assert "newer_on_nodes" not in [finding["code"] for finding in plan["findings"]]


def test_a_backup_reads_the_restored_member(site: tuple[MemoryServices, RestoredNodes]) -> None:
    outcome = back_up(site[0])
    assert outcome.backup_id, outcome.error
    assert load_manifest(site[0].reader, CLUSTER, outcome.backup_id)[0].source.node == "n1"


def test_nothing_reads_the_abandoned_etcd_while_the_restored_one_is_down(
    site: tuple[MemoryServices, RestoredNodes],
) -> None:
    services, nodes = site
    nodes.unreachable = frozenset({"n1"})
    error = back_up(services).error
    assert error
    assert (error.code, "abandoned" in error.message) == ("etcd_clusters_differ", True)
    assert [command.effects.stops for command in verdict_of(services).commands] == [("n2",), ("n3",), ()]

    now = services.clock()
    head = EtcdHead(
        cluster_id=f"{CLUSTER_ID:x}", member_id="2", version="", revision=10_979, started_at=now, finished_at=now
    )
    with pytest.raises(RefusedError, match="abandoned"):
        refuse_abandoned(services.reader, CLUSTER, "n2", head)
    refuse_abandoned(services.reader, CLUSTER, "n2", head.model_copy(update={"cluster_id": "4d"}))
