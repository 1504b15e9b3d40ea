"""Applying the files of several clusters. All are checked before the first is stored."""

from collections.abc import Sequence

from holdfast.engine.registry.clusters import ApplyResult, apply_cluster, preview_apply
from holdfast.engine.services import Services
from holdfast.errors import FAMILIES, HoldfastError
from holdfast.models.cluster import ClusterSpec
from holdfast.planning.schedules.groups import is_group_leader
from holdfast.planning.text.name_lists import summarize


def apply_all(
    services: Services, specs: Sequence[ClusterSpec], *, replace: bool = False, dry_run: bool = False
) -> list[tuple[ApplyResult, tuple[str, ...]]]:
    """Return each cluster's result and changed fields, in the order of `specs`.

    Raises the same errors as `apply_cluster`. The message names the cluster, and those that were already applied.
    """
    results: dict[str, tuple[ApplyResult, tuple[str, ...]]] = {}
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
        results[spec.id] = applied, results[spec.id][1]
        done.append(spec.id)
    return list(results.values())


def _naming(error: HoldfastError, cluster_id: str, state: str) -> HoldfastError:
    family = next(each for each in FAMILIES if isinstance(error, each))
    return family(error.code, f"{cluster_id}: {error.message.rstrip('.')}. {state}", hint=error.hint)


def clusters_without_file(services: Services, specs: Sequence[ClusterSpec]) -> tuple[str, ...]:
    registered, unreadable = services.clusters.readable()
    return tuple(sorted({*(each.id for each in registered), *unreadable} - {each.id for each in specs}))
