"""rke1/state_file.sh: the RKE state file is added to the secrets bundle unchanged, from any available source."""

import base64
import io
import json
import shutil
import subprocess
import tarfile
import zipfile
from pathlib import Path
from typing import Any

import pytest

from builders.node_snapshot import presigned
from builders.scripted_api import Responder, api_server
from builders.shell import NodeProgram, ScriptResult, Shell, toolbox
from holdfast_emulator.pki import issue_ca

STATE_PATH = "etc/kubernetes/cluster.rkestate"
OBJECTS = "/api/v1/namespaces/kube-system"


def state(name: str) -> dict[str, Any]:
    """Return a state with text that is hard to handle in JSON: PEM, quotes, backslashes and Go's escapes."""
    ca = issue_ca("kube-ca").certificate
    special = 'a "quoted" \\path\\n <&> \t ü \u2028 /x'
    config = {"clusterName": name, "addons": f"kind: ConfigMap\ndata: {special}\n", "nodes": [{"address": "10.0.0.1"}]}
    bundle = {"kube-ca": {"certificatePEM": ca, "keyPEM": "-----BEGIN RSA PRIVATE KEY-----\nMII/+=\n"}}
    return {"desiredState": {"rkeConfig": config, "certificatesBundle": bundle}, "currentState": {}}


def go_json(value: Any, indent: int | None = None) -> str:
    """Serialize the value as Go's JSON encoder does."""
    text = json.dumps(value, indent=indent, ensure_ascii=False, separators=None if indent else (",", ":"))
    for character in "<>&\u2028":
        text = text.replace(character, f"\\u{ord(character):04x}")
    return text


def serving_state(kind: str, cluster_state: dict[str, Any], indent: int | None) -> Responder:
    """Return a handler that serves the state in a Secret or ConfigMap, as compact or multi-line JSON."""
    text = go_json(cluster_state)
    value = base64.b64encode(text.encode()).decode() if kind == "secrets" else text
    name = {"name": "full-cluster-state", "managedFields": [{"fieldsV1": {"f:data": {"f:full-cluster-state": {}}}}]}
    body = go_json({"kind": "Secret", "metadata": name, "data": {"full-cluster-state": value}}, indent)
    return lambda _, path: (200, body) if path == f"{OBJECTS}/{kind}/full-cluster-state" else (404, "{}")


class Host:
    def __init__(self, folder: Path, shell: Shell, client: Any, bucket: str) -> None:
        self.folder, self.shell, self.client, self.bucket = folder, shell, client, bucket
        self.snapshots = folder / "snapshots"
        self.snapshots.mkdir()
        (folder / "ssl").mkdir()
        (folder / "ssl/kube-ca.pem").write_text("ca")
        self.path = toolbox(folder / "bin", shell)
        unzip = None if shell == "busybox" else shutil.which("unzip")
        (folder / "bin/unzip").symlink_to(str(unzip or shutil.which("busybox")))

    def save(self, name: str, *files: tuple[str, str]) -> None:
        with zipfile.ZipFile(self.snapshots / f"{name}.zip", "w", zipfile.ZIP_DEFLATED) as archive:
            for entry_name, text in (("backup/x", "a database"), *files):
                archive.writestr(entry_name, text)

    def bundle(self, url: str, own_snapshot: str = "") -> tuple[ScriptResult, dict[str, bytes]]:
        urls = {
            entry_name: presigned(self.client, "put_object", Bucket=self.bucket, Key=entry_name)
            for entry_name in ("b", "c")
        }
        ssl = self.folder / "ssl"
        values = {"paths": str(ssl), "encryption_config": "", "own_snapshot": own_snapshot, "api_url": url}
        values |= {"snapshots": str(self.snapshots), "api_ca": f"{ssl}/kube-ca.pem"}
        values |= dict.fromkeys(("api_cert", "api_key"), "/dev/null")
        secrets = {"bundle_url": urls["b"], "certificates_url": urls["c"]}
        program = NodeProgram(
            "bundle", self.folder / "step", self.shell, self.path, values, secrets, functions=("rke1/state_file",)
        )
        result = program.run()
        assert program.remaining_files() == set()
        assert result.exit_code == 0, result
        compressed = self.client.get_object(Bucket=self.bucket, Key="b")["Body"].read()
        plain = subprocess.run(
            ["zstd", "-d", "-c"], input=compressed, capture_output=True, check=True, timeout=30
        ).stdout
        with tarfile.open(fileobj=io.BytesIO(plain)) as archive:
            assert "etc" not in archive.getnames()  # extracting it at / would change the mode of /etc
            files = {
                entry_name.name: file.read() for entry_name in archive if (file := archive.extractfile(entry_name))
            }
        assert result.report["files"] == len(files)
        return result, files


@pytest.fixture(params=["dash", "busybox", "bash"])
def host(request: pytest.FixtureRequest, tmp_path: Path, client: Any, bucket: str) -> Host:
    return Host(tmp_path, request.param, client, bucket)


@pytest.mark.parametrize("kind", ["secrets", "configmaps"])
@pytest.mark.parametrize("indent", [None, 2])
def test_state_is_read_from_the_cluster_unchanged(host: Host, kind: str, indent: int | None) -> None:
    cluster_state = state("prod")
    with api_server(serving_state(kind, cluster_state, indent)) as url:
        result, files = host.bundle(url)
    assert json.loads(files[STATE_PATH]) == cluster_state
    assert str(host.folder / "ssl/kube-ca.pem").lstrip("/") in files
    assert result.report["warnings"] == []


def test_adopted_snapshot_provides_its_own_state(host: Host) -> None:
    """The cluster's keys may have changed since the snapshot was taken."""
    old_state, new_state = state("then"), state("now")
    host.save("c-1-rl-a_2026", ("etc/kubernetes/c-1-rl-a_2026.rkestate", go_json(old_state, 2)))
    host.save("bare")
    with api_server(serving_state("secrets", new_state, None)) as url:
        result, files = host.bundle(url, "c-1-rl-a_2026")
        assert (json.loads(files[STATE_PATH]), result.report["warnings"]) == (old_state, [])
        for name in ("bare", "gone"):
            result, files = host.bundle(url, name)
            assert json.loads(files[STATE_PATH]) == new_state
            assert f"{name}.zip has no readable state file" in result.report["warnings"][0]


def test_newest_snapshot_provides_the_state_if_the_api_is_down(host: Host) -> None:
    cluster_state = state("saved")
    host.save("saved", ("etc/kubernetes/saved.rkestate", go_json(cluster_state, 2)))
    result, files = host.bundle("http://127.0.0.1:9")
    assert json.loads(files[STATE_PATH]) == cluster_state
    assert "saved.zip" in result.report["warnings"][0]


@pytest.mark.parametrize("response", [(403, "{}"), (200, "<html>"), (200, '{"data":{"full-cluster-state":"e30="}}')])
def test_bundle_is_uploaded_with_a_warning_if_no_state_is_found(host: Host, response: tuple[int, str]) -> None:
    with api_server(lambda _method, _path: response) as url:
        result, files = host.bundle(url)
    assert STATE_PATH not in files
    assert len(files) == 1
    assert "cluster.rkestate is not in the secrets bundle" in result.report["warnings"][0]
