"""What the age of the data means for a cluster whose backups Holdfast cannot know.

If that age is unknown or under a week, the cluster is `unchecked` instead of `healthy`, because an etcd that has
started again empty looks the same. emptied_data.py decides when the nodes prove such a loss.
"""

from collections.abc import Iterator
from dataclasses import replace
from datetime import timedelta

from holdfast.planning.outages.emptied_data import YOUNG, authority_written_at
from holdfast.planning.outages.outage_facts import OutageFacts
from holdfast.planning.outages.verdict import Verdict
from holdfast.planning.text.figures import age, minute

# An installer creates the certificate authority this shortly before it starts etcd.
_INSTALLATION = timedelta(minutes=30)
_NO_HISTORY = "without backups, Holdfast cannot tell whether objects were deleted or the data was rolled back"
_LOOK_FOR_DATA = (
    "If data is lost, join no nodes to this cluster. Look for a disk that is not mounted, an old data folder or a "
    "snapshot. To rebuild a snapshot from data folders: holdfast snapshot salvage FOLDER... --out FILE"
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


def _describe_age(facts: OutageFacts) -> str:
    began, now = facts.observed.data_began, facts.nodes[0].now
    if began is None:
        return "the age of the data is unknown"
    keys = max(each.keys for each in facts.observed.contents.values())
    text = f"the data began {age(max(0, (now - began).total_seconds()))} ago, at {minute(began)}, and has {keys} keys"
    return f"{text}; if the cluster is older, etcd has started again empty" if now - began < YOUNG else text
