"""Drills with a real etcd and kube-apiserver, on backups in memory."""

import base64
import json
import os
import re
import select
import signal
import socket
import subprocess
import sys
from collections.abc import Callable, Iterator
from datetime import timedelta
from pathlib import Path
from typing import Any

import pytest
import zstandard
from nacl.secret import SecretBox

from builders.capabilities import small_disk
from builders.drill_scene import DrillScene, drill_scene, sha256, snapshot_of
from builders.object_backups import RestrictedBucket, add_bundles
from builders.proc import scan_processes
from builders.real_etcd import DATA, real_snapshot, running_etcd
from builders.services import START
from builders.single_backup import CLUSTER, mark_unverified, rewrite_manifest, tamper_with_manifest
from builders.waiting import wait_for
from holdfast.catalogue.catalog import list_backups
from holdfast.catalogue.drill_records import find_record, list_drills
from holdfast.common.naming import FILES, MANIFEST, SNAPSHOT, bundle_key
from holdfast.errors import RefusedError, TransientError
from holdfast.fleet.drills.lookup import load_log
from holdfast.formats.snapshot.live import live_keys
from holdfast.formats.snapshot.source import BytesSource
from holdfast.models.drill import DrillRecord
from holdfast.runtime.workstation.etcd_binaries import etcd_binary

TESTS = Path(__file__).parents[1]
NEWEST_ETCD, KUBERNETES = TESTS.parent / ".tools/etcd", TESTS.parent / ".tools/kubernetes/bin"
POD = b'{"apiVersion":"v1","kind":"Pod"}'
KEYS = (DATA / "kubeadm-134-d.encryption.yaml").read_bytes()


def programs_in(folder: Path) -> list[int]:
    return scan_processes(lambda each: int(each.name) if (each / "cwd").readlink().is_relative_to(folder) else None)


@pytest.fixture
def work(tmp_path: Path) -> Iterator[Path]:
    """The work directory. No test may leave a file or a process in it."""
    folder = tmp_path / "work"
    folder.mkdir()
    yield folder
    assert (list(folder.iterdir()), programs_in(folder)) == ([], [])


@pytest.fixture
def scene(work: Path) -> DrillScene:
    return drill_scene(work)


def verdict(record: DrillRecord) -> tuple[str, str, str | None]:
    return record.result, record.level, record.error.code if record.error else None


def checks(record: DrillRecord, status: str) -> list[str]:
    return [check.name for check in record.checks if check.status == status]


def before(step: str, action: Callable[[], object]) -> Callable[[str], object]:
    return lambda name: action() if name == step else None


def encrypted_cluster() -> dict[bytes, bytes]:
    """Return the values of a real Kubernetes 1.34 with encryption at rest, without those that name other servers."""
    stored = live_keys(BytesSource(real_snapshot("134-d")[:-32]))
    return {each.key: each.value for each in stored if not re.search(b"/apiservices/|webhookconf", each.key)}


def test_a_real_snapshot_is_restored_checked_timed_and_recorded(work: Path) -> None:
    scene = drill_scene(work, real_snapshot("a"))
    record = scene.run()
    assert verdict(record) == ("passed", "restored", None)
    passed = "signature sha256 health revision hashkv keys objects write read watch values"
    assert " ".join(checks(record, "passed")) == passed
    assert checks(record, "skipped") == ["readyz"]
    assert {check.name: check.found for check in record.checks}["keys"] == "1620"
    assert (record.kubernetes_version, record.cleaned_up) == ("1.20.2", True)
    assert 0 < (record.restore_seconds or 0) < sum(step.seconds for step in record.steps)
    assert find_record(scene.services.reader, CLUSTER, record.drill_id) == record
    assert "restored snapshot" in load_log(scene.services, record)


@pytest.mark.skipif(not NEWEST_ETCD.exists(), reason=".ci/newest_etcd.sh .tools/etcd fetches an etcd that can bump")
def test_the_flags_are_those_of_a_real_restore(work: Path) -> None:
    version = subprocess.check_output([NEWEST_ETCD / "etcd", "--version"], text=True).split()[2]
    record = drill_scene(work, real_snapshot("a"), version).run(search_path=(NEWEST_ETCD,))
    script = (TESTS.parent / "layers/holdfast/src/holdfast/common/node_scripts/restore/rebuild.sh").read_text()
    assert {flag.partition("=")[0] for flag in record.restore_flags} == set(re.findall(r"--[a-z][a-z-]+", script))
    assert (verdict(record), checks(record, "skipped")) == (("passed", "restored", None), ["readyz"])
    assert "the backup's 2549, bumped" in {check.name: check.found for check in record.checks}["revision"]


@pytest.mark.skipif(not KUBERNETES.exists(), reason=".ci/kubernetes.sh .tools/kubernetes fetches kube-apiserver")
def test_an_api_server_serves_encrypted_secrets_and_calls_no_aggregated_api(work: Path) -> None:
    with socket.create_server(("127.0.0.1", 0)) as aggregated_api:
        name = {"namespace": "default", "name": "probe"}
        service = {"apiVersion": "v1", "kind": "Service", "metadata": name}
        api = {"apiVersion": "apiregistration.k8s.io/v1", "kind": "APIService", "metadata": {"name": "v1.a.example"}}
        target = {"group": "a.example", "version": "v1", "service": name | {"port": aggregated_api.getsockname()[1]}}
        added = {
            b"/registry/services/specs/default/probe": service
            | {"spec": {"type": "ExternalName", "externalName": "127.0.0.1"}},
            b"/registry/apiregistration.k8s.io/apiservices/v1.a.example": api | {"spec": target},
        }
        values = encrypted_cluster() | {key: json.dumps(value).encode() for key, value in added.items()}
        scene = drill_scene(work, snapshot_of(values))
        scene.add_bundle(KEYS)
        record = scene.run(search_path=(*scene.runner.search_path, KUBERNETES))
        assert verdict(record) == ("passed", "served", None), record.error
        assert select.select([aggregated_api], [], [], 0)[0] == []
    assert checks(record, "passed")[-6:] == ["decryption", "values", "readyz", "namespaces", "lists", "secret"]
    assert record.checks[-2].found.endswith("own servers: a.example")
    stored = record.model_dump_json() + load_log(scene.services, record)
    assert "no-egress.sock" in stored, "the API server should have tried to connect"
    assert [key for key in re.findall(r"[\w+/]{20,}=", KEYS.decode()) if key in stored] == []


@pytest.mark.parametrize(
    "config",
    [re.sub(rb"[\w+/]{20,}=+", base64.b64encode(bytes(32)), KEYS), KEYS.replace(b"-1,", b"-2,")],
    ids=["wrong", "missing"],
)
def test_a_bad_encryption_key_fails_the_drill(work: Path, config: bytes) -> None:
    scene = drill_scene(work, snapshot_of(encrypted_cluster()))
    scene.add_bundle(config)
    record = scene.run()
    assert (verdict(record), checks(record, "failed")) == (("failed", "verified", "drill_check_failed"), ["decryption"])
    assert record.restore_seconds is None


@pytest.mark.parametrize("label", [b"kms:v2:vault", b"aescbc:v1:key1"])
def test_encryption_keys_outside_the_backup_are_reported_as_not_checked(work: Path, label: bytes) -> None:
    record = drill_scene(work, snapshot_of({b"/registry/secrets/a/b": b"k8s:enc:%s:x" % label})).run()
    assert (record.level, checks(record, "skipped")) == ("restored", ["decryption", "readyz"])


def test_a_bundle_without_keys_proves_nothing(work: Path) -> None:
    scene = drill_scene(work, snapshot_of(encrypted_cluster()))
    scene.add_bundle(b"")
    assert verdict(scene.run()) == ("inconclusive", "verified", "encryption_key_missing")


@pytest.mark.parametrize(("secret", "result"), [(bytes(32), "passed"), (b"x" * 32, "failed")])
def test_another_api_servers_values_are_read_with_the_keys_in_its_secret(
    work: Path, secret: bytes, result: str
) -> None:
    """OpenShift's API servers each have their own keys, and all number them from 1."""
    keys = [{"name": "chain-1", "secret": base64.b64encode(secret).decode()}]
    config = {"kind": "EncryptionConfiguration", "resources": [{"providers": [{"secretbox": {"keys": keys}}]}]}
    data = {"encryption-config": base64.b64encode(json.dumps(config).encode()).decode()}
    stored = {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "encryption-config"}, "data": data}
    route = SecretBox(bytes(32)).encrypt(b'{"apiVersion":"route.openshift.io/v1","kind":"Route"}')
    added = {
        b"/registry/secrets/openshift-apiserver/encryption-config": json.dumps(stored).encode(),
        b"/openshift.io/routes/shop/web": b"k8s:enc:secretbox:v1:chain-1:" + route,
    }
    scene = drill_scene(work, snapshot_of(encrypted_cluster() | added))
    scene.add_bundle(KEYS)
    record = scene.run()
    assert (record.result, record.decryption_skipped) == (result, False)


def test_another_prefix_is_found_although_the_report_of_an_older_release_lacks_it(work: Path) -> None:
    values = {b"/blue/namespaces/a": b'{"apiVersion":"v1","kind":"Namespace"}', b"/blue/pods/a/b": POD[:-1]}
    scene = drill_scene(work, snapshot_of(values))
    scene.change_report(prefixes=[], resources={}, other_keys=2)
    record = scene.run()
    assert {check.name: check.found for check in record.checks}["objects"] == "2 in 2 resources"
    assert checks(record, "failed") == ["values"]


def test_a_nospace_alarm_in_the_backup_is_to_be_disarmed(work: Path, tmp_path: Path) -> None:
    with running_etcd(tmp_path / "source", "--quota-backend-bytes=100000") as etcd:
        etcd.put("a", b"v")
        with pytest.raises(subprocess.CalledProcessError):
            etcd.etcdctl("put", "b", "x" * 100_000)
        record = drill_scene(work, etcd.snapshot(tmp_path / "full.db").read_bytes()).run()
    assert record.error is not None
    assert (checks(record, "failed"), "etcdctl alarm disarm" in record.error.hint) == (["health"], True)


def test_a_lost_bundle_fails_the_drill(work: Path) -> None:
    scene = drill_scene(work, snapshot_of(encrypted_cluster()))
    scene.add_bundle(KEYS)
    scene.services.secrets.remove([each.key for each in scene.services.secrets.list("")])
    assert verdict(scene.run()) == ("failed", "verified", "object_not_found")


@pytest.mark.parametrize(("body", "code"), [(None, "object_not_found"), (b"junk", "object_sha256_mismatch")])
def test_a_bad_bundle_fails_the_drill_without_encryption_at_rest(
    scene: DrillScene, body: bytes | None, code: str
) -> None:
    add_bundles(scene.services, scene.backup, n1={"ca.key": b"1"}, n2={"ca.key": b"2"})
    secrets, key = scene.services.secrets, bundle_key(CLUSTER, scene.backup, "n2")
    secrets.remove([key])
    if body:
        secrets.put(key, body)
    record = scene.run()
    assert (verdict(record), checks(record, "failed")) == (("failed", "verified", code), ["bundles"])
    assert "bundle of n2" in record.checks[-1].found


def test_a_drill_that_may_not_read_bundles_says_so_and_clears_no_failure(scene: DrillScene) -> None:
    secrets = scene.services.secrets = RestrictedBucket()
    scene.add_bundle(b"")
    secrets.put(bundle_key(CLUSTER, scene.backup, "n1"), b"junk")
    secrets.denied = "bundle"
    record = scene.run()
    assert (record.result, checks(record, "skipped")) == ("passed", ["bundles", "readyz"])
    for denied, result in (("", "failed"), ("bundle", "inconclusive")):
        secrets.denied = denied
        scene.services.clock.advance(timedelta(minutes=1))
        assert scene.run().result == result


@pytest.mark.parametrize("bad_node", ["n1", "n2"])
def test_a_node_whose_keys_cannot_read_the_data_is_named(work: Path, bad_node: str) -> None:
    scene = drill_scene(work, snapshot_of(encrypted_cluster()))
    wrong = re.sub(rb"[\w+/]{20,}=+", base64.b64encode(bytes(32)), KEYS)
    configs = {"n1": KEYS, "n2": KEYS, "etcd-only": b""} | {bad_node: wrong}
    add_bundles(scene.services, scene.backup, **{node: {"enc.yaml": config} for node, config in configs.items()})
    record = scene.run()
    assert verdict(record) == ("inconclusive", "restored", "encryption_key_missing")
    assert {check.name: check.found for check in record.checks}["decryption"].endswith(f"the keys of {bad_node}")


@pytest.mark.parametrize(("driver", "result"), [("kubeadm", "failed"), ("other", "passed")])
def test_only_another_etcd_may_hold_no_kubernetes_object(work: Path, driver: str, result: str) -> None:
    scene = drill_scene(work, snapshot_of({b"foo": b"bar"}))
    source = json.loads(scene.services.bucket.read(scene.key(MANIFEST)))["source"]
    rewrite_manifest(scene.services, scene.backup, source=source | {"driver": driver})
    assert scene.run().result == result


def as_json(api_version: str, kind: str, **fields: object) -> bytes:
    return json.dumps({"apiVersion": api_version, "kind": kind, "metadata": {"name": "a"}, **fields}).encode()


def test_versions_that_the_cluster_lacks_fail(work: Path) -> None:
    values = encrypted_cluster() | {
        b"/registry/deployments/a/b": as_json("apps/v9", "Deployment"),
        b"/registry/quay.example.com/tides/old": as_json("quay.example.com/v7", "Tide"),
    }
    scene = drill_scene(work, snapshot_of(values))
    scene.add_bundle(KEYS)
    check = scene.run().checks[-1]
    assert (check.name, check.status, check.found[:19]) == ("values", "failed", "2 unreadable values")
    assert check.cause == "unknown_version"


def test_versions_that_the_cluster_may_have_pass_and_doubtful_ones_are_counted(work: Path) -> None:
    def definition(established: str) -> bytes:
        versions = [{"name": "v1", "served": False}, {"name": "v2", "served": True}]
        status = {"conditions": [{"type": "Established", "status": established}]}
        return as_json(
            "apiextensions.k8s.io/v1", "CustomResourceDefinition", spec={"versions": versions}, status=status
        )

    values = {
        "apiextensions.k8s.io/customresourcedefinitions/cats.a.example": definition("True"),
        "apiextensions.k8s.io/customresourcedefinitions/dogs.a.example": definition("False"),
        "apiregistration.k8s.io/apiservices/v9.apps": as_json("apiregistration.k8s.io/v1", "APIService"),
        "a.example/cats/unserved": as_json("a.example/v1", "Cat"),
        "deployments/a/newer": as_json("apps/v9", "Deployment"),
        "a.example/dogs/not-established": as_json("a.example/v3", "Dog"),
        "jobs/a/successor": as_json("batch/v3alpha1", "Job"),
        "horizontalpodautoscalers/a/retired": as_json("autoscaling/v2beta1", "HorizontalPodAutoscaler"),
        "routes/a/aggregated": as_json("route.openshift.io/v9", "Route"),
        "gone.example/things/a": as_json("gone.example/v9", "Thing"),
        "namespaces/a": as_json("v1", "Namespace"),
    }
    record = drill_scene(work, snapshot_of({f"/registry/{path}".encode(): each for path, each in values.items()})).run()
    assert record.error is None
    found = "6 well-formed, 4 in an API version that could not be checked, 1 not read by the API server"
    assert {check.name: check.found for check in record.checks}["values"] == found


def test_an_api_server_that_does_not_start_is_inconclusive(work: Path, tmp_path: Path) -> None:
    program = tmp_path / "kube-apiserver"
    program.write_text('#!/bin/sh\n[ "$1" = --version ] && echo Kubernetes v1.20.15\n')
    program.chmod(0o700)
    scene = drill_scene(work, real_snapshot("a"))
    record = scene.run(search_path=(*scene.runner.search_path, tmp_path))
    assert verdict(record) == ("inconclusive", "restored", "drill_apiserver_failed")


def test_unusual_keys_are_counted_as_the_verification_counted_them(work: Path) -> None:
    names = (b"health", b"a.io", b"a.io/b/c", b"pods/a/b", b"pods-x/a", b"ranges/ips", b"\xff/a", b"")
    keys = [b"other", b"/openshift.io/pods/a", *(b"/registry/" + name for name in names)]
    assert drill_scene(work, snapshot_of(dict.fromkeys(keys, POD))).run().error is None


def test_a_database_with_authentication_enabled_can_be_checked(work: Path, tmp_path: Path) -> None:
    with running_etcd(tmp_path / "source") as etcd:
        etcd.put("/registry/pods/a/b", POD)
        etcd.etcdctl("user", "add", "root:secret")
        etcd.etcdctl("auth", "enable")
        etcd.etcdctl("--user=root:secret", "snapshot", "save", str(tmp_path / "auth.db"))
    assert drill_scene(work, (tmp_path / "auth.db").read_bytes()).run().error is None


@pytest.mark.parametrize(
    ("check", "recorded"),
    [
        ("hashkv", {"living_crc": 1, "hash_kv": {"hash": 1, "revision": 39, "compact_revision": -1}}),
        ("keys", {"live_keys": 39}),
        ("objects", {"resources": {"configmaps": {"count": 37, "bytes": 1}}}),
    ],
)
def test_data_that_differs_from_the_record_fails(scene: DrillScene, check: str, recorded: dict[str, Any]) -> None:
    scene.change_report(**recorded)
    record = scene.run()
    assert (verdict(record), checks(record, "failed")) == (("failed", "verified", "drill_check_failed"), [check])


def test_a_hashkv_that_was_never_recorded_is_computed_from_the_snapshot(scene: DrillScene) -> None:
    scene.change_report(hash_kv=None, living_crc=None)
    assert "hashkv" in checks(scene.run(), "passed")
    mark_unverified(scene.services, scene.backup)
    assert "hashkv" in checks(scene.run(), "passed")


def test_a_damaged_or_lost_snapshot_fails(scene: DrillScene) -> None:
    bucket, key = scene.services.bucket, scene.key(SNAPSHOT)
    body = bytearray(bucket.read(key))
    body[len(body) // 2] ^= 1
    bucket.put(key, bytes(body))
    assert verdict(scene.run())[:2] == ("failed", "stored")
    assert [each.state for each in list_backups(bucket, "prod-1")] == ["damaged"]
    bucket.remove([key])
    assert verdict(scene.run()) == ("failed", "none", "object_not_found")
    tamper_with_manifest(scene.services, scene.backup, kind="manual", warnings=["changed"])
    assert verdict(scene.run()) == ("failed", "none", "manifest_signature_invalid")


def test_a_snapshot_without_its_hash_fails(scene: DrillScene) -> None:
    body = zstandard.compress(scene.services.member.snapshot_file[:-32])
    scene.services.bucket.put(scene.key(SNAPSHOT), body)
    stored = json.loads(scene.services.bucket.read(scene.key(MANIFEST)))["snapshot"]
    rewrite_manifest(scene.services, scene.backup, snapshot=stored | {"size": len(body), "object_sha256": sha256(body)})
    assert verdict(scene.run()) == ("failed", "stored", "snapshot_hash_missing")


@pytest.mark.parametrize(("step", "file"), [("restore", "*/snapshot.db"), ("start", "*/data/member/snap/db")])
def test_data_that_etcd_rejects_fails(scene: DrillScene, work: Path, step: str, file: str) -> None:
    record = scene.run(on_step=before(step, lambda: next(work.glob(file)).write_bytes(b"x" * 32800)))
    assert verdict(record) == ("failed", "verified", "drill_restore_failed")


def test_missing_etcd_version_names_the_command_that_adds_it(work: Path) -> None:
    record = drill_scene(work, version="3.9.4-vendor1").run()
    assert verdict(record) == ("inconclusive", "verified", "drill_tool_missing")
    assert record.error is not None
    assert record.error.hint.endswith("holdfast drill tools add etcd 3.9.4")


@pytest.mark.parametrize(
    ("limit", "code"), [({"max_size": 1}, "drill_too_large"), ({"timeout_s": 0.001}, "drill_timeout")]
)
def test_drill_beyond_its_limits_suggests_the_here_option(
    scene: DrillScene, limit: dict[str, float], code: str
) -> None:
    record = scene.run(**limit)
    assert verdict(record) == ("inconclusive", "stored", code)
    assert record.error is not None
    assert record.error.hint.endswith("--here")


def test_a_hanging_etcd_is_killed_at_the_deadline(scene: DrillScene, work: Path) -> None:
    record = scene.run(timeout_s=4, on_step=before("check", lambda: os.kill(programs_in(work)[0], signal.SIGSTOP)))
    assert verdict(record)[::2] == ("inconclusive", "drill_timeout")


def test_a_killed_etcd_is_retried_and_only_the_last_attempt_is_recorded(scene: DrillScene, work: Path) -> None:
    oom_killer = before("check", lambda: os.kill(programs_in(work)[0], signal.SIGKILL))
    with pytest.raises(TransientError, match="drill_killed"):
        scene.run(on_step=oom_killer, will_retry=True)
    assert verdict(scene.run(on_step=oom_killer)) == ("inconclusive", "verified", "drill_killed")
    assert len(list(list_drills(scene.services.reader, CLUSTER))) == 1


@pytest.mark.parametrize(
    ("conflicts", "expected"),
    [(2, ("passed", "restored", None)), (3, ("inconclusive", "verified", "drill_port_taken"))],
)
def test_etcd_is_started_on_other_ports_if_one_is_taken(
    scene: DrillScene, tmp_path: Path, conflicts: int, expected: tuple[str, str, str | None]
) -> None:
    (tmp_path / "etcdutl").symlink_to(etcd_binary("etcdutl"))
    with socket.create_server(("127.0.0.1", 0)) as taken:
        (tmp_path / "etcd").write_text(
            f"""#!/bin/sh
            [ "$1" = --version ] || echo >>{tmp_path}/starts
            [ "$1" = --version ] || [ "$(wc -l <{tmp_path}/starts)" -gt {conflicts} ] ||
                set -- "$@" --listen-peer-urls=https://127.0.0.1:{taken.getsockname()[1]}
            exec {etcd_binary("etcd")} "$@"
            """
        )
        (tmp_path / "etcd").chmod(0o700)
        record = scene.run(search_path=(tmp_path,))
    assert verdict(record) == expected
    assert len((tmp_path / "starts").read_text().splitlines()) == 3


@pytest.mark.parametrize("step", ["prepare", "fetch", "restore"])
def test_a_full_disk_is_not_blamed_on_the_backup(scene: DrillScene, work: Path, step: str) -> None:
    def shrink() -> None:
        size = "1m" if step == "restore" else "4k"
        subprocess.run(["mount", "-o", f"remount,size={size}", work], check=True)

    with small_disk(work, "1g"):
        record = scene.run(on_step=before(step, shrink))
        assert (verdict(record)[::2], list(work.iterdir())) == (("inconclusive", "drill_disk_full"), [])


def test_an_interrupted_drill_is_cleaned_up_and_recorded(scene: DrillScene) -> None:
    def press_ctrl_c() -> None:
        raise KeyboardInterrupt

    with pytest.raises(KeyboardInterrupt):
        scene.run(on_step=before("check", press_ctrl_c))
    assert [entry.result for entry in list_drills(scene.services.reader, CLUSTER)] == ["inconclusive"]


def test_killed_drill_stops_its_etcd_and_the_next_drill_removes_its_files(scene: DrillScene, work: Path) -> None:
    program = (
        "import os, pathlib, sys; from builders.drill_scene import drill_scene;"
        "drill_scene(pathlib.Path(sys.argv[1])).run(on_step=lambda step: step == 'check' and os.kill(os.getpid(), 9))"
    )
    assert subprocess.run([sys.executable, "-c", program, work], cwd=TESTS, check=False).returncode == -signal.SIGKILL
    wait_for(lambda: None if programs_in(work) else True, "the end of etcd", 10)
    assert [each.stat().st_mode & 0o777 for each in work.iterdir()] == [0o700]
    assert scene.run().result == "passed"


def test_two_drills_run_at_once_while_a_restore_holds_the_lease(scene: DrillScene) -> None:
    leases, until = scene.services.leases, START + timedelta(hours=1)
    leases.acquire(CLUSTER, "a-restore", now=START, expires_at=until)
    scene.run(on_step=before("check", scene.run))
    assert [entry.result for entry in list_drills(scene.services.reader, CLUSTER)] == ["passed", "passed"]
    with pytest.raises(RefusedError, match="a-restore"):
        leases.acquire(CLUSTER, "another", now=START, expires_at=until)


def test_etcd_inherits_no_credentials(scene: DrillScene, work: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("AWS_SECRET_ACCESS_KEY", "test")
    seen: list[bytes] = []
    scene.run(on_step=before("check", lambda: seen.append(Path(f"/proc/{programs_in(work)[0]}/environ").read_bytes())))
    assert [b"AWS_" in environment for environment in seen] == [False]


@pytest.mark.parametrize(
    ("step", "expected"),
    [
        ("prepare", ("inconclusive", "none", "drill_backup_removed")),
        ("fetch", ("inconclusive", "stored", "drill_backup_removed")),
        ("verify", ("passed", "restored", None)),
    ],
)
def test_backup_removed_during_a_drill_is_not_reported_as_failed(
    scene: DrillScene, step: str, expected: tuple[str, ...]
) -> None:
    record = scene.run(on_step=before(step, lambda: scene.services.bucket.remove(map(scene.key, FILES))))
    assert verdict(record) == expected
