"""The demo, step by step. Every figure is measured in this run, and any mismatch is an error.

Distribution-specific parts are in the scenes (scene.py).
"""

import shlex
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from datetime import timedelta
from pathlib import Path
from typing import cast

import boto3

from holdfast.errors import PermanentError
from holdfast.fleet.evidence.issue import report_file, request_report
from holdfast.fleet.pages.fleet import fleet_page
from holdfast.fleet.registry.clusters import apply_cluster
from holdfast.fleet.status.report import fleet_report
from holdfast.models.cluster import ClusterSpec
from holdfast.models.evidence import EvidenceEvent, Period
from holdfast.runs.services import Services
from holdfast.runtime.settings import Settings
from holdfast.runtime.wiring import AwsServices
from holdfast.runtime.workstation.signals import signals_ignored, termination_as_interrupt
from holdfast_emulator import stack
from holdfast_emulator.demo import user_namespace, workspace
from holdfast_emulator.demo.backups import back_up, back_up_again
from holdfast_emulator.demo.continuous import restore_from_log
from holdfast_emulator.demo.data_recovery import lose_and_recover
from holdfast_emulator.demo.distributions import DEFAULT, DemoDistribution, scene_of
from holdfast_emulator.demo.drill import drill_newest
from holdfast_emulator.demo.figures import DemoFigures
from holdfast_emulator.demo.kubeadm import KubeadmScene
from holdfast_emulator.demo.measurements import figures_of
from holdfast_emulator.demo.recovery import destroy_and_restore
from holdfast_emulator.demo.scene import MEMBERS, Scene
from holdfast_emulator.demo.shell import run_shell
from holdfast_emulator.demo.source import Source, SourceCluster
from holdfast_emulator.demo.view import DemoView
from holdfast_emulator.demo.workspace import CLUSTER_ID, Folder
from holdfast_emulator.stack import StackInfo

type LoadSpec = Callable[[Path], ClusterSpec]


@dataclass(frozen=True)
class DemoResult:
    """The demo's result. `page` is the final fleet page; `running_stack` is the stack, if it was left running."""

    figures: DemoFigures
    page: Path
    folder: Folder
    running_stack: StackInfo | None


@dataclass
class _KeepStack:
    """Whether to leave the stack running."""

    enabled: bool = False


def run_demo(
    view: DemoView, load_spec: LoadSpec, *, keep: bool = False, distribution: DemoDistribution = DEFAULT
) -> DemoResult:
    """Run the demo. Call this from the main thread.

    The demo leaves only logs and caches behind. With `keep`, a successful demo also leaves the stack running.

    For non-root users, the command may re-execute in a user namespace (`user_namespace.become_root`). Raises
    `demo_busy`, `demo_schedule_silent`, `demo_backup_failed`, `demo_api_failed`, `demo_restore_failed`,
    `demo_mismatch`, and any error from `workspace.prepare`, `stack.up` or the source cluster.
    """
    started = time.monotonic()
    scene = scene_of(distribution)
    folder = workspace.prepare(view.note)
    user_namespace.become_root()
    no_nodes_reason = user_namespace.why_no_nodes()
    with termination_as_interrupt(), workspace.exclusive(folder), _cleanup(folder, view) as keep_stack:
        _announce_start(view, scene, no_nodes_reason)
        workspace.unpack(folder)
        with SourceCluster(
            folder.work / "source", folder.raw_snapshot, None if no_nodes_reason else scene
        ) as source_cluster:
            stack_info = stack.up(folder.home, view.progress)
            source = source_cluster.wait()
            view.note(f"stack at {stack_info.endpoint}, etcd at {', '.join(source.endpoints)}")
            services = _services(stack_info)

            def register() -> None:
                _register(view, folder, stack_info, source, scene, services, load_spec)

            register()
            backup = back_up(view, services, folder, source)
            recovery = backup_after = point = data_recovery = None
            if isinstance(source, Scene):
                recovery = destroy_and_restore(view, services, folder, source, backup, register)
                backup_after = back_up_again(view, services, folder, source, recovery.followed_by)
                point = restore_from_log(view, services, folder, stack_info, source)
            else:
                data_recovery = lose_and_recover(view, services, folder, source, backup)
            drill = drill_newest(view, services)
            page = folder.home.path / "fleet.html"
            page.write_text(fleet_page(fleet_report(services)), encoding="utf-8")
            _write_evidence(view, services, folder)
            if keep:
                _pause_schedule(services)
                keep_stack.enabled = True
    figures = figures_of(scene, backup, recovery, backup_after, drill, no_nodes_reason, time.monotonic() - started)
    figures = figures.model_copy(update={"point": point, "data_recovery": data_recovery})
    return DemoResult(figures, page, folder, stack_info if keep else None)


def prepare_shell(view: DemoView) -> Folder:
    """Like `workspace.prepare`, but raise `demo_incomplete` if this machine cannot have nodes."""
    folder = workspace.prepare(view.note)
    user_namespace.become_root()
    if reason := user_namespace.why_no_nodes():
        raise PermanentError(
            "demo_incomplete",
            f"the demo cannot create its nodes: {reason}",
            hint=f"Run it {user_namespace.WHERE_NODES_RUN}. For what works without nodes: holdfast demo",
        )
    return folder


def run_demo_shell(view: DemoView) -> None:
    """Start the stack and the kubeadm nodes, and run a shell for the user. Call this from the main thread.

    Raises `demo_busy`, `demo_incomplete`, and any error from `workspace.prepare`, `stack.up` or the nodes.
    """
    folder = prepare_shell(view)
    with termination_as_interrupt(), workspace.exclusive(folder), _cleanup(folder, view):
        _announce_start(view, KubeadmScene, "")
        workspace.unpack(folder)
        with SourceCluster(folder.work / "source", folder.raw_snapshot, KubeadmScene) as source_cluster:
            stack_info = stack.up(folder.home, view.progress)
            scene = cast("KubeadmScene", source_cluster.wait())
            view.step(workspace.give_access(folder, stack_info, scene))
            view.step("Open a shell; exit deletes the stack and the nodes")
            view.note("to continue: holdfast explain tutorial")
            run_shell(folder, stack_info, scene)


def _write_evidence(view: DemoView, services: Services, folder: Folder) -> None:
    now, file = services.clock(), folder.home.path / "evidence.html"
    report_id = request_report(services, EvidenceEvent(period=Period(start=now - timedelta(days=1), end=now)))
    file.write_bytes(report_file(services, report_id, "html"))
    view.note(f"wrote a signed report for auditors; to check it: holdfast evidence verify {shlex.quote(str(file))}")


def _announce_start(view: DemoView, scene: type[Scene], no_nodes_reason: str) -> None:
    what = "real etcd members" if no_nodes_reason else f"{scene.node_term} in namespaces, each {scene.node_description}"
    view.step(f"Start the stack (no AWS, no Docker) and {MEMBERS} {what}, using mutual TLS")


@contextmanager
def _cleanup(folder: Folder, view: DemoView) -> Iterator[_KeepStack]:
    """Stop an earlier demo's stack on entry.

    On exit, delete the work folder. Also delete the stack, unless the user wants to keep it.
    """
    stack.down(folder.home)
    keep_stack = _KeepStack()
    try:
        yield keep_stack
    finally:
        with signals_ignored():
            workspace.clean_work(folder)
            if not keep_stack.enabled:
                view.progress("stopping the stack and cleaning up")
                stack.down(folder.home)
                workspace.clean_stack(folder)


def _services(stack_info: StackInfo) -> Services:
    """Build the services from the stack's outputs, as the CLI does, but always with test credentials."""
    session = boto3.Session(
        aws_access_key_id="test",
        aws_secret_access_key="test",  # noqa: S106 - LocalStack accepts any
        region_name=stack_info.region,
    )
    return AwsServices(Settings.from_outputs(stack_info.outputs), session, stack_info.endpoint)


def _register(
    view: DemoView,
    folder: Folder,
    stack_info: StackInfo,
    source: Source,
    scene: type[Scene],
    services: Services,
    load_spec: LoadSpec,
) -> None:
    """Register the cluster, or update it after its machines were replaced."""
    replaced = isinstance(source, Scene) and source.machines_lost > 0
    title = workspace.give_access(folder, stack_info, source)
    view.step(f"{title}; apply cluster.yaml {'with their ids (--replace)' if replaced else 'with its schedule'}")
    view.note(workspace.write_cluster_file(folder, source, scene.driver))
    applied = apply_cluster(services, load_spec(folder.cluster_file), replace=replaced)
    view.note(f"cluster {applied.cluster_id} {applied.change}")


def _pause_schedule(services: Services) -> None:
    """Pause the backups and captures, which would otherwise keep failing once the demo's etcd is gone."""
    spec = services.clusters.get(CLUSTER_ID)
    scheduled = {"schedule": spec.schedule, "continuous": spec.continuous}
    paused = {name: each.model_copy(update={"paused": True}) for name, each in scheduled.items() if each}
    apply_cluster(services, spec.model_copy(update=paused))
