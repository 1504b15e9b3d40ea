"""`holdfast object find`, and the indexes behind it."""

import json
from datetime import timedelta
from pathlib import Path
from typing import Any

import pytest

from builders.bolt_writer import put
from builders.command_line import holdfast
from builders.object_backups import RestrictedBucket, back_up, backups_of, config_map, snapshot_of
from builders.services import START, MemoryServices, services_with
from holdfast.backup.verification import verify_and_record
from holdfast.catalogue.holds import hold
from holdfast.catalogue.removal import remove_backup
from holdfast.common.naming import INDEX_FILES
from holdfast.fleet.status.report import fleet_report

OTHER = config_map(2, "other", data={"password": "hunter2"})


def five_backups() -> tuple[MemoryServices, list[str]]:
    """`web` is created after the first backup, changed after the third and deleted after the fourth."""
    services = services_with()
    versions = [[config_map(revision, "web")] if revision else [] for revision in (0, 3, 3, 4, 0)]
    return services, [back_up(services, snapshot_of(OTHER, *records)) for records in versions]


def find(services: MemoryServices, *arguments: str) -> Any:
    result = holdfast("object", "find", "prod-1", *arguments, "-o", "json", services=services)
    return result.error["code"] if result.code else result.value


def versions_of_web(services: MemoryServices) -> list[tuple[Any, ...]]:
    (found,) = find(services, "cm/web")["objects"]
    return [(each["first_backup"], each["last_backup"], each["missing_from"]) for each in found["versions"]]


def index_keys(services: MemoryServices) -> list[str]:
    return [key for key in services.bucket.objects if key.endswith(INDEX_FILES)]


def test_find_shows_when_an_object_changed_and_disappeared_without_reading_a_snapshot() -> None:
    services, ids = five_backups()
    command = holdfast("object", "find", "prod-1", "web", services=services).stdout.rpartition("holdfast ")[2]
    assert holdfast(*command.split(), "-o", "json", services=services).value["metadata"]["resourceVersion"] == "4"
    bucket = RestrictedBucket.install(services)
    assert versions_of_web(services) == [(ids[1], ids[2], None), (ids[3], ids[3], ids[4])]
    assert set(bucket.fetched) == {f"prod-1/{ids[4]}/objects.history"}
    assert [each["name"] for each in find(services, "*", "--deleted")["objects"]] == ["web"]
    assert [each["name"] for each in find(services, "*th?r")["objects"]] == ["other"]
    assert find(services, "we")["objects"] == find(services, "secret/web")["objects"] == []


def test_removed_backup_loses_its_index_and_is_not_listed() -> None:
    services, ids = five_backups()
    remove_backup(services, "prod-1", ids[3])
    assert not list(services.bucket.list(f"prod-1/{ids[3]}/"))
    assert versions_of_web(services) == [(ids[1], ids[2], ids[4])]


def test_a_hold_leaves_the_index_rewritable() -> None:
    services, ids = five_backups()
    hold(services, "prod-1", ids[4])
    assert services.bucket.locks
    assert services.bucket.locks.keys().isdisjoint(index_keys(services))


@pytest.mark.parametrize("code", ["object_index_missing", "object_index_invalid"])
def test_backup_index_creates_missing_and_damaged_indexes(code: str) -> None:
    services, ids = five_backups()
    expected = find(services, "*")
    for key in index_keys(services):
        services.bucket.put(key, b"?" + services.bucket.read(key)[1:])
    if code == "object_index_missing":
        services.bucket.remove(index_keys(services))
    assert find(services, "web") == code
    for indexed in (ids, []):
        done = holdfast("backup", "index", "prod-1", "-o", "json", services=services).value
        assert done["objects"] == {"indexed": indexed, "failed": {}}
    assert find(services, "*") == expected


@pytest.mark.parametrize("name", INDEX_FILES)
def test_a_backup_succeeds_if_its_index_cannot_be_written(name: str, tmp_path: Path) -> None:
    services, _ = five_backups()
    bucket = RestrictedBucket.install(services, denied=name)
    backup = back_up(services, snapshot_of(OTHER, config_map(5, "web")))
    bucket.denied = ""
    assert find(services, "web")["unindexed"] == [backup]
    assert holdfast("object", "get", "prod-1", backup, "cm/web", services=services).code == 0
    later = back_up(services, snapshot_of(OTHER))
    if name == "objects.index":
        verify_and_record(services, "prod-1", backup, work_dir=tmp_path)
    assert versions_of_web(services)[-1] == (backup, backup, later)


def test_the_index_from_a_new_backups_verification_equals_a_rebuilt_one() -> None:
    services = services_with()
    maps = [config_map(number + 2, f"web-{number % 150}") for number in range(200)]
    key = f"prod-1/{back_up(services, snapshot_of(*maps))}/objects.index"
    first = services.bucket.read(key)
    services.bucket.remove([key])
    assert holdfast("backup", "index", "prod-1", services=services).code == 0
    assert services.bucket.read(key) == first


def test_indexing_gives_up_at_the_deadline(tmp_path: Path) -> None:
    services, ids = five_backups()
    services.bucket.remove(index_keys(services))
    report = verify_and_record(services, "prod-1", ids[4], work_dir=tmp_path, index_until=services.clock())
    assert (report.backup_id, index_keys(services)) == (ids[4], [])


def test_one_name_in_a_hundred_namespaces() -> None:
    services = services_with()
    back_up(services, snapshot_of(*(config_map(number + 2, "web", f"team-{number}") for number in range(100))))
    assert len(find(services, "web")["objects"]) == 100
    assert find(services, "web", "--limit", "99")["truncated"]
    assert [each["namespace"] for each in find(services, "web", "-n", "team-7")["objects"]] == ["team-7"]
    error = holdfast("object", "get", "prod-1", "latest", "cm/web", "-o", "json", services=services).error
    assert error["code"] == "object_ambiguous"
    assert len(error["message"]) < 400


def test_markup_and_escape_sequences_in_names_stay_text() -> None:
    name = "[bold]<b>\x1b]0;x\x07\t%41"
    services = services_with()
    old, new = (back_up(services, snapshot_of(OTHER, *more)) for more in ([config_map(3, name)], []))
    assert [each["name"] for each in find(services, name)["objects"]] == [name]
    for command, *arguments in (("find", name), ("list", old), ("get", old, f"cm/{name}"), ("diff", old, new)):
        shown = holdfast("object", command, "prod-1", *arguments, services=services, columns=160).stdout
        assert "[bold]<b>" in shown
        assert not {"\x1b", "\x07"} & set(shown)


def namespace(revision: int, **metadata: str) -> tuple[bytes, bytes]:
    obj = {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "shop", **metadata}}
    return put(revision, b"/registry/namespaces/shop", json.dumps(obj).encode())


def test_a_terminating_namespace_leads_to_the_last_backup_from_before_its_deletion() -> None:
    services, deleting = services_with(), {"deletionTimestamp": "2026-11-20T12:00:00Z"}
    states = [[namespace(3)], [namespace(3)], [namespace(4, **deleting)], [namespace(5, **deleting)], []]
    ids = [back_up(services, snapshot_of(OTHER, *records)) for records in states]
    (found,) = find(services, "ns", "shop")["objects"]
    assert (found["last_backup"], found["last_active_backup"]) == (ids[3], ids[1])
    shown = holdfast("object", "find", "prod-1", "ns/shop", services=services).stdout
    assert f"already Terminating in {ids[3]}" in shown
    assert shown.endswith(f"holdfast object list prod-1 {ids[1]} -n shop\n")
    RestrictedBucket.install(services, denied="objects.index")
    shown = holdfast("object", "find", "prod-1", "ns/shop", services=services).stdout
    assert "could not check whether it was already Terminating" in shown


def test_a_custom_kind_is_found_without_access_to_snapshots() -> None:
    services, _ = backups_of("a")
    expected = find(services, "mooring/east-1")["objects"]
    RestrictedBucket.install(services, denied="objects.index")
    assert find(services, "mooring/east-1")["objects"] == expected != []
    assert find(services, "morring/east-1") == "kind_unknown"


def test_a_future_dated_backup_is_not_taken_for_the_newest() -> None:
    services = services_with()
    services.clock.now = START + timedelta(days=365)
    future = back_up(services, snapshot_of(OTHER, config_map(3, "web")))
    services.clock.now = START
    last = back_up(services, snapshot_of(OTHER, config_map(4, "web"), config_map(5, "new")))
    newest = back_up(services, snapshot_of(OTHER, config_map(5, "new")))
    assert versions_of_web(services) == [(last, last, newest)]
    assert find(services, "web")["future_dated"] == [future]
    assert [each.examples for each in fleet_report(services).clusters[0].deletions] == [("ConfigMap/web",)]


def test_a_matching_key_of_unknown_form_is_counted() -> None:
    services = services_with()
    back_up(services, snapshot_of(OTHER, put(3, b"/calico/ipam/v2/handle/web", b"{}")))
    assert [find(services, name)["other_keys"] for name in ("web", "other")] == [1, 0]
