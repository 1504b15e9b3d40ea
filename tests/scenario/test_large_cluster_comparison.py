"""The members of a large etcd are compared without a scan. etcd's own metric counts the scans."""

import json
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import pytest

from builders.etcd_load import Compactor, full_scans
from builders.folder_user import FolderUser
from builders.kubeadm_node import DATA, KubeadmCluster, KubeadmNode, kubeadm_cluster
from builders.waiting import wait_for
from holdfast.backup.rules.hash_queries import LARGE_BYTES
from holdfast.models.comparison import Comparison
from holdfast.models.health import Diagnosis
from holdfast.runtime.workstation.etcd_binaries import ENV_VAR, etcd_binary

pytestmark = pytest.mark.timeout(900)
TOOLS = Path(__file__).parents[2] / ".tools"
# `make programs` fetches no etcd 3.6, so that release is tested only if it has been put there.
WITH_STORED_HASHES = [
    "etcd",
    *(pytest.param(each.name, marks=pytest.mark.exhaustive) for each in TOOLS.glob("etcd-3.6")),
]
VALUE, CHANGED = b"replicas: 3", b"replicas: 7"


class Site:
    """The folder reaches the cluster over SSH as prod-1, and over etcd's API as direct."""

    def __init__(self, cluster: KubeadmCluster, folder: Path) -> None:
        self.cluster, self.user = cluster, FolderUser(folder, cluster.nodes)
        cluster.writer().put(b"/settings", VALUE)
        cluster.writer().put_many((b"/fill/%d" % number, b"x" * 50_000) for number in range(LARGE_BYTES // 48_000))
        self.user.register()
        self.user.shell("holdfast cluster init direct --transport etcd -F config --ssh n1 n2 n3")
        self.user.shell("holdfast cluster apply -f direct.yaml")
        self.compactor = Compactor(cluster)

    @contextmanager
    def scanning(self, times: int) -> Iterator[None]:
        """Assert how often each member scans its database."""
        before = full_scans(self.cluster)
        yield
        assert [now - then for now, then in zip(full_scans(self.cluster), before, strict=True)] == [times] * 3

    def back_up(self, cluster_id: str = "prod-1") -> Comparison:
        self.user.shell(f"holdfast backup run {cluster_id} --wait")
        file = max(self.user.data.glob(f"snapshots/{cluster_id}/runs/*/comparison.json"))
        return Comparison.model_validate_json(file.read_bytes())

    def diagnose(self, cluster_id: str = "prod-1") -> Diagnosis:
        return Diagnosis.model_validate(self.user.json(f"member status {cluster_id}")["members"]["verdict"])

    def plan(self, backup: str = "") -> Any:
        """The plan may be refused, because the nodes restore with the default release's etcdutl."""
        output = self.user.shell(f"holdfast restore plan prod-1 {backup} --allow cluster_healthy -o json || true")
        return json.loads(output)["plan"]

    def leader(self) -> KubeadmNode:
        endpoint = next(each.endpoint for each in self.cluster.client().facts().statuses if each.is_leader)
        return self.cluster.nodes[self.cluster.endpoints.index(endpoint)]

    def restart(self, node: KubeadmNode, change: Callable[[bytes], bytes] = bytes) -> None:
        node.stop_etcd()
        wait_for(lambda: len(self.cluster.client().facts().statuses) == 2, "the member to stop", 60)
        database = node.path(f"{DATA}/member/snap/db")
        database.write_bytes(change(database.read_bytes()))
        node.start_etcd()
        self.cluster.wait_until_healthy()

    def scanned_nodes(self) -> list[str]:
        """Return the nodes of the last three scans, in their order."""
        lines = (self.user.data / "state/debug.log").read_text().splitlines()
        return [line.split(": ")[1] for line in lines if "scanned hash" in line][-3:]


@pytest.fixture
def site(request: pytest.FixtureRequest, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Site]:
    release, programs = TOOLS / request.param, tmp_path / "programs"
    if not (release / "etcd").exists():
        pytest.skip(f"NOT TESTED: there is no etcd in {release}; `make programs` fetches it")
    programs.mkdir()
    for tool in ("etcd", "etcdctl", "etcdutl"):
        (programs / tool).write_bytes((release / tool if (release / tool).exists() else etcd_binary(tool)).read_bytes())
        (programs / tool).chmod(0o755)
    monkeypatch.setenv(ENV_VAR, str(programs))
    with kubeadm_cluster(tmp_path / "nodes", api=True) as cluster:
        yield Site(cluster, tmp_path / "user")


def hash_note(verdict: Diagnosis) -> str:
    (note,) = (each for each in verdict.notes if "hash" in each)
    return note


@pytest.mark.parametrize("site", WITH_STORED_HASHES, indirect=True)
def test_only_a_difference_makes_the_members_scan(site: Site) -> None:
    revision, victim = site.compactor.compact(), site.cluster.nodes[0]
    with site.scanning(0):
        for comparison in (site.back_up(), site.back_up("direct")):
            assert (comparison.result, comparison.compared_revision) == ("equal", revision)
        for verdict in (site.diagnose(), site.diagnose("direct")):
            assert f"were compared at revision {revision}" in hash_note(verdict)
        assert site.plan("latest")["steps"]

    # A member that has restarted has no stored hash, so it is neither equal nor different.
    site.restart(victim, lambda database: database.replace(VALUE, CHANGED))
    with site.scanning(0):
        comparison, verdict = site.back_up(), site.diagnose()
    errors = [each.error for each in comparison.members]
    assert (comparison.result, errors) == ("incomplete", ["has restarted since the last compaction", "", ""])
    assert verdict.cause != "data_damaged"
    assert "n1 could not be compared" in hash_note(verdict)

    site.compactor.compact()
    with site.scanning(1):
        verdict = site.diagnose()
    assert (verdict.cure, "etcd's data on n1 differs" in verdict.summary) == ("replace_member", True)
    assert site.scanned_nodes()[-1] == site.leader().name
    assert site.diagnose("direct").cause == "data_damaged"
    for cluster_id in ("prod-1", "direct"):
        with site.scanning(1):
            assert site.back_up(cluster_id).result == "different"
    assert site.plan()["source"]["node"] in ("n2", "n3")


@pytest.mark.exhaustive
@pytest.mark.parametrize("site", WITH_STORED_HASHES, indirect=True)
def test_a_running_compaction_is_neither_a_difference_nor_a_reason_to_scan(site: Site) -> None:
    """One member compacts slowly, and so is still at it when the others have finished."""
    slow = site.cluster.nodes[2]
    manifest = slow.path("/etc/kubernetes/manifests/etcd.yaml")
    flags = "- --experimental-compaction-batch-limit=10\n    - --experimental-compaction-sleep-interval=100ms"
    manifest.write_text(manifest.read_text().replace("- --name=", f"{flags}\n    - --name=", 1))
    site.restart(slow)
    # Only the second compaction reaches these keys. They keep the slow member at it for five more minutes.
    site.cluster.writer().put_many((b"/small/%d" % number, b"x") for number in range(30_000))
    finished = site.compactor.compact()

    site.compactor.begin()
    with site.scanning(0):
        verdict, comparison = site.diagnose(), site.back_up()

    assert f"were compared at revision {finished}" in hash_note(verdict)
    assert comparison.result == "equal"


@pytest.mark.exhaustive
@pytest.mark.parametrize(("site", "is_compacted"), [("etcd-3.4", True), ("etcd", False)], indirect=["site"])
def test_without_stored_hashes_only_backups_scan(site: Site, is_compacted: bool) -> None:
    if is_compacted:
        site.compactor.compact()
    with site.scanning(0):
        assert "could not be compared, only their revisions" in hash_note(site.diagnose())
    with site.scanning(1):
        comparison = site.back_up()
    assert (comparison.result, comparison.compared_revision) == ("equal", 0)
    assert site.scanned_nodes()[-1] == site.leader().name
    with site.scanning(1):
        assert site.back_up("direct").result == "equal"
