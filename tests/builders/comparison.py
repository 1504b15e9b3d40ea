"""Runs the Compare state for a finished backup."""

from builders.waiting import wait_for
from holdfast.backup.comparison import compare_members
from holdfast.catalogue.catalog import load_manifest
from holdfast.models.comparison import CompareState
from holdfast.models.run import BackupRun, Outcome
from holdfast.runs.services import Services


def run_comparison(services: Services, outcome: Outcome) -> CompareState:
    assert outcome.status == "succeeded", outcome.error
    run = BackupRun.model_validate(outcome.model_dump(include=set(BackupRun.model_fields)))
    manifest, _ = load_manifest(services.reader, run.cluster_id, run.backup_id)
    state = CompareState(run=run, plan_sha256=manifest.plan_sha256)

    def poll() -> CompareState | None:
        nonlocal state
        state = CompareState.model_validate_json(compare_members(services, state).model_dump_json())
        return None if state.pending else state

    return wait_for(poll, "the members' hashes", 120)
