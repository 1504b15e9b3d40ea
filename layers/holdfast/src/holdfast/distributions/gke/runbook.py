"""Runbook text for advanced clusters."""

import shlex
from collections.abc import Iterable

from holdfast.models.restore import RestorePlan
from holdfast.restore.runbooks.rules.runbook import RunbookText
from holdfast.restore.runbooks.rules.runbook_blocks import blocks, shell_code_block

_RENAME_KEPT_DATA = """[ ! -e "$keep" ] || mv "$keep" "$keep.until-$(date +%Y%m%d%H%M%S)"
result "{\\"aside\\":true}"
"""


def quorum_restore_command(kubeconfig: str, user_cluster: str, config: str) -> str:
    """Return the command that rebuilds the control plane from its one surviving node."""
    argv = ["gkectl", "restore", "cluster" if user_cluster else "admin"]
    if user_cluster:
        argv += ["--cluster-name", user_cluster]
    argv += ["--kubeconfig", kubeconfig]
    if not user_cluster:
        argv += ["--config", config or "ADMIN_CLUSTER_CONFIG"]
    return f"{shlex.join(argv)} --control-plane-node IP --ssh-key FILE"


class GkectlRunbookText(RunbookText):
    old_data = "`/var/lib/holdfast-old`"

    def opening(self, plan: RestorePlan) -> Iterable[str]:
        values = plan.step("restore").commands[0].values
        yield "## If one control-plane node still works"
        yield (
            "If two of three nodes have failed, gkectl can rebuild them from the third, with no backup and no data "
            "loss. Run this on the admin workstation, with the working node's address and the nodes' SSH key. If it "
            "succeeds, you are done."
        )
        yield shell_code_block(quorum_restore_command(values["kubeconfig"], values["user_cluster"], values["config"]))
        yield "## What gkectl restore needs"
        yield (
            "- All control-plane machines in the backup are running and accept SSH from the workstation. Do not delete "
            "or recreate them: gkectl resets them itself.\n"
            "- The SSH key from the time of the backup still works on them. If it was rotated, add the old public "
            "key back first, and rotate it after the restore.\n"
            "- The service-account keys from that time are still active."
        )

    def after_no_return(self, plan: RestorePlan) -> Iterable[str]:
        del plan
        yield "## After step restore"
        yield (
            "There is no rollback: gkectl has started to reset the control-plane machines. Leave them running, fix "
            "the problem, and run the block again. If it fails at the same point, send its log to Google support."
        )

    def restoring_again(self, plan: RestorePlan) -> Iterable[str]:
        yield "## Restoring again"
        yield "If you have used this runbook before, first rename the files that the earlier restore left:"
        yield from blocks(plan.step("tidy").commands, _RENAME_KEPT_DATA)
