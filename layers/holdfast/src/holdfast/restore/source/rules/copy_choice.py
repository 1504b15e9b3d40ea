"""The one decision between the copies of a cluster's data: which is restored, and which are lost.

copy_list.py lists them. Plans, the gate, retention and all advice take their answer from `choose_copy`.

A revision orders only one line of writes, and a restore or a rewind can lower it. So a copy's position is the last
backup that showed the whole cluster's state (`since`), and then its revision.

- The source is the newest sound copy of the cluster's own history, and never one from after the cluster lost its data.
  Holdfast verifies it first; the nodes' data becomes an emergency backup for that. Naming a backup or a point only
  fixes the source, and `--quorum` allows only the nodes' data.
- `lost` in the plan names the copies that are or may be ahead of the source, including damaged and unreachable ones. It
  says "nothing" only if there are none. If the nodes have such copies, the run saves the newest readable one as an
  emergency backup. If the nodes' histories have diverged, it saves one for each history. Retention keeps the backups
  that `lost` names for 30 days.
"""

from collections.abc import Iterable, Iterator, Sequence

from holdfast.models.base import is_merged
from holdfast.models.data_copy import CopyKind, DataCopy, Remainder

# Between equal positions, the last wins. A replay has been checked against the logs, and a backup needs no merge.
_PREFERENCE: dict[CopyKind, int] = {"snapshot": 0, "log": 0, "import": 1, "backup": 1, "file": 2, "member": 3, "wal": 4}
_OBJECTIONS = {
    "emptied": "it is from after the cluster lost its data",
    "undone": "a restore or a later backup has superseded it",
    "unproved": "the cluster may never have had this state",
    "doubted": "nothing shows that it is this cluster's sound data",
}


def choose_copy(copies: Iterable[DataCopy], named: DataCopy | None = None, *, at_gate: bool = False) -> Remainder:
    """Return the source, and every copy that is or may be ahead of it. `named` only fixes the source.

    The nodes' data comes first, because a member that is behind what is stored has an objection. So only an import can
    be ahead without one; it may be from anywhere, and displaces no member. Of equal copies, the first is chosen.

    The gate inspects members that lag or restarted empty, so `at_gate` their backups count only by their position.
    """
    listed = list(copies)
    present = max((each.since or "" for each in (*listed, named) if each), default="")
    ordered = sorted((_placed(each, present) for each in listed), key=_rank, reverse=True)
    source = _placed(named, present) if named else next(filter(_is_eligible, ordered), None)
    has_everything = any(each.is_complete and not each.objection for each in (*ordered, source) if each)
    rivals = (each for each in ordered if each.objection != "undone" and not (has_everything and _is_unseen(each)))
    lost = (each for each in rivals if not source or _may_be_ahead(each, source, at_gate=at_gate))
    return Remainder(source=source, copies=tuple(lost))


def explain_choice(copies: Iterable[DataCopy], source: DataCopy | None) -> Iterator[str]:
    """Yield each candidate, and why it was chosen or passed over."""
    for copy in copies:
        if source and (copy.kind, copy.name, copy.folder) == (source.kind, source.name, source.folder):
            reason = "chosen"
        elif copy.objection:
            reason = f"passed over: {_OBJECTIONS[copy.objection]}"
        elif not _is_eligible(copy):
            reason = f"passed over: it is {copy.condition}"
        else:
            reason = "passed over: it is not newer than the chosen one"
        yield f"{_describe(copy)}: {reason}"


def _describe(copy: DataCopy) -> str:
    place = f"{copy.folder} on {copy.name}" if copy.folder else copy.name
    return f"{copy.kind} {place}, revision {copy.revision or 'unknown'}"


def doubted_if_behind(on_nodes: Sequence[DataCopy], revision: int) -> list[DataCopy]:
    """If no node's data reaches a source's `revision`, the cluster may have been wiped or rewound since."""
    if any(each.revision >= revision for each in on_nodes):
        return list(on_nodes)
    return [each.model_copy(update={"objection": "doubted"}) for each in on_nodes]


def beyond_running_cluster(lost: Remainder) -> tuple[DataCopy, ...]:
    """Return the lost copies that a backup of the running cluster would not cover: all, if it has no quorum."""
    running = choose_copy(each for each in lost.copies if each.kind == "member" and each.is_complete).source
    return choose_copy(lost.copies, running).copies if running else lost.copies


def undecided_import(lost: Remainder) -> DataCopy | None:
    """Return the newest import that goes further than the source, which only the user can choose or give up."""
    since, reached = (lost.source.since or "", lost.source.revision) if lost.source else ("", 0)
    imports = (each for each in beyond_running_cluster(lost) if each.kind == "import" and each.condition != "damaged")
    ahead = (each for each in imports if (each.since or "") >= since and each.revision > reached)
    return next((each for each in ahead if each.objection in ("", "doubted")), None)


def _placed(copy: DataCopy, present: str) -> DataCopy:
    return copy.model_copy(update={"since": present}) if copy.since is None else copy


def _rank(copy: DataCopy) -> tuple[bool, str, int, int]:
    return copy.is_on_node, copy.since or "", copy.revision, _PREFERENCE[copy.kind]


def _is_eligible(copy: DataCopy) -> bool:
    return not copy.objection and copy.condition not in ("damaged", "unreachable")


def _is_unseen(copy: DataCopy) -> bool:
    """Return whether a node's data is lost only for all that is known. A complete copy rules that out."""
    return copy.is_on_node and not (copy.revision or copy.is_complete)


def _may_be_ahead(copy: DataCopy, source: DataCopy, *, at_gate: bool = False) -> bool:
    if copy == source or (copy.backup and copy.backup == source.backup):
        return False
    if copy.is_diverged or (copy.is_on_node and source.is_on_node and copy.history != source.history):
        return True
    if (copy.since or "") < (source.since or ""):  # the cluster ran on from it, or without it
        return False
    is_behind = not source.is_on_node and copy.revision < source.revision
    if is_behind and _is_later_and_doubted(copy, source) and not (at_gate and copy.kind == "backup"):
        return True  # it may have been wiped or rewound, and have had writes since
    is_other_cluster = bool(copy.identity and source.identity) and copy.identity != source.identity
    if is_other_cluster or not copy.revision or (copy.objection == "emptied" and source.objection != "emptied"):
        return True
    if copy.since != source.since or (copy.is_complete and not source.is_on_node):  # the cluster may have gone back
        return copy.revision != source.revision
    return copy.revision > source.revision


def _is_later_and_doubted(copy: DataCopy, source: DataCopy) -> bool:
    """A point was built afterwards, so its date shows no fall of the revision."""
    if copy.objection not in ("doubted", "unproved"):
        return False
    if copy.kind in ("backup", "import") and copy.stored_at and source.stored_at:
        return copy.stored_at > source.stored_at and not is_merged(copy.name)
    return copy.is_on_node
