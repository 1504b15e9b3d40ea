"""A cluster whose kubelets request certificates: the API double on a real etcd, and the script with an `oc`.

The test supplies a function that plays the kubelets and the signer between rounds.
"""

import json
import shlex
from collections.abc import Callable
from dataclasses import dataclass, field
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

from builders.changes import restore_plan
from builders.csrs import client, serving
from builders.openshift_api import FAKE_OC, PREFIX, OpenShiftApi
from builders.phases import PhaseScene, phase_scene
from builders.shell import TEST_VALUES, NodeProgram, ScriptResult, Shell, toolbox
from holdfast.adapters.transports.steps import assignments
from holdfast.common import node_scripts as node
from holdfast.models.command import STDOUT_LIMIT, Command, CommandResult
from holdfast.models.csr import CsrNode
from holdfast.models.restore import RestoreStep

_OC = """shift 2 # --kubeconfig and its file
exec {oc} --kubeconfig={kubeconfig} "$@"
"""


class _Round(NodeProgram):
    @property
    def command(self) -> Command:
        return Command(node.restore_script(self.name), {**TEST_VALUES, **self.values})


@dataclass
class CsrCluster:
    """Runs approval rounds.

    `before_round` is called before each round, `rounds` is the number of rounds so far, and `longest_report` is the
    length of the longest report.
    """

    server: OpenShiftApi
    folder: Path
    shell: Shell = "dash"
    before_round: Callable[["CsrCluster"], None] = lambda _cluster: None
    stub: str = ""
    rounds: int = 0
    longest_report: int = 0
    reports: list[dict[str, Any]] = field(default_factory=list)

    def __post_init__(self) -> None:
        self.folder.mkdir(exist_ok=True)
        oc = _OC.format(oc=shlex.join(FAKE_OC), kubeconfig=self.server.kubeconfig)
        self._path = toolbox(self.folder / "bin", self.shell, stubs={"oc": self.stub + oc})

    def clear(self) -> "CsrCluster":
        assert self.server.etcd
        self.server.etcd.writer().delete_prefix(f"{PREFIX}/".encode())
        return self

    def put(self, *objects: dict[str, Any]) -> None:
        """Write objects directly to etcd, bypassing the API's checks."""
        assert self.server.etcd
        self.server.etcd.writer().put_many((_key(each), json.dumps(each).encode()) for each in objects)

    def get(self, name: str) -> dict[str, Any]:
        return dict(json.loads(self.server.oc("get", "csr", name, "-o", "json").stdout))

    def approved(self) -> set[str]:
        items = json.loads(self.server.oc("get", "csr", "-o", "json").stdout)["items"]
        return {each["metadata"]["name"] for each in items if _conditions(each) == ["Approved"]}

    def run(self, **values: str) -> ScriptResult:
        """Run one round."""
        self.rounds += 1
        self.before_round(self)
        defaults = {"signers": "", "awaited": "", "limit_s": "3"}
        program = _Round(
            "openshift/csr_round", self.folder / f"{self.rounds}", self.shell, self._path, defaults | values
        )
        result = program.run()
        self.reports.append(result.report)
        return result

    def scene(self, steps: tuple[RestoreStep, ...], **values: str) -> PhaseScene:
        """Return a run with only these steps. `values` override those in the plan."""
        scene = phase_scene(restore_plan(driver="openshift", steps=tuple(_with_values(each, values) for each in steps)))

        def program(_node: str, command: Command) -> CommandResult:
            result = self.run(**command.values)
            text = json.dumps(result.report, separators=(",", ":"))
            self.longest_report = max(self.longest_report, len(text))
            assert len(assignments(command.values)) < STDOUT_LIMIT
            return CommandResult(result.exit_code, text, result.stderr, truncated=len(text) > STDOUT_LIMIT)

        scene.transport.program = program
        return scene

    def kubelets(self, *nodes: CsrNode) -> Callable[["CsrCluster"], None]:
        """Return a `before_round` function that plays kubelets.

        Each requests a client certificate. Once that is approved, its node becomes Ready and it requests a serving
        certificate.
        """
        requested: set[str] = set()

        def play_kubelets(_cluster: "CsrCluster") -> None:
            approved = self.approved()
            for each in nodes:
                client_csr, serving_csr = f"csr-a-{each.name}", f"csr-b-{each.name}"
                if client_csr not in requested:
                    requested.add(client_csr)
                    self.put(client(each.name, client_csr, at=now()))
                elif client_csr in approved and serving_csr not in requested:
                    requested.add(serving_csr)
                    self.put(
                        node_object(each.model_copy(update={"ready": "True"})), serving(each, serving_csr, at=now())
                    )

        return play_kubelets


def _with_values(step: RestoreStep, values: dict[str, str]) -> RestoreStep:
    commands = tuple(each.model_copy(update={"values": each.values | values}) for each in step.commands)
    return step.model_copy(update={"commands": commands})


def now() -> datetime:
    return datetime.now(UTC)


def node_object(csr_node: CsrNode) -> dict[str, Any]:
    addresses = [
        {"type": "InternalIP" if each[0].isdigit() else "Hostname", "address": each} for each in csr_node.addresses
    ]
    return {
        "apiVersion": "v1",
        "kind": "Node",
        "metadata": {"name": csr_node.name, "uid": f"uid-{csr_node.name}", "creationTimestamp": "2026-01-01T00:00:00Z"},
        "spec": {},
        "status": {"conditions": [{"type": "Ready", "status": csr_node.ready}], "addresses": addresses},
    }


def machine_object(name: str, node_name: str, *addresses: str) -> dict[str, Any]:
    status: dict[str, Any] = {"addresses": [{"type": "InternalDNS", "address": each} for each in addresses]}
    if node_name:
        status["nodeRef"] = {"kind": "Node", "name": node_name}
    return {
        "apiVersion": "machine.openshift.io/v1beta1",
        "kind": "Machine",
        "metadata": {"name": name, "namespace": "openshift-machine-api", "uid": f"uid-{name}"},
        "spec": {},
        "status": status,
    }


def _key(value: dict[str, Any]) -> bytes:
    name = value["metadata"]["name"]
    folders = {
        "Node": "minions",
        "CertificateSigningRequest": "certificatesigningrequests",
        "Machine": "machine.openshift.io/machines/openshift-machine-api",
    }
    return f"{PREFIX}/{folders[value['kind']]}/{name}".encode()


def _conditions(value: dict[str, Any]) -> list[str]:
    return [each["type"] for each in value.get("status", {}).get("conditions") or []]
