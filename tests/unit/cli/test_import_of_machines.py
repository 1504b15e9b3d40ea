"""An import of a kubeadm snapshot describes its machines, and has a secrets bundle for each."""

import base64
import io
import os
import re
import shlex
import subprocess
import tarfile
from collections.abc import Mapping
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest
import yaml
from cryptography import x509
from cryptography.hazmat.primitives.ciphers import Cipher, algorithms, modes
from cryptography.hazmat.primitives.padding import PKCS7

from builders.command_line import CliResult, holdfast
from builders.dated_snapshots import dated_snapshot
from builders.real_etcd import real_snapshot
from builders.recorded_cluster import node_files, records_of
from builders.restore_shapes import KUBEADM, request
from builders.services import services_with
from builders.specs import cluster_spec
from builders.started_backups import run_started_backup
from holdfast.catalogue.assessment import assessment_findings, read_assessments
from holdfast.catalogue.rules.assessment import newest_with_fallbacks
from holdfast.catalogue.rules.chosen_backup import ChosenBackup
from holdfast.catalogue.rules.retention import decide
from holdfast.models.retention import RetentionSpec
from holdfast.restore.inspection.observe import load_chosen_backup
from holdfast.restore.inspection.rules.observed_cluster import ObservedCluster
from holdfast.restore.inspection.stored_state import best_stored, files_for, newest_with_files
from holdfast.restore.plan.rules.checks.restore_backup_checks import check_bundles
from holdfast.restore.plan.rules.edits.named_files import paths_to_find
from holdfast_emulator.machines.kubeadm_files import (
    ENCRYPTION,
    MANIFESTS,
    PKI,
    Authorities,
    Member,
    apiserver_manifest,
    encryption_config,
)

MARCH = datetime(2026, 3, 18, 22, 2, 18, tzinfo=UTC)
N1, N2 = Member("n1", "192.0.2.1"), Member("n2", "192.0.2.2")
API = f"{MANIFESTS}/kube-apiserver.yaml"


class Site:
    def __init__(self, folder: Path, encryption_key: bytes | None = None) -> None:
        self.folder, self.spec = folder, cluster_spec()
        self.services, authorities = services_with(self.spec), Authorities()
        self.files = node_files(authorities, N1, encryption_key=encryption_key)
        self.records = records_of(N1, self.files) | records_of(
            N2, node_files(authorities, N2, encryption_key=encryption_key)
        )
        self.snapshot = dated_snapshot(MARCH, more=self.records)

    def save(self, files: Mapping[str, str], place: str = "copy") -> Path:
        for path, text in files.items():
            file = self.folder / place / path.lstrip("/")
            file.parent.mkdir(parents=True, exist_ok=True)
            file.write_text(text)
        (self.folder / place).mkdir(exist_ok=True)
        (self.folder / place / "snapshot.db").write_bytes(self.snapshot)
        return self.folder / place

    def below(self, folder: str) -> dict[str, str]:
        return {path: text for path, text in self.files.items() if path.startswith(folder)}

    def start(self, *words: str | Path) -> CliResult:
        return holdfast("backup", "import", "prod-1", *map(str, words), "-o", "json", services=self.services)

    def imported(self, *words: str | Path) -> ChosenBackup:
        self.services.clock.advance(timedelta(minutes=1))
        started = self.start(*words)
        assert started.code == 0, started.stderr
        assert run_started_backup(self.services).error is None
        return load_chosen_backup(self.services, "prod-1", started.value["backup_id"])

    def unpack(self, backup: ChosenBackup, node: str) -> Path:
        bundle = backup.bundle_of(node)
        assert bundle is not None
        with tarfile.open(fileobj=io.BytesIO(self.services.secrets.read(bundle.key))) as archive:
            archive.extractall(self.folder / node, filter="tar")
        return self.folder / node


@pytest.fixture
def site(tmp_path: Path) -> Site:
    return Site(tmp_path)


def verify(tree: Path, name: str, authority: str, *options: str) -> None:
    """Let openssl judge a certificate."""
    pki = tree / PKI.lstrip("/")
    command = ["openssl", "verify", "-no_check_time", "-CAfile", str(pki / f"{authority}.crt"), *options]
    subprocess.run([*command, pki / f"{name}.crt"], check=True, capture_output=True)


def test_the_keys_alone_give_every_machine_its_files(site: Site) -> None:
    backup = site.imported(
        site.save({path: site.files[path] for path in (f"{PKI}/{each}" for each in ("ca.crt", "ca.key", "sa.key"))})
    )

    assert [(each.node, each.topology, each.missing) for each in backup.surveys] == [
        ("n1", "stacked", ()),
        ("n2", "stacked", ()),
    ]
    tree = site.unpack(backup, "n2")
    assert (tree / f"{PKI}/ca.crt".lstrip("/")).read_text() == site.files[f"{PKI}/ca.crt"]
    assert (tree / f"{PKI}/sa.pub".lstrip("/")).read_text() == site.files[f"{PKI}/sa.pub"]
    for host in (("-verify_ip", N2.address), ("-verify_ip", "10.96.0.1"), ("-verify_hostname", "api.example")):
        verify(tree, "apiserver", "ca", "-purpose", "sslserver", *host)
    verify(tree, "etcd/peer", "etcd/ca", "-purpose", "sslclient", "-verify_ip", N2.address)
    manifest = yaml.safe_load((tree / API.lstrip("/")).read_text())
    assert (manifest["metadata"]["name"], "nodeName" in manifest["spec"]) == ("kube-apiserver", False)
    kubelet = yaml.safe_load((tree / "var/lib/kubelet/config.yaml").read_text())
    assert kubelet["rotateCertificates"] is True
    assert (tree / "var/lib/kubelet/pki/kubelet-client-current.pem").is_symlink()


@pytest.mark.parametrize(
    ("binding", "groups"), [("cluster-admins", ["kubeadm:cluster-admins"]), ("apiserver-kubelet-client", [])]
)
def test_the_api_server_gets_a_group_only_if_it_has_no_binding(site: Site, binding: str, groups: list[str]) -> None:
    stored = b'{"apiVersion": "rbac.authorization.k8s.io/v1", "kind": "ClusterRoleBinding", "metadata": {}}'
    keys = (f"/registry/clusterrolebindings/kubeadm:{each}" for each in ("cluster-admins", binding))
    site.snapshot = dated_snapshot(MARCH, more=site.records | dict.fromkeys(keys, stored))
    backup = site.imported(site.save(site.below(f"{PKI}/ca.") | site.below(f"{PKI}/sa.key")))

    file = site.unpack(backup, "n2") / f"{PKI}/apiserver-kubelet-client.crt".lstrip("/")
    subject = x509.load_pem_x509_certificate(file.read_bytes()).subject
    assert [each.value for each in subject.get_attributes_for_oid(x509.NameOID.ORGANIZATION_NAME)] == groups


def test_a_copy_stays_as_it_is_on_its_own_machine_only(site: Site) -> None:
    site.files[API] = f"# edited by the platform team\n{site.files[API]}"
    backup = site.imported(site.save(site.files | {f"{API}.bak": site.files[API]}))

    own, other = site.unpack(backup, "n1"), site.unpack(backup, "n2")
    for path in (API, f"{PKI}/apiserver.key", "/etc/kubernetes/scheduler.conf"):
        assert (own / path.lstrip("/")).read_text() == site.files[path] != (other / path.lstrip("/")).read_text()
    assert not (own / f"{API}.bak".lstrip("/")).exists()
    assert backup.manifest.warnings == ()


def test_the_snapshot_outranks_a_copy_from_before_an_upgrade(site: Site) -> None:
    backup = site.imported(site.save(site.files | {API: site.files[API].replace("v1.20.2", "v1.19.0")}))

    assert {each.kubernetes_version for each in backup.surveys} == {"v1.20.2"}
    assert "other settings than your kube-apiserver.yaml" in backup.manifest.warnings[0]


def test_a_repeated_import_is_recognized_and_no_key_is_in_its_request(site: Site) -> None:
    folder = site.save(site.below(PKI))
    site.imported(folder)

    assert site.start(folder).error["code"] == "own_snapshot_known"
    public = [
        *site.services.executions.payloads.values(),
        *(str(each.body) for each in site.services.bucket.objects.values()),
    ]
    assert not any(re.search("PRIVATE KEY|LS0tLS1CRUdJTi", each) for each in public)


def test_a_key_that_is_not_the_authoritys_is_refused(site: Site) -> None:
    error = site.start(site.save(site.below(PKI) | {f"{PKI}/ca.key": site.files[f"{PKI}/sa.key"]})).error
    assert (error["code"], error["message"]) == ("companion_invalid", "ca.key is not the key of ca.crt")


def test_a_missing_encryption_key_is_named_and_a_loose_file_supplies_it(tmp_path: Path) -> None:
    site = Site(tmp_path, os.urandom(32))

    def refusals(backup: ChosenBackup) -> list[str]:
        blank = backup.surveys[0].model_copy(update={"inventory": None})
        return [
            each.text
            for each in check_bundles(KUBEADM, site.spec, ObservedCluster((blank,), {}), backup, request("new-hosts"))
        ]

    (refusal,) = refusals(site.imported(site.save(site.below(PKI))))
    assert f"needs {ENCRYPTION}, which the import lacks. The Secrets cannot be read" in refusal
    backup = site.imported(site.save(site.below(PKI) | {"keys.yaml": site.files[ENCRYPTION]}))
    assert (refusals(backup), backup.manifest.bundles[1].encryption_keys) == ([], ("aescbc:key1",))


def encrypted_secret(key: bytes) -> dict[str, bytes]:
    padder, cipher = PKCS7(128).padder(), Cipher(algorithms.AES(key), modes.CBC(bytes(16))).encryptor()
    body = cipher.update(padder.update(b'{"kind":"Secret"}') + padder.finalize()) + cipher.finalize()
    return {"/registry/secrets/default/login": b"k8s:enc:aescbc:v1:key1:" + bytes(16) + body}


def test_an_encryption_key_with_only_the_right_name_is_refused(tmp_path: Path) -> None:
    key = os.urandom(32)
    site = Site(tmp_path, key)
    site.snapshot = dated_snapshot(MARCH, more=records_of(N1, site.files) | encrypted_secret(key))

    error = site.start(site.save(site.below(PKI) | {"enc.yaml": encryption_config(os.urandom(32))})).error

    assert error["message"] == "the key aescbc:key1 in enc.yaml does not decrypt the snapshot's Secrets"
    assert site.imported(site.save({"enc.yaml": site.files[ENCRYPTION]})).has_keys


def test_a_mirror_pod_from_before_the_encryption_does_not_drop_it(tmp_path: Path) -> None:
    key = os.urandom(32)
    site = Site(tmp_path, key)
    earlier = site.files | {API: apiserver_manifest(N1, encryption=False)}
    site.snapshot = dated_snapshot(MARCH, more=records_of(N1, earlier) | encrypted_secret(key))

    assert site.imported(site.save(site.files)).manifest.bundles[0].encryption_keys == ("aescbc:key1",)


def test_the_last_import_of_a_snapshot_is_the_one_that_is_used(tmp_path: Path) -> None:
    site = Site(tmp_path, os.urandom(32))
    for attempt in range(5):
        last = site.imported(site.save(site.below(PKI) | {"enc.yaml": f"{site.files[ENCRYPTION]}# {attempt}\n"}))
        ranked = read_assessments(site.services.reader, "prod-1", site.services.clock())
        source = best_stored(site.services, site.spec, ranked, ObservedCluster((), {}))
        assert source is not None
        assert source.backup == last.manifest.backup_id
        assert assessment_findings(site.services.reader, "prod-1", source.backup, site.services.clock()) == ()


def test_new_keys_are_created_only_on_request_and_never_preferred(site: Site) -> None:
    alone = site.save({}, "alone")
    bare = site.imported(alone)
    assert (bare.manifest.bundles, len(bare.surveys)) == ((), 2)

    new = site.imported(alone, "--new-keys")
    assert (new.has_new_keys, newest_with_files(site.services, site.spec)) == (True, None)
    assert files_for(site.services, site.spec, bare).manifest == new.manifest

    folder = site.save(site.below(PKI))
    assert site.start(folder, "--new-keys").error["code"] == "companion_invalid"
    own = site.imported(folder)
    assert [files_for(site.services, site.spec, each).manifest for each in (bare, new)] == [own.manifest] * 2


def test_imports_with_new_keys_do_not_displace_the_only_copy_of_the_clusters_own(site: Site) -> None:
    own, newer = site.imported(site.save(site.below(PKI))).manifest.backup_id, []
    for day in (1, 2):
        site.snapshot = dated_snapshot(MARCH + timedelta(days=day), more=site.records)
        newer.append(site.imported(site.save({}, "alone"), "--new-keys").manifest.backup_id)
    site.services.clock.advance(timedelta(days=8))
    ranked = read_assessments(site.services.reader, "prod-1", site.services.clock())

    verdicts = decide(
        [each.entry for each in ranked], RetentionSpec(keep_last=1, keep_at_least=1), now=site.services.clock()
    )

    assert {each.backup_id for each in verdicts if each.keep} == {own, newer[-1]}
    assert newest_with_fallbacks(ranked, 1, with_bundles={own, *newer}) == {own, newer[-1]}


@pytest.mark.parametrize(("name", "release", "count"), [("134-a", "v1.34.3", 1), ("a", "v1.20.2", 3)])
def test_real_snapshots_describe_their_machines(site: Site, name: str, release: str, count: int) -> None:
    site.snapshot, site.services.clock.now = real_snapshot(name), datetime(2030, 1, 1, tzinfo=UTC)
    backup = site.imported(site.save({}), "--new-keys")

    assert [(each.kubernetes_version, each.missing) for each in backup.surveys] == [(release, ())] * count
    assert backup.verified is not None
    assert len(backup.verified.database.authorities) == 1


@pytest.mark.parametrize(
    "names", [("etcd-2026-03-09.db", "etcd-2026-03-18.db"), ("2026-03-09/s.db", "2026-03-18/s.db")]
)
def test_a_folder_of_dated_snapshots_offers_the_newest(site: Site, names: tuple[str, str]) -> None:
    folder = site.save(site.below(PKI), "my backups")
    (folder / "snapshot.db").unlink()
    for name, body in zip(reversed(names), (site.snapshot, dated_snapshot()), strict=True):
        (folder / name).parent.mkdir(exist_ok=True)
        (folder / name).write_bytes(body)

    command = shlex.split(site.start(folder).error["hint"].partition("holdfast backup import prod-1")[2])

    assert site.imported(*command[:-1]).has_keys


def test_an_import_supplies_the_mounted_files_that_it_can(site: Site) -> None:
    paths = ("/etc/kubernetes/super-admin.conf", "/etc/vip/given.conf", "/etc/vip/lost.conf")
    spec = {"containers": [{"name": "kube-vip"}], "volumes": [{"hostPath": {"path": each}} for each in paths]}
    manifest = yaml.safe_dump({"kind": "Pod", "metadata": {"name": "kube-vip"}, "spec": spec})
    site.snapshot = dated_snapshot(MARCH, more=records_of(N1, site.files | {f"{MANIFESTS}/kube-vip.yaml": manifest}))
    backup = site.imported(site.save(site.below(PKI) | {"given.conf": "address 192.0.2.100\n"}))

    tree = site.unpack(backup, "n1")
    (user,) = yaml.safe_load((tree / paths[0].lstrip("/")).read_text())["users"]
    certificate = base64.b64decode(user["user"]["client-certificate-data"])
    (tree / PKI.lstrip("/") / "super-admin.crt").write_bytes(certificate)
    verify(tree, "super-admin", "ca", "-purpose", "sslclient")
    assert "O=system:masters" in x509.load_pem_x509_certificate(certificate).subject.rfc4514_string()
    assert (tree / paths[1].lstrip("/")).is_file()
    assert paths_to_find(backup.surveys) == ["/etc/resolv.conf", paths[2]]
