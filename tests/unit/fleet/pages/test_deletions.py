"""Recently deleted objects on the fleet page."""

from builders.object_backups import back_up, backups_of, config_map, snapshot_of
from builders.services import services_with
from holdfast.fleet.pages.fleet import fleet_page
from holdfast.fleet.status.report import fleet_report


def test_a_deleted_namespace_comes_first_with_the_last_backup_that_has_it() -> None:
    services, (old, new, _) = backups_of("a", "b", "b")
    report = fleet_report(services)
    first = report.clusters[0].deletions[0]
    assert (first.examples[0], first.last_backup, first.missing_from) == ("Namespace/ferry", old, new)
    assert "Secret/stairs-key" in fleet_page(report)


def test_names_are_escaped_and_a_damaged_history_hides_nothing_else() -> None:
    services, other = services_with(), config_map(2, "other")
    back_up(services, snapshot_of(other, config_map(3, "<blink>", "<blink>")))
    newest = back_up(services, snapshot_of(other))
    page = fleet_page(fleet_report(services))
    assert "&lt;blink&gt;" in page
    assert "<blink>" not in page
    services.bucket.put(f"prod-1/{newest}/objects.history", b"")
    report = fleet_report(services)
    assert report.clusters[0].days
    assert "object_index_invalid" in fleet_page(report)
