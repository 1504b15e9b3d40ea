"""Removes the working files of backup runs that nothing refers to any more, so that a folder can be left alone.

A run's report stays, because the evidence for any period is built from it. So does everything of other jobs, and of a
run whose backup still exists: a restore reads its plan.
"""

from collections import defaultdict
from collections.abc import Iterator
from datetime import datetime

from pydantic import ValidationError

from holdfast.adapters.state.items import RUN_TTL
from holdfast.adapters.storage.base import ObjectReader, ObjectRemover
from holdfast.catalogue.catalog import find_backup
from holdfast.common.naming import cluster_of_run, cluster_prefix, parse_backup_id, run_key
from holdfast.models.run import Outcome

_REPORT = "report.json"
_WORKING_FILES = frozenset({"plan.json", "comparison.json"})


def trim_old_runs(reader: ObjectReader, remover: ObjectRemover, cluster_id: str, now: datetime) -> None:
    """Trim the runs that have left the list of runs, and whose backup is gone."""
    for run, names in _old_runs(reader, cluster_id, now - RUN_TTL):
        if _REPORT in names and names & _WORKING_FILES and _is_of_removed_backup(reader, cluster_id, run):
            remover.remove(run_key(cluster_id, run, name) for name in names & _WORKING_FILES)


def _old_runs(reader: ObjectReader, cluster_id: str, before: datetime) -> Iterator[tuple[str, set[str]]]:
    """Yield each run that is named after an earlier time, with the names of its files."""
    prefix, files = f"{cluster_prefix(cluster_id)}runs/", defaultdict(set)
    for info in reader.list(prefix):
        run, _, name = info.key.removeprefix(prefix).partition("/")
        files[run].add(name)
    for run, names in files.items():
        if cluster_of_run(run) == cluster_id and parse_backup_id(run[len(cluster_id) + 1 :])[0] < before:
            yield run, names


def _is_of_removed_backup(reader: ObjectReader, cluster_id: str, run: str) -> bool:
    try:
        outcome = Outcome.model_validate_json(reader.read(run_key(cluster_id, run, _REPORT)))
    except ValidationError:
        return False
    backup = outcome.backup_id or run[len(cluster_id) + 1 :]
    return outcome.job == "backup" and find_backup(reader, cluster_id, backup) is None
