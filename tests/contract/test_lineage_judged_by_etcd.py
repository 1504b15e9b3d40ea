"""Snapshots of a real etcd that ran on from a copy of its data directory, under random requests and compactions."""

import random
import shutil
from contextlib import suppress
from dataclasses import replace
from itertools import combinations, product
from pathlib import Path

import pytest

from builders.bolt_writer import with_checksum
from builders.killed_etcd import Clients, Member, encoded, running
from holdfast.backup.data_folders import salvage_folders
from holdfast.errors import DamagedError
from holdfast.formats.snapshot.lineage import Lineage, RecordedState, compare_lineage
from holdfast.formats.snapshot.source import BytesSource
from holdfast.formats.snapshot.trailer import TRAILER_BYTES
from holdfast.formats.wal.report_text import salvage_loss
from holdfast.runtime.workstation.etcd_binaries import etcd_binary

type Snapshots = dict[str, list[bytes]]


def live(member: Member, name: str, seed: int) -> list[bytes]:
    """Like a cluster, create objects that last, among writes that are soon replaced."""
    clients, snapshots = Clients([member], seed), []
    clients.changes_only_keys = True
    with running([member]):
        for number in range(6):
            for item in range(8):
                assert member.call("kv/put", {"key": encoded(f"+{number}/{item}/{seed}"), "value": encoded(name)})
            for _ in range(30):
                clients.send()
            if number % 2:
                member.call("kv/compaction", {"revision": clients.acknowledged, "physical": True})
            snapshots.append(member.save(member.data.with_suffix(".db")).read_bytes()[:-TRAILER_BYTES])
    return snapshots


@pytest.fixture(scope="module")
def folder(tmp_path_factory: pytest.TempPathFactory) -> Path:
    return tmp_path_factory.mktemp("lineage")


@pytest.fixture(scope="module")
def snapshots(folder: Path) -> Snapshots:
    """The data of the second branch is left in `folder / "second"`."""
    member = Member(etcd_binary("etcd").parent, folder / "n1")
    taken = {"trunk": live(member, "trunk", 1)}
    shutil.copytree(member.data, folder / "image")
    taken["first"] = live(member, "first", 2)
    shutil.rmtree(member.data)
    (folder / "image").rename(member.data)
    taken["second"] = live(member, "second", 3)
    member.data.rename(folder / "second")
    return taken | {"wiped": live(member, "wiped", 1)}


def state_of(database: bytes, *, is_large: bool = False) -> RecordedState:
    return replace(RecordedState.of(BytesSource(database)), is_large=is_large)


@pytest.mark.parametrize("is_large", [False, True])
def test_records_tell_a_later_state_from_a_branch_and_from_a_wipe(snapshots: Snapshots, is_large: bool) -> None:
    states = {name: [state_of(each, is_large=is_large) for each in taken] for name, taken in snapshots.items()}
    for branch in ("first", "second"):
        pairs = combinations((*states["trunk"], *states[branch]), 2)
        assert {compare_lineage(*pair) for pair in pairs} == {Lineage.SAME, Lineage.UNKNOWN}
    assert {compare_lineage(*pair) for pair in product(states["first"], states["second"])} == {Lineage.DIVERGED}
    assert {compare_lineage(*pair) for pair in product(states["first"], states["wiped"])} == {Lineage.UNRELATED}


def test_damage_never_makes_a_branch_look_like_the_same_history(snapshots: Snapshots) -> None:
    pick, other, results = random.Random(1), state_of(snapshots["first"][-1]), set()
    for _ in range(300):
        damaged = bytearray(pick.choice(snapshots["second"]))
        for _ in range(20):
            damaged[pick.randrange(len(damaged))] = pick.randrange(256)
        with suppress(DamagedError):
            results.add(compare_lineage(state_of(bytes(damaged)), other))
    assert Lineage.DIVERGED in results
    assert Lineage.SAME not in results


@pytest.mark.parametrize(
    ("branch", "lost"), [("trunk", "no acknowledged"), ("second", "no acknowledged"), ("first", "unknown")]
)
def test_a_salvage_claims_no_loss_only_if_its_base_is_of_the_same_history(
    snapshots: Snapshots, folder: Path, branch: str, lost: str
) -> None:
    (base := folder / "base.db").write_bytes(with_checksum(snapshots[branch][2]))
    with salvage_folders([folder / "second"], base) as result:
        assert salvage_loss(result.report).startswith(lost)
