"""`holdfast demo`: run holdfast_emulator.demo and print its results."""

import shlex
import shutil
import sys
from collections.abc import Iterable
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from holdfast.cli.context import session_of
from holdfast.cli.output.render import console, key_value_table, print_result
from holdfast.common.text.figures import human_bytes, human_seconds, plural
from holdfast_emulator.demo.distributions import DEFAULT, DemoDistribution

if TYPE_CHECKING:
    from rich.console import RenderableType

    from holdfast_emulator.demo.figures import DemoFigures, Recovery
    from holdfast_emulator.demo.story import DemoResult


def demo(
    context: typer.Context,
    distribution: Annotated[
        DemoDistribution,
        typer.Option(
            "--distribution",
            case_sensitive=False,
            help="Distribution to demo: with kubeadm, all etcd databases are damaged; with k3s, all machines are lost.",
        ),
    ] = DEFAULT,
    keep: Annotated[bool, typer.Option("--keep", help="Keep the stack running, and show how to use it.")] = False,
    shell: Annotated[
        bool, typer.Option("--shell", help="Only start the kubeadm nodes, and open a shell for the tutorial.")
    ] = False,
    in_process: Annotated[
        bool,
        typer.Option("--in-process", help="Use a data folder instead of the emulation of AWS, for a shorter demo."),
    ] = False,
) -> None:
    """Back up, destroy and restore a cluster on this machine.

    A schedule starts the backup, and the backup is verified. Then the cluster is destroyed, restored and backed up
    again. Needs no AWS account, Docker or root. The demo cleans up after itself, even after Ctrl-C. If Linux
    namespaces are unavailable, it backs up, destroys and recovers etcd members without nodes.
    """
    from holdfast.cli.files.spec_file import load_cluster_spec
    from holdfast.cli.learn.demo_view import BriefView, ConsoleView
    from holdfast_emulator.demo.in_process import run_in_process, run_shell_in_process
    from holdfast_emulator.demo.story import run_demo, run_demo_shell
    from holdfast_emulator.demo.user_namespace import WHERE_NODES_RUN

    session = session_of(context)
    if in_process and (keep or distribution != DEFAULT):
        context.fail("--in-process cannot be combined with --keep or another distribution")
    if shell:
        if keep or distribution != DEFAULT or session.as_json:
            context.fail("--shell cannot be combined with --keep, another distribution, or -o json or yaml")
        with ConsoleView(console()) as view:
            if in_process:
                run_shell_in_process(view)
            else:
                run_demo_shell(view)
        return
    if in_process:
        with BriefView(console(stderr=session.as_json)) as view:
            demo_run = run_in_process(view, load_cluster_spec)
    else:
        with ConsoleView(console(stderr=session.as_json)) as view:
            demo_run = run_demo(view, load_cluster_spec, keep=keep, distribution=distribution)
    kept = (
        {"environment": demo_run.running_stack.user_environment, "home": str(demo_run.folder.home.path)}
        if demo_run.running_stack
        else None
    )
    print_result(
        {"demo": demo_run.figures, "page": str(demo_run.page), "kept": kept},
        lambda: _brief_summary(demo_run) if in_process else _summary(demo_run),
        as_json=session.as_json,
    )
    if demo_run.figures.not_shown:
        typer.echo(
            f"\nLeft out: the approved restore on nodes, because {demo_run.figures.not_shown}. "
            f"To see it, run the demo {WHERE_NODES_RUN}.",
            err=True,
        )


def _brief_summary(demo_run: "DemoResult") -> "Iterable[RenderableType]":
    figures = demo_run.figures
    restore = (
        f"; the restore took {human_seconds(figures.restore.seconds)} from its approval" if figures.restore else ""
    )
    yield ""
    yield f"Fleet report (open it in a browser): {demo_run.page.as_uri()}"
    yield "For the full demo, on an emulation of AWS: make demo-aws. Without a clone: holdfast demo"
    yield ""
    yield f"Done in {human_seconds(figures.total_seconds)}{restore}."
    if figures.restore and figures.restore.kept:
        yield f"The cluster is back with all {figures.restore.keys_backup} keys, including the write after the backup."


def _summary(demo_run: "DemoResult") -> "Iterable[RenderableType]":
    yield ""
    yield key_value_table(_lines(demo_run.figures))
    yield ""
    yield f"Fleet report (open it in a browser): {demo_run.page.as_uri()}"
    yield ""
    yield "What to try next:"
    if shutil.which("holdfast") is None:
        yield f"  . {Path(sys.prefix) / 'bin' / 'activate'}"
    if demo_run.running_stack:
        yield f"  {demo_run.running_stack.export_line}"
        for command in ("backup list demo", "backup show demo latest", "backup verify demo latest", "run list demo"):
            yield f"  holdfast {command}"
        if demo_run.figures.restore:
            yield f"  holdfast restore status {demo_run.figures.restore.run_id}"
        yield f"  HOLDFAST_LOCAL_HOME={demo_run.folder.home.path} holdfast local down"
        return
    sample = demo_run.folder.sample_snapshot
    snapshot = sample.relative_to(Path.cwd()) if sample.is_relative_to(Path.cwd()) else sample
    option = "" if demo_run.figures.distribution == DEFAULT else f" --distribution {demo_run.figures.distribution}"
    suggestions = {
        f"holdfast snapshot inspect {shlex.quote(str(snapshot))}": "show the contents of a snapshot",
        f"holdfast demo{option} --keep": "run the demo again, and keep the stack running",
        "holdfast demo --shell --in-process": "back up and restore it yourself: holdfast explain tutorial",
        "holdfast local up": "start a stack of your own",
    }
    if demo_run.figures.not_shown:
        del suggestions["holdfast demo --shell --in-process"]  # it needs nodes
    width = min(60, max(map(len, suggestions)))  # capped, because the snapshot path can be very long
    yield from (f"  {command:{width}}   {description}" for command, description in suggestions.items())


def _lines(figures: "DemoFigures") -> "Iterable[tuple[str, str]]":
    check = figures.comparison
    yield "backup", figures.backup_id
    yield "size", f"{human_bytes(figures.raw_size)}, compressed {human_bytes(figures.size)}"
    speed = f"{human_seconds(figures.snapshot_seconds)} ({figures.mb_per_second:.0f} MB/s)"
    yield "snapshot", speed if figures.mb_per_second else "less than a second, by the node's clock"
    yield (
        "whole run",
        f"{human_seconds(figures.run_seconds)}, of which verification {human_seconds(figures.verify_seconds)}",
    )
    yield "keys", f"{check.keys_source} in the source, {check.keys_restored} restored, {check.keys_verified} verified"
    yield (
        "HashKV",
        f"{check.hash_source.hash} source, {check.hash_restored.hash} restored, {check.hash_file.hash} from the file",
    )
    yield "member", f"{figures.member} (etcd {figures.etcd_version}): {figures.member_reason}"
    yield "throw-away", f"{human_seconds(figures.restore_seconds)} to a healthy member restored from the download"
    if figures.restore:
        yield from _recovery_lines(figures.restore)
    if data := figures.data_recovery:
        members = plural(len(data.hashes), "new member")
        yield "recovery", f"{human_seconds(data.seconds)} to {members}, each with the HashKV and the keys of the source"
    if figures.stand_in:
        yield "stand-in", figures.stand_in
    if after := figures.backup_after:
        yield (
            "next backup",
            f"{after.backup_id}, verified: HashKV {after.hash_backup.hash} in the backup and on every member",
        )
    if figures.drill:
        yield "drill", f"{figures.drill.result}: restored in {human_seconds(figures.drill.restore_seconds or 0)}"
    yield "demo", f"{human_seconds(figures.total_seconds)} in total"


def _recovery_lines(recovery: "Recovery") -> "Iterable[tuple[str, str]]":
    phases = ", ".join(f"{each.phase} {human_seconds(each.seconds)}" for each in recovery.phases)
    yield "restore", f"{human_seconds(recovery.seconds)} from the approval to a healthy cluster: {phases}"
    yield "", f"{recovery.steps} steps, {recovery.commands} commands on {plural(len(recovery.hashes), 'node')}"
    hash_kv = f"HashKV {recovery.hash_backup.hash} and " if recovery.hash_backup else ""
    yield "", f"{hash_kv}{recovery.keys_backup} keys in the backup and on every member"
    added = f"{recovery.kept} is kept" if recovery.kept else f"{recovery.gone} is gone"
    yield "", f"{added}, {recovery.back} is back"
