"""The short form of a plan: what is restored, what is lost, what stops, and what the operator must do.

The terminal, the e-mail and the chat show it. It arranges the facts of impact.py and the plan's findings. A fact or a
warning is shown unless this module knows it to be a mere reason, so that no new warning of a loss can go missing.
"""

from collections.abc import Iterator
from datetime import UTC, tzinfo

from holdfast.catalogue.rules.backup_doubts import is_about_assessment
from holdfast.catalogue.rules.data_loss import CLUSTER_LOST_DATA
from holdfast.common.text.name_lists import join_all
from holdfast.distributions import distribution_of
from holdfast.models.plan import Finding
from holdfast.models.restore import RestorePlan
from holdfast.restore.approvals.impact import estimate_impact
from holdfast.restore.diagnosis.rules.plan_findings import OUTAGE_CAUSE
from holdfast.restore.execution.rules.restore_nodes import FILE_RESTORING_MODES
from holdfast.restore.outcomes.rules.tasks import is_repetition, is_task
from holdfast.restore.plan.rules.checks.move_findings import HOSTS_REPLACED
from holdfast.restore.plan.rules.restore_scope import NODES_LEFT_OUT
from holdfast.restore.source.rules.restore_loss import NEWER_IN_LOG, WRITTEN_SINCE
from holdfast.restore.source.rules.rivals import HISTORIES_DIVERGED
from holdfast.restore.source.rules.source_plan import NEWER_ON_NODES
from holdfast.restore.workloads.rules.plans import describe_operated

type _Facts = dict[str, str]

_OVERWRITTEN = "objects_overwritten"
# The findings that are shown as facts.
_IN_IMPACT = (
    *(WRITTEN_SINCE, NEWER_IN_LOG, NEWER_ON_NODES, HISTORIES_DIVERGED),
    *(NODES_LEFT_OUT, CLUSTER_LOST_DATA, OUTAGE_CAUSE, _OVERWRITTEN),
)
# The notes that are not about this run.
_UNRELATED = ("distribution_ended",)
# The labels of the facts that add to what is restored.
_SCOPE = (
    *("point", "avoids", "selection", "objects", "files", "instances"),
    *("machines", "API", "differs", "release", "kubernetes"),
)


def plan_brief(plan: RestorePlan, zone: tzinfo | None = UTC, *, verbose: bool = False) -> Iterator[tuple[str, str]]:
    """Yield (label, lines) pairs. `verbose` adds the reasons. A point's times are in `zone`; None is the local one."""
    facts: _Facts = {}
    for label, text in estimate_impact(plan, zone):
        facts[label] = f"{facts[label]}\n{text}" if label in facts else text
    if not verbose:
        facts |= _short_forms(plan)
        for label in _reasons(plan):
            facts.pop(label, None)
    elif plan.applications and "stays" in facts:
        facts["stays"] = describe_operated(plan.applications.operated, verbose=True)
    restores = _restores(plan, facts, verbose)
    scope = [(label, facts.pop(label)) for label in _SCOPE if label in facts]
    lost, stops, to_do = _lost(plan, facts), _stops(plan, facts, verbose), _to_do(plan, facts)
    rows = (
        ("restores" if plan.job != "approve-csrs" else "approves", restores),
        *scope,
        ("lost", lost),
        *facts.items(),
        ("stops", stops),
        *_other_findings(plan, verbose),
        ("to do", to_do),
    )
    return ((label, text) for label, text in rows if text)


def _short_forms(plan: RestorePlan) -> _Facts:
    short = {}
    if plan.source and plan.source.diverged:
        hint = "The plan with --verbose lists the commands that restore those instead."
        short["diverged"] = f"{'; '.join(plan.source.diverged)}. {hint}"
    differences = plan.comparison.differences if plan.comparison else ()
    lost = [each for each in differences if each.kind == "lost"]
    if len(lost) > 1 and len({each.handling for each in lost}) == 1 and lost[0].handling:
        merged = f"{join_all([each.node for each in lost])} are lost; for each, {lost[0].handling}"
        is_mapped = plan.hosts is not None and bool(plan.hosts.moved)  # `machines` has the other differences
        others = (f"{each}: {each.handling or 'not handled'}" for each in differences if each not in lost)
        short["differs"] = "\n".join((merged, *(() if is_mapped else others)))
    return short


def _reasons(plan: RestorePlan) -> Iterator[str]:
    """Yield the labels of the facts that, in this plan, warn of nothing or repeat another."""
    yield from ("meanwhile", "dry run")
    source, comparison, undoes = plan.source, plan.comparison, plan.undoes
    doubts_nodes = _passes_over_data_on_nodes(plan)
    if not doubts_nodes:
        yield "not used"
    diagnoses = (each for each in plan.findings if each.code in (OUTAGE_CAUSE, CLUSTER_LOST_DATA))
    if not (doubts_nodes or any(each.level == "warn" for each in diagnoses)):
        yield "diagnosis"
    if source and (source.diverged or (_has_newest_of_nodes(plan) and len(source.alternatives) == 1)):
        yield "alternatives"  # the histories that `diverged` names, and what is stored, which is older
    if source and source.files_from == plan.backup_id and not source.keeps_files:
        yield "files"  # `restores` mentions them
    if plan.hosts and not plan.hosts.api_address:
        yield "API"
    if comparison and {comparison.before, comparison.in_backup} <= {(), comparison.after}:
        yield "release"
    if comparison and source and source.left_out and comparison.differences == comparison.of_kind("lost"):
        yield "differs"
    if undoes and not (undoes.consequences or undoes.gaps) and (undoes.complete or _is_from_nodes(plan)):
        yield "undoes"


def _passes_over_data_on_nodes(plan: RestorePlan) -> bool:
    """Return whether the nodes have data that the source may lack, other than that which `lost` accounts for."""
    source = plan.source
    if source is None or _has_newest_of_nodes(plan):
        return False
    on_nodes = (each for each in plan.lost.copies if each.is_on_node) if plan.lost else ()
    return bool(source.not_compared) or len(source.rejected) > sum(each.condition == "damaged" for each in on_nodes)


def _has_newest_of_nodes(plan: RestorePlan) -> bool:
    source = plan.source
    return source is not None and _is_from_nodes(plan) and bool(source.node) and not source.diverged


def _is_from_nodes(plan: RestorePlan) -> bool:
    return plan.source is not None and (plan.source.is_own_data or plan.source.kind == "vendor")


def _restores(plan: RestorePlan, facts: _Facts, verbose: bool) -> str:
    source, backup, cluster = facts.pop("source", ""), facts.pop("backup", ""), plan.cluster_id
    if plan.objects and plan.objects.request.undo:
        return f"the objects of {cluster} that {plan.objects.request.undo} overwrote"
    if plan.rancher:
        return f"{cluster} through Rancher, from {backup}\n{facts.pop('restores')}"
    if plan.job == "approve-csrs":
        return f"the kubelet certificate requests in {cluster} that pass the checks"
    if plan.job == "replace-member":
        return f"the member of {cluster} on {plan.replaced}, from the other members"
    subject = f"objects of {cluster}" if plan.objects else cluster
    files = ", with keys and manifests"
    files = files if plan.mode in FILE_RESTORING_MODES and "files" not in facts else ""
    if plan.objects and source:
        facts["source"] = source  # another cluster or namespace, which a copy comes from
    if plan.point:
        return f"{subject} from {source if plan.source else 'a point in time'} ({backup}){files}"
    if plan.source and (plan.source.kind != "backup" or plan.source.may_continue):
        return f"{subject} from {source}{files}" + (f"\nits backup: {backup}" if verbose and backup else "")
    if plan.backup_id:
        return f"{subject} from {plan.backup_id}, {backup}{files}"
    return f"the quorum of {cluster} from a surviving member"


def _lost(plan: RestorePlan, facts: _Facts) -> str:
    lost = facts.pop("lost", "")
    if plan.objects:
        overwrites = (_with_hint(each) for each in plan.findings if each.code == _OVERWRITTEN)
        return "\n".join(overwrites) or "nothing that the cluster has now"
    if plan.job == "approve-csrs":
        return ""
    if plan.job == "replace-member":
        lost = lost or "nothing that the other members have"
    return "\n".join(filter(None, (lost or "any writes that the surviving member lacks", _fallback(plan))))


def _fallback(plan: RestorePlan) -> str:
    """Say what becomes of the current data, unless that is what the run restores."""
    if plan.source and plan.source.is_own_data and plan.emergency in (None, plan.backup_id):
        return ""
    if plan.emergency is None:
        return _without_emergency_backup(plan)
    caveat = "; newer writes are lost if they cannot be backed up" if "no_emergency_snapshot" in plan.allowed else ""
    return f"the current data is saved first, up to 30 s before the stop, as backup {plan.emergency}{caveat}"


def _without_emergency_backup(plan: RestorePlan) -> str:
    if any(each.code == "no_emergency_snapshot" and each.level != "info" for each in plan.findings):
        return ""  # that finding says why
    if _is_down(plan) and any(each.code == NEWER_ON_NODES for each in plan.findings):
        return "the newest readable database file is saved first, as an emergency backup"
    return "no emergency backup is taken: no member responds"


def _is_down(plan: RestorePlan) -> bool:
    return plan.assumes is not None and plan.assumes.datastore is None


def _stops(plan: RestorePlan, facts: _Facts, verbose: bool) -> str:
    downtime, pods = facts.pop("downtime", ""), facts.pop("pods", "")
    if plan.job == "replace-member":
        return f"the control plane on {plan.replaced}, until its member has rejoined"
    if not downtime:
        return ""
    if not (verbose or plan.rancher):
        measured = distribution_of(plan.driver).api_downtime
        downtime = f"{measured} (an estimate; more for a large database)" if measured else ""
        downtime = downtime or f"not measured on {plan.driver}"
    applications = plan.applications
    is_exact = applications is not None and (applications.exact_requested or bool(applications.exact_because))
    if applications and _is_from_nodes(plan) and not (verbose or is_exact or applications.pods):
        pods = "any pod that is newer than the restored data" if plan.lost and plan.lost.copies else ""
    is_down = _is_down(plan) and not plan.rancher
    api = "the Kubernetes API, which has no etcd now, stays down" if is_down else "the Kubernetes API"
    return "\n".join(filter(None, (f"{api}: {downtime}", pods)))


def _to_do(plan: RestorePlan, facts: _Facts) -> str:
    lines = [facts.pop("keep off", "")]
    tasks = filter(_is_for_the_operator, plan.findings)
    lines += [_task_text(each) for each in tasks if not is_repetition(plan, each)]
    differences = plan.comparison.differences if plan.comparison else ()
    lost = [each.node for each in differences if each.kind == "lost"]
    has_successors = plan.hosts is not None or any(each.kind == "added" for each in differences)
    if lost and not has_successors:
        lines.append(f"After the restore, replace {join_all(lost)}.")
    return "\n".join(filter(None, lines))


def _is_for_the_operator(finding: Finding) -> bool:
    is_hint = finding.code == HOSTS_REPLACED and finding.level != "refuse"
    return (is_task(finding) or is_hint) and finding.code not in _IN_IMPACT


def _task_text(finding: Finding) -> str:
    return finding.hint if finding.code == "revisions_repeat" else _with_hint(finding)


def _other_findings(plan: RestorePlan, verbose: bool) -> Iterator[tuple[str, str]]:
    """Yield the warnings, and the notes that advise something or name objects that are left out."""
    hidden = _IN_IMPACT if verbose else (*_IN_IMPACT, *_UNRELATED)
    for each in plan.findings:
        if each.level == "refuse" or each.code in hidden or _is_for_the_operator(each):
            continue
        if is_about_assessment(each):
            if each.hint and each.level == "warn":
                yield "note", each.hint
        elif each.code == "cluster_healthy" and each.level == "warn" and not _is_down(plan):
            yield "warning", f"[{each.code}] etcd is running with a quorum (allowed)"  # `lost` has the consequence
        elif each.level == "warn":
            yield "warning", f"[{each.code}] {_with_hint(each)}"
        elif each.code == "no_emergency_snapshot" and _is_down(plan) and plan.emergency is None:
            continue  # `lost` says so
        elif each.hint or plan.objects or plan.point:
            yield "note", f"[{each.code}] {_with_hint(each)}"


def _with_hint(finding: Finding) -> str:
    return f"{finding.text}. {finding.hint}" if finding.hint else finding.text
