"""Runbook text for a control plane that runs as pods in the admin cluster."""

from collections.abc import Iterable

from holdfast.models.restore import RestorePlan
from holdfast.restore.runbooks.rules.runbook import RunbookText
from holdfast.restore.runbooks.rules.runbook_blocks import blocks, revision_bump_block

# Keep the new data too: the operator may still need either copy.
_SWAP_BACK = """back='
    if [ -e "$0/old/member" ]; then
        if [ -e "$1/member" ]; then
            [ ! -e "$0/restored" ] || { echo "$0/restored already has data" && exit 1; }
            mkdir "$0/restored" && mv "$1/member" "$0/restored/member" || exit 1
        fi
        mv "$0/old/member" "$1/member" || exit 1
    fi
    [ -e "$1/member" ] && sync'
wait_for no_pod_is_left || stopped_by workload_not_stopped "nothing was swapped" "$output"
open_volumes
for member in $(member_names); do
    output=$(in_volume "$member" "$back" "$volume" 2>&1 </dev/null) ||
        stopped_by restore_tool_failed "$member" "$output"
done
close_volumes
result '{"back":true}'
"""
# Rename the data that an earlier restore kept. Otherwise it would block this restore, or a rollback would put it back
# instead of the newer data.
_RENAME_KEPT_DATA = """again='[ ! -e "$0" ] || mv "$0" "$0.until-$1"'
wait_for no_pod_is_left || stopped_by workload_not_stopped "nothing was renamed" "$output"
open_volumes
for member in $(member_names); do
    output=$(in_volume "$member" "$again" "$(date +%Y%m%d%H%M%S)" 2>&1 </dev/null) ||
        stopped_by restore_tool_failed "$member" "$output"
done
close_volumes
result '{"aside":true}'
"""


class PodsRunbookText(RunbookText):
    old_data = "`.holdfast-*` in the members' volumes"

    def opening(self, plan: RestorePlan) -> Iterable[str]:
        del plan
        yield (
            "Run everything on the admin workstation, whose `kubectl` reaches the control plane's pods. The admin "
            "cluster must be working."
        )

    def after_no_return(self, plan: RestorePlan) -> Iterable[str]:
        yield "## After step swap"
        yield (
            "Fix the problem and continue: every block is safe to repeat. If the new data turns out to be wrong, put "
            "the old data back as follows:"
        )
        yield "1. Run steps stop-api and stop-etcd again."
        yield "2. Swap the data back in all volumes:"
        yield from blocks(plan.step("swap").commands, _SWAP_BACK)
        yield "3. Start everything: run the steps whose names begin with `start-`."

    def restoring_again(self, plan: RestorePlan) -> Iterable[str]:
        yield "## Restoring again"
        yield (
            "Use this section only if the cluster has been restored, by any method, since this page was generated. "
            "In step `rebuild`, set `token` to a new value, so that old members cannot be mistaken for new ones. If "
            "`bump` has a value, replace it with the output of this command, so that no revision is reused. The step "
            "then reports that number as `bumped`."
        )
        yield revision_bump_block(plan)
        yield "After step `stop-etcd`, rename the data that the earlier restore kept in the volumes:"
        yield from blocks(plan.step("swap").commands, _RENAME_KEPT_DATA)
