"""Restore steps that query OpenShift's API over HTTP, using our `oc` and a fake API backed by a real etcd."""

import shlex
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import pytest

from builders.openshift_api import FAKE_OC, OpenShiftApi, openshift_api
from builders.openshift_restore_host import COMPONENTS, OpenShiftNode
from doubles.oc.client import Api
from doubles.oc.failures import OcError
from holdfast_emulator.machines.apiserver.kinds import Kind, kind_by_name

OVERRIDE = "useUnsupportedUnsafeNonHANonProductionUnstableEtcd"


def kind(name: str) -> Kind:
    found = kind_by_name(name)
    assert found is not None
    return found


NODE, ETCD, POD, OPERATOR = kind("node"), kind("etcd"), kind("pod"), kind("co")
HEALTHY = [("Available", "True"), ("Progressing", "False"), ("Degraded", "False")]


@pytest.fixture(scope="module")
def server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[OpenShiftApi]:
    with openshift_api(tmp_path_factory.mktemp("openshift")) as running:
        yield running


@pytest.fixture
def api(server: OpenShiftApi) -> Api:
    for resource_kind in (NODE, ETCD, POD, OPERATOR):
        for item in server.api.items(resource_kind):
            server.api.delete(resource_kind, item["metadata"].get("namespace", ""), item["metadata"]["name"])
    return server.api


@pytest.fixture
def host(server: OpenShiftApi, tmp_path: Path) -> OpenShiftNode:
    """A host whose `oc` is our own implementation, pointed at the fake API."""
    node = OpenShiftNode(tmp_path / "host", "dash")
    command = f'exec {shlex.join(FAKE_OC)} "$@"'
    # The scripts pass the host's own kubeconfig, so the stub replaces that argument.
    swap_kubeconfig = (
        f'for each in "$@"; do shift; case $each in */localhost.kubeconfig) each={server.kubeconfig} ;; esac; '
    )
    node.stubs = {"oc": f'{swap_kubeconfig}set -- "$@" "$each"; done\n{command}\n'}
    return node


def conditions(pairs: list[tuple[str, str]], **extra: str) -> dict[str, Any]:
    return {"status": {"conditions": [{"type": name, "status": value, **extra} for name, value in pairs]}}


def create_object(
    api: Api, resource_kind: Kind, name: str, status: dict[str, Any], namespace: str = "", **fields: Any
) -> None:
    labels = {"labels": {"k8s-app": "etcd"}} if resource_kind is POD else {}
    value = {
        "apiVersion": resource_kind.api_version,
        "kind": resource_kind.name,
        "metadata": {"name": name, **labels},
        **fields,
    }
    if namespace:
        value["metadata"]["namespace"] = namespace
    api.create(resource_kind, namespace, value)
    api.patch(resource_kind, namespace, name, status, "status")


def set_rollout_status(api: Api, message: str, reason: str = "AllNodesAtLatestRevision") -> None:
    status = conditions([("NodeInstallerProgressing", "False")], reason=reason, message=message)
    api.patch(ETCD, "", "cluster", status, "status")


def add_etcd(api: Api, **spec: Any) -> None:
    create_object(api, ETCD, "cluster", {}, spec=spec or {"managementState": "Managed"})
    set_rollout_status(api, "3 nodes are at revision 6")


@contextmanager
def in_background(work: Callable[[], None]) -> Iterator[None]:
    thread = threading.Thread(target=work)
    thread.start()
    try:
        yield
    finally:
        thread.join(timeout=60)


def spec_of(api: Api) -> dict[str, Any]:
    return dict(api.get(ETCD, "", "cluster")["spec"])


def test_guard_is_turned_off_and_on_without_leaving_an_override(api: Api, host: OpenShiftNode) -> None:
    add_etcd(api)
    before = spec_of(api)
    assert host.run_ok("guard_off", limit_s="10") == {"guard": "off", "was": "on"}
    assert spec_of(api)["unsupportedConfigOverrides"] == {OVERRIDE: True}
    assert host.run_ok("guard_on", limit_s="10") == {"guard": "on", "was": "on"}
    assert spec_of(api) == before


def test_unrelated_overrides_survive_turning_the_guard_off_and_on(api: Api, host: OpenShiftNode) -> None:
    add_etcd(api, unsupportedConfigOverrides={"other": {"deep": [1]}})
    host.run_ok("guard_off", limit_s="10")
    assert set(spec_of(api)["unsupportedConfigOverrides"]) == {"other", OVERRIDE}
    host.run_ok("guard_on", limit_s="10")
    assert spec_of(api)["unsupportedConfigOverrides"] == {"other": {"deep": [1]}}


def test_rollout_in_progress_is_awaited(api: Api, host: OpenShiftNode) -> None:
    """The three nodes move from the old revision to the new one, one at a time."""
    add_etcd(api)

    def operator() -> None:
        deadline = time.monotonic() + 30
        while "forceRedeploymentReason" not in spec_of(api) and time.monotonic() < deadline:
            time.sleep(0.1)
        for ready in (1, 2):
            set_rollout_status(api, f"{3 - ready} nodes are at revision 6; {ready} nodes are at revision 7", "")
            time.sleep(0.5)
        set_rollout_status(api, "3 nodes are at revision 7")

    with in_background(operator):
        report = host.run_ok("redeploy", limit_s="30")
    assert report == {"kind": "etcd", "before": 6, "revision": 7}
    assert spec_of(api)["forceRedeploymentReason"] == host.values("openshift/redeploy")["reason"]


def test_pods_nodes_and_operators_are_read_from_the_api(api: Api, host: OpenShiftNode) -> None:
    create_object(api, POD, "etcd-m1", {"status": {"phase": "Running"}}, "openshift-etcd")
    assert host.run_ok("api_back", alone="1", limit_s="10") == {"ready": True}
    create_object(api, POD, "etcd-m2", {"status": {"phase": "Pending"}}, "openshift-etcd")
    assert host.run("api_back", alone="1", limit_s="2").code == "openshift_api_silent"
    for name, ready in (("m1", "True"), ("w1", "False")):
        create_object(api, NODE, name, conditions([("Ready", ready)]))
    assert host.run_ok("nodes_ready", node_names="m1", limit_s="10") == {"ready": ["m1"], "away": ["w1"]}
    for name in COMPONENTS:
        create_object(api, OPERATOR, name, conditions(HEALTHY))
    create_object(api, OPERATOR, "dns", conditions([*HEALTHY[:2], ("Degraded", "True")]))
    (warning,) = host.run_ok("wait_stable", limit_s="30", stable_s="0")["warnings"]
    assert "dns" in warning


def test_guard_step_fails_if_the_etcd_resource_is_missing(api: Api, host: OpenShiftNode) -> None:
    with pytest.raises(OcError):
        api.get(ETCD, "", "cluster")
    result = host.run("guard_off", limit_s="2")
    assert (result.code, "NotFound" in result.report["message"]) == ("openshift_api_silent", True)
