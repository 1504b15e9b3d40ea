"""Show a list of incidents, for `holdfast timeline` and `holdfast snapshot salvage`."""

from collections.abc import Iterator

from holdfast.common.text.figures import plural
from holdfast.common.text.safe_text import one_line
from holdfast.common.times import format_time
from holdfast.models.timeline import IncidentReport


def incident_lines(report: IncidentReport) -> Iterator[str]:
    if report.incidents:
        yield f"Incidents in {report.searched}, newest first:"
    elif report.searched:
        yield f"No incidents in {report.searched}."
    for each in report.incidents:
        when = format_time(each.at, None) if each.at else "time unknown"
        states = {"still Terminating": each.terminating, "recreated or restored since": each.recreated}
        since = "".join(f", {count} {state}" for state, count in states.items() if count)
        yield ""
        yield f"{when}, revision {each.revision}: {plural(each.count, 'object')} {each.action}{since}"
        yield f"  {each.summary}"
        yield f"  To undo it: {one_line(each.command)}"
    if report.incidents:
        yield ""
    if report.truncated:
        yield "To see more incidents, raise --limit."
    if report.searched:
        yield "Not listed: pods, Jobs, Nodes, rollouts, Helm upgrades, and what controllers change all the time."
    yield from (f"note: {one_line(note)}" for note in report.notes)
