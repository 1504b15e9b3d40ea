"""`holdfast doctor`: find problems with the installation and show how to fix them."""

from collections.abc import Iterator
from datetime import UTC, datetime
from typing import TYPE_CHECKING

import typer

from holdfast.cli.context import Session, session_of
from holdfast.cli.errors import FAILED
from holdfast.cli.output.render import print_result, spinner, table
from holdfast.common.text.figures import plural
from holdfast.errors import HoldfastError
from holdfast.version import release

if TYPE_CHECKING:
    from rich.console import RenderableType

    from holdfast.adapters.state.base import ClusterRegistry
    from holdfast.fleet.status.doctor import DoctorReport

# Connection errors that doctor reports as findings instead of exiting on them.
_DIAGNOSED_CODES = frozenset(
    {"aws_access_denied", "aws_refused", "setting_missing", "stack_missing", "stack_not_ready"}
)


def doctor(context: typer.Context) -> None:
    """Check the installation: stack, quotas, network, keys, buckets, schedules, alarms.

    Shows how to fix each problem. Exit code 1 if there are problems.
    """
    from holdfast.catalogue.last_plan import with_known_machines
    from holdfast.cli.connection import account_of
    from holdfast.fleet.recovery.losses import lost_clusters
    from holdfast.fleet.status.doctor import inspect_installation
    from holdfast.runs.roles import role_findings

    session = session_of(context)
    hint = "For AWS, omit --data or unset HOLDFAST_DATA. To check the folder and the nodes: holdfast cluster check ID"
    session.require_aws("holdfast doctor", hint)
    stack, probe = session.options.stack, account_of(session.options).installation
    clusters = _clusters(session)
    with spinner(f"checking the stack {stack}"):
        report = inspect_installation(
            probe,
            clusters,
            stack,
            release=release(),
            with_machines=lambda spec: with_known_machines(session.services, spec),
            check_roles=lambda specs: role_findings(session.services, specs) if specs else (),
            clock=lambda: datetime.now(UTC),
            find_lost=lambda registered: lost_clusters(session.services, registered),
        )
    print_result({"doctor": report}, lambda: _view(report), as_json=session.as_json)
    if report.has_refusals:
        raise typer.Exit(FAILED)


def _clusters(session: Session) -> "ClusterRegistry | None":
    """Return the registry, or None if there is no working stack."""
    try:
        return session.services.clusters
    except HoldfastError as error:
        if error.code not in _DIAGNOSED_CODES:
            raise
        return None


def _view(report: "DoctorReport") -> "Iterator[RenderableType]":
    from holdfast.cli.clusters.check_view import finding_row

    if report.status:
        deployed = f", release {report.release}" if report.release else ""
        clusters = "" if report.clusters is None else f", {plural(report.clusters, 'cluster')}"
        yield f"stack {report.stack} in {report.account}, {report.region}: {report.status}{deployed}{clusters}"
        yield ""
    if report.findings:
        yield table(("RESULT", "CODE", "WHAT"), (finding_row(each, refuse_label="problem") for each in report.findings))
        yield ""
    problems = [each.code for each in report.findings if each.level == "refuse"]
    if problems:
        yield f"problems: {', '.join(dict.fromkeys(problems))}"
    else:
        yield "no problems found" if report.status else "Not deployed yet. Next: holdfast deploy"
