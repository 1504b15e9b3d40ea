"""`holdfast backup import`: files as people have them, and the imported backup's place among the others."""

import gzip
import io
import json
import shutil
import tarfile
import zipfile
from collections.abc import Callable
from datetime import UTC, datetime, timedelta
from itertools import repeat
from pathlib import Path

import pytest

from builders.bolt_writer import etcd_database, put, with_checksum
from builders.command_line import CliResult, holdfast
from builders.dated_snapshots import OTHER_UID, dated_snapshot, pki_folder
from builders.fake_node_restores import restorable_cluster
from builders.real_etcd import real_snapshot
from builders.services import START, MemoryServices, services_with
from builders.specs import cluster_spec
from builders.started_backups import run_started_backup
from builders.wal_writer import WalWriter, put_request
from doubles.rke1.state import rke_state
from holdfast.catalogue.assessment import read_assessments
from holdfast.catalogue.catalog import list_backups, load_manifest
from holdfast.catalogue.retention import plan_retention
from holdfast.catalogue.short_ids import resolve_backup_id
from holdfast.catalogue.signing import load_signed
from holdfast.catalogue.suspicion import mark_restored
from holdfast.common.naming import parse_backup_id
from holdfast.distributions.k3s.distribution import token_bundle, token_key
from holdfast.models.backup import Manifest
from holdfast_emulator.pki import issue_ca

MARCH = datetime(2026, 3, 18, 22, 2, 18, tzinfo=UTC)
SNAPSHOT = dated_snapshot(MARCH)
TOKEN = "K10abcdef::server:correct-horse"


class Site:
    def __init__(self, folder: Path) -> None:
        self.folder, self.services = folder, services_with(cluster_spec(retention={"keep_last": 2, "keep_at_least": 1}))

    def use(self, driver: str) -> None:
        spec = self.services.clusters.get("prod-1")
        self.services.clusters.put(spec.model_copy(update={"driver": driver}), replace=True)

    def file(self, name: str, body: bytes) -> str:
        (self.folder / name).write_bytes(body)
        return str(self.folder / name)

    def start(self, body: bytes, *options: str, name: str = "snapshot.db") -> CliResult:
        arguments = ("prod-1", self.file(name, body), *options, "-o", "json")
        return holdfast("backup", "import", *arguments, services=self.services)

    def imported(self, body: bytes, *options: str, name: str = "snapshot.db") -> Manifest:
        started = self.start(body, *options, name=name)
        assert started.code == 0, started.stderr
        outcome = run_started_backup(self.services)
        assert (outcome.error, outcome.lost_data, outcome.backup_id) == (None, None, started.value["backup_id"])
        assert not [key for key in stored(self.services) if "/imports/" in key]
        return load_manifest(self.services.reader, "prod-1", started.value["backup_id"])[0]

    def refused(self, body: bytes, *options: str, name: str = "snapshot.db") -> str:
        before = stored(self.services)
        result = self.start(body, *options, name=name)
        assert stored(self.services) == before
        return str(result.error["code"])

    def back_up(self, body: bytes) -> str:
        self.services.clock.advance(timedelta(hours=1))
        self.services.member.snapshot_file = body
        holdfast("backup", "run", "prod-1", services=self.services)
        return run_started_backup(self.services).backup_id or ""

    def problems(self) -> list[str]:
        ranked = read_assessments(self.services.reader, "prod-1", self.services.clock())
        findings = plan_retention(self.services, "prod-1").plan.findings
        return [each.code for each in findings] + [doubt.code for each in ranked for doubt in each.doubts]

    def backups(self) -> set[str]:
        return {each.backup_id for each in list_backups(self.services.reader, "prod-1")}

    def latest(self) -> str:
        return resolve_backup_id(self.services, "prod-1", "latest")


def stored(services: MemoryServices) -> list[str]:
    return [*services.bucket.objects, *services.secrets.objects, *services.executions.payloads]


@pytest.fixture
def site(tmp_path: Path) -> Site:
    return Site(tmp_path)


def zipped(body: bytes) -> bytes:
    packed = io.BytesIO()
    with zipfile.ZipFile(packed, "w", zipfile.ZIP_DEFLATED) as archive:
        archive.writestr("backup/snapshot", body)
        archive.writestr("__MACOSX/backup/._snapshot", b"\0\5\26\7")
    return packed.getvalue()


def archived(files: dict[str, bytes]) -> bytes:
    packed = io.BytesIO()
    with tarfile.open(fileobj=packed, mode="w:gz") as archive:
        for name, content in files.items():
            entry = tarfile.TarInfo(name)
            entry.size = len(content)
            archive.addfile(entry, io.BytesIO(content))
    return packed.getvalue()


@pytest.mark.parametrize("pack", [bytes, gzip.compress, zipped, lambda body: archived({"member/snap/db": body[:-32]})])
def test_a_file_becomes_a_signed_and_verified_backup(site: Site, pack: Callable[[bytes], bytes]) -> None:
    manifest = site.imported(pack(SNAPSHOT), "--name", "march", name="my snapshot (1)")
    assert load_signed(site.services, "prod-1", manifest.backup_id).signature == "valid"
    assert (parse_backup_id(manifest.backup_id)[0], site.latest()) == (MARCH, manifest.backup_id)
    holdfast("backup", "download", "prod-1", "march", str(site.folder / "out"), services=site.services)
    assert (site.folder / "out" / "snapshot.db").read_bytes() == SNAPSHOT
    assert site.refused(pack(SNAPSHOT), "--name", "march") == "own_snapshot_known"


def test_a_real_cluster_is_dated_by_its_leases(site: Site) -> None:
    site.services.clock.now = datetime(2030, 1, 1, tzinfo=UTC)
    file = site.file("snapshot.db", real_snapshot("a"))
    leases = holdfast("snapshot", "get", file, "lease/kube-scheduler", "-n", "kube-system", "-o", "json").stdout
    assert f'"renewTime": "{site.start(real_snapshot("a")).value["upload"]["taken_at"][:16]}' in leases


def test_a_file_without_a_hash_keeps_its_warning(site: Site) -> None:
    (warning,) = site.imported(SNAPSHOT[:-32], name="db").warnings
    assert "no trailing SHA-256" in warning


@pytest.mark.parametrize(
    ("body", "code"),
    [
        (SNAPSHOT[:-700], "snapshot_truncated"),
        (SNAPSHOT[:9000] + b"?" + SNAPSHOT[9001:], "snapshot_hash_mismatch"),
        (SNAPSHOT[: -32 - 4096], "snapshot_truncated"),
        (gzip.compress(SNAPSHOT)[:-20], "snapshot_compression_invalid"),
        (b"SQLite format 3\0" + bytes(4080), "snapshot_foreign"),
    ],
    ids=range(5),
)
def test_a_damaged_file_stores_nothing_even_with_force(site: Site, body: bytes, code: str) -> None:
    assert site.refused(body, "--force", "--taken-at", "1h ago") == code


def test_a_file_of_another_cluster_needs_force(site: Site) -> None:
    assert site.refused(with_checksum(etcd_database([put(2, b"calico")]))) == "own_snapshot_of_other_cluster"
    own = site.back_up(dated_snapshot())
    site.services.clock.advance(timedelta(hours=1))
    foreign = dated_snapshot(site.services.clock(), uid=OTHER_UID)
    assert site.refused(foreign) == "own_snapshot_of_other_cluster"
    site.imported(foreign, "--force")
    assert (site.latest(), plan_retention(site.services, "prod-1").plan.findings) == (own, ())
    (status,) = holdfast("status", "prod-1", "-o", "json", services=site.services).value["clusters"]
    assert (status["backup_id"], status["suspicious"]) == (own, False)


def test_the_time_is_never_guessed(site: Site) -> None:
    assert site.refused(dated_snapshot()) == "snapshot_time_unknown"
    assert site.refused(SNAPSHOT, "--taken-at", "1h ago") == "snapshot_time_differs"
    assert site.refused(SNAPSHOT, "--taken-at", "2031-01-01 10:00", "--force") == "time_invalid"
    backups = (
        site.imported(dated_snapshot(keys=21), name="etcd-2026-03-18_220218.db"),
        site.imported(dated_snapshot(keys=22), "--taken-at", "2026-03-18 23:02:18 +01:00"),
        site.imported(SNAPSHOT, name=f"copied-{START:%F}.db"),
    )
    assert {parse_backup_id(each.backup_id)[0] for each in backups} == {MARCH}


def test_an_upload_that_changed_is_not_signed(site: Site) -> None:
    site.start(SNAPSHOT)
    (key,) = (each for each in site.services.bucket.objects if "/imports/" in each)
    site.services.bucket.put(key, dated_snapshot(keys=1))
    error = run_started_backup(site.services).error
    assert error is not None
    assert error.code == "object_sha256_mismatch"
    assert [each for each in site.services.bucket.objects if "/runs/" not in each] == []


@pytest.mark.parametrize("text", [TOKEN.encode(), f"\ufeff{TOKEN}\r\n".encode(), f"{TOKEN}\r\n".encode("utf-16")])
def test_a_token_is_read_however_it_was_saved(site: Site, text: bytes) -> None:
    site.use("k3s")
    body = dated_snapshot(MARCH, more={token_key(TOKEN): b"keys"})
    (bundle,) = site.imported(body, "--with", site.file("token", text)).bundles
    assert (bundle.node, site.services.secrets.read(bundle.key)) == ("server-token", token_bundle(TOKEN))


def test_a_missing_or_wrong_token_is_refused_and_never_shown(site: Site) -> None:
    site.use("rke2")
    body = dated_snapshot(MARCH, more={token_key(TOKEN): b"keys"})
    assert site.refused(body, "--force") == "server_token_missing"
    assert site.refused(body, "--with", site.file("token", b"wrong")) == "server_token_unfit"
    assert "horse" not in site.start(body, "--with", TOKEN).stderr


@pytest.mark.parametrize("driver", ["kubeadm", "openshift", "k3s", "other"])
@pytest.mark.parametrize("pasted", [TOKEN, f"{TOKEN}/x", TOKEN * 20], ids=["token", "slash", "long"])
def test_a_secret_in_place_of_a_path_is_never_shown(site: Site, driver: str, pasted: str) -> None:
    site.use(driver)
    result = site.start(SNAPSHOT, "--with", pasted)
    assert result.error["code"] == "companion_invalid"
    assert "horse" not in result.stdout + result.stderr


def test_the_pki_folder_must_have_the_ca_of_the_snapshot(site: Site) -> None:
    folder, key = pki_folder(site.folder), "/registry/configmaps/kube-system/kube-root-ca.crt"
    ca = (folder / "ca.crt").read_bytes()
    (folder / "ca.crt").write_bytes(ca.replace(b"\n", b"\r\n"))
    other = dated_snapshot(MARCH, more={key: issue_ca().certificate.encode()})
    assert site.refused(other, "--with", str(folder)) == "companion_invalid"
    (bundle,) = site.imported(dated_snapshot(MARCH, more={key: ca}), "--with", str(folder)).bundles
    assert (bundle.files, [each.path for each in bundle.certificates]) == (3, ["/etc/kubernetes/pki/ca.crt"])


def test_the_archive_of_openshift_is_found_next_to_its_snapshot(site: Site) -> None:
    site.use("openshift")
    name, keys = "snapshot_2026-03-18_220218.db", {"aescbc": {"keys": [{"name": "7", "secret": "A" * 43 + "="}]}}
    config = {"kind": "EncryptionConfiguration", "resources": [{"resources": ["secrets"], "providers": [keys]}]}
    path = "static-pod-resources/kube-apiserver-pod-7/secrets/encryption-config/encryption-config"
    archive = archived({path: json.dumps(config).encode()})
    assert site.refused(SNAPSHOT, name=name) == "bundle_missing"
    for file, body in (("static_kuberesources_2026-03-17_220218.tar.gz", archive), ("cut.tar.gz", archive[:-4])):
        assert site.refused(SNAPSHOT, "--with", site.file(file, body), name=name) == "companion_invalid"
    site.file("static_kuberesources_2026-03-18_220218.tar.gz", archive)
    (bundle,) = site.imported(SNAPSHOT, name=name).bundles
    assert (bundle.encryption_keys, site.services.secrets.read(bundle.key)) == (("aescbc:7",), archive)


@pytest.mark.parametrize("old", [dated_snapshot(MARCH, keys=90), dated_snapshot(MARCH, uid=OTHER_UID)], ids=range(2))
def test_an_old_import_casts_no_doubt_on_newer_backups(site: Site, old: bytes) -> None:
    own = site.back_up(dated_snapshot())
    imported = site.imported(old, "--force").backup_id
    assert (site.latest(), site.problems()) == (own, [])
    site.services.clock.advance(timedelta(hours=1))
    mark_restored(site.services, "prod-1", imported)
    assert (site.back_up(old), site.problems()) == (site.latest(), ["undone"])


def test_a_restored_import_shows_a_later_loss(site: Site) -> None:
    imported = site.imported(SNAPSHOT).backup_id
    mark_restored(site.services, "prod-1", imported)
    site.back_up(dated_snapshot(keys=1))
    assert site.latest() == imported


def test_imports_displace_no_backup_and_stay_for_a_week(site: Site) -> None:
    own = {site.back_up(dated_snapshot()) for _ in range(2)}
    old = site.imported(SNAPSHOT).backup_id
    for _ in range(2):
        site.services.clock.advance(timedelta(hours=1))
        site.imported(dated_snapshot(site.services.clock()))
    assert plan_retention(site.services, "prod-1").plan.removals == ()
    site.services.clock.advance(timedelta(days=7))
    assert [each.backup_id for each in plan_retention(site.services, "prod-1").plan.removals] == [old]
    assert own < site.backups()


def test_a_restore_of_an_import_is_planned_by_its_name(site: Site) -> None:
    site.services, _, _ = restorable_cluster()
    imported = site.imported(real_snapshot("a"), "--name", "march", "--taken-at", "1h ago", "--force").backup_id

    def refusals(mode: str) -> list[str]:
        command = ("restore", "plan", "prod-1", "march", "--mode", mode, "--allow", "cluster_healthy", "-o", "json")
        plan = holdfast(*command, services=site.services, while_waiting=repeat(lambda: None)).value["plan"]
        assert plan["backup_id"] == imported
        return [each["code"] for each in plan["findings"] if each["level"] == "refuse"]

    assert refusals("etcd") == []
    assert "bundle_missing" in refusals("full")


@pytest.mark.parametrize("is_archived", [False, True])
def test_a_data_folder_is_imported_with_the_writes_in_its_log(tmp_path: Path, is_archived: bool) -> None:
    site, member, log = Site(tmp_path), tmp_path / "etcd/member", WalWriter(index=16)
    log.append(put_request(b"/registry/configmaps/default/saved", b"1"), put_request(b"/registry/secrets/a/last", b"2"))
    for folder in ("snap", "wal"):
        (member / folder).mkdir(parents=True)
    (member / "snap/db").write_bytes(etcd_database([put(2, b"/registry/configmaps/default/saved", b"1")]))
    for name, content in log.files().items():
        (member / "wal" / name).write_bytes(content)
    path = shutil.make_archive(str(tmp_path / "etcd"), "gztar", member.parent) if is_archived else str(member.parent)

    started = holdfast("backup", "import", "prod-1", path, "--taken-at", "2026-03-18T22:00Z", services=site.services)

    assert started.code == 0, started.stderr
    manifest = load_manifest(site.services.reader, "prod-1", run_started_backup(site.services).backup_id or "")[0]
    assert (manifest.database.revision, "entries 18 to 18" in str(manifest.warnings)) == (3, True)


def as_set(site: Site, files: dict[str, bytes], form: str) -> str:
    """Save the files as a folder, an archive, or an archive in a folder or in another archive."""
    packed = archived(files)
    if form in ("tar", "tar in tar"):
        return site.file("nightly.tar.gz", packed if form == "tar" else archived({"inner.tgz": packed}))
    for name, body in ({"inner.tgz": packed} if form == "tar in folder" else files).items():
        (site.folder / "nightly" / name).parent.mkdir(parents=True, exist_ok=True)
        (site.folder / "nightly" / name).write_bytes(body)
    if form == "zip":
        return shutil.make_archive(str(site.folder / "nightly"), "zip", site.folder / "nightly")
    return str(site.folder / "nightly")


def import_set(site: Site, files: dict[str, bytes], form: str = "tar", *options: str) -> CliResult:
    return holdfast("backup", "import", "prod-1", as_set(site, files, form), *options, services=site.services)


def bundled(site: Site) -> set[str]:
    backup = run_started_backup(site.services).backup_id or ""
    (bundle,) = load_manifest(site.services.reader, "prod-1", backup)[0].bundles
    with tarfile.open(fileobj=io.BytesIO(site.services.secrets.read(bundle.key))) as archive:
        return set(archive.getnames())


def pki_files(site: Site, folder: str) -> dict[str, bytes]:
    return {f"{folder}/{each.name}": each.read_bytes() for each in pki_folder(site.folder).iterdir()}


@pytest.mark.parametrize("form", ["folder", "tar", "zip", "tar in folder", "tar in tar"])
def test_keys_beside_the_snapshot_are_kept_and_other_files_are_named(site: Site, form: str) -> None:
    files = {"day/snapshot.db": SNAPSHOT, "day/notes.txt": b"x", "day/._notes.txt": b"x"}
    shown = " ".join(import_set(site, files | pki_files(site, "day/pki"), form).stderr.split())
    kept, left_out = shown.partition("kept:")[2].split("keep your copy:")
    assert ("snapshot.db" in kept, "pki/ca.key" in kept, "day/notes.txt" in left_out) == (True, True, True)
    assert "._notes" not in shown
    assert bundled(site) == {f"etc/kubernetes/pki/{name}" for name in ("ca.crt", "ca.key", "sa.key")}


def test_copy_of_etc_kubernetes_is_kept_whole_and_a_link_to_its_pki_is_followed(site: Site) -> None:
    folder = site.folder / "kubernetes"
    (folder / "manifests").mkdir(parents=True)
    (folder / "manifests/etcd.yaml").write_text("kind: Pod\n")
    (folder / "pki").symlink_to(pki_folder(site.folder))
    assert site.start(SNAPSHOT, "--with", str(folder)).code == 0
    assert {"etc/kubernetes/manifests/etcd.yaml", "etc/kubernetes/pki/ca.key"} <= bundled(site)


def test_with_prefers_the_pki_to_a_copy_of_it_and_names_what_it_leaves_out(site: Site) -> None:
    files = pki_files(site, "etc/pki")
    files |= {name.replace("etc/pki", "backup"): b"old" for name in files}
    started = site.start(SNAPSHOT, "--with", as_set(site, files, "folder"))
    assert str(site.folder / "nightly/backup/ca.key") in started.value["left_out"]
    assert "etc/kubernetes/pki/ca.key" in bundled(site)


def test_with_finds_the_clusters_keys_beside_those_of_etcd(site: Site) -> None:
    files = pki_files(site, "pki/kubernetes") | {
        "pki/etcd/ca.crt": issue_ca().certificate.encode(),
        "pki/etcd/ca.key": b"k",
    }
    assert site.start(SNAPSHOT, "--with", as_set(site, files, "folder")).code == 0
    assert {"etc/kubernetes/pki/sa.key", "etc/kubernetes/pki/etcd/ca.key"} <= bundled(site)


def test_keys_of_another_cluster_are_left_out_with_the_reason(site: Site) -> None:
    other = dated_snapshot(
        MARCH, more={"/registry/configmaps/kube-system/kube-root-ca.crt": issue_ca().certificate.encode()}
    )
    shown = " ".join(import_set(site, {"snapshot.db": other} | pki_files(site, "pki")).stderr.split())
    assert "pki/ca.crt is not the CA of the cluster" in shown.partition("keep your copy:")[2]
    assert not any(each.body for each in site.services.secrets.objects.values())


def test_the_zip_of_rke_can_be_restored_onto_new_hosts(site: Site) -> None:
    site.use("rke1")
    state = json.dumps(rke_state(issue_ca(), ["192.0.2.1"])).encode()
    assert import_set(site, {"backup/daily": SNAPSHOT, "etc/kubernetes/daily.rkestate": state}, "zip").code == 0
    assert bundled(site) == {"etc/kubernetes/cluster.rkestate"}
    holdfast("backup", "download", "prod-1", "latest", str(site.folder / "out"), "--new-hosts", services=site.services)
    assert (site.folder / "out/cluster.rkestate").read_bytes() == state
    assert "192.0.2.1" in (site.folder / "out/cluster.yml").read_text()


def test_the_right_token_is_picked_among_several(site: Site) -> None:
    site.use("k3s")
    snapshot = dated_snapshot(MARCH, more={token_key(TOKEN): b"keys"})
    result = import_set(site, {"on-demand": snapshot, "agent-token": b"other", "server/token": TOKEN.encode()})
    assert (result.code, "horse" in result.stderr, bundled(site)) == (0, False, {"server-token"})


@pytest.mark.parametrize(("suffix", "refusal"), [("", ""), ("__POSSIBLY_DIRTY__", "backup_possibly_dirty")])
def test_both_files_of_openshift_are_found_in_one_archive(site: Site, suffix: str, refusal: str) -> None:
    site.use("openshift")
    stamp, resources = f"2026-03-18_220218{suffix}", archived({"static-pod-resources/etcd-pod-3/etcd-pod.yaml": b"x"})
    files = {f"snapshot_{stamp}.db": SNAPSHOT, f"static_kuberesources_{stamp}.tar.gz": resources}
    result = import_set(site, files, "tar", "-o", "json")
    assert result.error["code"] == refusal if refusal else set(result.value["kept"]) == set(files)


@pytest.mark.parametrize("form", ["folder", "tar"])
def test_two_snapshots_are_refused_with_a_hint_that_import_can_follow(site: Site, form: str) -> None:
    error = import_set(site, {"a.db": SNAPSHOT, "b.db": SNAPSHOT}, form, "-o", "json").error
    assert (error["code"], "a.db, b.db" in error["message"], "|" in error["hint"]) == ("snapshot_several", True, False)
