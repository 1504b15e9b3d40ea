"""Output of a restore plan: the scripts per node, in order, and the point of no return."""

import shlex
from collections.abc import Iterator, Mapping
from typing import TYPE_CHECKING

from rich.text import Text

from holdfast.cli.clusters.check_view import finding_row
from holdfast.cli.output.render import key_value_table, table
from holdfast.cli.restores.object_view import planned_objects
from holdfast.common import node_scripts as node
from holdfast.common.text.figures import moment
from holdfast.models.restore import CHANGE_PHASES
from holdfast.models.text import sanitize
from holdfast.restore.approvals.brief import plan_brief
from holdfast.restore.outcomes.rules.restore_advice import rerun_command
from holdfast.restore.source.rules.source_plan import NEWER_ON_NODES

if TYPE_CHECKING:
    from rich.console import RenderableType

    from holdfast.models.restore import RestorePlan, RestoreStep

NO_RETURN_BANNER = "━━━ point of no return: from here on a failed run can be resumed, but not rolled back ━━━"
# The script variable that receives each kind of grant. The URL is presigned when the step starts, and is a secret.
_GRANT_VARIABLES = {"snapshot": "snapshot_url", "bundle": "bundle_url"}
_URL_PLACEHOLDER = "<presigned when the step starts, passed as a secret>"


def plan_screen(plan: "RestorePlan", *, verbose: bool = False, commands: bool = False) -> "Iterator[RenderableType]":
    """Yield the plan for a reader. Its brief comes last, so that it is directly above the prompt."""
    if verbose or commands:
        yield from (*plan_view(plan, commands=commands), "")
    elif plan.objects and plan.objects.items:
        yield from (planned_objects(plan.objects), "")
    yield from verdict(plan, verbose=verbose or commands)


def plan_view(plan: "RestorePlan", *, commands: bool = False) -> "Iterator[RenderableType]":
    """Yield the plan's findings, steps and hashes. `commands` adds each script's source."""
    yield key_value_table(_header(plan))
    if plan.findings:
        yield ""
        yield table(("RESULT", "CODE", "WHAT"), map(finding_row, plan.findings))
    if plan.objects:
        yield from ("", planned_objects(plan.objects, verbose=True), "", f"digest {plan.digest}")
        return
    if commands:
        yield from _shared_functions(plan)
    if plan.preparation:
        yield from ("", Text("Approval", style="bold"))
        yield from _step(0, plan.preparation, past_no_return=False, commands=commands)
    numbers = {step.name: number for number, step in enumerate(plan.steps, start=1)}
    past_no_return = False
    for phase in CHANGE_PHASES:
        steps = plan.steps_of(phase)
        if not steps:
            continue
        yield ""
        yield Text(phase, style="bold")
        for step in steps:
            if step.no_return and not past_no_return:
                past_no_return = True
                yield Text(NO_RETURN_BANNER, style="bold red")
            yield from _step(numbers[step.name], step, past_no_return=past_no_return, commands=commands)
    yield ""
    yield f"digest {plan.digest}"


def _header(plan: "RestorePlan") -> Iterator[tuple[str, str]]:
    yield "plan", f"{describe_plan(plan)}, made {moment(plan.made_at)}"
    if plan.objects:
        yield "access", plan.objects.route
    elif plan.rancher:
        yield "rancher", f"{plan.rancher.cluster['name']} ({plan.rancher.cluster['id']}) of {plan.rancher.url}"
        yield "fallback", _emergency_backup_text(plan)
    else:
        yield "nodes", f"{', '.join(nodes_of(plan)) or '-'}, over {plan.transport} ({plan.driver})"
        if plan.backup_id:
            hashed = "" if plan.hash_kv is None else f", HashKV {plan.hash_kv}"
            keys = "" if plan.unmerged else f", {sum(plan.counts.values())} keys"
            keys += " with those of the running pods" if plan.merged_snapshot else ""
            yield "database", f"revision {plan.revision}{hashed}{keys}"
        yield "fallback", _emergency_backup_text(plan)
    if plan.requested_by:
        yield "requested by", plan.requested_by
    if plan.allowed:
        yield "allowed", ", ".join(plan.allowed)


def describe_plan(plan: "RestorePlan") -> str:
    origin = f"revision {plan.point.revision}" if plan.point else plan.backup_id or "its nodes' own data"
    if plan.objects and plan.objects.request.undo:
        return f"put back the objects of {plan.cluster_id} that {plan.objects.request.undo} overwrote"
    if plan.objects and (source := plan.objects.request.from_cluster):
        return f"restore objects of {source} from {origin} into {plan.cluster_id}"
    if plan.objects:
        return f"restore objects of {plan.cluster_id} from {origin}"
    if plan.rancher:
        return f"have Rancher restore {plan.cluster_id} from {plan.rancher.request.snapshot}"
    if plan.job == "approve-csrs":
        return f"approve kubelet certificate requests in {plan.cluster_id}"
    if plan.job == "replace-member":
        return f"replace the member of {plan.cluster_id} on {plan.replaced}"
    if plan.job == "restore-quorum":
        return f"restore the quorum of {plan.cluster_id} from a surviving member"
    return f"restore {plan.cluster_id} from {origin}, mode {plan.mode}"


def _emergency_backup_text(plan: "RestorePlan") -> str:
    if plan.job == "approve-csrs":
        return "no backup: etcd's data does not change"
    if plan.source and plan.source.is_own_data and plan.emergency in (None, plan.backup_id):
        return "the data to restore is itself saved as an emergency backup"
    if (
        plan.emergency is None
        and any(each.code == NEWER_ON_NODES for each in plan.findings)
        and plan.assumes
        and not plan.assumes.datastore
    ):
        return "an emergency backup of the newest readable database file"
    if plan.emergency is None:
        missing = any(finding.code == "no_emergency_snapshot" and finding.level != "info" for finding in plan.findings)
        return f"no emergency backup: {'none could be taken' if missing else 'no member responds'}"
    caveat = "; newer writes are lost if they cannot be backed up" if "no_emergency_snapshot" in plan.allowed else ""
    return f"an emergency backup of the current data: {plan.emergency}{caveat}"


def nodes_of(plan: "RestorePlan") -> tuple[str, ...]:
    return tuple(sorted({command.node for step in plan.steps for command in step.commands}))


def _step(number: int, step: "RestoreStep", *, past_no_return: bool, commands: bool) -> "Iterator[RenderableType]":
    yield _indented(_title(number, step), 2)
    for line in short_commands(step):
        yield _indented(line, 5)
    yield _indented(Text("; ".join(_conditions(step, past_no_return=past_no_return)), style="dim"), 5)
    if commands and step.script:
        yield _script(node.step_script(step.script))


def _title(number: int, step: "RestoreStep") -> Text:
    return Text.assemble((f"{number:2} {step.name}", "cyan"), f"  {step.title}")


def _conditions(step: "RestoreStep", *, past_no_return: bool) -> Iterator[str]:
    if len(step.commands) > 1:
        yield "one node at a time" if step.one_by_one else "on all nodes at once"
    yield f"done when {step.done_when}"
    yield f"at most {step.timeout_s} s" if step.timeout_s < 120 else f"at most {step.timeout_s // 60} min"
    if step.undo:
        yield f"undone by {step.undo}"
    elif past_no_return:
        yield "not undone"


def short_commands(step: "RestoreStep") -> Iterator[str]:
    """Yield the script's name with the variables that all nodes share, then each node's own variables.

    Values are shell-quoted, with newlines shown as \\n. Edits are shown as the settings that they change.
    """
    if not (step.commands and step.script):
        yield "run by Holdfast itself, not on a node"
        return
    first, *others = step.commands
    shared = {
        name: value for name, value in first.values.items() if all(each.values.get(name) == value for each in others)
    }
    grants = [f"{_GRANT_VARIABLES[step.grant]}={_URL_PLACEHOLDER}"] if step.grant else []
    yield f"{', '.join(each.node for each in step.commands)}: {' '.join((step.script, *_assignments(shared), *grants))}"
    for each in step.commands:
        node_specific = _assignments({name: value for name, value in each.values.items() if name not in shared})
        if node_specific:
            yield f"  {each.node}: {' '.join(node_specific)}"
        yield from (f"  {each.node}: {sanitize(line, 2000)}" for line in each.changes)


def _assignments(values: "Mapping[str, str]") -> list[str]:
    return [f"{name}={shlex.quote(value)}".replace("\n", "\\n") for name, value in values.items() if name != "edits"]


def _shared_functions(plan: "RestorePlan") -> "Iterator[RenderableType]":
    yield ""
    yield Text("Functions that the scripts share", style="bold")
    for name in (*SHARED_LIBRARIES, *node.function_files(plan.driver)):
        yield _script(node.script(name))


def _script(text: str) -> Text:
    return _indented(text.rstrip("\n").expandtabs(4), 7)


# The libraries that node.restore_script prepends to every script. Distributions add their own.
SHARED_LIBRARIES = ("common", "containers", "restore", "download")


def scripts_of(plan: "RestorePlan") -> dict[str, str]:
    """Return the full text of each script as sent to a node, without its variables."""
    steps = (*plan.steps, plan.preparation) if plan.preparation else plan.steps
    names = {name for step in steps for name in (step.script, step.undo) if name}
    return {name: node.restore_script(name) for name in sorted(names)}


def _indented(part: str | Text, width: int) -> Text:
    """Indent every line without wrapping it."""
    lines = (part if isinstance(part, Text) else Text(part)).split("\n")
    return Text("\n").join(Text(" " * width) + line if line else line for line in lines)


def preview_note(plan: "RestorePlan", *, refused: bool, nodes: tuple[str, ...] = ()) -> Iterator[str]:
    """Yield the last lines of a dry run. `nodes` are the values of `csr approve --node`."""
    if refused:
        codes = [finding.code for finding in plan.findings if finding.level == "refuse"]
        subject = "restore" if plan.job.startswith("restore") else "run"
        yield f"Nothing was changed. The {subject} would be refused: {', '.join(codes)}"
        return
    yield f"Nothing was changed. To start it: {rerun_command(plan)}" + "".join(f" --node {node}" for node in nodes)


def verdict(plan: "RestorePlan", *, verbose: bool = False) -> "Iterator[RenderableType]":
    refusals = [finding for finding in plan.findings if finding.level == "refuse"]
    if refusals:
        codes = ", ".join(dict.fromkeys(finding.code for finding in refusals))
        yield Text.assemble(("refused", "bold red"), f": {codes}")
    else:
        yield Text.assemble(("possible", "bold green"), ": no check blocks it")
    reasons = (f"{finding.text}\n  {finding.hint}" if finding.hint else finding.text for finding in refusals)
    yield key_value_table([*(("why", text) for text in reasons), *plan_brief(plan, None, verbose=verbose)])
