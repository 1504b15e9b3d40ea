"""Asking the gate before a run is resumed, so that the user gets a refusal at once.

Only stored facts count here. The resumed run queries the nodes before its next step (gate.py).
"""

from holdfast.errors import RefusedError
from holdfast.models.restore import RestorePlan
from holdfast.models.run import RunRecord
from holdfast.restore.approvals.rules.gate import decide
from holdfast.restore.outcomes.rules.restore_advice import rerun_command
from holdfast.restore.records.gate_facts import gather_facts
from holdfast.restore.records.journal import Journal
from holdfast.runs.services import Services


def refuse_outlived(
    services: Services,
    plan: RestorePlan,
    journal: Journal,
    *,
    record_lost: bool = False,
    record: RunRecord | None = None,
) -> None:
    """Raise RefusedError `nothing_to_resume` if the run's `record` says aborted, or its cluster has outlived it."""
    facts = gather_facts(services, plan, journal, record, resuming=True, record_lost=record_lost)
    verdict = decide(plan, facts)
    if verdict.action == "proceed":
        return
    text = f"{plan.cluster_id} {verdict.reason}, so resuming could replace newer data"
    if verdict.action == "abort":
        text = f"the run {plan.run_id} was aborted, which withdrew its approval"
    hint = f"If you still need it, start a new one: {rerun_command(plan)}"
    if facts.stage not in ("new", "irreversible"):
        hint = f"Roll it back: holdfast restore abort {plan.run_id}. {hint}"
    raise RefusedError("nothing_to_resume", text, hint=hint)
