"""Render a plan as a runbook that needs only a root shell on the nodes, `aws` and `zstd`.

A backup that was taken by running commands on nodes has a runbook. It works even if the nodes have lost their files, or
the backup was restored before.
"""

from collections.abc import Iterable, Iterator
from typing import NamedTuple

from holdfast.common import node_scripts as node
from holdfast.common.naming import RUNBOOK_FUNCTIONS, run_key
from holdfast.models.restore import CHANGE_PHASES, ChangePhase, RestorePlan, RestoreStep
from holdfast.models.storage import Buckets, StorageSpec
from holdfast.restore.impact.rules.section import to_do_list
from holdfast.restore.runbooks.rules.markdown import escape_markdown
from holdfast.restore.runbooks.rules.runbook_blocks import MANUAL_DIR, blocks_of, is_in_folder
from holdfast.restore.runbooks.rules.runbook_prepare import StoredFunctions, prepare, prepare_bundles
from holdfast.restore.runbooks.rules.runbook_rollback import after_no_return, before_no_return, restoring_again
from holdfast.restore.runbooks.rules.runbook_store import decryption_lines, store_lines

_NO_RETURN_WARNING = (
    "> **Point of no return.** Everything so far can be undone: see *Rolling back*. The next step moves the old data "
    "aside. The old data is kept, but from then on you should roll back only if the new data is wrong."
)
_ONLY_ONCE = (
    "## Restoring again",
    "This run's snapshot has a fixed revision, and the pods of its time. To restore again, use the backup's runbook.",
)
# The introduction to each phase.
_PHASE_INTRODUCTIONS = {
    "Shutdown": (
        "All writers and old members must be stopped while the data is replaced. Do not continue until every block "
        "in this section has succeeded on every node."
    ),
    "Restore": "Replace the old data with the new.",
    "RestartCluster": "Start etcd on all nodes first. Start the API servers only after etcd's data has been checked.",
    "Finished": "Check that the cluster works.",
}


class RunbookText:
    """The parts of a runbook that differ between distributions.

    The defaults suit members that are restored individually. `old_data` says where the old data is kept.
    `extra_scripts` are those that the text calls, besides the plan's.
    """

    old_data: str = "`*.holdfast-*` next to etcd's data directory, or `.holdfast-*` inside it if it is a mount point"
    extra_scripts: tuple[str, ...] = ()

    def opening(self, plan: RestorePlan) -> Iterable[str]:
        """Return what the operator must know before starting."""
        del plan
        return ()

    def opening_for(self, plan: RestorePlan, buckets: "Buckets") -> Iterable[str]:
        """Return the opening. Override this if it depends on where the backups are."""
        del buckets
        return self.opening(plan)

    def manual_backup(self, plan: RestorePlan) -> str:
        """Return how to save the current state if Holdfast took no emergency backup."""
        del plan
        return (
            "If an etcd member still responds, back it up first and keep the file: run `etcdctl snapshot save` "
            "against that one member, with its certificates."
        )

    def phase_introduction(self, plan: RestorePlan, phase: ChangePhase) -> str:
        del plan
        return _PHASE_INTRODUCTIONS[phase]

    def after_no_return(self, plan: RestorePlan) -> Iterable[str]:
        """Return how to continue or revert after the point of no return."""
        return after_no_return(plan)

    def restoring_again(self, plan: RestorePlan) -> Iterable[str]:
        """Return what to do first if the cluster was restored after the runbook was written."""
        return restoring_again(plan)


def buckets_of(spec: StorageSpec, default_snapshots: str, default_secrets: str, identity_file: str = "") -> Buckets:
    """Return the spec's buckets, defaulting to the stack's. `identity_file` opens encrypted secrets."""
    snapshots = f"{spec.bucket_of('snapshots') or default_snapshots}/{spec.folder_of('snapshots')}".removesuffix("/")
    secrets = f"{spec.bucket_of('secrets') or default_secrets}/{spec.folder_of('secrets')}".removesuffix("/")
    decryption = decryption_lines(identity_file) if identity_file else ()
    return Buckets(snapshots, secrets, (*store_lines(spec), *decryption), is_encrypted=bool(decryption))


class Runbook(NamedTuple):
    """`page` is Markdown. Its blocks call the shell `functions`, which are stored beside it."""

    page: str
    functions: str = ""


def runbook(
    plan: RestorePlan,
    text: RunbookText,
    buckets: Buckets | None = None,
    *,
    lost_files_plan: RestorePlan | None = None,
    prefix: str = "",
) -> Runbook:
    """Render the runbook as Markdown, with literal values and POSIX sh blocks.

    `text` is the distribution-specific text. `lost_files_plan` is a plan for the same restore that also restores node
    files; its extra steps get their own section. `prefix` is where the runbook is stored (default: with the run).
    """
    names = buckets or Buckets()
    steps = (*plan.steps, *(_lost_file_steps(lost_files_plan) if lost_files_plan else ()))
    functions = node.runbook_file(_script_distribution(plan), sorted({*_scripts_of(steps), *text.extra_scripts}))
    stored = StoredFunctions((prefix or run_key(plan.cluster_id, plan.run_id, "")) + RUNBOOK_FUNCTIONS, functions)
    parts = [
        *_introduction(plan, text, names),
        *prepare(plan, stored, names.snapshots, names.secrets, names.store, is_encrypted=names.is_encrypted),
        *_steps(plan, text),
        *_dangers(plan),
        *(_lost_files(lost_files_plan, names) if lost_files_plan else ()),
        *before_no_return(plan),
        *text.after_no_return(plan),
        *(_ONLY_ONCE if plan.merged_snapshot else text.restoring_again(plan)),
        *_counts(plan),
    ]
    return Runbook("\n\n".join(parts) + "\n", functions)


def _scripts_of(steps: Iterable[RestoreStep]) -> Iterator[str]:
    for step in (step for step in steps if step.commands):
        if not step.by_hand:
            yield step.script
        if step.undo:
            yield step.undo


def _introduction(plan: RestorePlan, text: RunbookText, buckets: Buckets) -> Iterator[str]:
    if plan.job == "approve-csrs":
        yield f"# Approve kubelet certificate requests of {plan.cluster_id} manually"
        scope = "client certificates first, then serving certificates"
    elif plan.job == "restore":
        yield f"# Restore {plan.cluster_id} from {plan.backup_id} manually"
        scope = f"mode {plan.mode}"
    elif plan.job == "restore-quorum":
        yield f"# Restore the quorum of {plan.cluster_id} from a surviving member manually"
        scope = "no backup"
    else:
        yield f"# Replace the member of {plan.cluster_id} on {plan.replaced} manually"
        scope = "one member"
    tools = "`aws`, `zstd` and credentials for the buckets"
    if is_in_folder(buckets.snapshots):
        tools = "`zstd` and the data folder"
    yield (
        f"Generated {plan.made_at:%Y-%m-%d %H:%M} UTC for run `{plan.run_id}` ({plan.driver}, {scope}). You need a "
        f"root shell on {', '.join(nodes_of(plan))}, and one machine with {tools}. "
        "You do not need Holdfast or Python."
    )
    yield (
        "Work from top to bottom. Paste each block unchanged into a root shell on every node in its first line (sh, "
        "dash or bash; from any other shell, run `sh` first). A block prints one line of JSON on success and "
        "`STOP: ...` on failure. After `STOP`, fix the problem and run the block again: blocks are always safe to "
        "repeat. Old data is never deleted, only moved aside on the same disk."
    )
    yield from text.opening_for(plan, buckets)
    if plan.job == "restore":
        yield ("If the cluster has been restored since this page was generated, start with *Restoring again*.")
    if plan.emergency:
        yield f"Holdfast took an emergency backup of the previous state: `{plan.emergency}`."
    elif plan.job == "restore":
        yield text.manual_backup(plan)
    findings = [
        f"- `{each.code}`: {escape_markdown(each.text)}. {escape_markdown(each.hint)}".rstrip()
        for each in plan.findings
    ]
    if findings:
        yield "Findings when this page was generated:"
        yield "\n".join(findings)


def _script_distribution(plan: RestorePlan) -> str:
    """Return the distribution that provides the steps' scripts, which may differ from the cluster's driver."""
    return next((step.script.partition("/")[0] for step in plan.steps if "/" in step.script), plan.driver)


def nodes_of(plan: RestorePlan) -> tuple[str, ...]:
    """Return the plan's nodes in order of first appearance."""
    return tuple(dict.fromkeys(command.node for step in plan.steps for command in step.commands))


def _steps(plan: RestorePlan, text: RunbookText) -> Iterator[str]:
    numbers = {step.name: number for number, step in enumerate(plan.steps, start=1)}
    warned = False
    for phase in CHANGE_PHASES:
        steps = [step for step in plan.steps_of(phase) if step.commands]
        if not steps:
            continue
        yield f"## {phase}"
        yield text.phase_introduction(plan, phase)
        for step in steps:
            if step.no_return and not warned:
                warned = True
                yield _NO_RETURN_WARNING
            yield from _step(numbers[step.name], step, plan)
    yield (
        f"Once the cluster works, remove `{MANUAL_DIR}` (functions, snapshot and bundles) from every node, and the "
        "working directory from your own machine: they contain every Secret. Delete the old data when you no "
        f"longer need it. It is in {text.old_data}."
    )


def _dangers(plan: RestorePlan) -> Iterator[str]:
    """Render the to-do list, because a manual restore has no outcome. It is indented, so that it stays text."""
    if plan.undoes and (tasks := tuple(to_do_list(plan.undoes, {}))):
        yield "## What the restore has undone"
        yield "Deal with these once the API responds. A danger is prevented only if its step reported no failed write."
        yield from (f"    {each}" for each in tasks)


def _step(number: int, step: RestoreStep, plan: RestorePlan) -> Iterator[str]:
    yield f"### {number}. {step.name}"
    nodes = ", ".join(command.node for command in step.commands)
    order = "one after the other, in this order" if step.one_by_one else "in parallel, with one terminal per node"
    where = nodes if len(step.commands) == 1 else f"{nodes}: {order}"
    yield f"{step.title}. Where: {where}. It may take up to {_duration(step.timeout_s)}."
    yield from blocks_of(step)
    yield (
        f"Continue when {step.done_when}"
        + "".join(f"; {_describe_agreement_check(name, step, plan)}" for name in step.agree)
        + "."
    )


def _lost_file_steps(plan: RestorePlan) -> list[RestoreStep]:
    names = ("fetch-bundle", "edit-files", "swap-files", "start-kubelet", "enable-units")
    return [step for step in plan.steps if step.name in names]


def _lost_files(plan: RestorePlan, buckets: Buckets) -> Iterator[str]:
    """Render the extra steps for nodes that lost their files."""
    steps = _lost_file_steps(plan)
    if not steps:
        return
    yield "## Nodes that lost their files"
    yield (
        "Use this section only on nodes that lost certificates, keys or manifests. This includes new hosts with the "
        "old names and addresses. First make sure that kubelet, a container runtime and the etcd image "
        "(`crictl pull`) are installed. Complete this section after step `stop-etcd` and before step `swap`. On such "
        "a node, a stop block may report a missing manifest or unit. Continue only if neither etcd nor an API server "
        "runs there."
    )
    if any(step.name == "enable-units" for step in steps):
        yield "systemd runs etcd here, so install `etcd`, `etcdctl` and `etcdutl` at their old paths, not an image."
    yield from prepare_bundles(plan, buckets.secrets, is_encrypted=buckets.is_encrypted)
    for step in steps:
        yield f"### {step.name}"
        yield f"{step.title}."
        yield from blocks_of(step)
        yield f"Continue when {step.done_when}."


def _duration(seconds: int) -> str:
    return f"{seconds} seconds" if seconds < 120 else f"{-(-seconds // 60)} minutes"


def _describe_agreement_check(name: str, step: RestoreStep, plan: RestorePlan) -> str:
    if name == "same-members":
        bump = step.commands[0].values.get("bump") or "0"
        return f"`members` must be the same list on every node, and `bumped` must be {bump} on each"
    if name == "one-leader":
        return "`cluster_id` and `leader` must be the same on every node"
    if name == "same-counts":
        return "the counts must match *Counts* (an unverified backup has no such section)"
    revision = step.commands[0].values.get("at", "0")
    if revision == "0":
        return f"`alike` must be {len(step.commands)} on every node"
    same = "`hash` must be the same on every node (if `at` is 0, `alike` must equal the number of nodes)"
    expected = plan.expected_hash
    if expected and revision == str(expected.revision):
        return f"{same}, and must be {expected.hash}, the backup's hash at this revision"
    return same


def _counts(plan: RestorePlan) -> Iterator[str]:
    if plan.counts:
        yield "## Counts"
        source = "the run's snapshot" if plan.merged_snapshot else f"the backup, at revision {plan.revision}"
        yield f"Objects in {source}. The row `other keys` appears as `other` in the block's output."
        yield "\n".join(
            [
                "| resource | objects |",
                "|---|---|",
                *(f"| {escape_markdown(name)} | {count} |" for name, count in plan.counts.items()),
            ]
        )
