"""What `holdfast timeline` and `holdfast object history` report about a continuous log."""

from typing import Literal

from pydantic import Field

from holdfast.models.base import Model, Utc
from holdfast.models.continuous import Timeline, TimelineId
from holdfast.models.plan import Finding

VersionChange = Literal["present", "added", "changed", "status", "touched", "terminating", "removed"]


class TimelineReport(Timeline):
    """What a cluster's log can recover, oldest first, and how far it lags behind the cluster."""

    enabled: bool = Field(description="Whether the cluster file turns on continuous backup.")
    captured_until: Utc | None = Field(description="Every write before this time was captured, except in gaps.")
    lag_s: float | None = Field(description="Seconds since `captured_until`.")
    findings: tuple[Finding, ...] = ()


class LoggedVersion(Model):
    """One version of an object, or its removal."""

    timeline: TimelineId
    revision: int
    at: Utc = Field(description="When it was written, or slightly earlier. For `present`, the start of the range.")
    change: VersionChange = Field(description="`present` is the version in the backup that starts a range.")
    fields: tuple[str, ...] | None = Field(default=(), description="The paths that changed; null if they are unknown.")
    managers: tuple[str, ...] = Field(default=(), description="The field managers that wrote them.")


class ObjectHistory(Model):
    """The versions of one object, newest first."""

    kind: str
    namespace: str
    name: str
    versions: tuple[LoggedVersion, ...]
    truncated: bool = Field(description="Whether the log has older revisions that were not searched.")
    notes: tuple[str, ...] = ()


class ListedIncident(Model):
    """What one command deleted, with its consequences, or what it overwrote."""

    at: Utc | None = Field(description="When it began, or slightly earlier; null if no Lease dates the writes.")
    revision: int = Field(description="Its first write.")
    action: Literal["deleted", "overwritten"]
    count: int
    summary: str = Field(description="The names of the first few objects.")
    terminating: int = Field(description="How many of the objects are still being deleted.")
    recreated: int = Field(description="How many were recreated or restored afterwards.")
    command: str = Field(description="The command that undoes it.")


class IncidentReport(Model):
    """The recent incidents, newest first."""

    searched: str = Field(default="", description="Which part of which log was read; empty if none was.")
    incidents: tuple[ListedIncident, ...] = ()
    truncated: bool = False
    notes: tuple[str, ...] = ()
