"""Every benchmark runs on a small database, so the README's figures can always be reproduced.

The values are meaningless here because other tests run in parallel. The tests only check that each figure is present
and plausible.
"""

import subprocess
import sys
from pathlib import Path
from typing import Any

import pytest
from bench import (
    api,
    api_backup,
    backup,
    busy_cluster,
    captures,
    catalogue,
    chat,
    commands,
    continuous,
    drill,
    folder_copy,
    long_life,
    node_path,
    salvage,
    velero,
)
from bench.applications import count_differences
from bench.etcdbrctl import PROGRAM_VARIABLE
from bench.problem import BenchError
from bench.stores import store
from rich.console import Console

from builders.node import why_no_nodes

pytestmark = pytest.mark.exhaustive
MB = 2
QUIET = Console(quiet=True)


def is_plausible(figures: dict[str, Any]) -> bool:
    """Return whether the figures show that a database of MB megabytes was backed up, compressed and read back."""
    seconds = [value for name, value in figures.items() if name.endswith("_s") and isinstance(value, int | float)]
    return figures["db_mb"] >= MB and 0 < figures["compressed_ratio"] < 0.5 and min(seconds) >= 0 < sum(seconds)


def test_a_backup_is_measured_against_etcdctl_and_a_script(s3_url: str) -> None:
    figures = backup.run(MB, s3_url, 1, QUIET)
    assert is_plausible(figures)
    assert {"ratio", "peer_ratio"} <= set(figures)


@pytest.mark.skipif(why_no_nodes() != "", reason=why_no_nodes())
def test_every_routine_command_is_measured_on_a_busy_cluster() -> None:
    figures = busy_cluster.run(MB, "folder", 1, QUIET)
    impacts = {name: each for name, each in figures.items() if isinstance(each, dict)}
    assert {"quiet: member status", "compacting: backup, streamed"} <= set(impacts)
    assert all(each["seconds"] > 0 and each["slowest_write_ms"] > 0 for each in impacts.values())


@pytest.mark.skipif(why_no_nodes() != "", reason=why_no_nodes())
def test_a_backup_through_a_node_is_measured_against_the_bare_save(s3_url: str) -> None:
    figures = node_path.run(MB, s3_url, 1, QUIET)
    assert is_plausible(figures)
    calls = figures["handler_calls"]
    assert isinstance(calls, dict)
    assert calls.keys() == {"started", "snapshot", "secrets", "seal"}


@pytest.mark.skipif(bool(why_no_nodes()), reason=why_no_nodes())
def test_a_backup_to_a_data_folder_is_compared_with_ssh() -> None:
    figures = node_path.run(MB, "folder", 1, QUIET)
    assert is_plausible(figures)
    assert float(str(figures["peak_mb"])) > 0


@pytest.mark.skipif(bool(why_no_nodes()), reason=why_no_nodes())
def test_a_schedulers_long_life_is_measured() -> None:
    assert [each["kept_backups"] for each in long_life.run(3, QUIET)] == [1, 2, 3]


@pytest.mark.skipif(bool(why_no_nodes()), reason=why_no_nodes())
def test_every_everyday_command_is_timed() -> None:
    figures = commands.run(MB, 1, QUIET)
    assert all(float(each["seconds"].split()[0]) > 0 for each in figures.values())
    assert "ratio" in figures[commands.BACKUP]


@pytest.mark.skipif(bool(why_no_nodes()), reason=why_no_nodes())
def test_a_folders_capacity_for_captures_is_estimated() -> None:
    assert all(each["clusters"] > 1 for each in captures.run(2).values())


@pytest.mark.skipif(bool(folder_copy.why_not()), reason=folder_copy.why_not())
def test_the_encrypted_copy_is_compared_with_restic() -> None:
    figures: dict[str, Any] = folder_copy.run(MB, 20, 1, QUIET)
    ratios = [value for name, value in figures.items() if name.endswith("_ratio")]
    assert (len(ratios), min(ratios) > 0, 0 < figures["copy_peak_mb"] < 300) == (3, True, True)


def test_listing_and_freshness_are_measured_and_counted(s3_url: str, tmp_path: Path) -> None:
    with store(s3_url, tmp_path) as target:
        one = catalogue.measure_one_cluster(target, 120, QUIET)
        many = catalogue.measure_many_clusters(target, 3, 2, QUIET)
    assert one["list_calls"] == {"ListObjectsV2": 3}  # the catalogue, the drills and the newest backup's objects
    assert one["retention_sees"] == 120
    # The catalogue, the backups' folders, the newest backup, all drills, and one or two prefixes of recent drills.
    assert many["freshness_calls_per_cluster"] in (5, 6)


def test_a_salvage_is_measured_with_ten_times_the_keys() -> None:
    figures = salvage.measure(MB, 100_000)
    assert figures["ten_times_the_keys"]["keys"] == 10 * figures["five_files"]["keys"]
    assert figures["five_files"]["entries"] > figures["base_alone"]["entries"] == 0


def test_continuous_backup_is_measured_and_priced() -> None:
    figures = continuous.measure(MB, 0.01, QUIET, scale=0.02)
    assert figures["merge_ten_times"]["events"] == 10 * figures["merge"]["events"]
    assert figures["capture_busy"]["s3_writes"] == 1
    assert 0.1 < figures["fleet"]["dollars_per_cluster_month"] < 10


def test_continuous_backup_reports_a_peer_that_was_not_run(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delenv(PROGRAM_VARIABLE, raising=False)
    assert continuous.measure_peer(MB, 0.01, "ceph", QUIET) == {
        "not_run": f"the peer was not run, because {PROGRAM_VARIABLE} is not set"
    }
    monkeypatch.setenv(PROGRAM_VARIABLE, "/no/such/etcdbrctl")
    with pytest.raises(BenchError, match="/no/such/etcdbrctl, which is not a program"):
        continuous.measure_peer(MB, 0.01, "ceph", QUIET)


def test_a_call_of_the_api_is_measured_beside_a_bare_handler() -> None:
    figures = api.measure(rounds=1, times=3)
    assert figures["clusters"] == api.CLUSTERS
    assert isinstance(figures["ratio"], float)


def test_a_backup_through_the_kubernetes_api_is_measured_against_kubectl() -> None:
    figures = api_backup.measure(100)
    assert figures["objects"] > 100
    assert figures["ratio"] > 0 < figures["peak_rss_mb"]


def test_api_backup_reports_a_peer_that_was_not_run(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv(velero.PROGRAM_VARIABLE, sys.executable)
    monkeypatch.delenv(velero.PLUGIN_VARIABLE, raising=False)
    assert api_backup.measure_peer(100) == {
        "not_run": f"the peer was not run, because {velero.PLUGIN_VARIABLE} is not set"
    }
    monkeypatch.setenv(velero.PLUGIN_VARIABLE, "/no/such/plugin")
    with pytest.raises(BenchError, match="not an executable program"):
        api_backup.measure_peer(100)


def test_a_restored_object_counts_once_however_it_differs() -> None:
    same: dict[str, object] = {"contents": 1, "owners": ["app"]}
    source = {("Secret", "shop", name): same for name in ("kept", "changed", "lost")}
    restored = {("Secret", "shop", "kept"): same, ("Secret", "shop", "changed"): {"contents": 2, "owners": []}}
    assert count_differences(source, restored) == {"objects": 2, "contents": 1, "owners": 1, "missing": 1}


def test_restore_benchmark_names_the_settings_it_needs() -> None:
    """It takes a real cluster down, so it does nothing without explicit permission."""
    result = subprocess.run(
        [sys.executable, "-m", "bench.restore"], capture_output=True, text=True, check=False, env={"PATH": ""}
    )
    assert result.returncode == 1
    assert "HOLDFAST_E2E" in result.stderr


def test_slack_endpoint_is_measured_against_another_function() -> None:
    endpoint, other = chat.measure(1)
    assert (endpoint["function"], other["ratio"]) == ("chat_endpoint", 1.0)
    assert 0 < int(str(endpoint["modules"])) < int(str(other["modules"])) / 2


def test_a_drill_is_measured_against_a_bare_restore_and_scaled_to_a_fleet() -> None:
    figures = drill.run([MB], 1, 10, QUIET)
    (row,) = figures["rows"]
    assert 0 < row["restore_s"] < row["drill_s"]
    assert min(row["baseline_s"], row["drill_cpu_s"], row["holdfast_mb"]) > 0
    assert [night["abandoned_drills"] for night in figures["fleet"]] == [0, 0]
