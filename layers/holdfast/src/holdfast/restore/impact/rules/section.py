"""The plan's section on what a restore undoes, and the outcome's to-do list."""

from collections import Counter
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from datetime import datetime, timedelta
from itertools import groupby

from holdfast.common.text.command_lines import as_prose
from holdfast.common.text.figures import minute, plural
from holdfast.common.text.name_lists import join_all, join_first
from holdfast.formats.kubernetes.etcd_key import ParsedKey
from holdfast.models.advice import Task, Urgency
from holdfast.models.restore import RestorePlan
from holdfast.models.text import sanitize
from holdfast.models.undoes import Consequence, Undoes
from holdfast.restore.impact.rules.changes import Effect, Prevention, StoredState
from holdfast.restore.impact.rules.prevention import UNSENT, obstacle, preventable, with_prevention
from holdfast.restore.impact.rules.rules import DISKS_UNKNOWN, LEADER_STALE, RULES, in_order
from holdfast.restore.plan.rules.hosts.node_objects import KnownNodes, with_nodes

NOTHING_FOUND = "nothing that Holdfast knows to be harmful"
PREDATES_COMPARISON = "Not compared: an earlier release made this plan."
_OPTION = "--prevent-dangers"
_PURPOSES: dict[Prevention, str] = {
    "keep-retain": "protect those volumes",
    "repeat-revocations": "revoke that access again",
    "suspend-jobs": "suspend those Jobs",
}
_NAMES_PER_RULE = 5
_MAX_TEXT = 1000
_RECENT = timedelta(minutes=5)
_STORAGE = ("persistentvolumes", "storageclasses")


@dataclass(frozen=True)
class Assessment:
    """The effects, dangers first. The other fields are those of `Undoes`."""

    basis: str
    effects: Sequence[Effect] = ()
    gaps: Sequence[str] = ()
    is_compared: bool = False
    list_command: str = ""
    nodes: KnownNodes = field(default_factory=KnownNodes)
    present: StoredState | None = None  # what the backup was compared with


def full_list(assessment: Assessment) -> Undoes:
    """Return one consequence for each object."""
    return _undoes(assessment, [_consequence(each) for each in assessment.effects])


def without_kept(assessment: Assessment, kept: Collection[ParsedKey]) -> Assessment:
    """Account for the objects that the restored data has, although the backup lacks them."""
    known = assessment.nodes
    nodes = {name: node for name, node in known.newest.items() if ParsedKey("nodes", "", name) in kept}
    effects = [each for each in assessment.effects if each.missing not in kept]
    return replace(assessment, effects=effects, nodes=KnownNodes({**known.restored, **nodes}, known.newest))


def with_effects(assessment: Assessment, effects: Sequence[Effect], gaps: Sequence[str] = ()) -> Assessment:
    """Add what the selection of the running records has found."""
    return replace(assessment, effects=in_order((*effects, *assessment.effects)), gaps=(*assessment.gaps, *gaps))


def with_unknown_disks(assessment: Assessment, plan: RestorePlan, known_until: datetime) -> Assessment:
    """Warn if a cluster that has storage may have created disks since its newest known state."""
    if plan.made_at - known_until <= _RECENT or not any(plan.counts.get(each) for each in _STORAGE):
        return assessment
    return with_effects(assessment, [Effect(DISKS_UNKNOWN, minute(known_until))])


def tasks_of(effects: Sequence[Effect]) -> list[str]:
    """Return the outcome's lines for effects that no plan has."""
    consequences, _ = _summarize(Assessment("", in_order(effects)), set())
    return list(to_do_list(Undoes(basis="", consequences=tuple(consequences)), {}))


def with_undoes(plan: RestorePlan, assessment: Assessment, *, prevent: bool) -> RestorePlan:
    """Add the section to a plan, the steps for its Nodes and, with `prevent`, those that prevent its dangers."""
    plan, settled = with_nodes(plan, assessment.nodes)
    assessment = replace(assessment, effects=[each for each in assessment.effects if each.node not in settled])
    reason, candidates = obstacle(plan), preventable(assessment.effects)
    prevented = set(candidates if prevent and not reason else ())
    consequences, omitted = _summarize(assessment, prevented)
    reason = reason if prevent or candidates else ""
    extra = {"omitted_dangers": omitted, "prevention_requested": prevent, "cannot_prevent": reason}
    undoes = _undoes(assessment, consequences).model_copy(update=extra)
    steps = with_prevention(plan, candidates) if prevented else plan.steps
    return plan.model_copy(update={"undoes": undoes, "steps": steps})


def _summarize(assessment: Assessment, prevented: Collection[Effect]) -> tuple[list[Consequence], int]:
    """Return a plan's consequences, and the number of dangers for which it has no room."""
    consequences, omitted = [], 0
    for code, group in groupby(assessment.effects, lambda each: each.code):
        effects, rule = list(group), RULES[code]
        if rule.level != "danger" and not rule.one_by_one:
            names = join_first([each.subject for each in effects], rule.shown)
            consequences.append(_consequence(Effect(code, names, _shared_task(effects, assessment.list_command))))
            continue
        remaining = [each for each in effects if each not in prevented]
        consequences += map(_consequence, remaining[: rule.shown])
        consequences += (_consequence(each, is_prevented=True) for each in effects if each in prevented)
        more = remaining[rule.shown :]
        if more and more[0].name:
            text = f"the same goes for {join_first([each.name for each in more], rule.shown)}"
            consequences.append(_consequence(Effect(code, text)))
        else:
            omitted += len(more)
    return consequences, omitted


def _shared_task(effects: Sequence[Effect], list_command: str) -> str:
    if not (RULES[effects[0].code].task and effects[0].to_do):
        return _restart_task(effects, list_command)
    return effects[0].to_do if len(effects) == 1 else f"To list the command for each: {list_command}"


def _restart_task(effects: Sequence[Effect], list_command: str) -> str:
    """Only a restart of kubelet registers a Node or its CSI drivers again."""
    joined = [each.node for each in effects if each.node and each.missing]
    if not joined:
        return ""
    task = f"restart kubelet on the machines that joined after the backup: {join_first(joined, _NAMES_PER_RULE)}"
    return f"{task}. To list all: {list_command}" if len(joined) > _NAMES_PER_RULE else task


def describe_undoes(undoes: Undoes) -> Iterator[tuple[str, str]]:
    """Yield (label, lines) pairs for the plan's summary."""
    dangers = [_sentences(each.text, each.to_prepare) for each in undoes.dangers if not each.prevented_at]
    if undoes.omitted_dangers:
        dangers.append(f"and {undoes.omitted_dangers} more")
    if dangers:
        yield "danger", "\n".join(dangers)
    if prevention := list(_prevention_lines(undoes)):
        yield "prevents", "\n".join(prevention)
    lines = [each.text for each in undoes.consequences if each.level != "danger"]
    if undoes.complete and not undoes.consequences:
        lines.append(NOTHING_FOUND)
    full = [f"Full list: {undoes.list_command}"] if undoes.list_command and _has_listed_dangers(undoes) else []
    yield "undoes", "\n".join((*lines, *_coverage(undoes), *full))


def _has_listed_dangers(undoes: Undoes) -> bool:
    """Only a comparison finds the dangers that the command lists. The selection's need none."""
    return any(each.code not in (LEADER_STALE, "disk_swapped") for each in undoes.dangers)


def danger_count(undoes: Undoes | None) -> str:
    """Return a sentence for places that have no room for the section, or "" if no danger is left."""
    return f"The plan names {plural(undoes.open_dangers, 'danger')}." if undoes and undoes.open_dangers else ""


def to_do_list(undoes: Undoes, failed: Mapping[str, str]) -> Iterator[str]:
    """Yield the outcome's warnings. `failed` maps the API paths of failed writes to their HTTP status."""
    joined = (each.to_do for each in undoes.consequences if each.code == "node_changes" and each.to_do)
    yield from (Task(each, "each machine that it names", Urgency.REGISTER) for each in joined)
    done = []
    for each in undoes.dangers:
        if (status := failed.get(each.prevented_at)) == UNSENT:
            yield _danger(f"{each.text} (not prevented until the run is resumed). {each.to_do}")
        elif status:
            cause = "timed out" if status == "000" else f"failed with HTTP {status}"
            yield _danger(f"{each.text} (preventing it {cause}). {each.to_do}")
        elif each.code == LEADER_STALE:
            yield Task(_sentences(each.text, each.to_do), urgency=Urgency.FENCE)
        elif not each.prevented_at:
            yield _danger(_sentences(each.text, each.to_do))
        elif each.to_resume:
            yield Task(f"prevented by suspending it: {each.text}. To resume it: {each.to_resume}")
        else:
            done.append(each.text)
    if undoes.omitted_dangers:
        omitted = plural(undoes.omitted_dangers, "danger")
        yield _danger(f"the plan had no room for {omitted}. List all: {undoes.list_command}")
    for each in (each for each in undoes.consequences if each.code in RULES and RULES[each.code].task):
        yield Task(_sentences(each.text, each.to_do)) if each.to_do else each.text
    if done:
        yield f"prevented: {join_first(done, _NAMES_PER_RULE)}"
    if undoes.prevention_requested and not undoes.cannot_prevent:
        not_compared = () if undoes.complete or undoes.dangers else (undoes.basis,)
        yield from (f"{_OPTION} may have missed dangers. {each}" for each in undoes.gaps or not_compared)


def _danger(text: str) -> Task:
    return Task(text, urgency=Urgency.DANGER)


def _sentences(*parts: str) -> str:
    return ". ".join(filter(None, parts))


def _coverage(undoes: Undoes) -> list[str]:
    """Return the basis and the gaps. A command ends its line, so that it can be pasted."""
    with_command = [each for each in undoes.gaps if not each.endswith(".")]
    return [" ".join((undoes.basis, *(each for each in undoes.gaps if each not in with_command))), *with_command]


def _prevention_lines(undoes: Undoes) -> Iterator[str]:
    prevented = [each for each in undoes.dangers if each.prevented_at]
    shown = Counter[str]()
    for each in prevented:
        shown[each.code] += 1
        if shown[each.code] <= _NAMES_PER_RULE:
            yield each.text
    if more := sum(max(count - _NAMES_PER_RULE, 0) for count in shown.values()):
        yield f"and {more} more: see the steps"
    if undoes.cannot_prevent:
        yield f"{_OPTION} cannot work here, because {undoes.cannot_prevent}"
    elif undoes.prevention_requested and not prevented:
        doubt = "" if undoes.complete else ", but not everything was compared"
        yield f"no danger was found that {_OPTION} can prevent{doubt}"
    elif not undoes.prevention_requested:
        possible = {RULES[each.code].prevention for each in undoes.dangers if each.code in RULES}
        if purposes := [purpose for name, purpose in _PURPOSES.items() if name in possible]:
            yield f"to {join_all(purposes)}, start a run with {_OPTION}"


def _undoes(assessment: Assessment, consequences: Sequence[Consequence]) -> Undoes:
    return Undoes(
        basis=sanitize(assessment.basis, _MAX_TEXT),
        complete=assessment.is_compared and not assessment.gaps,
        gaps=tuple(sanitize(each, _MAX_TEXT) for each in assessment.gaps),
        consequences=tuple(consequences),
        list_command=assessment.list_command,
    )


def _consequence(effect: Effect, *, is_prevented: bool = False) -> Consequence:
    rule = RULES[effect.code]
    return Consequence(
        level=rule.level,
        code=effect.code,
        text=sanitize(rule.text.format(as_prose(effect.subject)), _MAX_TEXT),
        to_do=sanitize(effect.to_do, 2 * _MAX_TEXT),
        prevented_at=effect.writes[0].path if is_prevented else "",
        to_resume=sanitize(effect.to_resume, _MAX_TEXT) if is_prevented else "",
        to_prepare=sanitize(effect.to_prepare, _MAX_TEXT),
    )
