"""`holdfast scheduler`: run the schedules of a data folder."""

from datetime import UTC, datetime
from typing import Annotated

import typer

from holdfast.cli.context import session_of
from holdfast.cli.errors import FAILED
from holdfast.cli.output.render import print_result
from holdfast.common.text.safe_text import printable


def scheduler(
    context: typer.Context,
    once: Annotated[bool, typer.Option("--once", help="Run what is due now, then exit; for cron.")] = False,
) -> None:
    """Run the schedules of a data folder until stopped.

    Runs scheduled backups with their retention, continuous capture, drills and freshness checks, and delivers
    notifications. A missed backup is made up once. With --once, the exit code is 1 if something failed.
    """
    from holdfast.runtime.data_folder.scheduler import Scheduler
    from holdfast.runtime.data_folder.updates import restart

    session = session_of(context)
    if session.options.data is None:
        context.fail("pass --data FOLDER or set HOLDFAST_DATA; on AWS, EventBridge runs the schedules")
    session.refuse_missing_folder()
    running = Scheduler(session.folder, _log)
    session.has_followed_run = True  # the log reports the end of each run
    if not once:
        _log(f"running the schedules of {session.folder.root}")
        running.run_forever(session.sleep)
        session.folder.close()
        restart(session.sleep)
    running.run_once(session.sleep)
    print_result({"failures": running.failures}, lambda: (), as_json=session.as_json)
    raise typer.Exit(FAILED if running.failures else 0)


def _log(text: str) -> None:
    typer.echo(f"{datetime.now(UTC):%Y-%m-%dT%H:%M:%SZ} {printable(text)}", err=True)
