"""survey.sh and etcd_facts.sh in each supported shell, with etcd as a host process, and the parsing of their output."""

import base64
import zlib
from collections.abc import Iterator
from datetime import UTC, datetime
from pathlib import Path
from typing import get_args

import pytest

from builders.node_queries import NodeShell, etcd_configured_by_env, node_root
from builders.shell import Shell
from holdfast.distributions.kubeadm.distribution import Kubeadm
from holdfast.errors import HoldfastError, PermanentError
from holdfast.models.command import CommandResult
from holdfast.models.node import EtcdLayout, NodeSurvey
from holdfast.runtime.workstation.etcd_binaries import etcd_version
from holdfast_emulator.pki import issue_ca

DRIVER = Kubeadm()


@pytest.fixture(scope="module")
def outside(tmp_path_factory: pytest.TempPathFactory) -> Iterator[tuple[Path, dict[str, str]]]:
    folder = tmp_path_factory.mktemp("outside")
    with etcd_configured_by_env(folder) as (process, environment):
        yield node_root(folder / "root", exposed=folder, process=process.pid), environment


def read(result: CommandResult) -> NodeSurvey:
    assert result.exit_code == 0, result.stderr
    now = datetime.now(UTC)
    return DRIVER.read_survey("n1", result, asked_at=now, read_at=now)


def unpacked(result: CommandResult) -> str:
    head, line = result.stdout.splitlines()[:2]
    assert " gzip " in head
    return zlib.decompress(base64.b64decode(line), 31).decode()


@pytest.fixture(params=[shell for shell in get_args(Shell) if shell != "bash"])
def shell(request: pytest.FixtureRequest) -> Shell:
    found: Shell = request.param
    return found


@pytest.mark.parametrize("embedded", [False, True])
def test_node_name_comes_from_kubelet_certificate_without_leaking_its_key(
    tmp_path: Path, shell: Shell, *, embedded: bool
) -> None:
    root = tmp_path / "root"
    pair = issue_ca().issue_client("system:node:n1.example", group="system:nodes")
    folder, text = "/var/lib/kubelet/pki", pair.key + pair.certificate + pair.key
    (root / f"{folder[1:]}").mkdir(parents=True)
    (root / "etc/kubernetes").mkdir(parents=True)
    (root / f"{folder[1:]}/kubelet-client-dated.pem").write_text(text)
    (root / f"{folder[1:]}/kubelet-client-current.pem").symlink_to("kubelet-client-dated.pem")
    data = base64.b64encode(pair.certificate.encode()).decode()
    user = (
        f"    client-certificate-data: {data}\n    client-key-data: c2VjcmV0\n"
        if embedded
        else f"    client-certificate: {folder}/kubelet-client-current.pem\n"
        f'    client-key: "{folder}/kubelet-client-current.pem"\n'
    )
    (root / "etc/kubernetes/kubelet.conf").write_text(f"users:\n- name: default-auth\n  user:\n{user}")
    result = NodeShell(tmp_path / "node", shell).run(DRIVER.survey(), root=str(root))
    survey = read(result)
    files = tuple(f"{folder}/kubelet-client-{name}.pem" for name in ("current", "dated"))
    assert (survey.node_name, survey.kubelet_files) == ("n1.example", () if embedded else files)
    assert embedded or set(files) <= set(survey.bundle_paths)
    output = unpacked(result)
    assert "PRIVATE" not in output
    assert not any(line in output for line in pair.key.splitlines())
    assert "c2VjcmV0" not in output


def test_host_etcd_is_found_by_its_environment_and_queried(
    outside: tuple[Path, dict[str, str]], tmp_path: Path, shell: Shell
) -> None:
    root, environment = outside
    asker = NodeShell(tmp_path / "node", shell)
    survey = read(asker.run(DRIVER.survey(), root=str(root)))
    assert (survey.topology, survey.etcd_problem) == ("external-etcd", "")
    layout = survey.etcd
    assert layout is not None
    assert (layout.name, layout.container) == ("outside-1", False)
    assert layout.data_dir == layout.host_data_dir == environment["ETCD_DATA_DIR"]
    assert (layout.ca, layout.cert) == (environment["ETCD_TRUSTED_CA_FILE"], environment["ETCD_CERT_FILE"])
    assert {layout.ca, layout.cert, layout.key} <= set(survey.bundle_paths)
    facts = DRIVER.read_etcd_facts("n1", asker.run(DRIVER.etcd_facts(layout)), layout)
    assert (facts.status.version, facts.status.endpoint) == (etcd_version(), environment["ETCD_ADVERTISE_CLIENT_URLS"])
    assert facts.status.is_leader
    assert [(member.member_id, member.name) for member in facts.members] == [(facts.status.member_id, "outside-1")]
    assert (facts.alarms, facts.notes) == ((), ())


def test_healthcheck_client_certificate_is_preferred(outside: tuple[Path, dict[str, str]], tmp_path: Path) -> None:
    root, environment = outside
    folder = Path(environment["ETCD_CERT_FILE"]).parent
    pair = (folder / "healthcheck-client.crt", folder / "healthcheck-client.key")
    for path in pair:
        path.write_text("")
    try:
        layout = read(NodeShell(tmp_path / "node", "dash").run(DRIVER.survey(), root=str(root))).etcd
    finally:
        for path in pair:
            path.unlink()
    assert layout is not None
    assert (layout.cert, layout.key) == tuple(map(str, pair))


def test_unneeded_environment_variables_do_not_leave_the_node(
    outside: tuple[Path, dict[str, str]], tmp_path: Path
) -> None:
    text = unpacked(NodeShell(tmp_path / "node", "dash").run(DRIVER.survey(), root=str(outside[0])))
    assert "ETCD_NAME=outside-1" in text
    assert "a-token-that-stays-here" not in text


@pytest.mark.parametrize(
    ("value", "kept"),
    [
        ("value: s3cret", "name: AFTER"),
        ("value: |\n        s3cret\n\n        s3cret", "name: AFTER"),
        ("value: 'a\n        s3cret'", "name: AFTER"),
        ("value: http://user:s3cret@proxy", "name: AFTER"),
    ],
)
def test_environment_values_in_a_manifest_do_not_leave_the_node(
    tmp_path: Path, shell: Shell, value: str, kept: str
) -> None:
    root = node_root(tmp_path / "root", exposed=tmp_path)
    manifests = root / "etc/kubernetes/manifests"
    manifests.mkdir(parents=True)
    env = f"    env:\n    - name: BEFORE\n      {value}\n    - name: AFTER\n      value: s3cret\n"
    (manifests / "etcd.yaml").write_text(
        f"spec:\n  containers:\n  - name: etcd\n    command: [etcd]\n{env}    image: i\n"
    )
    text = unpacked(NodeShell(tmp_path / "node", shell).run(DRIVER.survey(), root=str(root)))
    assert kept in text
    assert "image: i" in text
    assert "s3cret" not in text


def test_survey_is_sent_uncompressed_without_gzip(outside: tuple[Path, dict[str, str]], tmp_path: Path) -> None:
    result = NodeShell(tmp_path / "node", "dash", without=("gzip",)).run(DRIVER.survey(), root=str(outside[0]))
    assert " plain " in result.stdout.splitlines()[0]
    survey = read(result)
    assert survey.etcd is not None
    assert "gzip" not in survey.tools


def test_empty_node_has_no_topology(tmp_path: Path, shell: Shell) -> None:
    root = node_root(tmp_path / "root", exposed=tmp_path)
    survey = read(NodeShell(tmp_path / "node", shell).run(DRIVER.survey(), root=str(root)))
    assert (survey.topology, survey.etcd, survey.bundle_paths) == ("none", None, ())


def test_etcd_in_a_non_pod_container_cannot_be_queried(outside: tuple[Path, dict[str, str]], tmp_path: Path) -> None:
    (seen,) = (path for path in (outside[0] / "proc").iterdir() if path.name != "sys")
    root = node_root(
        tmp_path / "root",
        exposed=outside[0],
        process=int(seen.name),
        cgroup=f"0::/system.slice/docker-{'a' * 64}.scope",
    )
    survey = read(NodeShell(tmp_path / "node", "dash").run(DRIVER.survey(), root=str(root)))
    assert survey.etcd is None
    assert "not a static pod" in survey.etcd_problem


def failure(asker: NodeShell, survey: NodeSurvey, **changes: object) -> HoldfastError:
    assert survey.etcd is not None
    layout = survey.etcd.model_copy(update=changes)
    with pytest.raises(HoldfastError) as caught:
        DRIVER.read_etcd_facts("n1", asker.run(DRIVER.etcd_facts(layout)), layout)
    return caught.value


def test_failed_member_query_reports_the_cause(outside: tuple[Path, dict[str, str]], tmp_path: Path) -> None:
    asker = NodeShell(tmp_path / "node", "dash")
    survey = read(asker.run(DRIVER.survey(), root=str(outside[0])))
    assert failure(asker, survey, cert="/nowhere.crt").code == "node_file_missing"
    bare = NodeShell(tmp_path / "bare", "dash", without=("etcdctl",))
    missing = failure(bare, survey)
    assert isinstance(missing, PermanentError)
    assert missing.code == "etcd_tool_missing"


def test_wrong_data_owner_is_reported_as_the_cause(tmp_path: Path, shell: Shell) -> None:
    """This happens when root manually copies the data back."""
    (tmp_path / "etcd/member/snap").mkdir(parents=True)
    asker = NodeShell(tmp_path / "node", shell)
    (tmp_path / "node/bin/crictl").write_text("#!/bin/sh\nexit 0\n")
    (tmp_path / "node/bin/crictl").chmod(0o755)
    uid, layout = (tmp_path / "etcd").stat().st_uid, pod_layout(tmp_path / "etcd")
    for runs_as, code in ((str(uid), "node_etcd_not_running"), (f"{uid + 1}:{uid + 1}", "etcd_data_owner")):
        queried = layout.model_copy(update={"runs_as": runs_as})
        with pytest.raises(HoldfastError) as caught:
            DRIVER.read_etcd_facts("n1", asker.run(DRIVER.etcd_facts(queried)), queried)
        assert caught.value.code == code
        assert not caught.value.message.rstrip().endswith(":")
    assert f"chown -R {uid + 1}:{uid + 1} {tmp_path}/etcd/" in caught.value.hint


def pod_layout(data: Path) -> EtcdLayout:
    return EtcdLayout(
        name="n1",
        data_dir="/var/lib/etcd",
        host_data_dir=str(data),
        client_urls=("https://127.0.0.1:1",),
        ca="/ca.crt",
        cert="/client.crt",
        key="/client.key",
        container=True,
    )
