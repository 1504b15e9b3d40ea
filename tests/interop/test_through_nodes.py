"""A backup through a real node to each store.

The node's own curl uploads to presigned URLs. It gets the store's CA certificate but no access keys. The backup goes
into its own folder, next to unrelated objects.
"""

import json
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from builders.kubeadm_node import KubeadmCluster, kubeadm_cluster
from builders.node_services import ssh_spec
from builders.sites import Site
from builders.ssh_keys import CLIENT
from builders.stored_backups import StackResources, StoredCluster, register_cluster

pytestmark = pytest.mark.exhaustive
SSH = "holdfast/interop/ssh"
FOLDER = "kubernetes/lab"


@pytest.fixture(scope="module")
def node(controlled: StackResources, tmp_path_factory: pytest.TempPathFactory) -> Iterator[KubeadmCluster]:
    controlled.put_secret(SSH, json.dumps({"private_key": CLIENT.private}))
    with kubeadm_cluster(tmp_path_factory.mktemp("node"), 1) as cluster:
        yield cluster


@pytest.fixture
def via_node(controlled: StackResources, site: Site, node: KubeadmCluster) -> StoredCluster:
    transport = ssh_spec(node, credentials=SSH).transport.model_dump(mode="json")
    return register_cluster(controlled, site, storage={"folder": FOLDER}, transport=transport)


def leftovers_on(cluster: KubeadmCluster) -> list[Path]:
    """Return our files on the nodes that contain a signed URL or are large enough to be a database."""
    files = (path for machine in cluster.nodes for path in machine.path("/var/lib/holdfast").rglob("*"))
    return [
        path
        for path in files
        if path.is_file() and (path.stat().st_size > 65_536 or b"X-Amz-Signature=" in path.read_bytes())
    ]


def test_node_uploads_its_database_and_secrets_by_presigned_urls(
    via_node: StoredCluster, node: KubeadmCluster, tmp_path: Path
) -> None:
    via_node.client.put_object(Bucket=via_node.snapshots, Key=f"{via_node.cluster}/of-somebody-else", Body=b"")
    outcome = via_node.backup(on_wait=lambda seconds: time.sleep(min(seconds, 1) * 0.3))
    assert outcome.status == "succeeded", outcome.error
    (entry,) = via_node.list_backups()
    assert entry["state"] == "verified"

    manifest = via_node.holdfast("backup", "show", via_node.cluster, "latest").value["manifest"]
    assert manifest["source"]["transport"] == "ssh"
    assert [bundle["node"] for bundle in manifest["bundles"]] == ["n1"]
    fetched = via_node.holdfast("backup", "download", via_node.cluster, "latest", str(tmp_path / "d"))
    assert fetched.code == 0, fetched.stderr

    *ours, other = sorted(via_node.stored_keys(), key=lambda key: not key.startswith(FOLDER))
    assert all(key.startswith(f"{FOLDER}/{via_node.cluster}/") for key in ours)
    assert other == f"{via_node.cluster}/of-somebody-else"
    secrets = via_node.client.list_objects_v2(Bucket=via_node.secrets)["Contents"]
    assert {key["Key"].split("/")[-1] for key in secrets} >= {"bundle.tar"}
    assert all(key["Key"].startswith(f"{FOLDER}/{via_node.cluster}/") for key in secrets)
    assert via_node.unfinished_uploads() == []
    assert leftovers_on(node) == []
