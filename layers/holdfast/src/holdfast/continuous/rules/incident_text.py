"""Describe incidents, and build the commands that undo them."""

import shlex
from collections import Counter
from collections.abc import Callable, Iterable, Mapping, Sequence
from datetime import UTC

from holdfast.common.text.name_lists import join_first
from holdfast.continuous.rules.bursts import count_by_kind
from holdfast.continuous.rules.incidents import MAX_NAMED, Incident, Incidents, home_of, is_generated_name
from holdfast.formats.kubernetes.etcd_key import ParsedKey
from holdfast.formats.kubernetes.kinds import kind_of
from holdfast.formats.kubernetes.masking import masked_name
from holdfast.models.text import sanitize
from holdfast.models.timeline import ListedIncident
from holdfast.objects.rules.key_patterns import key_patterns

_MAX_SHOWN = 6
# Replaced values are usually meant, so they get only one in so many places of a list.
_SHARE_OF_EDITS = 4


def list_incidents(
    incidents: Incidents, limit: int, command: Callable[[Incident], str]
) -> tuple[list[ListedIncident], bool]:
    """Return up to `limit` incidents, newest first, and whether there are more. Losses take precedence."""
    overwrites = incidents.overwrites()
    losses = [*incidents.distinct_deletions(limit + 1), *(each for each in overwrites if each.subject.is_loss)]
    edits = [each for each in overwrites if not each.subject.is_loss]
    chosen = [*_newest_first(losses), *edits[: max(limit // _SHARE_OF_EDITS, 1)]][:limit]
    return [_listed(each, command(each)) for each in _newest_first(chosen)], len(chosen) < len(losses) + len(edits)


def _newest_first(incidents: Iterable[Incident]) -> list[Incident]:
    return sorted(incidents, key=lambda each: -each.start.revision)


def _listed(incident: Incident, command: str) -> ListedIncident:
    keys = list(dict.fromkeys(each.key for each in (incident.subject, *incident.changes)))
    fates = Counter(each.fate for each in incident.changes)
    return ListedIncident(
        at=incident.start.earliest.astimezone(UTC),
        revision=incident.start.revision,
        action="deleted" if incident.burst else "overwritten",
        count=len(keys),
        summary=name_objects(keys),
        terminating=fates["terminating"],
        recreated=fates["recreated"] + fates["restored"],
        command=command,
    )


def name_objects(keys: Sequence[ParsedKey]) -> str:
    """Return the first few names, and the counts by kind if there are more."""
    names = [
        _name(key) + (f" in {key.namespace}" if key.namespace else "") for key in sorted(keys, key=is_generated_name)
    ]
    text = join_first(names, _MAX_SHOWN)
    if len(keys) > _MAX_SHOWN:
        text += f"; by kind: {count_by_kind(Counter(each.resource for each in keys))}"
    return sanitize(text, 2000)


def _name(key: ParsedKey) -> str:
    kind = kind_of(key.resource)
    return f"{kind.lower()}/{masked_name(kind, key.name)}"


def _point_options(incident: Incident) -> str:
    """Return the options that name the point before an incident."""
    if incident.burst is None or incident.is_superseded:
        return f"--revision {incident.start.revision - 1}"
    key = incident.subject.key
    name = _name(key).replace("/", f"/{key.namespace}/", 1) if key.namespace else _name(key)
    return f"--before-deletion {shlex.quote(name)}"


def undo_command(cluster_id: str, incident: Incident, *, is_encrypted: bool) -> str:
    """Return the object restore that undoes an incident. `is_encrypted` is about the cluster."""
    words = [_point_options(incident)]
    if incident.burst is None or incident.is_superseded:
        words.append(selection_options([each.key for each in incident.changes]))
    if _needs_overwrite(incident):
        words.append("--overwrite")
    if is_encrypted or any(each.is_encrypted for each in incident.changes):
        words.append("--decrypt")
    return f"holdfast object restore {cluster_id} {' '.join(words)} --wait"


def salvage_command(inputs: str, incident: Incident) -> str:
    """Return the salvage that writes the manifests with which to undo an incident."""
    options = _point_options(incident) + (" --overwrite" if _needs_overwrite(incident) else "")
    return f"holdfast snapshot salvage {inputs} {options} --out before-{incident.start.revision}.db"


def _needs_overwrite(incident: Incident) -> bool:
    """A deletion does if others have recreated its objects, and if its command selects nothing else."""
    if incident.burst is None:
        return True
    fates = {each.fate for each in incident.changes if not is_generated_name(each.key)}
    is_exact = not (incident.is_superseded or key_patterns(each.key for each in incident.changes)[1])
    return is_exact and "recreated" in fates and "restored" not in fates


def selection_options(keys: Sequence[ParsedKey]) -> str:
    """Return a selection that has these objects: their names if that is possible, or else their whole namespaces."""
    # A claim brings its volume. Naming a volume would vouch that its disk still exists.
    keys = [each for each in dict.fromkeys(keys) if each.resource != "persistentvolumes"]
    if not keys:
        return "-A --kind persistentvolumes"
    namespaces = sorted(set(map(home_of, keys)) - {""})
    if not is_widened(keys):
        return shlex.join((*map(_name, keys), *(("-n", *namespaces) if namespaces else ())))
    others = [_name(each) for each in keys if not home_of(each)]
    if len(others) + len(namespaces) > MAX_NAMED:
        return shlex.join(("-A", "--kind", ",".join(sorted({each.resource for each in keys}))))
    return shlex.join((*(f"ns/{each}" for each in namespaces), *others) if others else ("-n", ",".join(namespaces)))


def is_widened(keys: Sequence[ParsedKey]) -> bool:
    """Return whether no selection by name has exactly these objects."""
    namespaces = set(map(home_of, keys)) - {""}
    return len(keys) > MAX_NAMED or len(namespaces) > 1 or any(each.resource == "namespaces" for each in keys)


def options_for_all(incidents: Sequence[Incident], created: Mapping[ParsedKey, int]) -> tuple[int, str]:
    """Return the revision before several incidents, and a selection of those of their objects that existed then."""
    revision = min(each.start.revision for each in incidents) - 1
    changes = (each for incident in incidents for each in incident.changes)
    present = (each for each in changes if not revision < created.get(each.key, each.born) < each.revision)
    return revision, selection_options([each.key for each in present])
