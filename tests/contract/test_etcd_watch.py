"""The watch and the capture against real etcd members, which also judge every recovered revision."""

import base64
import http.client
import io
import json
import random
import shutil
import ssl
from collections.abc import Iterator
from contextlib import closing, suppress
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

import pytest

from builders.leaks import assert_leaks_nothing
from builders.machine import BackupMachine
from builders.services import MemoryServices, services_with
from builders.specs import cluster_spec
from doubles.memory_etcd import FakeEtcdCluster
from holdfast.adapters.etcd.base import MAX_BACKLOG_BYTES
from holdfast.adapters.etcd.revisions import MAX_POLL_BYTES, Revisions, WatchResponse
from holdfast.adapters.etcd.watch_messages import gateway_responses
from holdfast.adapters.tls import load_key_pair
from holdfast.common.log_keys import parse_timeline_id
from holdfast.continuous.capture import capture_once
from holdfast.continuous.log import Log, list_log
from holdfast.continuous.merging import merge_log
from holdfast.continuous.rules.proof import proof_key
from holdfast.errors import TransientError
from holdfast.formats.snapshot.events import Event, delete_event, put_event
from holdfast.formats.snapshot.source import BytesSource
from holdfast.models.continuous import CaptureState
from holdfast.models.log_status import LogProof
from holdfast_emulator.etcd_cluster import LocalEtcd

CLUSTER = "prod-1"
ALL_KEYS: dict[str, Any] = {"key": "AA==", "range_end": "AA=="}


def now() -> datetime:
    return datetime.now(UTC)


def b64(data: bytes) -> str:
    return base64.b64encode(data).decode()


def call(etcd: LocalEtcd, path: str, member: int = 0, **body: Any) -> Any:
    """Call etcd's JSON gateway, which shares no code with Holdfast's client."""
    context = ssl.create_default_context(cadata=etcd.tls.ca.get_secret_value())
    load_key_pair(context, etcd.tls.cert.get_secret_value(), etcd.tls.key.get_secret_value())
    address = etcd.endpoints[member].removeprefix("https://")
    with closing(http.client.HTTPSConnection(address, context=context, timeout=60)) as connection:
        connection.request("POST", f"/v3/{path}", json.dumps(body))
        response = connection.getresponse()
        assert response.status == http.HTTPStatus.OK, response.read()
        return json.load(response)


def head_of(etcd: LocalEtcd) -> int:
    return int(call(etcd, "kv/range", key="AA==")["header"]["revision"])


@dataclass
class Scene:
    etcd: LocalEtcd
    services: MemoryServices

    def capture(self) -> CaptureState:
        return capture_once(self.services, CLUSTER)

    def log(self, state: CaptureState) -> Log:
        return Log(self.services.reader, CLUSTER, list_log(self.services.reader, CLUSTER, state.timeline))

    def snapshot(self) -> bytes:
        with self.etcd.client().snapshot(self.etcd.endpoints[0]) as blobs:
            return b"".join(blobs)


def scene_of(etcd: LocalEtcd) -> Scene:
    services = services_with(cluster_spec(continuous=True))
    services.member = etcd.client()  # type: ignore[assignment]
    return Scene(etcd, services)


@pytest.fixture(scope="module")
def etcd(tmp_path_factory: pytest.TempPathFactory) -> Iterator[LocalEtcd]:
    with LocalEtcd.start(tmp_path_factory.mktemp("etcd"), members=1) as running:
        yield running


def test_captures_leave_no_connection_open(etcd: LocalEtcd) -> None:
    scene = scene_of(etcd)

    def capture() -> None:
        etcd.writer().put(b"/leak", b"x")
        scene.services.clock.advance(timedelta(minutes=1))
        scene.capture()

    assert_leaks_nothing(capture, 30)


def test_the_double_polls_like_etcd(etcd: LocalEtcd) -> None:
    lease = int(call(etcd, "lease/grant", TTL=3600)["ID"])
    first = etcd.writer().put_many([(b"/same/a", b"1"), (b"/same/b", b"")])
    call(etcd, "kv/put", key=b64(b"/same/a"), value=b64(b"2"), lease=lease)
    etcd.writer().delete_prefix(b"/same/")
    etcd.writer().compact(first)
    events = [
        put_event(b"/same/a", b"1", first),
        put_event(b"/same/b", b"", first, sub=1),
        put_event(b"/same/a", b"2", first + 1, created=first, version=2, lease=lease),
        delete_event(b"/same/a", first + 2),
        delete_event(b"/same/b", first + 2, sub=1),
    ]
    client, endpoint, moment = etcd.client(), etcd.endpoints[0], now()
    double = FakeEtcdCluster(client.facts(), events=events, compact_revision=first, lease_ttls={lease: 3600})
    with client.watch(endpoint) as real, double.watch(endpoint) as fake:
        assert real.poll(first, now).events == events
        head = real.poll(0, now).head
        double.raft_offset = head.raft_index_after - head.revision
        for revision in (0, *range(max(first - 1, 1), first + 4)):
            assert real.poll(revision, lambda: moment) == fake.poll(revision, lambda: moment), revision


def test_real_snapshots_prove_the_captured_log(etcd: LocalEtcd) -> None:
    scene = scene_of(etcd)
    services, writer = scene.services, etcd.writer()
    scene.capture()

    def prove() -> str:
        services.clock.advance(timedelta(seconds=1))
        outcome = BackupMachine(services, on_wait=lambda _: scene.capture()).execute(CLUSTER, services.clock())
        return LogProof.model_validate_json(services.bucket.read(proof_key(CLUSTER, str(outcome.backup_id)))).result

    assert prove() == "first"
    writer.put_many([(b"/proof/a", b"1"), (b"/proof/b", b""), (b"/proof/gone", b"1")])
    call(etcd, "kv/put", key=b64(b"/proof/a"), value=b64(b"2"), lease=int(call(etcd, "lease/grant", TTL=3600)["ID"]))
    assert prove() == "proved"
    writer.delete_prefix(b"/proof/gone")
    writer.compact(scene.capture().revision)
    assert prove() == "proved"


def test_transaction_whose_last_fragment_is_missing_is_discarded() -> None:
    whole, cut = put_event(b"a", b"1", 5), put_event(b"b", b"1", 6)
    revisions = Revisions(5, 6)
    revisions.read([WatchResponse([whole, cut], fragment=True, canceled=False)])
    assert (revisions.last, revisions.events) == (5, [whole])


def test_line_of_the_gateway_that_a_timeout_cut_is_discarded() -> None:
    def line(revision: int) -> bytes:
        event = {"type": "DELETE", "kv": {"key": b64(b"a"), "mod_revision": str(revision)}}
        return json.dumps({"result": {"events": [event]}}).encode() + b"\n"

    for cut in range(len(line(6))):
        revisions = Revisions(5, 6)
        revisions.read(gateway_responses([line(5), line(6)[:cut]]))
        assert (revisions.last, revisions.events) == (5, [delete_event(b"a", 5)])


def test_large_backlog_arrives_in_fragments_and_is_stored_in_several_segments(etcd: LocalEtcd) -> None:
    scene = scene_of(etcd)
    before = scene.capture()
    pairs = [(b"/large/%d" % number, bytes([number]) * 300_000) for number in range(MAX_POLL_BYTES // 250_000)]
    etcd.writer().put_many(pairs)
    state = scene.capture()
    etcd.writer().delete_prefix(b"/large/")
    log = scene.log(state)
    events: list[Event] = list(log.events(before.revision, state.revision))
    assert [(event.key, event.value) for event in events] == pairs
    partial, final = log.headers(before.revision, state.revision)
    assert (partial.until, final.until) == (before.until, state.until)


def test_backlog_is_not_read_if_the_database_has_grown_too_much(tmp_path: Path) -> None:
    with LocalEtcd.start(tmp_path, members=1) as etcd:
        scene = scene_of(etcd)
        before = scene.capture()
        for _ in range(2 + (MAX_BACKLOG_BYTES >> 20)):
            etcd.writer().put(b"/large", bytes(1 << 20))
        etcd.wait_until(lambda facts: facts.statuses[0].db_size_in_use > before.db_size + MAX_BACKLOG_BYTES)
        state = scene.capture()
        etcd.writer().put(b"/small", b"1")
        assert (parse_timeline_id(state.timeline)[1], scene.capture().timeline) == ("backlog", state.timeline)


def test_deletion_that_a_compaction_may_have_dropped_is_never_skipped(etcd: LocalEtcd) -> None:
    scene = scene_of(etcd)
    etcd.writer().put_many([(b"/dropped/a", b"1"), (b"/dropped/b", b"1")])
    before = scene.capture()
    etcd.writer().delete_prefix(b"/dropped/a")
    etcd.writer().compact(scene.capture().revision)
    assert scene.capture().timeline == before.timeline

    operations = [{"request_delete_range": {"key": b64(b"/dropped/b")}}, {"request_put": {"key": b64(b"/dropped/c")}}]
    etcd.writer().compact(int(call(etcd, "kv/txn", success=operations)["header"]["revision"]))
    assert parse_timeline_id(scene.capture().timeline)[1] == "gap"


def test_timeline_survives_a_new_leader_and_a_lost_member(tmp_path: Path) -> None:
    with LocalEtcd.start(tmp_path) as etcd:
        scene = scene_of(etcd)
        before = scene.capture()
        assert before.route is not None
        assert before.route.member == etcd.endpoints[0]
        if not etcd.client().facts().statuses[0].is_leader:
            etcd.etcdctl("move-leader", before.etcd_member_id, f"--endpoints={','.join(etcd.endpoints)}")
        etcd.writer().put(b"/before", b"1")
        etcd.stop_member(0)
        etcd.wait_until(lambda facts: any(status.is_leader for status in facts.statuses), 120)
        call(etcd, "kv/put", member=1, key=b64(b"/after"))
        state = scene.capture()
    assert state.timeline == before.timeline
    assert [event.key for event in scene.log(state).events(before.revision, state.revision)] == [b"/before", b"/after"]


def test_manual_restore_to_the_last_capture_ends_the_timeline_although_the_cluster_id_stays(tmp_path: Path) -> None:
    with LocalEtcd.start(tmp_path, members=1) as etcd:
        scene, member, snapshot = scene_of(etcd), etcd.members[0], tmp_path / "snapshot.db"
        for number in range(3):
            etcd.writer().put(b"/before/%d" % number, b"1")
        before = scene.capture()
        snapshot.write_bytes(scene.snapshot())
        etcd.stop_member(0)
        shutil.rmtree(member.data)
        peer = (
            f"--initial-cluster={member.name}={member.peer_url}",
            f"--initial-advertise-peer-urls={member.peer_url}",
        )
        identity = (f"--name={member.name}", f"--initial-cluster-token={etcd.token}", *peer)
        etcd.etcdctl("snapshot", "restore", str(snapshot), f"--data-dir={member.data}", *identity, tool="etcdutl")
        etcd.start_member(0)
        etcd.wait_until(lambda facts: any(status.is_leader for status in facts.statuses))
        for number in range(20):  # until the new Raft log is longer than the old one
            etcd.writer().put(b"/after/%d" % number, b"1")
        state = scene.capture()
    assert (state.etcd_cluster_id, parse_timeline_id(state.timeline)[1]) == (before.etcd_cluster_id, "restore")


def write_at_random(etcd: LocalEtcd, chance: random.Random, leases: list[int]) -> None:
    def key() -> bytes:
        return b"/random/%d/%d" % (chance.randrange(4), chance.randrange(6))

    def put(name: bytes) -> dict[str, Any]:
        value = chance.randbytes(chance.choice((0, 10, 5_000)))
        return {"key": b64(name), "value": b64(value), "lease": chance.choice([0, *leases])}

    match chance.choices(("put", "transaction", "range", "grant", "revoke"), (5, 4, 1, 1, 1))[0]:
        case "put":
            call(etcd, "kv/put", **put(key()))
        case "transaction":
            names = sorted({key() for _ in range(5)})
            puts = [{"request_put": put(name)} for name in names[::2]]
            operations = [*puts, *({"request_delete_range": {"key": b64(name)}} for name in names[1::2])]
            call(etcd, "kv/txn", success=chance.sample(operations, len(operations)))
        case "range":
            etcd.writer().delete_prefix(key()[:-1])
        case "revoke" if leases:
            call(etcd, "lease/revoke", ID=leases.pop(0))
        case _:
            lease = chance.choice((1, -1)) * chance.randrange(1, 1 << 63)
            leases.append(int(call(etcd, "lease/grant", ID=lease, TTL=chance.randrange(5_000, 9_000))["ID"]))


@pytest.mark.parametrize("seed", [1, *(pytest.param(seed, marks=pytest.mark.exhaustive) for seed in range(2, 12))])
def test_merged_file_equals_etcd_at_random_revisions(etcd: LocalEtcd, tmp_path: Path, seed: int) -> None:
    chance, scene = random.Random(seed), scene_of(etcd)
    leases: list[int] = []
    first = state = scene.capture()
    etcd.writer().put(b"/random/first", b"1")
    base = scene.snapshot()
    expected: dict[int, Any] = {}
    compacted = state.revision
    for _ in range(14):
        for _ in range(chance.randrange(9)):
            write_at_random(etcd, chance, leases)
        revision = chance.randint(max(state.revision, first.revision + 1), head_of(etcd))
        expected[revision] = call(etcd, "kv/range", revision=revision, **ALL_KEYS).get("kvs")
        if chance.random() < 0.3:  # killed between storing and advancing
            scene.services.captures.fail("advance", TransientError("state_unavailable", "killed"))
        with suppress(TransientError):
            state = scene.capture()
        if state.revision > compacted and chance.random() < 0.5:
            compacted = chance.choice((state.revision, chance.randint(compacted + 1, state.revision)))
            etcd.writer().compact(compacted)
    state = scene.capture()
    assert state.timeline == first.timeline

    for revision in chance.sample(sorted(expected), 3):
        file = io.BytesIO()
        merge_log(file, BytesSource(base), scene.log(state), revision)
        (tmp_path / "merged.db").write_bytes(file.getvalue())
        with LocalEtcd.start(tmp_path / str(revision), members=1, snapshot=tmp_path / "merged.db") as restored:
            response = call(restored, "kv/range", **ALL_KEYS)
            assert (int(response["header"]["revision"]), response.get("kvs")) == (revision, expected[revision])
            used = {int(pair.get("lease", 0)) for pair in response.get("kvs", ())}
            for lease in used & {each for each in leases if each > 0}:  # at startup, etcd skips negative ids
                ttls = [call(each, "lease/timetolive", ID=lease)["grantedTTL"] for each in (restored, etcd)]
                assert ttls[0] == ttls[1]
