"""openshift_backup.sh and openshift_bundle.sh, run against a fake cluster-backup.sh.

The vendor's script writes a pair of files: a snapshot and an archive of static resources. Either the pair is uploaded
intact, or no files are left on the host.
"""

import hashlib
import os
import signal
import subprocess
from pathlib import Path
from typing import Any

import pytest

from builders.messages import mentions
from builders.node_snapshot import PendingUpload
from builders.real_etcd import RealEtcd
from builders.shell import ScriptResult, Shell
from builders.vendor_backup import COMPONENTS, ENCRYPTION, OC, STAMP, VendorHost, static_resources
from builders.waiting import wait_for
from holdfast.formats.node_output.certificates import read_certificates
from holdfast.models.node import BundleReport, SnapshotReport

SHELLS: tuple[Shell, ...] = ("dash", "busybox", "bash")


@pytest.fixture
def upload(client: Any, bucket: str) -> PendingUpload:
    return PendingUpload(client, bucket)


@pytest.fixture
def host(tmp_path: Path, etcd: RealEtcd) -> VendorHost:
    return VendorHost(tmp_path, etcd)


def leftover_files(host: VendorHost, step: str = "step.1") -> set[str]:
    return {path.name for path in (host.steps / step).iterdir()} - {"script", "progress", "saying", "leftovers"}


def step_processes(host: VendorHost) -> list[str]:
    """Return the process ids of the first step's vendor script and its children."""
    marker = f"HOLDFAST_STEP={host.steps / 'step.1'}".encode()
    pids = []
    for path in Path("/proc").glob("[0-9]*/environ"):
        try:
            if marker in path.read_bytes().split(b"\0"):
                pids.append(path.parent.name)
        except OSError:
            continue
    return pids


def run_failing_backup(host: VendorHost, upload: PendingUpload, **values: str) -> ScriptResult:
    """Run the backup and assert that it fails without leaving files or processes."""
    result = host.backup(upload, **values).run()
    assert result.exit_code == 1, result
    assert leftover_files(host) == set()
    assert step_processes(host) == []
    return result


@pytest.mark.parametrize("shell", SHELLS)
def test_snapshot_and_archive_are_uploaded_unchanged(
    tmp_path: Path, etcd: RealEtcd, upload: PendingUpload, shell: Shell
) -> None:
    host = VendorHost(tmp_path, etcd, shell, archive=static_resources(encryption=ENCRYPTION))
    result = host.backup(upload).run()
    assert result.exit_code == 0, result
    report = SnapshotReport.model_validate(result.report)
    assert not report.possibly_dirty
    assert report.warnings == ()
    raw = subprocess.run(["zstd", "-dc"], input=upload.complete(), capture_output=True, check=True, timeout=60).stdout
    assert hashlib.sha256(raw[:-32]).hexdigest() == raw[-32:].hex() == report.sha256
    assert leftover_files(host) == {"kept"}
    assert {path.name for path in (host.steps / "step.1" / "kept").iterdir()} == {
        "database",
        f"static_kuberesources_{STAMP}.tar.gz",
    }

    bundle_result = host.bundle(upload, "step.1", report.sha256).run()
    assert bundle_result.exit_code == 0, bundle_result
    bundle = BundleReport.model_validate(bundle_result.report)
    stored = upload.client.get_object(Bucket=upload.bucket, Key="bundle")["Body"].read()
    assert stored == host.archive
    assert (bundle.compression, bundle.size) == ("gzip", len(stored))
    assert bundle.object_sha256 == hashlib.sha256(stored).hexdigest()
    assert bundle.files == 3 * len(COMPONENTS) + 1
    assert bundle.encryption_keys == ("aescbc:7",)
    public = upload.client.get_object(Bucket=upload.bucket, Key="certificates")["Body"].read().decode()
    assert "PRIVATE" not in public
    paths = {certificate.path for certificate in read_certificates(public)}
    assert paths == {
        f"/etc/kubernetes/static-pod-resources/{name}-pod-6/secrets/serving/tls.crt" for name in COMPONENTS
    }
    assert leftover_files(host, "step.2") == set()
    assert leftover_files(host) == set(), "the local copy should be removed after the upload"
    assert host.bundle(upload, "step.1", report.sha256, step="step.3").run().code == "openshift_pair_lost"


def test_backup_uses_the_etcdctl_container_if_pacemaker_runs_etcd(host: VendorHost, upload: PendingUpload) -> None:
    host.container = "etcdctl"
    result = host.backup(upload).run()
    assert result.exit_code == 0, result


def test_forced_backup_is_marked_as_possibly_dirty(host: VendorHost, upload: PendingUpload) -> None:
    result = host.backup(upload, force="1").run()
    assert result.exit_code == 0, result
    assert SnapshotReport.model_validate(result.report).possibly_dirty
    assert (host.steps / "step.1" / "kept" / f"static_kuberesources_{STAMP}__POSSIBLY_DIRTY__.tar.gz").is_file()


def test_force_flag_is_omitted_if_the_script_does_not_support_it(host: VendorHost, upload: PendingUpload) -> None:
    host.supports_force = False
    result = host.backup(upload, force="1").run()
    assert result.exit_code == 0, result
    assert not SnapshotReport.model_validate(result.report).possibly_dirty


PROGRESSING = (
    "Currently the kube-apiserver operator is progressing. A reliable backup requires that a rollout is not in "
    "progress.  Aborting!"
)
UNKNOWN = (
    "Could not find the status of the etcd. Check if the API server is running. Pass the --force flag to skip checks."
)
NO_PODS = "error finding static-pod-resources for the kube-scheduler pod. please check if it is running."
WRONG_NODE = (
    "required dependencies not found, please ensure this script is run on a node with a functional etcd static pod"
)
FAILURE_LINES = [
    (PROGRESSING, "openshift_progressing"),
    (UNKNOWN, "openshift_operators_unknown"),
    ("error finding manifests for the etcd pod. please check if it is running.", "openshift_not_control_plane"),
    (NO_PODS, "openshift_not_control_plane"),
    (WRONG_NODE, "openshift_no_etcd_pod"),
    ("error finding static-pod-resource etcd", "openshift_not_control_plane"),
    ("Could neither pull etcdctl nor find it locally in cache. Aborting!", "openshift_no_etcdctl"),
    ("Backup integrity verification failed. Backup appears corrupted. Aborting!", "openshift_snapshot_corrupt"),
    ("This script must be run as root", "node_not_root"),
    ("tar: /etc/kubernetes: Cannot open: Permission denied", "openshift_backup_failed"),
    ("Error: write snapshot: no space left on device", "node_disk_full"),
]


@pytest.mark.parametrize(
    ("line", "code"), FAILURE_LINES, ids=[f"{code}-{number}" for number, (_, code) in enumerate(FAILURE_LINES)]
)
def test_each_script_failure_has_a_code_and_leaves_no_files(
    host: VendorHost, upload: PendingUpload, line: str, code: str
) -> None:
    """The script's traps miss a plain `exit 1`, so it leaves its archive for the step to remove."""
    host.middle = f'echo "{line}"; exit 1'
    result = run_failing_backup(host, upload)
    assert result.code == code
    assert line.partition("  ")[0] in result.report["message"]


def test_failed_image_pull_is_reported_with_the_first_podman_error(host: VendorHost, upload: PendingUpload) -> None:
    """The script continues after the failed pull and fails only when it copies etcdctl."""
    output = (
        "Trying to pull quay.example/ocp@sha256:aa...",
        "Error: initializing source docker://quay.example/ocp: pinging container registry: 403 Forbidden",
        'Error: no container with name or ID \\"\\" found: no such container',
        "cp: cannot stat '/bin/etcdctl': No such file or directory",
    )
    host.middle = "".join(f'echo "{line}"; ' for line in output) + "exit 1"
    result = run_failing_backup(host, upload)
    assert result.code == "openshift_no_etcdctl"
    assert "403 Forbidden" in result.report["message"]


FALSE_SUCCESSES = [
    ("success without a message", "exit 0", "openshift_backup_unfinished"),
    (
        "success in another directory",
        'echo "snapshot db and kube resources are successfully saved to /tmp/x"; exit 0',
        "openshift_backup_unfinished",
    ),
    ("a truncated database", 'dd if=/dev/null of="$snapshot" bs=1 seek=512032 2>/dev/null', "node_snapshot_damaged"),
    (
        "a few corrupted bytes",
        'printf corrupted | dd of="$snapshot" bs=1 seek=400000 conv=notrunc 2>/dev/null',
        "node_snapshot_damaged",
    ),
    ("an empty database", ': >"$snapshot"', "node_snapshot_empty"),
    ("no database", 'rm "$snapshot"', "openshift_no_pair"),
    ("no archive", 'rm "$archive"', "openshift_no_pair"),
    (
        "two pairs",
        "cp $snapshot snapshot_2026-11-20_154301.db; cp $archive static_kuberesources_2026-11-20_154301.tar.gz",
        "openshift_no_pair",
    ),
    ("different timestamps", 'mv "$archive" static_kuberesources_2026-11-20_154301.tar.gz', "openshift_no_pair"),
    (
        "an invalid timestamp",
        'mv "$archive" static_kuberesources_x.tar.gz; mv "$snapshot" snapshot_x.db',
        "openshift_no_pair",
    ),
    ("a symlink instead of a file", 'mv "$archive" ../a; ln -s /nowhere "$archive"', "openshift_no_pair"),
    ("a truncated archive", 'dd if=/dev/null of="$archive" bs=1 seek=700 2>/dev/null', "openshift_archive_damaged"),
]


@pytest.mark.parametrize(
    ("after", "code"), [case[1:] for case in FALSE_SUCCESSES], ids=[case[0] for case in FALSE_SUCCESSES]
)
def test_a_false_success_message_is_detected(host: VendorHost, upload: PendingUpload, after: str, code: str) -> None:
    host.after = after
    assert run_failing_backup(host, upload).code == code


def test_archive_that_lacks_a_component_is_rejected(host: VendorHost, upload: PendingUpload) -> None:
    host.archive = static_resources(COMPONENTS[:3])
    result = run_failing_backup(host, upload)
    assert result.code == "openshift_archive_incomplete"
    assert "kube-scheduler" in result.report["message"]


def test_missing_vendor_script_is_reported(host: VendorHost, upload: PendingUpload) -> None:
    assert (
        run_failing_backup(host, upload, cluster_backup="/nowhere/cluster-backup.sh").code == "openshift_script_missing"
    )


def test_backup_fails_if_the_member_differs_from_the_plan(host: VendorHost, upload: PendingUpload) -> None:
    assert run_failing_backup(host, upload, member_id="17").code == "etcd_member_moved"


def test_hanging_script_is_killed_with_its_children(host: VendorHost, upload: PendingUpload) -> None:
    """crictl and podman can hang. One of the two hanging processes here also ignores SIGTERM."""
    host.middle = "(trap '' TERM; sleep 300) & sleep 300"
    result = run_failing_backup(host, upload, vendor_s="1")
    assert result.code == "openshift_backup_timeout"
    assert "found latest kube-scheduler" in result.report["message"]


@pytest.mark.parametrize("shell", SHELLS)
@pytest.mark.parametrize("where", ["middle", "after"])
def test_stopping_the_step_also_stops_the_script(
    tmp_path: Path, etcd: RealEtcd, upload: PendingUpload, shell: Shell, where: str
) -> None:
    """This test signals only the step, whereas step.sh signals the whole session."""
    host = VendorHost(tmp_path, etcd, shell)
    setattr(host, where, f": >{tmp_path}/there; sleep 300")
    with host.backup(upload).start() as process:
        wait_for(lambda: (tmp_path / "there").exists(), "the script to start")
        os.kill(process.pid, signal.SIGTERM)
        process.communicate(timeout=60)
    assert process.returncode == 143
    assert leftover_files(host) == set()
    assert step_processes(host) == []


def test_files_are_registered_for_cleanup_before_they_are_created(host: VendorHost, upload: PendingUpload) -> None:
    """step.sh removes the paths listed in `leftovers`. A successful step deletes that list."""
    host.middle = "cat ../../leftovers"
    program = host.backup(upload)
    result = program.run()
    assert str(program.folder / "kept") in result.stderr
    assert not (program.folder / "leftovers").exists()


def test_cluster_proxy_is_looked_up_at_run_time_and_passed_only_to_the_script(
    host: VendorHost, upload: PendingUpload
) -> None:
    host.oc = OC.format(http="http://u:p@127.0.0.1:9", https="http://u:p@127.0.0.1:9", no=".cluster.local")
    host.before = 'echo "with $HTTP_PROXY $HTTPS_PROXY $NO_PROXY"; unset HTTP_PROXY HTTPS_PROXY'
    program = host.backup(upload)
    result = program.run()
    assert result.exit_code == 0, result
    assert "with http://u:p@127.0.0.1:9 http://u:p@127.0.0.1:9 .cluster.local" in result.stderr
    assert "u:p" not in program.command.script + str(program.command.values)


def test_failed_proxy_lookup_is_only_a_warning(host: VendorHost, upload: PendingUpload) -> None:
    host.oc = "echo 'The connection to the server localhost:6443 was refused' >&2; exit 1"
    result = host.backup(upload, force="1").run()
    assert result.exit_code == 0, result
    (warning,) = result.report["warnings"]
    assert mentions(warning, "proxy", "The connection to the server localhost:6443 was refused")


def test_low_disk_space_is_reported_before_the_script_runs(host: VendorHost, upload: PendingUpload) -> None:
    host.before = f": >{host.folder}/ran"
    assert run_failing_backup(host, upload, expected_bytes=str(1 << 50)).code == "node_disk_short"
    assert not (host.folder / "ran").exists()


@pytest.mark.parametrize(
    ("kept", "sha256"), [("step.9", ""), ("step.1", "0" * 64)], ids=["missing", "different snapshot"]
)
def test_bundle_is_not_uploaded_without_its_snapshot(
    host: VendorHost, upload: PendingUpload, kept: str, sha256: str
) -> None:
    result = host.backup(upload).run()
    bundle_result = host.bundle(upload, kept, sha256 or result.report["sha256"]).run()
    assert bundle_result.code == "openshift_pair_lost"
    assert bundle_result.report["message"].count(result.report["sha256"]) == 1
    assert "Contents" not in upload.client.list_objects_v2(Bucket=upload.bucket, Prefix="bundle")


def test_a_snapshot_is_never_paired_with_another_attempts_archive(host: VendorHost, upload: PendingUpload) -> None:
    """After a retry, the first attempt's archive must not be paired with the second attempt's snapshot."""
    first = host.backup(upload, step="step.1").run()
    host.etcd.put("/kubernetes.io/namespaces/new", b"x")
    host.archive = static_resources(encryption=ENCRYPTION)
    second = host.backup(upload, step="step.3").run()
    assert first.report["sha256"] != second.report["sha256"]
    assert host.bundle(upload, "step.1", second.report["sha256"], step="step.4").run().code == "openshift_pair_lost"
    assert host.bundle(upload, "step.3", second.report["sha256"], step="step.5").run().exit_code == 0
    assert upload.client.get_object(Bucket=upload.bucket, Key="bundle")["Body"].read() == host.archive
