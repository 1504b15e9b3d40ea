"""Whether a backup is due because the cluster's release differs from that of its newest backup."""

import pytest

from builders.messages import mentions
from builders.node_facts import survey
from holdfast.backup.rules.version_watch import LastBackup, check_version, reported_release
from holdfast.distributions import distribution_of
from holdfast.models.node import NodeSurvey
from holdfast.models.openshift import OpenShiftCluster, OpenShiftHost, OpenShiftView

BACKUP = "20261120T154300Z-r-1a2b3c"
releases = distribution_of("openshift").releases
OLD = LastBackup(BACKUP, "4.17.9")


def responding(number: int, version: str = "4.18.2", progressing: str = "False") -> NodeSurvey:
    """Return the survey of a host whose API server responded."""
    cluster = OpenShiftCluster(version=version, progressing=progressing)
    return survey(number, openshift=OpenShiftView(host=OpenShiftHost(), cluster=cluster))


def unresponsive(number: int) -> NodeSurvey:
    return survey(number, openshift=OpenShiftView(host=OpenShiftHost()))


def test_backup_is_due_if_the_release_changed() -> None:
    decision = check_version(releases([responding(1), responding(2), responding(3)]), OLD)
    assert decision.due
    assert mentions(decision.reason, "runs 4.18.2", BACKUP, "4.17.9")


@pytest.mark.parametrize("before", ["4.18.1", "4.18.3", "4.18.2-rc.1", "4.18.20", "5.0.0", ""])
def test_older_newer_and_unknown_releases_all_count_as_a_change(before: str) -> None:
    assert check_version(releases([responding(1)]), LastBackup(BACKUP, before)).due


def test_no_backup_is_due_for_the_same_release() -> None:
    decision = check_version(releases([responding(1)]), LastBackup(BACKUP, "4.18.2"))
    assert not decision.due
    assert BACKUP in decision.reason


def test_one_responding_host_is_enough() -> None:
    assert check_version(releases([unresponsive(1), responding(2), survey(3)]), OLD).due


@pytest.mark.parametrize(
    "surveys", [(), (survey(1),), (unresponsive(1), unresponsive(2)), (responding(1, version=""),)]
)
def test_no_backup_is_due_if_no_host_reports_the_release(surveys: tuple[NodeSurvey, ...]) -> None:
    assert not check_version(releases(surveys), OLD).due


@pytest.mark.parametrize("progressing", ["True", "Unknown", ""])
def test_no_backup_is_due_during_an_upgrade(progressing: str) -> None:
    """The API reports the target release from the start of the upgrade."""
    assert not check_version(releases([responding(1), responding(2, progressing=progressing)]), OLD).due


def test_no_backup_is_due_while_hosts_report_different_releases() -> None:
    assert not check_version(releases([responding(1), responding(2, version="4.18.3")]), OLD).due


def test_without_a_backup_nothing_has_changed() -> None:
    assert not check_version(releases([responding(1)]), None).due


@pytest.mark.parametrize(
    ("surveys", "release"),
    [
        ((), ""),
        ((survey(1), unresponsive(2)), ""),
        ((unresponsive(1), responding(2)), "4.18.2"),
        ((responding(1), responding(2)), "4.18.2"),
        ((responding(1), responding(2, version="4.18.3")), ""),
        ((responding(1, progressing="True"),), ""),
        ((responding(1, progressing="Unknown"),), ""),
        ((responding(1), responding(2, progressing="")), ""),
    ],
)
def test_backup_records_the_reported_release_except_during_an_upgrade(
    surveys: tuple[NodeSurvey, ...], release: str
) -> None:
    """Otherwise a backup taken during an upgrade would count for the new release, and no other would follow."""
    assert reported_release(releases(surveys)) == release


def test_a_backup_during_an_upgrade_is_repeated_afterwards() -> None:
    upgrading = [responding(1, progressing="True")]
    assert check_version(releases([responding(1)]), LastBackup(BACKUP, reported_release(releases(upgrading)))).due
