"""Runbook sections for rolling back: undo each step or, after the point of no return, swap the data back."""

from collections.abc import Iterator

from holdfast.models.restore import RestorePlan, RestoreStep
from holdfast.restore.runbooks.rules.runbook_blocks import blocks, revision_bump_block, undo_blocks_of

# Keep the new data too: the operator may still need either copy.
SWAP_BACK = """keep_dir
if [ -d "$keep/old/member" ]; then
    not_in_use
    mkdir -p "$keep/restored"
    if [ -e "$data_dir/member" ]; then
        [ ! -e "$keep/restored/member" ] || give_up restore_data_in_the_way "$keep/restored already has data"
        move "$data_dir/member" "$keep/restored/member"
    fi
    move "$keep/old/member" "$data_dir/member"
    sync
fi
[ -d "$data_dir/member" ] || give_up restore_nothing_rebuilt "this node has no old data"
result "{\\"back\\":true}"
"""
# Rename the data that an earlier restore kept. Otherwise it would block this restore, or a rollback would put it back
# instead of newer data.
_RENAME_KEPT_DATA = """keep_dir
[ -d "$data_dir/member" ] || give_up restore_data_in_the_way "no data in $data_dir: did the last restore finish?"
for each in old restored old-files brought; do
    [ ! -e "$keep/$each" ] || move "$keep/$each" "$keep/$each.until-$(date +%Y%m%d%H%M%S)"
done
result "{\\"aside\\":true}"
"""


def before_no_return(plan: RestorePlan) -> Iterator[str]:
    steps = [step for step in _reversible_steps(plan) if step.undo]
    if not steps:
        return
    no_return = first_no_return(plan)
    yield "## Rolling back"
    yield (
        f"You can roll back until step `{(no_return or steps[-1]).name}` has started on any node. Work from top to "
        "bottom, and skip steps that you never started. The cluster returns to its previous state."
    )
    for step in reversed(steps):
        yield f"### Undo {step.name}"
        yield from undo_blocks_of(step)


def first_no_return(plan: RestorePlan) -> RestoreStep | None:
    return next((step for step in plan.steps if step.no_return), None)


def _reversible_steps(plan: RestorePlan) -> list[RestoreStep]:
    no_return = first_no_return(plan)
    return list(plan.steps if no_return is None else plan.steps[: plan.steps.index(no_return)])


def after_no_return(plan: RestorePlan) -> Iterator[str]:
    no_return = first_no_return(plan)
    if no_return is None:
        return
    yield f"## After step {no_return.name}"
    if plan.job == "replace-member":
        yield (
            f"The other members have moved on, so never put the old data back on {plan.replaced}. Fix the problem and "
            "continue, or start over with a new plan: a member that is removed or still a learner does no harm."
        )
        return
    yield (
        "Fix the problem and continue: every block is safe to repeat. If the new data turns out to be wrong, put the "
        "old data back as follows. Always do this on all nodes: mixing members with old and new data corrupts the "
        "cluster."
    )
    numbers = {step.name: number for number, step in enumerate(plan.steps, start=1)}
    stop = [f"{numbers[step.name]} ({step.name})" for step in plan.steps if step.name.startswith("stop-")]
    yield f"1. Run steps {', '.join(stop)} again on all nodes."
    yield "2. Swap the data back on every node that had data:"
    moved = [command for step in plan.steps if step.script in ("swap", "put_aside") for command in step.commands]
    yield from blocks(moved, SWAP_BACK)
    swap_files = next((step for step in plan.steps if step.script == "swap_files"), None)
    if swap_files:
        yield "3. Put the replaced files back (only possible before step `tidy`):"
        yield from undo_blocks_of(swap_files)
    start_scripts = ("start_pods", "start_unit", "start_containers", "start_api")
    start = [step for step in plan.steps_of("RestartCluster") if step.script.rpartition("/")[2] in start_scripts]
    start_steps = ", ".join(f"{numbers[step.name]} ({step.name})" for step in start)
    item_number = 4 if swap_files else 3
    yield f"{item_number}. Start everything with the blocks of steps {start_steps}, then restart the kubelets."


def restoring_again(plan: RestorePlan) -> Iterator[str]:
    """Yield the section on reusing a runbook. The runbook stored with a backup may be used for several restores."""
    if plan.job != "restore":
        return
    yield "## Restoring again"
    yield (
        "Use this section only if the cluster has been restored, by any method, since this page was generated. In "
        "every block of step `rebuild`, set `token` to the same new value, so that old members cannot be mistaken "
        "for new ones. If `bump` has a value, replace it everywhere with the output of the next block, so that "
        "no revision is reused. Step `rebuild` should then print that number as `bumped`."
    )
    yield revision_bump_block(plan)
    yield "Then rename the data that the earlier restore set aside, on every node that has data:"
    swapped = [command for step in plan.steps if step.script in ("swap", "put_aside") for command in step.commands]
    yield from blocks(swapped, _RENAME_KEPT_DATA)
