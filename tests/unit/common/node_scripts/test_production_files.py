"""What production nodes have, and a fresh kubeadm lacks: mounted settings, CRI-O's store, and retired authorities."""

import json
import os
import shutil
import subprocess
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest
import yaml

from builders.restore_node import RestoreNode
from holdfast.common.node_scripts import script
from holdfast.runtime.workstation.etcd_binaries import etcd_binary

KEPT = ("etc/admission/main.yaml", "etc/admission/plugin.yaml", "etc/haproxy.cfg", "etc/pki/oidc/issuer.crt")
LEFT_OUT = (
    *("etc/pki/other.crt", "etc/ssl/certs/ca-certificates.crt", "etc/hosts", "var/log/audit/1"),
    *("etc/admission/audit.log", "var/lib/etcd/member/snap/db", "etc/admission/large"),
)


@pytest.mark.parametrize(("shell", "style"), [("dash", yaml.safe_dump), ("busybox sh", json.dumps)])
def test_the_bundle_gets_what_pods_mount_and_name(tmp_path: Path, shell: str, style: Callable[[Any], str]) -> None:
    for path in (*KEPT, *LEFT_OUT, "manifests/pod.yaml", "work/mounted"):
        (tmp_path / path).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / path).write_text("text")
    (tmp_path / KEPT[1]).write_text(f"ca: {tmp_path / KEPT[3]}\nsystem: {tmp_path / LEFT_OUT[1]}\n")
    os.truncate(tmp_path / LEFT_OUT[-1], 33 << 20)
    os.mkfifo(tmp_path / "etc/admission/socket")
    mounts = (
        "etc/admission/",
        "etc/haproxy.cfg",
        "etc/pki",
        "etc/ssl/certs",
        "etc/hosts",
        "var/log/audit",
        "var/lib/etcd",
    )
    volumes = [{"hostPath": {"type": "", "path": f"{tmp_path}/{each}"}, "name": "v"} for each in mounts]
    (tmp_path / "manifests/pod.yaml").write_text(style({"spec": {"volumes": volumes}}))
    variables = {"root": str(tmp_path), "manifests": f"{tmp_path}/manifests", "paths": f"{tmp_path}/manifests"}
    text = script("mounts") + script("pod_files") + 'warn() { echo "$1"; }; find_pod_files'

    command = [*shell.split(), "-uc", text]
    warning = subprocess.check_output(command, cwd=tmp_path, env=os.environ | variables, text=True, timeout=60)

    assert set((tmp_path / "work/mounted").read_text().split()) == {str(tmp_path / each) for each in KEPT}
    assert warning.strip().endswith(f"would lack: {tmp_path / LEFT_OUT[-1]}")


def test_the_restore_tool_comes_from_the_layers_of_etcds_own_image_in_crios_store(tmp_path: Path) -> None:
    """The files follow what containers/storage writes."""
    node, store = RestoreNode(tmp_path / "node", "dash", without=("ctr", "etcdctl", "etcdutl")), tmp_path / "store"
    images = [{"id": "1", "names": ["other:1"], "names-history": ["etcd:3"], "layer": "cc"}]
    images += [{"id": "2", "names": ["etcd:3"], "layer": "bb"}]
    for kind, records in (("images", images), ("layers", [{"id": "aa", "created": ""}, {"id": "bb", "parent": "aa"}])):
        (store / f"overlay-{kind}").mkdir(parents=True)
        (store / f"overlay-{kind}/{kind}.json").write_text(json.dumps(records, separators=(",", ":")))
    (store / "overlay/aa/diff/usr/local").mkdir(parents=True)
    (store / "overlay/aa/diff/usr/local/bin").symlink_to(etcd_binary("etcdutl").parent)

    tools = [
        node.run_ok("facts", etcd_image=each, image_store=str(store))["etcd_tool"] for each in ("etcd:3", "other:1")
    ]

    assert [bool(each) for each in tools] == [True, False]


def test_a_file_of_authorities_lasts_until_its_last_one_expires_but_a_chain_does_not(tmp_path: Path) -> None:
    def issue(days: int, is_ca: bool) -> bytes:
        options = f"-days {days} -subj /CN=x -config /dev/null -addext basicConstraints=CA:{str(is_ca).upper()}"
        command = f"openssl req -x509 -newkey ed25519 -nodes -keyout key {options}"
        return subprocess.run(command.split(), cwd=tmp_path, capture_output=True, check=True).stdout

    retired, current, leaf = issue(1, True), issue(400, True), issue(1, False)
    files = {
        tmp_path / "a.crt": retired + current,
        tmp_path / "b.crt": current + retired,
        tmp_path / "c.crt": leaf + current,
    }
    for path, content in files.items():
        path.write_bytes(content)
    node = RestoreNode(tmp_path / "node", "dash", {"openssl": f'exec {shutil.which("openssl")} "$@"'})

    first, second, chain = dict(node.run_ok("facts", certificates="\n".join(map(str, files)))["certificates"]).values()

    assert first == second > chain + 390 * 86400
