"""The subject, body and event name of the notification about a run's outcome."""

from holdfast.common.text.figures import human_bytes, plural
from holdfast.common.text.step_labels import JOB_NAMES
from holdfast.models.run import Figures, Job, Outcome
from holdfast.models.text import sanitize

# SNS limits a subject to 100 characters of printable ASCII (API reference of Publish, parameter Subject).
_MAX_SUBJECT_LENGTH = 100
# SNS and EventBridge accept 256 KiB, but long texts are truncated to keep the message readable.
_MAX_TEXT_LENGTH = 2000


def subject(outcome: Outcome) -> str:
    """Return the subject: the cluster, the status, the error code if any, and what the reader must do."""
    if outcome.lost_data:
        return subject_line(f"Holdfast: {outcome.cluster_id} has lost its data; restore it")
    if outcome.status == "running":
        return subject_line(f"Holdfast: approve or deny the {_job(outcome)} of {outcome.cluster_id}")
    if outcome.recovered:
        # One run cannot tell that there is nothing to do: the cluster may have other findings.
        action = "; read its warnings" if outcome.warnings else ""
        return subject_line(f"Holdfast: backup of {outcome.cluster_id} succeeded again{action}")
    text = f"Holdfast: {_job(outcome)} of {outcome.cluster_id} {outcome.status}"
    if outcome.error is not None:
        text += f" ({outcome.error.display_code}); fix the cause"
    elif outcome.warnings and outcome.job == "backup":
        text += "; read its warnings"
    elif outcome.task_machines:
        text += f"; {plural(len(outcome.task_machines), 'task')} left to do"
    return subject_line(text)


def subject_line(text: str) -> str:
    """Return the text as a valid SNS subject: printable ASCII, truncated."""
    printable = "".join(char if " " <= char <= "~" else "?" for char in text)
    return printable if len(printable) <= _MAX_SUBJECT_LENGTH else printable[: _MAX_SUBJECT_LENGTH - 3] + "..."


def body(outcome: Outcome) -> str:
    """Return the text as labelled lines, most important first."""
    lines = [
        f"The {_title(outcome)} of {outcome.cluster_id} {_ending(outcome)}.",
        "",
        *(["To do:", *map(_one_line, outcome.numbered_tasks), ""] if outcome.numbered_tasks else []),
        *_error_lines(outcome),
        *_figure_lines(outcome.figures),
        *([*(_one_line(line) for line in outcome.summary), ""] if outcome.summary else []),
        *(f"Warning: {_one_line(warning)}" for warning in outcome.remarks),
        *([f"Backup:  {outcome.backup_id}"] if outcome.backup_id else []),
        *([f"Next:    a fresh backup has started: {outcome.followed_by}"] if outcome.followed_by else []),
        *([f"To undo: {outcome.forward_command}"] if outcome.forward_command else []),
        f"Run:     {outcome.run_id}",
        f"Phase:   {outcome.phase}",
        f"Started: {outcome.started_at:%Y-%m-%d %H:%M:%S} UTC",
        *([] if outcome.status == "running" else [f"Ended:   {outcome.finished_at:%Y-%m-%d %H:%M:%S} UTC"]),
    ]
    return "\n".join(lines) + "\n"


def detail_type(outcome: Outcome) -> str:
    """Return the event's detail-type, such as "Holdfast Backup Succeeded"."""
    return f"Holdfast {_job(outcome).title()} {outcome.status.capitalize()}"


_SUCCEEDED: dict[Job, str] = {
    "backup": "it was stored, read back and verified",
    "restore": "etcd, the API and the nodes were checked",
    "replace-member": "all members are voting and have the same data",
    "restore-quorum": "etcd, the API and the nodes were checked",
    "restore-objects": "the objects were written and compared with the backup",
    "approve-csrs": "requests that passed the checks were approved",
}
_ENDINGS = {"failed": "failed", "refused": "was refused by a guardrail", "running": "is waiting for approval"}


def _job(outcome: Outcome) -> str:
    if outcome.is_merge and not outcome.read_again:
        return "merge"
    return "verification" if outcome.read_again else JOB_NAMES[outcome.job]


def _title(outcome: Outcome) -> str:
    if outcome.imported:
        return "import of a backup"
    return f"{outcome.kind} backup" if _job(outcome) == "backup" else _job(outcome)


def _ending(outcome: Outcome) -> str:
    if outcome.lost_data:
        return "succeeded, but it shows that the cluster has lost its data"
    done = "the backup was read back again" if outcome.read_again else _SUCCEEDED[outcome.job]
    if outcome.job == "restore" and outcome.backup_id is None:
        done = "Rancher finished it, and the API responds"
    return f"succeeded: {done}" if outcome.status == "succeeded" else _ENDINGS[outcome.status]


def _error_lines(outcome: Outcome) -> list[str]:
    error = outcome.error
    if error is None:
        return []
    lines = [f"Code:    {error.display_code}", f"Reason:  {_one_line(error.message)}"]
    if error.hint:
        lines.append(f"To do:   {_one_line(error.hint)}")
    return lines


def _figure_lines(figures: Figures | None) -> list[str]:
    if figures is None:
        return []
    lines = [
        f"Size:    {human_bytes(figures.raw_size)} database, {human_bytes(figures.size)} stored",
        f"Time:    {figures.snapshot_seconds:.1f} s snapshot, {figures.verify_seconds:.1f} s verification",
    ]
    if figures.revision:
        lines.append(f"Content: revision {figures.revision}, {figures.live_keys} keys")
    if figures.sha256:
        lines.append(f"SHA-256: {figures.sha256}")
    return lines


def _one_line(text: str) -> str:
    """Collapse text to one line, so that it cannot forge other lines of the message."""
    line = sanitize(text, _MAX_TEXT_LENGTH)
    return line if len(text) <= _MAX_TEXT_LENGTH else f"{line} …"
