"""A damaged or foreign write-ahead log gives an exact earlier state or a clear refusal, and never anything else."""

import io
import random
import tracemalloc
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path

import pytest

from builders.killed_etcd import Clients, Json, Member, encoded, restore_member, running
from builders.messages import mentions
from builders.wal_writer import WalWriter, delete_request, grant_request, message, put_request
from holdfast.errors import PermanentError
from holdfast.formats.snapshot.bolt import BoltFile
from holdfast.formats.snapshot.source import BytesSource
from holdfast.formats.snapshot.writer import write_pages
from holdfast.formats.wal.log import read_log
from holdfast.formats.wal.requests import Message, UnknownRequestError, parse_request
from holdfast.formats.wal.salvage import Base, salvage
from holdfast.models.salvage import SalvageReport
from holdfast.runtime.workstation.etcd_binaries import etcd_binary

type Files = Mapping[str, bytes]
PROGRAMS = etcd_binary("etcd").parent


@dataclass(frozen=True)
class Result:
    report: SalvageReport
    snapshot: bytes

    @property
    def keys(self) -> list[Json]:
        """The live keys, as etcd's gateway shows them."""
        records = BoltFile(BytesSource(self.snapshot[:-32])).items(b"key")
        live = sorted((Message(data) for position, data in records if position[17:] != b"t"), key=lambda m: m.bytes(1))
        names = {1: "key", 2: "create_revision", 3: "mod_revision", 4: "version", 5: "value", 6: "lease"}
        return [
            {names[n]: str(value) if isinstance(value, int) else encoded(value) for n, value in each.values.items()}
            for each in live
        ]

    @property
    def names(self) -> list[str]:
        records = BoltFile(BytesSource(self.snapshot[:-32])).items(b"key")
        return sorted(Message(data).bytes(1).decode() for position, data in records if position[17:] != b"t")


def replay(*logs: Files, base: bytes = b"", own: bytes = b"") -> Result:
    read = {f"n{n}": read_log({name: BytesSource(data) for name, data in log.items()}) for n, log in enumerate(logs, 1)}
    bases = [Base.of("own", BytesSource(own), is_own=True)] if own else []
    bases += [Base.of("backup", BytesSource(base[:-32]))] if base else []
    file = io.BytesIO()
    with salvage(read, bases, None) as salvaged:
        write_pages(file, salvaged.pages)
    return Result(salvaged.report, file.getvalue())


def log_of(member: Member) -> dict[str, bytes]:
    """Leave out most of the unused space."""
    return {each.name: each.read_bytes().rstrip(b"\0") + bytes(2048) for each in member.data.glob("member/wal/*.wal")}


@dataclass(frozen=True)
class History:
    """A member that was killed after a backup, and has been started again to tell its earlier states."""

    member: Member
    backup: bytes
    log: dict[str, bytes]
    database: bytes
    revision: int

    def is_exact(self, result: Result) -> bool:
        return result.keys == self.member.keys(result.report.revision)


def live(member: Member, seed: int, folder: Path) -> History:
    clients = Clients([member], seed, compacts=False)
    with running([member]):
        for _ in range(150):
            clients.send()
        backup = member.save(folder / f"{seed}.db").read_bytes()
        for _ in range(150):
            clients.send()
    return History(member, backup, log_of(member), (member.data / "member/snap/db").read_bytes(), clients.acknowledged)


@pytest.fixture(scope="module")
def history(tmp_path_factory: pytest.TempPathFactory) -> Iterator[History]:
    folder = tmp_path_factory.mktemp("history")
    found = live(Member(PROGRAMS, folder / "n1"), 1, folder)
    with running([found.member]):
        yield found


def damage(data: bytes, pick: random.Random) -> bytes:
    changed, at = bytearray(data), pick.randrange(len(data) - 2048)
    kind = pick.choice(("flip", "flip", "flip", "truncate", "sector", "tail", "noise", "repeat"))
    if kind == "flip":
        changed[at] ^= 1 << pick.randrange(8)
    elif kind == "truncate":
        del changed[at:]
    elif kind == "sector":
        changed[at - at % 512 : at - at % 512 + 512] = bytes(512)
    elif kind == "tail":
        changed[at:] = bytes(len(data) - at)
    else:
        changed[at : at + 64] = pick.randbytes(64) if kind == "noise" else data[at // 2 : at // 2 + 64]
    return bytes(changed)


@pytest.mark.parametrize("has_backup", [True, False])
def test_random_damage_gives_an_exact_earlier_state_or_a_refusal(history: History, has_backup: bool) -> None:
    pick, revisions = random.Random(7), set()
    for _ in range(150):
        log = {name: damage(data, pick) for name, data in history.log.items()}
        try:
            result = replay(log, base=history.backup if has_backup else b"")
        except PermanentError as error:
            assert error.code == "salvage_impossible"  # noqa: PT017 - either outcome is right
            continue
        assert history.is_exact(result)
        revisions.add(result.report.revision)
    assert len(revisions) > 20


def test_damage_is_named_and_a_sound_database_is_used_instead(history: History) -> None:
    ((name, data),) = history.log.items()
    broken = {name: data[:3000] + b"!" * 8 + data[3008:]}
    assert mentions(replay(broken).report.gap, name, "unreadable from byte")
    result = replay(broken, own=history.database)
    assert (result.report.base, result.report.member, history.is_exact(result)) == ("own", "", True)
    assert "no log continues it" in result.report.gap


def test_a_damaged_database_is_named_and_the_backup_is_used_instead(history: History) -> None:
    report = replay(history.log, base=history.backup, own=history.database.replace(b"\n\4/a/", b"\xff\xff/a/")).report
    assert (report.base, report.revision, report.gap) == ("backup", history.revision, "")
    assert mentions(report.unused[0], "own", "damaged")


def test_a_backup_from_before_a_wipe_or_a_restore_is_never_continued(history: History, tmp_path: Path) -> None:
    (tmp_path / "old.db").write_bytes(history.backup)
    restored = live(restore_member(PROGRAMS, tmp_path / "old.db", tmp_path / "restored"), 2, tmp_path)
    for log, base in ((restored.log, history.backup), (restored.log, b"")):
        with pytest.raises(PermanentError, match="no exact state"):
            replay(log, base=base)
    assert replay(restored.log, base=restored.backup).report.revision == restored.revision

    wiped = live(Member(PROGRAMS, tmp_path / "n1"), 3, tmp_path)
    result = replay(history.log, base=wiped.backup)
    assert (result.report.base, history.is_exact(result)) == ("an empty database", True)
    assert mentions(result.report.unused[0], "backup", "different histories")


def written(*keys: str, member_id: int = 1) -> WalWriter:
    log = WalWriter(member_id)
    log.append(*puts(*keys))
    return log


def puts(*keys: str) -> list[bytes]:
    return [put_request(key.encode(), key.encode() * 400) for key in keys]


def test_a_torn_last_record_is_normal_and_the_entries_before_it_count() -> None:
    log = written("a")
    log.append(*puts("b", "c" * 4), commits=False)
    ((name, data),) = log.files().items()
    result = replay({name: data[:1536].ljust(len(data), b"\0")})
    assert (result.names, result.report.gap) == (["a", "b"], "")


def test_entries_that_were_not_committed_before_damage_do_not_count() -> None:
    log = written("a")
    log.append(*puts("replaced"), commits=False)
    end, log.index, log.term = log.size, 1, 3
    log.append(*puts("b"))
    ((name, data),) = log.files().items()
    assert replay(log.files()).names == ["a", "b"]
    assert replay({name: data[: end + 20] + b"!" + data[end + 21 :]}).names == ["a"]


def three_files() -> dict[str, bytes]:
    log = written("a")
    for keys in ("bcdef", "g"):
        log.cut()
        log.append(*puts(*keys))
    return log.files()


@pytest.mark.parametrize(("lost", "kept", "gap"), [(1, "a", "is missing"), (2, "abcdef", "the next one is missing")])
def test_the_replay_ends_before_a_missing_file(lost: int, kept: str, gap: str) -> None:
    files = three_files()
    del files[sorted(files)[lost]]
    result = replay(files)
    assert (result.names, gap in result.report.gap) == ([*kept], True)


def test_damage_before_the_base_does_not_matter() -> None:
    files = three_files()
    first, second, _ = sorted(files)
    base = replay({name: files[name] for name in (first, second)}).snapshot
    result = replay(files | {first: files[first][:100]}, base=base)
    assert (result.names, result.report.gap, len(result.report.unused)) == ([*"abcdefg"], "", 1)


@pytest.mark.parametrize("sent", [3, 9])
def test_a_snapshot_from_the_leader_is_a_gap_even_if_the_indexes_go_on(sent: int) -> None:
    log = written("a")
    log.append(*puts("stale1", "stale2", "stale3"), commits=False)
    log.snapshot(sent, 3)
    log.index, log.term = sent, 3
    log.append(*puts("later"))
    result = replay(log.files())
    assert (result.names, "sent a snapshot" in result.report.gap) == (["a"], True)


def test_the_highest_term_wins_over_the_longest_log() -> None:
    deposed, leader = written("a"), written("a", member_id=2)
    deposed.append(*puts("x", "y", "z"), commits=False)
    leader.term = 3
    leader.append(*puts("b"), commits=False)
    result = replay(deposed.files(), leader.files())
    assert (result.report.member, result.names) == ("n2", ["a", "b"])


@pytest.mark.parametrize(
    ("request_", "reason"),
    [
        (message(f12=b""), "type 12"),
        (message(f4=message(f1=b"k", f9=1)), "unknown field 9"),
        (message(f10=message(f1=1, f2=1, f3=2)), "corrupt data"),
        (b"\xff", "malformed"),
    ],
)
def test_the_replay_ends_before_a_request_that_is_not_understood(request_: bytes, reason: str) -> None:
    log = written("a")
    log.append(request_, *puts("b"))
    result = replay(log.files())
    assert (result.names, result.report.last_index) == (["a"], 1)
    assert mentions(result.report.gap, "entry 2", reason)


def test_a_merged_base_learns_its_unused_leases_from_the_log() -> None:
    log = WalWriter()
    log.append(grant_request(5), *puts("a"))
    first, second = replay(log.files()).snapshot, log.index
    log.append(put_request(b"b", b"v", lease=5), delete_request(b"a"), put_request(b"c", b"v", lease=6))
    result = replay(log.files(), base=first)
    assert (result.names, result.report.first_index) == (["b"], second + 1)
    assert "a lease that neither the base nor the log has" in result.report.gap


@pytest.mark.parametrize("length", [1 << 55, 60 << 20])
def test_an_absurd_length_is_refused_before_it_is_allocated(length: int) -> None:
    log = written("a")
    ((name, data),) = log.files().items()
    tracemalloc.start()
    problems = read_log({name: BytesSource(data[: log.size] + length.to_bytes(8, "little") + bytes(64))}).problems
    peak = tracemalloc.get_traced_memory()[1]
    tracemalloc.stop()
    assert (mentions(problems[0], f"claims to have {length} bytes"), peak < 1 << 20) == (True, True)


def test_any_bytes_are_a_request_or_are_called_unknown() -> None:
    pick, outcomes = random.Random(3), set()
    samples = [put_request(b"key", b"value", lease=4, if_modified=9), grant_request(3), delete_request(b"key")]
    for _ in range(5000):
        data = bytearray(pick.choice(samples))
        data[pick.randrange(len(data))] = pick.randrange(256)
        try:
            outcomes.add(type(parse_request(0, bytes(data))).__name__)
        except UnknownRequestError:
            outcomes.add("unknown")
    assert outcomes >= {"unknown", "Transaction", "Grant"}


def test_asking_for_the_status_of_authentication_does_not_end_the_replay() -> None:
    log = written("a")
    log.append(message(f1013=b""), *puts("b"))
    assert replay(log.files()).names == ["a", "b"]


def test_a_merged_base_learns_from_the_log_that_writes_may_have_been_denied() -> None:
    base = replay(written("a").files()).snapshot
    log = WalWriter()
    log.append(message(f1104=message(f1=b"root", f2=b"root")), message(f1000=b""), *puts("a"), delete_request(b"a"))
    result = replay(log.files(), base=base)
    assert result.names == ["a"]
    assert "authentication is enabled" in result.report.gap


def test_a_file_without_unused_space_is_whole_only_if_etcd_has_repaired_it() -> None:
    log = written("a")
    files = {name: BytesSource(data[: log.size]) for name, data in log.files().items()}
    assert (read_log(files).is_whole, read_log(files, repaired=files).is_whole) == (False, True)


def test_a_sound_database_that_is_ahead_of_its_own_log_beats_a_replay(history: History) -> None:
    log = read_log({name: BytesSource(data) for name, data in history.log.items()})
    log.runs[0].cut_after(40)
    own = Base.of("own", BytesSource(history.backup[:-32]), is_own=True)
    with salvage({"n1": log}, [own], None, may_be_mixed=True) as result:
        assert (result.report.base, "no log continues it" in result.report.gap) == ("own", True)
