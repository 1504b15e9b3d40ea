"""`holdfast evidence`: signed reports for auditors."""

from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Literal

import typer

from holdfast.cli.context import Session, session_of
from holdfast.cli.evidence.verify import read_signed, verify
from holdfast.cli.output.render import print_result, spinner, table

if TYPE_CHECKING:
    from holdfast.models.evidence import EvidenceReport

type Outputs = dict[Literal["html", "json"], Path]

app = typer.Typer(no_args_is_help=True, epilog="Example: holdfast evidence --from 2026-10 --to 2026-12 --html q4.html")
app.command()(verify)

From = Annotated[str, typer.Option("--from", metavar="DATE", help="Start of the period: a month, day or time (UTC).")]
To = Annotated[str, typer.Option("--to", metavar="DATE", help="End of the period: a month, day or time (UTC).")]
Clusters = Annotated[
    list[str] | None, typer.Option("--cluster", metavar="ID", help="Cluster id; repeatable (default: all clusters).")
]
Html = Annotated[Path | None, typer.Option("--html", metavar="FILE", help="Write the report as HTML.")]
Json = Annotated[Path | None, typer.Option("--json", metavar="FILE", help="Write the report as JSON.")]


@app.callback(invoke_without_command=True)
def evidence(
    context: typer.Context,
    *,
    first: From = "",
    last: To = "",
    clusters: Clusters = None,
    html: Html = None,
    json: Json = None,
    unsigned: Annotated[
        bool, typer.Option("--unsigned", help="Build the report on this machine, without a signature.")
    ] = False,
) -> None:
    """Create and verify signed reports for auditors.

    Without --html or --json, only prints a summary.
    """
    if context.invoked_subcommand:
        if first or last or clusters or html or json or unsigned:
            context.fail(f"put the options after the subcommand {context.invoked_subcommand}")
        return
    from holdfast.fleet.evidence.issue import request_report
    from holdfast.fleet.evidence.report import build_report
    from holdfast.fleet.evidence.rules.period import parse_period
    from holdfast.models.evidence import EvidenceEvent

    if not (first and last):
        context.fail("--from and --to are required")
    session, period, outputs = session_of(context), parse_period(first, last), _outputs(context, html, json)
    with spinner("reading the records"):
        if unsigned or not outputs:
            report = build_report(session.services, period, _cluster_ids(clusters))
            _write_unsigned(report, outputs)
        else:
            event = EvidenceEvent(period=period, clusters=_cluster_ids(clusters))
            report = _download(session, request_report(session.services, event), outputs)
    _print_report(session, report, outputs)


@app.command("sign-off")
def sign_off_report(
    context: typer.Context,
    file: Annotated[Path, typer.Argument(metavar="FILE", help="The signed report that you reviewed.")],
    *,
    reviewer: Annotated[str, typer.Option(metavar="NAME", help="Your name, as it should appear in the report.")],
    comment: Annotated[str, typer.Option(metavar="TEXT", help="Comment for the report.")] = "",
    html: Html = None,
    json: Json = None,
) -> None:
    """Record your review of a report, and reissue it with your sign-off."""
    from holdfast.fleet.evidence.issue import sign_off

    session, outputs = session_of(context), _outputs(context, html, json)
    if not outputs:
        context.fail("--html or --json is required")
    reviewer = _validated_text(context, "--reviewer", reviewer)
    comment = comment and _validated_text(context, "--comment", comment)
    reviewed = read_signed(file).document_id
    with spinner("signing the report"):
        report = _download(session, sign_off(session.services, reviewed, reviewer, comment), outputs)
    _print_report(session, report, outputs)


@app.command()
def accept(
    context: typer.Context,
    cluster: Annotated[str, typer.Argument(metavar="ID", help="Cluster id.")],
    first: From,
    last: To,
    reason: Annotated[str, typer.Option(metavar="TEXT", help="Why the gaps are acceptable.")],
) -> None:
    """Record why it is acceptable for a cluster to miss backups in a past or future period."""
    from holdfast.common.text.figures import minute
    from holdfast.fleet.evidence.report import known_clusters
    from holdfast.fleet.evidence.rules.period import parse_period
    from holdfast.models.audit import AcceptedException
    from holdfast.runs.audit.trail import append

    session, period = session_of(context), parse_period(first, last)
    reason = _validated_text(context, "--reason", reason)
    services = session.services
    known_clusters(services, [cluster])
    exception = AcceptedException(
        subject=cluster, at=services.clock(), by=services.identity.caller(), reason=reason, **dict(period)
    )
    append(services.audit_trail, exception)
    line = f"recorded an exception for {cluster} from {minute(period.start)} until {minute(period.end)}"
    print_result({"exception": exception}, lambda: [line], as_json=session.as_json)


@app.command()
def sample(
    context: typer.Context,
    *,
    first: From,
    last: To,
    seed: Annotated[int, typer.Option(metavar="N", help="Random seed; the same seed gives the same sample.")],
    count: Annotated[int, typer.Option(metavar="N", min=1, max=1000, help="Sample size.")] = 25,
    clusters: Clusters = None,
    archive: Annotated[
        Path | None, typer.Option("--zip", metavar="FILE", help="Write the sample's records to a zip file.")
    ] = None,
) -> None:
    """Draw a reproducible random sample of the backups that were due in a period."""
    from holdfast.cli.files.report_file import write_report
    from holdfast.common.text.figures import minute
    from holdfast.fleet.evidence.report import build_report
    from holdfast.fleet.evidence.rules.period import parse_period
    from holdfast.fleet.evidence.rules.sample import draw_sample
    from holdfast.fleet.evidence.sample import sample_archive

    session, period = session_of(context), parse_period(first, last)
    _check_output(context, "--zip", archive)
    with spinner("reading the records"):
        facts = build_report(session.services, period, _cluster_ids(clusters)).facts
        drawn = draw_sample(facts, seed, count)
        if archive:
            write_report(archive, sample_archive(session.services, drawn))
    rows = [(cluster.cluster_id, minute(slot.due_at), slot.state, slot.backup_id or "-") for cluster, slot in drawn]
    total = f"{len(drawn)} of {facts.coverage.expected:,} expected backups" + (f"; wrote {archive}" if archive else "")
    print_result(
        {
            "sample": [{"cluster_id": cluster.cluster_id, **dict(slot)} for cluster, slot in drawn],
            "unreadable": facts.unreadable,
        },
        lambda: [
            table(("CLUSTER", "DUE", "STATE", "BACKUP"), rows),
            total,
            *(f"unreadable: {each}" for each in facts.unreadable),
        ],
        as_json=session.as_json,
    )


def _cluster_ids(clusters: list[str] | None) -> tuple[str, ...]:
    return tuple(name.strip() for each in clusters or () for name in each.split(","))


def _validated_text(context: typer.Context, option: str, value: str) -> str:
    from holdfast.models.text import MAX_TEXT_LENGTH

    if not 0 < len(value.strip()) <= MAX_TEXT_LENGTH:
        context.fail(f"{option} must have 1 to {MAX_TEXT_LENGTH} characters")
    return value.strip()


def _check_output(context: typer.Context, option: str, path: Path | None) -> None:
    if path and (str(path) == "-" or path.is_dir() or not path.parent.is_dir()):
        context.fail(f"{option} {path} is not a file in an existing directory")


def _outputs(context: typer.Context, html: Path | None, json: Path | None) -> Outputs:
    _check_output(context, "--html", html)
    _check_output(context, "--json", json)
    if html and json and html.resolve() == json.resolve():
        context.fail("--html and --json must be different files")
    outputs: Outputs = {"html": html} if html else {}
    return {**outputs, "json": json} if json else outputs


def _write_unsigned(report: "EvidenceReport", outputs: Outputs) -> None:
    from holdfast.cli.files.report_file import write_report
    from holdfast.fleet.pages.evidence import evidence_page

    for suffix, path in outputs.items():
        write_report(path, evidence_page(report) if suffix == "html" else f"{report.model_dump_json()}\n")


def _download(session: Session, report_id: str, outputs: Outputs) -> "EvidenceReport":
    from holdfast.cli.files.report_file import write_report
    from holdfast.fleet.evidence.issue import load_report, report_file

    for suffix, path in outputs.items():
        write_report(path, report_file(session.services, report_id, suffix))
    return load_report(session.services, report_id)


def _print_report(session: Session, report: "EvidenceReport", outputs: Outputs) -> None:
    import shlex

    from holdfast.common.text.figures import minute
    from holdfast.fleet.evidence.rules.summary import summary

    facts = report.facts
    lines = [f"Period: {minute(facts.period.start)} to {minute(facts.period.end)}", *summary(facts)]
    lines += [*(f"  {each}" for each in facts.unreadable[:10]), f"Facts: sha256:{report.facts_sha256}", ""]
    for path in outputs.values():
        check = f"to check it: holdfast evidence verify {shlex.quote(str(path))}" if report.report_id else "not signed"
        lines.append(f"wrote {path}; {check}")
    if not outputs:
        lines.append("For a signed report, add --html FILE or --json FILE.")
    print_result({"evidence": report}, lambda: lines, as_json=session.as_json)
