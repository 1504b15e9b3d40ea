"""Measure a search across many backups, reading one object, a plan, the history, a diff, and what a restore undoes.

python -m bench.objects -o json

Each operation runs in a new process, whose peak memory is reported. Times exclude the start of Python.
"""

import argparse
import json
import mmap
import multiprocessing
import sys
import tempfile
import time
from collections.abc import Callable
from concurrent.futures import ProcessPoolExecutor
from datetime import timedelta
from functools import partial
from itertools import batched, islice
from pathlib import Path
from typing import Any, cast

from rich.console import Console
from rich.table import Table

from bench.catalogue import fill, generate_backups
from bench.command import describe_machine
from bench.database import SAMPLE_NAMESPACE, write_snapshot
from bench.large_cluster import PODS_PER_NODE, write_cluster
from bench.object_changes import measure_diff, measure_history
from bench.problem import BenchError
from bench.stores import Target, store, with_bucket
from builders.live_cluster import live_cluster
from builders.object_backups import back_up
from builders.object_search import find_objects
from builders.services import START, MemoryServices, services_with
from builders.stored_objects import api_objects
from builders.undoes import undo_scene
from holdfast.adapters.signing.base import Signing
from holdfast.adapters.storage.memory import MemoryBucket
from holdfast.adapters.storage.s3 import S3Bucket
from holdfast.adapters.storage.sorted_file import SortedFile, write_sorted
from holdfast.backup.verification import load_report, verify_and_record, verify_backup
from holdfast.catalogue.rules.catalog_key import catalog_key
from holdfast.common.naming import INDEX_FILES, backup_key, merged_snapshots_prefix
from holdfast.errors import HoldfastError
from holdfast.models.object_restore import ObjectRequest
from holdfast.models.restore import ChangeRequest
from holdfast.objects.history import newest_history, write_history
from holdfast.objects.index import Entry, digest_of
from holdfast.objects.snapshot import Filter
from holdfast.objects.stored_backup import open_backup
from holdfast.restore.impact.undoes import Moment, add_undoes, limited_comparison
from holdfast.restore.records.run_state import load_plan
from holdfast.restore.started import start

CLUSTER = "prod-1"
# The number of objects in each searched backup, and how many of them change from one backup to the next.
OBJECTS, REPLACED = 2000, 50
# At the default size, a million objects, of which only the changed ones are read.
REPORTS_PER_MB = 500
_FUNCTION_MB = 1769

type Figures = dict[str, float]


def _services(target: Target, client: Any) -> MemoryServices:
    services = services_with()
    services.store = S3Bucket(client, target.bucket, checksums=target.checksums)
    services.signing = Signing(None)
    return services


def _measure(target: Target, operation: Callable[[MemoryServices], None]) -> Figures:
    with ProcessPoolExecutor(1, multiprocessing.get_context("spawn")) as pool:
        return pool.submit(_measure_in_process, target, operation).result()


def _measure_in_process(target: Target, operation: Callable[[MemoryServices], None]) -> Figures:
    sizes: list[int] = []

    def count(model: Any, http_response: Any, **_: Any) -> None:
        sizes.append(0 if model.name == "HeadObject" else int(http_response.headers.get("content-length", 0)))

    client = target.client()
    client.meta.events.register("after-call.s3", count)
    services = _services(target, client)
    started, cpu = time.perf_counter(), time.process_time()
    try:
        operation(services)
    except HoldfastError as error:  # HoldfastError cannot be pickled
        raise BenchError(str(error)) from error
    # Not ru_maxrss, which a child inherits from its parent.
    peak_kib = int(Path("/proc/self/status").read_text().partition("VmHWM:")[2].split()[0])
    return {
        "seconds": round(time.perf_counter() - started, 3),
        "cpu_seconds": round(time.process_time() - cpu, 3),
        "requests": len(sizes),
        "fetched_mb": round(sum(sizes) / 1e6, 2),
        "peak_mb": round(peak_kib * 1024 / 1e6),
    }


def _find(name: str, last_backup: str, services: MemoryServices) -> None:
    search = find_objects(services, CLUSTER, name)
    if search.unindexed or [each.last_backup for each in search.objects] != [last_backup]:
        raise BenchError(f"the search for {name} did not return {last_backup}")


def _get(backup: str, name: str, services: MemoryServices) -> None:
    with open_backup(services, CLUSTER, backup) as snapshot:
        snapshot.get("deployment", name, None).decoded()


def _plan(backup: str, services: MemoryServices) -> None:
    """Run the Started state of a restore of the deleted sample namespace, against an API server in memory."""
    live_cluster(services, api_objects().values()).delete_namespace(SAMPLE_NAMESPACE)
    request = ChangeRequest(cluster=CLUSTER, backup=backup, objects=ObjectRequest(namespace=SAMPLE_NAMESPACE))
    plan = load_plan(services, start(services, request, "plan", services.clock(), None).run)
    if not (plan.objects and any(each.writes for each in plan.objects.items)):
        raise BenchError(f"the plan does not restore {SAMPLE_NAMESPACE}")


def _compare(backup: str, emergency: str, services: MemoryServices) -> None:
    moments = Moment.of_backup(backup), Moment.of_backup(emergency, is_emergency=True)
    now = services.clock()
    vars(services)["clock"] = lambda: now  # the test clock advances at each reading, and would reach the time limit
    with limited_comparison(services, services.clusters.get(CLUSTER), now) as comparison:
        found = comparison.with_newest(*moments)
    if found.gaps or not found.is_compared:
        raise BenchError(" ".join((found.basis, *found.gaps)))


def _keep_pods(backup: str, emergency: str, services: MemoryServices) -> None:
    """Do all that a run does between its emergency backup and its plan, under the real time limits."""
    scene = undo_scene()
    scene.back_up()
    plan = scene.plan().model_copy(update={"backup_id": backup, "emergency": emergency})
    began, now = time.monotonic(), services.clock()
    vars(services)["clock"] = lambda: now + timedelta(seconds=time.monotonic() - began)
    applications = add_undoes(services, services.clusters.get(CLUSTER), scene.request(), plan).applications
    if applications and applications.exact_because:
        print(f"the restore would be exact, because {applications.exact_because}", file=sys.stderr)


def _back_up(services: MemoryServices, path: Path) -> str:
    with path.open("rb") as file, mmap.mmap(file.fileno(), 0, access=mmap.ACCESS_READ) as content:
        backup = back_up(services, cast("bytes", content))
    path.unlink()
    return backup


def _verify(backup: str, folder: Path, services: MemoryServices) -> None:
    verify_backup(services.reader, CLUSTER, backup, signing=services.signing, work_dir=folder, clock=services.clock)


def _verify_and_index(backup: str, folder: Path, services: MemoryServices) -> None:
    verify_and_record(services, CLUSTER, backup, work_dir=folder)


def measure_many_backups(target: Target, count: int) -> Figures:
    """Search for an object deleted halfway through the backups. The indexes are synthetic; Holdfast merges them."""
    entries = generate_backups(CLUSTER, count, START)
    ids = sorted(entry.backup_id for entry in entries)
    fill(target, ((catalog_key(entry), b"") for entry in entries), Console(stderr=True), "catalogue")
    keys = (b"/registry/pods/team-%d/web-%d" % (number % 40, number) for number in range(OBJECTS + count * REPLACED))
    lines = [Entry(key, number, 3000, digest_of(key), number * 4096).to_line() for number, key in enumerate(keys, 1)]
    services, indexes, history = _services(target, target.client()), MemoryBucket(), None
    for batch in batched(enumerate(ids), 50, strict=False):
        for number, backup in batch:
            write_sorted(indexes, backup, sorted(lines[number * REPLACED :][:OBJECTS]), str)
        files = {backup: SortedFile(indexes, backup, indexes.head(backup).size) for _, backup in batch}
        newest = write_history(services.writer, CLUSTER, history, files, set(ids))
        history = newest_history(services.reader, CLUSTER, ids[: ids.index(newest) + 1])
    return {"backups": count} | _measure(target, partial(_find, f"web-{count // 2 * REPLACED}", ids[count // 2]))


def measure_one_backup(target: Target, megabytes: int, folder: Path) -> dict[str, Figures]:
    """Back up a generated database, index it again, read one Deployment, and plan the restore of a namespace."""
    services, path = _services(target, target.client()), folder / "snapshot.db"
    write_snapshot(path, megabytes * 10**6, with_sample=True)
    backup = _back_up(services, path)
    with open_backup(services, CLUSTER, backup) as snapshot:
        *_, entry = islice(snapshot.entries(Filter.parse(kind="deployments")), megabytes * 10)
    name = entry.key.decode().rpartition("/")[2]
    files = [backup_key(CLUSTER, backup, each) for each in INDEX_FILES]
    size = {
        "mb": megabytes,
        "keys": load_report(services.reader, CLUSTER, backup).database.live_keys,
        "index_mb": round(sum(services.reader.head(key).size for key in files) / 1e6, 2),
    }
    services.remover.remove(files)
    return {
        "database": size,
        "verify": _measure(target, partial(_verify, backup, folder)),
        "verify_and_index": _measure(target, partial(_verify_and_index, backup, folder)),
        "get": _measure(target, partial(_get, backup, name)),
        "find": _measure(target, partial(_find, name, backup)),
        "plan": _measure(target, partial(_plan, backup)),
    }


def measure_undoes(target: Target, megabytes: int, folder: Path) -> Figures:
    """Compare a backup with a later one in which 1 % has changed. Like an emergency backup, that has no index."""
    services, path, backups = _services(target, target.client()), folder / "snapshot.db", []
    # The changed values have other sizes, so only a slightly larger file is sure to reach a higher revision.
    for change_every, bytes_per_mb in ((0, 1_000_000), (100, 1_002_000)):
        write_snapshot(path, megabytes * bytes_per_mb, change_every=change_every)
        backups.append(_back_up(services, path))
    older, newer = backups
    services.remover.remove([backup_key(CLUSTER, newer, each) for each in INDEX_FILES])
    return {"mb": megabytes} | _measure(target, partial(_compare, older, newer))


def measure_merged_snapshot(target: Target, nodes: int, folder: Path, reports: int = 0) -> Figures:
    """Plan a restore after half of the Nodes and pods have been replaced. Without `mixtures`, it would be exact."""
    services, path, backups = _services(target, target.client()), folder / "snapshot.db", []
    for replaced in (0, nodes // 2):
        write_cluster(path, nodes, replaced=replaced, reports=reports)
        size: Figures = {"nodes": nodes, "pods": nodes * PODS_PER_NODE, "reports": reports}
        size["mb"] = round(path.stat().st_size / 1e6)
        backups.append(_back_up(services, path))
    older, newer = backups
    services.remover.remove([backup_key(CLUSTER, newer, each) for each in INDEX_FILES])
    figures = size | _measure(target, partial(_keep_pods, older, newer))
    return figures | {"mixtures": len(list(services.reader.list(merged_snapshots_prefix(CLUSTER))))}


def main() -> int:
    parser = argparse.ArgumentParser(description="measure finding and reading objects in backups")
    parser.add_argument("--backups", type=int, default=1000, help="backups to search (default 1000)")
    parser.add_argument(
        "--mb", type=int, default=2000, help="database size; also measures a tenth and half of it (default 2000)"
    )
    parser.add_argument("--s3", default="localstack", help="localstack, ceph, or the URL of an S3 server")
    parser.add_argument("-o", "--output", choices=("table", "json"), default="table")
    arguments = parser.parse_args()
    console = Console(stderr=True)
    try:
        with tempfile.TemporaryDirectory(prefix="holdfast-bench-") as name, store(arguments.s3, Path(name)) as target:
            console.print(f"indexing {arguments.backups} backups")
            figures = {"find": measure_many_backups(target, arguments.backups)}
            for label, megabytes in (("small", max(arguments.mb // 10, 1)), ("large", arguments.mb)):
                console.print(f"backing up {megabytes} MB")
                measured = measure_one_backup(with_bucket(target), megabytes, Path(name))
                figures |= {f"{label}_{operation}": values for operation, values in measured.items()}
            console.print("finding out what a restore undoes")
            figures["undoes"] = measure_undoes(with_bucket(target), max(arguments.mb // 2, 1), Path(name))
            console.print(f"keeping the pods of {arguments.mb} Nodes")
            figures["mixture"] = measure_merged_snapshot(with_bucket(target), max(arguments.mb, 2), Path(name))
            console.print(f"the same for a tenth of them, with {arguments.mb * REPORTS_PER_MB} further objects")
            nodes, reports = max(arguments.mb // 10, 2), arguments.mb * REPORTS_PER_MB
            figures["crowded_mixture"] = measure_merged_snapshot(with_bucket(target), nodes, Path(name), reports)
            console.print("measuring the history and a diff")
            figures |= {"history": measure_history(arguments.backups), "diff": measure_diff(Path(name))}
    except BenchError as error:
        console.print(f"error: {error}", style="red", markup=False)
        return 1
    find, get = figures["find"], figures["large_get"]
    met = {
        "find_within_2_s_and_10_requests": find["seconds"] <= 2 and find["requests"] <= 10,
        "get_within_1_s_and_20_mb": get["seconds"] <= 1 and get["fetched_mb"] <= 20,
        "peak_within_200_mb": max(find["peak_mb"], get["peak_mb"]) <= 200,
        "peak_within_10_percent_at_ten_times_the_size": get["peak_mb"] <= 1.1 * figures["small_get"]["peak_mb"],
        "plan_within_3_s_of_cpu": figures["large_plan"]["cpu_seconds"] <= 3,
        "undoes_within_20_s_of_cpu": figures["undoes"]["cpu_seconds"] <= 20,
        "a_million_objects_within_the_functions_memory": figures["crowded_mixture"]["peak_mb"] <= _FUNCTION_MB,
        "a_million_objects_within_the_functions_time": figures["crowded_mixture"]["mixtures"] == 1,
        "history_within_1_mb_per_backup": figures["history"]["mean_mb"] <= 1,
        "diff_within_a_quarter_of_the_baseline": figures["diff"]["ratio"] <= 0.25,
    }
    if arguments.output == "json":
        print(json.dumps({**figures, "targets": met, "s3": target.name, "machine": describe_machine()}, indent=2))
        return 0
    table = Table("operation", "figures", title=f"objects in backups: {target.name}, {describe_machine()}")
    for operation, values in figures.items():
        table.add_row(operation, ", ".join(f"{figure} {value}" for figure, value in values.items()))
    table.add_row("targets missed", ", ".join(name for name in met if not met[name]) or "none")
    Console().print(table)
    return 0


if __name__ == "__main__":
    sys.exit(main())
