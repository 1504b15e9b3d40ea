"""`holdfast cluster discover --gke-admin` on an older admin cluster, with canned kubectl output."""

from pathlib import Path
from typing import Any

import pytest

from builders.command_line import CliResult, holdfast
from builders.frames import framed_output
from builders.services import MemoryServices
from builders.specs import cluster_spec
from doubles.memory_transports import MemoryTransport
from holdfast.cli.files.spec_file import load_cluster_spec
from holdfast.distributions.gke.user_clusters import FORMAT
from holdfast.errors import HoldfastError
from holdfast.models.cluster import ClusterSpec
from holdfast.models.command import CommandResult
from holdfast_emulator.pki import issue_ca

ADMIN = "site-a"
SSH = {
    "kind": "ssh",
    "user": "ubuntu",
    "credentials": f"holdfast/{ADMIN}/ssh",
    "nodes": [{"name": "n1", "host": "10.0.0.11"}, {"name": "n2", "host": "10.0.0.12"}],
    "jump": {"host": "ws.example.com", "credentials": f"holdfast/{ADMIN}/ws"},
}
USERS = "user-1||\nuser-2|true|false\nuser-3|true|true\n"


def admin(**changes: Any) -> ClusterSpec:
    return cluster_spec(ADMIN, **{"driver": "gke-onprem-admin", "transport": SSH, "group": ADMIN} | changes)


def kubectl_result(clusters: str, *, code: int = 0, stderr: str = "") -> CommandResult:
    return framed_output(FORMAT, {"code": f"{code}\n", "clusters": clusters, "said": stderr})


def services_with(results: dict[str, CommandResult], spec: ClusterSpec) -> MemoryServices:
    services = MemoryServices()
    services.clusters.put(spec, replace=False)
    services.transport = MemoryTransport(("n1", "n2"), lambda node, _command: results[node])
    return services


def discover(services: MemoryServices, *more: str) -> CliResult:
    return holdfast("cluster", "discover", "--gke-admin", ADMIN, "-o", "json", *more, services=services)


def with_secrets(services: MemoryServices, *names: str) -> None:
    ca = issue_ca()
    client = ca.issue_client()
    texts = {"ca": ca.certificate, "cert": client.certificate, "key": client.key}
    services.credentials.put(f"holdfast/{ADMIN}/kubernetes", '{"server": "https://10.0.0.1", "token": "x"}')
    for name in names:
        services.credentials.put(name, str(texts).replace("'", '"'))


def test_options_for_rancher_are_reported_as_ignored() -> None:
    services = services_with({"n1": kubectl_result(USERS), "n2": kubectl_result(USERS)}, admin())
    assert "--rancher: --adopt, --renew-token" in discover(services, "--adopt", "--renew-token").stderr
    assert "--rancher" not in discover(services).stderr


def test_a_dry_run_writes_no_files(tmp_path: Path) -> None:
    services = services_with({"n1": kubectl_result(USERS), "n2": kubectl_result(USERS)}, admin())
    assert discover(services, "--yes", "--write", str(tmp_path), "--dry-run").value["change"] == "planned"
    assert list(tmp_path.iterdir()) == []


def test_kubeception_clusters_are_registered_and_others_reported_as_incomplete() -> None:
    services = services_with(
        {"n1": kubectl_result("", code=1, stderr="refused\n"), "n2": kubectl_result(USERS)}, admin()
    )
    missing = discover(services, "--yes")
    assert f"holdfast/{ADMIN}/kubernetes does not exist" in missing.value["clusters"][0]["why"]
    with_secrets(services, "holdfast/user-1/etcd")
    result = discover(services, "--yes")
    states = {each["name"]: each["state"] for each in result.value["clusters"]}
    assert states == {"user-1": "created", "user-2": "incomplete", "user-3": "incomplete"}
    created = services.clusters.get("user-1")
    assert (created.driver, created.group) == ("gke-onprem-user", ADMIN)
    assert created.transport.addresses == (f"holdfast/{ADMIN}/kubernetes, namespace user-1",)
    assert discover(services, "--yes").value["clusters"][0]["state"] == "registered"


@pytest.mark.parametrize(
    ("fields", "advanced"),
    [
        ("true|true|1.32.0-gke.1085", True),
        ("true||1.36.0-gke.527", True),
        ("true||1.33.100-gke.89", True),
        ("true|false|1.33.100-gke.89", False),
        ("true||1.32.0-gke.1085", None),
        ("true|false|1.32.0-gke.1085", False),
        ("true||1.30.400-gke.133", False),
        ("true||", False),
    ],
)
def test_advanced_cluster_is_detected_by_release_if_its_field_is_unset(fields: str, advanced: bool | None) -> None:
    result = discover(services_with({"n1": kubectl_result(f"user-1|{fields}\n")}, admin()), "--yes")
    (found,) = result.value["clusters"]
    assert ("register the admin cluster with" in found["why"].replace("\n", " ")) is (advanced is not False)
    assert ("addresses of its control-plane nodes" in found["why"]) is (advanced is not True)


def test_name_clash_with_another_site_gets_its_own_id_and_secret() -> None:
    services = services_with({"n1": kubectl_result("user-1||\n")}, admin())
    services.clusters.put(cluster_spec("user-1"), replace=False)
    (found,) = discover(services).value["clusters"]
    assert (found["cluster_id"], found["state"]) == (f"{ADMIN}-user-1", "new")
    assert found["spec"]["transport"]["etcd_credentials"] == f"holdfast/{ADMIN}-user-1/etcd"


def test_draft_file_can_be_completed_and_registered(tmp_path: Path) -> None:
    services = services_with({"n1": kubectl_result(USERS)}, admin())
    assert discover(services, "--write", str(tmp_path), "--yes").code == 0
    assert sorted(path.name for path in tmp_path.iterdir()) == ["user-1.yaml", "user-2.yaml"]
    draft = tmp_path / "user-2.yaml"
    with pytest.raises(HoldfastError, match="nodes"):
        load_cluster_spec(draft)
    draft.write_text(draft.read_text().replace("nodes: []", "nodes: [{name: cp-1, host: 10.0.1.1}]"))
    spec = load_cluster_spec(draft)
    services.clusters.put(spec, replace=False)
    assert {each["name"]: each["state"] for each in discover(services).value["clusters"]}["user-2"] == "registered"


def test_kubectl_error_is_reported_if_all_nodes_fail() -> None:
    stderr = 'error: the server doesn\'t have a resource type "onpremuserclusters"\n'
    failure = kubectl_result("", code=1, stderr=stderr)
    result = discover(services_with({"n1": failure, "n2": failure}, admin()))
    assert result.error["code"] == "managed_clusters_unknown"
    assert stderr.strip() in result.error["message"]


def test_invalid_cluster_names_are_rejected() -> None:
    result = discover(services_with({"n1": kubectl_result("../x|$(id)|\n"), "n2": kubectl_result("a b||\n")}, admin()))
    assert result.error["code"] == "node_output_unreadable"


def test_user_cluster_manages_no_clusters() -> None:
    result = discover(services_with({}, admin(driver="gke-onprem-user")))
    assert result.error["code"] == "manages_no_clusters"
