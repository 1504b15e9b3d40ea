"""The simulated fleet (bench/fleet.py) reads the product's own files, and its account throttles correctly."""

import json
import subprocess
import sys
from pathlib import Path

import pytest
from bench import fleet_machine
from bench.fleet import run
from bench.fleet_account import TokenBucket
from bench.fleet_limits import Quota
from bench.fleet_night import Night, Product
from bench.problem import BenchError

pytestmark = pytest.mark.exhaustive
ROOT = Path(__file__).parents[2]


def test_small_fleet_is_backed_up_and_the_seed_makes_it_reproducible() -> None:
    first, again, other = (run([3, 12], [1000, 10], seed) for seed in (1, 1, 2))
    rows = first["rows"]
    assert isinstance(rows, list)
    assert [(row["functions_allowed"], row["clusters"]) for row in rows] == [(1000, 3), (1000, 12), (10, 3), (10, 12)]
    assert [row["missed"] for row in rows[:2]] == [[], []]
    assert all(0 < row["dollars_per_backup"] < 0.01 for row in rows)
    assert first == again
    assert first != other


def test_small_account_throttles_and_never_exceeds_its_concurrency() -> None:
    night = Night(Product(window_minutes=0), 30, 2, 1).run()
    assert night.functions_at_once == 2
    assert night.throttles > 30


def test_simulation_follows_the_phases_of_a_direct_etcd_backup() -> None:
    tasks = fleet_machine.backup_machine().tasks
    assert [task.name for task in tasks] == ["Started", "Snapshot", "Seal", "Verify", "Retain", "Compare", "Finished"]


def test_unsupported_choice_state_is_named() -> None:
    state = {"Type": "Choice", "Choices": [{"Variable": "$.pending", "StringEquals": "x", "Next": "Seal"}]}
    with pytest.raises(BenchError, match="the state Odd"):
        fleet_machine.next_state("Odd", state, {})


def test_token_bucket_allows_a_burst_and_then_its_refill_rate() -> None:
    bucket = TokenBucket(Quota(burst=2, per_second=1))
    assert [bucket.take(0), bucket.take(0), bucket.take(0), bucket.take(1.5)] == [True, True, False, True]
    line = TokenBucket(Quota(burst=1, per_second=2))
    assert [line.reserve(0) for _ in range(3)] == [0, 0.5, 1]


def test_command_prints_json_and_rejects_an_invalid_count() -> None:
    def bench(*arguments: str) -> subprocess.CompletedProcess[str]:
        command = [sys.executable, "-m", "bench.fleet", "--clusters", *arguments]
        return subprocess.run(command, capture_output=True, text=True, check=False, cwd=ROOT)

    assert json.loads(bench("2", "-o", "json").stdout)["read"]["calls_of_a_start"][-1] == "StartExecution"
    refused = bench("0")
    assert (refused.returncode, "0 is not between 1 and" in refused.stderr) == (2, True)


def test_captures_compete_with_backups_for_the_concurrency() -> None:
    slow, fast = (Night(Product(every=every), 12, 10, 1).run() for every in ("1m", "10s"))
    assert (slow.throttles, slow.dropped_captures) == (0, 0)
    assert fast.dropped_captures > 0
    assert fast.restore_held_up_s > slow.restore_held_up_s
    assert fast.dollars_per_backup < 0.01, "the captures' own cost is not the backups'"
