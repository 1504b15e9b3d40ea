"""Starting the kubelet with restored files: it runs, starts at boot, and gaps in older backups are reported."""

from pathlib import Path
from typing import Any

import pytest

from builders.restore_node import RestoreNode

SOCKET = "unix:///run/containerd/containerd.sock"
# A fake systemctl: a marker file enables a unit, and the kubelet is always active.
SYSTEMCTL = """case "$1" in
is-enabled) [ -e {folder}/"$2".enabled ] && echo enabled || { echo disabled; exit 1; } ;;
enable) : >{folder}/"$2".enabled ;;
cat) exit 1 ;;
esac
"""


@pytest.fixture(params=["dash", "busybox"])
def node(request: pytest.FixtureRequest, tmp_path: Path) -> RestoreNode:
    restore_node = RestoreNode(tmp_path / "node", request.param)
    restore_node.stubs = {"systemctl": SYSTEMCTL.replace("{folder}", str(restore_node.folder))}
    return restore_node


def start_kubelet(node: RestoreNode, flags: str = "", **files: str) -> dict[str, Any]:
    """Run the step. `files` holds further YAML files for /var/lib/kubelet, named without the extension."""
    folder = node.folder / "kubelet"
    folder.mkdir(exist_ok=True)
    (folder / "kubeadm-flags.env").write_text(f'KUBELET_KUBEADM_ARGS="{flags}"\n')
    for name, text in files.items():
        (folder / f"{name.replace('_', '-')}.yaml").write_text(text)
    return node.run_ok("start_kubelet", boot_units="kubelet\ncontainerd", kubelet_dir=str(folder))


def test_kubelet_and_the_original_runtime_are_enabled_at_boot(node: RestoreNode) -> None:
    assert start_kubelet(node) == {"active": True, "warnings": []}
    assert sorted(path.stem for path in node.folder.glob("*.enabled")) == ["containerd", "kubelet"]


def test_missing_drop_in_directory_does_not_keep_kubelet_from_starting(node: RestoreNode) -> None:
    folder = node.folder / "kubelet.conf.d"
    (warning,) = start_kubelet(node, f"--node-ip=10.0.0.1 --config-dir={folder}")["warnings"]
    assert f"the backup has no {folder}" in warning
    assert folder.is_dir()
    assert start_kubelet(node, f"--config-dir={folder}")["warnings"] == []


def test_missing_instance_config_that_kubeadm_needs_for_upgrades_is_reported(node: RestoreNode) -> None:
    config = f"containerRuntimeEndpoint: {SOCKET}\n"
    (warning,) = start_kubelet(node, config=config)["warnings"]
    assert f"echo 'containerRuntimeEndpoint: {SOCKET}' >{node.folder}/kubelet/instance-config.yaml" in warning
    assert start_kubelet(node, config=config, instance_config=config)["warnings"] == []


@pytest.mark.parametrize("config", ["kind: KubeletConfiguration\n", 'containerRuntimeEndpoint: ""\n'])
def test_kubeadm_up_to_1_33_needs_no_instance_config(node: RestoreNode, config: str) -> None:
    flags = f"--container-runtime-endpoint={SOCKET}"
    assert start_kubelet(node, flags, config=config)["warnings"] == []
    assert start_kubelet(node, flags, config=f"containerRuntimeEndpoint: {SOCKET}\n")["warnings"] == []


@pytest.mark.parametrize(("release", "is_kept"), [("v1.34.8", True), ("v1.35.0", False)])
def test_a_newer_kubelet_is_not_given_a_flag_that_it_rejects(node: RestoreNode, release: str, is_kept: bool) -> None:
    node.stubs["kubelet"] = f"echo Kubernetes {release}"
    flag = "--pod-infra-container-image=registry.example/pause:3.10"
    start_kubelet(node, f"--node-ip=192.0.2.1 {flag}")
    expected = f'KUBELET_KUBEADM_ARGS="--node-ip=192.0.2.1 {flag if is_kept else ""}"\n'
    assert (node.folder / "kubelet/kubeadm-flags.env").read_text() == expected
