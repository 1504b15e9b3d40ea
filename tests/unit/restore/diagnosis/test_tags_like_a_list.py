"""Whatever happens to the machines, tags give the same result as a list. And other clusters' stores do not matter."""

import re
from collections.abc import Callable
from dataclasses import dataclass, field
from datetime import timedelta
from functools import partial
from typing import Any

import pytest

from builders.fake_node_backups import with_advancing_clock
from builders.fake_node_restores import RestorableNodes, run_started_state
from builders.fake_nodes import nodes_spec
from builders.machine import BackupMachine
from builders.services import START, MemoryServices
from doubles.memory_transports import MemoryTransport
from holdfast.adapters.transports.base import Transport
from holdfast.errors import HoldfastError, PermanentError, RefusedError, TransientError
from holdfast.fleet.registry.clusters import apply_cluster
from holdfast.models.access import AccessSpec, Caller
from holdfast.models.cluster import ClusterSpec, NodeTransport
from holdfast.models.command import Command, CommandResult
from holdfast.models.restore import ChangeRequest
from holdfast.models.storage import RoleSpec
from holdfast.models.tags import TaggedInstance, Tags
from holdfast.restore.diagnosis.members import inspect_registered
from holdfast.restore.started import preview
from holdfast.runs.permission import authorize_change
from holdfast.runs.rules.shared_nodes import SharedNodes

FAULTS = {
    "none": None,
    "throttled": TransientError("ssm_unavailable", "rate exceeded"),
    "agent away": TransientError("node_unreachable", "no agent accepted the command"),
    "stopped": PermanentError("ssm_node_unknown", "not running"),
    "denied": PermanentError("node_access_denied", "not tagged holdfast"),
}
ROLE = {"arn": "arn:aws:iam::111122223333:role/nodes"}


@dataclass
class Fleet(MemoryServices):
    """Each cluster has the machines n1 to n3. Those in `faulty` fail for `calls` commands."""

    fault: HoldfastError | None = None
    faulty: tuple[str, ...] = ()
    calls: int = 10**6
    commands: int = 0
    more: tuple[TaggedInstance, ...] = ()
    _transports: dict[NodeTransport, Transport] = field(default_factory=dict)

    def tagged_instances(
        self, tags: Tags, _region: str | None = None, _role: RoleSpec | None = None
    ) -> tuple[TaggedInstance, ...]:
        return (*(TaggedInstance(f"i-{int(tags['cluster']):07x}{each}", f"n{each}") for each in "123"), *self.more)

    @property
    def nodes(self) -> Callable[[NodeTransport], Transport]:
        return lambda spec: self._transports.setdefault(spec, MemoryTransport(spec.node_names, self._program, polls=1))

    def _program(self, node: str, command: Command) -> CommandResult:
        self.commands += 1
        if self.fault and node in self.faulty and self.calls:
            self.calls -= 1
            raise self.fault
        return RestorableNodes(self).program(node, command)


def spec_of(number: int = 1, *, is_listed: bool = False, name: str = "", **route: Any) -> ClusterSpec:
    nodes = [{"name": f"n{each}", "instance": f"i-{number:07x}{each}"} for each in "123"]
    machines = {"nodes": nodes} if is_listed else {"tags": {"cluster": str(number)}}
    return nodes_spec(name or f"prod-{number}", transport={"kind": "ssm", **machines, **route})


def back_up(fleet: Fleet, cluster: str = "prod-1") -> object:
    fleet.clock.advance(timedelta(hours=1))
    outcome = with_advancing_clock(BackupMachine(fleet)).execute(cluster, fleet.clock())
    return outcome.status, outcome.warnings, outcome.error and (outcome.error.code, outcome.error.family)


def diagnose(fleet: Fleet) -> object:
    fleet.commands = 0
    report = inspect_registered(fleet, "prod-1", wait=lambda each: fleet.clock.advance(timedelta(seconds=each.wait_s)))
    return report.verdict and report.verdict.summary, fleet.commands


def plan(fleet: Fleet, **request: Any) -> object:
    fleet.commands = 0
    planned = run_started_state(fleet, allow=["cluster_healthy"], **(request or {"backup": "latest"}))
    return [each.code for each in planned.findings], [len(each.commands) for each in planned.steps], fleet.commands


def fleet_of(*specs: ClusterSpec) -> Fleet:
    fleet = Fleet()
    for spec in specs:
        apply_cluster(fleet, spec)
        back_up(fleet, spec.id)
    return fleet


@pytest.mark.parametrize("job", [back_up, diagnose, plan, partial(plan, replace="n3")])
@pytest.mark.parametrize(("faulty", "calls"), [("n3", 10**6), ("n1 n2 n3", 10**6), ("n1 n2 n3", 9)])
@pytest.mark.parametrize("fault", FAULTS)
def test_a_fault_has_the_same_outcome(job: Callable[[Fleet], object], fault: str, faulty: str, calls: int) -> None:
    outcomes = []
    for is_listed in (True, False):
        fleet = fleet_of(spec_of(is_listed=is_listed))
        fleet.fault, fleet.faulty, fleet.calls = FAULTS[fault], tuple(faulty.split()), calls
        try:
            outcomes.append(job(fleet))
        except HoldfastError as error:
            outcomes.append((type(error), error.code, re.sub(r"point is backup .*", "", error.message)))
    assert outcomes[0] == outcomes[1]


def test_a_move_names_the_data_of_an_unreachable_machine_as_a_list_does() -> None:
    lost = []
    for is_listed in (True, False):
        fleet = fleet_of(spec_of(is_listed=is_listed))
        fleet.fault, fleet.faulty = FAULTS["agent away"], ("n3",)
        request = ChangeRequest(cluster="prod-1", mode="new-hosts", allow=("cluster_healthy",))
        planned = preview(
            fleet,
            fleet.clusters.get("prod-1"),
            request,
            "dry",
            wait=lambda each, clock=fleet.clock: clock.advance(timedelta(seconds=each.wait_s)),  # type: ignore[misc]
        )
        lost.append((planned.source and planned.source.left_out, planned.lost))
    assert lost[0] == lost[1]
    assert lost[0][0] == ("n3",)


def test_a_silent_candidate_is_named_but_no_backup_vouches_for_it() -> None:
    fleet = fleet_of(spec_of())
    fleet.more, fleet.fault, fleet.faulty = (TaggedInstance("i-99999999", "n9"),), FAULTS["denied"], ("n3", "n9")
    assert "n9" in str(back_up(fleet))
    assert "n9" not in fleet.clusters.instances()["prod-1"]
    with pytest.raises(RefusedError, match="n9"):
        plan(fleet, backup="latest", mode="new-hosts")


@pytest.mark.parametrize(("count", "days"), [(1, 30), (40, 0)])
def test_retired_hybrid_nodes_get_no_command(count: int, days: int) -> None:
    fleet = fleet_of(spec_of())
    before, last_ping = diagnose(fleet), START - timedelta(days=days)
    fleet.more = tuple(
        TaggedInstance(f"mi-{each:017x}", "", is_online=False, last_ping=last_ping) for each in range(count)
    )
    assert diagnose(fleet) == before


class Counted:
    """Lists the calls to a store or table."""

    def __init__(self, target: object, calls: list[str]) -> None:
        self._target, self._calls = target, calls

    def __getattr__(self, name: str) -> Any:
        self._calls.append(name)
        return getattr(self._target, name)


def test_one_clusters_work_takes_the_same_requests_in_any_fleet() -> None:
    requests: dict[int, list[str]] = {2: [], 200: []}
    for size, calls in requests.items():
        fleet = fleet_of(spec_of())
        for number in range(2, size + 1):
            fleet.clusters.put(spec_of(number), replace=False)
        vars(fleet).update({name: Counted(getattr(fleet, name), calls) for name in ("bucket", "clusters", "runs")})
        apply_cluster(fleet, spec_of())
        back_up(fleet)
        plan(fleet)
    assert "read" in requests[2]
    assert sorted(requests[2]) == sorted(requests[200])


@pytest.mark.parametrize("is_recorded", [True, False], ids=["recorded", "backed up by an earlier release"])
@pytest.mark.parametrize("is_listed", [True, False])
def test_a_limited_role_gains_no_machine_through_another_route(is_listed: bool, is_recorded: bool) -> None:
    fleet, arn = fleet_of(spec_of()), "arn:aws:iam::123456789012:user/team"
    if not is_recorded:
        fleet.clusters.put(spec_of(), replace=True)
    apply_cluster(fleet, spec_of(name="mine", is_listed=is_listed, region="eu-west-1", role=ROLE))
    person = {"name": "team", "iam": [arn], "limited_roles": [{"roles": ["restorer"], "clusters": ["mine"]}]}
    fleet.access.put(AccessSpec.model_validate({"people": [person]}))
    with pytest.raises(RefusedError, match="same nodes as mine"):
        authorize_change(fleet, Caller(kind="iam", id=arn), "restore", "mine")


def test_regions_may_use_the_same_tags() -> None:
    assert not SharedNodes([spec_of(region="eu-west-1")]).others(spec_of(name="other", region="us-east-2"))
