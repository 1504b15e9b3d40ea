"""The runbook's commands, run with the real tools on a backup that the engine made."""

import base64
import json
import re
import subprocess
import tarfile
from pathlib import Path

import pytest

from builders.fake_node_backups import CLUSTER
from builders.fake_node_restores import restorable_cluster
from builders.machine import BackupMachine
from builders.real_etcd import real_snapshot
from builders.services import START, MemoryServices, services_with
from builders.single_backup import convert_to_gzip, one_backup, only_backup
from doubles.memory_signing import MemorySigningKey
from holdfast.adapters.signing.public_keys import pem
from holdfast.backup.inspect import unpack_stream
from holdfast.catalogue.catalog import load_manifest
from holdfast.catalogue.signing import public_key_info
from holdfast.common.naming import backup_key
from holdfast.runtime.workstation.etcd_binaries import etcd_binary

RUNBOOK = Path(__file__).resolve().parents[2] / "docs" / "runbooks" / "restore-by-hand.md"


def commands(word: str) -> list[str]:
    """Return the runbook's indented commands that begin with `word`, with continuation lines joined."""
    text = RUNBOOK.read_text().replace("\\\n", " ")
    return [line.strip() for line in re.findall(r"^ {7}(\S.*)$", text, re.MULTILINE) if line.strip().startswith(word)]


def shell(command: str, folder: Path) -> str:
    result = subprocess.run(["sh", "-euc", command], cwd=folder, capture_output=True, text=True, check=False)
    assert result.returncode == 0, f"{command}: {result.stderr}"
    return result.stdout


@pytest.fixture(params=["zstd", "gzip"])
def fetched(request: pytest.FixtureRequest, tmp_path: Path) -> Path:
    """Provide the files that the runbook's `aws s3 cp` commands fetch: a real database, in zstd or gzip."""
    services = services_with()
    services.member.snapshot_file = real_snapshot("a")
    BackupMachine(services).execute("prod-1", START)
    if request.param == "gzip":
        convert_to_gzip(services, only_backup(services))
    for key, stored in services.bucket.objects.items():
        if not key.startswith("prod-1/runs/"):
            (tmp_path / key.rpartition("/")[2]).write_bytes(stored.body)
    return tmp_path


def test_the_runbook_unpacks_compares_and_restores(fetched: Path) -> None:
    manifest = json.loads((fetched / "manifest.json").read_text())
    packed = manifest["snapshot"]["key"].rpartition("/")[2]
    assert (fetched / packed).is_file()
    (unpack,) = (command for command in commands("umask") if packed in command)
    shell(unpack, fetched)
    assert (fetched / "snapshot.db").read_bytes() == real_snapshot("a")
    (body,) = commands("head")
    (trailer,) = commands("tail")
    assert shell(body, fetched).split()[0] == shell(trailer, fetched).strip()

    (restore,) = commands("etcdutl")
    restore = restore.split("--bump-revision")[0]  # the wheel's etcdutl is older than the flag
    for word, value in {"/var/lib/etcd.restored-TIME": "restored", "NODE": "n1", "IP": "10.0.0."}.items():
        restore = restore.replace(word, value)
    restore = restore.replace("https://10.0.0.:2380", "https://10.0.0.1:2380")
    shell(f"{etcd_binary('etcdutl')} {restore.removeprefix('etcdutl ')}", fetched)
    assert (fetched / "restored" / "member" / "snap" / "db").is_file()


def signed_backup(folder: Path) -> MemoryServices:
    """Write a backup's objects and the public key to `folder`."""
    services = one_backup()
    for key, stored in services.bucket.objects.items():
        if not key.startswith("prod-1/runs/"):
            (folder / key.rpartition("/")[2]).write_bytes(stored.body)
    (folder / "public-key.pem").write_text(public_key_info(services.signing).public_key)
    return services


def verify_with_openssl(folder: Path) -> str:
    """Run the runbook's signature check and return openssl's output."""
    (extract,) = commands("sed")
    (verify,) = (command for command in commands("openssl") if "-verify" in command)
    shell(extract, folder)
    return subprocess.run(
        ["sh", "-c", f"{verify} 2>&1"], cwd=folder, capture_output=True, text=True, check=False
    ).stdout


def test_openssl_verifies_the_manifest_signature(tmp_path: Path) -> None:
    services = signed_backup(tmp_path)
    assert "Verified OK" in verify_with_openssl(tmp_path)
    manifest = tmp_path / "manifest.json"
    body = manifest.read_bytes()
    manifest.write_bytes(body.replace(b"prod-1", b"prod-2"))
    assert "Verif" in verify_with_openssl(tmp_path)
    assert "OK" not in verify_with_openssl(tmp_path)
    manifest.write_bytes(body)
    (tmp_path / "public-key.pem").write_text(pem(MemorySigningKey().public_key()))
    assert "OK" not in verify_with_openssl(tmp_path)
    assert services.signing.key


def test_public_key_is_extracted_from_the_kms_response(tmp_path: Path) -> None:
    key = MemorySigningKey()
    (tmp_path / "answer").write_text(base64.b64encode(key.public_key()).decode() + "\n")
    (get,) = commands("aws kms")
    shell(get.replace(get.partition(" | ")[0], "cat answer"), tmp_path)
    (convert,) = (command for command in commands("openssl") if "pkey -pubin" in command)
    shell(convert, tmp_path)
    assert (tmp_path / "public-key.pem").read_text() == pem(key.public_key())


def run_verification_block(folder: Path, services: MemoryServices, page: str) -> "subprocess.CompletedProcess[str]":
    """Run the verification block of a backup's runbook, with a stub `aws` that copies from the in-memory bucket."""
    (block,) = (each for each in re.findall(r"```sh\n(.*?)```", page, re.DOTALL) if "public-key.pem ]" in each)
    for key, stored in services.bucket.objects.items():
        path = folder / "s3" / key
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(stored.body)
    aws = 'aws() { cp "s3/${3#s3://snapshots/}" "$4"; }\nSNAPSHOTS=snapshots\n'
    return subprocess.run(["sh", "-eu"], input=aws + block, cwd=folder, capture_output=True, text=True, check=False)


def test_runbook_of_a_backup_detects_tampering(tmp_path: Path) -> None:
    services, _, backup = restorable_cluster()
    page = services.bucket.read(backup_key(CLUSTER, backup, "runbook.md")).decode()
    snapshot = services.bucket.read(load_manifest(services.bucket, CLUSTER, backup)[0].snapshot.key)
    with (tmp_path / "snapshot.db").open("wb") as raw:
        unpack_stream([snapshot], raw)
    result = run_verification_block(tmp_path, services, page)
    assert "not checked" in result.stdout
    (tmp_path / "public-key.pem").write_text(public_key_info(services.signing).public_key)
    result = run_verification_block(tmp_path, services, page)
    assert result.returncode == 0, result.stderr
    assert "Verified OK" in result.stdout
    assert '"sha256": "' in result.stdout

    (tmp_path / "snapshot.db").write_bytes(b"doctored" * 200)
    assert run_verification_block(tmp_path, services, page).returncode != 0
    (tmp_path / "public-key.pem").write_text(pem(MemorySigningKey().public_key()))
    assert run_verification_block(tmp_path, services, page).returncode != 0


@pytest.mark.parametrize("tool", ["zstd", "gzip"])
def test_the_runbook_unpacks_a_bundle_with_its_modes(tool: str, tmp_path: Path) -> None:
    key = tmp_path / "sa.key"
    key.write_bytes(b"not a real key")
    key.chmod(0o600)
    with tarfile.open(tmp_path / "plain.tar", "w") as tar:
        tar.add(key, "etc/kubernetes/pki/sa.key")
    shell(f"{tool} -c plain.tar > NODE.tar", tmp_path)

    (unpack,) = (command for command in commands("umask") if "NODE.tar" in command)
    shell(unpack.replace("zstd -dc", f"{tool} -dc"), tmp_path)
    unpacked = tmp_path / "files" / "NODE" / "etc" / "kubernetes" / "pki" / "sa.key"
    assert (unpacked.read_bytes(), unpacked.stat().st_mode & 0o777) == (b"not a real key", 0o600)
