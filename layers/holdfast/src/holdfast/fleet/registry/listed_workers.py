"""Decide which of the hosts that `cluster init --update` is given go under `transport.workers`."""

from collections.abc import Mapping, Sequence
from contextlib import suppress

from holdfast.distributions import planner_of
from holdfast.errors import HoldfastError
from holdfast.models.cluster import ClusterSpec, SshTransport
from holdfast.models.node import AGENT_URL, NodeSurvey
from holdfast.restore.inspection.stored_state import newest_with_files
from holdfast.restore.plan.rules.hosts.joined import is_joined_worker
from holdfast.restore.plan.rules.hosts.workers import recorded_workers
from holdfast.runs.services import Services

# A host in a cluster file.
type _Entry = Mapping[str, object]


def is_worker(spec: ClusterSpec, entry: _Entry, survey: NodeSurvey) -> bool:
    """Except for an agent, a listed node stays one: it may be of the control plane, and have lost its manifests."""
    if "new-hosts" not in planner_of(spec.driver).modes or not is_joined_worker(survey):
        return False
    return AGENT_URL in survey.own or entry["name"] not in spec.transport.node_names


def known_workers(services: Services, spec: ClusterSpec) -> set[str]:
    """Return the names and addresses of the workers in the cluster file and, if it is readable, in the last backup."""
    known = {word for each in spec.transport.listed_workers for word in (each.name, each.host)}
    with suppress(HoldfastError):
        if backup := newest_with_files(services, spec):
            known.update(*recorded_workers(backup).items())
    return known


def merged_workers(transport: SshTransport, nodes: Sequence[_Entry], added: Sequence[_Entry]) -> list[_Entry]:
    """Return the listed workers and the `added` ones. Of two entries for one name or address, the later one counts."""
    workers: list[_Entry] = [each.model_dump(mode="json") for each in transport.workers]
    for entry in added:
        place = next((number for number, each in enumerate(workers) if _is_same(each, entry)), len(workers))
        workers = [each for each in workers if not _is_same(each, entry)]
        workers.insert(place, entry)
    return [each for each in workers if not any(_is_same(each, node) for node in nodes)]


def _is_same(one: _Entry, other: _Entry) -> bool:
    return one["name"] == other["name"] or (one["host"], one["port"]) == (other["host"], other["port"])
