"""Without a backup, a damaged database gives the exact state, or says that it does not. A real etcd is the judge."""

import io
import random
import shutil
import subprocess
from dataclasses import dataclass
from pathlib import Path

import pytest

from builders.cluster_life import CLUSTER, cluster_life
from builders.command_line import holdfast
from builders.disk_faults import DATABASE_FAULTS, PAGE, damage_database
from builders.killed_etcd import Member, encoded, running
from builders.messages import mentions
from builders.waiting import wait_for
from builders.wal_writer import WalWriter
from holdfast.backup.data_folders import salvage_folders
from holdfast.errors import PermanentError
from holdfast.formats.snapshot.bolt import BoltFile
from holdfast.formats.snapshot.head import read_head
from holdfast.formats.snapshot.inventory import read_summary
from holdfast.formats.snapshot.live import live_keys
from holdfast.formats.snapshot.meta import commits
from holdfast.formats.snapshot.source import BytesSource
from holdfast.formats.snapshot.writer import write_pages
from holdfast.formats.wal.log import read_log
from holdfast.formats.wal.requests import Message
from holdfast.models.salvage import SalvageReport
from holdfast.runtime.workstation.etcd_binaries import etcd_binary

type Keys = dict[str, tuple[int, str]]


@dataclass(frozen=True)
class Life:
    """The log has `requests`, which follow entry `start`. The keys named `old-N` were last written before that."""

    images: list[bytes]
    member_id: int
    start: int
    requests: list[bytes]
    truth: Keys

    def folder(self, path: Path, *databases: bytes, lost_entries: int = 0) -> Path:
        log = WalWriter(self.member_id, index=self.start)
        log.append(*self.requests[: len(self.requests) - lost_entries])
        files = {f"n1/member/wal/{name}": data for name, data in log.files().items()}
        files |= {f"n{number}/member/snap/db": data for number, data in enumerate(databases, 1)}
        for name, data in files.items():
            (path / name).parent.mkdir(parents=True, exist_ok=True)
            (path / name).write_bytes(data)
        return path

    def without(self, name: str) -> bytes:
        """Return the database with zeros in place of every page that has a version of this object."""
        pages = (self.images[-1][start : start + PAGE] for start in range(0, len(self.images[-1]), PAGE))
        return b"".join(bytes(PAGE) if f"<{name}>".encode() in each else each for each in pages)


class Client:
    """Writes as kube-apiserver does."""

    def __init__(self, member: Member) -> None:
        self.member, self.revision = member, 0
        self.revisions: dict[str, int] = {}

    def write(self, name: str, *, deletes: bool = False) -> None:
        key = encoded(f"/registry/configmaps/shop/{name}")
        value = encoded(f"k8s\0<{name}>{self.revision:0300}\x1a\0\x22\0")
        operation = {"request_delete_range": {"key": key}} if deletes else {"request_put": {"key": key, "value": value}}
        condition = {"key": key, "target": "MOD", "mod_revision": self.revisions.get(name, 0)}
        answer = self.member.call("kv/txn", {"compare": [condition], "success": [operation]})
        self.revision = int(answer["header"]["revision"])
        self.revisions[name] = 0 if deletes else self.revision

    def churn(self, pick: random.Random, count: int) -> None:
        for name in (f"busy-{pick.randrange(30)}" for _ in range(count)):
            self.write(name, deletes=bool(self.revisions.get(name)) and pick.random() < 0.3)

    def committed(self) -> bytes:
        file = self.member.data / "member/snap/db"
        self.member.save(self.member.data.with_name("snapshot.db"))  # forces a commit
        wait_for(lambda: read_head(BytesSource(file.read_bytes())).revision == self.revision, "a commit")
        return file.read_bytes()


@pytest.fixture(scope="module")
def life(tmp_path_factory: pytest.TempPathFactory) -> Life:
    member = Member(etcd_binary("etcd").parent, tmp_path_factory.mktemp("life") / "n1")
    client, pick, images = Client(member), random.Random(1), []
    with running([member]):
        for number in range(60):
            client.write(f"old-{number}")
        start = int(member.call("maintenance/status")["raftIndex"])
        for number in range(40):
            client.write(f"logged-{number}")
        client.churn(pick, 60)
        assert member.call("kv/compaction", {"revision": client.revision, "physical": True})
        for number in range(5):
            client.churn(pick, 12)
            client.write(f"recent-{number}")
            images.append(client.committed())
        client.churn(pick, 3)
        truth = _true_keys(member)
    return _life_of(member, images, start, truth)


def _true_keys(member: Member) -> Keys:
    return {each["key"]: (int(each["mod_revision"]), each["value"]) for each in member.state()["keys"]}


def _life_of(member: Member, images: list[bytes], start: int, truth: Keys) -> Life:
    log = read_log({each.name: BytesSource(each.read_bytes()) for each in member.data.glob("member/wal/*.wal")})
    (run,) = log.runs
    requests = [Message(Message(run.record(each)).bytes(3)).bytes(4) for each in range(start + 1, run.last + 1)]
    return Life(images, log.member_id, start, requests, truth)


def salvaged(folder: Path, *, best_effort: bool = False) -> tuple[SalvageReport, Keys]:
    file = io.BytesIO()
    with salvage_folders([folder], best_effort=best_effort) as result:
        write_pages(file, result.pages)
    source = BytesSource(file.getvalue()[:-32])
    assert read_summary(source, "0" * 64, source.size).head.revision == result.report.revision
    return result.report, {encoded(each.key): (each.revision, encoded(each.value)) for each in live_keys(source)}


@pytest.mark.parametrize("fault", DATABASE_FAULTS)
def test_a_disk_fault_gives_the_truth_or_an_admittedly_inexact_state(life: Life, tmp_path: Path, fault: str) -> None:
    pick = random.Random(2)
    for _ in range(8):
        report, keys = salvaged(life.folder(tmp_path, damage_database(fault, life.images, pick)), best_effort=True)
        assert keys == life.truth or (report.is_inexact and report.lost_revisions)


def test_a_damaged_list_of_members_is_left_out_of_a_rescue(life: Life, tmp_path: Path) -> None:
    report, keys = salvaged(life.folder(tmp_path, life.images[-1].replace(b'"peerURLs"', bytes(10))), best_effort=True)
    assert (report.is_inexact, keys) == (True, life.truth)


def test_any_damage_gives_a_valid_snapshot_or_a_refusal(life: Life, tmp_path: Path) -> None:
    pick, outcomes = random.Random(3), set()
    for _ in range(120):
        data = bytearray(life.images[-1].rstrip(b"\0") + bytes(PAGE))
        for _ in range(pick.choice((1, 5, 50))):
            at = pick.randrange(len(data) // PAGE) * PAGE + pick.randrange(pick.choice((16, 300, PAGE - 8)))
            noise = pick.randbytes(pick.choice((1, 1, 8)))
            data[at : at + len(noise)] = noise
        size = pick.choices((len(data), pick.randrange(len(data)), 100), (8, 1, 1))[0]
        try:
            outcomes.add(str(salvaged(life.folder(tmp_path, bytes(data[:size])), best_effort=True)[0].is_inexact))
        except PermanentError as error:
            outcomes.add(error.code)
    assert outcomes == {"True", "False", "salvage_impossible"}


@pytest.mark.parametrize(("name", "base"), [("recent-4", "the previous commit"), ("recent-2", "the intact pages")])
def test_damage_since_the_compaction_needs_no_option(life: Life, tmp_path: Path, name: str, base: str) -> None:
    report, keys = salvaged(life.folder(tmp_path, life.without(name)))
    assert (keys, report.gap, report.base[: len(base)]) == (life.truth, "", base)


def test_members_with_different_bad_pages_complete_each_other(life: Life, tmp_path: Path) -> None:
    report, keys = salvaged(life.folder(tmp_path, life.without("old-5"), life.without("old-50")))
    assert (keys, report.gap, len(report.damaged)) == (life.truth, "", 2)


def test_a_valid_tree_that_the_log_contradicts_is_damaged(life: Life, tmp_path: Path) -> None:
    report, keys = salvaged(life.folder(tmp_path, life.images[-1].replace(b"<recent-2>", b"<recent-?>")))
    assert keys == life.truth
    assert mentions(report.unused[0], "the log contradicts it", "recent-2")


def test_a_valid_tree_without_a_key_that_the_log_created_is_damaged(life: Life, tmp_path: Path) -> None:
    data = life.images[-1].replace(b"shop/logged-20", b"shop/renamed-0")
    with pytest.raises(PermanentError, match="logged-20 is missing"):
        salvaged(life.folder(tmp_path, data))


@pytest.mark.parametrize("lost_entries", [0, 10, 168])
def test_an_old_leaf_in_place_of_the_root_is_damage_however_short_the_log(
    life: Life, tmp_path: Path, lost_entries: int
) -> None:
    data, bolt = bytearray(life.images[-1]), BoltFile(BytesSource(life.images[-1]))
    root, leaf = bolt.buckets[b"key"].root * PAGE, next(bolt.intact_leaves(b"key")).page_id * PAGE
    data[root + 8 : root + PAGE] = data[leaf + 8 : leaf + PAGE]
    report, keys = salvaged(life.folder(tmp_path, bytes(data), lost_entries=lost_entries), best_effort=True)
    assert (len(report.damaged), len(keys) > 100) == (1, True)


def test_a_root_that_lacks_the_first_keys_is_not_completed_from_the_previous_commit(life: Life, tmp_path: Path) -> None:
    data, bolt = bytearray(life.without("recent-2")), BoltFile(BytesSource(life.images[-1]))
    root, third_leaf = bolt.buckets[b"key"].root * PAGE, list(bolt.intact_leaves(b"key"))[2].page_id * PAGE
    data[root + 8 : root + PAGE] = data[third_leaf + 8 : third_leaf + PAGE]
    report, keys = salvaged(life.folder(tmp_path, bytes(data)))
    assert (keys, report.gap) == (life.truth, "")


def test_two_members_outvote_a_value_that_is_older_than_the_log(life: Life, tmp_path: Path) -> None:
    sound, flipped = life.images[-1], life.images[-1].replace(b"<old-5>", b"<old-?>")
    assert salvaged(life.folder(tmp_path, flipped))[0].unchecked_keys == 60
    assert "differs from" in salvaged(life.folder(tmp_path, flipped, sound))[0].gap
    report, keys = salvaged(life.folder(tmp_path, flipped, sound, sound))
    assert (keys, report.gap, report.unchecked_keys) == (life.truth, "", 0)


@pytest.mark.parametrize("is_archive", [False, True])
def test_a_copy_of_a_members_folder_does_not_confirm_it(life: Life, tmp_path: Path, is_archive: bool) -> None:
    folder = life.folder(tmp_path / "in", life.images[-1].replace(b"<old-5>", b"<old-?>"), life.images[-1])
    copy = shutil.copytree(folder / "n1", tmp_path / "n1.bak")
    if is_archive:
        copy = Path(shutil.make_archive(str(copy), "tar", copy))
    with salvage_folders([folder, copy]) as result:
        assert "differs from" in result.report.gap


def test_a_rescue_does_not_become_exact_by_serving_as_a_base(life: Life, tmp_path: Path) -> None:
    words = ("snapshot", "salvage", str(life.folder(tmp_path / "in", life.without("old-20"))))
    holdfast(*words, "--best-effort", "--out", str(tmp_path / "rescued.db"))
    shown = holdfast(*words, "--base", str(tmp_path / "rescued.db"), "--out", str(tmp_path / "out.db")).stdout
    assert mentions(" ".join(shown.split()), "what the base already lacks", "its report still applies")
    assert read_head(BytesSource((tmp_path / "out.db").read_bytes())).is_inexact


def test_a_damaged_database_shows_that_the_log_has_lost_its_end(life: Life, tmp_path: Path) -> None:
    folder, last = (
        life.folder(tmp_path, life.without("recent-2"), lost_entries=10),
        read_head(BytesSource(life.images[-1])).revision,
    )
    report = salvaged(folder)[0]
    assert (report.revision, report.seen_revision, "is further" in report.gap) == (last - 7, last, True)
    assert salvaged(folder, best_effort=True)[0].revision == last


def test_a_log_that_ends_with_the_previous_commit_has_lost_the_last_one(life: Life, tmp_path: Path) -> None:
    previous = commits(BytesSource(life.images[-1]))[1]
    lost = life.start + len(life.requests) - read_head(previous).consistent_index
    database = life.without("recent-4")
    assert salvaged(life.folder(tmp_path, database, lost_entries=lost))[0].gap


def test_the_name_of_a_raft_snapshot_shows_that_the_log_has_lost_its_end(life: Life, tmp_path: Path) -> None:
    folder = life.folder(tmp_path, life.images[-1])
    (folder / f"n1/member/snap/{2:016x}-{9000:016x}.snap").touch()
    assert "to 9000" in salvaged(folder)[0].gap


def test_a_lost_leaf_within_the_logs_reach_is_rebuilt_on_request(life: Life, tmp_path: Path) -> None:
    report, keys = salvaged(life.folder(tmp_path, life.without("logged-20")), best_effort=True)
    (doubt,) = report.doubts
    assert (keys, doubt.kind, "configmaps shop/logged-20" in doubt.objects) == (life.truth, "rebuilt", True)


def test_the_commands_lead_from_a_damaged_file_to_a_rescue_and_its_restore(life: Life, tmp_path: Path) -> None:
    database = life.folder(tmp_path / "in", life.without("old-20")) / "n1/member/snap/db"
    words = ("snapshot", "salvage", str(tmp_path / "in"), "--out", str(tmp_path / "out.db"))
    assert "snapshot salvage" in " ".join(holdfast("snapshot", "inspect", str(database)).stderr.split())
    assert "--best-effort" in holdfast(*words).stderr
    shown = " ".join(holdfast(*words, "--best-effort").stdout.split())
    assert mentions(shown, "cannot be proved exact", "not found", "--bump-revision", "--mark-compacted", "Restart")
    assert database.read_bytes() == life.without("old-20")


@pytest.mark.parametrize("name", ["db", "n1/member/snap.bak/db", "n1.bak/member/snap/db"])
def test_a_bare_copy_of_a_database_does_not_confirm_it(life: Life, tmp_path: Path, name: str) -> None:
    damaged = life.images[-1].replace(b"<old-5>", b"<old-?>")
    copy = life.folder(tmp_path, damaged, life.images[-1]) / name
    copy.parent.mkdir(parents=True, exist_ok=True)
    copy.write_bytes(damaged)
    assert "differs from" in salvaged(tmp_path)[0].gap


def test_a_rescue_does_not_become_exact_in_place_of_the_members_file(life: Life, tmp_path: Path) -> None:
    folder, rescued = life.folder(tmp_path / "in", life.without("old-20")), tmp_path / "rescued.db"
    holdfast("snapshot", "salvage", str(folder), "--best-effort", "--out", str(rescued))
    assert salvaged(life.folder(folder, rescued.read_bytes()))[0].is_base_rebuilt


def test_a_database_with_another_name_is_refused_with_advice_that_works(life: Life, tmp_path: Path) -> None:
    file, words = tmp_path / "snap.db", ("snapshot", "salvage", "--best-effort", "--out", str(tmp_path / "out.db"))
    file.write_bytes(life.without("old-20"))
    assert "a file named db" in " ".join(holdfast(*words, str(file)).stderr.split())
    assert holdfast(*words, str(file.rename(tmp_path / "db"))).code == 0


def test_the_import_of_a_rescue_recalls_its_report(life: Life, tmp_path: Path) -> None:
    folder, rescued = life.folder(tmp_path / "in", life.without("old-20")), str(tmp_path / "rescued.db")
    holdfast("snapshot", "salvage", str(folder), "--best-effort", "--out", rescued)
    with cluster_life(tmp_path) as cluster:
        shown = cluster.text("backup", "import", CLUSTER, rescued, "--taken-at", f"{cluster.world.now:%FT%TZ}")
        assert "its report still applies" in shown
        cluster.cluster.hosts["n1"].crashed = True
        assert "its report still applies" in cluster.text("restore", "plan", CLUSTER, "latest")


@pytest.mark.parametrize("has_backup", [True, False])
def test_a_restore_never_chooses_an_imported_rescue(life: Life, tmp_path: Path, has_backup: bool) -> None:
    folder, rescued = life.folder(tmp_path / "in", life.without("old-20")), str(tmp_path / "rescued.db")
    holdfast("snapshot", "salvage", str(folder), "--best-effort", "--out", rescued)
    with cluster_life(tmp_path) as cluster:
        if has_backup:
            cluster.back_up()
        cluster.text("backup", "import", CLUSTER, rescued, "--force", "--taken-at", f"{cluster.world.now:%FT%TZ}")
        cluster.cluster.hosts["n1"].crashed = True
        expected = "is newer, but" if has_backup else "restored only if you name it"
        assert expected in cluster.text("restore", "plan", CLUSTER)
        assert "inexact" in cluster.text("backup", "list", CLUSTER)


def test_etcd_restores_a_rescue_and_drops_its_mark(life: Life, tmp_path: Path) -> None:
    folder, rescued = life.folder(tmp_path / "in", life.without("old-20")), tmp_path / "rescued.db"
    holdfast("snapshot", "salvage", str(folder), "--best-effort", "--out", str(rescued))
    command = [etcd_binary("etcdutl"), "snapshot", "restore", rescued, "--data-dir", tmp_path / "new"]
    subprocess.run(list(map(str, command)), capture_output=True, check=True)
    before, after = (read_head(BytesSource(each.read_bytes())) for each in (rescued, tmp_path / "new/member/snap/db"))
    assert (before.is_inexact, after.is_inexact, after.revision) == (True, False, before.revision)


@pytest.mark.parametrize("later", [("leased", "new"), ("deleted", "new"), ("new", "leased")], ids="-".join)
def test_the_rescue_counts_the_revision_of_an_expired_lease(tmp_path: Path, later: tuple[str, ...]) -> None:
    """The key got its lease before the log begins, so only its tombstone shows that the expiry changed anything."""
    member = Member(etcd_binary("etcd").parent, tmp_path / "etcd")
    client = Client(member)
    with running([member]):
        assert member.call("lease/grant", {"ID": 7, "TTL": 600})
        assert member.call("kv/put", {"key": encoded("/registry/configmaps/shop/leased"), "lease": 7})
        start = int(member.call("maintenance/status")["raftIndex"])
        for name in ("deleted", *(f"logged-{number}" for number in range(20))):
            client.write(name)
        client.revision = int(member.call("lease/revoke", {"ID": 7})["header"]["revision"])
        image = client.committed()
        for name in later:
            client.write(name, deletes=name == "deleted")
        truth = _true_keys(member)
    folder = _life_of(member, [image], start, truth).folder(tmp_path / "data", bytes(2 * PAGE) + image[2 * PAGE :])

    _, keys = salvaged(folder, best_effort=True)

    assert keys == truth
