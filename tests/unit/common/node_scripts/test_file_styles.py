"""Kubeconfigs and manifests as other programs save them, in the scripts that read them on the node."""

import json
import random
import subprocess
from pathlib import Path
from typing import Any

import pytest

from builders.control_plane import PROGRAMS, require_programs
from builders.file_styles import STYLES
from builders.restore_node import RestoreNode
from holdfast.common import node_scripts as node
from holdfast.formats.node_output.yaml_text import read_yaml

# The scripts in node_scripts/pattern_edits do not understand the others.
PATTERN_STYLES = sorted(STYLES.keys() - {"folded", "blank before colons"})


def shuffled(value: Any, generator: random.Random) -> Any:
    if isinstance(value, dict):
        return {name: shuffled(value[name], generator) for name in generator.sample(list(value), len(value))}
    if isinstance(value, list):
        return [shuffled(each, generator) for each in generator.sample(value, len(value))]
    return value


def kubectl(file: Path, *arguments: str) -> Any:
    require_programs("kubectl")
    return json.loads(subprocess.check_output([PROGRAMS / "kubectl", f"--kubeconfig={file}", *arguments, "-o=json"]))


def kubeconfig() -> dict[str, Any]:
    def entries(kind: str, bodies: dict[str, dict[str, str]]) -> list[dict[str, Any]]:
        extension = {"name": "prod", "extension": {"provider": "other"}}
        return [{"name": name, kind: {**body, "extensions": [extension]}} for name, body in bodies.items()]

    servers = {"dev": {"server": "https://dev.example"}, "prod": {"server": "https://[2001:db8::1]:6443"}}
    users = {"dev": {"client-key": "/dev.key"}, "system:node:n1": {"client-key-data": "a2V5"}}
    contexts = {"dev": {"cluster": "dev", "user": "dev"}, "n1@prod": {"cluster": "prod", "user": "system:node:n1"}}
    lists = {
        f"{kind}s": entries(kind, each) for kind, each in (("cluster", servers), ("user", users), ("context", contexts))
    }
    return {"apiVersion": "v1", "kind": "Config", "current-context": "n1@prod", "preferences": {}, **lists}


@pytest.mark.parametrize("style", PATTERN_STYLES)
def test_a_kubeconfig_is_read_and_edited_in_its_current_context(tmp_path: Path, style: str) -> None:
    file, new = tmp_path / "admin.conf", "https://192.0.2.7:6443"
    script = node.script("credentials") + node.script("addresses")
    script += f'set_server "$0" "$(kubeconfig_field "$0" server)" {new}\n'
    script += 'for name in server client-key client-key-data; do kubeconfig_field "$0" $name; done'
    for seed, awk in enumerate(("", 'awk() { busybox awk "$@"; }\n') * 3):
        file.write_text(STYLES[style](shuffled(kubeconfig(), random.Random(seed))))
        assert subprocess.check_output(["dash", "-c", awk + script, file], text=True).split() == [new, "a2V5"]
    servers = [each["cluster"]["server"] for each in kubectl(file, "config", "view")["clusters"]]
    assert servers == ["https://dev.example", new]


@pytest.mark.parametrize("style", PATTERN_STYLES)
def test_a_manifest_gets_the_flags_to_join(tmp_path: Path, style: str) -> None:
    machine, urls = RestoreNode(tmp_path, "dash"), "n1=https://192.0.2.1:2380,n2=https://192.0.2.2:2380"
    machine.aside.mkdir()
    file, kept = machine.aside / "etcd.yaml", ["etcd", "--initial-advertise-peer-urls=https://192.0.2.1:2380"]
    for old in (["--initial-cluster=n1=https://192.0.2.1:2380"], ["--initial-cluster-state=new"]):
        spec = {"containers": [{"name": "etcd", "command": kept + old}]}
        file.write_text(STYLES[style]({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "etcd"}, "spec": spec}))
        assert [machine.run_ok("join_files", initial_cluster=urls)["changed"] for _ in range(2)] == [True, False]
        judged = kubectl(Path("/dev/null"), "label", "--local", f"-f={file}", "a=b")["spec"]
        joining = [f"--initial-cluster={urls}", "--initial-cluster-state=existing"]
        assert sorted(judged["containers"][0]["command"]) == sorted(kept + joining)
        assert read_yaml("etcd.yaml", file.read_text())["spec"] == judged
