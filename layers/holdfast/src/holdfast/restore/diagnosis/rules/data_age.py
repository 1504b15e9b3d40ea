"""Why a cluster without a fault may still lack data: its data is young, or a manual restore has replaced it.

Without backups, if the age is unknown or under a week, the cluster is `unchecked` instead of `healthy`, because an
etcd that has started again empty looks the same. emptied_data.py decides when the nodes prove such a loss.
"""

from collections.abc import Iterator
from dataclasses import replace
from datetime import timedelta

from holdfast.common.text.figures import age, minute
from holdfast.common.text.name_lists import join_all
from holdfast.restore.diagnosis.rules.emptied_data import YOUNG, authority_written_at, is_restored_manually
from holdfast.restore.diagnosis.rules.outage_facts import OutageFacts
from holdfast.restore.diagnosis.rules.verdict import Verdict
from holdfast.restore.source.rules.other_folders import folder_copies, folder_name

# An installer creates the certificate authority this shortly before it starts etcd.
_INSTALLATION = timedelta(minutes=30)
_NO_HISTORY = "without backups, Holdfast cannot tell whether objects were deleted or the data was rolled back"
_LOOK_FOR_DATA = (
    "If data is lost, join no nodes to this cluster. Look for a disk that is not mounted, an old data directory or a "
    "snapshot. To rebuild a snapshot from data directories: holdfast snapshot salvage FOLDER... --out FILE"
)


def age_notes(facts: OutageFacts) -> Iterator[str]:
    if not facts.is_registered and facts.nodes:
        yield from (_describe_age(facts), _NO_HISTORY)


def young_data(facts: OutageFacts, health: Verdict) -> Verdict | None:
    """Return the verdict on a cluster without a fault, if the age of its data leaves a doubt."""
    if facts.is_registered or not facts.nodes:
        return None
    began, founded = facts.observed.data_began, authority_written_at(facts.observed)
    if began and facts.nodes[0].now - began >= YOUNG:
        return None
    text = _describe_age(facts)
    problem = f"the control plane works, but {text}" if health.cause == "healthy" else f"{health.problem}; {text}"
    is_new_cluster = began is not None and founded is not None and founded > began - _INSTALLATION
    advice = health.without_stack or ("" if is_new_cluster else _LOOK_FOR_DATA)
    return replace(
        health, cause="unchecked", problem=problem, is_whole_sentence=True, without_stack=advice, data="unknown"
    )


def replaced_data(facts: OutageFacts, health: Verdict) -> Verdict | None:
    """Return the verdict on a working cluster whose members' former data still lies beside a manual restore."""
    if health.cause != "healthy" or not facts.nodes or not is_restored_manually(facts.observed.etcds):
        return None
    now, own = facts.nodes[0].now, (each for each in folder_copies(facts.observed) if not each.objection)
    # With an older etcd, Holdfast's own restore looks like a manual one. Its plan has weighed the data from before it.
    since = max((now - YOUNG).timestamp(), facts.observed.last_restore)
    places = {folder_name(each.folder) for each in own if each.stored_at and each.stored_at.timestamp() > since}
    if not places:
        return None
    problem = f"the control plane works, but on restored data; later writes may be only in {join_all(sorted(places))}"
    advice = (
        "Check that the snapshot was this cluster's, and the one that you wanted. To get objects back from the former "
        "data, make a snapshot of it: holdfast snapshot salvage FOLDER... --out FILE"
    )
    return Verdict(
        "unchecked", problem, is_whole_sentence=True, with_stack=advice, without_stack=advice, data="unknown"
    )


def _describe_age(facts: OutageFacts) -> str:
    began, now = facts.observed.data_began, facts.nodes[0].now
    if began is None:
        return "the age of the data is unknown"
    keys = max(each.keys for each in facts.observed.contents.values())
    text = f"the data began {age(max(0, (now - began).total_seconds()))} ago, at {minute(began)}, and has {keys} keys"
    return f"{text}; if the cluster is older, etcd has started again empty" if now - began < YOUNG else text
