"""Prepare and clean up the demo's folder, raw snapshot, credentials and cluster.yaml."""

import json
import shutil
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

import zstandard

from holdfast.errors import InvalidInputError, RefusedError
from holdfast.runtime.workstation import locks, project
from holdfast.runtime.workstation.commands import find_python
from holdfast.runtime.workstation.etcd_binaries import etcd_binary
from holdfast.runtime.workstation.home import Home, find
from holdfast_emulator import deploy, environments, nodes
from holdfast_emulator.demo.scene import Scene
from holdfast_emulator.demo.source import Source
from holdfast_emulator.etcd_cluster import LocalEtcd
from holdfast_emulator.machines.kubeadm_files import PKI
from holdfast_emulator.stack import StackInfo

CLUSTER_ID = "demo"
SECRET = f"holdfast/{CLUSTER_ID}/etcd"
SNAPSHOT = Path("tests") / "data" / "kubeadm-a.db.zst"

# A rate schedule without a start date fires on creation, and then at each interval.
CLUSTER_YAML = """\
id: {cluster_id}
driver: {driver}
description: three {what} on this machine
transport:
{transport}
schedule:
  rate: 6 hours
retention:
  keep_last: 3
"""


@dataclass(frozen=True)
class Folder:
    """The demo's folders. `work` holds databases with real Secrets and is deleted when the demo ends."""

    home: Home
    sample_snapshot: Path
    own_log: Path | None = None  # for a demo without a stack

    @property
    def log(self) -> Path:
        return self.own_log or self.home.log

    @property
    def work(self) -> Path:
        return self.home.path / "work"

    @property
    def raw_snapshot(self) -> Path:
        return self.work / "source.db"

    @property
    def cluster_file(self) -> Path:
        return self.work / "cluster.yaml"


def prepare(progress: Callable[[str], None]) -> Folder:
    """Check the prerequisites and return the demo's folders.

    The demo has its own home folder, so it does not affect a stack started with `holdfast local up`.
    Raises `template_missing`, `python_missing`, `etcd_binaries_missing` or `demo_data_missing`.
    """
    default_home = find()
    project.ensure_copied(default_home.root)
    find_python()
    environments.ensure_etcd(default_home, progress)
    etcd_binary("etcdutl")
    data = default_home.root / SNAPSHOT
    if not data.is_file():
        raise InvalidInputError(
            "demo_data_missing", f"{data} does not exist", hint="run the demo inside a complete clone of Holdfast"
        )
    return Folder(replace(default_home, path=default_home.path / "demo"), data)


@contextmanager
def exclusive(folder: Folder) -> Iterator[None]:
    """Allow one demo per home at a time, since each starts by removing leftovers. Raises RefusedError `demo_busy`."""
    busy = RefusedError("demo_busy", f"another demo is running in {folder.home.path}", hint="wait for it to end")
    with locks.acquire_or_raise(folder.home.path / "demo.lock", busy):
        yield


def unpack(folder: Folder) -> None:
    """Decompress the sample snapshot for etcdutl."""
    shutil.rmtree(folder.work, ignore_errors=True)
    folder.work.mkdir(parents=True, mode=0o700)
    with folder.sample_snapshot.open("rb") as packed, folder.raw_snapshot.open("wb") as raw:
        zstandard.ZstdDecompressor().copy_stream(packed, raw)


def give_access(folder: Folder, stack: StackInfo, source: Source) -> str:
    """Give Holdfast access to the cluster, and return the title of this step.

    Registers the nodes with Run Command. If there are no nodes, stores etcd's client certificate instead.
    """
    if isinstance(source, Scene):
        shutil.rmtree(folder.home.nodes, ignore_errors=True)  # a lost machine's id must not resolve to its replacement
        for instance, node in source.instances().items():
            nodes.register(folder.home, instance, node.enter())
        if not source.machines_lost and (kubeconfig := source.kubeconfig()):
            _store_secret(stack, f"holdfast/{CLUSTER_ID}/kubernetes", kubeconfig)
        which = "new machines" if source.machines_lost else "nodes"
        return f"Register the {which} with Run Command, which needs no sshd or key"
    _store_credentials(stack, source)
    return "Store the client certificate in Secrets Manager"


def _store_credentials(stack: StackInfo, source: LocalEtcd) -> None:
    """Store the client certificate, encrypted with the KMS key that the Lambda functions can use."""
    _store_secret(stack, SECRET, etcd_credentials(source))


def etcd_credentials(source: LocalEtcd) -> str:
    """Return the secret that holds the members' client certificate."""
    secret = {
        "ca": source.tls.ca.get_secret_value(),
        "cert": source.tls.cert.get_secret_value(),
        "key": source.tls.key.get_secret_value(),
    }
    return json.dumps(secret)


def store_node_certificate(stack: StackInfo, scene: Scene) -> None:
    """Store the client certificate that kubeadm keeps on a node for etcd."""
    files = {"ca": "ca.crt", "cert": "healthcheck-client.crt", "key": "healthcheck-client.key"}
    secret = {field: scene.nodes[0].path(f"{PKI}/etcd/{name}").read_text() for field, name in files.items()}
    _store_secret(stack, SECRET, json.dumps(secret))


def _store_secret(stack: StackInfo, name: str, text: str) -> None:
    client: Any = deploy.client("secretsmanager", stack.endpoint)
    client.create_secret(Name=name, SecretString=text, KmsKeyId=stack.outputs["SecretsKeyArn"])


def write_cluster_file(folder: Folder, source: Source, driver: str, transport_lines: list[str] | None = None) -> str:
    """Write cluster.yaml and return the lines that changed. By default, nodes are reached with Run Command."""
    if isinstance(source, Scene):
        node_term, lines = source.node_term, ["kind: ssm", "nodes:"]
        lines += [f"  - {{name: {node.name}, instance: {instance}}}" for instance, node in source.instances().items()]
    else:
        node_term, lines = "etcd members", ["kind: etcd", "endpoints:"]
        lines += [*(f"  - {endpoint}" for endpoint in source.endpoints), f"credentials: {SECRET}"]
    transport = "\n".join(f"  {line}" for line in transport_lines or lines)
    text = CLUSTER_YAML.format(cluster_id=CLUSTER_ID, driver=driver, what=node_term, transport=transport)
    before = folder.cluster_file.read_text().splitlines() if folder.cluster_file.exists() else []
    folder.cluster_file.write_text(text)
    return "\n".join(line for line in text.splitlines() if line not in before)


def clean_work(folder: Folder) -> None:
    """Deregister the stopped nodes and delete the work folder."""
    shutil.rmtree(folder.home.nodes, ignore_errors=True)
    shutil.rmtree(folder.work, ignore_errors=True)


def clean_stack(folder: Folder) -> None:
    """Delete the stack's data, keeping logs and unpacked code."""
    for data in (folder.home.run, folder.home.scratch):
        shutil.rmtree(data, ignore_errors=True)
