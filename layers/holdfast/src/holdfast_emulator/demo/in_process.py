"""The short demo: the state machines and functions run in this process, on a data folder. It needs no emulator."""

import json
import shutil
import time
from contextlib import ExitStack
from dataclasses import replace
from pathlib import Path
from typing import cast

from pydantic import SecretStr

from holdfast.adapters.executions.processes import Processes
from holdfast.errors import PermanentError
from holdfast.fleet.pages.fleet import fleet_page
from holdfast.fleet.registry.clusters import apply_cluster
from holdfast.fleet.status.report import fleet_report
from holdfast.models.drill_schedule import DrillSpec
from holdfast.restore.diagnosis.members import inspect_registered
from holdfast.runs.following import POLL_S
from holdfast.runs.services import Services
from holdfast.runtime.workstation.folder_checks import STATE
from holdfast.runtime.workstation.signals import signals_ignored, termination_as_interrupt
from holdfast_emulator.demo import user_namespace, workspace
from holdfast_emulator.demo.backups import ProvenBackup, back_up, back_up_again
from holdfast_emulator.demo.data_recovery import lose_and_recover
from holdfast_emulator.demo.figures import Recovery
from holdfast_emulator.demo.installation import open_installation
from holdfast_emulator.demo.kubeadm import KubeadmScene
from holdfast_emulator.demo.measurements import figures_of
from holdfast_emulator.demo.recovery import approve_and_restore
from holdfast_emulator.demo.scene import ADDED, MEMBERS, Scene
from holdfast_emulator.demo.shell import run_folder_shell
from holdfast_emulator.demo.source import Source, SourceCluster
from holdfast_emulator.demo.ssh_server import ssh_server
from holdfast_emulator.demo.story import DemoResult, LoadSpec, prepare_shell
from holdfast_emulator.demo.view import DemoView
from holdfast_emulator.demo.workspace import CLUSTER_ID, Folder
from holdfast_emulator.machines.keys import host_key

_SSH_SECRET = f"holdfast/{CLUSTER_ID}/ssh"


def run_in_process(view: DemoView, load_spec: LoadSpec) -> DemoResult:
    """Run the demo, and leave only its log and the fleet page behind. Call this from the main thread.

    For non-root users, the command may re-execute in a user namespace. Raises the same errors as `run_demo`.
    """
    started = time.monotonic()
    folder = _own_folder(workspace.prepare(view.note))
    user_namespace.become_root()
    no_nodes_reason = user_namespace.why_no_nodes()
    with termination_as_interrupt(), workspace.exclusive(folder), ExitStack() as cleanup:
        _delete_data(folder)
        page = folder.home.path / "fleet.html"
        page.unlink(missing_ok=True)
        cleanup.callback(_delete_data, folder)
        source = _start_cluster(view, folder, cleanup, None if no_nodes_reason else KubeadmScene)
        transport, secret_name, secret = _open_access(source, cleanup)
        installation = cleanup.enter_context(open_installation(_data_folder(folder), folder.log))
        services = installation.services

        view.step("Register the cluster and its schedule in a data folder")
        installation.secret_writer.put(secret_name, SecretStr(secret), replace=False)
        workspace.write_cluster_file(folder, source, KubeadmScene.driver, transport)
        # The scheduler would start a drill at certain times of the hour, for which this demo has no tools.
        spec = load_spec(folder.cluster_file).model_copy(update={"drill": DrillSpec(paused=True)})
        applied = apply_cluster(services, spec)
        view.note(f"cluster {applied.cluster_id} {applied.change}: a backup every 6 hours, starting now")

        if isinstance(source, KubeadmScene):
            source.wait_for_heartbeats()
        backup = back_up(view, services, folder, source, installation.run_schedules)
        recovery = backup_after = data_recovery = None
        if isinstance(source, KubeadmScene):
            recovery = _survive_power_cut(view, services, folder, source, backup)
            backup_after = back_up_again(view, services, folder, source, recovery.followed_by)
        elif not isinstance(source, Scene):
            data_recovery = lose_and_recover(view, services, folder, source, backup)
        page.write_text(fleet_page(fleet_report(services)), encoding="utf-8")
    figures = figures_of(
        KubeadmScene, backup, recovery, backup_after, None, no_nodes_reason, time.monotonic() - started
    )
    return DemoResult(figures.model_copy(update={"data_recovery": data_recovery}), page, folder, None)


def run_shell_in_process(view: DemoView) -> None:
    """Start the kubeadm nodes, and run a shell on a new data folder. Raises the same errors as `run_demo_shell`."""
    folder = _own_folder(prepare_shell(view))
    with termination_as_interrupt(), workspace.exclusive(folder), ExitStack() as cleanup:
        _delete_data(folder)
        cleanup.callback(_delete_data, folder)
        scene = cast("KubeadmScene", _start_cluster(view, folder, cleanup, KubeadmScene))
        transport, secret_name, secret = _open_access(scene, cleanup)
        view.step("Store the nodes' SSH key in a new data folder")
        with open_installation(_data_folder(folder), folder.log) as installation:
            installation.secret_writer.put(secret_name, SecretStr(secret), replace=False)
        scene.wait_for_heartbeats()
        view.step("Open a shell; exit deletes the data folder and the nodes")
        view.note("to continue: holdfast explain tutorial")
        run_folder_shell(folder, _data_folder(folder), scene, transport or ())


def _own_folder(folder: Folder) -> Folder:
    """Keep clear of a stack that `holdfast demo --keep` left running."""
    home = replace(folder.home, path=folder.home.path.with_name("demo-in-process"))
    return replace(folder, home=home, own_log=home.path / "holdfast.log")


def _data_folder(folder: Folder) -> Path:
    return folder.home.path / "data"  # outside the work folder, which the disaster without nodes deletes


def _delete_data(folder: Folder) -> None:
    with signals_ignored():
        workspace.clean_work(folder)
        Processes(_data_folder(folder) / STATE / "processes").remove_dead()  # a killed demo's temporary files
        shutil.rmtree(_data_folder(folder), ignore_errors=True)


def _start_cluster(view: DemoView, folder: Folder, cleanup: ExitStack, scene: type[Scene] | None) -> Source:
    what = f"{scene.node_term} in namespaces, each {scene.node_description}" if scene else "real etcd members"
    view.step(f"Start {MEMBERS} {what}")
    workspace.unpack(folder)
    source = cleanup.enter_context(SourceCluster(folder.work / "source", folder.raw_snapshot, scene)).wait()
    view.note(f"etcd at {', '.join(source.endpoints)}")
    return source


def _open_access(source: Source, cleanup: ExitStack) -> tuple[list[str] | None, str, str]:
    """Return the lines of the cluster file's transport (None for etcd's own), and its secret's name and value."""
    if not isinstance(source, Scene):
        return None, workspace.SECRET, workspace.etcd_credentials(source)
    key = host_key()
    lines = ["kind: ssh", "user: root", f"credentials: {_SSH_SECRET}", "nodes:"]
    for node in source.nodes:
        server = cleanup.enter_context(ssh_server(node.address, node.enter(), key.public))
        fields = {"name": node.name, "host": server.address, "port": server.port, "host_keys": [server.fingerprint]}
        lines.append(f"  - {json.dumps(fields)}")
    return lines, _SSH_SECRET, json.dumps({"private_key": key.private})


def _survive_power_cut(
    view: DemoView, services: Services, folder: Folder, scene: KubeadmScene, backup: ProvenBackup
) -> Recovery:
    view.step("Write to the cluster after the backup")
    scene.add_config_map()
    view.note(f"ConfigMap {ADDED} is added; no backup contains it")
    scene.destroy(view)
    _diagnose(view, services, folder)
    return approve_and_restore(view, services, folder, scene, backup, has_deletion=False)


def _diagnose(view: DemoView, services: Services, folder: Folder) -> None:
    view.step(f"Diagnose the outage: holdfast member status {CLUSTER_ID}")
    view.progress("checking the nodes")
    diagnosis = inspect_registered(services, CLUSTER_ID, wait=lambda _: time.sleep(POLL_S)).verdict
    if diagnosis is None or not diagnosis.cure.startswith("restore_"):
        found = diagnosis.summary if diagnosis else "no outage"
        raise PermanentError(
            "demo_restore_failed", f"the diagnosis advises no restore: {found}", hint=f"see the log: {folder.log}"
        )
    view.note(f"cause: {diagnosis.summary} ({diagnosis.cause})")
    for command in diagnosis.commands:
        view.note(f"cure: {command.line}")
