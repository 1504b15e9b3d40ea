"""Snapshots whose contents show when, and of which cluster, they were taken."""

from datetime import datetime
from pathlib import Path

from builders.bolt_writer import etcd_database, put, varint, with_checksum
from holdfast_emulator.pki import issue_ca

UID, OTHER_UID = "11111111-2222-3333-4444-555555555555", "99999999-2222-3333-4444-555555555555"


def _field(number: int, body: bytes) -> bytes:
    return varint(number << 3 | 2) + varint(len(body)) + body


def stored_lease(renewed_at: datetime, namespace: str = "kube-system", holder: str = "n1") -> bytes:
    """Return a Lease as kube-apiserver stores it."""
    metadata = _field(1, b"kube-scheduler") + _field(3, namespace.encode())
    spec = _field(1, holder.encode()) + _field(4, b"\x08" + varint(int(renewed_at.timestamp())) + b"\x10\0")
    kind = _field(1, b"coordination.k8s.io/v1") + _field(2, b"Lease")
    return b"k8s\0" + _field(1, kind) + _field(2, _field(1, metadata) + _field(2, spec))


def dated_snapshot(
    renewed_at: datetime | None = None, *, uid: str = UID, keys: int = 20, more: dict[str, bytes] | None = None
) -> bytes:
    namespace = f'{{"apiVersion":"v1","kind":"Namespace","metadata":{{"name":"kube-system","uid":"{uid}"}}}}'
    values = {"/registry/namespaces/kube-system": namespace.encode()}
    values |= {f"/registry/configmaps/default/c{number}": b"x" for number in range(keys)} | (more or {})
    if renewed_at:
        values["/registry/leases/kube-system/kube-scheduler"] = stored_lease(renewed_at)
    records = [put(revision, key.encode(), value) for revision, (key, value) in enumerate(values.items(), 2)]
    return with_checksum(etcd_database(records, member="etcd-2"))


def pki_folder(parent: Path) -> Path:
    """Write the least that counts as kubeadm's PKI folder, with a new CA."""
    folder, ca = parent / "pki", issue_ca()
    folder.mkdir()
    key = ca.issue_client().key
    for name, content in {"ca.crt": ca.certificate, "ca.key": key, "sa.key": key}.items():
        (folder / name).write_text(content)
    return folder
