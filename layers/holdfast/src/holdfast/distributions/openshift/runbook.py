"""Runbook text for OpenShift."""

from collections.abc import Iterable, Iterator

from holdfast.models.restore import NodeCommand, RestorePlan
from holdfast.restore.runbooks.rules.runbook import RunbookText
from holdfast.restore.runbooks.rules.runbook_blocks import blocks
from holdfast.restore.runbooks.rules.runbook_rollback import first_no_return

# Progress markers and old data are kept in a folder named after the run. Rename it, or the next restore would use them.
_RENAME_KEPT_DATA = """[ ! -e "$keep" ] || move "$keep" "$keep.until-$(date +%Y%m%d%H%M%S)"
rm -rf "$stage" "$stage.part"
result "{\\"aside\\":true}"
"""


class OpenShiftRunbookText(RunbookText):
    old_data = "`/var/lib/holdfast-old` and `/var/lib/etcd-backup`"

    def opening(self, plan: RestorePlan) -> Iterable[str]:
        return ssh_session_advice(plan)

    def after_no_return(self, plan: RestorePlan) -> Iterable[str]:
        no_return_step = first_no_return(plan)
        if no_return_step is None or plan.job == "replace-member":
            return super().after_no_return(plan)
        return after_vendor_script(plan, no_return_step.name)

    def restoring_again(self, plan: RestorePlan) -> Iterable[str]:
        return restoring_again(plan)


def ssh_session_advice(plan: RestorePlan) -> Iterator[str]:
    """Advise opening SSH sessions if the job stops the API."""
    if plan.job in ("restore", "restore-quorum"):
        yield (
            "Open an SSH session to every host before you begin, and keep it open: `oc debug` and new logins stop "
            "working when the API servers stop. Never run these commands in a debug pod."
        )


def after_vendor_script(plan: RestorePlan, step: str) -> Iterator[str]:
    """Yield the instructions for continuing after a failure in or after `step`."""
    kept = _work_dir(plan)
    yield f"## After step {step}"
    yield (
        "Fix the problem and continue: every block is safe to repeat. Before the vendor's script runs again, the data "
        f"that it replaced is moved to `{kept}`. The vendor offers no rollback from here, but the old data is kept. On "
        f"this step's host it is in `/var/lib/etcd-backup/member` or under `{kept}`; on the others, in `/var/lib/etcd` "
        f"or `{kept}/etcd`. Never put it back on only one host: mixing old and new data corrupts the cluster."
    )


def restoring_again(plan: RestorePlan) -> Iterator[str]:
    if plan.job != "restore":
        return
    yield "## Restoring again"
    yield (
        "Use this section only if the cluster has been restored, by any method, since this page was generated. On "
        "every host, first rename the markers and data that the earlier restore kept:"
    )
    nodes = dict.fromkeys(command.node for step in plan.steps for command in step.commands)
    stage = next((step.commands[0].values["stage"] for step in plan.steps if step.name == "fetch"), "")
    values = {"keep": _work_dir(plan), "stage": stage}
    yield from blocks((NodeCommand(node=node, values=values) for node in nodes), _RENAME_KEPT_DATA)


def _work_dir(plan: RestorePlan) -> str:
    return next(
        (command.values["keep"] for step in plan.steps for command in step.commands if "keep" in command.values), ""
    )
