"""A cluster that is not in the table is lost, removed or unknown, and no advice leads around `holdfast recover`."""

import json
from datetime import timedelta
from pathlib import Path
from typing import Any, Never

import pytest

from builders.command_line import CliResult, holdfast
from builders.http_api import HttpApi
from builders.services import START, MemoryServices, services_with
from builders.specs import cluster_spec
from doubles.memory_state import MemoryClusters
from holdfast.adapters.storage.memory import MemoryBucket
from holdfast.api.chat.channel import answer
from holdfast.backup.fleet_backup import start_group
from holdfast.backup.start_backup import start_scheduled
from holdfast.errors import TransientError
from holdfast.fleet.recovery.execution import recover
from holdfast.fleet.recovery.plan import plan_recovery
from holdfast.fleet.registry.clusters import apply_cluster, remove_cluster
from holdfast.fleet.registry.lookup import look_up_clusters
from holdfast.models.access import AccessSpec
from holdfast.models.cluster import ClusterSpec
from holdfast.models.evidence import InstallationFacts
from holdfast.models.run import ScheduleEvent
from holdfast.runs.audit.recording import reconcile

PROD = cluster_spec(retention={"keep_last": 56}, continuous=True)
LEADER = cluster_spec("edge-1", group="site", schedule={"rate": "1 hour", "group": True})
MEMBER = cluster_spec(group="site", schedule=None)
TICK = ScheduleEvent.model_validate({"cluster": "edge-1", "scheduled_time": START, "group": True})


class UnreachableBucket(MemoryBucket):
    def list(self, prefix: str) -> Never:
        raise TransientError("storage_unavailable", f"{prefix}: timed out")


def register(services: MemoryServices, *specs: ClusterSpec) -> MemoryServices:
    for spec in specs:
        apply_cluster(services, spec, check_credentials=False)
        services.clock.advance(timedelta(minutes=1))
    return services


def installation(*specs: ClusterSpec) -> MemoryServices:
    services = services_with()
    services.clusters = MemoryClusters()
    return register(services, *specs)


def lost(*specs: ClusterSpec) -> MemoryServices:
    services = installation(*specs)
    services.clusters = MemoryClusters()
    reconcile(services, InstallationFacts())
    services.clock.advance(timedelta(minutes=1))
    return services


def apply(services: MemoryServices, folder: Path, spec: ClusterSpec, *options: str) -> CliResult:
    (file := folder / "cluster.json").write_text(spec.model_dump_json(exclude_unset=True))
    return holdfast("cluster", "apply", "-f", str(file), *options, services=services)


def group_backups(services: MemoryServices) -> list[str]:
    services.clock.advance(timedelta(hours=1))
    started = start_group(services, TICK.model_copy(update={"scheduled_time": services.clock()}))
    return list(json.loads(services.fleets.payloads[started.execution])["clusters"]) if started.execution else []


def test_the_four_states_are_told_apart() -> None:
    services = installation(*map(cluster_spec, ("here", "lost", "removed", "back")))
    services.clusters.remove("lost")
    for name in ("removed", "back"):
        remove_cluster(services, name)
    services.clock.advance(timedelta(minutes=1))
    register(services, cluster_spec("back"))
    reconcile(services, InstallationFacts())
    states = {"here": "registered", "back": "registered", "lost": "lost", "removed": "removed"}
    assert {name: each.state for name, each in look_up_clusters(services, {"here", "back"}).items()} == states
    for name, state in (states | {"los": "unknown", "_installation": "unknown"}).items():
        assert look_up_clusters(services, {"here", "back"}, name)[name].state == state


@pytest.mark.parametrize(
    "command",
    [
        "status prod-1",
        "freshness prod-1",
        "cluster show prod-1",
        "cluster check prod-1",
        "backup run prod-1",
        "backup run prod-1 prod-2",
        "backup all",
        "backup run --group site",
        "backup list prod-1",
        "run list prod-1",
        "restore plan prod-1 latest",
        "member status prod-1",
        "drill run prod-1",
    ],
)
def test_a_command_reports_a_lost_cluster_as_lost(command: str) -> None:
    result = holdfast(*command.split(), "-o", "json", services=lost(PROD))
    assert (result.code, result.error["code"]) == (1, "cluster_lost")
    assert "holdfast recover" in result.error["hint"]


def test_the_list_names_lost_clusters_instead_of_advising_a_new_one() -> None:
    services = lost(PROD)
    text = holdfast("cluster", "list", services=services).stdout
    assert ("holdfast recover" in text, "cluster init" in text) == (True, False)
    register(services, cluster_spec("prod-2"))
    assert "holdfast recover" in holdfast("cluster", "list", services=services).stdout
    assert holdfast("cluster", "list", "-o", "json", services=services).value["lost"] == ["prod-1"]


@pytest.mark.parametrize("command", ["backup all", "backup recent", "run list", "drill list"])
def test_a_command_about_all_clusters_names_the_lost_ones_that_it_leaves_out(command: str) -> None:
    result = holdfast(*command.split(), services=register(lost(PROD), cluster_spec("prod-2")))
    assert (result.code, "prod-1; to fix it:\n  holdfast recover" in result.stdout + result.stderr) == (0, True)


def test_the_api_and_the_chat_report_a_lost_cluster() -> None:
    services = lost(PROD)
    response = HttpApi(services).get("/clusters/prod-1")
    assert (response.status, response.value["code"]) == (404, "cluster_lost")
    assert HttpApi(services).get("/clusters").value["lost"] == ["prod-1"]
    services.access.put(AccessSpec.model_validate({"channel": {"roles": ["operator"]}}))
    for command in ("status prod-1", "backups prod-1", "backup prod-1"):
        assert "holdfast recover" in answer(services, command)


def test_a_removed_cluster_and_an_unknown_one_keep_their_code() -> None:
    services = installation(PROD)
    remove_cluster(services, "prod-1")
    removed, unknown = (holdfast("status", name, "-o", "json", services=services).error for name in ("prod-1", "other"))
    assert (removed["code"], unknown["code"]) == ("cluster_unknown", "cluster_unknown")
    assert f"was removed on {START:%Y-%m-%d}" in removed["message"]
    assert "recover" not in removed["hint"] + unknown["hint"]


def test_only_a_cluster_that_is_not_registered_needs_the_audit_trail(tmp_path: Path) -> None:
    services = installation(PROD)
    services.audit_trail = UnreachableBucket()
    assert holdfast("cluster", "show", "prod-1", services=services).code == 0
    assert apply(services, tmp_path, PROD).stderr == ""
    services.clusters = MemoryClusters()
    assert "could not check" in holdfast("cluster", "show", "prod-1", services=services).stderr
    assert "storage_unavailable" in apply(services, tmp_path, cluster_spec()).stderr
    assert not services.clusters.list()


@pytest.mark.parametrize("options", [(), ("--dry-run",)])
@pytest.mark.parametrize(
    ("changes", "difference"),
    [
        ({"retention": {}}, "retention.keep_last"),
        ({"storage": {"folder": "new"}}, "storage"),
        ({"driver": "k3s"}, "driver"),
    ],
)
def test_a_lost_cluster_is_not_replaced_by_a_weaker_or_different_one(
    tmp_path: Path, changes: dict[str, Any], difference: str, options: tuple[str, ...]
) -> None:
    services, spec = lost(PROD), ClusterSpec.model_validate(PROD.model_dump() | changes)
    refused = apply(services, tmp_path, spec, *options)
    assert (refused.code, services.clusters.list()) == (3, [])
    assert all(each in refused.stderr for each in ("cluster_lost", difference, "holdfast recover", "--replace"))
    assert apply(services, tmp_path, spec, "--replace").code == 0


def test_the_file_of_a_lost_cluster_can_be_applied_again(tmp_path: Path) -> None:
    result = apply(lost(PROD), tmp_path, PROD)
    assert (result.code, "holdfast recover" in result.stderr) == (0, True)


def test_a_removed_cluster_that_returns_is_warned_of_shorter_retention() -> None:
    services = installation(PROD)
    remove_cluster(services, "prod-1")
    assert [each.field for each in apply_cluster(services, cluster_spec()).weakened] == ["retention.keep_last"]


def test_apply_names_what_it_weakens_in_text_and_json(tmp_path: Path) -> None:
    services = installation(PROD)
    preview = apply(services, tmp_path, cluster_spec(), "--dry-run", "-o", "json").value["applied"]
    assert [each["field"] for each in preview["weakened"]] == ["retention.keep_last", "continuous"]
    text = apply(services, tmp_path, cluster_spec()).stdout
    assert all(each in text for each in ("retention.keep_last: falls from 56 to 30", "continuous backup is turned off"))
    assert "weakens" not in apply(services, tmp_path, PROD).stdout


def test_a_group_schedule_skips_a_paused_member_and_says_so() -> None:
    services = installation(LEADER, cluster_spec(group="site", schedule={"rate": "1 day", "paused": True}))
    assert group_backups(services) == ["edge-1"]
    assert start_group(services, TICK).model_dump()["skipped"] == ("prod-1",)
    assert "skips paused clusters: prod-1" in apply_cluster(services, LEADER, check_credentials=False).warnings[0]


def test_a_recovered_member_stays_paused_until_its_own_file_is_applied() -> None:
    services = lost(LEADER, MEMBER)
    assert not recover(services, plan_recovery(services))
    assert group_backups(services) == []
    register(services, LEADER)
    assert group_backups(services) == ["edge-1"]
    assert not apply_cluster(services, MEMBER).weakened
    assert (group_backups(services), services.schedules.get("prod-1")) == (["edge-1", "prod-1"], None)


def test_the_schedule_of_a_lost_leader_starts_a_run_that_can_report_the_loss() -> None:
    services = lost(LEADER)
    started = start_scheduled(services, TICK)
    assert json.loads(services.executions.payloads[started.run_id])["cluster"] == "edge-1"
