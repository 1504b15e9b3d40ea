"""Follow a restore or member replacement until it ends."""

from collections.abc import Callable, Iterator
from dataclasses import dataclass, replace
from functools import partial
from typing import TYPE_CHECKING

import typer

from holdfast.cli.backups.run_view import change_outcome, report_outcome
from holdfast.cli.context import Session
from holdfast.cli.output.render import console, print_result
from holdfast.cli.restores.approval import may_approve, offer_approval

if TYPE_CHECKING:
    from holdfast.models.approval import ApprovalRequest
    from holdfast.models.restore import RestorePlan, StepRecord
    from holdfast.models.run import Outcome, RunRecord
    from holdfast.restore.outcomes.follow import ObservedChange


@dataclass(frozen=True)
class EndedRun:
    record: "RunRecord"
    outcome: "Outcome"
    plan: "RestorePlan | None"
    read_records: "Callable[[], tuple[StepRecord, ...]]"


def watch_change(
    session: Session,
    cluster: str,
    run: str,
    *,
    execution: str = "",
    just_started: bool = False,
    prompt_for_approval: bool = False,
) -> None:
    """Follow a run and exit with its result: 1 if it failed, 3 if it was refused.

    With `prompt_for_approval`, a user who may approve the run is prompted as soon as it needs approval.
    """
    from holdfast.cli.restores.object_view import restored_objects
    from holdfast.restore.objects.results import results_of
    from holdfast.runs.following import public_record

    prompt = partial(offer_approval, session, cluster, run) if prompt_for_approval and may_approve(session) else None
    ended = follow_to_end(session, cluster, run, execution=execution, just_started=just_started, on_question=prompt)
    records = ended.read_records() if ended.record.job == "restore-objects" else ()
    objects = {"objects": list(results_of(records).values())} if records else {}
    print_result(
        {"run": public_record(ended.record), **objects},
        lambda: (*change_outcome(ended.outcome), *restored_objects(records, follows_plan=prompt is not None)),
        as_json=session.as_json,
    )
    raise typer.Exit(report_outcome(ended.outcome, as_json=session.as_json))


def follow_to_end(
    session: Session,
    cluster: str,
    run: str,
    *,
    execution: str = "",
    just_started: bool = False,
    on_question: Callable[[], object] | None = None,
) -> EndedRun:
    """Show a run's progress until it ends. `on_question` is called as soon as it needs approval."""
    from holdfast.cli.restores.change_live import show_change
    from holdfast.restore.outcomes.follow import follow_change
    from holdfast.restore.records.journal import Journal
    from holdfast.restore.records.run_state import run_of

    session.has_followed_run = True
    observations = follow_change(
        session.services, cluster, run, execution=execution, sleep=session.sleep, just_started=just_started
    )

    def read_records(observation: "ObservedChange") -> "tuple[StepRecord, ...]":
        return (
            Journal(session.services, run_of(observation.record)).records()
            if observation.record and observation.marks
            else ()
        )

    screen = console(stderr=True)
    try:
        shown: set[str] = set()
        show = partial(show_change, screen, read_records=read_records, printed=shown)
        observation = show(_until_approval(observations), precedes_prompt=True) if on_question else show(observations)
        if on_question and not observation.ended:
            on_question()
            observation = show(_without_question(observations, observation.question))
    except KeyboardInterrupt, typer.Abort:
        session.note_detached(f"the run continues; to follow it again: holdfast run watch {run}")
        raise
    record = observation.record
    if record is None or record.outcome is None:
        raise ValueError("the run ended without an outcome")
    return EndedRun(record, record.outcome, observation.plan, partial(read_records, observation))


def _until_approval(observations: Iterator["ObservedChange"]) -> Iterator["ObservedChange"]:
    """Yield observations until the run waits for approval. Later ones remain in the iterator."""
    for observation in observations:
        yield observation
        if observation.question:
            return


def _without_question(
    observations: Iterator["ObservedChange"], question: "ApprovalRequest | None"
) -> Iterator["ObservedChange"]:
    """Hide the approval request that the user just answered. It stays in the record until the run resumes."""
    for observation in observations:
        if observation.record and observation.question == question:
            yield replace(observation, record=observation.record.model_copy(update={"question": None}))
        else:
            yield observation
