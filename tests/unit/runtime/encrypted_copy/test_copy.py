"""The encrypted copy of a data folder, in a directory. A recovery into a new folder judges it."""

import errno
import fcntl
import json
import os
import re
import shutil
import subprocess
import threading
from collections.abc import Callable, Iterator
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

import pyrage
import pytest
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat, PublicFormat
from hypothesis import given
from hypothesis import strategies as st

from builders.alert_rules import firing, needs_promtool
from builders.capabilities import small_disk
from builders.command_line import holdfast
from builders.embedded import PROJECT
from builders.folder_copies import CLUSTER, CopiedFolder, bad_sectors, contents, filled, flip_byte
from builders.shifted_clock import ShiftedClock
from holdfast.adapters.storage.memory import MemoryBucket
from holdfast.errors import InvalidInputError, RefusedError
from holdfast.runs.data_folder import allow_planning
from holdfast.runtime.data_folder.scheduler import Scheduler
from holdfast.runtime.encrypted_copy import destinations
from holdfast.runtime.encrypted_copy.recovery_key import create_recovery_key, read_recovery_keys

AGE = PROJECT / ".tools" / "age" / "age"


@pytest.fixture
def folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> CopiedFolder:
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path / "config"))
    monkeypatch.setenv("HOME", str(tmp_path))
    return CopiedFolder(tmp_path)


@pytest.fixture
def clock(tmp_path: Path) -> Iterator[ShiftedClock]:
    clock = ShiftedClock(tmp_path / "clock")
    with clock.in_this_process():
        yield clock


def run_scheduler(folder: CopiedFolder) -> list[str]:
    """Run one round, and return the subjects of the messages about the copy."""
    with folder.opened() as opened:
        scheduler = Scheduler(opened, lambda _: None)
        opened.services.notifier._receivers = lambda: ["test"]
        scheduler.run_once(lambda _: None)
        subjects = [json.loads(row[0])["Subject"] for row in opened.database.rows("SELECT message FROM outbox")]
        opened.database.change("DELETE FROM outbox")
    return [subject for subject in subjects if "copy" in subject]


def test_a_recovery_has_every_file_with_its_time_and_the_copy_shows_none(folder: CopiedFolder) -> None:
    first, _ = folder.create()
    (folder.root / "credentials/holdfast-ssh%2Fprod-1").write_text("swordfish")
    folder.remove_backup(first)
    assert folder.succeed("copy --now -o json").value["round"]["deleted"] == 7

    assert contents(folder.recovered().root).items() >= contents(folder.root).items()
    assert not folder.other("new").snapshot(first).exists()
    assert "prod-1" in folder.other("new").succeed("cluster list").stdout
    stored = b"".join(content for content, _ in contents(folder.disk).values())
    assert not re.search(b"swordfish|PRIVATE KEY|bundle", stored)
    identity = folder.key.read_text().splitlines()[-1].encode()
    assert not any(identity in path.read_bytes() for path in folder.root.rglob("*") if path.is_file())
    assert (folder.key.stat().st_mode & 0o777, folder.problems()) == (0o600, {})


def test_a_recovered_backup_is_still_held(folder: CopiedFolder) -> None:
    held, _ = folder.create()
    folder.succeed(f"backup hold prod-1 {held}")
    folder.succeed("copy --now")
    assert any(name.startswith("locks/") for name in contents(folder.root))
    assert contents(folder.recovered().root).items() >= contents(folder.root).items()


@pytest.mark.parametrize("has_round", [False, True])
def test_a_folder_from_a_disk_image_hears_of_its_copys_newer_backup(folder: CopiedFolder, has_round: bool) -> None:
    folder.create()
    image = shutil.copytree(folder.root, folder.home / "image")
    folder.add_backup()
    folder.succeed("copy --now")
    assert "newer backup" not in folder.run("restore plan prod-1").stderr
    for path in folder.root.iterdir():
        shutil.rmtree(path) if path.is_dir() else path.unlink()
    shutil.copytree(image, folder.root, dirs_exist_ok=True)
    if has_round:
        folder.run("copy --now")
    assert "1 newer backup than this folder" in folder.run("restore plan prod-1").stderr


def test_a_large_file_arrives_whole_in_a_bucket() -> None:
    bucket: Any = MemoryBucket()
    destination, body = destinations.BucketFolder(bucket, lambda: bucket, ""), bytes(range(251)) * 70_000
    destinations.put(destination, "large", body)
    assert b"".join(destination.chunks("large", len(body))) == bucket.read("large") == body


def test_an_idle_round_changes_nothing(folder: CopiedFolder) -> None:
    folder.create()
    before = contents(folder.disk)
    folder.succeed("copy --now")
    assert contents(folder.disk) == before


def test_status_notes_the_only_copy_until_there_is_one_and_after_it_is_turned_off(folder: CopiedFolder) -> None:
    folder.create()
    assert re.search(r"encrypted copy in \S+: updated .* ago", folder.run("status").stdout)
    before = contents(folder.disk)
    folder.succeed("copy --off")
    assert "the only copy" in folder.succeed("status").stdout
    assert (folder.run("copy --now").code, contents(folder.disk)) == (2, before)


@pytest.mark.parametrize("meanwhile", ["--off", "{home}/second-disk"])
def test_a_destination_that_is_used_again_keeps_its_key_and_follows_what_was_removed_but_not_what_was_lost(
    folder: CopiedFolder, meanwhile: str
) -> None:
    removed, lost, _ = folder.create(3)
    folder.succeed(f"copy {meanwhile.format(home=folder.home)}")
    folder.remove_backup(removed)
    folder.add_backup()
    folder.run("copy --now")
    folder.succeed(f"copy {folder.disk}")
    new = folder.recovered()
    assert contents(new.root).items() >= contents(folder.root).items()
    assert not new.snapshot(removed).exists()

    folder.succeed(f"copy {meanwhile.format(home=folder.home)}")
    folder.snapshot(lost).unlink()
    assert (folder.run(f"copy {folder.disk}").code, folder.problems()) == (1, {"folder_damaged": "refuse"})
    assert folder.recovered("later").snapshot(lost).exists()


def test_a_key_that_is_pasted_in_place_of_its_file_is_not_shown(folder: CopiedFolder) -> None:
    folder.create(0)
    identity = folder.key.read_text().splitlines()[-1]
    result = folder.other("new").run(f"recover --from {folder.disk} --recovery-key {identity}")
    assert "not the key itself" in result.stderr
    assert identity not in result.stdout + result.stderr


def test_a_copy_that_falls_behind_fails_status_and_is_announced(folder: CopiedFolder, clock: ShiftedClock) -> None:
    folder.create()
    folder.add_backup()
    assert folder.problems() == {}
    clock.move(timedelta(minutes=20))
    assert folder.problems() == {"folder_copy_stale": "refuse"}
    assert (run_scheduler(folder), folder.problems()) == ([], {})

    unmounted = folder.disk.rename(folder.home / "unmounted")
    folder.disk.mkdir()
    assert run_scheduler(folder) == ["Holdfast: the encrypted copy needs attention"]
    assert (run_scheduler(folder), list(folder.disk.iterdir())) == ([], [])
    unmounted.replace(folder.disk)
    assert run_scheduler(folder) == ["Holdfast: the encrypted copy is up to date again"]

    clock.move(timedelta(days=3))
    assert folder.problems() == {"folder_copy_stale": "refuse"}


@needs_promtool
def test_a_stale_copy_fires_its_own_rule(folder: CopiedFolder, clock: ShiftedClock) -> None:
    folder.create()
    metrics = folder.run("status -o prometheus").stdout
    assert ("holdfast_last_copy_timestamp_seconds " in metrics, firing(metrics, folder.home)) == (True, set())
    clock.move(timedelta(days=3))
    assert firing(folder.run("status -o prometheus").stdout, folder.home) == {"HoldfastCopyStale"}


def test_vanished_settings_do_not_pass_for_a_copy_that_is_off(folder: CopiedFolder) -> None:
    folder.create()
    (folder.root / "copy.json").unlink()
    assert folder.problems() == {"folder_copy_stale": "refuse"}
    assert "not made yet" not in folder.run("status").stdout

    assert "--recipient KEY" in folder.run(f"copy {folder.disk} -o json").error["hint"]
    (recipient,) = re.findall(r"public key: (\S+)", folder.key.read_text())
    folder.succeed(f"copy {folder.disk} --recipient {recipient}")
    assert contents(folder.recovered().root).items() >= contents(folder.root).items()


def _flip_index(kind: str) -> Callable[[CopiedFolder, str], None]:
    return lambda folder, _: flip_byte(max(folder.disk.glob(f"index/*.{kind}.1")))


@pytest.mark.parametrize(
    "damage",
    [
        pytest.param(lambda folder, backup: flip_byte(folder.stored(backup)), id="flipped"),
        pytest.param(lambda folder, backup: folder.stored(backup).unlink(), id="removed"),
        pytest.param(lambda folder, _: shutil.rmtree(folder.disk / "index"), id="index"),
        pytest.param(_flip_index("head"), id="head"),
        pytest.param(_flip_index("base"), id="base"),
    ],
)
def test_the_daily_check_repairs_the_copy(
    folder: CopiedFolder, clock: ShiftedClock, damage: Callable[[CopiedFolder, str], None]
) -> None:
    backup, _ = folder.create()
    damage(folder, backup)
    clock.move(timedelta(days=1))
    folder.succeed("copy --now")
    for twin in folder.disk.glob("index/*.2"):
        twin.unlink()
    assert contents(folder.recovered().root).items() >= contents(folder.root).items()


def test_a_half_deleted_folder_removes_nothing_and_is_repaired_from_the_copy(folder: CopiedFolder) -> None:
    first, second = folder.create()
    sound = contents(folder.root)
    shutil.rmtree(folder.snapshot(first).parent)
    folder.remove_backup(first)  # as retention does with what is left
    assert (folder.run("copy --now").code, folder.problems()) == (1, {"folder_damaged": "refuse"})
    assert contents(folder.recovered().root).items() >= sound.items()

    assert folder.recover().code == 0
    assert (contents(folder.root), folder.problems()) == (sound, {})

    shutil.rmtree(folder.snapshot(second).parent)
    unconfirmed = folder.run("copy --match-folder")
    assert (unconfirmed.code, second in unconfirmed.stderr, folder.stored(second).exists()) == (2, True, True)
    folder.succeed("copy --match-folder --yes")
    assert not folder.recovered("later").snapshot(second).exists()


def test_a_half_deleted_folder_without_its_state_removes_nothing_either(folder: CopiedFolder) -> None:
    first, _ = folder.create()
    sound = contents(folder.root)
    shutil.rmtree(folder.snapshot(first).parent)
    shutil.rmtree(folder.root / "state")
    assert "the data folder that had this path" in folder.run("copy --now").stderr
    folder.start_user_run()
    assert folder.run("copy --now -o json").value["round"]["sent"] <= 1  # the record of the rebuild
    assert folder.problems() == {"folder_damaged": "refuse"}
    assert contents(folder.recovered().root).items() >= sound.items()


@pytest.mark.parametrize("keeps_time", [True, False])
def test_a_damaged_file_never_replaces_the_sound_one(folder: CopiedFolder, keeps_time: bool) -> None:
    backup, _ = folder.create()
    sound = folder.snapshot(backup).read_bytes()
    flip_byte(folder.snapshot(backup), keeps_time=keeps_time)
    folder.run("copy --verify" if keeps_time else "copy --now")
    assert folder.problems() == {"folder_damaged": "refuse"}

    assert folder.recover().code == 0
    assert (folder.snapshot(backup).read_bytes(), folder.problems()) == (sound, {})


def test_a_signing_key_that_a_power_cut_has_emptied_comes_back(folder: CopiedFolder) -> None:
    folder.create()
    sound = contents(folder.root)
    (folder.root / "signing-key.pem").write_text("")
    assert folder.run("copy --now -o json").error["code"] == "signing_key_unusable"
    assert (folder.recover().code, contents(folder.root), folder.problems()) == (0, sound, {})


def test_an_edited_credential_is_copied_but_an_emptied_one_is_not(folder: CopiedFolder) -> None:
    folder.create(0)
    for text in ("first", "second", ""):
        (folder.root / "credentials/token").write_text(text)
        folder.run("copy --now")
    assert (folder.recovered().root / "credentials/token").read_text() == "second"


def test_a_full_disk_leaves_no_sealed_backup_without_its_files(folder: CopiedFolder) -> None:
    with small_disk(folder.disk, "1m"):
        folder.create()
        large = folder.add_backup(size=2 << 20)
        assert folder.run("copy --now -o json").error["code"] == "storage_full"
        assert folder.problems() == {"folder_copy_stale": "refuse"}
        assert list(folder.disk.glob(f"files/snapshots/*/{large}/manifest.json*")) == []
        assert not folder.recovered().snapshot(large).parent.exists()


def test_a_full_disk_drops_removed_backups_but_keeps_the_newest_until_a_newer_one_has_arrived(
    folder: CopiedFolder,
) -> None:
    with small_disk(folder.disk, "2m"):
        folder.create(0)
        first, second = (folder.add_backup(size=300_000) for _ in range(2))
        folder.succeed("copy --now")
        with filled(folder.disk):
            too_large = folder.add_backup(size=450_000)
            for backup in (first, second):
                folder.remove_backup(backup)
            assert folder.run("copy --now -o json").error["code"] == "storage_full"
            kept = folder.recovered()
            assert [kept.snapshot(backup).exists() for backup in (first, second, too_large)] == [False, True, False]

            folder.remove_backup(too_large)
            for _ in range(2):  # the older one fits only once the newer has replaced the one that was kept
                folder.add_backup(size=230_000)
            folder.succeed("copy --now")
            assert contents(folder.recovered("later").root).items() >= contents(folder.root).items()


@pytest.mark.parametrize("pattern", ["files/**/snapshot.*", "index/*.head.1", "index/*.base.2", "owners/*"])
def test_an_unreadable_object_stops_neither_a_recovery_nor_new_backups(
    folder: CopiedFolder, clock: ShiftedClock, pattern: str
) -> None:
    _, second = folder.create()
    with bad_sectors({min(folder.disk.glob(pattern))}):
        assert folder.other("new").recover().code == pattern.startswith("files")
        assert folder.other("new").snapshot(second).exists()
        clock.move(timedelta(days=1))
        folder.add_backup()
        folder.succeed("copy --now")
        assert contents(folder.recovered("later").root).items() >= contents(folder.root).items()


def test_a_destination_that_serves_nothing_is_not_damaged_and_still_gets_new_backups(
    folder: CopiedFolder, clock: ShiftedClock
) -> None:
    folder.create()
    stored = set(folder.disk.glob("files/**/*.age"))
    clock.move(timedelta(days=1))
    newest = folder.add_backup()
    with bad_sectors(_Below(folder.disk)):
        assert folder.run("copy --now -o json").error["code"] == "storage_failed"
        assert folder.other("new").recover().error["code"] == "storage_failed"
    assert all(newest in str(path) for path in stored ^ set(folder.disk.glob("files/**/*.age")))
    assert "gets the new files, but cannot be checked" in folder.run("status").stdout
    assert folder.recovered().snapshot(newest).exists()
    assert folder.succeed("copy --now -o json").value["round"]["sent"] == 0


class _Below:
    def __init__(self, folder: Path) -> None:
        self._folder = folder

    def __contains__(self, path: object) -> bool:
        return isinstance(path, Path) and path.is_relative_to(self._folder)


def test_a_share_needs_neither_locks_nor_syncs_of_folders(
    folder: CopiedFolder, monkeypatch: pytest.MonkeyPatch
) -> None:
    def lacking(call: Callable[..., None], number: int, is_affected: Callable[[Path], bool]) -> Callable[..., None]:
        def checked(file: object, *arguments: int) -> None:
            path = Path(f"/proc/self/fd/{file if isinstance(file, int) else file.fileno()}").resolve()  # type: ignore[attr-defined]
            if is_affected(path):
                raise OSError(number, os.strerror(number))
            call(file, *arguments)

        return checked

    monkeypatch.setattr(
        fcntl, "flock", lacking(fcntl.flock, errno.ENOLCK, lambda path: path.is_relative_to(folder.disk))
    )
    monkeypatch.setattr(os, "fsync", lacking(os.fsync, errno.EINVAL, Path.is_dir))
    folder.remove_backup(folder.create()[0])
    folder.succeed("copy --verify")
    assert contents(folder.recovered().root).items() >= contents(folder.root).items()


@pytest.mark.parametrize("responds", [True, False])
def test_a_round_waits_for_a_slow_mount_but_not_for_a_silent_one(
    folder: CopiedFolder, monkeypatch: pytest.MonkeyPatch, responds: bool
) -> None:
    folder.create(0)
    folder.add_backup()
    released, replace = threading.Event(), os.replace

    def slow(source: Path, target: Path) -> None:
        if "snapshot.db" in str(target):
            released.wait(1 if responds else 30)
        replace(source, target)

    monkeypatch.setattr("holdfast.runtime.encrypted_copy.mounts._CALL_S", 0.05)
    monkeypatch.setattr("holdfast.runtime.encrypted_copy.mounts._SILENCE_S", 0.5)
    monkeypatch.setattr(os, "replace", slow)
    monkeypatch.setattr(os, "statvfs", lambda _: responds or released.wait(30))
    result = folder.run("copy --now")
    released.set()
    assert (result.code, "does not respond" in result.stderr) == ((0, False) if responds else (1, True))


@pytest.mark.parametrize("name", ["snapshot", "signing key", "head", "base"])
def test_a_damaged_object_costs_only_itself(folder: CopiedFolder, name: str) -> None:
    first, second = folder.create()
    patterns = {"snapshot": f"**/{first}/snapshot.*", "signing key": "files/signing-key.*"}
    flip_byte(max(folder.disk.glob(patterns.get(name, f"index/*.{name}.1"))))
    new = folder.other("new")
    result = new.recover()

    codes = [finding["code"] for finding in result.value["findings"]]
    assert (result.code, codes) == ((1, ["folder_copy_damaged"]) if name in patterns else (0, []))
    assert new.snapshot(second).read_bytes() == folder.snapshot(second).read_bytes()
    assert new.snapshot(first).exists() == (name != "snapshot")
    if name == "signing key":
        assert folder.succeed("backup signing-key").stdout.strip() in (new.root / "trusted-keys.pem").read_text()


def test_the_newest_backup_is_recovered_if_the_oldest_objects_have_expired(folder: CopiedFolder) -> None:
    folder.create()
    oldest = [path for path in folder.disk.rglob("*") if path.is_file()]
    newest = folder.add_backup()
    folder.succeed("copy --now")
    for path in oldest:
        path.unlink(missing_ok=True)

    new = folder.other("new")
    assert [finding["code"] for finding in new.recover().value["findings"]] == ["folder_copy_damaged"]
    assert new.snapshot(newest).read_bytes() == folder.snapshot(newest).read_bytes()
    new.register()
    assert newest in new.succeed("backup list prod-1").stdout


def test_someone_who_can_only_write_to_the_copy_is_not_trusted(folder: CopiedFolder) -> None:
    """They know the recipient, so the recovery key opens their files."""
    folder.create()
    forger = CopiedFolder(folder.home / "forger")
    forger.home.mkdir()
    forger.create()
    (recipient,) = folder.succeed("copy -o json").value["copy"]["recipients"]
    forger.succeed(f"copy --recipient {recipient}")
    shutil.copytree(forger.disk / "files", folder.disk / "files", dirs_exist_ok=True)
    for head in forger.disk.glob("index/*.head.*"):
        shutil.copy(head, folder.disk / "index")

    new = folder.other("new")
    assert [finding["code"] for finding in new.recover().value["findings"]] == ["folder_copy_damaged"]
    assert contents(new.root).items() >= contents(folder.root).items()

    shutil.rmtree(folder.disk)
    shutil.copytree(forger.disk, folder.disk)
    assert folder.other("later").recover().error["code"] == "recovery_key_invalid"
    assert not (folder.home / "later").exists()


def test_a_wrong_key_or_folder_is_refused_before_anything_is_written(folder: CopiedFolder) -> None:
    folder.create(0)
    other = CopiedFolder(folder.home / "other")
    other.home.mkdir()
    other.create(0)
    assert other.run(f"copy {folder.disk} -o json").error["code"] == "folder_copy_taken"
    assert other.run(f"recover --from {folder.disk} --recovery-key {folder.key} -o json").error["code"] == (
        "directory_not_empty"
    )
    assert folder.other("new").recover("--dry-run").value["applied"] is False
    comments = folder.key.read_text().rpartition("AGE-")[0]
    for text in (
        other.key.read_text(),
        f"{comments}{pyrage.x25519.Identity.generate()}",
        comments,
        "AGE-SECRET-KEY-1A",
    ):
        folder.key.write_text(text)
        assert folder.other("new").recover().error["code"] == "recovery_key_invalid"
    assert not (folder.home / "new").exists()


def test_a_new_recovery_key_replaces_the_old_one(folder: CopiedFolder) -> None:
    folder.create()
    assert "the earlier keys no longer" in folder.succeed(f"copy --recovery-key {folder.home}/new.txt").stderr
    assert folder.other("old").recover().error["code"] == "recovery_key_invalid"
    folder.key = folder.home / "new.txt"
    assert contents(folder.recovered().root).items() >= contents(folder.root).items()


def test_a_recovery_accepts_the_unused_folder_that_an_earlier_attempt_has_left(folder: CopiedFolder) -> None:
    folder.create()
    with folder.other("new").opened():
        assert "--recovery-key" in folder.other("new").run(f"recover --from {folder.disk} -o json").error["hint"]
    assert contents(folder.recovered().root).items() >= contents(folder.root).items()
    assert "prod-1" in folder.other("new").succeed("cluster list").stdout


def test_a_command_that_changes_the_folder_updates_the_copy_and_does_not_fail_with_it(folder: CopiedFolder) -> None:
    first, second = folder.create()
    folder.succeed(f"backup hold prod-1 {first} --reason audit")
    assert contents(folder.recovered().root).items() >= contents(folder.root).items()
    shutil.rmtree(folder.disk)
    assert "copy was not updated" in folder.succeed(f"backup hold prod-1 {second} --reason audit").stderr


def test_each_of_the_users_own_recipients_recovers_the_copy(folder: CopiedFolder) -> None:
    folder.create()
    age, ssh = pyrage.x25519.Identity.generate(), Ed25519PrivateKey.generate()
    ssh_public = ssh.public_key().public_bytes(Encoding.OpenSSH, PublicFormat.OpenSSH).decode()
    options = ("--recipient", str(age.to_public()), "--recipient", f"{ssh_public} me@example")
    (line,) = re.findall("# signing key: .*", holdfast("copy", *options, "--data", str(folder.root)).stderr)
    folder.recovered("with-the-first-key")

    folder.key.write_bytes(f"\ufeff{line} \r\n {age} \r\n".encode())
    assert contents(folder.recovered().root).items() >= contents(folder.root).items()

    folder.key.write_bytes(ssh.private_bytes(Encoding.PEM, PrivateFormat.OpenSSH, NoEncryption()))
    assert "--trust-key" in folder.other("ssh").recover().error["hint"]
    (folder.home / "public.pem").write_text(folder.succeed("backup signing-key").stdout)
    assert folder.other("ssh").recover(f"--trust-key {folder.home}/public.pem").code == 0


@pytest.mark.parametrize("line_end", ["\r", "\r\n", " ", ""])
def test_a_recovery_key_is_read_whatever_became_of_its_line_ends(tmp_path: Path, line_end: str) -> None:
    path, signing_key = tmp_path / "key", "0a" * 32
    recipient = create_recovery_key(path, tmp_path, signing_key)
    path.write_bytes(path.read_bytes().replace(b"\n", line_end.encode()))
    key = read_recovery_keys([path])
    (identity,) = key.identities
    assert isinstance(identity, pyrage.x25519.Identity)
    assert (str(identity.to_public()), key.signing_keys) == (recipient, frozenset({signing_key}))


@given(st.binary(max_size=80), st.sampled_from([b"", b"AGE-SECRET-KEY-1", b"-----BEGIN OPENSSH PRIVATE KEY-----\n"]))
def test_any_other_file_is_refused_as_a_recovery_key(
    tmp_path_factory: pytest.TempPathFactory, content: bytes, start: bytes
) -> None:
    path = tmp_path_factory.getbasetemp() / "fuzzed-key"
    path.write_bytes(start + content + b"\n-----END OPENSSH PRIVATE KEY-----")
    with pytest.raises(InvalidInputError, match="recovery_key_invalid"):
        read_recovery_keys([path])


@pytest.mark.parametrize(
    "line", ["{root}/inside", "{home}/absent/disk", "https://s3.example", "{home}/b --recipient x"]
)
def test_a_bad_destination_changes_nothing(folder: CopiedFolder, line: str) -> None:
    folder.create(0)
    before = (folder.root / "copy.json").read_bytes()
    assert folder.run(f"copy {line.format(root=folder.root, home=folder.home)}").code == 2
    assert (folder.root / "copy.json").read_bytes() == before


@pytest.mark.parametrize(
    ("pattern", "report"),
    [("snapshots/*/{}/snapshot.db.zst", "damaged.json"), ("secrets/*/{}/*/bundle.tar", "bundle-damaged.json")],
)
def test_damage_in_the_folder_is_recorded_beside_the_backup_but_not_in_the_sound_copy(
    folder: CopiedFolder, pattern: str, report: str
) -> None:
    _, backup = folder.create()
    with folder.opened() as opened:
        opened.services.secrets_writer.put(f"{CLUSTER}/{backup}/n1/bundle.tar", b"the keys")
    folder.succeed("copy --now")
    flip_byte(next(folder.root.glob(pattern.format(backup))))

    for line in ("copy --verify", "copy --now"):
        assert folder.run(line).code == 1

    assert "encrypted copy" in folder.snapshot(backup).with_name(report).read_text()
    recovered = folder.recovered()
    assert not recovered.snapshot(backup).with_name(report).exists()
    assert recovered.latest() == backup


def test_a_rehearsal_only_reads_and_a_replaced_folder_writes_nothing(folder: CopiedFolder) -> None:
    first, _ = folder.create()
    before = contents(folder.disk)
    new = folder.recovered()
    run_scheduler(new)
    assert "not made yet" not in new.run("status").stdout
    assert (contents(folder.disk), new.problems()) == (before, {"folder_copy_taken": "refuse"})

    newest = new.add_backup(at=datetime.now(UTC))
    new.start_user_run()
    assert str(folder.root) in new.succeed("copy --now").stdout
    before = contents(folder.disk)
    folder.remove_backup(first)
    folder.start_user_run()
    run_scheduler(folder)
    assert (contents(folder.disk), folder.problems()) == (before, {"folder_copy_taken": "refuse"})
    assert str(new.root) in folder.run("status").stdout

    taken_back = folder.succeed(f"recover --from {folder.disk} --recovery-key {folder.key}")
    assert "fetched that folder's 1 backup" in taken_back.stdout
    meanwhile = new.add_backup(at=datetime.now(UTC) + timedelta(seconds=1))
    new.succeed("copy --now")
    folder.start_user_run()
    assert "has added 1 backup" in folder.run("copy --now").stderr
    folder.succeed(f"recover --from {folder.disk} --recovery-key {folder.key}")
    folder.start_user_run()
    folder.succeed("copy --now")
    assert new.run("copy --now").code == 3
    assert folder.problems() == {}
    assert contents(folder.recovered("later").root).items() >= contents(folder.root).items()
    for backup in (newest, meanwhile):
        assert folder.other("later").snapshot(backup).read_bytes() == new.snapshot(backup).read_bytes()
    assert "" < folder.other("later").latest() < newest


def test_a_replaced_folder_says_so_first_also_once_its_copy_is_out_of_reach(folder: CopiedFolder) -> None:
    folder.create()
    new = folder.recovered()
    assert "holdfast scheduler" not in new.run("status").stdout
    new.start_user_run()
    new.succeed("copy --now")

    assert folder.run("member status prod-1").stderr.startswith("warning: this folder was replaced")
    shutil.rmtree(folder.disk)
    folder.run("copy --now")
    assert folder.run("status").stdout.startswith("this folder was replaced")
    with folder.opened() as opened, pytest.raises(RefusedError, match=str(new.root)):
        allow_planning(opened.services, "prod-1")


def test_a_backup_that_fails_takes_nothing_over(folder: CopiedFolder) -> None:
    folder.create()
    assert folder.recovered().run("backup run prod-1 --wait").code == 1
    folder.succeed("copy --now")


def test_the_failed_runs_of_a_returning_folder_do_not_keep_its_successor_out(folder: CopiedFolder) -> None:
    folder.create()
    new = folder.recovered()
    assert folder.run("backup run prod-1 --wait").code == 1
    assert not contents(folder.root).keys() <= contents(new.root).keys()
    new.start_user_run()
    new.succeed("copy --now")
    assert new.problems() == {}
    assert contents(new.recovered("later").root).keys() >= contents(new.root).keys()


def test_a_recovery_from_another_directory_says_that_the_copy_has_moved(folder: CopiedFolder) -> None:
    folder.create(0)
    folder.place = str(shutil.copytree(folder.disk, folder.home / "download"))
    assert f"is now kept in {folder.place}" in folder.other("new").recover().stderr


def test_a_kept_rehearsal_hears_of_a_newer_state_and_takes_over_only_once_it_has_that(folder: CopiedFolder) -> None:
    folder.create()
    kept = folder.recovered()
    assert "encrypted copy" not in kept.run("restore plan prod-1").stderr
    newest = folder.add_backup()
    folder.succeed("copy --now")
    before = contents(folder.disk)

    assert "has 1 newer backup" in kept.run("restore plan prod-1").stderr
    kept.start_user_run()
    assert "1 newer backup" in kept.run("copy --now -o json").error["message"]
    assert contents(folder.disk) == before

    assert kept.recover().code == 0
    kept.start_user_run()
    kept.succeed("copy --now")
    assert kept.snapshot(newest).exists()


def test_a_folder_from_before_a_change_of_the_key_does_not_bring_the_old_key_back(folder: CopiedFolder) -> None:
    folder.create()
    kept = folder.recovered()
    folder.key = folder.home / "new.txt"
    folder.succeed(f"copy --recovery-key {folder.key}")
    kept.start_user_run()
    assert kept.run("copy --now -o json").error["code"] == "folder_copy_taken"
    folder.recovered("later")


def test_a_recovery_from_the_older_of_two_disks_does_not_hide_the_backups_of_the_newer(folder: CopiedFolder) -> None:
    folder.create()
    older = shutil.copytree(folder.disk, folder.home / "older")
    newest = folder.add_backup()
    folder.succeed("copy --now")
    newer = folder.disk.rename(folder.home / "newer")
    older.rename(folder.disk)
    new = folder.recovered()
    new.add_backup(at=datetime.now(UTC))
    new.start_user_run()
    new.succeed("copy --now")

    shutil.rmtree(folder.disk)
    newer.rename(folder.disk)
    assert "1 newer backup" in new.run("copy --now -o json").error["message"]
    assert (new.recover().code, new.snapshot(newest).exists(), new.problems()) == (0, True, {})
    assert contents(new.recovered("later").root).items() >= contents(new.root).items()


def test_the_log_of_a_rehearsals_scheduler_is_not_mixed_with_a_newer_one(folder: CopiedFolder) -> None:
    folder.create()
    kept = folder.recovered()
    run_scheduler(kept)
    assert kept.recover().code == 0
    folder.add_backup()
    folder.succeed("copy --now")
    assert "into a new data folder" in kept.run("restore plan prod-1").stderr
    assert kept.recover().error["code"] == "directory_not_empty"


def test_a_command_does_not_wait_for_a_destination_that_hangs(
    folder: CopiedFolder, monkeypatch: pytest.MonkeyPatch
) -> None:
    backup, _ = folder.create()
    released = threading.Event()
    monkeypatch.setattr("holdfast.runtime.encrypted_copy.destinations._PATIENCE_S", 0.1)
    monkeypatch.setattr("holdfast.runtime.encrypted_copy.destinations._Directory.sizes", lambda *_: released.wait(30))
    assert "has not responded" in folder.succeed(f"backup hold prod-1 {backup} --reason audit").stderr
    released.set()


def test_a_copy_is_announced_while_its_round_hangs(
    folder: CopiedFolder, clock: ShiftedClock, monkeypatch: pytest.MonkeyPatch
) -> None:
    folder.create()
    folder.add_backup()
    released, messages = threading.Event(), list[object]()
    monkeypatch.setattr(Path, "walk", lambda *_, **__: iter([] * released.wait(30)))

    def sleep(_seconds: float) -> None:
        messages.extend(opened.database.rows("SELECT 1 FROM outbox WHERE message LIKE '%copy needs attention%'"))
        if messages or clock.now() > datetime.fromtimestamp(folder.key.stat().st_mtime, UTC) + timedelta(hours=1):
            raise KeyboardInterrupt
        clock.move(timedelta(minutes=10))

    with folder.opened() as opened:
        opened.services.notifier._receivers = lambda: ["test"]
        scheduler = Scheduler(opened, lambda _: None)
        with pytest.raises(KeyboardInterrupt):
            scheduler.run_forever(sleep)
        released.set()
        scheduler._wait()
    assert messages


def test_a_relative_path_is_a_directory_and_no_bucket(folder: CopiedFolder, monkeypatch: pytest.MonkeyPatch) -> None:
    folder.create(0)
    monkeypatch.chdir(folder.home)
    assert folder.succeed("copy usb -o json").value["copy"]["location"] == str(folder.home / "usb")


def test_the_newest_state_includes_the_backup_before_a_wipe_and_the_rest_follows(folder: CopiedFolder) -> None:
    ids = folder.create(4)
    now = datetime.now(UTC)
    wiped = [folder.add_backup(live_keys=0, at=now - timedelta(minutes=minutes)) for minutes in (3, 2, 1)]
    folder.succeed("copy --now")
    new = folder.other("new")
    assert new.recover("--newest 1").code == 0
    assert [new.snapshot(backup).exists() for backup in (*ids, wiped[-1])] == [False, False, False, True, True]

    new.start_user_run()
    new.succeed("copy --now")
    assert new.problems() == {"folder_damaged": "warn"}
    assert "recovery has not finished" in new.run("status").stdout
    assert new.recover().code == 0
    assert (contents(new.root).items() >= contents(folder.root).items(), new.problems()) == (True, {})


@pytest.mark.skipif(not AGE.exists(), reason="run `.ci/age.sh .tools/age`")
def test_the_manuals_commands_get_a_snapshot_and_its_bundle_with_age_alone(folder: CopiedFolder) -> None:
    backup, _ = folder.create()
    lines = re.findall(r"^    (age -d .*)$", (PROJECT / "docs/how-to/without-aws.md").read_text(), re.MULTILINE)
    script = "\n".join(lines).replace("BACKUP", backup).replace("holdfast-recovery-key.txt", str(folder.key))
    subprocess.run(["/bin/sh", "-ec", script], cwd=folder.disk, env={"PATH": str(AGE.parent)}, check=True)
    assert (folder.disk / "snapshot.db.zst").read_bytes() == folder.snapshot(backup).read_bytes()
    assert (folder.disk / "bundle.tar").read_bytes() == b"bundle"
