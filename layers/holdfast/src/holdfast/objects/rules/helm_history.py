"""Compare the Helm releases of a backup with those of the cluster.

A release's records form one history, in which Helm expects one deployed revision. Records from two histories make it
upgrade from the wrong values. Only names and labels are used, so this works for encrypted backups too.
"""

import re
from collections.abc import Callable, Iterable, Iterator, Sequence
from functools import cache

from holdfast.common.text.name_lists import summarize
from holdfast.formats.kubernetes.etcd_key import ParsedKey
from holdfast.models.object_restore import PlannedObject
from holdfast.models.plan import Finding, warn
from holdfast.models.text import sanitize
from holdfast.objects.rules.candidates import Candidate
from holdfast.objects.rules.manifest import RESTORED_FROM, Object, dig

type Release = tuple[str, str]  # namespace and name

OTHER_HISTORY = "release_differs"
_RECORD = re.compile(r"sh\.helm\.release\.v1\.(.+)\.v(\d{1,9})")


class HelmHistories:
    """`live_records` returns the Secrets and ConfigMaps of a namespace that Helm owns, or None if that is unknown."""

    def __init__(self, selected: Iterable[Candidate], live_records: Callable[[str], Sequence[Object] | None]) -> None:
        self._live_records = cache(live_records)
        self._newest: dict[Release, int] = {}
        for release, revision in filter(None, (_record_of(each.key) for each in selected)):
            self._newest[release] = max(revision, self._newest.get(release, 0))

    def conflict(self, candidate: Candidate) -> str:
        """Return why this record does not fit into the history of the live release, or ""."""
        record = None if candidate.requested_by_name else _record_of(candidate.key)
        if record is None or not (live := self._live(record[0])):
            return ""
        newest = self._newest[record[0]]
        if max(live) > newest:
            return f"release {record[0][1]} is at revision {max(live)} now"
        deployed = (each for each in live.values() if each.get("status") == "deployed" and RESTORED_FROM not in each)
        return f"release {record[0][1]} was reinstalled" if newest not in live and any(deployed) else ""

    def warnings(self, decisions: Sequence[tuple[Candidate, PlannedObject]]) -> Iterator[Finding]:
        """Warn about written objects that Helm will not know in the state in which they are restored."""
        written = {
            (dig(each.metadata, "annotations", "meta.helm.sh/release-namespace") or item.namespace, name)
            for each, item in decisions
            if item.writes
            and item.namespace
            and (name := dig(each.metadata, "annotations", "meta.helm.sh/release-name"))
        }
        conflicts = (_record_of(each.key) for each, item in decisions if item.code == OTHER_HISTORY)
        for namespace, name in sorted(written & {each[0] for each in conflicts if each})[:5]:
            text = f"Helm's history of {name} has moved on, so its next upgrade would undo this restore"
            hint = (
                f"To return to an earlier revision, use helm rollback; to list them: helm history {name} -n {namespace}"
            )
            yield warn(OTHER_HISTORY, sanitize(text), sanitize(hint))
        if missing := [name for _, name in (each for each in written - self._newest.keys() if self._live(each) == {})]:
            text = f"Helm release {summarize(missing)} is neither selected nor installed, so Helm cannot upgrade it"
            yield warn("release_missing", sanitize(text), "Restore its history too: --kind secret -l owner=helm")

    def _live(self, release: Release) -> dict[int, Object] | None:
        """Return the labels of the release's live records, by revision."""
        if (objects := self._live_records(release[0])) is None:
            return None
        records = ((_record_of(ParsedKey("secrets", release[0], each["metadata"]["name"])), each) for each in objects)
        return {
            record[1]: each["metadata"].get("labels") or {}
            for record, each in records
            if record and record[0] == release
        }


def _record_of(key: ParsedKey) -> tuple[Release, int] | None:
    match = _RECORD.fullmatch(key.name) if key.resource in ("secrets", "configmaps") else None
    return ((key.namespace, match[1]), int(match[2])) if match else None
