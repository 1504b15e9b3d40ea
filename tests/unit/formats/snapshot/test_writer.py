"""The snapshot writer, judged by etcd."""

import base64
import io
from pathlib import Path

import pytest

from builders.real_etcd import real_snapshot, restore, running_etcd
from holdfast.formats.snapshot.bolt import BoltFile
from holdfast.formats.snapshot.events import delete_event, put_event
from holdfast.formats.snapshot.inventory import read_summary
from holdfast.formats.snapshot.live import live_keys
from holdfast.formats.snapshot.merge import merge
from holdfast.formats.snapshot.source import BytesSource
from holdfast.formats.snapshot.writer import write_snapshot


def _written(count: int, size: int) -> bytes:
    file = io.BytesIO()
    records = (put_event(b"/k/%d" % number, bytes(size), number).record for number in range(count + 1, 1, -1))
    write_snapshot(file, records, revision=count + 1)
    return file.getvalue()


@pytest.mark.parametrize("leaves", [0, 1, 2, 100, 101, 102, 103, 201, 202, 203])
def test_every_shape_of_tree_can_be_read_back(leaves: int) -> None:
    source = BytesSource(_written(leaves, 17_000)[:-32])

    assert read_summary(source, "0" * 64, source.size).live_keys == leaves


def test_records_out_of_order_are_refused() -> None:
    with pytest.raises(ValueError, match="out of order"):
        write_snapshot(io.BytesIO(), [put_event(b"a", b"", 2).record, put_event(b"b", b"", 3).record], revision=3)


def test_etcd_serves_changes_and_compacts_a_written_snapshot(tmp_path: Path) -> None:
    snapshot = _written(1030, 1600)
    (tmp_path / "db").write_bytes(snapshot)
    assert restore(tmp_path / "db", tmp_path / "data").returncode == 0

    with running_etcd(tmp_path / "data") as etcd:
        assert etcd.live_keys() == {b"/k/%d" % number: 1600 for number in range(2, 1032)}
        assert etcd.etcdctl("del", "/k/", "--prefix")["deleted"] == 1030
        etcd.put("/new", b"1")
        etcd.etcdctl("compact", "1033", "--physical")
        assert etcd.live_keys() == {b"/new": 1}


def test_a_real_snapshot_merged_with_events_has_their_keys_and_leases(tmp_path: Path) -> None:
    base = BytesSource(real_snapshot("a")[:-32])
    before = {each.key: len(each.value) for each in live_keys(base)}
    start = read_summary(base, "0" * 64, 0).head.revision
    changed, removed = sorted(key for key in before if b"/configmaps/" in key)[:2]
    events = [
        put_event(changed, b"new", start + 1, created=5, version=7),
        put_event(b"/leased", b"x", start + 1, sub=1, lease=0x1234),
        put_event(b"/registry/masterleases/192.0.2.9", b"x", start + 1, sub=2, lease=0x99),
        delete_event(removed, start + 2),
    ]
    with (tmp_path / "db").open("w+b") as file:
        merge(file, base, reversed(events), revision=start + 2, lease_ttls={0x1234: 777})
    merged = BytesSource((tmp_path / "db").read_bytes()[:-32])
    assert restore(tmp_path / "db", tmp_path / "data").returncode == 0

    with running_etcd(tmp_path / "data") as etcd:
        assert etcd.etcdctl("lease", "timetolive", "1234")["granted-ttl"] == 777
        (stored,) = etcd.etcdctl("get", changed.decode(), f"--rev={start + 2}")["kvs"]
        assert (base64.b64decode(stored["value"]), stored["create_revision"], stored["version"]) == (b"new", 5, 7)
        keys = etcd.etcdctl("get", "", "--prefix", "--keys-only", f"--rev={start + 2}")["kvs"]
    added = {b"/leased", b"/registry/masterleases/192.0.2.9"}
    assert {base64.b64decode(each["key"]) for each in keys} == before.keys() - {removed} | added
    assert dict(BoltFile(merged).items(b"lease"))[(0x99).to_bytes(8, "big")].endswith(b"\x10\x0f")
    assert read_summary(merged, "0" * 64, 0).head.revision == start + 2
