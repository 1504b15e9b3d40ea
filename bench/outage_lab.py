"""The setup of `bench.outages`: a real three-node kubeadm cluster, Holdfast on the embedded stack, and a writer."""

import base64
import json
import os
import ssl
import subprocess
import sys
import threading
import time
import urllib.request
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from http.client import HTTPException
from pathlib import Path
from typing import Any

import yaml

from bench.problem import BenchError
from builders.node_services import spec_over_ssh
from builders.product import client_on
from builders.real_cluster import RealCluster
from holdfast.errors import HoldfastError
from holdfast_emulator.demo.shell import shell_environment
from holdfast_emulator.machines.kubeadm_files import ENCRYPTION, MANIFESTS, encryption_config
from holdfast_emulator.machines.waiting import wait_for
from holdfast_emulator.stack import StackInfo
from lab.cluster import KubernetesCluster, kubernetes_cluster
from lab.node import KubernetesNode
from lab.release import TOOLS

TIMEOUT_S = 600
WRITES = "/api/v1/namespaces/default/configmaps"
_ACCEPT_METADATA = "application/json;as=PartialObjectMetadataList;g=meta.k8s.io;v=v1"


class Api:
    """An administrator's client of whichever API server is reachable."""

    def __init__(self, kubeconfig: Path) -> None:
        config = yaml.safe_load(kubeconfig.read_text())
        cluster, user = config["clusters"][0]["cluster"], config["users"][0]["user"]
        pair = kubeconfig.with_suffix(".pem")
        pair.write_bytes(b"".join(base64.b64decode(user[f"client-{part}-data"]) for part in ("certificate", "key")))
        tls = ssl.create_default_context(cadata=base64.b64decode(cluster["certificate-authority-data"]).decode())
        tls.verify_flags &= ~ssl.VERIFY_X509_STRICT
        tls.load_cert_chain(pair)
        self._url = cluster["server"]
        self._opener = urllib.request.build_opener(
            urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=tls)
        )

    def call(self, method: str, path: str, body: object = None, *, accept: str = "application/json") -> Any:
        """Return the response, or None if the call failed."""
        data = None if body is None else json.dumps(body).encode()
        headers = {"Content-Type": "application/json", "Accept": accept}
        request = urllib.request.Request(f"{self._url}{path}", data, headers, method=method)  # noqa: S310 - https
        try:
            with self._opener.open(request, timeout=8) as response:
                return json.load(response)
        except OSError, HTTPException:
            return None


class Writer:
    """Creates about one ConfigMap a second, and records the revision of each that the API server acknowledged."""

    def __init__(self, api: Api) -> None:
        self.acknowledged: dict[str, int] = {}
        self._api, self._stop = api, threading.Event()
        self._thread = threading.Thread(target=self._write, daemon=True)
        self._thread.start()

    def _write(self) -> None:
        number = time.time_ns()
        while not self._stop.wait(1):
            number += 1
            if created := self._api.call("POST", WRITES, {"metadata": {"name": f"write-{number}"}}):
                self.acknowledged[f"write-{number}"] = int(created["metadata"]["resourceVersion"])

    def wait_for_writes(self, count: int) -> None:
        goal = len(self.acknowledged) + count
        wait_for(lambda: len(self.acknowledged) >= goal, f"{count} acknowledged writes", TIMEOUT_S)

    def stop(self) -> None:
        self._stop.set()
        self._thread.join()

    def lost(self) -> list[str]:
        expected = list(self.acknowledged)
        listed = wait_for(lambda: self._api.call("GET", WRITES, accept=_ACCEPT_METADATA), "the ConfigMaps", TIMEOUT_S)
        present = {each["metadata"]["name"] for each in listed["items"]}
        return [name for name in expected if name not in present]


@dataclass
class OutageLab:
    """One cluster, and its operator's shell."""

    cluster_id: str
    cluster: KubernetesCluster
    api: Api
    environment: dict[str, str]
    log: Callable[[str], None]
    writer: Writer = field(init=False)

    @property
    def nodes(self) -> tuple[KubernetesNode, ...]:
        return self.cluster.nodes

    def node(self, name: str) -> KubernetesNode:
        return next(each for each in self.nodes if each.name == name)

    def on_all(self, script: str) -> None:
        for node in self.nodes:
            node.run("sh", "-eu", text=script, timeout_s=TIMEOUT_S)

    def shell(self, line: str) -> subprocess.CompletedProcess[str]:
        """Run a command line on the operator's workstation."""
        return subprocess.run(
            ["bash", "-o", "pipefail", "-c", line],
            env=self.environment,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            timeout=2 * TIMEOUT_S,
            check=False,
        )

    def holdfast(self, line: str) -> Any:
        """Run a command, and return its JSON. Raises BenchError if it fails."""
        result = self.shell(f"holdfast {line} -o json")
        if result.returncode:
            raise BenchError(f"holdfast {line}: {result.stdout[-2000:]}{result.stderr[-2000:]}")
        return json.loads(result.stdout)

    def run_and_approve(self, line: str) -> None:
        """Start a restore or a replacement, approve its plan, and wait for it and for the backup that follows it."""
        run = self.holdfast(line.removesuffix(" --wait"))["started"]["run_id"]

        def is_waiting() -> bool:
            if not any(each["run_id"] == run for each in self.holdfast(f"run list {self.cluster_id}")["runs"]):
                return False  # the execution has not created the run's record yet
            record = self.holdfast(f"restore status {run}")["status"]["record"]
            if record["outcome"]:
                raise BenchError(f"holdfast {line}: {record['outcome']['error']}")
            time.sleep(2)
            return bool(record["question"])

        wait_for(is_waiting, f"the plan of {run}", TIMEOUT_S)
        self.log(self.shell(f"holdfast restore status {run}").stdout)
        self.holdfast(f"restore approve {run} --confirm {self.cluster_id} --wait")
        wait_for(self._is_idle, "the backup after the run", TIMEOUT_S)

    def _is_idle(self) -> bool:
        time.sleep(3)
        return all(each["status"] != "running" for each in self.holdfast(f"run list {self.cluster_id}")["runs"])

    def wait_until_serving(self, count: int = 3) -> None:
        """Wait until the first `count` API servers are ready."""

        def is_ready(node: KubernetesNode) -> bool:
            probe = f"curl -sk -m 5 --noproxy '*' https://{node.ip}:6443/readyz"
            time.sleep(0.5)
            try:
                return node.run("sh", "-c", probe) == "ok"
            except HoldfastError:
                return False

        wait_for(lambda: all(map(is_ready, self.nodes[:count])), "the API servers", TIMEOUT_S)

    def edit_manifest(self, name: str, edit: Callable[[dict[str, Any]], None]) -> None:
        """Change a static pod on every node, and wait until it has restarted."""
        before = [_process_id(node, name) for node in self.nodes]
        for node in self.nodes:
            pod = yaml.safe_load(node.path(f"{MANIFESTS}/{name}.yaml").read_text())
            edit(pod["spec"])
            node.write("/etc/kubernetes/edited", yaml.safe_dump(pod), mode=0o600)
            node.run("mv", "/etc/kubernetes/edited", f"{MANIFESTS}/{name}.yaml")

        def has_restarted() -> bool:
            time.sleep(1)
            return all(_process_id(node, name) not in ("", old) for node, old in zip(self.nodes, before, strict=True))

        wait_for(has_restarted, f"{name} to restart", TIMEOUT_S)
        self.wait_until_serving()


def _process_id(node: KubernetesNode, name: str) -> str:
    return node.run("sh", "-c", f"pgrep -xo {name} || :").strip()


def add_encryption(pod: dict[str, Any]) -> None:
    """Change the spec of an API server's pod."""
    folder = str(Path(ENCRYPTION).parent)
    pod["containers"][0]["command"].append(f"--encryption-provider-config={ENCRYPTION}")
    pod["containers"][0]["volumeMounts"].append({"name": "enc", "mountPath": folder, "readOnly": True})
    pod["volumes"].append({"name": "enc", "hostPath": {"path": folder, "type": "DirectoryOrCreate"}})


def _encrypt_secrets(lab: OutageLab) -> None:
    config = encryption_config(os.urandom(32))
    for node in lab.nodes:
        node.write(ENCRYPTION, config, mode=0o600)
    lab.edit_manifest("kube-apiserver", add_encryption)
    lab.cluster.kubectl("create", "secret", "generic", "kept", "-n", "default", "--from-literal=password=swordfish")


@contextmanager
def outage_lab(
    stack: StackInfo, folder: Path, cluster_id: str, log: Callable[[str], None], *, continuous: bool = False
) -> Iterator[OutageLab]:
    """Start a cluster with encrypted Secrets and a running writer, and register it with the SSH transport."""
    folder.mkdir(parents=True)
    with kubernetes_cluster(folder, 3, ports=(stack.port,)) as cluster:
        real = RealCluster.from_lab(cluster, folder)
        lab = OutageLab(cluster_id, cluster, Api(real.kubeconfig), _workstation(stack, folder), log)
        _encrypt_secrets(lab)
        secret = f"holdfast/{cluster_id}/ssh"
        client_on(stack, "secretsmanager").create_secret(Name=secret, SecretString=real.ssh_secret())
        transport = spec_over_ssh("kubeadm", cluster.nodes, credentials=secret).transport
        spec = {"id": cluster_id, "driver": "kubeadm", "transport": transport.model_dump(mode="json")}
        (folder / "cluster.yaml").write_text(yaml.safe_dump(spec | ({"continuous": True} if continuous else {})))
        lab.holdfast(f"cluster apply -f {folder / 'cluster.yaml'}")
        lab.writer = Writer(lab.api)
        try:
            yield lab
        finally:
            lab.writer.stop()


def _workstation(stack: StackInfo, folder: Path) -> dict[str, str]:
    """Return the environment of a shell with `holdfast`, `aws`, and an `ssh` that has the nodes' key."""
    programs = folder / "bin"
    programs.mkdir()
    (programs / "aws").symlink_to(TOOLS / "awscli/bin/aws")
    (programs / "ssh").write_text(f'#!/bin/sh\nexec /usr/bin/ssh -F {folder / "ssh_config"} "$@"\n')
    (programs / "ssh").chmod(0o755)
    inherited = os.environ | {"PATH": f"{Path(sys.executable).parent}:{os.environ['PATH']}"}
    return shell_environment(inherited, stack, folder) | {"AWS_EC2_METADATA_DISABLED": "true", "COLUMNS": "120"}
