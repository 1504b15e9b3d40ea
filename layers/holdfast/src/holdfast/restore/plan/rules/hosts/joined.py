"""Whether a machine has joined a cluster as a worker. No plan gives such a machine a part of the control plane."""

from holdfast.catalogue.rules.chosen_backup import ChosenBackup
from holdfast.models.node import AGENT_URL, NodeSurvey
from holdfast.runs.rules.blank_machines import has_joined


def is_joined_worker(now: NodeSurvey, backup: ChosenBackup | None = None) -> bool:
    """A machine of the control plane that has lost its manifests looks like a worker, unless `backup` knows it."""
    if now.topology != "none":
        return False
    if AGENT_URL in now.own:
        return True
    recorded = backup.surveys if backup else ()
    control_plane = {_name(survey) for survey in recorded if survey.topology != "none"}
    workers = (backup.verified.database.workers if backup and backup.verified else None) or {}
    if has_joined(now) and _name(now) in workers.keys() - control_plane:
        return True
    before = backup.survey_of(now.node) if backup else None
    if before and (before.topology != "none" or has_joined(before)):
        return before.topology == "none"
    return has_joined(now) and _name(now) not in control_plane


def _name(survey: NodeSurvey) -> str:
    return survey.node_name or survey.hostname.lower()
