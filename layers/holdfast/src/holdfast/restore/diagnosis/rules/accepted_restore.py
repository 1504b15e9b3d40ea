"""Adjust the advice if the restore would be refused. restore/diagnosis/accepted_advice.py asks the planner."""

from collections.abc import Sequence

from holdfast.common.text.advised_restore import advised_restore
from holdfast.models.health import AdvisedRestore, CureCommand, Diagnosis
from holdfast.models.plan import Finding
from holdfast.restore.plan.rules.planner import Planner

_ABOUT_THE_MODE = ("mode_unsupported", "layout_unknown")


def alternatives(advised: AdvisedRestore, planner: Planner) -> list[AdvisedRestore]:
    """Return the restores to try, in order. None overrides a check that the verdict has not."""
    other = advised.model_copy(update={"new_hosts": not advised.new_hosts})
    return [advised, other] if "new-hosts" in planner.modes else [advised]


def with_accepted(diagnosis: Diagnosis, cluster_id: str, accepted: AdvisedRestore) -> Diagnosis:
    first, *rest = diagnosis.commands
    line = advised_restore(cluster_id, allow=accepted.allow, new_hosts=accepted.new_hosts, backup=accepted.backup)
    return diagnosis.model_copy(
        update={"commands": (first.model_copy(update={"line": line, "restore": accepted}), *rest)}
    )


def with_refusal(diagnosis: Diagnosis, cluster_id: str, refusals: Sequence[Finding]) -> Diagnosis:
    """`refusals` has one for each alternative. A hint to use the other mode would lead in a circle."""
    first = refusals[0]
    if len(refusals) > 1 and first.code in _ABOUT_THE_MODE and refusals[1].code not in _ABOUT_THE_MODE:
        first = refusals[1]
    advice = f"{diagnosis.advice} That is not possible yet: {first.text} ({first.code}). {first.hint}".strip()
    recheck = CureCommand(line=f"holdfast member status {cluster_id}", needs_stack=True)
    return diagnosis.model_copy(update={"advice": advice, "commands": (recheck,)})


def without_move(diagnosis: Diagnosis, cluster_id: str, refusal: Finding) -> Diagnosis:
    """Keep the repair, and say what must be fixed before the move that the verdict offers in its place."""
    hint = "" if refusal.code == "node_needs_repair" else f" {refusal.hint}"  # that hint leads back to this verdict
    blocked = (
        f"A move to the new address is not possible yet: {refusal.text} ({refusal.code}).{hint} "
        f"Once that is fixed, you can keep the new address: {advised_restore(cluster_id, new_hosts=True)}"
    )
    return diagnosis.model_copy(update={"advice": f"{diagnosis.manual_advice} {blocked}".strip(), "move": None})


def is_about_the_data(refusal: Finding) -> bool:
    """Return whether a refusal may apply only to the backup that stands in for a point."""
    return refusal.code.startswith(("backup_", "manifest_", "encryption_", "cluster_healthy", "no_emergency_"))
