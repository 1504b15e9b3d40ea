"""Authorizing API callers and chat users against the stored access file."""

from collections.abc import Callable, Iterable

from holdfast.common.access import decide, limited_roles
from holdfast.common.naming import is_named_after
from holdfast.errors import PermanentError, RefusedError, none_on
from holdfast.models.access import AccessSpec, Action, Caller, Decision
from holdfast.models.cluster import ClusterSpec
from holdfast.runs.audit.access_file import checked_access
from holdfast.runs.rules.shared_nodes import SharedNodes
from holdfast.runs.services import Services

_RUNS_READ = 5


def authorize(services: Services, caller: Caller, *actions: Action, cluster: str = "", run: str = "") -> Decision:
    """Return the decision that allows one of the actions. Raises RefusedError `access_denied`.

    Limited roles count only if `cluster` is given, and `run`, if any, belongs to it.
    """
    access = _access(services, caller)
    limits = limited_roles(access, caller)
    if limits and run and not _is_run_of(services, cluster, run):
        cluster = ""
    group = _group_of(services, cluster) if cluster and any(each.groups for each in limits) else ""
    decisions = [decide(access, caller, action, cluster, group) for action in actions]
    allowed = next((each for each in decisions if each.allowed), None)
    if allowed is None:
        raise _denied(decisions[0])
    return allowed


def authorize_change(services: Services, caller: Caller, action: Action, cluster: str, run: str = "") -> Decision:
    """Like `authorize`, but a limited role must also cover every other id that leads to the same nodes."""
    decision = authorize(services, caller, action, cluster=cluster, run=run)
    access = _access(services, caller)
    if decide(access, caller, action).allowed:
        return decision
    fleet = with_recorded_machines(services, services.clusters.readable()[0])
    specs = {each.id: _with_machines_of_runs(services, each) for each in fleet}
    for other in SharedNodes(specs.values()).others(specs[cluster]) if cluster in specs else ():
        denial = decide(access, caller, action, other, specs[other].group or "")
        if not denial.allowed:
            raise _denied(
                denial.model_copy(update={"reason": f"{denial.reason}, which has the same nodes as {cluster}"})
            )
    return decision


def _with_machines_of_runs(services: Services, spec: ClusterSpec) -> ClusterSpec:
    """Earlier releases recorded a cluster's machines only in its runs."""
    for record in services.runs.list(spec.id, _RUNS_READ) if spec.transport.open_tags else ():
        if record.spec and (instances := ClusterSpec.model_validate_json(record.spec).transport.instances):
            return spec.with_instances(instances)
    return spec


def cluster_filter(services: Services, caller: Caller) -> Callable[[str], bool] | None:
    """Return a test of which cluster ids the caller may view, or None if all. Raises RefusedError `access_denied`."""
    access = _access(services, caller)
    decision = decide(access, caller, "view")
    if decision.allowed:
        return None
    if not limited_roles(access, caller):
        raise _denied(decision)
    groups = {spec.id: spec.group or "" for spec in services.clusters.readable()[0]}
    return lambda cluster: decide(access, caller, "view", cluster, groups.get(cluster, "")).allowed


def _access(services: Services, caller: Caller) -> AccessSpec | None:
    # Without a file, chat callers are denied anyway.
    return checked_access(services) if caller.kind == "iam" else services.access.get()


def _group_of(services: Services, cluster: str) -> str:
    try:
        return services.clusters.get(cluster).group or ""
    except PermanentError as error:
        if error.code not in ("cluster_unknown", "cluster_unreadable"):
            raise
        return ""


def _is_run_of(services: Services, cluster: str, run: str) -> bool:
    """Step Functions knows a run by its id alone, so another cluster's run could be reached through this cluster."""
    if is_named_after(run, cluster):
        return True
    return bool(cluster) and none_on("run_unknown", lambda: services.runs.get(cluster, run)) is not None


def _denied(decision: Decision) -> RefusedError:
    hint = "Ask an admin for access. To see who has which role: holdfast access show"
    return RefusedError("access_denied", decision.reason, hint=hint)


def with_recorded_machines(services: Services, fleet: Iterable[ClusterSpec]) -> list[ClusterSpec]:
    """Add the tagged machines that the table records, because another cluster's store may be unreachable."""
    specs = list(fleet)
    recorded = services.clusters.instances() if any(each.transport.open_tags for each in specs) else {}
    return [each.with_instances(recorded.get(each.id, {})) for each in specs]
