"""`holdfast drill tools`: add and list the programs that drills run."""

from collections.abc import Iterator
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Literal

import typer

from holdfast.cli.context import Session, session_of
from holdfast.cli.output.render import console, echo, print_result, spinner, table
from holdfast.common.text.figures import human_bytes

if TYPE_CHECKING:
    from rich.console import RenderableType

    from holdfast.models.drill import MissingTool, StoredTool

app = typer.Typer(help="Manage the etcd and kube-apiserver releases that drills use.", no_args_is_help=True)

_MAX_CHECKSUMS_BYTES = 1 << 16


@app.command()
def add(
    context: typer.Context,
    name: Annotated[Literal["etcd", "kube-apiserver"], typer.Argument(metavar="TOOL", help="etcd or kube-apiserver.")],
    version: Annotated[str, typer.Argument(metavar="VERSION", help="Release, such as 3.5.21.")],
    file: Annotated[
        Path | None,
        typer.Option(
            "--file",
            metavar="FILE",
            exists=True,
            dir_okay=False,
            help="Local release file (default: download the release).",
        ),
    ] = None,
    sha256: Annotated[
        str | None,
        typer.Option(metavar="CHECKSUM", help="Published SHA-256 of the file (default: download the checksum)."),
    ] = None,
    mirror: Annotated[
        str | None,
        typer.Option(metavar="URL", help="HTTPS mirror with a v<VERSION> directory (default: the official site)."),
    ] = None,
    arch: Annotated[
        Literal["amd64", "arm64"] | None,
        typer.Option(help="Architecture (default: amd64 for Lambda, this machine's for a data folder)."),
    ] = None,
) -> None:
    """Verify an official release of etcd or kube-apiserver, and store it for drills.

    One release is enough for all clusters with the same minor version. Without internet access, pass --file and
    --sha256.
    """
    from holdfast.adapters.drill_sandbox.download import download
    from holdfast.fleet.drills.rules.tools import Release, parse_checksum, upstream_version
    from holdfast.fleet.drills.tools import MAX_TOOL_BYTES, add_tool

    session = session_of(context)
    release = Release(name, upstream_version(version), arch or _drill_arch(session))
    if not release.version:
        context.fail(f"VERSION needs three numbers, such as 3.5.21, not {version[:40]!r}")
    session.creates_folder = True
    bucket = session.services.drill_tools
    file_url, checksum_url = release.urls(mirror)
    with spinner(f"adding {name} {release.version}"):
        published = download(checksum_url, _MAX_CHECKSUMS_BYTES).decode(errors="replace") if sha256 is None else sha256
        checksum = parse_checksum(published, release.file_name)
        if file:
            with file.open("rb") as opened:
                content = opened.read(MAX_TOOL_BYTES + 1)
        else:
            content = download(file_url, MAX_TOOL_BYTES + 1)
        tool = add_tool(bucket, release, content, checksum)
    added = f"{name} {tool.version} for linux-{tool.arch} added ({human_bytes(tool.size)}, checksum verified)"
    print_result({"tool": tool}, lambda: [added], as_json=session.as_json)


@app.command("list")
def list_stored(context: typer.Context) -> None:
    """List the stored etcd and kube-apiserver releases, and those that drills still need."""
    from holdfast.fleet.drills.tool_needs import missing_tools
    from holdfast.fleet.drills.tools import list_tools

    session = session_of(context)
    stored = list_tools(session.services.drill_tools)
    missing, notes = missing_tools(session.services, stored, _drill_arch(session))
    print_result({"tools": stored, "missing": missing}, lambda: _listing(stored, missing), as_json=session.as_json)
    for note in notes:
        echo(console(stderr=True), f"note: {note}")


def _drill_arch(session: Session) -> str:
    """Return the architecture of the machine that runs the scheduled drills."""
    from holdfast.fleet.drills.rules.tools import FUNCTION_ARCH
    from holdfast.fleet.drills.tools import machine_arch

    return machine_arch() if session.options.data else FUNCTION_ARCH


def _listing(stored: "list[StoredTool]", missing: "list[MissingTool]") -> "Iterator[RenderableType]":
    from holdfast.common.text.name_lists import join_first
    from holdfast.fleet.drills.rules.tools import add_command

    rows = [(tool.name, tool.version, tool.arch, human_bytes(tool.size), tool.sha256) for tool in stored]
    columns = ("TOOL", "VERSION", "ARCH", "SIZE", "SHA256")
    yield table(columns, rows, right=("SIZE",), wide=("SHA256",)) if rows else "no releases are stored"
    for need in missing:
        purpose = "Required" if need.name == "etcd" else "Optional (adds the API server check)"
        yield ""
        yield f"{purpose} for {join_first(need.clusters, 5)}:"
        yield f"  {add_command(need.name, need.version)}"
