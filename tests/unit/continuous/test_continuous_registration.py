"""`continuous:` in a cluster file: how it is written, what is refused, its schedule and its cost."""

from pathlib import Path
from typing import Any
from unittest.mock import Mock

import pytest

from builders.captured_cluster import HOUR, captured_cluster
from builders.command_line import holdfast
from builders.machine import BackupMachine
from builders.services import services_with
from builders.specs import cluster_spec
from holdfast.catalogue.catalog import load_manifest
from holdfast.cli.files.spec_file import load_cluster_spec
from holdfast.common.naming import MANIFEST, backup_key
from holdfast.continuous.capture import capture_once
from holdfast.continuous.rollup import roll_up
from holdfast.continuous.rules.cost import continuous_usage, expected_usage, monthly_dollars
from holdfast.errors import InvalidInputError, PermanentError, RefusedError
from holdfast.fleet.registry.clusters import apply_cluster, remove_cluster
from holdfast.models.continuous import CaptureRoute
from holdfast.models.continuous_spec import ContinuousSpec
from holdfast.models.database import SqliteDatabase

ETCD = "{kind: etcd, endpoints: ['https://192.0.2.1:2379'], credentials: holdfast/prod-1/etcd}"
SSM = "{kind: ssm, nodes: [{name: n1, instance: i-0123456789abcdef0}]}"


def cluster_file(folder: Path, rest: str, transport: str = ETCD, driver: str = "kubeadm") -> Path:
    path = folder / "cluster.yaml"
    path.write_text(f"id: prod-1\ndriver: {driver}\ntransport: {transport}\n{rest}\n")
    return path


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        *((on, ("1m", "7d")) for on in ("true", "True", "on", "yes", "'true'", "enabled", "{}", "{enabled: true}")),
        *((off, None) for off in ("false", "off", "No", "disabled", "{enabled: false, every: 10s}")),
        ("30s", ("30s", "7d")),
        ("{every: 10 Seconds, keep: 2 weeks}", ("10s", "2w")),
        ("{every: 1m0s, keep: 168h0m0s}", ("1m", "7d")),
        ("{every: 2 min, keep: 1 day 12 hrs}", ("2m", "36h")),
    ],
)
def test_section_is_read_as_people_write_it(tmp_path: Path, text: str, expected: Any) -> None:
    continuous = load_cluster_spec(cluster_file(tmp_path, f"continuous: {text}")).continuous
    assert (continuous and (continuous.every, continuous.keep)) == expected


@pytest.mark.parametrize(
    ("rest", "transport", "driver", "message"),
    [
        ("continuous: maybe", ETCD, "kubeadm", "write true, false"),
        ("continuous: {keep: 7}", ETCD, "kubeadm", "between 1 hour and 366 days"),
        ("continuous: {every: 10.5s}", ETCD, "kubeadm", "whole number of seconds"),
        ("continuous: {keep: 1 month}", ETCD, "kubeadm", "is not a duration"),
        ("continuous: {every: 5m}", ETCD, "kubeadm", "between 10 and 60 seconds"),
        ("continuous: {evry: 10s}", ETCD, "kubeadm", "every"),
        ("continuous: 10s", SSM, "kubeadm", "at least 1m"),
        ("continuous: true\ngkectl: {kubeconfig: /k}", SSM, "gke-onprem-advanced", "add capture_transport"),
        (f"capture_transport: {ETCD}", SSM, "kubeadm", "capture_transport requires"),
        (f"continuous: true\ncapture_transport: {SSM}", SSM, "kubeadm", "of kind etcd"),
    ],
)
def test_what_cannot_work_is_refused(tmp_path: Path, rest: str, transport: str, driver: str, message: str) -> None:
    with pytest.raises(InvalidInputError, match=message):
        load_cluster_spec(cluster_file(tmp_path, rest, transport, driver))


def test_capture_transport_is_used_instead_of_the_nodes(tmp_path: Path) -> None:
    services = services_with()
    spec = load_cluster_spec(cluster_file(tmp_path, f"continuous: 10s\ncapture_transport: {ETCD}", SSM))
    apply_cluster(services, spec, replace=True)
    assert capture_once(services, "prod-1").route == CaptureRoute(member=services.member.endpoints[0])


def test_schedule_follows_the_file() -> None:
    services = services_with()
    seen = []
    for continuous in (True, "10s", {"every": "2m", "paused": True}, False, True):
        apply_cluster(services, cluster_spec(continuous=continuous))
        schedule = services.schedules.get("prod-1", "capture")
        seen.append(schedule and (schedule.expression, schedule.enabled))
    each_minute = ("rate(1 minute)", True)
    assert seen == [each_minute, each_minute, ("rate(2 minutes)", False), None, each_minute]
    remove_cluster(services, "prod-1")
    assert services.schedules.get("prod-1", "capture") is None


def test_failed_apply_leaves_no_capture_behind() -> None:
    services = services_with()
    services.schedules.fail("apply", PermanentError("schedule_refused", "the stack has no function capture"))
    with pytest.raises(PermanentError, match="schedule_refused"):
        apply_cluster(services, cluster_spec(continuous=True))
    assert (services.clusters.get("prod-1").continuous, services.schedules.get("prod-1", "capture")) == (None, None)


def test_the_cost_includes_the_reads_of_each_roll_up() -> None:
    cluster = captured_cluster()
    for _ in range(4):
        cluster.hours(6)
        cluster.proved_backup()
    cluster.hours(1)
    cluster.poll(HOUR)
    reader = Mock(wraps=cluster.services.bucket)
    cluster.services.bucket = reader
    roll_up(cluster.services, "prod-1")
    hourly = expected_usage(ContinuousSpec(every="1m", keep="1d")).s3_reads / (30 * 24) - 2 * 59  # one segment, not 60
    assert reader.read.call_count + reader.head.call_count == pytest.approx(hourly, abs=3)


def test_apply_states_the_cost(tmp_path: Path) -> None:
    dollars = monthly_dollars(continuous_usage(cluster_spec(continuous=True)))
    assert 0.5 < dollars <= 1.10
    assert dollars < monthly_dollars(expected_usage(ContinuousSpec(), secret_misses=1))
    result = holdfast(
        "cluster", "apply", "--replace", "-f", str(cluster_file(tmp_path, "continuous: on")), services=services_with()
    )
    assert f"continuous backup: every 1m, kept for 7d; about ${dollars:.2f} a month" in result.stdout
    paused = cluster_file(tmp_path, "continuous: {paused: true}")
    result = holdfast("cluster", "apply", "--replace", "-f", str(paused), services=services_with())
    assert "a month once it resumes" in result.stdout


def test_cluster_whose_backup_is_of_sqlite_is_refused() -> None:
    services = services_with()
    backup = BackupMachine(services).execute("prod-1", services.clock()).backup_id
    assert backup
    manifest, _ = load_manifest(services.reader, "prod-1", backup)
    snapshot = manifest.snapshot.model_copy(update={"sqlite": SqliteDatabase(revision=9, compact_revision=0)})
    of_sqlite = manifest.model_copy(update={"snapshot": snapshot})
    services.bucket.put(backup_key("prod-1", backup, MANIFEST), of_sqlite.model_dump_json().encode())
    with pytest.raises(RefusedError, match="continuous_needs_etcd"):
        apply_cluster(services, cluster_spec(continuous=True))
