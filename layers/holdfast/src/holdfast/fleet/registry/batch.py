"""Applying the files of several clusters. All are checked before the first is stored.

Files conflict if an id is defined twice, their storage overlaps, or a group has two schedules. Two ids that name the
same nodes cause a warning.
"""

from collections.abc import Sequence

from holdfast.common.schedules.groups import is_group_leader, is_paused
from holdfast.common.text.name_lists import summarize
from holdfast.errors import FAMILIES, HoldfastError
from holdfast.fleet.registry.clusters import ApplyResult, apply_cluster, preview_apply
from holdfast.models.audit import Configuration
from holdfast.models.cluster import ClusterSpec
from holdfast.runs.audit.trail import entries
from holdfast.runs.services import Services

_STILL_PAUSED = (
    "the file was not applied, because `holdfast recover` has paused the cluster's backups. Once the cluster is "
    "healthy, apply its file alone: holdfast cluster apply -f FILE"
)


def apply_all(
    services: Services, specs: Sequence[ClusterSpec], *, replace: bool = False, dry_run: bool = False
) -> list[tuple[ApplyResult, tuple[str, ...]]]:
    """Return each cluster's result and changed fields, in the order of `specs`.

    Raises the same errors as `apply_cluster`. The message names the cluster, and those that were already applied.
    """
    results: dict[str, tuple[ApplyResult, tuple[str, ...]]] = {}
    held = _paused_by_recovery(services, specs)
    specs = [held.get(spec.id, spec) for spec in specs]
    for spec in specs:
        try:
            results[spec.id] = preview_apply(services, spec, replace=replace, together=specs)
        except HoldfastError as error:
            raise _naming(error, spec.id, "No cluster was changed") from error
    done: list[str] = []
    # Leaders come last, so that a group whose schedule moves to another cluster never has two.
    for spec in () if dry_run else sorted(specs, key=is_group_leader):
        try:
            applied = apply_cluster(services, spec, replace=replace, together=specs)
        except HoldfastError as error:
            state = f"Applied so far: {summarize(done)}; running the command again is safe"
            raise _naming(error, spec.id, state if done else "No cluster was changed") from error
        previewed, fields = results[spec.id]  # only the preview saw the whole fleet as it was
        results[spec.id] = applied.model_copy(update={"weakened": previewed.weakened}), fields
        done.append(spec.id)
    for name in held:
        result, fields = results[name]
        results[name] = result.model_copy(update={"warnings": (*result.warnings, _STILL_PAUSED)}), fields
    return list(results.values())


def _paused_by_recovery(services: Services, specs: Sequence[ClusterSpec]) -> dict[str, ClusterSpec]:
    """Return the stored specs that `holdfast recover` paused, and that these files would resume.

    A nightly pipeline cannot know whether such a cluster has been restored yet.
    """
    running = {spec.id for spec in specs if not _has_pause(spec)}
    held = {}
    for stored in services.clusters.readable()[0]:
        if stored.id in running and _has_pause(stored):
            recorded = list(entries(services.audit_trail, Configuration, stored.id))
            if recorded and Configuration.model_validate_json(services.audit_trail.read(recorded[-1].key)).recovered:
                held[stored.id] = stored
    return held


def _has_pause(spec: ClusterSpec) -> bool:
    if spec.schedule is None and spec.continuous:
        return spec.continuous.paused
    return is_paused(spec)


def _naming(error: HoldfastError, cluster_id: str, state: str) -> HoldfastError:
    family = next(each for each in FAMILIES if isinstance(error, each))
    return family(error.code, f"{cluster_id}: {error.message.rstrip('.')}. {state}", hint=error.hint)


def clusters_without_file(services: Services, specs: Sequence[ClusterSpec]) -> tuple[str, ...]:
    registered, unreadable = services.clusters.readable()
    return tuple(sorted({*(each.id for each in registered), *unreadable} - {each.id for each in specs}))
