"""Restore scripts that query real etcd members, and that change a three-member cluster without losing quorum."""

import json
import re
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
import zstandard

from builders.messages import mentions
from builders.real_etcd import DATA, RealEtcd, restore, running_etcd
from builders.restore_node import RestoreNode
from builders.waiting import wait_for
from holdfast.backup.inspect import inspect_file
from holdfast.errors import PermanentError
from holdfast.models.restore_reports import KeyCounts
from holdfast.runtime.workstation.etcd_binaries import etcd_binary, etcd_version
from holdfast_emulator.etcd_cluster import LocalEtcd
from holdfast_emulator.etcd_member import LocalMember, free_port

ETCDCTL = etcd_binary("etcdctl")
SHELLS = ("dash", "busybox")


@pytest.fixture(params=SHELLS)
def node(request: pytest.FixtureRequest, tmp_path: Path) -> RestoreNode:
    return RestoreNode(tmp_path / "node", request.param)


@pytest.fixture
def dash(tmp_path: Path) -> RestoreNode:
    return RestoreNode(tmp_path / "node", "dash")


@pytest.fixture(scope="module")
def kubeadm_etcd(tmp_path_factory: pytest.TempPathFactory) -> Iterator[tuple[RealEtcd, Any]]:
    """A running etcd with a kubeadm cluster's data, and our snapshot reader's summary of the same data."""
    folder = tmp_path_factory.mktemp("real")
    with (DATA / "kubeadm-a.db.zst").open("rb") as packed, (folder / "snapshot.db").open("wb") as file:
        zstandard.ZstdDecompressor().copy_stream(packed, file)
    assert restore(folder / "snapshot.db", folder / "data").returncode == 0
    with running_etcd(folder / "data") as etcd:
        yield etcd, inspect_file(folder / "snapshot.db")


def test_ready_member_reports_the_same_facts_as_its_snapshot(
    node: RestoreNode, kubeadm_etcd: tuple[RealEtcd, Any]
) -> None:
    etcd, summary = kubeadm_etcd
    (status,) = etcd.etcdctl("endpoint", "status")
    header = status["Status"]["header"]
    assert node.run_ok("etcd_ready", endpoint=etcd.client_url, at=str(summary.head.revision)) == {
        "member_id": f"{header['member_id']:x}",
        "cluster_id": f"{header['cluster_id']:x}",
        "leader": f"{status['Status']['leader']:x}",
        "version": etcd_version(),
        "voters": 1,
        "learners": 0,
        "revision": summary.head.revision,
        "at": summary.head.revision,
        "alike": 0,
        "hash": summary.hash_kv.hash,
        "compact_revision": summary.hash_kv.compact_revision,
    }


def test_member_that_is_compacted_up_to_its_revision_agrees_with_itself(dash: RestoreNode, tmp_path: Path) -> None:
    with running_etcd(tmp_path / "data") as etcd:
        revision = etcd.etcdctl("put", "a", "1")["header"]["revision"]
        subprocess.run(
            [ETCDCTL, f"--endpoints={etcd.client_url}", "compact", "--physical", str(revision)],
            check=True,
            capture_output=True,
        )
        report = dash.run_ok("etcd_ready", endpoint=etcd.client_url, at="0", asked="1")
    assert (report["alike"], report["compact_revision"]) == (1, revision)


def test_etcd_on_the_host_is_queried_with_the_host_etcdctl(
    node: RestoreNode, kubeadm_etcd: tuple[RealEtcd, Any]
) -> None:
    node.stubs = {"etcdctl": f'exec {ETCDCTL} "$@"', "crictl": "exit 9", "ctr": "exit 9"}
    assert node.run_ok("etcd_ready", endpoint=kubeadm_etcd[0].client_url, how="host")["voters"] == 1


def test_missing_voters_are_awaited_and_reported(node: RestoreNode, kubeadm_etcd: tuple[RealEtcd, Any]) -> None:
    result = node.run("etcd_ready", endpoint=kubeadm_etcd[0].client_url, voters="3")
    assert result.code == "etcd_not_ready"
    assert "1 of 3 voters" in result.report["message"]


def test_unreachable_etcd_is_reported_with_the_etcdctl_error(node: RestoreNode) -> None:
    result = node.run("etcd_ready", limit_s="0")
    assert result.code == "etcd_not_ready"
    assert "unhealthy" in result.report["message"]


def test_stopped_etcd_container_is_reported(node: RestoreNode) -> None:
    (node.manifests / "etcd.yaml").unlink()
    assert node.run("etcd_ready").code == "etcd_not_ready"
    assert node.run("count_keys").code == "node_etcd_not_running"


def test_key_counts_match_the_snapshot_reader(node: RestoreNode, kubeadm_etcd: tuple[RealEtcd, Any]) -> None:
    etcd, summary = kubeadm_etcd
    report = KeyCounts.model_validate(
        node.run_ok("count_keys", endpoint=etcd.client_url, at=str(summary.head.revision))
    )
    assert report.resources == {name: entry.count for name, entry in summary.resources.items()}
    assert (report.keys, report.other) == (summary.live_keys, summary.other_keys)
    assert report.revision == summary.head.revision


UNUSUAL_KEYS = {
    "/registry/services/specs/default/web": "services/specs",
    "/registry/services": "services",
    "/registry/services/": "services",
    "/registry/ranges/serviceips": "ranges/serviceips",
    "/registry/monitoring.coreos.com/rules/a/b": "monitoring.coreos.com/rules",
    "/registry/a.b": "a.b",
    "/kubernetes.io/pods/x/y": "pods",
    "/openshift.io/oauth/clients/x": "oauth/clients",
    "/registry/health": "health",
    '/registry/quo"ted\\/x': 'quo"ted\\',
    "/registry/": "",
    "/registry//x": "",
    "/other/pods/x": "",
    "compact_rev_key": "",
}


def test_unusual_keys_and_hundreds_of_resources_are_counted(node: RestoreNode, tmp_path: Path) -> None:
    """The resource names exceed the transport's line limit, so the report is compressed."""
    expected: dict[str, int] = {}
    with running_etcd(tmp_path / "many") as etcd:
        many = {f"/registry/group-{number}.example.com/kind-{number}/x": "" for number in range(600)}
        for key in (*UNUSUAL_KEYS, *many):
            etcd.put(key, b"x")
        for name in (*UNUSUAL_KEYS.values(), *(f"group-{number}.example.com/kind-{number}" for number in range(600))):
            if name:
                expected[name] = expected.get(name, 0) + 1
        result = node.run("count_keys", endpoint=etcd.client_url)
        snapshot = inspect_file(etcd.snapshot(tmp_path / "many.db"))
    assert result.exit_code == 0, result
    assert "packed" in result.report
    assert len(str(result.report)) < 20_000
    report = KeyCounts.model_validate(result.report)
    assert report.resources == expected == {name: entry.count for name, entry in snapshot.resources.items()}
    assert (report.keys, report.other) == (snapshot.live_keys, snapshot.other_keys)


def test_truncated_key_listing_fails_instead_of_reporting_counts(
    dash: RestoreNode, kubeadm_etcd: tuple[RealEtcd, Any]
) -> None:
    crictl = f"""case "$*" in "ps --name "*) echo 0123 ;;
*keys-only\\ --rev*) case "$*" in *limit*) ;; *) echo /registry/pods/a/b; echo; exit 1 ;; esac ;;
"exec 0123 "*) shift 3; exec {ETCDCTL} "$@" ;; esac"""
    dash.stubs = {"crictl": crictl, "ctr": "exit 1"}
    assert dash.run("count_keys", endpoint=kubeadm_etcd[0].client_url).code == "etcd_not_ready"


def test_compacted_or_future_revision_falls_back_to_the_current_one(node: RestoreNode, tmp_path: Path) -> None:
    """Both cases occur after a restore.

    --bump-revision with --mark-compacted compacts the backup's revision. The revision lies in the future if a
    compaction had removed the last record.
    """
    with running_etcd(tmp_path / "compacted") as etcd:
        for number in range(5):
            etcd.put(f"/registry/pods/a/{number}", b"x")
        etcd.etcdctl("compact", "5")
        for at in ("3", "7"):
            report = node.run_ok("etcd_ready", endpoint=etcd.client_url, at=at, limit_s="20")
            assert (report["hash"], report["at"], report["revision"]) == (etcd.hash_kv().hash, 0, 6)
            counted = node.run_ok("count_keys", endpoint=etcd.client_url, at=at)
            assert (counted["revision"], counted["resources"]) == (6, {"pods": 5})


def test_hash_is_reported_with_the_revision_that_it_covers(node: RestoreNode, tmp_path: Path) -> None:
    """A client writes between the status request and the hash request."""
    with running_etcd(tmp_path / "busy") as etcd:
        etcd.put("/registry/pods/a/b", b"x")
        put = f"{ETCDCTL} --endpoints {etcd.client_url} put /registry/pods/a/c x >/dev/null"
        node.stubs = {
            "etcdctl": f'{ETCDCTL} "$@"; said=$?; case "$*" in *"endpoint status"*) {put} ;; esac; exit $said'
        }
        report = node.run_ok("etcd_ready", endpoint=etcd.client_url, how="host")
        assert (report["revision"], report["at"], report["hash"]) == (3, 0, etcd.hash_kv().hash)


def test_etcdctl_output_format_from_the_environment_is_ignored(
    node: RestoreNode, kubeadm_etcd: tuple[RealEtcd, Any]
) -> None:
    node.stubs = {"etcdctl": f'exec {ETCDCTL} "$@"'}
    program = node.program("etcd_ready", endpoint=kubeadm_etcd[0].client_url, how="host")
    program.environment = {"ETCDCTL_WRITE_OUT": "table"}
    assert program.run().report["voters"] == 1


def test_members_are_compared_at_a_common_revision(etcd_cluster: LocalEtcd, dash: RestoreNode) -> None:
    report = dash.run_ok("etcd_ready", **etcd_access(etcd_cluster), voters="3", asked="3", limit_s="20")
    assert (report["at"], report["alike"]) == (0, 3)
    result = dash.run("etcd_ready", **etcd_access(etcd_cluster), voters="3", asked="4")
    assert result.code == "etcd_not_ready"
    assert "3 of 4 members" in result.report["message"]


def test_member_with_different_data_is_reported(etcd_cluster: LocalEtcd, dash: RestoreNode) -> None:
    change_hash = 'sed \'s/"hash":[0-9]*/"hash":7/\''
    dash.stubs = {
        "etcdctl": f'case "$*" in *hashkv*--cluster*) {ETCDCTL} "$@" | {change_hash} ;; *) exec {ETCDCTL} "$@" ;; esac'
    }
    result = dash.run("etcd_ready", **etcd_access(etcd_cluster), how="host", voters="3", asked="3")
    assert result.code == "hash_differs"


@pytest.fixture(scope="module")
def etcd_cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[LocalEtcd]:
    with LocalEtcd.start(tmp_path_factory.mktemp("three"), members=3) as cluster:
        yield cluster


def etcd_access(cluster: LocalEtcd, index: int = 0) -> dict[str, str]:
    """Return the values that connect to a member with that member's own certificate."""
    folder = cluster.members[index].folder
    files = {"ca": "ca.crt", "cert": "member.crt", "key_file": "member.key"}
    return {"endpoint": cluster.endpoints[index]} | {name: str(folder / file) for name, file in files.items()}


def member_list(cluster: LocalEtcd) -> list[list[str]]:
    return [line.split(", ") for line in cluster.etcdctl("member", "list").splitlines()]


def member_id_of(cluster: LocalEtcd, name: str) -> str:
    return next(entry[0] for entry in member_list(cluster) if entry[2] == name)


@pytest.mark.parametrize("shell", SHELLS)
def test_lost_member_is_replaced_through_a_learner_with_idempotent_steps(
    etcd_cluster: LocalEtcd, tmp_path: Path, shell: Any
) -> None:
    node = RestoreNode(tmp_path / "node", shell)
    lost = etcd_cluster.members[-1]
    lost.stop()
    connection = etcd_access(etcd_cluster)
    lost_member = {"name": lost.name, "member_id": member_id_of(etcd_cluster, lost.name)}
    assert node.run("add_learner", **connection, name=lost.name, peer_urls=lost.peer_url).code == "member_differs"
    assert node.run_ok("remove_member", **connection, **lost_member, limit_s="20") == {"removed": True}
    assert node.run_ok("remove_member", **connection, **lost_member, limit_s="20") == {"removed": False}

    new = LocalMember(f"new-{shell}", etcd_cluster.folder / f"new-{shell}", free_port(), free_port())
    new.write_certificates(etcd_cluster.authority)
    joining = {"name": new.name, "peer_urls": new.peer_url}
    added = node.run_ok("add_learner", **connection, **joining)
    assert node.run_ok("add_learner", **connection, **joining) == added
    assert node.run("promote", **connection, name=new.name).code == "learner_not_promoted"

    etcd_cluster.members[-1] = new
    new.start(etcd_cluster._initial_cluster(), etcd_cluster.token, state="existing")
    assert node.run_ok("promote", **connection, name=new.name, limit_s="30") == {"promoted": True}
    assert node.run_ok("promote", **connection, name=new.name) == {"promoted": True}
    report = node.run_ok("etcd_ready", **connection, voters="3", limit_s="30")
    assert (report["voters"], report["learners"]) == (3, 0)
    assert node.run_ok("add_learner", **connection, **joining) == added
    assert node.run("add_learner", **connection, **joining | {"name": "somebody"}).code == "member_differs"
    assert added["member_id"] == member_id_of(etcd_cluster, new.name)


def test_membership_changes_that_would_lose_quorum_are_refused(tmp_path: Path, dash: RestoreNode) -> None:
    """This test starts its own cluster, so that no other test must wait for the paused members to recover."""
    calls = tmp_path / "calls"
    etcdctl = f'echo "$*" >>{calls}; exec {ETCDCTL} "$@"'
    with LocalEtcd.start(tmp_path / "three", members=3) as cluster:
        connection = etcd_access(cluster) | {"how": "host"}
        _, second, third = (
            {"name": entry.name, "member_id": member_id_of(cluster, entry.name)} for entry in cluster.members
        )
        cluster.pause_member(2)
        majority = f"--endpoints={','.join(cluster.endpoints[:2])}"
        wait_for(lambda: is_healthy(cluster, majority), "the other two members to elect a leader")
        dash.stubs = {"etcdctl": etcdctl}
        result = dash.run("remove_member", **connection, **second)
        assert result.code == "quorum_would_be_lost"
        assert mentions(result.report["message"], "1 of 2 voters", "2", "needed")
        cluster.pause_member(1)
        dash.stubs = {"etcdctl": f"{etcdctl} --command-timeout 1s"}
        for script, values in (
            ("add_learner", {"name": "n9", "peer_urls": "https://127.0.0.1:9"}),
            ("remove_member", third),
            ("promote", {"name": "n9"}),
        ):
            assert dash.run(script, **connection, **values).code == "quorum_would_be_lost"
    assert set(re.findall(r" member (\w+)", calls.read_text())) == {"list"}


def is_healthy(cluster: LocalEtcd, endpoints: str) -> bool:
    try:
        cluster.etcdctl("endpoint", "health", endpoints)
    except PermanentError:
        return False
    return True


@pytest.mark.parametrize("alarmed", ["the removed member", "nobody", "another member"])
def test_a_removal_clears_a_corrupt_alarm_unless_it_names_another_member(
    tmp_path: Path, dash: RestoreNode, alarmed: str
) -> None:
    with LocalEtcd.start(tmp_path / "three", members=3) as cluster:
        _, other, removed = (member_id_of(cluster, entry.name) for entry in cluster.members)
        member_id = int({"the removed member": removed, "nobody": "0", "another member": other}[alarmed], 16)
        access = etcd_access(cluster)
        alarm = json.dumps({"action": "ACTIVATE", "alarm": "CORRUPT", "memberID": str(member_id)})
        tls = ("--cacert", access["ca"], "--cert", access["cert"], "--key", access["key_file"])
        url = f"{access['endpoint']}/v3/maintenance/alarm"
        subprocess.run(["curl", "-fsS", "--noproxy", "*", *tls, url, "-d", alarm], check=True, capture_output=True)

        values = {"name": cluster.members[2].name, "member_id": removed, "limit_s": "20"}
        assert dash.run_ok("remove_member", **access, **values) == {"removed": True}

        remaining = cluster.etcdctl("alarm", "list", f"--endpoints={access['endpoint']}")
        assert ("CORRUPT" in remaining) == (alarmed == "another member")


def test_member_with_a_different_name_is_not_removed(etcd_cluster: LocalEtcd, dash: RestoreNode) -> None:
    values = {"name": "somebody", "member_id": member_id_of(etcd_cluster, etcd_cluster.members[2].name)}
    assert dash.run("remove_member", **etcd_access(etcd_cluster), **values).code == "member_differs"


def test_learner_is_not_promoted_without_quorum(tmp_path: Path, dash: RestoreNode) -> None:
    """One of the two voters is down, so the promotion is refused although two of three would be a quorum."""
    with LocalEtcd.start(tmp_path / "two", members=2) as cluster:
        learner = cluster.members[cluster.add_learner()]
        cluster.stop_member(1)
        assert dash.run("promote", **etcd_access(cluster), name=learner.name).code == "quorum_would_be_lost"


def test_failed_member_list_is_retried(etcd_cluster: LocalEtcd, dash: RestoreNode) -> None:
    count = 'echo >>"${0%/*}/lists"; [ "$(wc -l <"${0%/*}/lists")" -ne 2 ] || exit 1'
    dash.stubs = {"etcdctl": f'case "$*" in *"member list") {count} ;; esac; exec {ETCDCTL} "$@"'}
    result = dash.run("promote", **etcd_access(etcd_cluster), how="host", name="nobody", limit_s="3")
    assert (result.code, "no started member" in result.report["message"]) == ("learner_not_promoted", True)


def test_member_change_rejected_by_etcd_is_reported(etcd_cluster: LocalEtcd, dash: RestoreNode) -> None:
    result = dash.run("add_learner", **etcd_access(etcd_cluster), name="n9", peer_urls="no url")
    assert result.code == "member_change_failed"


MANIFEST = """apiVersion: v1
spec:
  containers:
  - command:
    - etcd
    - --initial-advertise-peer-urls=https://10.0.0.3:2380
{more}    - --name=n3
"""


@pytest.mark.parametrize(
    "extra_flags",
    [
        "    - --initial-cluster=n3=https://10.0.0.3:2380\n",
        "    - --initial-cluster=x\n    - --initial-cluster-state=new\n",
        "",
    ],
)
def test_join_flags_are_added_to_the_moved_manifest(node: RestoreNode, extra_flags: str) -> None:
    node.aside.mkdir()
    file = node.aside / "etcd.yaml"
    file.write_text(MANIFEST.format(more=extra_flags))
    file.chmod(0o600)
    urls = "n1=https://10.0.0.1:2380,n3=https://10.0.0.3:2380"
    joined = f"    - --initial-cluster={urls}\n    - --initial-cluster-state=existing\n"
    for changed in (True, False):
        assert node.run_ok("join_files", initial_cluster=urls) == {"changed": changed}
    text = file.read_text()
    assert text == MANIFEST.replace("    - --initial-adv", f"{joined}    - --initial-adv").format(more="")
    assert (node.keep / "etcd.yaml").read_text() == MANIFEST.format(more=extra_flags)
    assert file.stat().st_mode & 0o777 == 0o600
    assert sorted(path.name for path in node.aside.iterdir()) == ["etcd.yaml"]
    assert [path.name for path in node.keep.iterdir()] == ["etcd.yaml"]


def test_temporary_manifest_is_written_in_the_target_directory(node: RestoreNode) -> None:
    """A file's SELinux label depends on where it is created. `start_pods` removes a leftover temporary file."""
    node.aside.mkdir()
    (node.aside / "etcd.yaml").write_text(MANIFEST.format(more=""))
    node.stubs = {"mv": "exit 1"}
    assert node.run("join_files").code == "restore_disk_full"
    assert sorted(path.name for path in node.aside.iterdir()) == [".holdfast.new", "etcd.yaml"]
    node.stubs = {}
    (node.manifests / "etcd.yaml").unlink()
    node.run_ok("start_pods", pods=f"etcd {node.manifests}/etcd.yaml")
    assert not node.aside.exists()


def test_missing_or_unparsable_manifest_is_reported(dash: RestoreNode) -> None:
    assert dash.run("join_files").code == "restore_manifest_missing"
    dash.aside.mkdir()
    (dash.aside / "etcd.yaml").write_text('{"command": ["sh", "-c", "etcd --initial-advertise-peer-urls=$URL"]}')
    assert dash.run("join_files").code == "restore_manifest_unreadable"
