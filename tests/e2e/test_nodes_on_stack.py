"""The deployed product with IAM enforced, reaching kubeadm nodes over SSH with a jump host and over SSM.

All tests share one two-node cluster. After the backups, everything that was logged or stored is searched for secrets.
"""

import json
from pathlib import Path

import pytest

from builders.nodes_on_stack import SECRET_MARKERS, Site, logged_and_stored_text
from builders.product import DEADLINE_S
from builders.recorded_usage import assert_backup_matches_demand
from builders.ssh_keys import client_key
from builders.waiting import wait_for
from holdfast.backup.verification import load_report
from holdfast.fleet.registry.clusters import apply_cluster

pytestmark = pytest.mark.exhaustive
TRANSPORTS = ("ssh", "ssm")


@pytest.mark.parametrize("way", TRANSPORTS)
def test_backup_through_nodes_is_verified_and_matches_the_members(way: str, site: Site) -> None:
    start = site.home.iam_log.stat().st_size if site.home.iam_log.exists() else 0
    manifest = site.manifest(site.backup(way), way)
    assert_backup_matches_demand(site.spec(way), site.home.iam_log, start)
    report = load_report(site.services.reader, manifest.cluster_id, manifest.backup_id)
    revision = report.database.head.revision
    live = {site.cluster.client().hash_kv(each, revision).hash for each in site.cluster.endpoints}
    assert report.database.hash_kv is not None
    assert live == {report.database.hash_kv.hash}
    assert manifest.source.transport == way
    assert [bundle.node for bundle in manifest.bundles] == ["n1", "n2"]
    assert all(bundle.encryption_keys for bundle in manifest.bundles)


def test_no_call_was_denied_by_iam(site: Site) -> None:
    record = [json.loads(line) for line in site.home.iam_log.read_text().splitlines()]
    assert {"ssm:SendCommand", "s3:ListMultipartUploadParts"} <= {line["action"] for line in record}
    assert [line for line in record if line["decision"] != "allowed"] == []


def test_stopped_run_leaves_nothing_on_the_nodes(site: Site) -> None:
    spec = site.spec("ssh")
    apply_cluster(site.services, spec, replace=True)
    execution = site.start("StateMachineArn", {"cluster": spec.id})
    name = execution.rpartition(":")[2]

    def step_started() -> bool | None:
        return any(path.name.startswith(f"{name}.snapshot.") for path in _steps(site)) or None

    wait_for(step_started, "the snapshot's step on a node", DEADLINE_S)
    site.client("stepfunctions").stop_execution(executionArn=execution)

    def run_finished() -> bool | None:
        return site.services.runs.get(spec.id, name).outcome is not None or None

    wait_for(run_finished, "the outcome of the stopped run", DEADLINE_S)
    assert [path for path in _steps(site) if path.name.startswith(f"{name}.")] == []
    assert (
        site.client("s3").list_multipart_uploads(Bucket=site.info.outputs["SnapshotsBucket"]).get("Uploads", []) == []
    )


def _steps(site: Site) -> list[Path]:
    return [path for node in site.cluster.nodes for path in node.path("/var/lib/holdfast/steps").glob("*")]


def test_no_key_token_or_presigned_url_is_logged_or_stored(site: Site) -> None:
    """In the bucket, upload.txt held the URLs while a node needed them, but it is empty by now."""
    key = client_key().private_key.get_secret_value().splitlines()
    encryption = site.cluster.nodes[0].encryption_key
    assert encryption is not None
    needles = {*SECRET_MARKERS, key[len(key) // 2]}
    sources = list(logged_and_stored_text(site))
    assert {"an execution's history", "Run Command's history", "the arguments of processes"} <= {
        where for where, _ in sources
    }
    assert any("holdfast-step" in text for where, text in sources if where == "the arguments of processes")
    found = [(where, needle) for where, text in sources for needle in needles if needle in text]
    assert found == []
