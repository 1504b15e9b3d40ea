"""What `status` and the scheduler do when a data folder's disk, scheduler, receiver or package changes."""

import json
import os
import shutil
import threading
import time
from collections.abc import Iterator
from datetime import UTC, datetime, timedelta
from itertools import repeat
from pathlib import Path

import pytest
from prometheus_client.parser import text_string_to_metric_families

from builders.command_line import CliResult, holdfast
from builders.data_folders import data_folder
from builders.specs import cluster_spec
from builders.webhook_receiver import receiver
from holdfast.adapters.executions.processes import Processes
from holdfast.common.naming import SNAPSHOT, backup_id, backup_key, run_id, run_key
from holdfast.fleet.registry.clusters import apply_cluster
from holdfast.models.credentials import Webhook
from holdfast.models.run import Outcome
from holdfast.runtime.data_folder import scheduler
from holdfast.runtime.data_folder.capture_pace import CapturePace
from holdfast.runtime.data_folder.scheduler import Scheduler

WEBHOOK = "credentials/holdfast-notify%2Fwebhook"


class Clock:
    def __init__(self) -> None:
        self.now = datetime.now(UTC)

    def advance(self, minutes: float) -> None:
        self.now += timedelta(minutes=minutes)


@pytest.fixture
def clock(monkeypatch: pytest.MonkeyPatch) -> Clock:
    clock = Clock()
    monkeypatch.setattr("holdfast.runtime.wiring.services._utc_now", lambda: clock.now)
    return clock


@pytest.fixture
def root(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """A folder whose cluster's first backup is far from due."""
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path / "config"))
    month = (datetime.now(UTC).month + 5) % 12 + 1
    with data_folder(tmp_path / "data") as folder:
        spec = cluster_spec(schedule={"cron": f"0 0 1 {month} ? *"})
        apply_cluster(folder.services, spec, check_credentials=False)
    return tmp_path / "data"


def on(root: Path, line: str) -> CliResult:
    return holdfast(*line.split(), "--data", str(root))


def store_webhook(root: Path, webhook: Webhook) -> None:
    assert webhook.ca
    secret = {"url": webhook.url.get_secret_value(), "ca": webhook.ca.get_secret_value()}
    (root / WEBHOOK).write_text(json.dumps(secret))


def folder_problems(root: Path) -> dict[str, str]:
    return {each["code"]: each["level"] for each in on(root, "status -o json").value["findings"]}


@pytest.fixture(params=["missing", "empty", "opened in Finder"])
def unmounted(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[Path]:
    """Fails the test if anything is stored there."""
    folder = tmp_path / "mount" / "data"
    (folder.parent if request.param == "missing" else folder).mkdir(parents=True)
    if request.param == "opened in Finder":
        (folder / ".DS_Store").touch()
    before = set(folder.parent.rglob("*"))
    yield folder
    assert set(folder.parent.rglob("*")) == before


@pytest.mark.parametrize("line", ["status", "freshness", "scheduler --once", "backup signing-key"])
def test_without_its_folder_a_command_that_vouches_for_it_fails(unmounted: Path, line: str) -> None:
    result = on(unmounted, f"{line} -o json")
    assert (result.code, "is missing or empty" in result.error["message"]) == (1, True)


def test_status_fails_on_the_folder_that_a_failed_command_has_left_on_a_mount_point(tmp_path: Path) -> None:
    assert on(tmp_path, f"cluster init prod-1 --ssh n1 -F {tmp_path}/absent").code != 0
    assert on(tmp_path, "status").code == 1


def test_without_its_folder_a_list_is_empty_and_warns(unmounted: Path) -> None:
    result = on(unmounted, "cluster list -o json")
    assert (result.code, result.value["clusters"], "is missing or empty" in result.stderr) == (0, [], True)


@pytest.mark.parametrize("interval", [5, 60])
def test_status_fails_once_cron_has_missed_three_of_its_rounds(root: Path, clock: Clock, interval: int) -> None:
    for _ in range(4):
        clock.advance(interval)
        on(root, "scheduler --once")
    clock.advance(2.5 * interval)
    assert folder_problems(root) == {}
    clock.advance(interval)
    assert folder_problems(root) == {"scheduler_stopped": "refuse"}
    on(root, "scheduler --once")
    assert folder_problems(root) == {}


def test_a_scheduler_that_was_only_typed_is_not_missed(root: Path, clock: Clock) -> None:
    for _ in range(2):
        on(root, "scheduler --once")
        clock.advance(20)
    assert folder_problems(root) == {"scheduler_stopped": "warn"}


def test_an_updated_scheduler_starts_nothing_more(root: Path, clock: Clock, monkeypatch: pytest.MonkeyPatch) -> None:
    lines: list[str] = []
    with data_folder(root) as folder:
        running = Scheduler(folder, lines.append)
        running.run_forever(lambda _: monkeypatch.setattr(scheduler, "installed_stamp", lambda: None))
    assert "was updated" in lines[-1]
    clock.advance(5)  # and it does not come back
    assert folder_problems(root) == {"scheduler_stopped": "refuse"}


def test_a_made_up_backup_that_fails_is_tried_four_times(root: Path, clock: Clock) -> None:
    clock.advance(366 * 24 * 60)
    lines: list[str] = []
    with data_folder(root) as folder:
        running = Scheduler(folder, lines.append)
        started = []
        for minutes in (0, 4, 1, 14, 1, 40, 40):
            clock.advance(minutes)
            running.run_once(time.sleep)
            started.append(sum("started, due since" in each for each in lines))
    assert started == [1, 1, 2, 2, 3, 4, 4]


@pytest.mark.parametrize(("late", "total", "is_behind"), [(3, 5, True), (2, 2, False), (4, 8, False)])
def test_status_fails_while_most_captures_are_late(
    root: Path, clock: Clock, late: int, total: int, is_behind: bool
) -> None:
    on(root, "scheduler --once")
    with data_folder(root) as folder:
        pace = CapturePace(folder.database)
        for number in reversed(range(total)):
            pace.record(f"cluster-{number}", clock.now, is_late=number < late)
    assert folder_problems(root) == ({"log_lagging": "refuse"} if is_behind else {})
    clock.advance(11)
    assert "log_lagging" not in folder_problems(root)


def test_dropped_notifications_fail_status_until_the_file_is_corrected(root: Path) -> None:
    (root / WEBHOOK).write_text('{"ulr": "https://hooks.example/backups"}')
    on(root, "backup run prod-1 -o json")
    on(root, "scheduler --once")
    assert folder_problems(root) == {"notifications_failing": "refuse"}
    os.utime(root / WEBHOOK)
    assert folder_problems(root) == {}


def test_an_unavailable_receiver_fails_status_after_an_hour_and_heals(root: Path, clock: Clock) -> None:
    def retry() -> dict[str, str]:
        with data_folder(root) as folder:
            folder.database.change("UPDATE outbox SET due_at = 0")
        on(root, "scheduler --once")
        return folder_problems(root)

    with receiver() as hook:
        store_webhook(root, hook.webhook())
        hook.statuses += [503, 503]
        on(root, "backup run prod-1 -o json")
        assert retry() == {"notifications_failing": "warn"}
        clock.advance(61)
        assert retry() == {"notifications_failing": "refuse"}
        assert retry() == {}


def test_a_late_backup_reaches_the_webhook_within_15_minutes(root: Path, clock: Clock) -> None:
    """The backup of 02:20 fails for lack of its secret, which is the first report. From 03:20, it is late too."""
    clock.now = (clock.now + timedelta(days=1)).replace(hour=2, minute=10)
    with data_folder(root) as folder:
        spec = cluster_spec(schedule={"cron": "20 2 * * *", "flexible_minutes": 0})
        apply_cluster(folder.services, spec, check_credentials=False)

    with receiver() as hook:
        store_webhook(root, hook.webhook())

        def reports_after(minutes: int) -> int:
            clock.advance(minutes)
            on(root, "scheduler --once")
            messages = (json.loads(body) for _, _, body in hook.requests)
            return sum(each["kind"] == "freshness" and "no verified backup" in each["text"] for each in messages)

        assert [reports_after(minutes) for minutes in (54, 15, 15)] == [1, 1, 2]


def test_a_single_run_says_what_it_is_waiting_for(root: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(scheduler, "_QUIET_WAIT_S", 0.05)
    announced = threading.Event()

    def log(line: str) -> None:
        if line == "waiting for holdfast-notify/webhook":
            announced.set()

    with receiver() as hook:
        hook.silent = announced
        store_webhook(root, hook.webhook())
        on(root, "backup run prod-1")
        with data_folder(root) as folder:
            Scheduler(folder, log).run_once(time.sleep)
        assert announced.is_set()


def test_the_metrics_name_each_problem(root: Path) -> None:
    on(root, "backup run prod-1 -o json")
    result = on(root, "status -o prometheus")
    samples = [each for family in text_string_to_metric_families(result.stdout) for each in family.samples]
    problems = {(each.labels["cluster_id"], each.labels["code"]) for each in samples if each.name == "holdfast_problem"}
    assert problems >= {("", "scheduler_stopped"), ("prod-1", "backup_failed")}
    assert "holdfast_last_backup_timestamp_seconds" not in {each.name for each in samples}
    assert (result.code, on(root, "cluster list -o prometheus").code) == (1, 2)


def test_only_old_runs_of_removed_backups_lose_their_plans(root: Path, clock: Clock) -> None:
    def store_run(days: int, job: str = "backup", *, is_kept: bool = False) -> Path:
        at = clock.now - timedelta(days=days)
        run = run_id("prod-1", backup := backup_id(at, "recurring", job))
        times = {"started_at": at, "finished_at": at}
        outcome = {"run_id": run, "job": job, "cluster_id": "prod-1", "status": "succeeded", "phase": "Finished"}
        report = Outcome.model_validate(outcome | times | {"backup_id": backup}).model_dump_json().encode()
        with data_folder(root) as folder:
            for name in ("plan.json", "report.json"):
                folder.services.writer.put(run_key("prod-1", run, name), report)
            if is_kept:
                folder.services.writer.put(backup_key("prod-1", backup, SNAPSHOT), b"data")
        return root / "snapshots" / run_key("prod-1", run, "")

    runs = [store_run(401), store_run(399), store_run(402, is_kept=True), store_run(403, "restore")]
    on(root, "scheduler --once")
    assert [(each / "plan.json").exists() for each in runs] == [False, True, True, True]
    assert all((each / "report.json").exists() for each in runs)


def test_a_run_whose_failure_was_shown_is_not_waited_for(root: Path) -> None:
    result = holdfast("backup", "run", "prod-1", "--wait", "--data", str(root), while_waiting=repeat(lambda: None))
    assert (result.code, "waiting for prod-1" in result.stderr) == (1, False)


def test_a_copy_of_a_live_folder_leaves_its_temporary_files_alone(tmp_path: Path) -> None:
    live = Processes(tmp_path / "live")
    work_dir = live.work_dir()
    shutil.copytree(tmp_path / "live", tmp_path / "copy")
    Processes(tmp_path / "copy").remove_dead()
    assert work_dir.exists()
    live.close()
    assert not work_dir.exists()


def test_the_last_cluster_file_survives_a_lost_state_after_a_wrong_clock(root: Path, clock: Clock) -> None:
    for minutes, schedule in ((10**6, {"cron": "0 4 * * *"}), (-(10**6), {"cron": "0 2 * * *", "flexible_minutes": 0})):
        clock.advance(minutes)
        with data_folder(root) as folder:
            apply_cluster(folder.services, cluster_spec(schedule=schedule), check_credentials=False, replace=True)
    assert "updating" not in on(root, "cluster list").stderr
    shutil.rmtree(root / "state")
    with data_folder(root) as folder:
        kept = folder.services.clusters.get("prod-1").schedule
    assert (kept and (kept.cron, kept.flexible_minutes)) == ("0 2 * * *", 0)
