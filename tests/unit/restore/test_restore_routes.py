"""Every route that can restore keeps the same guarantees.

A route is a kind of restore, started and approved through one interface. The last tests fail if the source gains a
kind, or a place that starts a restore, that is missing here.
"""

import ast
import hashlib
import json
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from dataclasses import dataclass
from datetime import timedelta
from pathlib import Path
from typing import Any, Protocol, get_args

import pytest

import holdfast as package
from builders.chat_site import ChatSite, chat_site
from builders.command_line import holdfast
from builders.gated_cluster import gated_cluster
from builders.http_api import HttpApi
from builders.object_restores import scene_with, stored_object
from builders.rancher_runs import rancher_cluster
from builders.services import MemoryServices
from builders.stepped_runs import SteppedRuns, stepped_runs
from doubles.slack import Person
from holdfast.catalogue.catalog import find_backup
from holdfast.fleet.evidence.report import build_report
from holdfast.fleet.evidence.rules.period import parse_period
from holdfast.models.access import AccessSpec
from holdfast.models.change_tasks import ChangeTask, RestoreBackup, RestoreObjects, RestoreQuorum, RestoreWithRancher
from holdfast.models.run import Outcome
from holdfast.restore.approvals.rules.four_eyes import person_name
from holdfast.restore.records.run_state import ChangeStatus, change_status
from holdfast.runs.audit.recording import record_configuration

CLUSTER = "prod-1"
ARNS = {name: f"arn:aws:iam::123456789012:user/{name}" for name in ("anna", "ben")}
PEOPLE = [
    {"name": name, "roles": ["restorer", "approver"], "iam": [arn], "slack": [f"T0HOME/U0{name.upper()}"]}
    for name, arn in ARNS.items()
]


@dataclass
class Restore:
    """One kind of restore: its request as JSON fields and as a command, and whether it has touched the cluster."""

    services: MemoryServices
    fields: dict[str, Any]
    command: str
    has_changed_cluster: Callable[[], bool]


def from_backup(_stack: ExitStack, _folder: Path) -> Restore:
    """These nodes stop the execution at the point of no return, so the run ends as failed."""
    cluster = gated_cluster()
    fields = {"backup": "latest", "allow": ["cluster_healthy"]}
    command = f"restore run {CLUSTER} latest --allow cluster_healthy"
    return Restore(cluster.services, fields, command, lambda: bool(cluster.nodes.ran))


def of_objects(_stack: ExitStack, _folder: Path) -> Restore:
    scene = scene_with(stored_object("v1", "ConfigMap", "colors"))
    fields = {"backup": "latest", "objects": {"namespace": "shop"}}
    return Restore(scene.services, fields, f"object restore {CLUSTER} latest -n shop", lambda: bool(scene.api.writes))


def by_rancher(stack: ExitStack, folder: Path) -> Restore:
    cluster = stack.enter_context(rancher_cluster(folder))
    return Restore(
        cluster.scene.services, {"rancher": {}}, f"rancher restore {CLUSTER}", lambda: bool(cluster.requested)
    )


class Interface(Protocol):
    def start(self, person: str) -> None: ...

    def approve(self, person: str, status: ChangeStatus) -> None: ...


class CommandLine:
    def __init__(self, restore: Restore, _stack: ExitStack) -> None:
        self._restore, self._services = restore, restore.services

    def start(self, person: str) -> None:
        def stop_watching() -> None:
            raise KeyboardInterrupt

        self._services.identity.name = ARNS[person]
        holdfast(*self._restore.command.split(), services=self._services, while_waiting=[stop_watching])

    def approve(self, person: str, status: ChangeStatus) -> None:
        self._services.identity.name = ARNS[person]
        holdfast("restore", "approve", status.record.run_id, "--confirm", CLUSTER, services=self._services)


class Api:
    def __init__(self, restore: Restore, _stack: ExitStack) -> None:
        self._restore = restore

    def start(self, person: str) -> None:
        HttpApi(self._restore.services, ARNS[person]).post(f"/clusters/{CLUSTER}/restores", self._restore.fields)

    def approve(self, person: str, status: ChangeStatus) -> None:
        api, path = (
            HttpApi(self._restore.services, ARNS[person]),
            f"/clusters/{CLUSTER}/restores/{status.record.run_id}",
        )
        api.post(f"{path}/approval", {"cluster": CLUSTER, "digest": api.get(path).value["digest"]})


class Chat:
    def __init__(self, restore: Restore, stack: ExitStack) -> None:
        self._restore = restore
        self._site: ChatSite = stack.enter_context(chat_site(restore.services))

    def start(self, person: str) -> None:
        self._site.type_command(Person(f"U0{person.upper()}"), self._restore.command)

    def approve(self, person: str, _status: ChangeStatus) -> None:
        self._site.deliver_outcome(self._restore.services.notifier.outcomes[-1])
        self._site.approve(Person(f"U0{person.upper()}"), CLUSTER)


class Console:
    """What the lines in docs/how-to/console.md send, but each with a false name. tests/e2e runs the lines."""

    def __init__(self, restore: Restore, _stack: ExitStack) -> None:
        self._restore, self._services = restore, restore.services

    def start(self, person: str) -> None:
        name = f"console-{len(self._services.restore_executions.payloads)}"
        proof = {"proof": self.proof(person, f"request:{name}"), "requested_by": "arn:aws:iam::123456789012:user/eve"}
        self._services.restore_executions.start(name, json.dumps({"cluster": CLUSTER} | self._restore.fields | proof))

    def approve(self, person: str, status: ChangeStatus, **changes: str) -> None:
        plan = self._services.bucket.read(f"{CLUSTER}/runs/{status.record.run_id}/plan.json")
        sha256 = hashlib.sha256(plan).hexdigest()
        sent = {"cluster": CLUSTER, "plan_sha256": sha256, "proof": self.proof(person, f"approve:{sha256}")}
        assert status.record.question
        payload = json.dumps(sent | {"approved_by": "arn:aws:iam::123456789012:user/mallory"} | changes)
        self._services.restore_executions.answer(status.record.question.token, payload)

    def proof(self, person: str, purpose: str) -> str:
        self._services.identity.proofs[f"token of {person}", f"holdfast:{purpose}"] = ARNS[person]
        return f"token of {person}"


KINDS = {RestoreBackup: from_backup, RestoreObjects: of_objects, RestoreWithRancher: by_rancher}
INTERFACES = (CommandLine, Api, Chat, Console)
# Chat has no command for an object restore.
ROUTES = [(kind, each) for kind in KINDS.values() for each in INTERFACES if (kind, each) != (of_objects, Chat)]


@dataclass
class Route:
    restore: Restore
    interface: Any
    runs: SteppedRuns

    def request(self, person: str) -> ChangeStatus:
        """Start a run, and return its status once it waits or has ended."""
        self.interface.start(person)
        return self.settle()

    def settle(self) -> ChangeStatus:
        for _ in range(40):
            self.runs.step()
            self.restore.services.identity.proofs.clear()  # a proof is valid only for a short time
        return change_status(self.restore.services, CLUSTER, [*self.restore.services.restore_executions.payloads][-1])

    def outcome(self) -> Outcome:
        outcome = self.settle().record.outcome
        assert outcome
        return outcome


@pytest.fixture
def route(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[Route]:
    kind, interface = getattr(request, "param", (from_backup, Console))
    with ExitStack() as stack:
        restore = kind(stack, tmp_path)
        services = restore.services
        made = Route(restore, interface(restore, stack), stack.enter_context(stepped_runs(services)))
        services.four_eyes = True
        services.access.put(AccessSpec.model_validate({"people": PEOPLE}))
        record_configuration(services, CLUSTER, services.clusters.get(CLUSTER))
        yield made


@pytest.mark.parametrize("route", ROUTES, ids=[f"{a.__name__}-{b.__name__}" for a, b in ROUTES], indirect=True)
def test_every_route_keeps_the_guarantees_of_a_restore(route: Route) -> None:
    restore, services = route.restore, route.restore.services
    interface: Interface = route.interface
    access, now = services.access.get(), services.clock()

    # It does not start while another run has the cluster.
    services.leases.acquire(CLUSTER, "another-run", now=now, expires_at=now + timedelta(hours=1))
    blocked = route.request("anna").record.outcome
    assert blocked
    assert blocked.error
    assert blocked.error.code == "lease_held"
    services.leases.release(CLUSTER, "another-run")

    # The requester's own approval changes nothing.
    interface.approve("anna", route.request("anna"))
    waiting = route.settle()
    assert (waiting.approval, restore.has_changed_cluster()) == (None, False)

    # The data is saved and the plan is announced before anyone can approve it.
    waiting = waiting if waiting.record.outcome is None else route.request("anna")
    plan, run = waiting.plan, waiting.record.run_id
    assert plan
    assert plan.objects or find_backup(services.reader, CLUSTER, plan.emergency or "")
    assert (services.notifier.outcomes[-1].run_id, services.notifier.outcomes[-1].phase) == (run, "Approval")
    assert not restore.has_changed_cluster()

    # A second person's approval lets it pass the gate. Its end is announced, and frees the cluster.
    interface.approve("ben", waiting)
    outcome = route.outcome()
    assert restore.has_changed_cluster(), outcome.error
    assert plan.objects or "gate.json" in services.runs.get(CLUSTER, run).bound
    assert (services.notifier.outcomes[-1], services.leases.holder(CLUSTER)) == (outcome, None)

    # The evidence names both people and the plan.
    services.clock.advance(timedelta(days=40))
    (cluster,) = build_report(services, parse_period(f"{now:%Y-%m}", f"{now:%Y-%m}")).facts.clusters
    (evidence,) = (each for each in cluster.restores if each.outcome.run_id == run)
    assert evidence.approval
    people = [person_name(each, access) for each in (evidence.requested_by, evidence.approval.approved_by)]
    assert (people, evidence.approval.digest) == (["anna", "ben"], plan.digest)
    assert outcome.backup_id or evidence.selection


@pytest.mark.parametrize(
    ("change", "code"),
    [
        ({"proof": "token of nobody"}, "identity_unproven"),
        ({"proof": ""}, "identity_unproven"),
        ({"plan_sha256": "0" * 64}, "approval_of_other_plan"),
        ({"cluster": "prod-2"}, "approval_mismatch"),
    ],
)
def test_the_console_approves_only_with_a_proof_for_this_plan(route: Route, change: dict[str, str], code: str) -> None:
    route.interface.approve("ben", route.request("anna"), **change)
    error = route.outcome().error
    assert error
    assert (error.code, route.restore.has_changed_cluster()) == (code, False)


def test_every_kind_of_restore_has_routes() -> None:
    """A quorum restore has no route of its own: it is an option of `restore run`, which only OpenShift plans."""
    tasks = {each for each in get_args(ChangeTask.__value__) if getattr(each, "job", "").startswith("restore")}
    assert tasks == {*KINDS, RestoreQuorum}


def test_nothing_else_starts_a_restore() -> None:
    """Add a new caller to INTERFACES before you list it here."""
    source = Path(package.__file__).parent
    callers: dict[str, set[str]] = {"start_change": set(), "start_for": set(), "request_operation": set()}
    for path in source.parent.rglob("*.py"):
        text = path.read_text()
        for node in ast.walk(ast.parse(text)) if any(name in text for name in callers) else ():
            name = ast.unparse(node.func).rpartition(".")[2] if isinstance(node, ast.Call) else ""
            callers.get(name, set()).add(path.relative_to(source.parent).as_posix().removeprefix("holdfast/"))
    assert callers == {
        "start_change": {
            "cli/restores/restore.py",
            "cli/clusters/rancher_run.py",
            "restore/authorized.py",
            "holdfast_emulator/demo/restore_run.py",
        },
        "start_for": {"api/restores.py", "api/chat/requests.py"},
        # The command line calls Rancher itself only for `rancher save`, and for --rancher URL.
        "request_operation": {
            "restore/execution/rancher_steps.py",
            "restore/rancher/rancher_work.py",
            "cli/clusters/rancher.py",
        },
    }
