"""Every file that restored settings name is in the bundle or on the machine, or else the plan names it."""

import json
import subprocess

import pytest

from builders.moves import Move, backup_of, blank, recorded
from builders.restore_shapes import Shape
from holdfast.common import node_scripts as node
from holdfast.formats.node_output.settings_files import read_settings_file
from holdfast.models.node import NodeSurvey
from holdfast.models.plan import Finding
from holdfast.models.settings import NodeSettings, SettingsFile
from holdfast.restore.plan.rules.edits.named_files import check_named_files, paths_to_find, resolver_edits

RESOLVED = "/run/systemd/resolve/resolv.conf"


def pod(name: str, *mounts: tuple[str, str]) -> SettingsFile:
    volumes = [{"hostPath": {"type": kind, "path": path}} for kind, path in mounts]
    manifest = {"metadata": {"name": name}, "spec": {"containers": [{"name": name}], "volumes": volumes}}
    return read_settings_file(f"/etc/kubernetes/manifests/{name}.yaml", "pod", json.dumps(manifest))


def kubelet(text: str) -> SettingsFile:
    return read_settings_file("/var/lib/kubelet/config.yaml", "kubelet", text)


def machine(*files: SettingsFile, is_imported: bool = True) -> NodeSurvey:
    return recorded(Shape(1), "n1", settings=NodeSettings(files=files, is_imported=is_imported))


def on_an_empty_machine(survey: NodeSurvey) -> list[Finding]:
    return list(check_named_files(survey, [each for each in paths_to_find([survey]) if each != "/etc/resolv.conf"]))


def test_a_plan_names_the_file_of_another_static_pod() -> None:
    survey = machine(pod("haproxy", ("", "/etc/haproxy/haproxy.cfg")))
    plan = Move.onto(backup_of(Shape(1), survey), blank("m1"), absent=("/etc/haproxy/haproxy.cfg",)).plan()
    (finding,) = (each for each in plan.findings if each.code == "bundle_missing")
    assert (finding.level, "m1" in finding.text, "/etc/haproxy/haproxy.cfg" in finding.text) == ("warn", True, True)


@pytest.mark.parametrize(
    "file",
    [
        pod("kube-apiserver", ("File", "/etc/oidc/ca.pem")),
        kubelet("resolvConf: /etc/k8s/resolv.conf\n"),
        kubelet("authentication:\n  x509:\n    clientCAFile: /srv/ca.crt\n"),
        read_settings_file("/etc/default/kubelet", "kubelet", "A=--tls-cert-file=/srv/a.crt\n", is_yaml=False),
    ],
    ids=["mount", "resolver", "authority", "flag"],
)
def test_a_file_that_the_control_plane_needs_blocks_the_plan_unless_the_machine_has_it(file: SettingsFile) -> None:
    assert [each.level for each in on_an_empty_machine(machine(file))] == ["refuse"]
    assert list(check_named_files(machine(file), ())) == []
    assert list(check_named_files(machine(file), paths_to_find([machine(file)]), kept=[file.path])) == []


def test_what_the_restore_or_a_program_creates_is_not_missed() -> None:
    created = pod(
        "kube-apiserver",
        *(("DirectoryOrCreate", "/etc/a.conf"), ("FileOrCreate", "/etc/b.lock"), ("Directory", "/etc/c")),
        *(("File", "/var/log/audit.log"), ("Socket", "/opt/kms.socket"), ("", "/opt/kms.sock"), ("", "/etc/conf.d")),
        ("File", "/etc/kubernetes/pki/ca.crt"),
    )
    assert on_an_empty_machine(machine(created, kubelet('resolvConf: ""'))) == []


def test_a_file_that_kubelet_would_create_empty_is_missed_but_blocks_nothing() -> None:
    balancer = pod("haproxy", ("FileOrCreate", "/etc/haproxy/haproxy.cfg"), ("FileOrCreate", "/var/log/haproxy.log"))
    (finding,) = on_an_empty_machine(machine(balancer, pod("kube-apiserver", ("File", "/etc/haproxy/haproxy.cfg"))))
    assert (finding.level, "haproxy.cfg" in finding.text, ".log" in finding.text) == ("warn", True, False)


def test_a_generated_resolver_file_is_replaced_only_if_it_is_absent() -> None:
    survey = machine(kubelet(f"resolvConf: {RESOLVED}\n"))
    assert survey.settings
    (edit,) = resolver_edits(survey.settings, [RESOLVED])
    assert (list(edit.values.values()), on_an_empty_machine(survey)) == (["/etc/resolv.conf"], [])
    assert list(resolver_edits(survey.settings, [])) == []
    assert [each.level for each in check_named_files(survey, [RESOLVED], can_edit=False)] == ["refuse"]


def test_a_backup_is_assumed_to_have_the_mounted_files_that_a_node_bundles() -> None:
    paths = [
        *("/etc/haproxy/haproxy.cfg", "/usr/local/etc/haproxy.cfg", "/opt/x/y", "/etc/ssl/etcd/ca.pem", "/srv/key"),
        *("/usr/bin/aws", "/lib64/a.so", "/etc/localtime", "/etc/os-release", "/etc/ssl/cert.pem", "/etc/hosts"),
        *("/etc/pki/tls/certs/ca-bundle.crt", "/etc/ssl/certs/ca-certificates.crt", "/var/lib/kubelet/a", "/tmp/a"),
        *("/etc/ssh/key", "/etc/cni/a.conf", "/var/lib/containerd/a", "/etc/pki/ca-trust/a.pem", "/boot/config"),
    ]
    script = node.script("pod_files") + '\nfor path; do ! is_the_machines "$path" || echo "$path"; done'
    left_out = subprocess.run(["sh", "-c", script, "sh", *paths], capture_output=True, text=True, check=True).stdout
    survey = machine(pod("other", *(("File", each) for each in paths)), is_imported=False)
    assert set(paths_to_find([survey])) == {*left_out.split(), "/etc/resolv.conf"}
