"""With tags, backups follow the cluster's machines, and trust no others."""

from collections.abc import Callable
from dataclasses import dataclass, field, replace
from datetime import timedelta
from functools import cached_property
from typing import Any

import pytest
from pydantic import ValidationError

from builders.fake_node_backups import with_advancing_clock
from builders.fake_node_restores import RestorableNodes, run_started_state
from builders.fake_nodes import CLUSTER_ID, nodes_spec
from builders.machine import BackupMachine
from builders.services import MemoryServices
from doubles.memory_transports import MemoryTransport
from holdfast.adapters.transports.base import Transport
from holdfast.backup.preflight.machines import find_machines
from holdfast.catalogue.last_plan import last_plan, shared_nodes
from holdfast.common.naming import identity_digest
from holdfast.errors import PermanentError
from holdfast.models.cluster import NodeTransport
from holdfast.models.command import Command, CommandResult
from holdfast.models.node import MemberContents
from holdfast.models.run import Outcome
from holdfast.models.storage import RoleSpec
from holdfast.models.tags import TaggedInstance, Tags
from holdfast.runs.rules.tagged_machines import KnownCluster, sort_machines
from holdfast.runs.run_spec import spec_of_run

TAGGED = {"kind": "ssm", "tags": {"cluster": "prod-1"}}


def instance(number: int) -> str:
    return f"i-{number:08x}"


@dataclass
class Account(MemoryServices):
    """etcd has the members 1 to `members`. The machines in `foreign` run another etcd."""

    running: set[int] = field(default_factory=lambda: {1, 2, 3})
    members: int = 3
    foreign: set[int] = field(default_factory=set)
    uploaders: set[str] = field(default_factory=set)
    lookups: int = 0

    def tagged_instances(
        self, tags: Tags, region: str | None = None, role: RoleSpec | None = None
    ) -> tuple[TaggedInstance, ...]:
        assert (tags, region, role) == (TAGGED["tags"], None, None)
        self.lookups += 1
        return tuple(TaggedInstance(instance(each), f"N{each}.site.example") for each in self.running)

    @property
    def nodes(self) -> Callable[[NodeTransport], Transport]:
        return lambda transport: MemoryTransport(transport.node_names, self._program, polls=0)

    @cached_property
    def _simulated(self) -> RestorableNodes:
        return RestorableNodes(self)

    def _program(self, node: str, command: Command) -> CommandResult:
        if int(node[1:]) not in self.running:
            raise PermanentError("ssm_node_unknown", f"{node} is not running")
        self.uploaders.update([node] if command.secrets else [])
        self._simulated.members = self.members
        result = self._simulated.program(node, command)
        other_id = CLUSTER_ID + (int(node[1:]) in self.foreign)
        return replace(result, stdout=result.stdout.replace(str(CLUSTER_ID), str(other_id)))

    def back_up(self) -> Outcome:
        self.clock.advance(timedelta(hours=1))
        return with_advancing_clock(BackupMachine(self)).execute("prod-1", self.clock())

    def backed_up(self) -> tuple[str, set[str]]:
        """Take a backup, and return its machines and the codes of its warnings."""
        outcome, plan = self.back_up(), last_plan(self, "prod-1")
        assert outcome.status == "succeeded", outcome.error
        assert plan
        return " ".join(plan.instances), {each.code for each in plan.findings if each.level == "warn"}

    def refusal(self) -> str:
        error = self.back_up().error
        assert error
        return error.code


@pytest.fixture
def account() -> Account:
    services = Account()
    services.clusters.put(nodes_spec(transport=TAGGED), replace=False)
    return services


def test_backups_follow_members_that_join_and_leave(account: Account) -> None:
    assert (account.backed_up(), account.lookups) == (("n1 n2 n3", set()), 1)
    account.running, account.members = {1, 2, 3, 4}, 4
    assert account.backed_up() == ("n1 n2 n3 n4", set())
    account.running, account.members = {1, 2, 3}, 3
    assert account.backed_up() == ("n1 n2 n3", set())


def test_stopped_member_stays_unreachable_for_as_long_as_etcd_lists_it(account: Account) -> None:
    account.backed_up()
    account.running = {1, 2}
    for _ in range(2):
        assert account.backed_up() == ("n1 n2 n3", {"endpoint_failed"})


def test_machine_of_another_cluster_uploads_nothing_even_as_the_last_one(account: Account) -> None:
    account.backed_up()
    account.running, account.foreign = {1, 2, 3, 9}, {9}
    assert account.backed_up() == ("n1 n2 n3", {"machines_left_out"})
    account.running = {9}
    assert (account.refusal(), account.uploaders) == ("ssm_tags_match_nothing", {"n1", "n2", "n3"})


def test_restore_keeps_the_machines_that_its_plan_names(account: Account) -> None:
    account.backed_up()
    account.running, account.foreign, account.lookups = {1, 2, 3, 9}, {9}, 0

    plan = run_started_state(account, backup="latest", allow=["cluster_healthy"])

    kept = spec_of_run(account, account.runs.get("prod-1", plan.run_id)).transport.instances
    assert plan.instances == kept == {f"n{each}": instance(each) for each in (1, 2, 3)}
    assert (account.lookups, account.uploaders) == (1, set(plan.instances))


def test_former_member_that_runs_another_cluster_is_forgotten(account: Account) -> None:
    account.backed_up()
    account.members, account.foreign = 2, {3}
    assert account.backed_up() == ("n1 n2", {"machines_left_out"})


@pytest.mark.parametrize("was_restored", [False, True])
def test_the_clusters_data_under_another_etcd_id_counts_only_after_its_own_restore(
    account: Account, was_restored: bool
) -> None:
    answers = find_machines(account, account.clusters.get("prod-1"))[1]
    assert answers
    copies = [each.model_copy(update={"contents": MemberContents(keys=9, cluster_uid="u")}) for each in answers.etcds]
    known = KnownCluster({"lost": instance(7)}, (), "another id", identity_digest("u"), was_restored)
    machines = sort_machines(answers.machines, known, answers.surveys, copies)
    assert (machines.own if was_restored else machines.unproved) == {"n1", "n2", "n3"}


def test_known_machine_with_the_clusters_data_under_another_id_is_a_split(account: Account) -> None:
    account.backed_up()
    answers = find_machines(account, account.clusters.get("prod-1"))[1]
    assert answers
    first, *others = (
        each.model_copy(update={"contents": MemberContents(keys=9, cluster_uid="u")}) for each in answers.etcds
    )
    known = KnownCluster(answers.machines, answers.surveys, first.cluster_id, identity_digest("u"))
    alone = first.model_copy(update={"members": first.members[:1]})
    reports = [alone, *(each.model_copy(update={"cluster_id": "1"}) for each in others)]
    assert sort_machines(answers.machines, known, answers.surveys, reports).own == {"n1", "n2", "n3"}


def test_first_backup_does_not_choose_between_clusters(account: Account) -> None:
    account.foreign = {3}
    assert (account.refusal(), account.uploaders) == ("etcd_clusters_differ", set())


@pytest.mark.parametrize(("count", "code"), [(0, "ssm_tags_match_nothing"), (31, "ssm_tags_match_too_many")])
def test_no_match_and_too_many_are_errors(account: Account, count: int, code: str) -> None:
    account.running = set(range(count))
    assert account.refusal() == code


def test_listed_machine_is_recognized_as_shared(account: Account) -> None:
    account.backed_up()
    other = nodes_spec("copy", transport={"kind": "ssm", "nodes": [{"name": "a", "instance": instance(2)}]})
    assert shared_nodes(account, account.clusters.list()).others(other) == ["prod-1"]


@pytest.mark.parametrize(
    ("fields", "problem"),
    [
        ({"tags": {}}, "either nodes or tags"),
        ({"nodes": [{"name": "a", "instance": instance(1)}]}, "either nodes or tags"),
        ({"tags": {"control-plane": True}}, "in quotes"),
    ],
)
def test_unclear_transport_is_refused(fields: dict[str, Any], problem: str) -> None:
    with pytest.raises(ValidationError, match=problem):
        nodes_spec(transport=TAGGED | fields)


def test_failure_after_the_last_listed_machine_names_its_successor(account: Account) -> None:
    account.clusters.put(nodes_spec(count=1), replace=True)
    account.members = 2
    assert account.backed_up()[1] == {"nodes_missing"}
    account.running = {2}
    error = account.back_up().error
    assert error
    assert "not in the cluster file: n2" in error.hint
    assert "holdfast cluster init prod-1 --update --ssh core@" in error.hint
