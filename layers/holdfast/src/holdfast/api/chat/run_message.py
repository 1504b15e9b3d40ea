"""The message about a run: its plan, its progress or its outcome.

A phone may show only the notification text, so that text must make sense on its own. For an approval request, the text
names the cluster, states what would be lost, and says that nothing has changed yet.
"""

from collections.abc import Callable, Iterator

from holdfast.adapters.notify.message import body
from holdfast.adapters.slack.blocks import Button, Markup, Message, format_markup, message
from holdfast.adapters.slack.dialogs import APPROVE
from holdfast.api.chat.hints import hint_line
from holdfast.common.access import parse_caller, person_of
from holdfast.common.text.figures import human_bytes, human_seconds, minute, plural
from holdfast.common.text.step_labels import JOB_NAMES
from holdfast.models.approval import ApprovalRequest
from holdfast.models.restore import RestorePlan
from holdfast.models.run import Outcome, RunRecord
from holdfast.restore.approvals.approval import recovery_notes
from holdfast.restore.approvals.approval_summary import plan_facts
from holdfast.restore.approvals.brief import plan_brief
from holdfast.restore.approvals.impact import estimate_impact
from holdfast.restore.commands import next_steps
from holdfast.restore.impact.rules.section import danger_count
from holdfast.restore.records.journal import Journal, Mark
from holdfast.restore.records.run_state import ChangeStatus, find_approval, find_plan, run_of
from holdfast.restore.records.step_states import State, step_states
from holdfast.runs.rules.lost_nodes import describe_unreachable
from holdfast.runs.run_spec import pin_run_storage
from holdfast.runs.services import Services

DENY, STEPS = "deny", "steps"
_SYMBOLS: dict[State, str] = {
    "open": "·",
    "at work": "▸",
    "done": "✓",
    "failed": "✗",
    "going back": "↩",
    "taken back": "↩",
    "not taken back": "✗",
}

type DisplayName = Callable[[str], str]


def run_message(services: Services, cluster_id: str, run_id: str) -> tuple[Message, bool]:
    """Return the message and whether the run has ended. Raises PermanentError `run_unknown`."""
    record = services.runs.get(cluster_id, run_id)
    if record.job == "backup":
        return _backup_message(record), record.outcome is not None
    status, access = brief_status(services, record), services.access.get()
    marks = Journal(services, run_of(record)).marks if status.plan and not record.outcome else frozenset()
    return _change_message(
        status, marks, lambda name: person_of(access, parse_caller(name))
    ), record.outcome is not None


def brief_status(services: Services, record: RunRecord) -> ChangeStatus:
    """Like `change_status`, but omit the step records, because there are too many to read every few seconds."""
    run = run_of(record)
    pin_run_storage(services, record)
    return ChangeStatus(
        record=record,
        plan=find_plan(services, run, record),
        approval=find_approval(services, run, record),
        decisions=services.runs.decisions(record.cluster_id, record.run_id),
    )


def steps_message(plan: RestorePlan) -> Message:
    """List every step of a plan for the approver."""
    lines = [format_markup("*{}* steps of `{}`", len(plan.steps), plan.run_id)]
    for number, step in enumerate(plan.steps, start=1):
        if step.no_return:
            lines.append(Markup("*Point of no return: from here on, a failure stops the run without a rollback*"))
        nodes = ", ".join(each.node for each in step.commands) or "Holdfast itself"
        lines.append(format_markup("{}. *{}* {} ({})", number, step.name, step.title, nodes))
    return message(
        format_markup("The steps of {}", plan.run_id),
        lines,
        command=f"holdfast restore approve {plan.run_id} --verbose",
    )


def _change_message(status: ChangeStatus, marks: frozenset[Mark], display_name: DisplayName) -> Message:
    outcome = status.record.outcome
    if outcome is not None:
        return _outcome_message(outcome, next_steps(status))
    if status.record.question is not None and status.plan is not None:
        return _approval_request(status, status.plan, status.record.question, display_name)
    return _progress_message(status, marks, display_name)


def _approval_request(
    status: ChangeStatus, plan: RestorePlan, question: ApprovalRequest, display_name: DisplayName
) -> Message:
    headline = format_markup("The {} of {} is waiting for approval", JOB_NAMES[plan.job], plan.cluster_id)
    impact = dict(estimate_impact(plan))
    data_loss = (
        format_markup(" Backup {}. Lost: {}.", impact["backup"], impact["lost"]) if "lost" in impact else Markup()
    )
    value = f"{plan.run_id} {question.digest}"
    notes = recovery_notes(status.record)
    state = "The run was interrupted." if notes else "Nothing has been changed yet."
    return message(
        format_markup("{}.{} {}", headline, data_loss, f"{danger_count(plan.undoes)} {state}".lstrip()),
        [
            format_markup("*{}*", headline),
            *impact_lines(plan),
            *_plan_facts(plan, display_name),
            *_self_approvals(status, display_name),
            *(format_markup("*Warning:* {}", note) for note in notes),
            format_markup("{} The request expires at {}.", state, minute(question.expires_at)),
        ],
        buttons=[
            Button("Show the steps", STEPS, value),
            Button("Approve…", APPROVE, value, style="danger"),
            Button("Deny", DENY, value, confirmation="The run ends, and nothing is changed."),
        ],
        command=f"holdfast restore approve {plan.run_id}",
    )


def impact_lines(plan: RestorePlan) -> list[Markup]:
    return [line for name, text in plan_brief(plan) for line in _labelled(name, text)]


def _labelled(name: str, text: str) -> Iterator[Markup]:
    """Yield each line of `text` separately, because escaping would join them."""
    first, *others = text.split("\n")
    yield format_markup("*{}:* {}", name[0].upper() + name[1:], first)
    yield from (format_markup("      {}", line) for line in others)


def _plan_facts(plan: RestorePlan, display_name: DisplayName) -> Iterator[Markup]:
    for name, text in plan_facts(plan, display_name):
        yield from _labelled(name, text)


def _self_approvals(status: ChangeStatus, display_name: DisplayName) -> Iterator[Markup]:
    """Yield a line for each requester who intends to approve their own run."""
    for decision in status.decisions:
        if decision.what == "announce":
            yield format_markup(
                "*{} wants to approve their own request.* Reason: {}", display_name(decision.by), decision.reason
            )


def _progress_message(status: ChangeStatus, marks: frozenset[Mark], display_name: DisplayName) -> Message:
    record = status.record
    states = step_states(status.plan, marks) if status.plan else ()
    headline = format_markup("The {} of {} is running", JOB_NAMES[record.job], record.cluster_id)
    done = sum(state.state == "done" for state in states)
    completed = format_markup(": {} of {} steps are done", done, len(states)) if done else Markup()
    lines = [format_markup("*{}*{}", headline, completed)]
    if status.approval:
        lines.append(
            format_markup(
                "Approved by {} at {}", display_name(status.approval.approved_by), minute(status.approval.approved_at)
            )
        )
    if status.plan is None:
        lines.append(Markup("Checking the nodes and making the plan. Nothing has been changed yet."))
    for state in states:
        active_nodes = state.nodes_in("at work", "failed", "going back", "not taken back")
        nodes = format_markup(" on {}", ", ".join(active_nodes)) if active_nodes else Markup()
        no_return_note = Markup(" (point of no return)") if state.step.no_return else Markup()
        lines.append(format_markup("{} {}{}{}", _SYMBOLS[state.state], state.step.name, nodes, no_return_note))
    lines += [format_markup("{}: {}", node, text) for node, text in record.progress.progress_lines.items()]
    lines += [format_markup("*{}*", line) for line in describe_unreachable(record.progress.away)]
    return message(format_markup("{}{}", headline, completed), lines, command=f"holdfast run watch {record.run_id}")


def _backup_message(record: RunRecord) -> Message:
    if record.outcome is not None:
        return _outcome_message(record.outcome, ())
    progress = record.progress
    completed = f" ({progress.done * 100 // progress.total} %)" if progress.total else ""
    headline = format_markup("The backup of {} is running", record.cluster_id)
    lines = [format_markup("*{}:* {}{}", headline, progress.phase, completed)]
    return message(
        format_markup("{}: {}", headline, progress.phase), lines, command=f"holdfast run watch {record.run_id}"
    )


def _outcome_message(outcome: Outcome, suggestions: tuple[str, ...]) -> Message:
    headline = body(outcome).partition("\n")[0]
    duration = human_seconds((outcome.finished_at - outcome.started_at).total_seconds())
    lines = [format_markup("*{}* It took {}.", headline, duration)]
    text = format_markup("{}", headline)
    if outcome.numbered_tasks:
        lines += [Markup("*To do:*"), *(format_markup("{}", each) for each in outcome.numbered_tasks)]
        text = format_markup("{} {} left to do.", text, plural(len(outcome.numbered_tasks), "task"))
    if outcome.figures:
        lines.append(
            format_markup(
                "Database size: {}, stored size: {}",
                human_bytes(outcome.figures.raw_size),
                human_bytes(outcome.figures.size),
            )
        )
    if outcome.error:
        lines.append(format_markup("{} (`{}`)", outcome.error.message, outcome.error.display_code))
        lines += [hint_line(outcome.error.hint)] if outcome.error.hint else []
        text = format_markup("{} {}", text, outcome.error.message)
    else:
        lines += [hint_line(each, "Next") for each in suggestions]
    lines += [format_markup("*Warning:* {}", warning) for warning in outcome.remarks]
    subcommand = "run show" if outcome.job == "backup" else "restore status"
    return message(text, lines, command=f"holdfast {subcommand} {outcome.run_id}")
