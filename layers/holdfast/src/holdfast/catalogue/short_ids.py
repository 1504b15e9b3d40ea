"""Resolving cluster, backup and run ids from a prefix, the last six characters, a backup's name, or `latest`.

A backup's id also identifies its run. Short ids match only the newest 200 runs of each cluster.
"""

import re
from collections.abc import Callable, Iterable, Sequence
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from typing import TYPE_CHECKING

from holdfast.catalogue.catalog import stored_backup_ids
from holdfast.catalogue.names import backups_named
from holdfast.common.naming import cluster_of_run, parse_backup_id
from holdfast.common.text.name_lists import join_first
from holdfast.errors import InvalidInputError, PermanentError
from holdfast.models.backup_name import name_problem
from holdfast.models.run import UNKNOWN_CLUSTER, RunRecord

if TYPE_CHECKING:  # importing services.py loads cryptography, which listings do not need
    from holdfast.catalogue.rules.assessment import Latest
    from holdfast.runs.services import Services

LATEST = "latest"
# How many of each cluster's newest runs to search.
_RUNS_TO_SEARCH = 200
_MAX_CANDIDATES = 10
_THREADS = 16
_SUFFIX_LENGTH = 6
_DATE_LENGTH = len("20261120")
_TIMESTAMP_LENGTH = len("20261120T154300Z")
_DATE_PREFIX = re.compile(r"\d{8}t")
_BACKUP_ID_PREFIX = re.compile(r"\d{1,8}|\d{8}T\d{0,6}|\d{8}T\d{6}Z(-([rmp](-[0-9a-f]{0,6})?)?)?")
_ID_SUFFIX = re.compile(rf"[0-9a-f]{{{_SUFFIX_LENGTH}}}")


def resolve_cluster_id(services: "Services", typed: str) -> str:
    """Expand a prefix to a registered cluster's id. Use this only for read-only commands.

    `typed` is returned unchanged if it is a registered id, is the id of a removed cluster that still has backups or
    runs, or matches nothing. Raises InvalidInputError `id_ambiguous`.
    """
    try:
        services.clusters.get(typed)
    except PermanentError as error:
        if error.code != "cluster_unknown":
            return typed
    else:
        return typed
    matches = [each for each in _registered_ids(services) if typed and each.startswith(typed)]
    if not matches or _has_history(services, typed):
        return typed
    return _single_match(matches, typed, "clusters")


def _has_history(services: "Services", cluster: str) -> bool:
    return bool(stored_backup_ids(services.reader, cluster) or services.runs.list(cluster, 1))


def _registered_ids(services: "Services") -> list[str]:
    specs, unreadable = services.clusters.readable()
    return sorted((*(spec.id for spec in specs), *unreadable))


def resolve_backup_id(
    services: "Services",
    cluster: str,
    typed: str,
    *,
    on_doubtful: Callable[[str], None] = lambda _: None,
    on_latest: Callable[["Latest"], None] = lambda _: None,
    newest: bool = False,
    on_namesakes: Callable[[Sequence[str]], None] = lambda _: None,
) -> str:
    """Resolve a backup id. `latest` is the newest good backup, and `on_latest` is called with that choice.

    With `newest`, for commands that judge a backup instead of using it, `latest` is the last verified one taken.
    `on_doubtful` is called for each newer backup that may be wrongly marked as damaged. Raises InvalidInputError
    `backup_id_invalid` or `id_ambiguous`, and PermanentError `backup_unknown` or `no_verified_backup`.

    A name stands for the newest backup that has it, whatever its state: an older one is never a silent substitute.
    `on_namesakes` is called with the older ones, if there are any.
    """
    name, typed = typed.strip().lower(), _normalize(typed, cluster)
    if not name_problem(name):
        if named := backups_named(services.reader, cluster, name):
            if named[1:]:
                on_namesakes(named[1:])
            return named[0]
        if not _is_abbreviation(typed):  # of a run id, which starts with the cluster's
            raise _unknown_name_error(services, cluster, name)
    if _is_full_backup_id(typed):
        return typed
    if typed == LATEST:
        return _newest_backup(services, cluster, on_doubtful, on_latest, whatever_it_holds=newest)
    return _match_backup(services, cluster, typed)


def _normalize(typed: str, cluster: str) -> str:
    """Normalize whitespace and case. A run id is reduced to the id of the run's backup."""
    text = typed.strip().lower().removeprefix(f"{cluster}-")
    return text[:_TIMESTAMP_LENGTH].upper() + text[_TIMESTAMP_LENGTH:] if _DATE_PREFIX.match(text) else text


def _is_full_backup_id(typed: str) -> bool:
    try:
        parse_backup_id(typed)
    except InvalidInputError:
        if _is_abbreviation(typed):
            return False
        raise
    return True


def _is_abbreviation(typed: str) -> bool:
    return bool(typed == LATEST or _BACKUP_ID_PREFIX.fullmatch(typed) or _ID_SUFFIX.fullmatch(typed))


def _unknown_name_error(services: "Services", cluster: str, name: str) -> InvalidInputError:
    if not stored_backup_ids(services.reader, cluster):
        services.clusters.get(cluster)
    return InvalidInputError(
        "backup_id_invalid",
        f"{name!r} is neither a backup id nor the name of a backup of {cluster}",
        hint=f"List the backups and their names: holdfast backup list {cluster}",
    )


def _newest_backup(
    services: "Services",
    cluster: str,
    on_doubtful: Callable[[str], None],
    on_latest: Callable[["Latest"], None],
    *,
    whatever_it_holds: bool,
) -> str:
    # Imported late, because they load services.py.
    from holdfast.catalogue.assessment import find_latest, find_newest
    from holdfast.catalogue.damage import doubtful_backups

    if whatever_it_holds:
        newest = find_newest(services.reader, cluster, services.clock())
    else:
        latest = find_latest(services.reader, cluster, services.clock())
        on_latest(latest)
        newest = latest.chosen.backup_id if latest.chosen else None
    for newer in doubtful_backups(services.reader, cluster, newer_than=newest or ""):
        on_doubtful(newer)
    if newest is None:
        stored = stored_backup_ids(services.reader, cluster)
        if not stored:
            services.clusters.get(cluster)
        raise PermanentError(
            "no_verified_backup",
            f"cluster {cluster} has no verified backup ({len(stored)} unverified or incomplete)",
            hint=f"List its backups: holdfast backup list {cluster}. Take one: holdfast backup run {cluster} --wait",
        )
    return newest


def _match_backup(services: "Services", cluster: str, typed: str) -> str:
    stored = stored_backup_ids(services.reader, cluster, merged=True)
    matches = _matches(stored, typed)
    if matches:
        return _single_match(matches, typed, f"backups of {cluster}")
    if not stored:
        services.clusters.get(cluster)
    raise PermanentError(
        "backup_unknown",
        f"no backup id of {cluster} starts or ends with {typed}",
        hint=f"List the backups: holdfast backup list {cluster}",
    )


def _matches(ids: Iterable[str], typed: str) -> list[str]:
    """Return the matching ids, newest first."""
    end = f"-{typed}" if _ID_SUFFIX.fullmatch(typed) else None
    return sorted((each for each in ids if each.startswith(typed) or (end and each.endswith(end))), reverse=True)


def _single_match(matches: Sequence[str], typed: str, noun: str) -> str:
    """Return the only match. Raises InvalidInputError `id_ambiguous`."""
    if len(matches) == 1:
        return matches[0]
    raise InvalidInputError(
        "id_ambiguous",
        f"{typed} matches {len(matches)} {noun}: {join_first(matches, _MAX_CANDIDATES)}",
        hint="Type more of the id.",
    )


def resolve_run_id(
    services: "Services", typed: str, cluster: str | None = None, *, restores: bool = False, mutating: bool = False
) -> tuple[str, str]:
    """Return a run's cluster and full id. If the id does not name a cluster, search `cluster` (default: all).

    If `restores` is true, "latest" skips backup runs. Pass `mutating` for a command that modifies the run: the cluster
    id must then be complete, and a shortened run id must include the date or be the last six characters. Raises
    InvalidInputError `id_ambiguous` or `cluster_not_named`, and PermanentError `run_unknown`.
    """
    typed = typed.strip()
    if typed.lower() == LATEST:
        typed = LATEST
    if cluster_in_id := cluster_of_run(typed):
        return cluster or cluster_in_id, typed
    if cluster and not mutating:
        cluster = resolve_cluster_id(services, cluster)
    if typed == LATEST:
        return _newest_run(services, cluster, restores=restores)
    cluster, run = _match_run(services, cluster, typed)
    if mutating and run != typed:
        _reject_short_prefix(typed, run)
    return cluster, run


def _reject_short_prefix(typed: str, run: str) -> None:
    """Reject a prefix that does not include the run's full date.

    A run id starts with its cluster's id, so a short prefix could match a run of a cluster that the user did not mean.
    """
    cluster = cluster_of_run(run)
    after_cluster = typed[len(cluster) + 1 :] if cluster else typed
    if len(after_cluster) < _DATE_LENGTH and not run.endswith(f"-{typed}"):
        raise InvalidInputError(
            "id_ambiguous",
            f"{typed} is too short for a command that changes a run; did you mean {run}?",
            hint="Type the id's last six characters, or a prefix that includes its date.",
        )


def _newest_run(services: "Services", cluster: str | None, *, restores: bool) -> tuple[str, str]:
    if cluster is None:
        registered = _registered_ids(services)
        if len(registered) != 1:
            raise InvalidInputError(
                "cluster_not_named",
                f'"latest" is ambiguous: {len(registered)} clusters are registered',
                hint="Pass --cluster ID.",
            )
        cluster = registered[0]
    for record in services.runs.list(cluster, _RUNS_TO_SEARCH if restores else 1):
        if not restores or record.job != "backup":
            return cluster, record.run_id
    services.clusters.get(cluster)
    detail = f"no restore among its newest {_RUNS_TO_SEARCH} runs" if restores else "no runs yet"
    raise PermanentError(
        "run_unknown", f"cluster {cluster} has {detail}", hint=f"List its runs: holdfast run list {cluster}"
    )


def _match_run(services: "Services", cluster: str | None, typed: str) -> tuple[str, str]:
    clusters = [cluster] if cluster else [*_registered_ids(services), UNKNOWN_CLUSTER]
    exact = _query_all(clusters, partial(_runs_with_id, services, typed))
    if exact:
        return exact[0].cluster_id, typed
    runs = {
        each.run_id: each.cluster_id
        for each in _query_all(clusters, lambda each: services.runs.list(each, _RUNS_TO_SEARCH))
    }
    matches = _matches(runs, typed) if typed else []
    if matches:
        run = _single_match(matches, typed, "runs")
        return runs[run], run
    if cluster:
        # A run that has just started is known only to Step Functions.
        return cluster, typed
    raise PermanentError(
        "run_unknown",
        f"no run matches {typed}; partial ids are searched in each cluster's newest {_RUNS_TO_SEARCH} runs",
        hint="Pass --cluster ID, or list a cluster's runs: holdfast run list ID",
    )


def _runs_with_id(services: "Services", run: str, cluster: str) -> list[RunRecord]:
    try:
        return [services.runs.get(cluster, run)]
    except PermanentError as error:
        if error.code != "run_unknown":
            raise
        return []


def newest_runs_of_all(services: "Services", limit: int) -> list[RunRecord]:
    """Return the newest runs of all registered clusters, newest first."""
    records = _query_all(_registered_ids(services), lambda cluster: services.runs.list(cluster, limit))
    return sorted(records, key=lambda record: record.started_at, reverse=True)[:limit]


def _query_all(clusters: Sequence[str], query: Callable[[str], list[RunRecord]]) -> list[RunRecord]:
    with ThreadPoolExecutor(max_workers=_THREADS) as pool:
        return [record for records in pool.map(query, clusters) for record in records]
