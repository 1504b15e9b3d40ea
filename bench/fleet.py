"""Simulate whether a fleet can be backed up within AWS's documented quotas if all schedules fire at midnight.

python -m bench.fleet -o json

Takes no backups and makes no AWS calls. Retry lists, timeouts, memory sizes, alarms and the default schedule window
come from the product's files, and a cluster's requests and slots from `cluster_demand`. Quotas are in
bench/fleet_limits.py.
"""

import argparse
import json
import sys
from collections.abc import Sequence
from dataclasses import asdict
from typing import Any

from rich.console import Console, Group
from rich.table import Table

from bench import fleet_night as night
from bench.fleet_limits import DEFAULT_CONCURRENCY, NEW_ACCOUNT_CONCURRENCY
from bench.fleet_machine import Task
from bench.fleet_night import Figures, Night, Product
from bench.problem import BenchError

MAX_DOLLARS = 0.01
# If throttling delays a restore by more than this, the restore counts as starved, even if it succeeds.
STARVED_S = 300
MAX_CLUSTERS = 100_000
_HEADINGS = {
    "functions_allowed": "allowed",
    "clusters": "clusters",
    "throttles": "throttles",
    "retries": "retries",
    "failed_backups": "failed",
    "dropped_captures": "dropped",
    "false_alarms": "alarms",
    "minutes_until_all_sealed": "minutes",
    "dollars_per_backup": "$ each",
    "restore_held_up_s": "delay",
}


def run(
    clusters: Sequence[int], accounts: Sequence[int], seed: int, window: int | None = None, every: str | None = None
) -> dict[str, object]:
    """Simulate one night for each combination of account limit and fleet size."""
    product = Product(window, every)
    rows = [Night(product, size, concurrency, seed).run() for concurrency in accounts for size in clusters]
    return {
        "rows": [{**asdict(row), "missed": missed_goals(row)} for row in rows],
        "read": {
            "window_minutes": product.window_minutes,
            "backup_timeout_s": product.backup.timeout_s,
            "tries_when_throttled": {task.name: _throttle_retries(task) for task in product.backup.tasks},
            "memory_mb": {task.name: product.functions[task.function].memory_mb for task in product.backup.tasks},
            "calls_of_a_start": product.start_calls,
        },
        "assumptions": {
            "databases": [asdict(each) for each in night.DATABASES],
            "other_call_s": night.CALL_S,
            "new_environment_s": night.NEW_ENVIRONMENT_S,
            "between_states_s": night.STATE_S,
            "durations_vary": night.VARIATION,
            "requests_of_a_backup": asdict(product.demand.backup),
            "slots_of_a_cluster": product.demand.slots,
        },
        "seed": seed,
    }


def missed_goals(row: Figures) -> list[str]:
    """Return the goals that the night missed."""
    goals = {
        "no failed backup": row.failed_backups == 0,
        "no dropped capture": row.dropped_captures == 0,
        "no false alarm": row.false_alarms == 0,
        f"at most ${MAX_DOLLARS} a backup": row.dollars_per_backup <= MAX_DOLLARS,
        "a restore is not starved": not row.restore_gave_up and row.restore_held_up_s <= STARVED_S,
    }
    return [goal for goal, met in goals.items() if not met]


def _throttle_retries(task: Task) -> int:
    return next((each.attempts for each in task.retriers if night.THROTTLED in each.errors), 0)


def main() -> int:
    parser = argparse.ArgumentParser(description="simulate a fleet whose schedules all fire at midnight")
    parser.add_argument("--clusters", type=_count, nargs="+", default=[10, 1_000, 10_000], metavar="N")
    parser.add_argument(
        "--functions",
        type=_count,
        nargs="+",
        default=[DEFAULT_CONCURRENCY, NEW_ACCOUNT_CONCURRENCY],
        metavar="N",
        help="how many Lambda functions the account may run at once (default 1000, and 10 as in a new account)",
    )
    parser.add_argument("--window", type=int, metavar="MINUTES", help="flexible_minutes for every schedule")
    parser.add_argument("--every", metavar="INTERVAL", help="continuous.every for every cluster (default: off)")
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("-o", "--output", choices=("table", "json"), default="table")
    arguments = parser.parse_args()
    try:
        results = run(arguments.clusters, arguments.functions, arguments.seed, arguments.window, arguments.every)
    except BenchError as error:
        Console(stderr=True).print(f"error: {error}", style="red", markup=False)
        return 1
    if arguments.output == "json":
        print(json.dumps(results, indent=2))
    else:
        Console().print(_report(results))
    return 0


def _count(text: str) -> int:
    number = int(text)
    if not 1 <= number <= MAX_CLUSTERS:
        raise argparse.ArgumentTypeError(f"{text} is not between 1 and {MAX_CLUSTERS}")
    return number


def _report(results: dict[str, Any]) -> Group:
    title = "all schedules at midnight, simulated"
    table = Table(*_HEADINGS.values(), title=title, box=None, padding=(0, 1, 0, 0))
    notes = [
        "\nallowed: the account's Lambda concurrency; minutes: until all backups are sealed",
        "dropped: captures that expired while throttled; delay: seconds that throttling adds to a restore",
    ]
    for row in results["rows"]:
        table.add_row(*("-" if row[name] is None else str(row[name]) for name in _HEADINGS))
        where = f"{row['clusters']} clusters, {row['functions_allowed']} allowed"
        notes += [f"goal missed ({where}): {goal}" for goal in row["missed"]]
    return Group(table, *notes)


if __name__ == "__main__":
    sys.exit(main())
