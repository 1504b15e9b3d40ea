"""node_scripts/bundle.sh: the secrets bundle is uploaded intact, and its public part contains no secrets."""

import base64
import hashlib
import io
import json
import os
import subprocess
import tarfile
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest
import yaml

from builders.capabilities import can_read_any_file
from builders.fault_proxy import HttpFault, fault_proxy
from builders.node_snapshot import presigned
from builders.s3_server import client_of
from builders.shell import NodeProgram, ScriptResult, Shell, toolbox
from holdfast.formats.node_output.certificates import read_certificates
from holdfast.models.node import BundleReport
from holdfast_emulator.pki import issue_ca

ENCRYPTION = """\
apiVersion: apiserver.config.k8s.io/v1
kind: EncryptionConfiguration
resources:
  - resources: ["secrets", configmaps]
    providers:
      - aescbc:
          keys:
            - name: key-2026   # the newest
              secret: c2VjcmV0IGlzIHNlY3VyZQ==
            # - name: commented
            - secret: bmFtZTogbm90LWEtbmFtZQ==
              name: "key1"
      - kms:
          apiVersion: v2
          name: vault
          endpoint: unix:///run/kms.sock
      - secretbox: {keys: [{name: box, secret: YWJjZGVmZ2hpamts}]}
      - identity: {}
"""
# The format that K3s and RKE2 write.
ENCRYPTION_JSON = (
    '{"kind":"EncryptionConfiguration","resources":[{"resources":["secrets"],"providers":[{"aescbc":{"keys":'
    '[{"name":"aescbckey","secret":"c2VjcmV0"}]}},{"identity":{}}]}]}'
)


@dataclass
class Machine:
    """A temporary directory that holds the files of a control-plane node."""

    folder: Path
    shell: Shell

    def write(self, path: str, text: str) -> Path:
        file = self.folder / "etc" / path
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(text)
        return file

    @property
    def etc(self) -> str:
        return str(self.folder / "etc")

    def run(
        self,
        client: Any,
        bucket: str,
        paths: list[str],
        *,
        without: tuple[str, ...] = (),
        stubs: dict[str, str] | None = None,
        encryption_config: str = "",
    ) -> ScriptResult:
        tools = toolbox(self.folder / "bin", self.shell, without=without, stubs=stubs)
        urls = {name: presigned(client, "put_object", Bucket=bucket, Key=name) for name in ("bundle", "certificates")}
        values = {"paths": "\n".join(paths), "encryption_config": encryption_config}
        secrets = {f"{name}_url": url for name, url in urls.items()}
        program = NodeProgram("bundle", self.folder / "step", self.shell, tools, values, secrets)
        result = program.run()
        assert program.remaining_files() == set()
        return result


@pytest.fixture(params=["dash", "busybox"])
def machine(request: pytest.FixtureRequest, tmp_path: Path) -> Machine:
    return Machine(tmp_path, request.param)


@pytest.fixture
def stored(client: Any, bucket: str) -> Callable[[str], bytes]:
    return lambda key: bytes(client.get_object(Bucket=bucket, Key=key)["Body"].read())


def open_bundle(bundle: bytes, tool: str = "zstd") -> tarfile.TarFile:
    plain = subprocess.run([tool, "-d", "-c"], input=bundle, capture_output=True, check=True, timeout=30).stdout
    return tarfile.open(fileobj=io.BytesIO(plain))


def file_state(path: Path) -> tuple[int, int, int]:
    stat = path.lstat()
    return stat.st_mode, stat.st_mtime_ns, stat.st_ino


@pytest.mark.parametrize("without", [(), ("zstd",)], ids=["zstd", "gzip"])
def test_all_files_are_uploaded_and_the_originals_are_unchanged(
    machine: Machine, client: Any, bucket: str, stored: Callable[[str], bytes], without: tuple[str, ...]
) -> None:
    key = machine.write("pki/sa.key", "PRIVATE")
    mode = 0o000 if can_read_any_file() else 0o400
    key.chmod(mode)
    odd = machine.write("pki/-rf $(touch evil) 'x'.txt", "odd")
    before = [file_state(key), file_state(odd), file_state(key.parent)]
    missing = f'{machine.etc}/no "such" file'
    result = machine.run(client, bucket, [f"{machine.etc}/pki", missing], without=without)
    assert result.exit_code == 0, result
    report = BundleReport.model_validate(result.report)
    bundle = stored("bundle")
    assert (report.size, report.object_sha256) == (len(bundle), hashlib.sha256(bundle).hexdigest())
    assert (report.files, report.missing, report.warnings) == (2, (missing,), ())
    with open_bundle(bundle, report.compression) as tar:
        files = {member.name: member for member in tar if member.isfile()}
        assert set(files) == {str(path).lstrip("/") for path in (key, odd)}
        assert files[str(key).lstrip("/")].mode == mode
    assert [file_state(key), file_state(odd), file_state(key.parent)] == before


def test_symlink_is_archived_together_with_its_target(
    machine: Machine, client: Any, bucket: str, stored: Callable[[str], bytes]
) -> None:
    target = machine.write("elsewhere/ca.crt", "target")
    folder = machine.write("real/inside.txt", "inside").parent
    (machine.folder / "etc" / "pki").mkdir()
    (machine.folder / "etc" / "pki" / "ca.crt").symlink_to(target)
    (machine.folder / "etc" / "kubernetes").symlink_to(folder)
    result = machine.run(client, bucket, [f"{machine.etc}/pki", f"{machine.etc}/kubernetes"])
    assert result.exit_code == 0, result
    with open_bundle(stored("bundle")) as tar:
        kinds = {f"/{member.name}": member.type for member in tar}
    assert kinds[f"{machine.etc}/pki/ca.crt"] == kinds[f"{machine.etc}/kubernetes"] == tarfile.SYMTYPE
    assert kinds[str(target)] == kinds[f"{folder}/inside.txt"] == tarfile.REGTYPE


def test_path_requested_twice_is_archived_once(
    machine: Machine, client: Any, bucket: str, stored: Callable[[str], bytes]
) -> None:
    """Covers a symlink to a sibling file (like the kubelet's certificate) and nested directories."""
    target = machine.write("pki/kubelet-2026.pem", "x")
    (target.parent / "kubelet.pem").symlink_to(target)
    paths = [f"{machine.etc}/pki/kubelet-2026.pem", f"{machine.etc}/pki", machine.etc, f"{machine.etc}/"]
    result = machine.run(client, bucket, paths, encryption_config=str(target))
    assert result.report["files"] == 1
    with open_bundle(stored("bundle")) as tar:
        names = tar.getnames()
        assert not [member for member in tar if member.islnk()]
    assert len(names) == len(set(names)) == 4


def test_certificates_file_contains_no_private_keys(
    machine: Machine, client: Any, bucket: str, stored: Callable[[str], bytes]
) -> None:
    authority = issue_ca()
    leaf = authority.issue_client()
    ca, cert, key = authority.certificate, leaf.certificate, leaf.key
    key_lines = [line for line in key.splitlines() if "-----" not in line]
    machine.write("pki/ca.crt", ca)
    machine.write("pki/both.pem", f"{key}\n{cert.replace(chr(10), chr(13) + chr(10))}\n{ca}")
    machine.write("pki/cut.pem", f"{cert.split('-----END')[0]}{key}")
    machine.write("pki/sa.key", key)
    machine.write("pki/only-key.pem", key)
    data = base64.b64encode(f"{cert}\n{key}".encode()).decode()
    kubeconfig = f'users:\n- name: a\n  user:\n    client-certificate-data: "{data}"\n    client-key-data: {data}\n'
    machine.write("admin.conf", kubeconfig)
    result = machine.run(client, bucket, [machine.etc])
    assert result.exit_code == 0, result
    text = stored("certificates").decode()
    assert "PRIVATE" not in text
    assert not [line for line in key_lines if line in text]
    assert [line for line in text.splitlines() if line.startswith("#")] == [
        f"# {machine.etc}/{name}" for name in ("admin.conf", "pki/both.pem", "pki/ca.crt")
    ]
    certificates = read_certificates(text)
    assert [certificate.path.rpartition("/")[2] for certificate in certificates] == [
        "admin.conf",
        "both.pem",
        "both.pem",
        "ca.crt",
    ]


ODD_NAMES = ("key-2021-12-10T22:54:38Z", "old key", "a, b [c]", "it's", 'say "x" \\', "a #1", "b#2", "schlüssel=1", "7")
ODD_NAMES_CONFIG = {"providers": [{"aescbc": {"keys": [{"name": name, "secret": "c2Vj"} for name in ODD_NAMES]}}]}
ODD_NAMES_YAML = yaml.safe_dump(ODD_NAMES_CONFIG, allow_unicode=True)
ODD_NAMES_FLOW = yaml.safe_dump(ODD_NAMES_CONFIG, allow_unicode=True, default_flow_style=None)


@pytest.mark.parametrize(
    ("text", "names"),
    [
        (ENCRYPTION, ("aescbc:key-2026", "aescbc:key1", "kms:vault", "secretbox:box")),
        (ENCRYPTION_JSON, ("aescbc:aescbckey",)),
        (ODD_NAMES_YAML, tuple(f"aescbc:{name}" for name in ODD_NAMES)),
        (ODD_NAMES_FLOW, tuple(f"aescbc:{name}" for name in ODD_NAMES)),
        (json.dumps(ODD_NAMES_CONFIG), tuple(f"aescbc:{name}" for name in ODD_NAMES)),
    ],
    ids=["yaml", "json", "odd-yaml", "odd-flow", "odd-json"],
)
def test_encryption_key_names_are_reported_and_their_file_is_archived(
    machine: Machine, client: Any, bucket: str, stored: Callable[[str], bytes], text: str, names: tuple[str, ...]
) -> None:
    file = machine.write("encryption.yaml", text)
    machine.write("pki/ca.crt", "x")
    result = machine.run(client, bucket, [f"{machine.etc}/pki"], encryption_config=str(file))
    assert tuple(result.report["encryption_keys"]) == names
    assert "c2Vj" not in str(result)
    with open_bundle(stored("bundle")) as tar:
        assert str(file).lstrip("/") in tar.getnames()


def test_node_without_any_bundle_files_fails(machine: Machine, client: Any, bucket: str) -> None:
    assert machine.run(client, bucket, [f"{machine.etc}/pki", "relative", ""]).code == "node_bundle_empty"


def test_file_changed_while_being_read_causes_a_warning(tmp_path: Path, client: Any, bucket: str) -> None:
    """GNU tar exits with code 1 in this case."""
    machine = Machine(tmp_path, "dash")
    machine.write("pki/ca.crt", "x")
    stub = """[ "$1" = --version ] && exec /usr/bin/tar --version
/usr/bin/tar "$@"; echo "tar: /x: file changed as we read it" >&2; exit 1"""
    result = machine.run(client, bucket, [machine.etc], stubs={"tar": stub})
    assert result.report["warnings"] == ["tar: tar: /x: file changed as we read it"]


@pytest.mark.parametrize(
    ("stub", "code"),
    [
        ("echo 'tar: boom' >&2; exit 2", "node_tool_failed"),
        ("echo 'tar: write error: No space left on device' >&2; exit 2", "node_disk_full"),
    ],
)
def test_nothing_is_uploaded_if_tar_fails(machine: Machine, client: Any, bucket: str, stub: str, code: str) -> None:
    machine.write("pki/ca.crt", "x")
    assert machine.run(client, bucket, [machine.etc], stubs={"tar": stub}).code == code
    assert client.list_objects_v2(Bucket=bucket)["KeyCount"] == 0


def test_low_disk_space_is_reported(machine: Machine, client: Any, bucket: str) -> None:
    machine.write("pki/ca.crt", "x")
    df = "printf 'Filesystem 1024-blocks Used Available Capacity Mounted\\n/dev/a 1 1 0 100%% /a\\n'"
    assert machine.run(client, bucket, [machine.etc], stubs={"df": df}).code == "node_disk_short"


def test_denied_upload_is_reported(machine: Machine, client: Any, bucket: str, s3_url: str) -> None:
    machine.write("pki/ca.crt", "x")
    with fault_proxy(s3_url, [HttpFault("PUT", "certificates", "answer", 99, 403, "AccessDenied")]) as proxy:
        result = machine.run(client_of(proxy.url), bucket, [machine.etc])
    assert result.code == "upload_denied"
    assert result.report["message"].startswith("the certificates at 127.0.0.1:")


def test_readable_files_do_not_require_root(machine: Machine, client: Any, bucket: str) -> None:
    machine.write("manifests/etcd.yaml", "kind: Pod")
    os.mkfifo(machine.folder / "etc" / "pipe")
    result = machine.run(client, bucket, [machine.etc])
    assert result.exit_code == 0, result
    assert result.report["files"] == 1
