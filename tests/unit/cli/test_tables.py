"""Every table on an 80-column terminal: columns may be dropped and prose may wrap, but no word is broken."""

import re
from collections.abc import Callable
from datetime import timedelta
from functools import cache
from pathlib import Path

import pytest

from builders import changes
from builders.backup_store import backup_store
from builders.command_line import CliResult, holdfast
from builders.csr_nodes import csr_services
from builders.fake_node_restores import restorable_cluster
from builders.runs import run_record
from builders.services import MemoryServices
from builders.specs import cluster_spec

DATA = Path(__file__).parents[2] / "data"
LONG = "production-eu-central-1-payments-and-settlement"


@cache
def nodes() -> MemoryServices:
    services, _, _ = restorable_cluster()
    return services


@cache
def running_restore() -> MemoryServices:
    services = backup_store(cluster_spec("prod-1")).services
    changes.begin(services)
    changes.record_step(services, "stop-api")
    changes.record_step(services, "fetch", status="started")
    return services


@cache
def stored() -> MemoryServices:
    """Backups and runs of a cluster with a long id."""
    made = backup_store(cluster_spec(LONG, schedule={"rate": "6 hours"}, retention={"keep_last": 2}))
    for _ in range(5):
        backup = made.put(LONG, made.clock.now + timedelta(days=1))
        made.services.runs.open(run_record(f"{LONG}-{backup}", cluster_id=LONG, backup_id=backup))
    made.services.clock.now = made.clock.now + timedelta(days=2)
    return made.services


TABLES: list[tuple[Callable[[], MemoryServices], str]] = [
    (stored, f"backup list {LONG}"),
    (stored, "backup recent"),
    (stored, f"run list {LONG}"),
    (stored, "status"),
    (stored, "freshness"),
    (stored, f"retention plan {LONG}"),
    (stored, "cluster list"),
    (nodes, "backup show prod-1 latest"),
    (nodes, "cluster show prod-1"),
    (nodes, "cluster check prod-1"),
    (nodes, "member status prod-1"),
    (nodes, "restore plan prod-1 latest"),
    (nodes, f"snapshot inspect {Path(__file__).parents[2] / 'data' / 'kubeadm-b.db.zst'}"),
    (nodes, "snapshot diff " + " ".join(str(DATA / f"kubeadm-134-{name}.db.zst") for name in "ab")),
    (nodes, f"snapshot list {Path(__file__).parents[2] / 'data' / 'kubeadm-134-a.db.zst'} -n harbour"),
    (running_restore, f"restore status {changes.RUN}"),
    (csr_services, "csr list prod-1"),
]


@pytest.mark.parametrize(("services", "command"), TABLES, ids=[command for _, command in TABLES])
def test_no_word_of_a_table_is_broken_or_cut(
    services: Callable[[], MemoryServices], command: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("time.sleep", lambda _: None)
    now = services().clock.now

    def shown(width: int) -> CliResult:
        services().clock.now = now  # so that the ages are equal
        return holdfast(*command.split(), services=services(), columns=width)

    whole, narrow = shown(10_000), shown(80)
    assert narrow.stdout.count("\n") >= whole.stdout.count("\n") > 1, narrow.stderr
    assert words(narrow.stdout) <= words(whole.stdout)


def words(text: str) -> set[str]:
    """Return the words, without the ids and digests that differ between dry runs."""
    return {re.sub(r"[0-9a-f]{6,}", "#", word) for word in text.split()}
