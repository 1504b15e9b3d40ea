"""Commands on a data folder, with a cluster that cannot be backed up because its secret is missing."""

import json
import os
import shutil
import time
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest
import yaml

from builders.command_line import CliResult, holdfast
from builders.data_folders import data_folder
from builders.history import entry
from builders.specs import cluster_spec
from builders.stored_history import write_backups
from builders.webhook_receiver import receiver
from holdfast.common.naming import SNAPSHOT, backup_key
from holdfast.errors import TransientError
from holdfast.fleet.registry.clusters import apply_cluster
from holdfast.runs.audit.recording import record_configuration
from holdfast.runtime.workstation.data_files import DataFiles

HOURLY = {"rate": "1 hour"}


@pytest.fixture
def root(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path / "config"))
    for name in [each for each in os.environ if each.startswith("AWS_") and "METADATA" not in each]:
        monkeypatch.delenv(name)
    with data_folder(tmp_path / "data") as folder:
        apply_cluster(folder.services, cluster_spec(schedule=HOURLY), check_credentials=False)
    return tmp_path / "data"


def on(root: Path, line: str) -> CliResult:
    return holdfast(*line.split(), "--data", str(root))


def clusters(result: CliResult) -> list[str]:
    return [each["id"] for each in result.value["clusters"]]


def test_a_new_folder_is_private_whatever_the_umask(tmp_path: Path) -> None:
    (file := tmp_path / "c.yaml").write_text(cluster_spec().model_dump_json(exclude_defaults=True))
    former = os.umask(0)
    try:
        result = holdfast("cluster", "apply", "-f", str(file), "--data", str(tmp_path / "new"))
    finally:
        os.umask(former)
    assert "is a new data folder" in result.stderr
    assert [each for each in (tmp_path / "new", *tmp_path.glob("new/**/*")) if each.stat().st_mode & 0o077] == []


def test_concurrent_first_commands_agree_on_one_signing_key(tmp_path: Path) -> None:
    def public_key(_: int) -> bytes:
        with data_folder(tmp_path / "a/b") as folder:
            assert folder.services.signing.key
            return folder.services.signing.key.public_key()

    with ThreadPoolExecutor(6) as pool:
        assert len(set(pool.map(public_key, range(6)))) == 1


@pytest.mark.parametrize(
    ("name", "code"),
    [
        ("thesis.tex", "directory_not_empty"),
        ("state/terraform.tfstate", "directory_not_empty"),
        ("signing-key.pem", "signing_key_unusable"),
    ],
)
def test_a_folder_with_other_files_is_left_alone(tmp_path: Path, name: str, code: str) -> None:
    (tmp_path / name).parent.mkdir(exist_ok=True)
    (tmp_path / name).touch()
    tmp_path.chmod(0o755)
    before = set(tmp_path.rglob("*"))
    assert on(tmp_path, "status -o json").error["code"] == code
    assert (set(tmp_path.rglob("*")), tmp_path.stat().st_mode & 0o777) == (before, 0o755)


def test_an_older_backup_that_was_cut_short_is_listed_as_damaged(root: Path) -> None:
    entries = [entry(datetime.now(UTC) - timedelta(days=days), cluster="prod-1") for days in (1, 2, 3)]
    with data_folder(root) as folder:
        write_backups(folder.services.writer, folder.services.writer, entries)
    (root / "snapshots" / backup_key("prod-1", entries[2].backup_id, SNAPSHOT)).write_bytes(b"")
    listed = on(root, "backup list prod-1 -o json").value["backups"]
    assert [each["state"] for each in listed] == ["verified", "verified", "damaged"]


@pytest.mark.parametrize("command", ["report --html", "evidence --from 2026-01 --to 2026-01 --json"])
def test_a_report_replaces_an_earlier_one_but_never_a_private_key(root: Path, command: str) -> None:
    key = (root / "signing-key.pem").read_bytes()
    assert on(root, f"{command} {root}/signing-key.pem -o json").error["code"] == "file_exists"
    assert (root / "signing-key.pem").read_bytes() == key
    (report := root.parent / "report").write_text("earlier")
    on(root, f"{command} {report}")
    assert report.read_text().startswith(("<", "{"))


def test_an_unknown_home_folder_is_named() -> None:
    assert on(Path("~no-such-user/data"), "status -o json").error["code"] == "file_failed"


def test_a_person_is_told_that_printed_commands_lack_the_folder(root: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    def note() -> str:
        return holdfast("cluster", "list", "--data", str(root), on_prompt=str).stderr

    assert f"export HOLDFAST_DATA={root}" in note()
    monkeypatch.setenv("HOLDFAST_DATA", f"{root}/")
    assert note() == ""


def test_a_person_sees_the_outcome_without_wait(root: Path) -> None:
    result = holdfast("backup", "run", "prod-1", "--data", str(root), while_waiting=[lambda: time.sleep(0.1)] * 300)
    assert (result.code, result.stderr.count("secret_not_found"), "failed in" in result.stdout) == (1, 1, True)


def test_a_command_and_an_embedded_stack_exclude_each_other(root: Path) -> None:
    with data_folder(root), pytest.raises(BlockingIOError):
        DataFiles(root).claim()
    claim = DataFiles(root).claim()
    try:
        assert on(root, "status -o json").error["code"] == "stack_busy"
    finally:
        os.close(claim)


def test_the_variable_and_a_context_select_the_folder(root: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    assert on(root, "context add home").code == holdfast("context", "use", "home").code == 0
    assert clusters(holdfast("cluster", "list", "-o", "json")) == ["prod-1"]
    assert str(root) in holdfast("context", "list", columns=300).stdout
    monkeypatch.setenv("HOLDFAST_DATA", str(root.with_name("other")))
    assert clusters(holdfast("cluster", "list", "-o", "json")) == []
    assert clusters(holdfast("cluster", "list", "-o", "json", "--context", "home")) == ["prod-1"]
    with pytest.MonkeyPatch.context() as both:
        both.setenv("HOLDFAST_STACK", "prod")
        assert holdfast("status", "-o", "json").error["code"] == "context_contradicted"
    assert on(root, "status --stack prod -o json").error["code"] == "context_contradicted"


@pytest.mark.parametrize("line", ["deploy", "outputs", "doctor", "access show", "access apply -f access.yaml"])
def test_what_needs_aws_is_refused(root: Path, line: str) -> None:
    result = on(root, f"{line} -o json")
    assert (result.code, result.error["code"]) == (3, "needs_aws")


def test_ssm_and_four_eyes_are_refused(root: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    transport = {"kind": "ssm", "nodes": [{"name": "n1", "instance": "i-0123456789abcdef0"}]}
    (file := root.with_name("c.yaml")).write_text(
        yaml.safe_dump({"id": "c", "driver": "kubeadm", "transport": transport})
    )
    assert on(root, f"cluster apply -f {file} -o json").error["code"] == "needs_aws"
    monkeypatch.setenv("HOLDFAST_FOUR_EYES", "yes")
    assert on(root, "status -o json").error["code"] == "needs_aws"


@pytest.mark.parametrize("line", ["backup run prod-1", "backup all"])
def test_a_command_without_wait_finishes_its_run_and_reports_the_failure(root: Path, line: str) -> None:
    result = on(root, f"{line} -o json")
    assert (result.code, result.error["code"], len(result.value)) == (1, "secret_not_found", 1)
    assert f"{root}/credentials/holdfast%2Fprod-1%2Fetcd" in result.error["hint"]
    assert [each["status"] for each in on(root, "run list prod-1 -o json").value["runs"]] == ["failed"]


def test_a_lost_sqlite_file_is_rebuilt_with_its_schedules_but_without_removed_clusters(root: Path) -> None:
    with data_folder(root) as folder:
        apply_cluster(folder.services, cluster_spec("old"), check_credentials=False)
    assert on(root, "cluster remove old").code == 0
    shutil.rmtree(root / "state")
    assert clusters(on(root, "cluster list -o json")) == ["prod-1"]
    with data_folder(root) as folder:
        assert [each.request.expression for each in folder.services.schedules.enabled()] == ["rate(1 hour)"]


def test_a_damaged_sqlite_file_is_named_with_the_way_out(root: Path) -> None:
    (root / "state/holdfast.db").write_bytes(b"x" * 8192)
    error = on(root, "status -o json").error
    source, target = error["hint"].split()[-2:]
    Path(source).rename(target)
    assert (error["code"], clusters(on(root, "cluster list -o json"))) == ("state_refused", ["prod-1"])


def test_what_an_embedded_stack_has_recorded_meanwhile_is_taken_over(root: Path) -> None:
    with data_folder(root) as folder:  # a stack writes only the audit trail
        apply_cluster(folder.services, cluster_spec("old"), check_credentials=False)
        record_configuration(folder.services, "old", None)
        record_configuration(folder.services, "new", cluster_spec("new", schedule=None))
        record_configuration(folder.services, "prod-1", cluster_spec(schedule={"rate": "2 hours"}))
    with data_folder(root) as folder:
        assert [each.id for each in folder.services.clusters.list()] == ["new", "prod-1"]
        assert [each.request.expression for each in folder.services.schedules.enabled()] == ["rate(2 hours)"]


def test_the_scheduler_runs_what_is_due_once_and_status_notices(root: Path) -> None:
    assert "nothing has run the schedules yet" in on(root, "status").stdout
    first, second = on(root, "scheduler --once"), on(root, "scheduler --once -o json")
    assert (first.code, "error[secret_not_found]" in first.stderr, second.value) == (1, True, {"failures": 0})
    assert [each["kind"] for each in on(root, "run list prod-1 -o json").value["runs"]] == ["recurring"]
    assert on(root, "status -o json").value["scheduler"]["missing"] is False


@pytest.mark.parametrize("is_overtaken", [False, True])
def test_a_late_backup_is_named_after_its_due_time_unless_another_run_came_between(
    root: Path, is_overtaken: bool
) -> None:
    with data_folder(root) as folder:
        (schedule,) = folder.services.schedules.enabled()
        due = folder.services.clock() - timedelta(minutes=3)
        folder.services.schedules.move(schedule.request, None, due - timedelta(hours=1))
    if is_overtaken:
        on(root, "backup run prod-1")
    on(root, "scheduler --once")
    runs = on(root, "run list prod-1 -o json").value["runs"]
    (scheduled,) = (each["run_id"] for each in runs if each["kind"] == "recurring")
    assert (len(runs), f"{due:%Y%m%dT%H%M%S}" in scheduled) == (1 + is_overtaken, not is_overtaken)


def test_the_scheduler_does_not_create_a_folder(tmp_path: Path) -> None:
    assert on(tmp_path / "unmounted", "scheduler --once -o json").error["code"] == "file_failed"
    assert not (tmp_path / "unmounted").exists()


def test_a_message_waits_in_the_folder_until_the_webhook_takes_it(root: Path) -> None:
    with receiver() as hook:
        webhook = hook.webhook()
        assert webhook.ca
        secret = {"url": webhook.url.get_secret_value(), "ca": webhook.ca.get_secret_value()}
        (root / "credentials/holdfast-notify%2Fwebhook").write_text(json.dumps(secret))
        hook.statuses.append(503)
        assert "webhook_unavailable" in on(root, "scheduler --once").stderr
        with data_folder(root) as folder:
            folder.database.change("UPDATE outbox SET due_at = 0")  # a minute passes
        assert on(root, "scheduler --once").code == 0
        refused, delivered, *_ = (body for _, _, body in hook.requests)
    assert (refused, json.loads(delivered)["outcome"]["error"]["code"]) == (delivered, "secret_not_found")
    with data_folder(root) as folder:
        assert folder.services.notifier.is_empty()


def test_a_function_that_overruns_its_timeout_fails(root: Path) -> None:
    with data_folder(root) as folder:
        folder.functions.call("check_freshness", {"check": "freshness"}, 60)
        with folder.database.transaction(), pytest.raises(TransientError, match="timed out"):
            folder.functions.call("check_freshness", {"check": "freshness"}, 0.05)
