"""For K3s and RKE2 over a direct etcd connection, the server token comes from the secret with the certificate."""

import io
import json
import tarfile
from pathlib import Path

import pytest

from builders.fake_node_backups import CLUSTER, leftovers, run
from builders.machine import BackupMachine
from builders.services import START, MemoryServices, client_secret, services_with
from builders.specs import cluster_spec
from holdfast.backup.preflight.check import check_cluster
from holdfast.backup.verification import verify_and_record
from holdfast.catalogue.catalog import find_backup, load_manifest
from holdfast.distributions.k3s.distribution import token_key
from holdfast.errors import RefusedError

PASSWORD = "s:e/cret"
TOKEN = f"K10{'ab' * 32}::server:{PASSWORD}"


def cluster_with(token: str | None, driver: str = "k3s") -> MemoryServices:
    services = services_with(cluster_spec(driver=driver))
    services.member.keys = (token_key(PASSWORD), "/registry/namespaces/default")
    secret = json.loads(client_secret()) | ({"server_token": token} if token else {})
    services.credentials.put(f"holdfast/{CLUSTER}/etcd", json.dumps(secret))
    return services


def test_the_database_key_is_the_hash_of_the_password_alone() -> None:
    assert token_key("secret") == "/bootstrap/2bb80d537b1d"
    assert {token_key(each) for each in (PASSWORD, TOKEN)} == {token_key(PASSWORD)}


@pytest.mark.parametrize("driver", ["k3s", "rke2"])
@pytest.mark.parametrize("token", [PASSWORD, f"\ufeff {TOKEN}\r\n"])
def test_a_matching_token_is_stored_in_the_secrets_bucket_and_the_backup_is_verified(driver: str, token: str) -> None:
    services = cluster_with(token, driver)
    outcome = run(services)
    assert outcome.status == "succeeded", outcome.error
    manifest, body = load_manifest(services.reader, CLUSTER, outcome.backup_id or "")
    (bundle,) = manifest.bundles
    with tarfile.open(fileobj=io.BytesIO(services.secrets.read(bundle.key))) as archive:
        assert [each.name for each in archive] == ["server-token"]
        file = archive.extractfile("server-token")
        assert file
        assert file.read().decode().endswith(f"{PASSWORD}\n")
    assert PASSWORD.encode() not in body
    entry = find_backup(services.reader, CLUSTER, manifest.backup_id)
    assert entry
    assert entry.state == "verified"
    assert leftovers(services) == []


def test_a_backup_without_a_token_is_sealed_but_never_verified(tmp_path: Path) -> None:
    services = cluster_with(None)
    outcome = run(services)
    assert outcome.status == "succeeded", outcome.error
    assert any("no server token" in each for each in outcome.warnings)
    entry = find_backup(services.reader, CLUSTER, outcome.backup_id or "")
    assert entry
    assert entry.state == "sealed"
    with pytest.raises(RefusedError, match="server_token_missing") as refused:
        verify_and_record(services, CLUSTER, entry.backup_id, work_dir=tmp_path)
    assert "cluster check" in refused.value.hint


def test_a_wrong_token_fails_the_backup_and_the_check_shows_how_to_fix_it() -> None:
    services = cluster_with("another")
    outcome = run(services)
    assert outcome.error
    assert outcome.error.code == "server_token_unfit"
    found = check_cluster(services, services.clusters.get(CLUSTER), "check", wait=lambda _: None)
    (finding,) = (each for each in found.findings if each.code == "server_token_unfit")
    assert f"holdfast credentials etcd {CLUSTER}" in finding.hint


def test_other_distributions_need_no_token() -> None:
    services = cluster_with(None, "kubeadm")
    machine = BackupMachine(services)
    assert machine.execute(CLUSTER, START).warnings == ()
    assert services.secrets.objects == {}
