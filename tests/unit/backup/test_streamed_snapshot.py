"""A data folder streams its snapshots, and lets a node save one only if that fails."""

import logging
import random
import tracemalloc
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from datetime import timedelta

import pytest
import zstandard

from builders.fake_nodes import FIRST_MEMBER, FakeNodes, node_names, nodes_spec
from builders.machine import BackupMachine
from builders.messages import mentions
from builders.real_etcd import real_snapshot
from builders.services import MemoryServices
from builders.snapshot_stream import blobs, node_stream
from doubles.memory_transports import MemoryTransport
from holdfast.adapters.transports.remote_files import command_failed
from holdfast.backup.preflight.check import ClusterCheck, check_cluster
from holdfast.backup.preflight.snapshot_stream import StreamError, snapshot_stream
from holdfast.catalogue.catalog import load_manifest
from holdfast.distributions import distribution_of
from holdfast.errors import TransientError
from holdfast.models.backup import Compression, Manifest
from holdfast.models.run import Outcome

type Link = Callable[[str, bytes], Iterator[bytes]]


class Site(MemoryTransport):
    """A data folder and its nodes. `link(node, output)` yields what arrives of a node's stream."""

    def __init__(self, *, count: int = 1, full: tuple[str, ...] = (), compression: Compression = "zstd") -> None:
        self.services = MemoryServices()
        self.fake = FakeNodes(self.services, count=count, members=count, compression=compression)
        self.link: Link = lambda _node, output: blobs(output)
        self.streamed: list[str] = []
        self._full = full
        self.free_kib = 1  # on the nodes that are full
        super().__init__(node_names(count), self.fake.program)
        self.fake.on_command = lambda node, _: self._prepare_survey(node)
        vars(self.services).update(streams_snapshots=True, transport=self)
        self.services.clusters.put(nodes_spec(count=count), replace=True)

    def _prepare_survey(self, node: str) -> None:
        self.fake.replacements = {"zstd=": "other="} if self.fake.compression == "gzip" else {}
        if node in self._full:
            self.fake.replacements[" 72466840 "] = f" {self.free_kib} "

    @contextmanager
    def stream(self, node: str, argv: tuple[str, ...]) -> Iterator[Iterator[bytes]]:
        assert f"compression={self.fake.compression}\n" in argv[-1]
        self.streamed.append(node)
        yield self.link(node, node_stream(self.fake.snapshot_file, FIRST_MEMBER + int(node[1:]), self.fake.compression))

    @property
    def saved(self) -> list[str]:
        return [node for node, key in self.started if ".snapshot.snapshot." in key]

    def run_backup(self) -> Outcome:
        return BackupMachine(self.services).execute("prod-1", self.services.clock())

    def back_up(self) -> Manifest:
        outcome = self.run_backup()
        assert outcome.status == "succeeded", outcome
        return load_manifest(self.services.reader, "prod-1", outcome.backup_id or "")[0]

    def check(self) -> ClusterCheck:
        return check_cluster(self.services, self.services.clusters.get("prod-1"), "check", wait=lambda _: None)


def without_http2(node: str, _output: bytes) -> Iterator[bytes]:
    yield b""
    raise command_failed(node, "setsid", 1, b"curl: option --http2: the installed libcurl version doesn't support this")


def broken(node: str, output: bytes) -> Iterator[bytes]:
    yield output[: len(output) // 2]
    raise TransientError("node_unreachable", f"{node}: the connection was interrupted")


@pytest.mark.parametrize("compression", ["zstd", "gzip"])
def test_the_snapshot_is_stored_in_a_format_that_its_node_can_restore(compression: Compression) -> None:
    site = Site(compression=compression)
    manifest = site.back_up()
    assert (manifest.snapshot.streamed, manifest.not_streamed, site.saved) == (True, "", [])
    assert (manifest.snapshot.compression, manifest.snapshot.sha256) == (
        compression,
        site.fake.snapshot_file[-32:].hex(),
    )


def test_a_stack_does_not_stream() -> None:
    site = Site()
    vars(site.services)["streams_snapshots"] = False
    assert "streamed" not in site.back_up().model_dump_json()
    assert (site.streamed, site.saved) == ([], ["n1"])


@pytest.mark.parametrize(
    ("link", "reason"),
    [
        (without_http2, "--http2"),
        (broken, "interrupted"),
        (lambda _, output: blobs(zstandard.compress(zstandard.decompress(output)[:-9])), "within a message"),
        (lambda _, output: blobs(output[:20]), "first response"),
        (lambda *_: blobs(node_stream(bytes(8192), FIRST_MEMBER + 1)), "SHA-256 is missing"),
        (lambda *_: blobs(node_stream(bytes(8192 + 32), FIRST_MEMBER + 1)), "its trailer says"),
        (lambda *_: blobs(node_stream(bytes(8192 + 32), 7)), "not from member"),
        (lambda *_: blobs(zstandard.compress(b"<html>Bad Gateway</html>")), "not gRPC"),
        (lambda *_: blobs(b"Welcome to n1"), "damaged"),
    ],
)
def test_the_node_saves_the_snapshot_if_the_stream_fails(
    link: Link, reason: str, caplog: pytest.LogCaptureFixture
) -> None:
    site = Site()
    site.link = link
    with caplog.at_level(logging.DEBUG, "holdfast"):
        manifest = site.back_up()
    assert (manifest.snapshot.streamed, site.streamed, site.saved) == (False, ["n1"], ["n1"])
    assert (reason in manifest.not_streamed, reason in caplog.text) == (True, True), manifest.not_streamed
    assert not any(reason in warning for warning in manifest.warnings)


@pytest.mark.parametrize(("delay_s", "full", "is_streamed"), [(15, (), True), (25, (), False), (25, ("n1",), True)])
def test_a_slow_link_keeps_the_transaction_open_only_if_there_is_no_other_way(
    delay_s: int, full: tuple[str, ...], is_streamed: bool
) -> None:
    site = Site(full=full)

    def slow(_node: str, output: bytes) -> Iterator[bytes]:
        yield output[: len(output) // 2]
        site.services.clock.advance(timedelta(seconds=delay_s))
        yield output[len(output) // 2 :]

    site.link = slow
    manifest = site.back_up()
    assert (manifest.snapshot.streamed, "too slow" in manifest.not_streamed) == (is_streamed, not is_streamed)


@pytest.mark.parametrize(("free_kib", "level"), [(200, "info"), (1, "warn")])
def test_a_full_disk_stops_neither_the_check_nor_the_backup(free_kib: int, level: str) -> None:
    site = Site(full=("n1",))
    site.free_kib = free_kib
    site.fake.snapshot_file = real_snapshot("a")
    assert [found.level for found in site.check().findings if found.code == "node_disk_short"] == [level]
    manifest = site.back_up()
    assert manifest.snapshot.streamed
    assert ("node_disk_short" in {warning.code for warning in manifest.cluster_warnings}) == (level == "warn")


def test_another_member_takes_over_from_a_node_that_dies_during_its_stream() -> None:
    site = Site(count=3)
    site.link = lambda node, output: broken(node, output) if node == site.streamed[0] else blobs(output)
    manifest = site.back_up()
    assert (manifest.snapshot.streamed, manifest.source.node, site.saved) == (True, site.streamed[1], [])


def test_a_full_disk_refuses_both_if_no_node_can_stream() -> None:
    site = Site(count=3, full=node_names(3))
    site.link = without_http2
    (refusal,) = (found for found in site.check().findings if found.level == "refuse")
    site.streamed.clear()
    error = site.run_backup().error
    assert error
    assert (error.code, error.message) == (refusal.code, refusal.text)
    assert (error.code, sorted(site.streamed), site.saved) == ("node_disk_short", ["n1", "n2", "n3"], [])
    assert mentions(error.message, "--http2", "are free")


@pytest.mark.parametrize("node", node_names(3))
def test_the_only_member_with_room_saves_the_snapshot(node: str) -> None:
    site = Site(count=3, full=tuple(set(node_names(3)) - {node}))
    site.link = without_http2
    assert not site.check().refused
    assert (site.back_up().source.node, site.saved) == (node, [node])


@pytest.mark.parametrize("node", node_names(3))
def test_without_room_the_only_member_that_can_stream_does(node: str) -> None:
    site = Site(count=3, full=node_names(3))
    site.link = lambda name, output: blobs(output) if name == node else without_http2(name, output)
    assert not site.check().refused
    assert site.back_up().source.node == node


def test_without_room_a_broken_connection_is_retried() -> None:
    site = Site(full=("n1",))
    site.link = lambda node, output: broken(node, output) if len(site.streamed) == 1 else blobs(output)
    assert (site.back_up().snapshot.streamed, site.streamed) == (True, ["n1", "n1"])


def read_stream(site: Site) -> Iterator[bytes]:
    (survey,) = site.check().nodes
    member = f"{FIRST_MEMBER + 1:x}"
    with snapshot_stream(site, distribution_of("kubeadm"), survey, member, 0, site.services.clock) as stream:
        yield from stream


@pytest.mark.parametrize("compression", ["zstd", "gzip"])
def test_free_pages_take_no_memory(compression: Compression) -> None:
    site, output = Site(compression=compression), node_stream(bytes(32 << 20), FIRST_MEMBER + 1, compression)
    site.link = lambda *_: iter([output])
    stream = read_stream(site)
    first = next(stream)
    tracemalloc.start()
    try:
        size = len(first) + sum(map(len, stream))
        held = tracemalloc.get_traced_memory()[1]
    finally:
        tracemalloc.stop()
    assert (size, held < 2 << 20) == (32 << 20, True)


def test_random_damage_to_the_messages_is_reported_as_a_failed_stream() -> None:
    site, rng, failures = Site(), random.Random(1), 0
    site.fake.snapshot_file = b"tiny"
    (survey,) = site.check().nodes
    for _ in range(300):
        messages = bytearray(zstandard.decompress(node_stream(b"tiny", 1)))
        messages[rng.randrange(len(messages))] = rng.randrange(256)
        site.link = lambda *_, damaged=bytes(messages): blobs(zstandard.compress(damaged))
        try:
            with snapshot_stream(site, distribution_of("kubeadm"), survey, "1", 0, site.services.clock) as stream:
                list(stream)
        except StreamError:
            failures += 1
    assert failures > 150
