"""`holdfast runbook`: instructions for restoring a backup without Holdfast."""

import sys

import typer

from holdfast.cli.backups.backup import BackupArgument
from holdfast.cli.clusters.cluster import ClusterArgument
from holdfast.cli.context import session_of
from holdfast.cli.ids import resolve_backup, resolve_cluster
from holdfast.cli.output.render import print_result
from holdfast.common.text.safe_text import printable


def runbook(context: typer.Context, cluster: ClusterArgument, backup: BackupArgument) -> None:
    """Print a backup's runbook, which explains how to restore it without Holdfast.

    The steps need only a shell, zstd and access to the backups. The runbook is also stored with the backup.
    """
    from holdfast.catalogue.catalog import load_runbook

    session = session_of(context)
    cluster = resolve_cluster(session, cluster)
    text = load_runbook(session.services.reader, cluster, resolve_backup(session, cluster, backup))
    if session.as_json:
        print_result({"runbook": text}, tuple, as_json=True)
    else:
        # Do not wrap: this is Markdown, and users copy its commands.
        sys.stdout.write("\t".join(map(printable, text.split("\t"))))
