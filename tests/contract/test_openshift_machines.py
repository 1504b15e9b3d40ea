"""The simulated OpenShift control-plane hosts behave as the vendor's scripts are known to.

There is one host per generation. Product code depends on what the scripts print and on when they fail.
"""

import re
import subprocess
import tarfile
from collections.abc import Iterator

import pytest

from builders.openshift_node import GENERATIONS, RELEASES, OpenShiftCluster, OpenShiftNode, openshift_cluster
from builders.waiting import wait_for
from doubles.oc.client import Api
from doubles.oc.failures import UnreachableError
from doubles.openshift.layout import MANIFESTS, SCRIPTS
from doubles.openshift.operator_support import FailoverApi, Knobs, set_operator
from doubles.openshift.pods import DATA, RESOURCES
from holdfast.errors import HoldfastError, PermanentError
from holdfast.models.openshift import Generation
from holdfast.runtime.workstation.etcd_binaries import etcd_version

pytestmark = pytest.mark.exhaustive
SUCCESS = "snapshot db and kube resources are successfully saved to"
KEY = b"/kubernetes.io/configmaps/default/"
SUPPORTS_FORCE = ("4.6", "4.9", "4.11", "4.18")
OLD_DATA = "/var/lib/etcd-backup"
# The generations whose cluster-restore.sh the scenarios run.
RESTORED = ("4.4", "4.18")
restored_only = pytest.mark.parametrize("generation", RESTORED, indirect=True)


@pytest.fixture(scope="module", params=GENERATIONS)
def generation(request: pytest.FixtureRequest) -> Generation:
    return request.param  # type: ignore[no-any-return]


@pytest.fixture(scope="module")
def cluster(generation: Generation, tmp_path_factory: pytest.TempPathFactory) -> Iterator[OpenShiftCluster]:
    with openshift_cluster(tmp_path_factory.mktemp("openshift"), RELEASES[generation], 1, api=False) as started:
        yield started


@pytest.fixture
def host(cluster: OpenShiftCluster) -> OpenShiftNode:
    return cluster.nodes[0]


def run_on(host: OpenShiftNode, *argv: str, timeout_s: float = 30) -> tuple[int, str]:
    """Run a command on the host, and return its exit code and combined output."""
    completed = subprocess.run(
        [*host.enter(), *argv], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, timeout=timeout_s, check=False
    )
    return completed.returncode, completed.stdout.decode()


def backup(host: OpenShiftNode, generation: Generation, folder: str) -> tuple[int, str]:
    """Run cluster-backup.sh, with --force where it is supported, because no operators run here."""
    force = ["--force"] if generation in SUPPORTS_FORCE else []
    return run_on(host, "/usr/local/bin/cluster-backup.sh", *force, folder)


def count_keys(cluster: OpenShiftCluster, name: str) -> int:
    """Count the keys with this prefix, or return -1 while the first host's member is unreachable."""
    try:
        return cluster.client().key_count(cluster.endpoints[0], KEY.decode() + name)
    except HoldfastError:
        return -1


def containers(host: OpenShiftNode, namespace: str) -> set[str]:
    label = f"io.kubernetes.pod.namespace={namespace}"
    return {line.split()[6] for line in host.run("crictl", "ps", "--label", label).splitlines()[1:]}


def test_etcd_pod_has_the_containers_of_its_generation(host: OpenShiftNode, generation: Generation) -> None:
    extra = {"4.11": {"etcd-readyz"}, "4.18": {"etcd-readyz", "etcd-rev", "etcd-backup-server"}}
    host.wait_until_running("etcd")
    assert containers(host, "openshift-etcd") == {"etcdctl", "etcd", "etcd-metrics"} | extra.get(generation, set())
    (container_id,) = host.run("crictl", "ps", "--label", "io.kubernetes.container.name=etcd", "-q").split()
    assert host.run("crictl", "ps", "--name", "^etcd$", "-q").split() == [container_id]
    assert len(host.run("crictl", "ps", "--name", "etcd", "-q").split()) > 1
    assert "kube-apiserver-cert-syncer" in containers(host, "openshift-kube-apiserver")


def test_etcd_container_gets_its_certificates_from_the_environment(host: OpenShiftNode) -> None:
    (container_id,) = host.run("crictl", "ps", "--name", "^etcd$", "-q").split()
    endpoint = f"ETCDCTL_ENDPOINTS={host.host.client_url}"
    assert f'"version":"{etcd_version()}"' in host.run(
        "crictl", "exec", container_id, "env", endpoint, "etcdctl", "endpoint", "status", "-w", "json"
    )
    with pytest.raises(PermanentError, match="exit code"):
        host.run("crictl", "exec", container_id, "etcdctl", "--cacert", "/x", "endpoint", "status")


def test_backup_writes_one_pair_and_ends_with_the_success_message(host: OpenShiftNode, generation: Generation) -> None:
    code, output = backup(host, generation, "/home/core/assets/backup")
    assert code == 0, output
    assert output.strip().endswith(f"{SUCCESS} /home/core/assets/backup")
    assert "Snapshot saved at /home/core/assets/backup/snapshot_" in output
    assert f"found latest {'etcd-pod' if generation == '4.4' else 'etcd'}: {RESOURCES}/etcd-pod-3" in output
    assert ("Certificate" in output) == (generation in ("4.9", "4.11", "4.18"))
    assert ('"totalKey":' in output) == (generation != "4.4")
    dirty = "__POSSIBLY_DIRTY__" if generation in SUPPORTS_FORCE else ""
    names = sorted(path.name for path in host.path("/home/core/assets/backup").iterdir())
    stamps = {re.sub(r"^(snapshot|static_kuberesources)_|(\.db|\.tar\.gz)$", "", name) for name in names}
    assert len(names) == 2
    (stamp,) = stamps
    assert re.fullmatch(rf"\d{{4}}-\d\d-\d\d_\d{{6}}{dirty}", stamp)
    bundle = host.path(f"/home/core/assets/backup/static_kuberesources_{stamp}.tar.gz")
    assert bundle.stat().st_mode & 0o777 == 0o600
    with tarfile.open(bundle) as tar:
        pods = [name for name in tar.getnames() if name.endswith("-pod.yaml")]
    assert sorted(pods) == [
        f"static-pod-resources/{component}-pod-3/{component}-pod.yaml"
        for component in ("etcd", "kube-apiserver", "kube-controller-manager", "kube-scheduler")
    ]
    host.run("rm", "-r", "/home/core/assets/backup")


def test_script_text_shows_whether_force_is_supported(host: OpenShiftNode, generation: Generation) -> None:
    code, _ = run_on(host, "grep", "-q", "--", "--force", "/usr/local/bin/cluster-backup.sh")
    assert (code == 0) == (generation in SUPPORTS_FORCE)
    assert host.path("/usr/local/bin/disable-etcd.sh").exists() == (generation == "4.18")
    assert host.path("/usr/local/bin/quorum-restore.sh").exists() == (generation == "4.18")


def test_unforced_backup_without_an_api_server_is_refused_since_4_6(
    host: OpenShiftNode, generation: Generation
) -> None:
    host.crash("kube-apiserver")
    host.run(
        "sh", "-c", "kill $(crictl inspect $(crictl ps --name '^kube-apiserver$' -q) | sed 's/.*\"pid\": //; s/}.*//')"
    )
    wait_for(lambda: not host.runs("kube-apiserver"), "the API server to stop")
    code, output = run_on(host, "/usr/local/bin/cluster-backup.sh", "/home/core/assets/refused")
    host.crash("kube-apiserver", on=False)
    host.wait_until_running("kube-apiserver")
    if generation == "4.4":
        assert (code, SUCCESS in output) == (0, True)
    else:
        assert code == 1
        assert "Could not find the status of the kube-apiserver. Check if the API server is running." in output
        assert host.path("/home/core/assets/refused").exists()
    host.run("rm", "-r", "/home/core/assets/refused")


def test_backup_is_refused_while_an_operator_progresses_since_4_6(
    host: OpenShiftNode, cluster: OpenShiftCluster, generation: Generation
) -> None:
    api = wait_for(lambda: reachable_api(cluster), "the API server")
    set_operator(api, "kube-scheduler", Knobs(), progressing="1 nodes are at revision 4")
    code, output = run_on(host, "/usr/local/bin/cluster-backup.sh", "/home/core/assets/progressing")
    set_operator(api, "kube-scheduler", Knobs())
    refusal = "Currently the kube-scheduler operator is progressing. A reliable backup requires that a rollout is not"
    assert (code == 0) == (generation == "4.4")
    assert (refusal in output) == (generation != "4.4")
    assert run_on(host, "/usr/local/bin/cluster-backup.sh", "/home/core/assets/progressing")[0] == 0
    host.run("rm", "-r", "/home/core/assets/progressing")


def reachable_api(cluster: OpenShiftCluster) -> Api | None:
    try:
        return FailoverApi(cluster).ready_client()
    except UnreachableError:
        return None


def test_a_backup_needs_root_and_a_control_plane_host(host: OpenShiftNode, generation: Generation) -> None:
    output = run_on(host, "setpriv", "--reuid", "1000", "bash", "/usr/local/bin/cluster-backup.sh", "/tmp/x")[1]
    assert "This script must be run as root" in output or "Permission denied" in output
    env = host.path(f"{SCRIPTS}/etcd.env")
    env.rename(env.with_suffix(".away"))
    code, output = backup(host, generation, "/home/core/assets/refused")
    env.with_suffix(".away").rename(env)
    assert (code, "required dependencies not found" in output) == (1, True)


def test_backup_needs_the_manifest_of_every_pod_since_4_6(host: OpenShiftNode, generation: Generation) -> None:
    host.run("mv", f"{MANIFESTS}/kube-scheduler-pod.yaml", "/root/")
    code, output = backup(host, generation, "/home/core/assets/refused")
    host.run("mv", "/root/kube-scheduler-pod.yaml", f"{MANIFESTS}/")
    missing = "error finding manifests for the kube-scheduler pod. please check if it is running."
    assert (code == 0) == (generation == "4.4")
    assert (missing in output) == (generation != "4.4")
    host.run("rm", "-r", "/home/core/assets/refused")


def test_cached_etcdctl_of_an_older_release_is_reused_up_to_4_10(host: OpenShiftNode, generation: Generation) -> None:
    old = f"{RESOURCES}/bin/etcdctl"
    host.write(old, "#!/bin/sh\necho 'Error: an old one'\nexit 3\n", mode=0o755)
    code, output = backup(host, generation, "/home/core/assets/stale")
    stale = generation == "4.9"
    assert ("Error: an old one" in output) == stale
    assert (code == 0) == (not stale)
    if stale:
        assert list(host.path("/home/core/assets/stale").iterdir()) == []
    host.run("rm", "-rf", "/home/core/assets/stale", old)


def test_backup_fails_if_the_etcd_image_cannot_be_pulled(host: OpenShiftNode, generation: Generation) -> None:
    host.run("rm", "-rf", f"{RESOURCES}/bin")
    host.break_registry("proxy")
    code, output = backup(host, generation, "/home/core/assets/none")
    assert code == 1
    assert (
        output.index("Error: initializing source")
        < output.index("Error: no container")
        < output.index("cp: cannot stat")
    )
    assert list(host.path("/home/core/assets/none").iterdir()) == []
    host.run("rm", "-r", "/home/core/assets/none")
    force = ["--force"] if generation in SUPPORTS_FORCE else []
    proxied = run_on(
        host,
        "env",
        "HTTPS_PROXY=http://proxy:3128",
        "/usr/local/bin/cluster-backup.sh",
        *force,
        "/home/core/assets/proxied",
    )
    host.break_registry("")
    assert proxied[0] == 0
    host.run("rm", "-r", "/home/core/assets/proxied")


@restored_only
def test_restore_reverts_the_data_and_keeps_the_old_data_until_the_next_restore(
    host: OpenShiftNode, cluster: OpenShiftCluster, generation: Generation
) -> None:
    cluster.writer().put(KEY + b"kept", b"x")
    assert backup(host, generation, "/home/core/backup")[0] == 0
    old = (host.path(DATA) / "member").stat().st_ino
    for attempt in range(2):
        cluster.writer().put(KEY + b"since", b"x")
        code, output = run_on(host, "/usr/local/bin/cluster-restore.sh", "/home/core/backup", timeout_s=60)
        assert code == 0, output
        assert output.index("...stopping etcd-pod.yaml") < output.index("Waiting for container etcd to stop")
        assert f"Moving etcd data-dir {DATA}/member to {OLD_DATA}" in output
        assert ("removing previous backup" in output) == (attempt == 1)
        assert "starting restore-etcd static pod" in output
        assert ("starting kube-apiserver-pod.yaml" in output) == (generation != "4.18")
        wait_for(lambda: count_keys(cluster, "since") == 0, "a restored etcd")
        assert count_keys(cluster, "kept") == 1
        (member,) = cluster.client().facts().members
        assert member.peer_urls == (host.host.peer_url,)
        assert containers(host, "openshift-etcd") == {"etcd"} | ({"etcd-readyz"} if generation == "4.18" else set())
        assert not host.path(f"{OLD_DATA}/snapshot.db").exists()
        assert (host.path(f"{OLD_DATA}/member").stat().st_ino == old) == (attempt == 0)
    cluster.install(host, "etcd", 4)
    host.wait_until_running("etcdctl")
    cluster.wait_until_healthy()
    host.run("rm", "-r", "/home/core/backup")


@restored_only
def test_restore_picks_the_last_snapshot_and_archive_by_name_even_if_they_do_not_match(
    host: OpenShiftNode, cluster: OpenShiftCluster, generation: Generation
) -> None:
    assert backup(host, generation, "/home/core/two")[0] == 0
    host.run("sh", "-c", "cp /home/core/two/snapshot_*.db /home/core/two/snapshot_2999-01-01_000000.db")
    host.run(
        "sh", "-c", "cp /home/core/two/static*.tar.gz /home/core/two/static_kuberesources_2000-01-01_000000.tar.gz"
    )
    host.run("sh", "-c", "echo damaged >/home/core/two/snapshot_2999-01-01_000000.db")
    code, output = run_on(host, "/usr/local/bin/cluster-restore.sh", "/home/core/two", timeout_s=60)
    if generation == "4.4":  # this release moves the data without checking the snapshot first
        assert code == 0, output
        assert not (host.path(DATA) / "member").exists()
        host.run("sh", "-c", f"rm -f {OLD_DATA}/snapshot.db; mv {MANIFESTS}/etcd-pod.yaml /root/")
        wait_for(lambda: not host.runs("etcd"), "the etcd pod to stop")
        host.run("sh", "-c", f"rm -rf {DATA}/member && mv {OLD_DATA}/member {DATA}/")
        cluster.install(host, "etcd", 5)
    else:
        assert (code, "Backup integrity verification failed" in output) == (1, True)
    cluster.wait_until_healthy()
    host.run("rm", "-r", "/home/core/two")


@restored_only
def test_restore_waits_indefinitely_for_a_running_container(host: OpenShiftNode, generation: Generation) -> None:
    assert backup(host, generation, "/home/core/held")[0] == 0
    host.hold("etcd-metrics")
    code, output = run_on(host, "timeout", "3", "/usr/local/bin/cluster-restore.sh", "/home/core/held")
    assert code == 124
    assert output.rstrip(".").endswith("Waiting for container etcd-metrics to stop\n")
    host.hold("etcd-metrics", on=False)
    host.run("sh", "-c", f"mv /home/core/assets/manifests-stopped/*.yaml {MANIFESTS}/; rm -r /home/core/held")
    host.wait_until_running("etcd")


@restored_only
def test_stray_file_leaves_a_4_18_host_half_restored(
    host: OpenShiftNode, cluster: OpenShiftCluster, generation: Generation
) -> None:
    cluster.wait_until_healthy()
    assert backup(host, generation, "/home/core/stray")[0] == 0
    host.write(f"{DATA}/old-snapshot.db", "x")
    code, output = run_on(host, "/usr/local/bin/cluster-restore.sh", "/home/core/stray", timeout_s=60)
    host.run("rm", f"{DATA}/old-snapshot.db")
    if generation == "4.18":
        assert (code, "is not empty, please review and remove all files in it" in output) == (1, True)
        assert not host.path(f"{MANIFESTS}/etcd-pod.yaml").exists()
        assert host.path(f"{OLD_DATA}/member").exists()
        host.run(
            "sh",
            "-c",
            f"mv {OLD_DATA}/member {DATA}/ && mv /home/core/assets/manifests-stopped/etcd-pod.yaml {MANIFESTS}/",
        )
    else:
        # The script succeeds, but the restore pod fails until the stray file is removed.
        assert code == 0
    cluster.wait_until_healthy()
