"""The shell of `holdfast demo --shell`, in which the user follows the tutorial on the demo's machines."""

import os
import shlex
import shutil
import subprocess
import sys
from collections.abc import Mapping, Sequence
from pathlib import Path

from holdfast.runtime.workstation.etcd_binaries import etcd_binary
from holdfast_emulator.demo.kubeadm import KubeadmScene
from holdfast_emulator.demo.workspace import CLUSTER_ID, Folder
from holdfast_emulator.machines.kubeadm_files import PKI
from holdfast_emulator.stack import INSTALLATION_VARIABLES, StackInfo

# It has no schedule, which would start backups in the middle of the tutorial.
_BEFORE_TRANSPORT = f"""\
id: {CLUSTER_ID}
driver: kubeadm
transport:
"""
CLUSTER_YAML = f"{_BEFORE_TRANSPORT}  kind: ssm\n  nodes:\n"
# These would point a command at another installation than the demo's.
_OTHER_INSTALLATIONS = ("AWS_", *INSTALLATION_VARIABLES)


def cluster_file(instances: Mapping[str, str]) -> str:
    """Return the cluster file for these node names, by instance id."""
    return CLUSTER_YAML + "".join(f"    - {{name: {name}, instance: {each}}}\n" for each, name in instances.items())


def shell_environment(inherited: Mapping[str, str], stack: StackInfo, work: Path) -> dict[str, str]:
    return _environment(inherited, stack.environment, work)


def _environment(inherited: Mapping[str, str], installation: dict[str, str], work: Path) -> dict[str, str]:
    kept = {name: value for name, value in inherited.items() if not name.startswith(_OTHER_INSTALLATIONS)}
    path = os.pathsep.join((str(work / "bin"), str(Path(sys.executable).parent), inherited.get("PATH", os.defpath)))
    # Without its startup files, bash would truncate the user's own history to the default length.
    return kept | installation | {"PATH": path, "PS1": f"({CLUSTER_ID}) $ ", "HISTFILE": str(work / "history")}


def run_shell(folder: Folder, stack: StackInfo, scene: KubeadmScene) -> None:
    """Run a shell on this process's terminal until the user leaves it."""
    instances = {instance: node.name for instance, node in scene.instances().items()}
    _run(folder, scene, cluster_file(instances), shell_environment(os.environ, stack, folder.work))


def run_folder_shell(folder: Folder, data: Path, scene: KubeadmScene, transport: Sequence[str]) -> None:
    """Like `run_shell`, but on the data folder `data`. `transport` has the lines of the cluster file's transport."""
    cluster_yaml = _BEFORE_TRANSPORT + "".join(f"  {line}\n" for line in transport)
    _run(folder, scene, cluster_yaml, _environment(os.environ, {"HOLDFAST_DATA": str(data)}, folder.work))


def _run(folder: Folder, scene: KubeadmScene, cluster_yaml: str, environment: Mapping[str, str]) -> None:
    directory = folder.work / "shell"
    directory.mkdir()
    (directory / "cluster.yaml").write_text(cluster_yaml)
    _install_disaster(folder.work / "bin", scene)
    _install_etcd_tools(folder.work / "bin", scene)
    # The user's startup files could set AWS_PROFILE or PATH again.
    command = [bash, "--noprofile", "--norc"] if (bash := shutil.which("bash")) else ["/bin/sh"]
    subprocess.run(command, cwd=directory, env=environment, check=False)  # noqa: S603 - our own arguments


def _install_disaster(programs: Path, scene: KubeadmScene) -> None:
    first = scene.nodes[0]
    values = {"machines": str(first.folder.parent), "api": first.api_url, "cluster": CLUSTER_ID}
    header = "".join(f"{name}={shlex.quote(value)}\n" for name, value in values.items())
    programs.mkdir()
    _write_script(programs / "disaster", header + Path(__file__).with_name("disaster.sh").read_text())


def _install_etcd_tools(programs: Path, scene: KubeadmScene) -> None:
    """Offer the nodes' release of etcdutl, and an etcdctl that connects to them."""
    (programs / "etcdutl").symlink_to(etcd_binary("etcdutl"))
    pki = scene.nodes[0].path(f"{PKI}/etcd")
    command = (
        str(etcd_binary("etcdctl")),
        f"--cacert={pki}/ca.crt",
        f"--cert={pki}/healthcheck-client.crt",
        f"--key={pki}/healthcheck-client.key",
    )
    script = (
        f"endpoints={shlex.quote(','.join(scene.endpoints))}\n"
        '[ "$1" != snapshot ] || endpoints=${endpoints%%,*} # a snapshot is of one member\n'
        f'exec {shlex.join(command)} --endpoints="$endpoints" "$@"\n'
    )
    _write_script(programs / "etcdctl", script)


def _write_script(path: Path, body: str) -> None:
    path.write_text(f"#!/bin/sh\n{body}")
    path.chmod(0o755)
