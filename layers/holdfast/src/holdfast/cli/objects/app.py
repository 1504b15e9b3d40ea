"""`holdfast object`: the Kubernetes objects in backups."""

import typer

from holdfast.cli.objects import browse, find, history, restore
from holdfast.cli.options import GLOBAL_OPTIONS_HELP

app = typer.Typer(help="Find, compare and restore objects in backups.", no_args_is_help=True)

app.command("find", epilog=GLOBAL_OPTIONS_HELP)(find.find)
app.command("history", epilog=GLOBAL_OPTIONS_HELP)(history.history)
app.command("list", epilog=GLOBAL_OPTIONS_HELP)(browse.list_objects)
app.command("get", epilog=GLOBAL_OPTIONS_HELP)(browse.get_object)
app.command("diff", epilog=GLOBAL_OPTIONS_HELP)(browse.diff)
app.command("extract", epilog=GLOBAL_OPTIONS_HELP)(restore.extract)
app.command("restore", epilog=GLOBAL_OPTIONS_HELP)(restore.restore)
app.command("undo", epilog=GLOBAL_OPTIONS_HELP)(restore.undo)
