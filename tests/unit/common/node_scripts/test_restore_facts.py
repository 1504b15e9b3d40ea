"""restore/facts.sh reports the state of a node and leaves no files behind."""

import shutil
import subprocess
import uuid
from dataclasses import replace
from datetime import UTC, datetime
from pathlib import Path

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec

from builders.node_queries import NodeShell, node_root
from builders.real_etcd import supports_revision_bump
from builders.restore_node import RestoreNode
from builders.surveyed_files import survey_of
from holdfast.distributions.kubeadm.values import facts_command
from holdfast.models.restore import PodFile, RestoreFacts
from holdfast.runtime.workstation.etcd_binaries import etcd_version
from holdfast_emulator.machines import kubeadm_files
from holdfast_emulator.machines.machine import namespace_error

NAMES = ("etcd", "kube-apiserver", "kube-controller-manager", "kube-scheduler")
SIDECAR_POD = """apiVersion: v1
kind: Pod
metadata:
  name: pod
spec:
  initContainers:
  - name: first
    image: x
  containers:
    - image: y
      env:
      - name: A
        value: b
      name: "kube-vip" # its name
    - name: other
  volumes:
  - name: etcd
"""


@pytest.fixture(params=["dash", "busybox"])
def node(request: pytest.FixtureRequest, tmp_path: Path) -> RestoreNode:
    return RestoreNode(tmp_path / "node", request.param)


def facts(node: RestoreNode, **changes: str) -> RestoreFacts:
    before = sorted(str(path) for path in node.folder.rglob("*") if "bin." not in str(path))
    report = RestoreFacts.model_validate(node.run_ok("facts", **changes))
    after = sorted(str(path) for path in node.folder.rglob("*") if "bin." not in str(path) and "step." not in str(path))
    assert after == [path for path in before if "step." not in path]
    return report


def surveyed_facts(node: RestoreNode) -> RestoreFacts:
    """Run the survey first, which finds the pods."""
    root = node_root(node.folder.with_name("root"), exposed=node.folder)
    (root / "var/lib/kubelet").mkdir(parents=True)
    (root / "var/lib/kubelet/config.yaml").write_text(f"staticPodPath: {node.manifests}")
    values = facts_command(survey_of(NodeShell(node.folder.with_name("shell"), node.shell), root)).values
    program = node.program("facts")
    result = replace(program, values={**program.values, "pods": values["pods"], "unread": values["unread"]}).run()
    return RestoreFacts.model_validate(result.report)


def test_pods_are_identified_by_their_container_names(node: RestoreNode) -> None:
    for file in node.manifests.iterdir():
        file.unlink()
    member = kubeadm_files.Member("n1", "127.0.0.1")
    (node.manifests / "etcd.yaml").write_text(kubeadm_files.etcd_manifest(member, "n1=https://127.0.0.1:2380"))
    (node.manifests / "vip.yaml").write_text(SIDECAR_POD)
    (node.manifests / "notes.txt").write_text("no pod\n")
    (node.manifests / ".hidden.yaml").write_text(SIDECAR_POD)
    assert surveyed_facts(node).pods == (PodFile(container="etcd", path=f"{node.manifests}/etcd.yaml"),)


POD_HEADER = "kind: Pod\nspec:\n"
API_SERVER_AS_SECOND_CONTAINER = (
    POD_HEADER
    + """  containers: # two
  -   image: proxy
      name: proxy
      args:
      - name: no container
  -   name: 'kube-apiserver'
      command:
      - |
        - name: nor this
  hostNetwork: true
"""
)


@pytest.mark.parametrize(
    ("text", "containers", "unread"),
    [
        (API_SERVER_AS_SECOND_CONTAINER, ("kube-apiserver",), False),
        (API_SERVER_AS_SECOND_CONTAINER.replace("\n", "\r\n"), ("kube-apiserver",), False),
        ('{"kind": "Pod", "spec": {"containers": [{"name": "kube-apiserver"}]}}', ("kube-apiserver",), False),
        (POD_HEADER + "  containers: [{name: kube-apiserver, image: x}]\n", ("kube-apiserver",), False),
        (POD_HEADER + "  containers:\n  - image: x\n    name: proxy\n  - {name: kube-apiserver\n", (), True),
        ('{"kind": "Pod", "spec": {"containers": [{"name": "kube-vip"}]}}', (), False),
    ],
)
def test_control_plane_manifest_with_unparsable_containers_is_reported(
    node: RestoreNode, text: str, containers: tuple[str, ...], unread: bool
) -> None:
    for file in node.manifests.iterdir():
        file.unlink()
    (node.manifests / "api.yaml").write_bytes(text.encode())
    report = surveyed_facts(node)
    assert tuple(pod.container for pod in report.pods) == containers
    assert report.unread == ((f"{node.manifests}/api.yaml",) if unread else ())


def test_empty_node_still_reports_facts(node: RestoreNode) -> None:
    for file in node.manifests.iterdir():
        file.unlink()
    node.without = ("ctr", "crictl")
    report = facts(node, etcd_image="", how="host")
    assert (report.pods, report.unit, report.data_exists, report.etcd_tool) == ((), "", False, "")
    assert report.data_free > 0


@pytest.mark.parametrize("image", ["etcd etcdctl", "etcd etcdctl etcdutl", "etcd"])
def test_restore_tool_is_reported_with_its_version(node: RestoreNode, image: str) -> None:
    (node.folder / "image").write_text(image)
    node.write_data()
    report = facts(node)
    expected = (etcd_version(), supports_revision_bump()) if "etcdctl" in image else ("", False)
    assert (report.etcd_tool, report.tool_bumps, report.data_exists) == (*expected, True)
    assert "curl" in report.tools


def test_support_for_revision_bumps_is_detected(node: RestoreNode) -> None:
    outputs = {"version": "etcdutl version: 3.5.21", "*": "--initial-cluster-token --bump-revision"}
    node.stubs = {
        "etcdutl": f'case "$1" in {" ".join(f"{case}) echo {output} ;;" for case, output in outputs.items())} esac'
    }
    report = facts(node, how="host")
    assert report.tool_bumps


def expiring_at(moment: datetime, *, is_authority: bool = False) -> str:
    key, name = ec.generate_private_key(ec.SECP256R1()), x509.Name.from_rfc4514_string("CN=test")
    builder = x509.CertificateBuilder(name, name, key.public_key(), 1, datetime(2020, 1, 1, tzinfo=UTC), moment)
    builder = builder.add_extension(x509.BasicConstraints(ca=is_authority, path_length=None), critical=True)
    return builder.sign(key, hashes.SHA256()).public_bytes(serialization.Encoding.PEM).decode()


@pytest.mark.parametrize(
    "expiry", ["2026-02-28T23:59:59", "2028-02-29T00:00:00", "2027-01-01T12:30:01", "2051-12-31T00:00:00"]
)
def test_certificate_expiry_is_reported(node: RestoreNode, expiry: str) -> None:
    """The script must parse openssl's date format, which busybox `date` does not understand."""
    moment = datetime.fromisoformat(expiry).replace(tzinfo=UTC)
    node.stubs = {"openssl": 'exec /usr/bin/openssl "$@"'}
    certificate = node.folder / "one.crt"
    certificate.write_text(expiring_at(moment))
    report = facts(node, certificates=f"{certificate}\n{node.folder}/missing.crt")
    assert report.certificates == ((str(certificate), int(moment.timestamp())),)


def test_a_damaged_certificate_hides_no_other_and_the_last_authority_to_expire_counts(node: RestoreNode) -> None:
    early, late = (datetime(year, 12, 1, tzinfo=UTC) for year in (2030, 2031))
    texts = {
        "damaged.crt": "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n",
        "rotated.crt": expiring_at(early, is_authority=True) + expiring_at(late, is_authority=True),
        "chain.crt": expiring_at(early) + expiring_at(late, is_authority=True),
        "pasted.crt": "\ufeff" + expiring_at(early).replace("\n", " \r\n"),
    }
    for name, text in texts.items():
        (node.folder / name).write_text(text)
    node.stubs = {"openssl": 'exec /usr/bin/openssl "$@"'}
    report = facts(node, certificates="\n".join(str(node.folder / name) for name in texts))
    found = {Path(path).name: at for path, at in report.certificates}
    assert found == {"rotated.crt": late.timestamp(), "chain.crt": early.timestamp(), "pasted.crt": early.timestamp()}


def test_real_certificates_are_read_from_pem_files_and_kubeconfigs(node: RestoreNode) -> None:
    authorities = kubeadm_files.Authorities()
    kubeconfig = kubeadm_files.kubeconfigs(authorities, "n1", "127.0.0.1")["/etc/kubernetes/admin.conf"]
    for name, text in (("a.crt", authorities.etcd.certificate), ("b.conf", kubeconfig)):
        (node.folder / name).write_text(text)
    node.stubs = {"openssl": 'exec /usr/bin/openssl "$@"'}
    report = facts(node, certificates="\n".join(str(node.folder / name) for name in ("a.crt", "b.conf", "none.crt")))
    assert [Path(path).name for path, _ in report.certificates] == ["a.crt", "b.conf"]
    openssl_output = subprocess.run(
        ["openssl", "x509", "-noout", "-enddate", "-in", str(node.folder / "a.crt")],
        capture_output=True,
        text=True,
        check=True,
    ).stdout.strip()
    moment = datetime.strptime(openssl_output, "notAfter=%b %d %H:%M:%S %Y GMT").replace(tzinfo=UTC)
    assert report.certificates[0][1] == int(moment.timestamp())


def test_encryption_keys_are_reported_by_name_without_their_secrets(node: RestoreNode) -> None:
    file = node.folder / "enc.yaml"
    file.write_text(kubeadm_files.encryption_config(b"k" * 32))
    result = node.run("facts", encryption_config=str(file))
    assert result.report["encryption_keys"] == ["aescbc:key1"]
    assert "a2tra2" not in str(result)


def test_run_that_left_manifests_aside_is_reported_as_unfinished(node: RestoreNode) -> None:
    node.run_ok("stop_pods")
    (node.folder / "holdfast-other").mkdir()
    assert facts(node).unfinished == (node.aside.name.removeprefix("holdfast-"),)
    node.run_ok("start_pods")
    assert facts(node).unfinished == ()


@pytest.mark.parametrize(
    ("manifest", "expected"),
    [
        ("    - --wal-dir=/fast/wal\n", "/fast/wal"),
        ("    - --wal-dir\n    - /fast/wal\n", "/fast/wal"),
        ('    - "--wal-dir=/fast/wal"\n', "/fast/wal"),
        ('{"command": ["etcd", "--wal-dir=/fast/wal", "--name=a"]}', "/fast/wal"),
        ("    - name: ETCD_WAL_DIR\n      value: /fast/wal\n", "/fast/wal"),
        ("    # - --wal-dir=/fast/wal\n    - --name=a\n", ""),
        ("    - --wal-dir={data}/member/wal\n", ""),
        ("    - --wal-dir=\n    - --data-dir=/x\n", ""),
    ],
)
def test_custom_wal_directory_in_a_manifest_is_reported(node: RestoreNode, manifest: str, expected: str) -> None:
    (node.manifests / "etcd.yaml").write_text(manifest.replace("{data}", str(node.data)))
    assert facts(node).wal_dir == expected


def test_symlinked_wal_directory_is_reported(node: RestoreNode) -> None:
    (node.data / "member").mkdir(parents=True)
    (node.data / "member/wal").symlink_to("/fast/wal")
    assert facts(node).wal_dir == "/fast/wal"


@pytest.mark.parametrize(
    "unit",
    [
        "ExecStart=/usr/bin/etcd --wal-dir /fast/wal",
        "Environment=ETCD_WAL_DIR=/fast/wal",
        "EnvironmentFile=-{folder}/variables",
        "ExecStart=/usr/bin/etcd --config-file={folder}/config",
    ],
)
def test_custom_wal_directory_in_a_systemd_unit_is_reported(node: RestoreNode, unit: str) -> None:
    (node.folder / "variables").write_text("# ETCD_WAL_DIR=/other\nETCD_WAL_DIR=/fast/wal\n")
    (node.folder / "config").write_text("name: a\nwal-dir: '/fast/wal'\n")
    text = unit.replace("{folder}", str(node.folder))
    node.stubs = {"systemctl": f'[ "$1 $2" = "cat etcd.service" ] && echo "# /etc/etcd.service" && echo "{text}"'}
    # The script also reads the command line of any etcd that runs, so hide those of other tests.
    alone = () if namespace_error() else (str(shutil.which("unshare")), "--pid", "--fork", "--mount-proc")
    assert node.program("facts", how="host").run(*alone).report["wal_dir"] == "/fast/wal"


def test_unit_of_a_stopped_etcd_is_found_by_name(node: RestoreNode) -> None:
    node.stubs = {"systemctl": '[ "$1 $2" = "cat etcd.service" ]'}
    assert facts(node, how="host").unit == "etcd.service"
    assert facts(node).unit == ""


def test_free_space_is_measured_on_the_disk_that_will_hold_the_data(node: RestoreNode) -> None:
    """The disk was replaced, so the symlink's target directory does not exist yet."""
    node.data.symlink_to(f"/dev/shm/{uuid.uuid4()}/lib/etcd")
    target_free, local_free = (shutil.disk_usage(path).free for path in ("/dev/shm", node.folder))
    free = facts(node).data_free
    assert abs(free - target_free) < abs(free - local_free)
