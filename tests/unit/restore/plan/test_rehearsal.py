"""A backup finds what would block its restore, and still succeeds."""

import re
from pathlib import Path
from typing import Any

import pytest

import holdfast as package
from builders.bolt_writer import etcd_database, put, with_checksum
from builders.command_line import holdfast
from builders.fake_node_backups import CLUSTER, attach_transport, run
from builders.fake_node_restores import RestorableNodes
from builders.fake_nodes import nodes_spec
from builders.services import MemoryServices, services_with
from holdfast.catalogue.assessment import read_assessments
from holdfast.distributions import ALL
from holdfast.fleet.status.status import fleet_status
from holdfast.models.plan import Finding
from holdfast.restore.plan.rules.rehearsal import DEPENDS_ON_DISASTER

SYSTEM = put(2, b"/any/prefix/namespaces/kube-system", b"k8s")
# The refusals that the backup passes on, because the planner finds them on a running cluster.
REHEARSED = {
    *("layout_unknown", "tool_missing", "restore_disk_short", "version_differs", "bundle_missing", "ca_key_missing"),
    *("mode_unsupported", "node_needs_repair", "rancher_manages_nodes", "server_joins", "gkectl_config_missing"),
    "encryption_key_missing",
}
# The backup's own checks find these first. It calls the last one `database_near_quota`.
IN_THE_PREFLIGHT = {
    "certificate_expires",
    "gkectl_missing",
    "gkectl_outdated",
    "openshift_script_missing",
    "backup_over_quota",
}


def backed_up(facts: dict[str, Any], **changes: Any) -> tuple[MemoryServices, dict[str, Finding]]:
    services = services_with(nodes_spec())
    nodes = RestorableNodes(services, **changes)
    nodes.facts = facts
    attach_transport(nodes, polls=4)
    assert run(services).status == "succeeded"
    attach_transport(nodes, polls=0)
    (status,) = fleet_status(services).clusters
    return services, {each.code: each for each in status.findings}


def test_a_cluster_that_can_be_restored_has_no_finding() -> None:
    assert not [code for code in backed_up({})[1] if code.startswith(("restore_", "backup_without"))]


@pytest.mark.parametrize(
    ("facts", "code"),
    [
        ({"etcd_tool": "", "tools": ["crictl"]}, "tool_missing"),
        ({"wal_dir": "/wal"}, "layout_unknown"),
        ({"data_free": 1000}, "restore_disk_short"),
        ({"etcd_tool": "3.6.0"}, "version_differs"),
    ],
)
def test_status_and_check_give_the_refusal_that_a_restore_would_get(facts: dict[str, Any], code: str) -> None:
    services, findings = backed_up(facts)
    planned = holdfast("restore", "plan", CLUSTER, "latest", "-o", "json", services=services).value["plan"]["findings"]
    refusal = next(each for each in planned if each["code"] == code)
    assert findings["restore_blocked"].text.count(refusal["text"]) == 1
    assert refusal["hint"] in findings["restore_blocked"].hint
    assert refusal["text"] in holdfast("cluster", "check", CLUSTER, "-o", "json", services=services).stdout


def test_a_key_that_no_bundle_has_is_found() -> None:
    secret = put(3, b"/registry/secrets/a/b", b"k8s:enc:aescbc:v1:lost:" + bytes(32))
    findings = backed_up({}, snapshot_file=with_checksum(etcd_database([SYSTEM, secret])))[1]
    assert "aescbc:lost" in findings["restore_blocked"].text
    assert "backup_without_cluster" not in findings


def test_a_first_backup_without_kube_system_is_doubted() -> None:
    events = with_checksum(etcd_database([put(2, b"/registry/events/kube-system/a", b"k8s")]))
    services, findings = backed_up({}, snapshot_file=events)
    (assessment,) = read_assessments(services.reader, CLUSTER, services.clock())
    assert assessment.has("no_cluster")
    assert findings["backup_without_cluster"].level == "warn"


def test_every_refusal_of_a_restore_is_found_by_a_backup_or_depends_on_the_disaster() -> None:
    root, codes = Path(package.__file__).parent, set()
    patterns = (
        *(f"restore/{name}/rules/**/*.py" for name in ("approvals", "execution", "inspection", "outcomes", "source")),
        *(f"restore/plan/rules/{folder}*.py" for folder in ("", "checks/", "hosts/")),
        "catalogue/rules/backup_doubts.py",
        "runs/rules/lost_nodes.py",
        "restore/diagnosis/rules/plan_findings.py",
        "distributions/*/*.py",
    )
    for file in (file for pattern in patterns for file in root.glob(pattern)):
        if not re.match(r"replace|csr|backup_findings|distribution", file.name):  # these check other jobs
            text = file.read_text()
            constants = dict(re.findall(r'^(\w+) = "(\w+)"$', text, re.MULTILINE))
            found = re.findall(r'\brefuse\(\s*(?:"(\w+)"|([A-Z_]+)\b)', text)
            codes |= {literal or constants[name] for literal, name in found}
    assert (
        codes - DEPENDS_ON_DISASTER.union(*(each.planner.disaster_codes for each in ALL))
        == REHEARSED | IN_THE_PREFLIGHT
    )
