"""`holdfast status`: all clusters in one table, problems first, and an exit code for scripts."""

import os
import subprocess
import sys
from datetime import UTC, datetime, timedelta
from typing import Any

import pytest

from builders import changes
from builders.backup_store import BackupStore, backup_store
from builders.command_line import holdfast
from builders.messages import inline, mentions
from builders.runs import failed, run_record, succeeded
from builders.services import MemoryServices
from builders.specs import cluster_spec
from doubles.storage_faults import Fault, FaultyBucket, access_denied
from holdfast.models.run import ErrorInfo

NOW = datetime(2026, 11, 21, 12, 0, tzinfo=UTC)
DAILY = {"cron": "0 3 * * *", "flexible_minutes": 0}
BACKUP_RUN = "prod-1-20261121T115900Z-r-1a2b3c"


def site(*clusters: str) -> BackupStore:
    """Return services with clusters that were backed up last night."""
    made = backup_store(*(cluster_spec(name, schedule=DAILY) for name in clusters))
    for name in clusters:
        made.put(name, NOW.replace(hour=3))
    made.services.clock.now = NOW
    return made


def at_work(services: MemoryServices) -> None:
    services.runs.open(run_record(BACKUP_RUN, started_at=NOW - timedelta(minutes=1)))
    services.executions.start(BACKUP_RUN, "{}")


def test_healthy_fleet_exits_with_0_and_shows_the_next_backup() -> None:
    result = holdfast("status", services=site("prod-1", "prod-2").services)
    headline, _, header, first, second, _, note = result.stdout.splitlines()
    assert note.startswith("Database only: 2 clusters")
    assert headline == "2 clusters: all backups are fresh"
    assert header.split("  ")[0] == "CLUSTER"
    shown = "kubeadm 9 h 00 min ago within 25 h 00 min fresh 2026-11-22 03:00Z - -"
    assert (" ".join(first.split()), " ".join(second.split())) == (f"prod-1 {shown}", f"prod-2 {shown}")
    assert result.code == 0


def test_problems_are_listed_first_by_severity() -> None:
    made = backup_store(*(cluster_spec(name, schedule=DAILY) for name in ("ok", "late", "later", "without")))
    for name, days in (("later", 9), ("late", 3), ("ok", 0)):
        made.put(name, NOW.replace(hour=3) - timedelta(days=days))
    made.services.clock.now = NOW
    result = holdfast("status", "-o", "json", services=made.services)
    assert [each["cluster_id"] for each in result.value["clusters"]] == ["without", "later", "late", "ok"]
    assert result.code == 1


def test_unfinished_restore_ranks_worst_and_shows_the_next_command() -> None:
    services = site("prod-0", "prod-1").services
    changes.begin(services)
    changes.record_approval(services)
    for step in ("stop-api", "fetch"):
        changes.record_step(services, step)
    changes.end(services, code="restore_disk_short", phase="Restore")
    result = holdfast("status", services=services)
    assert result.stdout.startswith("2 clusters: 1 needs attention\n")
    assert result.stdout.splitlines()[2].startswith("prod-1:")
    assert f"prod-1: the restore {changes.RUN} ended" in result.stdout
    assert f"holdfast restore abort {changes.RUN}" in result.stdout
    assert result.code == 1


def etcd_is_gone(services: MemoryServices) -> None:
    """The last backup and the last restore failed, both because no node was reachable."""
    backup: dict[str, Any] = {"cluster_id": "prod-1", "backup_id": None, "started_at": NOW - timedelta(minutes=20)}
    error = ErrorInfo(code="no_node_answers", family="permanent", message="etcd runs on no node", hint="Restore it.")
    services.runs.open(run_record(BACKUP_RUN, **backup))
    services.runs.close(failed(run_id=BACKUP_RUN, **backup, finished_at=NOW - timedelta(minutes=19), error=error))
    changes.begin(services)
    changes.end(services, code="no_node_answers", phase="Started")


def test_failed_backup_and_restore_are_reported_even_if_the_backup_is_fresh() -> None:
    services = site("prod-0", "prod-1").services
    etcd_is_gone(services)
    result = holdfast("status", services=services)
    assert result.code == 1
    assert result.stdout.startswith("2 clusters: 1 needs attention\n")
    assert result.stdout.splitlines()[2].startswith("prod-1:")
    assert mentions(
        result.stdout, "prod-1:", "backup failed", "2026-11-21 11:41:00Z", "etcd runs on no node [no_node_answers]"
    )
    assert mentions(result.stdout, "prod-1:", "restore failed", "2026-11-20 12:01:01Z", "it broke [no_node_answers]")
    assert "hint: Restore it." in result.stdout


def test_failure_is_cleared_by_a_later_success() -> None:
    made = site("prod-1")
    services = made.services
    etcd_is_gone(services)
    later = f"prod-1-{made.put('prod-1', NOW - timedelta(minutes=5), stored_at=NOW)}"
    ids: dict[str, Any] = {"backup_id": later.removeprefix("prod-1-"), "started_at": NOW - timedelta(minutes=5)}
    services.runs.open(run_record(later, **ids))
    services.runs.close(succeeded(later, **ids, finished_at=NOW - timedelta(minutes=4)))
    assert holdfast("status", services=services).code == 0


def test_clusters_without_a_schedule_do_not_count_as_fresh() -> None:
    made = backup_store(cluster_spec("prod-1", schedule=DAILY), cluster_spec("lab-1", schedule=None))
    made.put("prod-1", NOW.replace(hour=3))
    made.services.clock.now = NOW
    first = holdfast("status", services=made.services).stdout.splitlines()[0]
    assert mentions(first, "2 clusters", "all scheduled", "fresh", "no schedule", "lab-1")
    assert "prod-1" not in first


def test_restore_waiting_for_approval_counts_as_running() -> None:
    services = site("prod-1").services
    changes.begin(services)
    changes.wait_for_approval(services)
    result = holdfast("status", "prod-1", services=services)
    assert f"holdfast restore approve {changes.RUN}" in result.stdout
    assert f"holdfast restore approve {changes.RUN}" in result.stdout
    assert result.code == 0


def test_backup_counts_as_running_until_it_ends_or_its_execution_dies() -> None:
    services = site("prod-1").services
    at_work(services)

    def now() -> list[str]:
        (cluster,) = holdfast("status", "-o", "json", services=services).value["clusters"]
        return [run["run_id"] for run in cluster["runs"]]

    assert now() == [BACKUP_RUN]
    services.executions.stop(BACKUP_RUN, "somebody in the console")
    assert now() == []
    services.runs.close(succeeded(BACKUP_RUN))
    assert now() == []


@pytest.mark.parametrize(
    ("schedule", "shown"),
    [
        ({"rate": "6 hours"}, (None, 21_600)),
        ({"cron": "30 4 * * *", "timezone": "Europe/Berlin"}, ("2026-11-22T03:30:00Z", None)),
        (DAILY | {"paused": True}, (None, None)),
        (None, (None, None)),
    ],
)
def test_next_backup_is_shown(schedule: dict[str, str] | None, shown: tuple[str | None, int | None]) -> None:
    made = backup_store(cluster_spec("prod-1", schedule=schedule))
    made.services.clock.now = NOW
    (cluster,) = holdfast("status", "-o", "json", services=made.services).value["clusters"]
    assert (cluster["next_at"], cluster["every_s"]) == shown


def test_denied_bucket_is_a_problem_of_that_cluster_and_hides_no_run() -> None:
    services = site("prod-1").services
    at_work(services)
    services.store = FaultyBucket(services.bucket, [Fault("list", access_denied, times=99)])
    result = holdfast("status", "-o", "json", services=services)
    (cluster,) = result.value["clusters"]
    assert (result.code, cluster["state"], cluster["runs"][0]["run_id"]) == (1, "unknown", BACKUP_RUN)


def test_unknown_cluster_and_empty_registry_are_reported() -> None:
    unknown = holdfast("status", "prod-9", "-o", "json", services=site("prod-1").services)
    assert (unknown.code, unknown.error["code"]) == (1, "cluster_unknown")
    nothing = holdfast("status", services=backup_store().services)
    assert nothing.code == 0
    (line,) = inline(nothing.stdout).splitlines()
    assert mentions(line, "no cluster", "holdfast cluster init")


def test_status_loads_neither_boto3_nor_the_code_for_restores_and_verification() -> None:
    script = """
import sys
import holdfast.cli.connection, holdfast.cli.overview.status, holdfast.fleet.status.status
from holdfast.runtime.settings import Settings
from holdfast.runtime.wiring.services import AwsServices
from holdfast.runtime.wiring.session import BotocoreSession
services = AwsServices(Settings(table="t", snapshots_bucket="b"), BotocoreSession(region="eu-west-1"))
services.clusters, services.reader, services.audit_trail  # creates the DynamoDB and S3 clients
print(*sys.modules)
"""
    environment = os.environ | {"AWS_ACCESS_KEY_ID": "test", "AWS_SECRET_ACCESS_KEY": "test"}
    done = subprocess.run([sys.executable, "-c", script], env=environment, capture_output=True, text=True, check=True)
    loaded = set(done.stdout.split())
    assert "botocore.client" in loaded
    assert not loaded & {"boto3", "s3transfer", "cryptography", "grpc", "nacl", "yaml", "zstandard"}
    assert not loaded & {"holdfast.distributions", "holdfast.restore"}
    assert {name.split(".")[2] for name in loaded if name.startswith("holdfast.backup.")} <= {"rules"}


def test_no_backup_is_called_fresh_if_every_schedule_is_paused() -> None:
    services = backup_store(cluster_spec("prod-1", schedule=DAILY | {"paused": True})).services
    assert holdfast("status", services=services).stdout.splitlines()[0] == "1 cluster: no schedule runs for prod-1"
