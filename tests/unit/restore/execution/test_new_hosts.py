"""The files for a restore onto new hosts come from the first bundle that has them, and only if it is unmodified."""

import io
import json
import tarfile
from collections.abc import Mapping
from hashlib import sha256
from pathlib import Path
from typing import Any

import pytest
import zstandard

from builders import restore_shapes as shapes
from builders.command_line import holdfast
from builders.services import MemoryServices
from builders.specs import cluster_spec
from doubles.rke1.state import rke_state
from holdfast.adapters.storage.memory import MemoryBucket
from holdfast.errors import HoldfastError, RefusedError
from holdfast.models.backup import Manifest
from holdfast.restore.execution.new_hosts import files_for_new_hosts, next_commands, put_files
from holdfast_emulator.pki import issue_ca

NAME = "etc/kubernetes/cluster.rkestate"
STATE = json.dumps(rke_state(issue_ca("kube-ca"), ["10.0.0.1"])).encode()


def packed(files: Mapping[str, bytes]) -> bytes:
    out = io.BytesIO()
    with tarfile.open(fileobj=out, mode="w") as archive:
        for name, body in files.items():
            entry = tarfile.TarInfo(name)
            entry.size = len(body)
            archive.addfile(entry, io.BytesIO(body))
    return zstandard.compress(out.getvalue())


@pytest.fixture
def services() -> MemoryServices:
    return MemoryServices()


def sealed(services: MemoryServices, *bundles: bytes, driver: str = "rke1") -> Manifest:
    """Store the bundles of n1, n2, ... in the secrets bucket, and return their manifest."""
    entries: list[dict[str, Any]] = []
    for number, body in enumerate(bundles, 1):
        key = f"prod-1/{shapes.BACKUP}/n{number}/bundle.tar"
        services.secrets.put(key, body)
        sent = {"size": len(body), "object_sha256": sha256(body).hexdigest(), "compression": "zstd", "files": 1}
        entries.append({"node": f"n{number}", "key": key, **sent})
    manifest = shapes.backup(shapes.Shape(3), bundles=entries).manifest
    return manifest.model_copy(update={"source": manifest.source.model_copy(update={"driver": driver})})


def test_the_state_file_comes_from_the_first_bundle_that_has_it(services: MemoryServices) -> None:
    manifest = sealed(
        services, packed({"etc/kubernetes/ssl/kube-ca.pem": b"x"}), packed({NAME: STATE, "z": b"y" * 9999})
    )
    files = files_for_new_hosts(services, manifest)
    assert (set(files), files["cluster.rkestate"]) == ({"cluster.rkestate", "cluster.yml"}, STATE)


@pytest.mark.parametrize(
    ("driver", "bundles", "code"),
    [
        ("rke1", [], "state_file_missing"),
        ("rke1", [packed({"other": b"x"})], "state_file_missing"),
        ("kubeadm", [packed({NAME: STATE})], "mode_unsupported"),
        ("rke1", [packed({NAME: b"{}"})], "state_file_unreadable"),
        ("rke1", [b"no archive"], "object_sha256_mismatch"),
    ],
)
def test_a_missing_or_invalid_state_file_is_refused(
    services: MemoryServices, driver: str, bundles: list[bytes], code: str
) -> None:
    with pytest.raises(HoldfastError) as caught:
        files_for_new_hosts(services, sealed(services, *bundles, driver=driver))
    assert (caught.value.code, bool(caught.value.hint)) == (code, True)


def test_a_modified_bundle_is_not_used(services: MemoryServices) -> None:
    """Anyone who can write the state file controls the cluster that is built from it."""
    manifest = sealed(services, packed({NAME: STATE}))
    other = packed({NAME: STATE.replace(b"10.0.0.1", b"10.6.6.6")})
    services.secrets.put(manifest.bundles[0].key, other + b" " * (manifest.bundles[0].size - len(other)))
    with pytest.raises(HoldfastError, match="object_sha256_mismatch"):
        files_for_new_hosts(services, manifest)


def test_files_are_private_and_never_overwritten(tmp_path: Path) -> None:
    (path,) = put_files(tmp_path, {"cluster.yml": b"a"})
    assert path.stat().st_mode & 0o777 == 0o600
    with pytest.raises(RefusedError, match="file_exists"):
        put_files(tmp_path, {"cluster.yml": b"b"})
    assert path.read_bytes() == b"a"


def test_an_unregistered_cluster_still_gets_its_commands(services: MemoryServices) -> None:
    manifest = sealed(services)
    assert "root@HOST" in next_commands(services, manifest, "x")[1]
    spec = cluster_spec(driver="rke1", transport=shapes.spec(shapes.Shape(3)).transport)
    services.clusters.put(spec, replace=True)
    assert "root@HOST" not in next_commands(services, manifest, "x")[1]


def test_nothing_is_fetched_when_the_state_file_is_missing(services: MemoryServices, tmp_path: Path) -> None:
    manifest = sealed(services)
    services.store = MemoryBucket()
    services.store.put(f"prod-1/{shapes.BACKUP}/manifest.json", manifest.model_dump_json().encode())
    ended = holdfast(
        "backup", "download", "prod-1", shapes.BACKUP, str(tmp_path), "--new-hosts", "-o", "json", services=services
    )
    assert (ended.error["code"], list(tmp_path.iterdir())) == ("state_file_missing", [])
