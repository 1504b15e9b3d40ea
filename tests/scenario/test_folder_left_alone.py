"""A data folder that nobody looks after, with a test node, a real MinIO and promtool."""

import json
import os
import shutil
import subprocess
from collections.abc import Iterator
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from itertools import repeat
from pathlib import Path
from time import sleep

import pytest

from builders.alert_rules import PROMTOOL, firing, firing_for, needs_promtool
from builders.command_line import CliResult, holdfast
from builders.kubeadm_node import kubeadm_cluster
from builders.minio import minio_site, why_no_minio
from builders.stranger import Stranger
from holdfast_emulator.machines.kubeadm import KubeadmCluster


def run(line: str, data: str = "data") -> CliResult:
    return holdfast(*line.split(), "--data", data, while_waiting=repeat(lambda: sleep(0.3)), columns=200)


def must(line: str, data: str = "data") -> CliResult:
    result = run(line, data)
    assert result.code == 0, result.stdout + result.stderr
    return result


@pytest.fixture
def node(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[KubeadmCluster]:
    """The file `config` in the current folder reaches the node n1."""
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("HOME", str(tmp_path))  # for the recovery key
    monkeypatch.setenv("AWS_CONFIG_FILE", str(tmp_path / "aws"))
    for name in ("AWS_CA_BUNDLE", "REQUESTS_CA_BUNDLE", "AWS_ENDPOINT_URL", "AWS_PROFILE"):
        monkeypatch.delenv(name, raising=False)
    with kubeadm_cluster(tmp_path / "nodes", members=1, api=True) as cluster:
        Stranger(tmp_path, cluster.nodes)
        yield cluster


@dataclass(frozen=True)
class Store:
    recover: str
    fingerprint: str


@pytest.fixture
def store(node: KubeadmCluster, tmp_path: Path) -> Iterator[Store]:
    """The folder `old` has taken a backup into MinIO. The AWS profile `store` has its keys."""
    if reason := why_no_minio():
        pytest.skip(reason)
    with minio_site(tmp_path / "minio") as site:
        must("cluster init prod-1 -F config --ssh n1", "old")
        for bucket, secret in (("snapshots", "holdfast-store"), ("secrets", "holdfast-store-secrets")):
            site.client().create_bucket(Bucket=bucket)
            Path(f"old/credentials/{secret}%2Flab").write_text(site.keys)
        assert site.ca_file
        storage = {"endpoint": site.url, "region": "us-east-1", "ca": site.ca_file.read_text()}
        storage |= {"bucket": "snapshots", "credentials": "holdfast-store/lab"}
        storage |= {"secrets_bucket": "secrets", "secrets_credentials": "holdfast-store-secrets/lab"}
        with Path("prod-1.yaml").open("a") as file:
            file.write(f"storage: {json.dumps(storage)}\n")
        applied = must("cluster apply -f prod-1.yaml", "old").stdout
        fingerprint = must("backup signing-key -o json", "old").value["signing_key"]["sha256"]
        assert "but not the snapshots" in applied
        assert fingerprint in applied
        must("backup run prod-1", "old")
        keys = json.loads(site.keys)
        Path("aws").write_text(
            f"[profile store]\naws_access_key_id={keys['access_key']}\naws_secret_access_key={keys['secret_key']}\n"
            f"ca_bundle={site.ca_file}\n"
        )
        stored = site.client().list_objects_v2(Bucket="snapshots", Prefix="prod-1/recovery/")["Contents"]
        for each in stored:
            body = site.client().get_object(Bucket="snapshots", Key=each["Key"])["Body"].read().decode("latin-1")
            assert keys["secret_key"] not in body
            assert "PRIVATE" not in body
        yield Store(f"recover --from snapshots --from-endpoint {site.url} --from-profile store", fingerprint)


def test_the_store_and_its_keys_are_enough(store: Store) -> None:
    shutil.rmtree("old")
    Path("prod-1.yaml").unlink()
    assert store.fingerprint in must(f"{store.recover} --dry-run").stdout
    assert not Path("data/trusted-keys.pem").exists()
    recovered = must(f"{store.recover} --save-files . --yes").stdout
    assert "holdfast cluster init prod-1 --update --ssh" in recovered
    again = must(f"{store.recover} --yes")
    assert ("nothing to recover" in again.stdout, "updating" in again.stderr) == (True, False)
    must("backup download prod-1 latest files")
    must("cluster init prod-1 --update -F config --ssh n1")
    must("cluster apply -f prod-1.yaml")
    must("backup run prod-1")
    must("status")


def test_a_key_that_is_passed_is_the_only_one_trusted(store: Store) -> None:
    must("cluster init other -F config --ssh n1 --write unused --data third")
    Path("saved.pem").write_text(must("backup signing-key --data third").stdout)
    result = run(f"{store.recover} --trust-key saved.pem --yes")
    assert (result.code, store.fingerprint in result.stdout) == (1, False)
    assert run("backup download prod-1 latest files").code != 0


def test_a_backup_of_an_untrusted_key_is_not_fresh_whatever_was_applied_before(store: Store) -> None:
    must("cluster init prod-1 -F config --ssh n1 --write unused")
    shutil.copytree("old/credentials", "data/credentials", dirs_exist_ok=True)
    must("cluster apply -f prod-1.yaml")
    status = run("status -o json")
    (cluster,) = status.value["clusters"]
    assert (status.code, cluster["state"]) == (1, "unknown")
    first_backup = cluster["backup_id"]
    assert run("backup run prod-1 -o json").error["code"] == "store_owned"
    must(cluster["findings"][0]["hint"].rpartition(": holdfast ")[2] + " --yes")
    must("backup run prod-1")  # which must not hide the old key
    must(f"backup download prod-1 {first_backup} files")


@needs_promtool
@pytest.mark.parametrize(
    ("values", "alert"), [("0+0x60", "HoldfastMetricsStopped"), ("9000+60x60", "HoldfastClockWrong")]
)
def test_a_rule_watches_the_metrics_themselves(values: str, alert: str, tmp_path: Path) -> None:
    assert firing_for({"holdfast_status_timestamp_seconds": values}, tmp_path) == {alert}


@needs_promtool
@pytest.mark.usefixtures("node")
def test_each_fault_fires_a_rule_and_ordinary_life_none(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    now = datetime.now(UTC)

    def after(minutes: int, *, cron: bool = True) -> set[str]:
        nonlocal now
        now = max(now, datetime.now(UTC)) + timedelta(minutes=minutes)
        monkeypatch.setattr("holdfast.runtime.wiring.services._utc_now", lambda: now)
        if cron:
            run("scheduler --once")
        return firing(run("status -o prometheus").stdout, tmp_path)

    must("cluster init prod-1 -F config --ssh n1")
    must("cluster apply -f prod-1.yaml")
    must("backup run prod-1")
    metrics = must("status -o prometheus").stdout
    subprocess.run([PROMTOOL, "check", "metrics"], input=metrics.encode(), check=True)
    assert "holdfast_last_backup_timestamp_seconds{" in metrics
    with Path("prod-1.yaml").open("a") as file:
        file.write("drill: false\n")
    must("cluster apply -f prod-1.yaml")
    assert [after(3) for _ in range(4)] == [set()] * 4
    assert after(11, cron=False) == {"HoldfastFolderNeedsAttention"}
    Path("data/credentials/holdfast%2Fprod-1%2Fssh").unlink()
    assert after(8 * 60) == {"HoldfastClusterNeedsAttention"}
    Path("data").rename("unmounted")
    assert after(1) == {"HoldfastMetricsStopped"}


@pytest.mark.usefixtures("node")
def test_any_cron_interval_drills_and_a_missing_tool_is_named_once(monkeypatch: pytest.MonkeyPatch) -> None:
    must("cluster init prod-1 -F config --ssh n1 --transport etcd --schedule none")
    must("cluster apply -f prod-1.yaml")
    must("backup run prod-1")
    monkeypatch.setenv("PATH", "/nonexistent")
    start, codes = datetime.now(UTC).replace(minute=0) + timedelta(hours=1), []
    for days in range(4):
        now = start + timedelta(days=days)
        monkeypatch.setattr("holdfast.runtime.wiring.services._utc_now", lambda now=now: now)
        codes.append(run("scheduler --once").code)
    assert (len(must("drill list prod-1 -o json").value["drills"]), codes) == (4, [0] * 4)
    status = must("status").stdout
    assert (status.count("holdfast drill tools add etcd"), "drill_overdue" in status) == (1, False)


def test_a_backup_under_a_wrong_clock_does_not_stay_latest(node: KubeadmCluster) -> None:
    must("cluster init prod-1 -F config --ssh n1 --transport etcd")
    must("cluster apply -f prod-1.yaml")
    ahead = datetime.now(UTC) + timedelta(days=200)
    with pytest.MonkeyPatch.context() as wrong:
        wrong.setattr("holdfast.runtime.wiring.services._utc_now", lambda: ahead)
        must("backup run prod-1")
    for path in Path("data/snapshots/prod-1").rglob("*"):
        os.utime(path, (ahead.timestamp(), ahead.timestamp()))
    node.writer().put(b"/registry/configmaps/default/later", b"{}")
    must("backup run prod-1")
    (cluster,) = must("status -o json").value["clusters"]
    assert cluster["state"] == "fresh"
    assert {each["code"] for each in cluster["findings"]} <= {"etcd_version_flawed", "log_not_started"}
    assert cluster["backup_id"] in must("backup show prod-1 latest").stdout
    assert not cluster["backup_id"].startswith(f"{ahead:%Y%m%d}")
