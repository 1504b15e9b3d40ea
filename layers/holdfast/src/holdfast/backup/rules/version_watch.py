"""Decide whether a cluster's release has changed since its newest backup.

If a restore requires the exact release, an upgrade makes all earlier backups unusable.

The watch's backups count as scheduled ones. Checks do not appear in `run list`, and notify you only if their backup
fails.
"""

from collections.abc import Iterable
from dataclasses import dataclass


@dataclass(frozen=True)
class Release:
    """The current or desired release that a node reports. `settled` means that no upgrade is in progress."""

    version: str
    settled: bool


@dataclass(frozen=True)
class LastBackup:
    """The newest restorable backup. `version` is the cluster's release at that time, or "" if unknown."""

    backup_id: str
    version: str


@dataclass(frozen=True)
class VersionCheck:
    """The result of the version check: whether a backup is due now, and why."""

    due: bool
    reason: str


def reported_release(releases: Iterable[Release]) -> str:
    """Return the release that all API servers report, or "" if it is unknown.

    The release is also unknown while an upgrade may be in progress: the API then reports the target release, but each
    host may run either the old or the new one.
    """
    releases = tuple(releases)
    versions = {each.version for each in releases}
    return versions.pop() if len(versions) == 1 and all(each.settled for each in releases) else ""


def check_version(releases: Iterable[Release], last: LastBackup | None) -> VersionCheck:
    """Decide whether a backup is due. If the cluster has no backup yet, the schedule or a user must take the first."""
    releases = tuple(releases)
    versions = sorted({each.version for each in releases})
    if not versions:
        return VersionCheck(due=False, reason="no API server reported the cluster's version")
    if len(versions) > 1:
        return VersionCheck(due=False, reason=f"the API servers report different versions: {', '.join(versions)}")
    if not all(each.settled for each in releases):
        return VersionCheck(due=False, reason=f"the cluster is upgrading to {versions[0]}")
    if last is None:
        return VersionCheck(due=False, reason="there is no backup yet to compare the version with")
    if last.version == versions[0]:
        return VersionCheck(
            due=False, reason=f"the newest backup, {last.backup_id}, is from the current version {last.version}"
        )
    before = last.version or "an unknown version"
    return VersionCheck(due=True, reason=f"the cluster runs {versions[0]}, but {last.backup_id} is from {before}")
