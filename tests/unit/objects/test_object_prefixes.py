"""Objects are found below an --etcd-prefix that ends like an API group, just as they are below /registry."""

from collections.abc import Iterator
from functools import cache

import pytest

from builders.bolt_writer import etcd_database, put, with_checksum
from builders.object_backups import back_up, backups_of
from builders.object_search import find_objects
from builders.stored_objects import live_objects
from holdfast.catalogue.catalog import list_backups
from holdfast.formats.kubernetes.etcd_key import KeyNormalizer
from holdfast.formats.snapshot.source import BytesSource
from holdfast.models.object_restore import ObjectRequest
from holdfast.objects.diff import compare
from holdfast.objects.find import recent_deletions
from holdfast.objects.listing import list_objects
from holdfast.objects.snapshot import Filter, Snapshot
from holdfast.objects.stored_backup import open_backup
from holdfast.restore.objects.selection import select

PREFIXES = ["/clusters/prod.example.com", "/registry/prod.example.com"]


@cache
def database(prefix: str, *, deleted: bool = False) -> bytes:
    """Return a real cluster's objects below `prefix`. If `deleted`, the namespace harbour is empty."""
    records = (
        put(each.revision, prefix.encode() + each.key.removeprefix(b"/registry"), each.value, sub=number)
        for number, each in enumerate(live_objects())
        if each.key.startswith(b"/registry/") and not (deleted and b"/harbour/" in each.key)
    )
    return etcd_database(sorted(records))


def read(old: Snapshot, new: Snapshot) -> dict[str, object]:
    secrets = old.filter(kinds=["secret"])
    results: dict[str, object] = {
        "list": list_objects(old, Filter()).objects,
        "list --kind": list_objects(old, secrets).objects,
        "get": old.get("namespace", "harbour", None).decoded(),
        "diff": compare(old, new, Filter()).changes,
        "diff --kind": compare(old, new, secrets).changes,
        "restore": select(old, ObjectRequest(namespace="harbour")).candidates,
    }
    assert all(results.values())
    return results


@cache
def from_files(prefix: str) -> dict[str, object]:
    return read(Snapshot(BytesSource(database(prefix))), Snapshot(BytesSource(database(prefix, deleted=True))))


@cache
def from_backups(prefix: str) -> dict[str, object]:
    services, _ = backups_of()
    first, second = (back_up(services, with_checksum(database(prefix, deleted=each))) for each in (False, True))
    with open_backup(services, "prod-1", first) as old, open_backup(services, "prod-1", second) as new:
        assert old.index
        results = read(old, new)
    for kind in ("secret", None):
        found = find_objects(services, "prod-1", "*", namespace="harbour", kind=kind).objects
        results[f"find {kind}"] = [(each.kind, each.name, each.deleted) for each in found]
    deletions = recent_deletions(services.reader, "prod-1", list_backups(services.reader, "prod-1"))
    results["deletions"] = [(each.namespace, each.objects) for each in deletions]
    assert all(results.values())
    return results


@pytest.mark.parametrize("prefix", PREFIXES)
def test_a_file_is_read_alike_below_a_dotted_prefix(prefix: str) -> None:
    assert from_files(prefix) == from_files("/registry")


@pytest.mark.parametrize("prefix", PREFIXES)
def test_a_backup_is_read_and_searched_alike_below_a_dotted_prefix(prefix: str) -> None:
    assert from_backups(prefix) == from_backups("/registry")


@pytest.mark.parametrize("prefix", ["", "/registry", "/tenant-a", *PREFIXES])
def test_a_custom_resource_called_namespaces_keeps_its_group(prefix: str) -> None:
    custom = f"{prefix}/bus.example/namespaces/kube-system".encode()
    assert KeyNormalizer(lambda: [custom, f"{prefix}/namespaces/kube-system".encode()])(custom) == custom


def test_the_keys_of_a_default_cluster_need_no_lookup() -> None:
    def refuse() -> Iterator[bytes]:
        raise AssertionError("the database was read")

    keys = [each.key for each in live_objects()]
    assert list(map(KeyNormalizer(refuse), keys)) == keys
