"""The deployed product with IAM enforced, and kubeadm nodes reached over SSH with a jump host or over SSM."""

import json
import threading
import uuid
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from builders import embedded
from builders.iam_record import Records
from builders.kubeadm_node import KubeadmCluster, kubeadm_cluster
from builders.node import Node
from builders.proc import command_lines
from builders.product import DEADLINE_S, TEMPLATE, client_on, session_of
from builders.ssh_keys import client_key
from builders.waiting import wait_for
from holdfast.catalogue.catalog import load_manifest
from holdfast.fleet.registry.clusters import apply_cluster
from holdfast.models.backup import Manifest
from holdfast.models.cluster import ClusterSpec
from holdfast.runtime.settings import Settings
from holdfast.runtime.wiring import AwsServices
from holdfast.runtime.workstation.home import Home
from holdfast_emulator import nodes, stack
from holdfast_emulator.machines.machine import Machine
from holdfast_emulator.stack import StackInfo

SECRET = "holdfast/e2e/ssh"
ACCOUNT = "000000000000"
# Roles for external stores that the stack's functions may assume.
STORE_ROLES = {side: f"arn:aws:iam::{ACCOUNT}:role/store-{side}" for side in ("snapshots", "secrets")}
PARAMETERS = {
    "HttpApi": "yes",
    "StoreCredentials": "yes",
    "StoreRoleArns": STORE_ROLES["snapshots"],
    "SecretsStoreRoleArns": STORE_ROLES["secrets"],
}
RECORD = "nodes"
# Text that must never be logged or stored: private keys, presigned URLs and the script variables that carry them.
SECRET_MARKERS = ("X-Amz-Signature=", "PRIVATE KEY-----", "plan_url='http", "bundle_url='http", "snapshot_url='http")


@dataclass
class Site:
    """The stack and its nodes. `arguments` collects the command lines of processes seen during backups."""

    home: Home
    info: StackInfo
    services: AwsServices
    cluster: KubeadmCluster
    jump: Node
    arguments: set[str] = field(default_factory=set)

    def client(self, service: str) -> Any:
        return client_on(self.info, service)

    def spec(self, transport_kind: str) -> ClusterSpec:
        members = self.cluster.nodes
        ssh_nodes = [{"name": each.name, **_host(each)} for each in members]
        ssh = {"kind": "ssh", "user": "core", "credentials": SECRET, "nodes": ssh_nodes, "jump": _host(self.jump)}
        ssm = {"kind": "ssm", "nodes": [{"name": each.name, "instance": _instance(each)} for each in members]}
        transport = ssh if transport_kind == "ssh" else ssm
        return ClusterSpec.model_validate(
            {"id": f"nodes-{transport_kind}", "driver": "kubeadm", "transport": transport}
        )

    def backup(self, transport_kind: str) -> dict[str, Any]:
        """Run a backup while recording command lines, and return the description of its finished execution."""
        spec = self.spec(transport_kind)
        apply_cluster(self.services, spec, replace=True)
        with self.record_command_lines():
            return self.wait_for_execution(self.start("StateMachineArn", {"cluster": spec.id}))

    def start(self, machine: str, payload: dict[str, Any], name: str = "") -> str:
        """Start an execution as the console does, and return its ARN. `machine` names the stack output to use."""
        started = self.client("stepfunctions").start_execution(
            stateMachineArn=self.info.outputs[machine],
            name=name or f"console-{uuid.uuid4()}",
            input=json.dumps(payload),
        )
        return str(started["executionArn"])

    def backup_arn(self, run: str) -> str:
        return f"{self.info.outputs['StateMachineArn'].replace(':stateMachine:', ':execution:')}:{run}"

    def wait_for_execution(self, execution: str, timeout_s: float = DEADLINE_S) -> dict[str, Any]:
        def ended() -> dict[str, Any] | None:
            described = self.client("stepfunctions").describe_execution(executionArn=execution)
            return None if described["status"] == "RUNNING" else dict(described)

        return wait_for(ended, f"the end of {execution}", timeout_s)

    def manifest(self, execution: dict[str, Any], transport_kind: str) -> Manifest:
        assert execution["status"] == "SUCCEEDED", execution.get("cause")
        return load_manifest(
            self.services.reader, f"nodes-{transport_kind}", json.loads(execution["output"])["backup_id"]
        )[0]

    @contextmanager
    def record_command_lines(self) -> Iterator[None]:
        stop = threading.Event()

        def watch() -> None:
            while not stop.wait(0.1):
                self.arguments.update(command_lines())

        watcher = threading.Thread(target=watch)
        watcher.start()
        try:
            yield
        finally:
            stop.set()
            watcher.join()


def _host(node: Machine) -> dict[str, Any]:
    return {"host": node.address, "port": node.ssh_port, "host_keys": list(node.fingerprints)}


def _instance(node: Machine) -> str:
    return f"mi-{node.ssh_port:017x}"


@contextmanager
def nodes_on_stack(folder: Path, records: Records) -> Iterator[Site]:
    """Start the stack and two nodes, each with a stand-in API server. The demo covers three nodes on the stack."""
    home = embedded.home(folder / "product", TEMPLATE)
    with (
        records.ensure_record(RECORD),
        kubeadm_cluster(folder, 2, encryption=True, api=True) as cluster,
        Node(folder, "jump", forwarding=True, sudo="none") as jump,
    ):
        for node in cluster.nodes:
            nodes.register(home, _instance(node), node.enter())
        info = stack.up(home, lambda _line: None, iam="enforce", parameters=PARAMETERS)
        try:
            services = AwsServices(Settings.from_outputs(info.outputs), session_of(info), info.endpoint)
            site = Site(home, info, services, cluster, jump)
            site.client("secretsmanager").create_secret(
                Name=SECRET,
                SecretString=json.dumps({"private_key": client_key().private_key.get_secret_value()}),
                KmsKeyId=info.outputs["SecretsKeyArn"],
            )
            yield site
            records.save(RECORD, info, home.iam_log)
        finally:
            stack.down(home)


def logged_and_stored_text(site: Site) -> Iterator[tuple[str, str]]:
    """Yield (location, text) for everything that was logged or stored during the backups."""
    yield "the stack's log", site.home.log.read_text(errors="replace")
    logs = site.client("logs")
    for group in logs.describe_log_groups()["logGroups"]:
        for page in logs.get_paginator("filter_log_events").paginate(logGroupName=group["logGroupName"]):
            yield group["logGroupName"], json.dumps(page["events"])
    states = site.client("stepfunctions")
    for machine in states.list_state_machines()["stateMachines"]:
        for page in states.get_paginator("list_executions").paginate(stateMachineArn=machine["stateMachineArn"]):
            for execution in page["executions"]:
                yield "an execution's history", _history(states, execution["executionArn"])
    for page in site.client("dynamodb").get_paginator("scan").paginate(TableName=site.info.outputs["Table"]):
        yield "the table", json.dumps(page["Items"], default=str)
    for invocation in site.client("ssm").list_command_invocations(Details=True)["CommandInvocations"]:
        yield "Run Command's history", json.dumps(invocation, default=str)
    s3, bucket = site.client("s3"), site.info.outputs["SnapshotsBucket"]
    for page in s3.get_paginator("list_objects_v2").paginate(Bucket=bucket):
        for key in (each["Key"] for each in page["Contents"]):
            if key.endswith((".json", ".txt", ".md")):
                yield key, s3.get_object(Bucket=bucket, Key=key)["Body"].read().decode()
    for node in (*site.cluster.nodes, site.jump):
        for path in (*node.path("/var/lib/holdfast").rglob("*"), *node.path("/var/log").rglob("*")):
            if path.is_file():
                yield f"{node.name}:{path.name}", path.read_text(errors="replace")
    yield "the arguments of processes", "\n".join(site.arguments)


def _history(states: Any, execution: str) -> str:
    pages = states.get_paginator("get_execution_history").paginate(executionArn=execution)
    return json.dumps([page["events"] for page in pages], default=str)
