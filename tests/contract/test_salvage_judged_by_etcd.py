"""A salvaged snapshot equals what etcd itself recovers from the intact folders.

To try more seeds, set HOLDFAST_SALVAGE_SEEDS to their number. HOLDFAST_LOCAL_ETCD adds another release, such as 3.6.
"""

import os
import random
import re
import shutil
import subprocess
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from builders.killed_etcd import LEASES, Clients, Member, encoded, restored_state, running
from builders.waiting import wait_for
from holdfast.backup.data_folders import salvage_folders
from holdfast.backup.download import write_database
from holdfast.backup.inspect import open_file
from holdfast.errors import PermanentError
from holdfast.formats.snapshot.source import BytesSource
from holdfast.formats.wal.log import read_log
from holdfast.formats.wal.report_text import salvage_loss
from holdfast.formats.wal.salvage import Base, salvage
from holdfast.models.salvage import RestoredCluster, SalvageReport
from holdfast.runtime.workstation.etcd_binaries import etcd_binary

pytestmark = pytest.mark.timeout(600)
TOOLS = Path(__file__).parents[2] / ".tools"
RELEASES = {"3.4": TOOLS / "etcd-3.4", "newest": TOOLS / "etcd", "default": etcd_binary("etcd").parent}
MORE_SEEDS = int(os.environ.get("HOLDFAST_SALVAGE_SEEDS", "0"))
CASES: list[Any] = [("3.4", 1, 2), ("newest", 3, 3)]
CASES += [pytest.param(*case, marks=pytest.mark.exhaustive) for case in (("3.4", 3, 1), ("default", 1, 4))]
CASES += [(release, 1 + 2 * (seed % 2), seed) for release in RELEASES for seed in range(100, 100 + MORE_SEEDS)]


def programs_of(release: str) -> Path:
    if not (RELEASES[release] / "etcd").exists():
        pytest.skip(f"NOT TESTED: there is no etcd in {RELEASES[release]}; `make programs` fetches it")
    return RELEASES[release]


def salvaged(out: Path, folders: list[Path], base: Path | None = None) -> SalvageReport:
    with salvage_folders(folders, base) as result:
        write_database(out, result.pages)
    return result.report


@contextmanager
def unambiguous(members: list[Member], clients: Clients) -> Iterator[None]:
    """Have etcd 3.4 save its index after the last change of an alarm or a lease; see formats/wal/playback.py.

    Otherwise its recovery depends on the moment of its last commit, and members can disagree, so it is no judge.
    """
    if members[0].programs == RELEASES["3.4"]:
        clients.changes_only_keys = True
        clients.wait_for_answers(20)
        wait_for(lambda: not members[0].call("maintenance/alarm").get("alarms"), "no alarm")
        index = int(members[0].call("maintenance/status")["raftIndex"])
        wait_for(lambda: min(map(saved_index, members)) > index, "Raft snapshots", 120)
        clients.wait_for_answers(20)
    yield
    clients.changes_only_keys = False


def saved_index(member: Member) -> int:
    found = re.findall(r"saved snapshot at index (\d+)", member.data.with_suffix(".log").read_text())
    return int(found[-1]) if found else 0


def change_leader(members: list[Member], clients: Clients, pick: random.Random) -> None:
    """Kill the leader in the middle of its work, so that it may come back with entries that nobody else has."""
    statuses = ((each, each.call("maintenance/status")) for each in members)
    leaders = [each for each, status in statuses if status and status.get("leader") == status["header"]["member_id"]]
    victim = leaders[0] if leaders else pick.choice(members)
    victim.kill()
    clients.wait_for_answers(20 if len(members) > 1 else 0)
    victim.start(members)
    victim.wait_until_serving()


@pytest.mark.parametrize(("release", "count", "seed"), CASES)
def test_every_base_gives_the_state_that_etcd_recovers(tmp_path: Path, release: str, count: int, seed: int) -> None:
    programs, pick = programs_of(release), random.Random(seed)
    members = [Member(programs, tmp_path / f"n{number}") for number in range(count)]
    clients = Clients(members, seed)
    with ExitStack() as until_killed, clients.in_background(), running(members):
        clients.wait_for_answers(pick.randint(50, 200))
        with unambiguous(members, clients):
            backup = members[0].save(tmp_path / "backup.db")
        for _ in range(2):
            clients.wait_for_answers(pick.randint(50, 200))
            with unambiguous(members, clients):
                change_leader(members, clients, pick)
        clients.wait_for_answers(pick.randint(50, 200))
        until_killed.enter_context(unambiguous(members, clients))
        time.sleep(pick.random() / 10)
    folders, logs = [each.data for each in members], [each.data / "member/wal" for each in members]

    reports = {
        "own": salvaged(tmp_path / "own.db", folders),
        "backup-and-log": salvaged(tmp_path / "backup-and-log.db", logs, backup),
        "log": salvaged(tmp_path / "log.db", logs),
    }

    assert {name: (each.gap, each.unused) for name, each in reports.items()} == dict.fromkeys(reports, ("", ()))
    assert reports["backup-and-log"].base == str(backup)
    # A member with a shorter log cannot win the election, so two members recover exactly what the chosen one has.
    voters = sorted(members, key=lambda each: not reports["own"].member.startswith(f"{each.data}/"))[:2]
    with running(voters, members):
        recovered = voters[0].state()
    assert recovered["revision"] >= clients.acknowledged
    for name in reports:
        assert restored_state(programs, tmp_path / f"{name}.db") == recovered, name


def test_the_replay_continues_past_requests_about_users_and_roles(tmp_path: Path) -> None:
    programs = programs_of("newest")
    member = Member(programs, tmp_path / "n1")
    requests: dict[str, dict[str, Any]] = {
        "user/add": {"name": "root", "options": {"no_password": True}},
        "role/add": {"name": "r"},
        "user/grant": {"user": "root", "role": "r"},
        "user/list": {},
        "role/delete": {"role": "r"},
        "disable": {},
    }
    with running([member]):
        assert member.call("kv/put", {"key": encoded("first")})
        backup = member.save(tmp_path / "backup.db")
        for path, body in requests.items():
            assert member.call(f"auth/{path}", body)
            assert not member.call("auth/enable")  # root lacks the role root
            assert member.call("kv/put", {"key": encoded(path)})
        truth = member.state()

    report = salvaged(tmp_path / "out.db", [member.data / "member/wal"], backup)

    assert (report.gap, restored_state(programs, tmp_path / "out.db")) == ("", truth)
    assert report.skipped_user_changes == 4
    assert "users and roles" in salvage_loss(report)


def test_no_salvage_repeats_a_deletion_that_etcd_denied(tmp_path: Path) -> None:
    programs = programs_of("newest")
    member = Member(programs, tmp_path / "n1")
    with running([member]):
        assert member.call("kv/put", {"key": encoded("first"), "value": encoded("x" * 2000)})
        backup = member.save(tmp_path / "backup.db")
        assert member.call("auth/user/add", {"name": "root", "password": "root"})
        assert member.call("auth/user/grant", {"user": "root", "role": "root"})
        assert member.call("auth/enable")
        assert not member.call("kv/deleterange", {"key": encoded("a"), "range_end": encoded("z")})
        assert not member.call("kv/deleterange", {"key": encoded("first")})
        etcdctl = [str(programs / "etcdctl"), f"--endpoints=127.0.0.1:{member.port}", "--user=root:root"]
        subprocess.run([*etcdctl, "auth", "disable"], check=True, capture_output=True, timeout=60)
        assert member.call("kv/put", {"key": encoded("second")})
        truth = member.state()
    with (member.data / "member/snap/db").open("r+b") as database:
        database.write(bytes(8192))

    exact = salvaged(tmp_path / "exact.db", [member.data], backup)
    with salvage_folders([member.data], backup, best_effort=True) as rescued:
        write_database(tmp_path / "rescued.db", rescued.pages)

    assert (exact.revision, "authenticating" in exact.gap) == (2, True)
    assert "may have denied" in rescued.report.gap
    assert restored_state(programs, tmp_path / "rescued.db") == truth


@pytest.mark.parametrize("then", ["goes on", "restarts", "restarts and is read"])
def test_a_put_that_etcd_rejected_under_an_alarm_and_may_have_applied_later(tmp_path: Path, then: str) -> None:
    """etcd 3.4 applies it when it restarts. Only a client that has seen the result shows that in the log."""
    programs = programs_of("3.4")
    member, alarm = Member(programs, tmp_path / "n1"), {"memberID": 1, "alarm": "NOSPACE"}
    puts = [{"key": encoded(name), "value": encoded(name)} for name in ("kept", "deleted", "rejected", "later")]
    with running([member]):
        wait_for(lambda: "cluster version to 3.4" in member.data.with_suffix(".log").read_text(), "the version")
        assert all(member.call("kv/put", each) for each in puts[:2])
        member.call("maintenance/alarm", {"action": "ACTIVATE", **alarm})
        assert member.call("kv/deleterange", {"key": encoded("deleted")})
        assert not member.call("kv/put", puts[2])
        member.call("maintenance/alarm", {"action": "DEACTIVATE", **alarm})
        backup = member.save(tmp_path / "backup.db")
        if then != "goes on":
            change_leader([member], Clients([member], 0), random.Random(0))
        seen = [{"key": encoded("rejected"), "target": "MOD", "mod_revision": 5}] if then.endswith("read") else []
        assert member.call("kv/txn", {"compare": seen, "success": [{"request_put": puts[3]}]})["succeeded"]
        truth = member.state()

    report = salvaged(tmp_path / "out.db", [member.data / "member/wal"], backup)

    assert (len(truth["keys"]), "after a restart" in report.gap) == ((2, False) if then == "goes on" else (3, True))
    assert (restored_state(programs, tmp_path / "out.db") == truth) == (then != "restarts")


@pytest.mark.exhaustive
def test_a_log_of_several_files_continues_a_snapshot_and_an_earlier_salvage(tmp_path: Path) -> None:
    programs = programs_of("newest")
    member = Member(programs, tmp_path / "n1")
    clients = Clients([member], 5)

    def write(megabytes: int) -> None:
        for number in range(megabytes):
            for _ in range(4):
                clients.send()
            for each in member.call("maintenance/alarm").get("alarms", ()):
                member.call("maintenance/alarm", {"action": "DEACTIVATE", **each})
            assert member.call(
                "kv/put",
                {"key": encoded("/large"), "value": encoded(b"%8d" % clients.answers * 125_000 + b"%d" % number)},
            )

    with running([member]):
        write(70)
        backup = member.save(tmp_path / "backup.db")
        write(5)
    merged = salvaged(tmp_path / "merged.db", [member.data])
    with running([member]):
        for lease in LEASES:  # a merged base says nothing about leases without keys
            member.call("lease/grant", {"ID": lease, "TTL": 600})
        write(70)
    log = Path(shutil.copytree(member.data / "member/wal", tmp_path / "wal"))
    first, *others = sorted(log.glob("*.wal"))
    first.unlink()  # as etcd purges it

    reports = [salvaged(tmp_path / f"{n}.db", [log], base) for n, base in enumerate((backup, tmp_path / "merged.db"))]

    assert (len(others), reports[1].base_revision, {each.gap for each in reports}) == (2, merged.revision, {""})
    with running([member]):
        recovered = member.state()
    assert [restored_state(programs, tmp_path / f"{n}.db") for n in range(2)] == [recovered, recovered]


@pytest.mark.parametrize("bump", [0, 10**12])
def test_the_log_of_a_restored_cluster_continues_the_snapshot_that_was_restored(tmp_path: Path, bump: int) -> None:
    programs = programs_of("newest")
    old, member = Member(programs, tmp_path / "old"), Member(programs, tmp_path / "n1")
    clients = Clients([old], 6)
    with clients.in_background(), running([old]):
        clients.wait_for_answers(100)
        backup = old.save(tmp_path / "backup.db")
    flags = ["--name=n1", f"--data-dir={member.data}", f"--initial-cluster=n1={member.peer}"]
    flags += [f"--initial-advertise-peer-urls={member.peer}"]
    flags += [f"--bump-revision={bump}", "--mark-compacted"] if bump else []
    subprocess.run([programs / "etcdutl", "snapshot", "restore", backup, *flags], check=True, capture_output=True)
    clients = Clients([member], 7)
    with clients.in_background(), running([member]):
        cluster_id = int(member.call("maintenance/status")["header"]["cluster_id"])
        clients.wait_for_answers(150)
    files = {each.name: BytesSource(each.read_bytes()) for each in member.data.glob("member/wal/*.wal")}

    with open_file(backup) as snapshot:
        base = Base.of("the backup", snapshot.source)
        restored = RestoredCluster(cluster_id=f"{cluster_id:x}", revision=base.revision + bump)
        with salvage({"n1": read_log(files)}, [replace(base, restored=restored)], tmp_path) as result:
            write_database(tmp_path / "salvaged.db", result.pages)
        foreign = replace(base, restored=restored.model_copy(update={"cluster_id": "1"}))
        with (
            pytest.raises(PermanentError, match="not from the cluster"),
            salvage({"n1": read_log(files)}, [foreign], tmp_path),
        ):
            pytest.fail("a foreign log was replayed")

    with running([member]):
        recovered = member.state()
    assert (restored_state(programs, tmp_path / "salvaged.db"), result.report.gap) == (recovered, "")
