"""Resolve drill ids, list the drills of many clusters, and wait for a running drill."""

import hashlib
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from itertools import islice

from holdfast.adapters.executions.base import ExecutionView
from holdfast.catalogue.drill_records import find_record, list_drills, load_record
from holdfast.catalogue.rules.drill_record_key import drill_time, execution_name, log_key
from holdfast.catalogue.short_ids import LATEST
from holdfast.common.text.failure import error_of
from holdfast.common.text.name_lists import join_first
from holdfast.errors import HoldfastError, InvalidInputError, PermanentError, none_on
from holdfast.models.drill import DrillEntry, DrillRecord
from holdfast.runs.services import Services

_POLL_S = 1.0
# Step Functions is eventually consistent: an execution that has just started may not be visible yet.
_POLLS_UNTIL_VISIBLE = 10
_THREADS = 16


def resolve_drill(services: Services, cluster_id: str, typed: str) -> DrillRecord:
    """Return the record for a drill id, a prefix of one, its last six characters, or "latest".

    Raises PermanentError `drill_unknown`, `drill_running` and `cluster_unknown`, and InvalidInputError `id_ambiguous`.
    """
    text = typed.strip().removeprefix(f"{cluster_id}-")
    entries, part = list_drills(services.reader, cluster_id), text.lower()
    if part == LATEST:
        matches = list(islice(entries, 1))
    else:
        matches = [each for each in entries if each.drill_id.lower().startswith(part) or each.drill_id[-6:] == part]
    if len(matches) > 1:
        ids = join_first([each.drill_id for each in matches], 5)
        raise InvalidInputError(
            "id_ambiguous", f"{text} matches {len(matches)} drills: {ids}", hint="Type more of the id."
        )
    if matches:
        return load_record(services.reader, matches[0], services.signing)
    services.clusters.get(cluster_id)
    if part == LATEST:
        hint = f"Run one: holdfast drill run {cluster_id} --wait"
        raise PermanentError("drill_unknown", f"cluster {cluster_id} has no finished drill", hint=hint)
    execution = (
        _execution(services, cluster_id, text) if none_on("drill_id_invalid", lambda: drill_time(text)) else None
    )
    raise _no_record_error(cluster_id, text[:80], execution)


def wait_for_drill(services: Services, cluster_id: str, drill_id: str, sleep: Callable[[float], None]) -> DrillRecord:
    """Wait for a started drill and return its record. If the execution ends without one, raise its error."""
    polls = 0
    while True:
        execution = _execution(services, cluster_id, drill_id)
        if record := find_record(services.reader, cluster_id, drill_id):
            return record
        if execution.status != "RUNNING" if execution else polls >= _POLLS_UNTIL_VISIBLE:
            raise _no_record_error(cluster_id, drill_id, execution)
        polls += 1
        sleep(_POLL_S)


def newest_drills(services: Services, clusters: Sequence[str], limit: int) -> tuple[list[DrillEntry], list[str]]:
    """Return up to `limit` drills of each cluster, and a note for each cluster whose store is unavailable."""

    def newest(cluster_id: str) -> list[DrillEntry]:
        return list(islice(list_drills(services.reader, cluster_id), limit))

    with ThreadPoolExecutor(_THREADS) as pool:
        listings = {cluster: pool.submit(newest, cluster) for cluster in clusters}
    entries, notes = [], []
    for cluster, listing in listings.items():
        try:
            entries += listing.result()
        except HoldfastError as error:
            if len(clusters) == 1:
                raise
            notes.append(f"{cluster}: {error}")
    return entries, notes


def load_log(services: Services, record: DrillRecord) -> str:
    """Return the output of the drill's programs, or "" if none ran.

    Raises PermanentError `drill_record_unreadable` if the log was modified.
    """
    if record.log_sha256 is None:
        return ""
    log = services.reader.read(log_key(record))
    if hashlib.sha256(log).hexdigest() != record.log_sha256:
        hint = f"Run a new drill: holdfast drill run {record.cluster_id}"
        raise PermanentError("drill_record_unreadable", f"{log_key(record)} does not match its record", hint=hint)
    return log.decode()


def _execution(services: Services, cluster_id: str, drill_id: str) -> ExecutionView | None:
    return none_on("run_unknown", lambda: services.drills.view(execution_name(cluster_id, drill_id)))


def _no_record_error(cluster_id: str, drill_id: str, execution: ExecutionView | None) -> PermanentError:
    if execution is None:
        hint = f"List its drills: holdfast drill list {cluster_id}"
        return PermanentError("drill_unknown", f"cluster {cluster_id} has no drill {drill_id}", hint=hint)
    if execution.status == "RUNNING":
        hint = f"Try again in a minute: holdfast drill show {cluster_id} {drill_id}"
        return PermanentError("drill_running", f"drill {drill_id} has not finished yet", hint=hint)
    name = execution.error if execution.status == "FAILED" else f"Execution.{execution.status}"
    error = error_of(name, execution.cause)
    hint = error.hint or f"Run a new drill: holdfast drill run {cluster_id}"
    return PermanentError(error.code, f"drill {drill_id} ended without a record: {error.message}", hint=hint)
