"""survey.sh on hosts whose etcd runs under systemd and is stopped, and restores from backups that lack its peer URL."""

from dataclasses import replace
from datetime import UTC, datetime
from pathlib import Path

import pytest

from builders import restore_shapes as shapes
from builders.etcd_facts import etcd_facts
from builders.node_queries import NodeShell
from builders.shell import Shell
from holdfast.catalogue.rules.chosen_backup import ChosenBackup
from holdfast.distributions.kubeadm.distribution import Kubeadm
from holdfast.distributions.kubeadm.survey import node_findings
from holdfast.formats.node_output.sections import sections
from holdfast.models.node import EtcdUnit, NodeSurvey
from holdfast.models.restore import RestorePlan
from holdfast.models.restore_options import RestoreMode
from holdfast.restore.inspection.rules.observed_cluster import ObservedCluster

DRIVER = Kubeadm()
UNITS = "/etc/systemd/system"
PKI = "/etc/ssl/etcd/ssl"
PEER = "https://192.0.2.1:2380"
ENVIRONMENT = f"""# Environment file for etcd
ETCD_NAME=etcd1
ETCD_DATA_DIR=/var/lib/etcd
ETCD_ADVERTISE_CLIENT_URLS="https://192.0.2.1:2379"
ETCD_INITIAL_ADVERTISE_PEER_URLS={PEER}
ETCD_TRUSTED_CA_FILE={PKI}/ca.pem
ETCD_CERT_FILE={PKI}/member-n1.pem
ETCD_KEY_FILE={PKI}/member-n1-key.pem
ETCD_ROOT_PASSWORD=stays-on-the-node
"""
CONFIG = f"""name: etcd1
data-dir: /var/lib/etcd
advertise-client-urls: https://192.0.2.1:2379
initial-advertise-peer-urls: {PEER}
client-transport-security:
  trusted-ca-file: {PKI}/ca.pem
  cert-file: {PKI}/member-n1.pem
  key-file: {PKI}/member-n1-key.pem
"""
SERVICE = "[Service]\nEnvironmentFile=/etc/etcd.env\nExecStart=/usr/local/bin/etcd\n"
KUBESPRAY = {f"{UNITS}/etcd.service": SERVICE, "/etc/etcd.env": ENVIRONMENT}
EVENTS = {
    f"{UNITS}/etcd-events.service": SERVICE.replace("etcd.env", "etcd-events.env"),
    "/etc/etcd-events.env": ENVIRONMENT.replace("2379", "2383").replace("lib/etcd", "lib/etcd-events"),
}


def survey(folder: Path, files: dict[str, str], shell: Shell = "dash", *, enabled: bool = True) -> NodeSurvey:
    root = folder / "root"
    certificates = {f"{PKI}/{name}.pem": "" for name in ("ca", "ca-key", "member-n1", "member-n1-key")}
    for path, text in (files | certificates | {"/var/lib/etcd/member/snap/db": ""}).items():
        (root / path[1:]).parent.mkdir(parents=True, exist_ok=True)
        (root / path[1:]).write_text(text)
        if enabled and path.endswith(".service"):
            wanted = root / UNITS[1:] / "multi-user.target.wants"
            wanted.mkdir(parents=True, exist_ok=True)
            (wanted / Path(path).name).symlink_to(path)
    result = NodeShell(folder / "node", shell).run(DRIVER.survey(), root=str(root), tool_names="")
    assert "stays-on-the-node" not in str(sections("n1", "holdfast-survey-1", result))
    now = datetime.now(UTC)
    return DRIVER.read_survey("n1", result, asked_at=now, read_at=now)


@pytest.mark.parametrize("shell", ["dash", "busybox"])
def test_stopped_member_and_the_etcd_for_events_are_read_from_their_units(tmp_path: Path, shell: Shell) -> None:
    found = survey(tmp_path, KUBESPRAY | EVENTS, shell)
    assert found.etcd
    assert (found.etcd.name, found.etcd.peer_urls, found.etcd.data_dir) == ("etcd1", (PEER,), "/var/lib/etcd")
    assert found.events_unit
    assert (found.events_unit.name, found.events_unit.data_dir) == ("etcd-events.service", "/var/lib/etcd-events")
    assert set(found.bundle_paths) == {PKI, *KUBESPRAY, *EVENTS}


def test_etcd_for_events_is_never_taken_for_the_member(tmp_path: Path) -> None:
    assert survey(tmp_path, EVENTS).etcd is None


def test_api_server_decides_between_two_etcds(tmp_path: Path) -> None:
    manifest = (
        "spec:\n  containers:\n  - name: kube-apiserver\n    command: [x, '--etcd-servers=https://192.0.2.1:2383']\n"
    )
    found = survey(tmp_path, KUBESPRAY | EVENTS | {"/etc/kubernetes/manifests/api.yaml": manifest})
    assert found.etcd_unit
    assert found.etcd_unit.name == "etcd-events.service"


@pytest.mark.parametrize(("resource", "warns"), [("/events", False), ("coordination.k8s.io/leases", True)])
def test_resources_in_a_second_etcd_are_reported_unless_they_are_events(
    tmp_path: Path, resource: str, *, warns: bool
) -> None:
    flags = f"'--etcd-servers=https://192.0.2.1:2379', '--etcd-servers-overrides={resource}#https://192.0.2.1:2383'"
    manifest = f"spec:\n  containers:\n  - name: kube-apiserver\n    command: [x, {flags}]\n"
    found = survey(tmp_path, KUBESPRAY | EVENTS | {"/etc/kubernetes/manifests/api.yaml": manifest})
    assert any(resource in each.text for each in node_findings((found,), etcd_facts())) == warns


@pytest.mark.parametrize(
    ("command", "is_member"),
    [
        ("/bin/bash /opt/backup.sh etcd --password stays-on-the-node", False),
        ("/bin/sh -c '/usr/bin/nice /usr/bin/etcd || /opt/alert --token stays-on-the-node'", True),
    ],
)
def test_arguments_of_other_programs_stay_on_the_node(tmp_path: Path, command: str, *, is_member: bool) -> None:
    unit = {f"{UNITS}/etcd.service": SERVICE.replace("/usr/local/bin/etcd", command)}
    assert (survey(tmp_path, KUBESPRAY | unit).etcd is not None) == is_member


def test_disabled_unit_and_unit_of_another_program_are_not_members(tmp_path: Path) -> None:
    assert survey(tmp_path / "disabled", KUBESPRAY, enabled=False).etcd is None
    script = SERVICE.replace("/etcd\n", "/backup /var/lib/etcd --password stays-on-the-node\n")
    assert (
        survey(tmp_path / "other", {f"{UNITS}/etcd-backup.service": script, "/etc/etcd.env": ENVIRONMENT}).etcd is None
    )


def test_packaged_unit_is_read_but_not_bundled(tmp_path: Path) -> None:
    service = "Environment=ETCD_NAME=%H\nEnvironmentFile=-/etc/default/etcd\nExecStart=/usr/bin/etcd $DAEMON_ARGS\n"
    settings = ENVIRONMENT + "DAEMON_ARGS='--data-dir \\\n  /srv/etcd'\n"
    found = survey(tmp_path, {"/lib/systemd/system/etcd.service": service, "/etc/default/etcd": settings})
    assert found.etcd_unit
    assert (found.etcd_unit.data_dir, found.etcd_unit.files) == ("/srv/etcd", ("/etc/default/etcd",))
    assert not found.etcd_unit.is_bundled


def test_drop_in_may_point_etcd_at_a_configuration_file(tmp_path: Path) -> None:
    drop_in = {f"{UNITS}/etcd.service.d/10-file.conf": "ExecStart=\nExecStart=/opt/etcd --config-file /etc/etcd.yml\n"}
    found = survey(tmp_path, KUBESPRAY | drop_in | {"/etc/etcd.yml": CONFIG.replace("etcd1", "from-file")})
    assert found.etcd
    assert found.etcd_unit
    assert (found.etcd.name, found.etcd.peer_urls) == ("from-file", (PEER,))
    assert found.etcd_unit.settings_file == "/etc/etcd.yml"
    assert {*drop_in, "/etc/etcd.yml"} <= set(found.bundle_paths)


SHAPE = shapes.Shape(external=True)


def backup_without_peer_urls() -> ChosenBackup:
    backup = shapes.backup(SHAPE)
    assert backup.plan
    surveys = [
        each.model_copy(update={"etcd": each.etcd and each.etcd.model_copy(update={"peer_urls": ()})})
        for each in backup.plan.surveys
    ]
    return replace(backup, plan=backup.plan.model_copy(update={"surveys": tuple(surveys)}))


def new_hosts(*, with_unit: bool) -> ObservedCluster:
    """Return hosts without certificates, so that they have no usable member."""
    surveys = []
    for node in SHAPE.nodes:
        member = shapes.survey(SHAPE, node).etcd if with_unit else None
        unit = member and EtcdUnit(name="etcd.service", data_dir=member.data_dir, peer_urls=member.peer_urls)
        surveys.append(shapes.survey(SHAPE, node, etcd=None, apiserver=None, etcd_unit=unit))
    facts = {
        each.node: shapes.facts(shapes.survey(SHAPE, each.node), unit="etcd.service" if each.etcd_unit else "")
        for each in surveys
    }
    return ObservedCluster(surveys=tuple(surveys), facts=facts)


def planned(observed: ObservedCluster, mode: RestoreMode) -> RestorePlan:
    arguments = (shapes.spec(SHAPE), observed, backup_without_peer_urls(), shapes.request(mode))
    findings = DRIVER.planner.findings(*arguments, shapes.NOW)
    return DRIVER.planner.plan(*arguments, run_id=shapes.RUN, emergency=None, findings=findings, now=shapes.NOW)


@pytest.mark.parametrize("mode", ["etcd", "full", "new-hosts"])
def test_backup_without_peer_urls_is_restored_with_those_of_the_nodes(mode: RestoreMode) -> None:
    plan = planned(new_hosts(with_unit=True) if mode == "new-hosts" else shapes.observed_cluster(SHAPE), mode)
    assert [each.code for each in plan.findings if each.level == "refuse"] == []
    (rebuild,) = (step for step in plan.steps if step.name == "rebuild")
    expected = ",".join(f"etcd-{number}={shapes.layout(number).peer_urls[0]}" for number in (1, 2, 3))
    assert {each.values["initial_cluster"] for each in rebuild.commands} == {expected}


def test_backup_without_the_unit_asks_for_it_on_new_hosts() -> None:
    (refusal,) = (each for each in planned(new_hosts(with_unit=False), "new-hosts").findings if each.level == "refuse")
    assert refusal.code == "layout_unknown"
    assert "install and enable the unit" in refusal.text
