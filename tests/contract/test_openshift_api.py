"""The fake OpenShift API and our `oc` behave like a real kube-apiserver and kubectl.

tests/cluster runs the shared suites against the real ones. This file adds cases that only the fake can cover: failing
etcd members, and servers that are not API servers.
"""

import json
import re
import socket
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest

from builders.openshift_api import PREFIX, OpenShiftApi, openshift_api
from builders.openshift_contract import (
    CSR,
    MACHINE,
    NAMESPACE,
    ApiContract,
    ClientContract,
    kind,
    machine,
    signing_request,
)
from builders.waiting import wait_for
from doubles.oc.failures import OcError

NODE, LEASE, OPERATOR = kind("node"), kind("lease"), kind("co")
NAMES = ("m-1", "machine-2")


@pytest.fixture(scope="module")
def server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[OpenShiftApi]:
    with openshift_api(tmp_path_factory.mktemp("openshift")) as running:
        yield running


class TestApi(ApiContract):
    """The shared API suite, run against the fake."""


class TestClient(ClientContract):
    """The shared client suite, run against our `oc`."""


@pytest.fixture(scope="module")
def tables(server: OpenShiftApi) -> OpenShiftApi:
    """The API with two running Machines in their own namespace, and a progressing operator."""
    for name in NAMES:
        value = machine(name, namespace="tables", labels={"machine.openshift.io/zone": "eu-west-1a"})
        server.api.create(MACHINE, "tables", value)
        status = {"phase": "Running", "nodeRef": {"name": f"node-of-{name}"}}
        server.api.patch(MACHINE, "tables", name, {"status": status}, "status")
    operator = {"apiVersion": OPERATOR.api_version, "kind": OPERATOR.name, "metadata": {"name": "etcd"}, "spec": {}}
    server.api.create(OPERATOR, "", operator)
    states = {"Available": "True", "Progressing": "True", "Degraded": "False"}
    conditions = [{"type": condition_type, "status": state} for condition_type, state in states.items()]
    versions = [{"name": "raw", "version": "0"}, {"name": "operator", "version": "4.18.12"}]
    server.api.patch(OPERATOR, "", "etcd", {"status": {"conditions": conditions, "versions": versions}}, "status")
    return server


@pytest.mark.parametrize(
    ("line", "expected"),
    [
        (
            "get machines.machine.openshift.io -n tables",
            (
                "NAME        PHASE     TYPE   REGION   ZONE         AGE\n"
                "m-1         Running                   eu-west-1a   0s\n"
                "machine-2   Running                   eu-west-1a   0s\n"
            ),
        ),
        (
            "get machines.machine.openshift.io m-1 -n tables -o wide --no-headers",
            "m-1   Running               eu-west-1a   0s    node-of-m-1         \n",
        ),
        (
            "get co",
            (
                "NAME   VERSION   AVAILABLE   PROGRESSING   DEGRADED   SINCE\n"
                "etcd   4.18.12   True        True          False      <unknown>\n"
            ),
        ),
        (
            "get machines.machine.openshift.io -n tables -o name",
            "".join(f"machine.machine.openshift.io/{name}\n" for name in NAMES),
        ),
        (
            "get machines.machine.openshift.io -A --field-selector metadata.name=m-1 --no-headers",
            "tables   m-1   Running               eu-west-1a   0s\n",
        ),
    ],
)
def test_tables_match_kubectl_output(tables: OpenShiftApi, line: str, expected: str) -> None:
    completed = tables.oc(*line.split(" "))
    assert (completed.stderr, completed.code) == ("", 0)
    assert _with_zero_ages(completed.stdout) == expected


def _with_zero_ages(text: str) -> str:
    """Replace every age with 0s, keeping the column width."""
    text = re.sub(r"\b\d+[ms](?=\n)", "0s", text)
    return re.sub(r"\b\d+[ms](?= )", lambda age: "0s".ljust(len(age[0])), text)


def test_objects_are_stored_under_the_same_keys_as_in_kubernetes(server: OpenShiftApi) -> None:
    server.api.create(MACHINE, NAMESPACE, machine("where"))
    server.api.create(NODE, "", {"metadata": {"name": "where"}})
    server.api.create(CSR, "", signing_request("where"))
    assert server.etcd is not None
    keys = server.etcd.etcdctl("get", PREFIX, "--prefix", "--keys-only").split()
    folders = ("machine.openshift.io/machines/default", "minions", "certificatesigningrequests")
    assert {f"{PREFIX}/{folder}/where" for folder in folders} <= set(keys)


def test_node_is_ready_while_its_lease_is_fresh_and_tainted_afterwards(server: OpenShiftApi) -> None:
    server.api.create(NODE, "", {"metadata": {"name": "leased"}, "status": {"conditions": []}})
    lease = {"apiVersion": LEASE.api_version, "kind": LEASE.name, "metadata": {"name": "leased"}}
    for age, status in ((0, "True"), (60, "Unknown")):
        renewed = (datetime.now(UTC) - timedelta(seconds=age)).strftime("%Y-%m-%dT%H:%M:%S.%fZ")
        value = {**lease, "spec": {"holderIdentity": "leased", "renewTime": renewed}}
        if age:
            server.api.replace(LEASE, "kube-node-lease", value)
        else:
            server.api.create(LEASE, "kube-node-lease", value)
        node = server.api.get(NODE, "", "leased")
        (condition,) = (item for item in node["status"]["conditions"] if item["type"] == "Ready")
        assert condition["status"] == status
        tainted = "node.kubernetes.io/unreachable" in json.dumps(node["spec"].get("taints", []))
        assert tainted == (status == "Unknown")


def test_node_without_a_lease_keeps_its_stored_status(server: OpenShiftApi) -> None:
    condition = {"type": "Ready", "status": "False", "reason": "KubeletNotReady"}
    server.api.create(NODE, "", {"metadata": {"name": "unleased"}, "status": {"conditions": [condition]}})
    assert server.api.get(NODE, "", "unleased")["status"]["conditions"] == [condition]


def test_api_fails_over_to_the_next_member_and_fails_when_none_is_left(tmp_path: Path) -> None:
    with openshift_api(tmp_path, members=3) as server:
        assert server.etcd is not None
        server.api.create(NODE, "", {"metadata": {"name": "kept"}})
        first, *others = server.etcd.members
        first.stop()
        found = wait_for(lambda: _stdout_or_none(lambda: server.oc("get", "node", "kept", "-o", "name")), "a response")
        assert found == "node/kept\n"
        for member in others:
            member.stop()
        completed = server.oc("get", "node", "kept")
        assert (completed.stdout, completed.code) == ("", 1)
        assert completed.stderr.startswith("Error from server (InternalError): etcdserver: ")
        raw = server.oc("get", "--raw", "/readyz")
        assert (raw.code, "[-]etcd failed" in raw.stderr) == (1, True)


def _stdout_or_none(call: Callable[[], object]) -> str | None:
    completed = call()
    return completed.stdout if getattr(completed, "code", 1) == 0 else None  # type: ignore[attr-defined]


def at_port(server: OpenShiftApi, folder: Path, port: int) -> OpenShiftApi:
    """Return a client with the same credentials that connects to another port."""
    config = re.sub(r"server: .*", f"server: https://127.0.0.1:{port}", server.kubeconfig.read_text())
    (folder / "elsewhere.conf").write_text(config)
    return replace(server, kubeconfig=folder / "elsewhere.conf")


@contextmanager
def listening(handle: Callable[[socket.socket], None]) -> Iterator[int]:
    """Listen on a port and pass each connection to `handle`."""
    with socket.create_server(("127.0.0.1", 0)) as listener:

        def serve() -> None:
            while True:
                try:
                    connection, _ = listener.accept()
                except OSError:
                    return
                handle(connection)

        threading.Thread(target=serve, daemon=True).start()
        yield listener.getsockname()[1]
        listener.shutdown(socket.SHUT_RDWR)


def test_closed_port_is_reported_as_a_refused_connection(server: OpenShiftApi, tmp_path: Path) -> None:
    completed = at_port(server, tmp_path, 1).oc("get", "nodes")
    message = "The connection to the server 127.0.0.1:1 was refused - did you specify the right host or port?\n"
    assert (completed.stdout, completed.stderr, completed.code) == ("", message, 1)


def test_connection_closed_without_a_response_is_reported_as_eof(server: OpenShiftApi, tmp_path: Path) -> None:
    with listening(socket.socket.close) as port:
        completed = at_port(server, tmp_path, port).oc("get", "nodes")
    assert completed.code == 1
    assert completed.stderr in ("Unable to connect to the server: EOF\n", _reset_message(port))


def _reset_message(port: int) -> str:
    return f"Unable to connect to the server: read tcp 127.0.0.1:{port}: read: connection reset by peer\n"


def test_silent_server_hits_the_request_timeout(server: OpenShiftApi, tmp_path: Path) -> None:
    connections: list[socket.socket] = []
    with listening(connections.append) as port:
        completed = at_port(server, tmp_path, port).oc("get", "nodes", "--request-timeout=1s")
    for item in connections:
        item.close()
    message = "net/http: request canceled (Client.Timeout exceeded while awaiting headers)"
    assert (completed.stderr, completed.code) == (f"Unable to connect to the server: {message}\n", 1)


def test_server_with_an_unknown_certificate_is_not_trusted(server: OpenShiftApi, tmp_path: Path) -> None:
    with openshift_api(tmp_path) as other:
        port = int(other.kubeconfig.read_text().rpartition("127.0.0.1:")[2].split()[0])
        with pytest.raises(OcError, match="Unable to connect to the server: x509: "):
            at_port(server, tmp_path, port).api.items(NODE)


def test_missing_kubeconfig_is_named_in_the_error(server: OpenShiftApi, tmp_path: Path) -> None:
    completed = replace(server, kubeconfig=tmp_path / "none.conf").oc("get", "nodes")
    assert (completed.stderr, completed.code) == (f"error: stat {tmp_path}/none.conf: no such file or directory\n", 1)
