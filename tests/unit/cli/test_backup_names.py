"""A backup's name works wherever its id does."""

from datetime import timedelta
from pathlib import Path

import pytest
from pydantic import ValidationError

from builders.command_line import holdfast
from builders.http_api import HttpApi
from builders.machine import BackupMachine
from builders.services import MemoryServices, services_with
from builders.started_backups import run_started_backup
from holdfast.api.chat.answers import backups_message
from holdfast.catalogue.listing import backups_of
from holdfast.catalogue.rules.drill_record_key import new_drill_id
from holdfast.catalogue.short_ids import resolve_backup_id
from holdfast.fleet.drills.drill import Runner, run_drill
from holdfast.models.drill import DrillRequest
from holdfast.models.restore import ChangeRequest
from holdfast.models.run import BackupRequest, Outcome
from holdfast.restore.approvals.console import resolved_request


def back_up(services: MemoryServices, name: str) -> str:
    services.clock.advance(timedelta(hours=1))
    assert holdfast("backup", "run", "prod-1", "--name", name, services=services).code == 0
    return run_started_backup(services).backup_id or ""


def lose_catalogue(services: MemoryServices) -> None:
    services.bucket.remove([key for key in services.bucket.objects if "/catalog/" in key])


@pytest.mark.parametrize("name", ["before-upgrade", " Before-Upgrade\n", "1.31_rc", "prod-1-latest", "prod-1-2026"])
def test_a_name_selects_its_backup(name: str) -> None:
    services = services_with()
    named, _ = back_up(services, name), back_up(services, "other")
    shown = holdfast("backup", "show", "prod-1", name.upper(), "-o", "json", services=services).value["manifest"]
    assert (shown["backup_id"], shown["name"]) == (named, name.strip().lower())
    assert name.strip().lower() in holdfast("backup", "list", "prod-1", services=services).stdout


@pytest.mark.parametrize(
    "name",
    ["latest", "LIVE", "c0ffee", "2026", "20261120T1543", "20261120T154300Z-m-1a2b3c", "", "a b", "a/b", "x" * 64],
)
def test_a_name_that_could_mean_something_else_starts_nothing(name: str) -> None:
    services = services_with()
    result = holdfast("backup", "run", "prod-1", "--name", name, "-o", "json", services=services)
    assert (result.error["code"], services.executions.payloads) == ("backup_name_invalid", {})
    with pytest.raises(ValidationError):
        BackupRequest.model_validate({"cluster": "prod-1", "name": name})


def test_a_repeated_name_means_the_newest_even_if_that_is_damaged() -> None:
    services = services_with()
    first, second = back_up(services, "nightly"), back_up(services, "nightly")
    lose_catalogue(services)
    services.bucket.remove([f"prod-1/{second}/snapshot.db.zst"])
    holdfast("backup", "index", "prod-1", "--no-objects", services=services)
    result = holdfast("backup", "hold", "prod-1", "nightly", services=services)
    assert f"resolves to backup {second}" in result.stderr
    assert first in result.stderr


def test_a_name_survives_a_lost_catalogue() -> None:
    services = services_with()
    named = back_up(services, "before-upgrade")
    lose_catalogue(services)
    assert resolve_backup_id(services, "prod-1", "before-upgrade") == named
    holdfast("backup", "index", "prod-1", "--no-objects", services=services)
    listed = holdfast("backup", "list", "prod-1", "-o", "json", services=services).value
    assert ([each["name"] for each in listed["backups"]], listed["notes"]) == (["before-upgrade"], [])


def test_the_api_and_the_console_take_names(tmp_path: Path) -> None:
    services = services_with()
    api = HttpApi(services)
    assert api.post("/clusters/prod-1/backups", {"name": "latest"}).value["code"] == "backup_name_invalid"
    assert api.post("/clusters/prod-1/backups", {"name": "Before-Upgrade"}).status == 202
    named = run_started_backup(services).backup_id
    assert api.get("/clusters/prod-1/backups/before-upgrade/objects").status == 200
    assert api.get("/clusters/prod-1/backups/before-upgrade").value["manifest"]["backup_id"] == named
    assert api.post("/clusters/prod-1/backups/before-upgrade/hold", {}).value["backup_id"] == named
    assert api.post("/clusters/prod-1/drills", {"backup": "before-upgrade"}).status == 202
    assert all(str(named) in each for each in services.drills.payloads.values())
    assert api.post("/clusters/prod-1/restores", {"backup": "newest"}).value["code"] == "backup_id_invalid"
    request_of_console = ChangeRequest(cluster="prod-1", backup="before-upgrade")
    assert resolved_request(services, request_of_console, "console", None).backup == named
    assert (
        api.post("/clusters/prod-1/restore-plans", {"backup": "before-upgrade"}).value["code"] == "restore_needs_nodes"
    )
    runner = Runner(name="lambda", work_dir=tmp_path, search_path=(), timeout_s=120, max_size=1 << 30)
    request = DrillRequest(cluster="prod-1", backup="before-upgrade")
    assert run_drill(services, request, new_drill_id(services.clock(), "seed"), runner).backup_id == named
    verified = BackupMachine(services, verify="before-upgrade").output("prod-1", services.clock(), "console")
    assert isinstance(verified, Outcome)
    assert (verified.status, verified.backup_id) == ("succeeded", named)


def test_a_reused_name_releases_no_hold() -> None:
    services = services_with()
    back_up(services, "audit")
    assert holdfast("backup", "unhold", "prod-1", "audit", services=services).code == 0
    back_up(services, "audit")
    result = holdfast("backup", "unhold", "prod-1", "audit", "-o", "json", services=services)
    assert result.error["code"] == "id_ambiguous"


def test_chat_lists_the_names() -> None:
    services = services_with()
    back_up(services, "before-upgrade")
    assert "before-upgrade" in str(backups_message("prod-1", backups_of(services, "prod-1"), services.clock()).blocks)
