"""A test node with sshd and etcd under a real API server and its controllers, and Holdfast in memory.

The cluster encrypts its Secrets, and has no continuous backup.
"""

import json
import os
import re
import shlex
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from datetime import UTC, datetime
from itertools import repeat
from pathlib import Path
from typing import Any

from builders.command_line import CliResult, holdfast
from builders.control_plane import PROGRAMS, Object, require_programs
from builders.machine import BackupMachine
from builders.node_services import CLUSTER, ssh_spec
from builders.real_etcd import running_etcd
from builders.restore_machine import ChangeMachine, approve_plan
from builders.restore_scene import RestoreServices
from builders.s3_server import s3_server
from builders.ssh_keys import CLIENT
from builders.waiting import wait_for
from holdfast.models.restore import ChangeRequest
from holdfast.models.run import Outcome
from holdfast_emulator.machines.kubeadm import kubeadm_machines
from holdfast_emulator.machines.kubeadm_files import ENCRYPTION, PKI

_FILES = {
    "client-ca-file": "ca.crt",
    "etcd-cafile": "etcd/ca.crt",
    "etcd-certfile": "apiserver-etcd-client.crt",
    "etcd-keyfile": "apiserver-etcd-client.key",
    "service-account-key-file": "sa.pub",
    "service-account-signing-key-file": "sa.key",
    "tls-cert-file": "apiserver.crt",
    "tls-private-key-file": "apiserver.key",
}
_SERVER_FLAGS = (
    *("--authorization-mode=RBAC", "--endpoint-reconciler-type=none", "--enable-priority-and-fairness=false"),
    *("--service-account-issuer=https://issuer.example", "--service-cluster-ip-range=198.51.100.0/24"),
)
# The controller manager's Lease dates the writes.
_CONTROLLER_FLAGS = (
    "--controllers=namespace,garbagecollector,serviceaccount,deployment,replicaset",
    "--controllers=persistentvolume-binder,pvc-protection,pv-protection",
    *("--secure-port=0", "--leader-elect-lease-duration=120s", "--leader-elect-renew-deadline=100s"),
    *("--pvclaimbinder-sync-period=2s", "--kube-api-qps=200"),
)


@dataclass
class AccidentSite:
    folder: Path
    services: Any
    kubeconfig: Path
    wal: Path
    encryption_config: Path

    def sh(self, line: str, stdin: str = "", *, check: bool = True) -> str:
        """Run kubectl, Helm, or a holdfast that has no stack."""
        path = f"{PROGRAMS}:{Path(sys.executable).parent}:{os.environ['PATH']}"
        environment = os.environ | {"PATH": path, "HOME": str(self.folder), "KUBECONFIG": str(self.kubeconfig)}
        done = subprocess.run(
            ["/bin/sh", "-ec", line],
            cwd=self.folder,
            env=environment,
            input=stdin,
            text=True,
            capture_output=True,
            timeout=240,
            check=False,
        )
        assert not (check and done.returncode), f"{line}: {done.stderr}"
        return done.stdout

    def apply(self, *objects: Object, verb: str = "apply --validate=false") -> None:
        self.sh(f"kubectl {verb} -f -", json.dumps({"apiVersion": "v1", "kind": "List", "items": objects}))

    def get(self, words: str) -> Object:
        return dict(json.loads(self.sh(f"kubectl get {words} --ignore-not-found -o json", check=False) or "{}"))

    def install(self, release: str, *objects: Object) -> None:
        """Install or upgrade a Helm release in the namespace of the same name."""
        (self.folder / release / "templates").mkdir(parents=True, exist_ok=True)
        (self.folder / release / "Chart.yaml").write_text(f"{{apiVersion: v2, name: {release}, version: 1.0.0}}")
        (self.folder / release / "templates/all.yaml").write_text("\n---\n".join(map(json.dumps, objects)))
        options = "--create-namespace --disable-openapi-validation --history-max 2"
        self.sh(f"helm upgrade --install {release} ./{release} -n {release} {options}")

    def run(self, line: str) -> CliResult:
        return holdfast(*shlex.split(line), services=self.services, while_waiting=repeat(lambda: time.sleep(0.3)))

    def back_up(self) -> None:
        outcome = BackupMachine(self.services, on_wait=lambda _: time.sleep(0.5)).execute(CLUSTER, datetime.now(UTC))
        assert outcome.status == "succeeded", outcome.error

    def incidents(self) -> list[Object]:
        changes = self.run(f"timeline {CLUSTER} -o json").value["changes"]
        assert changes["searched"], changes
        return list(changes["incidents"])

    def follow(self, advice: str) -> Outcome:
        """Run the first object restore that a text recommends, and approve its plan. No pod can become ready here."""
        command = re.search(r"holdfast (object restore .*?) --wait", advice)
        assert command, advice
        name = self.run(f"{command[1]} --ready-timeout 0 -o json").value["started"]["run_id"]
        executions = self.services.restore_executions
        machine = ChangeMachine(
            self.services, on_wait=lambda seconds: time.sleep(min(seconds, 1)), approve=approve_plan
        )
        outcome = machine.execute(name, ChangeRequest.model_validate_json(executions.payloads[name]))
        executions.finish(name, error=outcome.error.code if outcome.error else "")
        return outcome


@contextmanager
def accident_site(folder: Path) -> Iterator[AccidentSite]:
    require_programs("kube-apiserver", "kube-controller-manager", "kubectl", "helm")
    with running_etcd(folder / "empty") as empty:
        database = empty.snapshot(folder / "empty.db").read_bytes()
    with ExitStack() as stack:
        cluster = stack.enter_context(kubeadm_machines(folder, database, CLIENT.public, 1, encryption=True))
        (node,), spec = cluster.nodes, ssh_spec(cluster)
        services: Any = RestoreServices().with_s3(stack.enter_context(s3_server()))
        stack.callback(services.connect(spec.transport).disconnect)
        services.clusters.put(spec, replace=True)
        site = AccidentSite(
            folder, services, *map(node.path, ("/etc/kubernetes/admin.conf", "/var/lib/etcd/member/wal", ENCRYPTION))
        )

        def start(program: str, *flags: str) -> None:
            log = stack.enter_context((folder / f"{program}.log").open("wb"))
            process = subprocess.Popen([PROGRAMS / program, *flags], cwd=folder, stdout=log, stderr=log)
            stack.callback(stack.enter_context(process).kill)

        start(
            "kube-apiserver",
            *(f"--{flag}={node.path(f'{PKI}/{file}')}" for flag, file in _FILES.items()),
            *(f"--bind-address={node.address}", f"--advertise-address={node.address}"),
            *(f"--etcd-servers={node.endpoint}", f"--encryption-provider-config={site.encryption_config}"),
            *_SERVER_FLAGS,
        )
        wait_for(lambda: site.sh("sleep 1; kubectl get --raw /readyz", check=False) == "ok", "the API server", 240)
        start("kube-controller-manager", f"--kubeconfig={site.kubeconfig}", *_CONTROLLER_FLAGS)
        wait_for(lambda: site.get("serviceaccount default"), "the controllers", 240)
        yield site
