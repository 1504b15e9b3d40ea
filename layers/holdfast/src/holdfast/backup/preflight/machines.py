"""Turn the tags of transport `ssm` into a list of machines. From then on, they are treated like listed ones.

The tags only supply candidates. These take part in the caller's own survey, and are sorted when it ends.

A run looks tagged machines up once, and keeps them to its end. They are named after their host names.
"""

import secrets
import time
from collections.abc import Callable, Collection, Iterable, Iterator
from contextlib import closing
from dataclasses import dataclass
from datetime import datetime
from functools import cache, partial

from holdfast.adapters.transports.base import expedite
from holdfast.catalogue.last_plan import known_cluster
from holdfast.distributions import distribution_of
from holdfast.errors import HoldfastError, PermanentError, RefusedError, TransientError
from holdfast.models.cluster import ClusterSpec, Transport
from holdfast.models.etcd import EndpointFailure
from holdfast.models.plan import Finding
from holdfast.models.restore import ChangeRequest
from holdfast.models.run import Pending
from holdfast.models.tags import MAX_MACHINES, TaggedInstance, describe_tags
from holdfast.runs.nodes.node_facts import NodeReports, inspect_nodes
from holdfast.runs.rules.node_facts import ETCD_CLUSTERS_DIFFER
from holdfast.runs.rules.node_failures import has_responded
from holdfast.runs.rules.restore_transport import require_restore_transport
from holdfast.runs.rules.tagged_machines import (
    KnownCluster,
    SortedMachines,
    describe_instances,
    name_machines,
    sort_machines,
    unproved_findings,
    without_retired,
)
from holdfast.runs.services import Services

_LIST_THEM = (
    "If they are the cluster's, use transport.nodes until the next backup: holdfast cluster apply --replace -f FILE"
)
_NO_MATCH = "ssm_tags_match_nothing"

type _Wait = Callable[[Pending], None]
type _Choice = Callable[[SortedMachines], Collection[str]]


def _sleep(pending: Pending) -> None:
    time.sleep(pending.wait_s)


def _own(machines: SortedMachines) -> Collection[str]:
    return machines.own | machines.away


@dataclass(frozen=True)
class MachineSurvey:
    """Which machines a caller wants, and how it would survey listed ones (see `inspect_nodes`)."""

    choose: _Choice = _own
    is_urgent: bool = False
    needs_etcd: bool = False
    is_for_restore: bool = False  # or for a diagnosis
    landmarks: bool = False
    explain_silence: Callable[[NodeReports], HoldfastError] | None = None  # if no machine responds

    def poll(
        self, services: Services, spec: ClusterSpec, query_id: str, pending: Pending | None
    ) -> tuple[ClusterSpec, Pending | None]:
        """Poll once, and return the same as `find_machines`. While the state has `tagged`, the caller must wait."""
        if not spec.transport.open_tags or (pending and not pending.tagged):
            return spec.with_instances(pending.machines if pending else {}), pending
        known = cache(partial(known_cluster, services, spec.id))
        candidates, tagged = (pending.machines, pending.tagged) if pending else _candidates(services, spec, known())
        with closing(services.nodes(require_restore_transport(spec.with_instances(candidates)))) as transport:
            reports = inspect_nodes(
                expedite(transport) if self.is_for_restore else transport,
                distribution_of(spec.driver).for_cluster(spec),
                f"{query_id}.machines",
                pending,
                services.clock,
                contents=True,
                is_urgent=self.is_urgent,
                expiries=not self.is_for_restore,
                landmarks=self.landmarks,
            )
        if isinstance(reports, Pending):
            return spec, reports.model_copy(update={"machines": candidates, "tagged": tagged})
        if not known().etcd_cluster_id and not known().identity:
            _require_one_cluster(spec, reports)
        machines = sort_machines(tagged, known(), reports.surveys, reports.etcds)
        answers = self._answers(spec, candidates, machines, reports, services.clock())
        return spec.with_instances(answers.machines), answers

    def run(self, services: Services, spec: ClusterSpec, wait: _Wait) -> tuple[ClusterSpec, Pending | None]:
        """Poll to the end."""
        query_id = f"tags-{secrets.token_hex(6)}"
        spec, pending = self.poll(services, spec, query_id, None)
        while pending and pending.tagged:
            wait(pending)
            spec, pending = self.poll(services, spec, query_id, pending)
        return spec, pending

    def _answers(
        self,
        spec: ClusterSpec,
        candidates: dict[str, str],
        machines: SortedMachines,
        reports: NodeReports,
        now: datetime,
    ) -> Pending:
        chosen = self.choose(machines)
        own = NodeReports(
            tuple(each for each in reports.surveys if each.node in chosen),
            tuple(each for each in reports.etcds if each.node in chosen),
            tuple(each for each in reports.failures if each.endpoint in chosen or each.endpoint in machines.silent),
            reports.errors,
        )
        may_return = machines.away and any(isinstance(each, TransientError) for each in reports.errors)
        if not own.surveys and reports.surveys and (machines.blank or not may_return):
            raise _none_is_own(spec, machines, reports)
        if not own.surveys and not (self.is_for_restore and any(map(has_responded, own.failures))):
            silent = own if own.failures else reports
            raise self.explain_silence(silent) if self.explain_silence else silent.no_response_error(spec.id)
        if self.needs_etcd and not own.etcds and any(each.etcd for each in own.surveys):
            raise own.no_response_error(spec.id)
        return Pending(
            stage="etcd",
            wait_s=1,
            since=now,
            surveys=own.surveys,
            etcds=own.etcds,
            failures=own.failures,
            machines={node: instance for node, instance in candidates.items() if node in chosen},
            unproved={node: candidates[node] for node in sorted(machines.unproved | machines.silent)},
        )


FOR_BACKUP = MachineSurvey(needs_etcd=True)


def find_machines(
    services: Services, spec: ClusterSpec, wait: _Wait = _sleep, choose: _Choice = _own
) -> tuple[ClusterSpec, Pending | None]:
    """Return the spec with its machines, and a state in which `inspect_nodes` returns their reports at once.

    A spec that already has machines is returned as it is, with None. Raises PermanentError `ssm_tags_match_nothing` or
    `ssm_tags_match_too_many`, RefusedError `etcd_clusters_differ`, and the machines' errors if none responds.
    """
    return MachineSurvey(choose, is_urgent=True).run(services, spec, wait)


def machines_of_poll(
    services: Services, spec: ClusterSpec, pending: Pending | None, query_id: str = ""
) -> tuple[ClusterSpec, Pending | None]:
    """For a run that has no record yet, and keeps its machines in its polling state. With `query_id`, poll once."""
    if pending is None and not query_id:
        return find_machines(services, spec)
    return MachineSurvey().poll(services, spec, query_id, pending)


def _worth_diagnosing(machines: SortedMachines) -> Collection[str]:
    """A blank machine matters only while it could take a member's place."""
    return {*_own(machines), *machines.silent, *machines.learners, *(() if machines.is_whole else machines.blank)}


FOR_DIAGNOSIS = MachineSurvey(_worth_diagnosing, is_urgent=True, is_for_restore=True, landmarks=True)


def left_out_notes(answers: Pending | None) -> tuple[str, ...]:
    return tuple(f"{each.text}. {each.hint}" for each in left_out_machines(answers))


def left_out_machines(answers: Pending | None) -> Iterator[Finding]:
    if answers:
        yield from unproved_findings(
            {node: each for node, each in answers.unproved.items() if node not in answers.machines}
        )


def untrusted_failures(answers: Pending | None) -> tuple[EndpointFailure, ...]:
    """A candidate that was silent counts as unreachable to the end of the run, because nothing has vouched for it."""
    return tuple(each for each in answers.failures if each.endpoint in answers.unproved) if answers else ()


def survey_for_change(request: ChangeRequest) -> MachineSurvey:
    """Blank machines take part only if the request asks for them. They then take the place of the unreachable ones."""

    def choose(machines: SortedMachines) -> Collection[str]:
        if machines.with_unread_data:
            raise RefusedError(
                "hosts_differ",
                f"{_names(machines.with_unread_data)} may have the newest data, but without their etcd, nothing "
                f"proves that they belong to {request.cluster}",
                hint="List the right machines under transport.nodes, then: holdfast cluster apply --replace -f FILE",
            )
        if request.mode == "new-hosts":
            # As in a list, a run that chooses its source leaves the unreachable ones out, and names their data as lost.
            return (
                machines.own | machines.blank | machines.silent | (machines.away if request.names_no_source else set())
            )
        if request.replace is None:
            return {*_own(machines), *machines.silent}
        if request.replace in machines.unproved:
            return _own(machines)
        return {*(machines.own if request.replace in machines.blank else _own(machines)), request.replace}

    return MachineSurvey(choose, is_urgent=True, is_for_restore=True)


def list_tagged(services: Services, spec: ClusterSpec) -> tuple[TaggedInstance, ...]:
    return _list_tagged(services, spec.transport)


def _list_tagged(services: Services, transport: Transport) -> tuple[TaggedInstance, ...]:
    """Services that predate `region` and `role` take only the tags."""
    tags, route = transport.open_tags, transport.aws_route
    return services.tagged_instances(tags, *route) if any(route) else services.tagged_instances(tags)


def _candidates(services: Services, spec: ClusterSpec, known: KnownCluster) -> tuple[dict[str, str], tuple[str, ...]]:
    """Return the tagged and the known machines by node, and the names of the former."""
    tagged = tagged_candidates(services, spec.transport, known)
    candidates, listed = name_machines(tagged, known), {each.instance for each in tagged}
    return candidates, tuple(node for node, instance in candidates.items() if instance in listed)


def tagged_candidates(services: Services, transport: Transport, known: KnownCluster) -> list[TaggedInstance]:
    """List the machines with the tags. Raises PermanentError `ssm_tags_match_nothing` or `ssm_tags_match_too_many`."""
    tagged = without_retired(_list_tagged(services, transport), known, services.clock())
    tags = describe_tags(transport.open_tags)
    if not tagged:
        last = describe_instances(known.instances)
        raise PermanentError(
            _NO_MATCH,
            f"Systems Manager lists no running machine tagged {tags}"
            + (f"; the last backup used {last}" if last else ""),
            hint="Stopped instances are not listed, and tags are case-sensitive. Check the machines and their agents: "
            "aws ssm describe-instance-information",
        )
    if len(tagged) > MAX_MACHINES:
        raise PermanentError(
            "ssm_tags_match_too_many",
            f"{len(tagged)} machines are tagged {tags}; the limit is {MAX_MACHINES}",
            hint="Add a tag that only the control plane has, then: holdfast cluster apply --replace -f FILE",
        )
    return tagged


def _require_one_cluster(spec: ClusterSpec, reports: NodeReports) -> None:
    uids = {each.contents.cluster_uid for each in reports.etcds if each.contents} - {""}
    if len(uids) > 1 or len({each.cluster_id for each in reports.etcds}) > 1:
        raise RefusedError(
            ETCD_CLUSTERS_DIFFER,
            f"the tagged machines {_names(each.node for each in reports.etcds)} belong to several clusters, and no "
            f"backup shows yet which of them is {spec.id}",
            hint=f"Correct the tags, then: holdfast cluster check {spec.id}",
        )


def _none_is_own(spec: ClusterSpec, machines: SortedMachines, reports: NodeReports) -> PermanentError:
    text = f"nothing shows that the tagged {_names(each.node for each in reports.surveys)} belong to {spec.id}"
    text += f"; its own machines are unreachable: {_names(machines.away)}" if machines.away else ""
    text += f"; no response from {_names(machines.silent)}" if machines.silent else ""
    hint = _LIST_THEM
    if machines.blank and machines.away and not machines.with_unread_data:
        hint = f"To restore onto the blank {_names(machines.blank)}: holdfast restore plan {spec.id} --new-hosts"
    return PermanentError(_NO_MATCH, text, hint=hint)


def _names(nodes: Iterable[str]) -> str:
    return ", ".join(sorted(nodes))
