"""`holdfast snapshot salvage` takes data directories as people really copy them."""

import fcntl
import hashlib
import shutil
import stat
import subprocess
from pathlib import Path

import pytest

from builders.command_line import CliResult, holdfast
from builders.messages import mentions
from builders.services import small_snapshot
from builders.wal_writer import WalWriter, put_request
from holdfast.backup.inspect import inspect_file


def data_folder(path: Path, keys: int, *, member_id: int = 1, cluster_id: int = 9, first: int = 0) -> Path:
    log = WalWriter(member_id, cluster_id, index=first)
    log.append(*(put_request(b"/registry/configmaps/default/%d" % n, b"v%d" % n) for n in range(first, keys)))
    for name, content in {
        **{f"wal/{name}": each for name, each in log.files().items()},
        "snap/db": bytes(32768),
    }.items():
        (path / "member" / name).parent.mkdir(parents=True, exist_ok=True)
        (path / "member" / name).write_bytes(content)
    (path / "member/wal/0.tmp").write_bytes(bytes(512))
    return path


def salvage(*words: object) -> CliResult:
    return holdfast("snapshot", "salvage", *map(str, words))


def fingerprint(folder: Path) -> dict[Path, tuple[str, int]]:
    files = (each for each in folder.rglob("*") if each.is_file())
    return {each: (hashlib.sha256(each.read_bytes()).hexdigest(), each.stat().st_mtime_ns) for each in files}


def test_the_newest_log_is_written_to_a_private_file_and_the_folders_stay_as_they_are(tmp_path: Path) -> None:
    folders = [data_folder(tmp_path / f"in/n{n}", keys, member_id=n) for n, keys in enumerate((5, 7, 6), 1)]
    before, out = fingerprint(tmp_path / "in"), tmp_path / "out.db"

    result = salvage(*folders, "--out", out)

    shown = " ".join(result.stdout.split())
    assert (result.code, inspect_file(out).live_keys, stat.S_IMODE(out.stat().st_mode)) == (0, 7, 0o600)
    assert mentions(shown, "n2/member/wal", "entries 1 to 7", "no acknowledged write", "n1/member/snap/db", "damaged")
    assert fingerprint(tmp_path / "in") == before
    assert "file_exists" in salvage(*folders, "--out", out).stderr


@pytest.mark.parametrize("form", ["member", "member/wal", "parent", "link", "gztar", "zip", "xztar", "zstd", "macos"])
def test_any_form_of_a_copy_gives_the_same_snapshot(tmp_path: Path, form: str) -> None:
    folder = data_folder(tmp_path / "my copies/etcd", 5)
    salvage(folder, "--out", tmp_path / "expected.db")
    path = folder.parent if form == "parent" else folder / form
    if form == "link":
        (folder / "member/wal").rename(tmp_path / "other disk")
        (folder / "member/wal").symlink_to(tmp_path / "other disk")
        (folder / "loop").symlink_to(folder)
        path = folder
    elif form == "macos":
        for each in [*folder.rglob("*.wal")]:
            each.with_name(f"._{each.name}").write_bytes(b"\0\5\26\7")
        path = Path(shutil.make_archive(str(tmp_path / "copy"), "zip", folder))
    elif form == "zstd":
        subprocess.run(["zstd", "-q", shutil.make_archive(str(tmp_path / "copy"), "tar", folder)], check=True)
        path = tmp_path / "copy.tar.zst"
    elif form in ("gztar", "zip", "xztar"):
        path = Path(shutil.make_archive(str(tmp_path / "copy"), form, folder.parent))

    result = salvage(path, "--out", tmp_path / "out.db")

    assert result.code == 0, result.stderr
    assert (tmp_path / "out.db").read_bytes() == (tmp_path / "expected.db").read_bytes()


def test_a_log_that_starts_late_needs_a_base_and_writes_nothing_without_one(tmp_path: Path) -> None:
    salvage(data_folder(tmp_path / "early", 8), "--out", tmp_path / "base.db")
    late, out = data_folder(tmp_path / "late", 12, first=2), tmp_path / "new/out.db"
    out.parent.mkdir()

    refused = salvage(late, "--out", out)

    assert (refused.code, [*out.parent.iterdir()]) == (1, [])
    assert mentions(" ".join(refused.stderr.split()), "no exact state", "damaged", "--base SNAPSHOT")
    report = salvage(late, "--base", tmp_path / "base.db", "--out", out, "-o", "json").value["salvage"]
    assert (report["first_index"], report["revision"], report["gap"]) == (9, 13, "")


def test_mistaken_input_is_refused_with_its_cause(tmp_path: Path) -> None:
    one, other = data_folder(tmp_path / "one", 3), data_folder(tmp_path / "other", 3, cluster_id=8)
    (tmp_path / "empty").mkdir()
    out = ("--out", tmp_path / "out.db")
    assert "different clusters" in salvage(one, other, *out).stderr
    assert "has no member/wal" in salvage(tmp_path / "empty", *out).stderr
    assert "No such file" in salvage(tmp_path / "typo", *out).stderr
    assert "file_not_written" in salvage(one, "--out", tmp_path / "typo/out.db").stderr
    with (one / "member/snap/db").open("rb") as database:
        fcntl.flock(database, fcntl.LOCK_EX)
        assert "file_in_use" in salvage(one, *out).stderr
    assert not (tmp_path / "out.db").exists()


def test_a_folder_from_before_a_manual_restore_is_not_taken_for_the_newest(tmp_path: Path) -> None:
    """A restore with the old flags keeps the cluster's id, and the member's."""
    data_folder(tmp_path / "in/etcd.bak", 9)
    log = WalWriter()
    log.append(*(put_request(b"/registry/configmaps/since/%d" % n, b"x") for n in range(3)))
    for name, content in log.files().items():
        (tmp_path / "in/etcd/member/wal").mkdir(parents=True)
        (tmp_path / "in/etcd/member/wal" / name).write_bytes(content)
    result = salvage(tmp_path / "in", "--out", tmp_path / "out.db")
    assert mentions(" ".join(result.stderr.split()), "salvage_impossible", "etcd.bak", "do not share a history")


def test_a_database_without_a_log_that_is_ahead_of_a_complete_replay_is_not_trusted(tmp_path: Path) -> None:
    old = tmp_path / "in/etcd.bak/member/snap/db"
    old.parent.mkdir(parents=True)
    old.write_bytes(small_snapshot()[:-32])
    data_folder(tmp_path / "in/etcd", 3)
    result = salvage(tmp_path / "in", "--out", tmp_path / "out.db")
    assert mentions(" ".join(result.stderr.split()), "salvage_impossible", "etcd.bak", "a restore may lie between")


def test_what_is_not_read_is_named(tmp_path: Path) -> None:
    folder = data_folder(tmp_path / "etcd", 5)
    data_folder(folder / ".holdfast-run-1/old", 9, cluster_id=7)
    archive = Path(shutil.make_archive(str(folder / "n2"), "gztar", folder / "member"))
    shown = " ".join(salvage(folder, "--out", tmp_path / "out.db").stdout.split())
    assert mentions(shown, "entries 1 to 5", ".holdfast-run-1: a restore left it behind", "n2.tar.gz: archives")
    archive.write_bytes(archive.read_bytes()[:200])
    assert "n2.tar.gz" in salvage(folder, archive, "--out", tmp_path / "other.db").stderr


def test_a_member_that_started_empty_does_not_hide_its_old_folder(tmp_path: Path) -> None:
    data_folder(tmp_path / "in/etcd.bak", 60, first=50)
    data_folder(tmp_path / "in/etcd", 3)
    shown = " ".join(salvage(tmp_path / "in", "--out", tmp_path / "out.db").stderr.split())
    assert mentions(shown, "up to entry 3", "up to entry 60", "Choose one history")
