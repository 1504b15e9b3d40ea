"""The note with which commands about all clusters name the ones that the table has lost."""

from collections.abc import Collection

from holdfast.cli.output.render import console, echo
from holdfast.common.text.name_lists import summarize
from holdfast.fleet.recovery.losses import lost_clusters
from holdfast.runs.services import Services


def lost_note(services: Services, registered: Collection[str]) -> tuple[list[str], str]:
    """Return the ids of the lost clusters and a line about them, which is "" if there are none."""
    lost = list(lost_clusters(services, registered))
    if not lost:
        return lost, ""
    return lost, f"lost from the table, and not backed up: {summarize(lost)}; to fix it: holdfast recover"


def warn_of_lost(services: Services) -> None:
    """Warn that a command about all clusters has left out lost ones."""
    specs, unreadable = services.clusters.readable()
    if note := lost_note(services, {*(spec.id for spec in specs), *unreadable})[1]:
        echo(console(stderr=True), f"warning: {note}")
