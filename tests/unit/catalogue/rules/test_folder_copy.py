"""What the encrypted copy gets and loses, and in which order it is fetched."""

from datetime import datetime, timedelta

import pytest

from builders.listings import day, id_of
from holdfast.catalogue.rules.folder_copy import (
    KnownFile,
    LocalFile,
    backup_of,
    backups_in,
    daily_sample,
    differing,
    holds_removals,
    is_copied,
    is_seal,
    is_taken_along,
    lacked_writes,
    name_of,
    newest_first,
    precedes_newest,
    without_local_damage,
)
from holdfast.common.log_keys import log_key, timeline_id
from holdfast.common.naming import ACCEPTED, DAMAGED, MANIFEST, SNAPSHOT, merged_backup_id
from holdfast.models.folder_copy import CopiedFile

OLD, NEW, MERGED = id_of(0), id_of(1), merged_backup_id(day(2), "")


def files_of(backup: str, cluster: str = "prod-1") -> list[str]:
    return [f"snapshots/{cluster}/{backup}/{name}" for name in (SNAPSHOT, MANIFEST)]


def segment(until: datetime, started: float = 0) -> str:
    return f"snapshots/{log_key('prod-1', timeline_id(day(started), 'start', 1), 'segment', 1, 2, until)}"


def copied(name: str, modified_ns: int = 1, size: int = 10) -> CopiedFile:
    return CopiedFile(name, size, modified_ns, "digest", "recipients", "version", size, name)


@pytest.mark.parametrize(
    ("name", "expected"),
    [
        *((name, True) for name in (*files_of(OLD), segment(day(1)), "credentials/upload.txt", "signing-key.pem")),
        ("state/holdfast.db", False),
        ("snapshots/.holdfast-staging/object-1", False),
        ("snapshots//prod-1", False),
        ("snapshots/prod-1/line\nbreak", False),
        ("snapshots/prod-1/log/3.upload", False),
        ("snapshots/prod-1/runs/run-1/upload.txt", False),
        ("snapshots/prod-1/imports/run-1/snapshot.db", False),
    ],
)
def test_the_copy_gets_all_but_the_state_and_what_only_passes_through(name: str, expected: bool) -> None:
    assert is_copied(name) == expected


def test_a_file_that_vouches_for_others_travels_after_them() -> None:
    snapshot, manifest = files_of(OLD)
    seals = [manifest, "captures/prod-1", f"snapshots/prod-1/catalog/{OLD}.hold"]
    assert list(filter(is_seal, [snapshot, segment(day(1)), *seals])) == seals


def test_an_objects_key_gives_the_files_name() -> None:
    assert name_of(copied(files_of(OLD)[0]).key) == files_of(OLD)[0]


@pytest.mark.parametrize(
    ("record", "is_sent"),
    [
        pytest.param(KnownFile(copied("file")), False, id="unchanged"),
        pytest.param(KnownFile(copied("file"), is_gone=True), True, id="its object is gone"),
        pytest.param(KnownFile(copied("file", modified_ns=0)), True, id="modified"),
        pytest.param(KnownFile(copied("file")._replace(recipients="old")), True, id="for other keys"),
        pytest.param(KnownFile(copied("file", size=11), damaged_ns=7), False, id="damaged in the folder"),
        pytest.param(KnownFile(copied("file"), damaged_ns=6), True, id="changed since its damage"),
    ],
)
def test_a_file_is_sent_if_the_copy_may_lack_it_but_damage_never_replaces_it(record: KnownFile, is_sent: bool) -> None:
    assert differing({"file": LocalFile(10, 1, 7)}, {"file": record}, "recipients") == ["file"] * is_sent


def test_damage_in_the_folder_does_not_mark_the_copys_sound_backup() -> None:
    snapshot = files_of(OLD)[0]
    reports = [f"snapshots/prod-1/{backup}/{DAMAGED}" for backup in (OLD, NEW)]
    assert without_local_damage(reports, {snapshot: KnownFile(copied(snapshot), damaged_ns=1)}) == reports[1:]


@pytest.mark.parametrize(
    ("further", "expected"),
    [
        pytest.param([segment(day(0.5))], (0, False), id="an earlier capture"),
        pytest.param([segment(day(2)), segment(day(0.5))], (0, True), id="a later capture"),
        pytest.param([segment(day(0.5), started=0.2)], (0, True), id="another timeline"),
        pytest.param(files_of(NEW), (1, False), id="a backup"),
        pytest.param(files_of(NEW)[:1], (0, False), id="an unsealed backup"),
        pytest.param(files_of(MERGED), (0, False), id="a merged point"),
    ],
)
def test_a_folder_lacks_the_writes_of_other_backups_and_later_captures(
    further: list[str], expected: tuple[int, bool]
) -> None:
    own = [*files_of(OLD), segment(day(1))]
    assert lacked_writes([*own, *further], own) == expected


def test_a_successors_backup_comes_without_its_runs_and_its_acceptance() -> None:
    wanted = [*files_of(NEW), f"locks/{files_of(NEW)[0]}", f"snapshots/prod-1/catalog/{NEW}.hold"]
    others = [f"snapshots/prod-1/{name}" for name in (f"{NEW}/{ACCEPTED}", f"catalog/{NEW}.accept", f"runs/{NEW}/log")]
    names = (*wanted, *others, *files_of(OLD), "signing-key.pem")
    assert [name for name in names if is_taken_along(name, {("prod-1", NEW)})] == wanted


@pytest.mark.parametrize(
    ("name", "expected"),
    [
        (files_of(OLD)[0], ("prod-1", OLD)),
        (f"locks/secrets/prod-1/{OLD}/n1/bundle.tar", ("prod-1", OLD)),
        (f"snapshots/_evidence/runs/prod-1/{OLD}.json", ("prod-1", OLD)),
        (f"snapshots/prod-1/restores/dropped/run.{OLD}.entry", None),
        (f"snapshots/prod-1/catalog/20261120T120000Z.restored.{OLD}", None),
        (f"credentials/{OLD}", None),
        (segment(day(1)), None),
    ],
)
def test_a_file_goes_with_its_backup_but_a_restores_markers_do_not(name: str, expected: tuple[str, str] | None) -> None:
    assert backup_of(name) == expected


def test_backups_are_listed_by_cluster() -> None:
    assert backups_in([*files_of(OLD), *files_of(NEW, "lab"), "copy.json"]) == {"prod-1": {OLD}, "lab": {NEW}}


def test_the_copy_keeps_everything_once_a_single_object_has_vanished_from_the_folder() -> None:
    assert holds_removals(["credentials/old", files_of(OLD)[0]])
    assert not holds_removals(["credentials/old"])


@pytest.mark.parametrize(
    ("newer", "incomplete", "is_older"),
    [
        pytest.param(files_of(NEW), [], True, id="a whole backup"),
        pytest.param(files_of(NEW), files_of(NEW)[:1], False, id="an incomplete one"),
        pytest.param(files_of(NEW)[:1], [], False, id="an unsealed one"),
        pytest.param(files_of(MERGED), [], False, id="a merged point"),
        pytest.param(files_of(NEW, "lab"), [], False, id="another cluster's"),
    ],
)
def test_a_backup_gives_way_only_to_a_whole_newer_one_of_its_cluster(
    newer: list[str], incomplete: list[str], is_older: bool
) -> None:
    names = [*files_of(OLD), *newer]
    assert list(filter(precedes_newest(names, incomplete), names)) == files_of(OLD) * is_older


def test_the_log_that_may_continue_the_newest_backup_cannot_wait() -> None:
    needed, earlier = (segment(day(1) - timedelta(minutes=minutes)) for minutes in (60, 61))
    waiting = [earlier, f"{earlier}.sig", "snapshots/_tools/etcd"]
    assert list(filter(precedes_newest(files_of(NEW)), [needed, "signing-key.pem", *waiting])) == waiting
    assert not precedes_newest(files_of(NEW, "lab"))(earlier)


def test_the_newest_files_are_fetched_first_and_a_backup_is_never_split() -> None:
    old, new = files_of(OLD), files_of(NEW)
    names = [old[0], "copy.json", new[0], old[1], new[1]]
    batches = newest_first((copied(name, time) for time, name in enumerate(names)), 1)
    assert [{file.name for file in batch} for batch in batches] == [set(new), set(old), {"copy.json"}]


@pytest.mark.parametrize(
    ("count", "size", "expected"), [(50, 1 << 30, 50), (300, 1 << 30, 100), (300, 1 << 19, 128), (6000, 1 << 30, 201)]
)
def test_the_daily_sample_reads_the_longest_unread_files_and_all_within_a_month(
    count: int, size: int, expected: int
) -> None:
    known = [KnownFile(copied(str(number), size=size), read_at=-number) for number in range(count)]
    assert daily_sample(known) == [record.file for record in reversed(known)][:expected]
