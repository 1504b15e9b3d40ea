"""The catalogue is only an index: holds, acceptances and doubts outlive it, also those of earlier releases."""

from datetime import timedelta

import pytest

from builders.command_line import holdfast
from builders.drills import drill_record
from builders.fake_node_backups import CLUSTER, with_advancing_clock
from builders.fake_node_restores import restorable_cluster
from builders.machine import BackupMachine
from builders.services import MemoryServices
from holdfast.catalogue.assessment import find_latest
from holdfast.catalogue.catalog import list_backups
from holdfast.catalogue.drill_records import write_record
from holdfast.catalogue.evidence import carry_over_markers, mark_foreign
from holdfast.catalogue.holds import hold, hold_of, unhold
from holdfast.fleet.status.freshness import check_freshness
from holdfast.models.backup import BackupEntry, Hold
from holdfast.models.drill import DrillResult


def rebuilt(services: MemoryServices) -> list[BackupEntry]:
    services.remover.remove([info.key for info in services.reader.list(f"{CLUSTER}/catalog/")])
    assert holdfast("backup", "index", CLUSTER, "--no-objects", services=services).code == 0
    return list_backups(services.reader, CLUSTER)


def test_a_hold_outlives_the_catalogue_until_it_is_released() -> None:
    services, _, backup = restorable_cluster()
    hold(services, CLUSTER, backup, reason="audit", held_by="anna")
    assert [entry.held for entry in rebuilt(services)] == [True]
    found = hold_of(services, CLUSTER, backup) or Hold()
    assert (found.held_by, found.reason) == ("anna", "audit")
    unhold(services, CLUSTER, backup)
    assert [entry.held for entry in rebuilt(services)] == [False]


def test_a_check_does_not_bring_back_a_hold_that_is_released_meanwhile() -> None:
    services, _, backup = restorable_cluster()
    hold(services, CLUSTER, backup)
    listed = list_backups(services.reader, CLUSTER)
    unhold(services, CLUSTER, backup)
    assert carry_over_markers(services, listed) == []
    assert hold_of(services, CLUSTER, backup) is None


def test_a_foreign_backup_stays_foreign_until_it_is_accepted() -> None:
    services, _, backup = restorable_cluster()
    mark_foreign(services.writer, CLUSTER, backup)
    assert [entry.is_foreign for entry in rebuilt(services)] == [True]
    assert holdfast("retention", "accept", CLUSTER, backup, services=services).code == 0
    assert [entry.is_foreign for entry in rebuilt(services)] == [False]


@pytest.mark.parametrize(
    ("markers", "fact"),
    [
        (["hold"], {"held": True}),
        (["v.outvoted-1f"], {"contradiction": "outvoted"}),
        (["accept", "fell-900.accept"], {"accepted": True, "fell_from": 900}),
    ],
)
def test_the_next_check_carries_over_a_marker_of_an_earlier_release(
    markers: list[str], fact: dict[str, object]
) -> None:
    services, _, backup = restorable_cluster()
    for marker in markers:
        services.writer.put(f"{CLUSTER}/catalog/{backup}.{marker}", b"{}")
    check_freshness(services, record=True)
    (entry,) = rebuilt(services)
    assert {name: getattr(entry, name) for name in fact} == fact


@pytest.mark.parametrize(("earlier", "is_passed_over"), [("passed", True), ("failed", False), ("inconclusive", False)])
def test_latest_passes_over_a_failed_drill_only_if_an_earlier_backup_passed(
    earlier: DrillResult, is_passed_over: bool
) -> None:
    services, _, first = restorable_cluster()
    write_record(services.writer, drill_record(CLUSTER, first, services.clock(), earlier))
    services.clock.advance(timedelta(days=1))
    second = with_advancing_clock(BackupMachine(services)).execute(CLUSTER, services.clock()).backup_id
    assert second
    write_record(services.writer, drill_record(CLUSTER, second, services.clock(), "failed"))
    chosen = find_latest(services.reader, CLUSTER, services.clock()).chosen
    assert chosen
    assert chosen.backup_id == (first if is_passed_over else second)
