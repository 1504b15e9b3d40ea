"""Every command that changes a cluster or its registration has --dry-run, and a dry run writes nothing."""

import io
import json
from collections.abc import Callable
from datetime import timedelta
from pathlib import Path

import pytest

from builders import changes
from builders.command_line import holdfast
from builders.fake_node_restores import restorable_cluster
from builders.history import every
from builders.messages import mentions
from builders.object_restores import scene_with, stored_object
from builders.services import MemoryServices, services_with
from builders.specs import cluster_spec
from builders.stored_history import CLUSTER, services_with_backups
from holdfast.cli.commands import all_commands

EXAMPLES = Path(__file__).resolve().parents[3] / "docs" / "examples"
# Commands that only read, or write only to this machine.
READ_ONLY = {
    *("status", "report", "freshness", "runbook", "outputs", "doctor", "explain", "demo", "access show"),
    *("cluster list", "cluster show", "cluster check", "member status", "csr list", "credentials script"),
    *("backup list", "backup recent", "backup show", "backup download", "backup signing-key", "retention plan"),
    *("run list", "run show", "run watch", "restore plan", "restore status", "rancher snapshots", "rancher watch"),
    *("drill list", "drill show", "drill tools list", "evidence verify", "evidence sample"),
    *("object find", "object list", "object get", "object diff", "object extract", "object history", "timeline"),
    *("snapshot list", "snapshot get", "snapshot diff", "snapshot inspect", "snapshot salvage"),
    *("context add", "context use", "context list", "context remove", "local up", "local down", "local status"),
}
# Commands that write only backups, or records about them.
WRITE_BACKUPS = {
    *("backup run", "backup all", "backup adopt", "backup index", "backup verify", "backup hold", "backup unhold"),
    *("backup import", "scheduler", "copy"),
    *("retention accept", "drill run", "drill tools add", "evidence sign-off", "evidence accept"),
}
# These need servers, so their dry runs are tested next to their other tests.
TESTED_ELSEWHERE = {
    *("cluster init", "cluster discover", "credentials etcd", "credentials put", "credentials kubeconfig"),
    *("rancher save", "rancher restore", "csr approve", "deploy", "recover"),
}
_STORES = (
    *("clusters", "access", "leases", "runs", "schedules", "bucket", "secrets", "audit_trail"),
    *("executions", "restore_executions", "notifier"),
)

type Case = tuple[MemoryServices, list[str]]


def stored(services: MemoryServices) -> dict[str, str]:
    return {name: repr(vars(getattr(services, name))) for name in _STORES}


def a_changed_file() -> Case:
    return services_with(), ["-f", "-"]


def a_lost_member() -> Case:
    services, nodes, _ = restorable_cluster()
    nodes.etcd_down = frozenset({"n3"})
    return services, ["prod-1", "n3"]


def a_waiting_run() -> Case:
    services = services_with()
    changes.begin(services)
    changes.wait_for_approval(services)
    return services, [changes.RUN, "--confirm", "prod-1"]


def a_failed_run(*done: str) -> Case:
    services = services_with()
    changes.begin(services)
    changes.record_approval(services)
    for step in done or ("stop-api", "fetch"):
        changes.record_step(services, step)
    changes.end(services, code="restore_disk_short", phase="Restore")
    return services, [changes.RUN]


def a_deleted_object() -> Case:
    return scene_with(stored_object("v1", "ConfigMap", "settings")).services, ["prod-1", "latest", "-n", "shop"]


def an_object_restore() -> Case:
    settings = stored_object("v1", "ConfigMap", "settings", data={"color": "red"})
    scene = scene_with(settings)
    scene.api.objects["ConfigMap", "shop", "settings"] = settings | {"data": {"color": "blue"}}
    return scene.services, [scene.restore(namespace="shop", overwrite=True).run_id, "--cluster", "prod-1"]


CASES: dict[str, Callable[[], Case]] = {
    "access apply": lambda: (services_with(), ["-f", str(EXAMPLES / "access.yaml")]),
    "cluster apply": a_changed_file,
    "cluster remove": lambda: (services_with(), ["prod-1"]),
    "member replace": a_lost_member,
    "object restore": a_deleted_object,
    "object undo": an_object_restore,
    "restore abort": a_failed_run,
    "restore approve": a_waiting_run,
    "restore resume": a_failed_run,
    "restore run": lambda: (restorable_cluster()[0], ["prod-1", "latest", "--allow", "cluster_healthy"]),
    "retention apply": lambda: (
        services_with_backups(*every(timedelta(days=1), 6, cluster=CLUSTER), keep_last=4),
        [CLUSTER, "--yes"],
    ),
}


@pytest.fixture(autouse=True)
def _no_sleep(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("time.sleep", lambda _: None)


def pipe_in(monkeypatch: pytest.MonkeyPatch, **fields: object) -> None:
    spec = cluster_spec().model_dump(mode="json", exclude_none=True) | fields
    monkeypatch.setattr("sys.stdin", io.TextIOWrapper(io.BytesIO(json.dumps(spec).encode())))


def test_a_command_has_dry_run_unless_it_is_known_not_to_change_a_cluster() -> None:
    commands = all_commands()
    offered = {path for path, each in commands.items() if any("--dry-run" in option.opts for option in each.params)}
    assert offered == set(commands) - READ_ONLY - WRITE_BACKUPS
    assert offered == set(CASES) | TESTED_ELSEWHERE


@pytest.mark.parametrize("command", CASES)
def test_a_dry_run_writes_nothing_where_the_real_run_does(command: str, monkeypatch: pytest.MonkeyPatch) -> None:
    services, arguments = CASES[command]()
    before = stored(services)
    for options in (("--dry-run",), ("--dry-run", "-o", "json"), ("-o", "json")):
        assert stored(services) == before
        pipe_in(monkeypatch, description="changed")
        result = holdfast(*command.split(), *arguments, *options, services=services)
        assert result.code == 0, result.stdout + result.stderr
    assert stored(services) != before


def test_apply_names_the_fields_that_would_change(monkeypatch: pytest.MonkeyPatch) -> None:
    pipe_in(monkeypatch, description="changed", drill={"hour": 5})
    result = holdfast("cluster", "apply", "-f", "-", "--dry-run", services=services_with())
    assert mentions(
        " ".join(result.stdout.split()), "would be updated", "description, drill.hour", "Nothing was changed"
    )


def test_a_dry_run_is_refused_like_the_real_run(monkeypatch: pytest.MonkeyPatch) -> None:
    services, _ = a_failed_run("stop-api", "fetch", "swap")
    for typed, code in {
        "cluster apply -f -": "cluster_exists",
        "cluster apply -f - --replace": "cluster_at_work",
        "cluster remove prod-1": "cluster_at_work",
        "cluster remove prod-2": "cluster_unknown",
        "retention apply prod-1 --digest 0123": "retention_plan_changed",
        f"restore abort {changes.RUN}": "past_no_return",
        f"restore approve {changes.RUN} --confirm prod-1": "nothing_to_approve",
    }.items():
        for options in (("--dry-run",), ()):
            pipe_in(monkeypatch, driver="k3s")
            assert holdfast(*typed.split(), *options, "-o", "json", services=services).error["code"] == code, typed


@pytest.mark.parametrize(("verb", "steps"), [("abort", "fetch, stop-api"), ("resume", "swap, start-api, report")])
def test_abort_and_resume_name_their_steps_in_order(verb: str, steps: str) -> None:
    services, arguments = a_failed_run()
    assert f": {steps}\n" in holdfast("restore", verb, *arguments, "--dry-run", services=services).stdout


def test_a_dry_run_does_not_prompt() -> None:
    services, _ = a_waiting_run()
    assert holdfast("restore", "approve", changes.RUN, "--dry-run", services=services, on_prompt=pytest.fail).code == 0
    assert (
        holdfast("cluster", "remove", "prod-1", "--dry-run", services=services_with(), on_prompt=pytest.fail).code == 0
    )
