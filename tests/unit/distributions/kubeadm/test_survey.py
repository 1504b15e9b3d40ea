"""The kubeadm driver's parsers, on output captured from a real control plane and on variations of it."""

from collections.abc import Mapping
from datetime import UTC, datetime, timedelta

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from builders.frames import captured_output, framed_output, parse_outcome
from holdfast.distributions import distribution_of
from holdfast.distributions.kubeadm.distribution import Kubeadm
from holdfast.errors import HoldfastError, PermanentError, RefusedError, TransientError
from holdfast.formats.node_output.sections import pairs, sections
from holdfast.models.command import CommandResult
from holdfast.models.node import NodeSurvey

DRIVER = Kubeadm()
SURVEY, ETCD = "holdfast-survey-1", "holdfast-etcd-1"
MANIFEST = "manifest /etc/kubernetes/manifests/etcd.yaml"
APISERVER = "manifest /etc/kubernetes/manifests/kube-apiserver.yaml"
CAPTURED = sections("n1", SURVEY, captured_output("kubeadm-1.20-stacked"))
CAPTURED_AT = datetime.fromtimestamp(int(pairs(CAPTURED["about"])["now"]), UTC)


def read(output: Mapping[str, str], *, asked_at: datetime = CAPTURED_AT) -> NodeSurvey:
    read_at = asked_at + timedelta(seconds=3)
    return DRIVER.read_survey("n1", framed_output(SURVEY, output), asked_at=asked_at, read_at=read_at)


def changed(*replacements: tuple[str, str], without: tuple[str, ...] = ()) -> dict[str, str]:
    """Return the captured sections with (old, new) replacements applied. Each must match somewhere."""
    output = {name: text for name, text in CAPTURED.items() if name not in without}
    for old, new in replacements:
        assert any(old in text for text in output.values()), old
        output = {name: text.replace(old, new) for name, text in output.items()}
    return output


def test_captured_control_plane_is_stacked() -> None:
    survey = read(CAPTURED)
    assert (survey.topology, survey.hostname, survey.kubernetes_version) == ("stacked", "n1", "v1.20.2")
    assert (survey.root, survey.clock_offset_s, survey.data_on_work_disk, survey.missing) == (True, 0.0, True, ())
    assert survey.work_free == survey.data_free > 0
    assert survey.tools["zstd"] == "1.5.4"
    assert survey.bundle_paths == (
        "/etc/kubernetes/admin.conf",
        "/etc/kubernetes/controller-manager.conf",
        "/etc/kubernetes/kubelet.conf",
        "/etc/kubernetes/manifests",
        "/etc/kubernetes/pki",
        "/etc/kubernetes/scheduler.conf",
        "/var/lib/kubelet/config.yaml",
        "/var/lib/kubelet/kubeadm-flags.env",
    )


def test_member_is_queried_with_the_healthcheck_certificate() -> None:
    layout = read(CAPTURED).etcd
    assert layout is not None
    assert (layout.name, layout.container, layout.image) == ("n1", True, "k8s.gcr.io/etcd:3.4.23-0")
    assert layout.client_urls == ("https://10.78.0.11:2379",)
    assert (layout.ca, layout.cert) == (
        "/etc/kubernetes/pki/etcd/ca.crt",
        "/etc/kubernetes/pki/etcd/healthcheck-client.crt",
    )


def test_host_data_directory_follows_the_manifest_mount() -> None:
    replacements = (
        ("      path: /var/lib/etcd\n", "      path: /data/etcd\n"),
        ("d /var/lib/etcd\n", "d /data/etcd\n"),
    )
    layout = read(changed(*replacements)).etcd
    assert layout is not None
    assert (layout.data_dir, layout.host_data_dir) == ("/var/lib/etcd", "/data/etcd")


def test_separate_data_disk_is_reported_with_its_free_space() -> None:
    row = next(line for line in CAPTURED["disks"].splitlines() if line.startswith("/var/lib/etcd "))
    other = "/var/lib/etcd /dev/sdb1 1000 0 500 50% /var/lib/etcd"
    survey = read(changed((row, other)))
    assert (survey.data_on_work_disk, survey.data_free) == (False, 500 * 1024)


def test_manifest_is_recognized_by_its_content() -> None:
    output = changed(without=(MANIFEST, APISERVER))
    output |= {"manifest /srv/pods/a": CAPTURED[MANIFEST], "manifest /srv/pods/b": CAPTURED[APISERVER]}
    survey = read(output)
    assert (survey.topology, survey.etcd) == ("stacked", read(CAPTURED).etcd)


def test_api_server_certificate_is_used_if_mounted_in_the_etcd_pod() -> None:
    probe = "f /etc/kubernetes/pki/etcd/healthcheck-client.key\n"
    mounted = ("path: /etc/kubernetes/pki/etcd\n", "path: /etc/kubernetes/pki\n")
    inside = ("mountPath: /etc/kubernetes/pki/etcd\n", "mountPath: /etc/kubernetes/pki\n")
    seen = read(changed((probe, ""), mounted, inside)).etcd
    assert seen is not None
    assert seen.cert == "/etc/kubernetes/pki/apiserver-etcd-client.crt"
    unmounted = read(changed((probe, ""))).etcd
    assert unmounted is not None
    assert unmounted.cert == "/etc/kubernetes/pki/etcd/peer.crt"


def test_member_without_client_certificate_cannot_be_queried() -> None:
    keys = [(f"f /etc/kubernetes/pki/etcd/{name}.key\n", "") for name in ("healthcheck-client", "peer", "server")]
    survey = read(changed(*keys))
    assert (survey.topology, survey.etcd) == ("stacked", None)
    assert "certificate" in survey.etcd_problem


def test_plain_http_member_is_not_queried() -> None:
    survey = read(changed(("advertise-client-urls=https://10.78.0.11", "advertise-client-urls=http://10.78.0.11")))
    assert survey.etcd is None
    assert "https" in survey.etcd_problem


def test_manifest_that_kubelet_has_not_applied_is_reported() -> None:
    output = dict(CAPTURED)
    output[MANIFEST] = output[MANIFEST].replace("--data-dir=/var/lib/etcd", "--data-dir=/var/lib/etcd/other")
    survey = read(output)
    assert survey.etcd is None
    assert "kubelet has not applied" in survey.etcd_problem


def test_flag_expanded_by_kubelet_is_taken_from_the_process() -> None:
    output = dict(CAPTURED)
    output[MANIFEST] = output[MANIFEST].replace("=https://10.78.0.11:2379", "=https://$(HOST_IP):2379")
    layout = read(output).etcd
    assert layout is not None
    assert layout.client_urls == ("https://10.78.0.11:2379",)


def test_stopped_etcd_is_found_by_its_manifest() -> None:
    gone = ("etcd 0", "etcd 0 argv", "etcd 0 env")
    assert read(changed(without=gone)).etcd == read(CAPTURED).etcd


def test_control_plane_without_a_member_is_recognized() -> None:
    survey = read(changed(without=(MANIFEST, "etcd 0", "etcd 0 argv", "etcd 0 env")))
    assert (survey.topology, survey.etcd, survey.etcd_problem) == ("control-plane", None, "")
    assert "/etc/kubernetes/pki" in survey.bundle_paths


def test_etcd_of_an_ordinary_pod_is_not_a_member() -> None:
    survey = read(changed(without=(MANIFEST, APISERVER)))
    assert (survey.topology, survey.etcd) == ("none", None)


def encrypted(*, exists: bool) -> NodeSurvey:
    flag = "    - --encryption-provider-config=/etc/kubernetes/pki/enc.yaml\n    - --etcd-servers="
    path = "f /etc/kubernetes/pki/enc.yaml\n" if exists else ""
    return read(changed(("    - --etcd-servers=", flag), ("d /var/lib/etcd\n", f"{path}d /var/lib/etcd\n")))


def test_encryption_configuration_is_found_or_reported_missing() -> None:
    found, lost = encrypted(exists=True), encrypted(exists=False)
    assert found.apiserver is not None
    assert found.apiserver.encryption_config == "/etc/kubernetes/pki/enc.yaml"
    assert found.missing == ()
    assert lost.missing == ("/etc/kubernetes/pki/enc.yaml",)
    assert DRIVER.bundle(found).values["encryption_config"] == "/etc/kubernetes/pki/enc.yaml"


def test_symlinks_are_bundled_under_their_own_names() -> None:
    survey = read(changed(("d /etc/kubernetes/pki\n", "d /etc/kubernetes/pki -> /data/pki\n")))
    assert "/etc/kubernetes/pki" in survey.bundle_paths


@pytest.mark.parametrize(("seconds", "offset"), [(-600, 599.0), (-2, 0.0), (0, 0.0), (600, -599.0)])
def test_clock_offset_excludes_the_measurement_uncertainty(seconds: int, offset: float) -> None:
    survey = read(CAPTURED, asked_at=CAPTURED_AT + timedelta(seconds=seconds))
    assert survey.clock_offset_s == pytest.approx(offset, abs=3.01)


@pytest.mark.parametrize(
    ("section", "text"),
    [
        ("about", "hostname=n1\nuid=0\n"),
        ("disks", ""),
        ("kubeadm-config", "{"),
        ("kubeadm-config", '{"data": {}}'),
    ],
)
def test_survey_with_an_invalid_required_section_is_unreadable(section: str, text: str) -> None:
    with pytest.raises(PermanentError) as caught:
        read({**CAPTURED, section: text})
    assert caught.value.code == "node_output_unreadable"


def test_survey_works_while_the_api_server_is_down() -> None:
    assert read({**CAPTURED, "kubeadm-config": "\n"}).bundle_paths == read(CAPTURED).bundle_paths


def test_snapshot_command_has_decimal_member_id_and_size_based_timeout() -> None:
    command = DRIVER.snapshot(read(CAPTURED), member_id="83612cefde31cdbd", expected_bytes=3 << 30, part_bytes=8 << 20)
    assert command.values["member_id"] == "9466897300446105021"
    assert (command.values["how"], command.values["etcd_name"]) == ("container", "etcd")
    assert command.timeout_s == 1800
    assert command.secrets == {}


@pytest.mark.parametrize(
    ("context", "user"),
    [
        ("runAsUser: 2001\n    runAsGroup: 2002", "2001:2002"),
        ("runAsUser: 2001", "2001"),
        ("runAsUser: 0", ""),
        ("runAsUser: $(id)", ""),
    ],
)
def test_etcd_user_is_passed_to_scripts_that_check_its_data(context: str, user: str) -> None:
    output = changed(("  hostNetwork: true", f"  hostNetwork: true\n  securityContext:\n    {context}"))
    layout = read(output).etcd
    assert layout is not None
    assert layout.runs_as == user
    values = DRIVER.etcd_facts(layout).values
    assert (values.get("runs_as", ""), values["data_dir"]) == (user, "/var/lib/etcd")


def test_existing_snapshot_file_is_uploaded() -> None:
    command = DRIVER.upload_file(read(CAPTURED), "/var/lib/etcd/x.db", expected_bytes=1, part_bytes=8 << 20)
    assert (command.values["how"], command.values["file"]) == ("file", "/var/lib/etcd/x.db")
    assert command.timeout_s == 600


def test_snapshot_fails_on_a_node_without_a_member() -> None:
    with pytest.raises(PermanentError) as caught:
        DRIVER.snapshot(read(changed(without=(MANIFEST,))), member_id="1", expected_bytes=1, part_bytes=1)
    assert caught.value.code == "no_etcd_here"


def test_etcd_facts_are_parsed() -> None:
    layout = read(CAPTURED).etcd
    assert layout is not None
    facts = DRIVER.read_etcd_facts("n1", captured_output("kubeadm-1.20-etcd"), layout)
    assert facts.status.endpoint == "https://10.78.0.11:2379"
    assert [member.name for member in facts.members] == ["n1", "n2", "n3"]
    assert facts.status.member_id == facts.members[0].member_id


def etcd_sections(**changes: str) -> dict[str, str]:
    return sections("n1", ETCD, captured_output("kubeadm-1.20-etcd")) | {
        name.replace("_", " "): text for name, text in changes.items()
    }


def test_status_alone_is_enough_without_quorum() -> None:
    layout = read(CAPTURED).etcd
    assert layout is not None
    lost = etcd_sections(members_code="1\n", alarms_code="1\n", alarms_err="{}\nError: context deadline exceeded\n")
    facts = DRIVER.read_etcd_facts("n1", framed_output(ETCD, lost), layout)
    assert (facts.members, facts.alarms) == ((), ())
    assert "etcdctl alarm list -w json: Error: context deadline exceeded" in facts.notes


@pytest.mark.parametrize(
    ("problem", "family", "code"),
    [
        ("tool none of crictl, ctr and docker is on the node's PATH", PermanentError, "etcd_tool_missing"),
        ("container no running container is named etcd: ", TransientError, "node_etcd_not_running"),
        ("owner etcd runs as 2001, but /var/lib/etcd is owned by 0:0", PermanentError, "etcd_data_owner"),
    ],
)
def test_query_problem_maps_to_an_error_code(problem: str, family: type[HoldfastError], code: str) -> None:
    layout = read(CAPTURED).etcd
    assert layout is not None
    with pytest.raises(family) as caught:
        DRIVER.read_etcd_facts("n1", framed_output(ETCD, {"problem": problem}), layout)
    assert caught.value.code == code


@pytest.mark.parametrize(
    ("stderr", "code"),
    [
        ("transport: authentication handshake failed: x509: certificate has expired", "etcd_untrusted"),
        ("remote error: tls: bad certificate", "etcd_client_certificate_rejected"),
        ("dial tcp: connect: connection refused\nFailed (context deadline exceeded)", "etcd_unreachable"),
        ("Failed to get the status of endpoint x (context deadline exceeded)", "etcd_timeout"),
        ("etcdserver: permission denied", "etcd_permission_denied"),
        ("open /x.crt: no such file or directory", "node_file_missing"),
        ("who knows", "etcd_error"),
    ],
)
def test_etcdctl_error_text_maps_to_an_error_code(stderr: str, code: str) -> None:
    layout = read(CAPTURED).etcd
    assert layout is not None
    results = {"status": CommandResult(1, "[]\n", stderr)}
    with pytest.raises(HoldfastError) as caught:
        DRIVER.read_etcd_exec("n1", results, layout)
    assert caught.value.code == code
    assert stderr.splitlines()[-1] in caught.value.message


def test_queries_without_a_shell_give_the_same_facts() -> None:
    layout = read(CAPTURED).etcd
    assert layout is not None
    queries = DRIVER.etcd_exec(layout)
    output = etcd_sections()
    results = {name: CommandResult(0, output[f"{name} out"]) for name in queries}
    shell = DRIVER.read_etcd_facts("n1", captured_output("kubeadm-1.20-etcd"), layout)
    assert DRIVER.read_etcd_exec("n1", results, layout) == shell
    assert queries["status"][:3] == ("etcdctl", "--endpoints", "https://10.78.0.11:2379")
    assert DRIVER.save_argv(layout, "/var/lib/etcd/x.db")[-3:] == ("snapshot", "save", "/var/lib/etcd/x.db")


def test_unknown_driver_is_refused() -> None:
    assert distribution_of("kubeadm").name == "kubeadm"
    with pytest.raises(RefusedError) as caught:
        distribution_of("talos")
    assert caught.value.code == "driver_unsupported"


ALLOWED = {"read", "node_output_unreadable", "node_output_truncated"}


@given(st.data())
@settings(deadline=None)
def test_corrupted_survey_is_parsed_or_reported_unreadable(data: st.DataObject) -> None:
    section = data.draw(st.sampled_from(sorted(CAPTURED)))
    text = CAPTURED[section]
    at, length = data.draw(st.integers(0, len(text))), data.draw(st.integers(0, 40))
    replacement = data.draw(st.text(st.characters(min_codepoint=9, max_codepoint=126), max_size=40))
    result = framed_output(SURVEY, {**CAPTURED, section: text[:at] + replacement + text[at + length :]})
    read_at = CAPTURED_AT + timedelta(seconds=1)
    found = parse_outcome(
        lambda stdout: DRIVER.read_survey("n1", CommandResult(0, stdout), asked_at=CAPTURED_AT, read_at=read_at),
        result.stdout,
    )
    assert found in ALLOWED


@given(st.data())
@settings(deadline=None)
def test_corrupted_etcd_facts_are_parsed_or_reported_unreadable(data: st.DataObject) -> None:
    layout = read(CAPTURED).etcd
    assert layout is not None
    facts = etcd_sections()
    section = data.draw(st.sampled_from([name for name in sorted(facts) if name.endswith(" out")]))
    at, replacement = data.draw(st.integers(0, len(facts[section]))), data.draw(st.text(max_size=5))
    result = framed_output(
        ETCD, {**facts, section: facts[section][:at] + replacement + facts[section][at + len(replacement) :]}
    )
    assert (
        parse_outcome(lambda stdout: DRIVER.read_etcd_facts("n1", CommandResult(0, stdout), layout), result.stdout)
        in ALLOWED
    )
