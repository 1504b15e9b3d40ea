"""An in-memory backup that real etcd binaries can restore, and etcd release archives."""

import hashlib
import io
import json
import tarfile
import uuid
from collections.abc import Mapping
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

from builders.bolt_writer import etcd_database, put, with_checksum
from builders.etcd_facts import etcd_facts, status
from builders.machine import BackupMachine
from builders.object_backups import config_map
from builders.services import START, HealthyEtcd, MemoryServices, services_with
from builders.single_backup import CLUSTER, only_backup, rewrite_manifest
from holdfast.catalogue.rules.drill_record_key import new_drill_id
from holdfast.common.naming import VERIFIED, backup_key, bundle_key
from holdfast.fleet.drills.drill import Runner, run_drill
from holdfast.models.drill import DrillRecord, DrillRequest
from holdfast.runtime.workstation.etcd_binaries import etcd_binary, etcd_version

# The start of an ELF header for each architecture.
AMD64, ARM64 = (b"\x7fELF" + bytes(14) + machine for machine in (b"\x3e\0", b"\xb7\0"))


@dataclass
class DrillScene:
    services: MemoryServices
    backup: str
    runner: Runner

    def key(self, name: str) -> str:
        return backup_key(CLUSTER, self.backup, name)

    def run(self, **runner: Any) -> DrillRecord:
        drill_id = new_drill_id(self.services.clock(), uuid.uuid4().hex)
        request = DrillRequest(cluster=CLUSTER, backup=self.backup)
        return run_drill(self.services, request, drill_id, replace(self.runner, **runner))

    def change_report(self, **database: Any) -> None:
        report = json.loads(self.services.bucket.read(self.key(VERIFIED)))
        report["database"] |= database
        self.services.bucket.put(self.key(VERIFIED), json.dumps(report).encode())

    def add_bundle(self, encryption_config: bytes) -> None:
        body, key = tar_gz({"etc/kubernetes/enc.yaml": encryption_config}), bundle_key(CLUSTER, self.backup, "n1")
        self.services.secrets.put(key, body)
        bundle = {"node": "n1", "key": key, "size": len(body), "compression": "gzip", "files": 1}
        rewrite_manifest(self.services, self.backup, bundles=[bundle | {"object_sha256": sha256(body)}])


def drill_scene(work_dir: Path, snapshot: bytes | None = None, version: str = "") -> DrillScene:
    """Return a verified backup of `snapshot`, taken from an etcd of `version` (default: the local one)."""
    services = services_with()
    facts = etcd_facts(*(status(number, version=version or etcd_version()) for number in (1, 2, 3)))
    services.member = HealthyEtcd(facts_result=facts, snapshot_file=snapshot or _config_maps())
    assert BackupMachine(services).execute(CLUSTER, START).status == "succeeded"
    runner = Runner(name="test", work_dir=work_dir, search_path=(etcd_binary("etcd").parent,), timeout_s=300)
    return DrillScene(services, only_backup(services), runner)


def _config_maps() -> bytes:
    return with_checksum(etcd_database([config_map(number, f"c{number}") for number in range(2, 40)]))


def snapshot_of(values: Mapping[bytes, bytes]) -> bytes:
    return with_checksum(etcd_database([put(number, *item) for number, item in enumerate(values.items(), start=2)]))


def etcd_release(version: str, program: bytes | None = None) -> bytes:
    """Return an archive with the layout of an official release, by default with the local programs."""
    folder = f"etcd-v{version}-linux-amd64"
    paths = (etcd_binary("etcd"), etcd_binary("etcdutl"))
    return tar_gz({f"{folder}/{path.name}": program or path.read_bytes() for path in paths})


def tar_gz(files: Mapping[str, bytes]) -> bytes:
    buffer = io.BytesIO()
    with tarfile.open(fileobj=buffer, mode="w:gz", compresslevel=0) as archive:
        for name, content in files.items():
            member = tarfile.TarInfo(name)
            member.size = len(content)
            archive.addfile(member, io.BytesIO(content))
    return buffer.getvalue()


def sha256(content: bytes) -> str:
    return hashlib.sha256(content).hexdigest()
