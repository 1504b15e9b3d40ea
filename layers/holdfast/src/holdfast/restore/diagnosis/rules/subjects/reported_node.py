"""What a node has reported, and which member is its own. Every subject builds on this."""

from abc import ABC, abstractmethod
from dataclasses import dataclass
from datetime import datetime
from functools import cached_property
from ipaddress import ip_address
from urllib.parse import urlsplit

from holdfast.catalogue.rules.chosen_backup import ChosenBackup
from holdfast.formats.node_output.inventory import flag_mark
from holdfast.models.etcd import EndpointFailure, Member, MemberStatus
from holdfast.models.health import Cause, Fault, HealthProbe
from holdfast.models.node import EtcdLayout, NodeSurvey
from holdfast.models.restore import RestoreFacts
from holdfast.models.restore_source import OwnHistory
from holdfast.restore.diagnosis.rules.changes import Change, changes_since, is_network_file
from holdfast.restore.diagnosis.rules.controls import NodeControls
from holdfast.restore.inspection.rules.membership import UnseenMember, host_of
from holdfast.restore.inspection.rules.observed_cluster import ObservedCluster
from holdfast.restore.plan.rules.checks.replace_findings import forecast_quorum
from holdfast.runs.rules.blank_machines import is_blank
from holdfast.runs.rules.node_failures import has_responded

ETCD, API = "etcd", "kube-apiserver"
CONTROLLERS = ("kube-controller-manager", "kube-scheduler")
COMPONENTS = (ETCD, API, *CONTROLLERS)
CONDITIONS = ("DiskPressure", "MemoryPressure", "PIDPressure", "NetworkUnavailable")


def is_read_by_kubelet(path: str) -> bool:
    return "/kubelet" in path or path.endswith("/pki/ca.crt")


def address_in(url: str) -> str:
    """Return the URL's host if it is an IP address that a network interface must have, or ""."""
    try:
        address = ip_address(urlsplit(url).hostname or "")
    except ValueError:
        return ""
    return str(address)


@dataclass(frozen=True, eq=False)
class ReportedNode(ABC):
    """`files` is the last healthy backup that has the nodes' files."""

    name: str
    observed: ObservedCluster
    files: ChosenBackup | None
    controls: NodeControls
    history: OwnHistory
    now: datetime

    @property
    @abstractmethod
    def faults(self) -> tuple[Fault, ...]:
        """Those of all subjects, in the order of chain.py. Repairs may use them, but facts and faults may not."""

    @property
    def fault(self) -> Fault:
        """The first broken link. Raises IndexError if there is none."""
        return self.faults[0]

    def has_fault(self, cause: Cause) -> bool:
        return any(each.cause == cause for each in self.faults)

    @cached_property
    def survey(self) -> NodeSurvey | None:
        return next((each for each in self.observed.reported_surveys if each.node == self.name), None)

    @cached_property
    def before(self) -> NodeSurvey | None:
        return self.files.survey_of(self.name) if self.files else None

    @property
    def layout(self) -> EtcdLayout | None:
        return next((each.etcd for each in (self.survey, self.before) if each and each.etcd), None)

    @property
    def facts(self) -> RestoreFacts | None:
        return self.observed.facts.get(self.name)

    @property
    def probe(self) -> HealthProbe:
        return (self.facts and self.facts.health) or HealthProbe()

    @cached_property
    def status(self) -> MemberStatus | None:
        return next((each.status for each in self.observed.etcds if each.node == self.name), None)

    @cached_property
    def failure(self) -> EndpointFailure | None:
        return next((each for each in self.observed.failures if each.endpoint == self.name), None)

    @property
    def reported(self) -> str:
        """The error of Holdfast's own query."""
        return self.failure.message.removeprefix(f"{self.name}: ") if self.failure else ""

    @property
    def is_reachable(self) -> bool:
        return self.survey is not None or (self.failure is not None and has_responded(self.failure))

    @cached_property
    def member(self) -> Member | None:
        forecast = forecast_quorum(self.observed, self.name, self.files)
        if forecast and forecast.outgoing:
            return forecast.outgoing
        return next((each for each in self.observed.member_list() if self._is_host_of(each)), None)

    def _is_host_of(self, member: Member) -> bool:
        names = (self.name, self.survey.hostname) if self.survey else (self.name,)
        return member.name in names or any(map(self._has_url, member.peer_urls))

    def _has_url(self, url: str) -> bool:
        if self.layout and self.layout.peer_urls:
            return url in (*self.layout.peer_urls, *self.layout.client_urls)
        return host_of(url) in (self.name, *(self.survey.addresses if self.survey else ()))

    @cached_property
    def as_peer(self) -> UnseenMember | None:
        """How the nodes see its member, if that has not reported."""
        unseen = self.observed.unseen_members()
        if self.member:
            return next((each for each in unseen if each.member == self.member), None)
        return next((each for each in unseen if self._has_url(each.url)), None)

    @property
    def is_unlisted(self) -> bool:
        """Whether etcd's member list is known, and has no member for this node."""
        return self.member is None and bool(self.observed.member_list())

    @property
    def is_blank(self) -> bool:
        """Whether it has neither etcd's data nor any of a cluster's credentials, as a new machine."""
        if self.survey is None or self.facts is None or self.facts.data_exists:
            return False
        was_worker = self.before is not None and self.before.topology == "none" and not is_blank(self.before)
        return is_blank(self.survey) and not was_worker

    @cached_property
    def expired(self) -> tuple[tuple[str, int], ...]:
        certificates = self.facts.certificates if self.facts else ()
        return tuple(
            sorted((each for each in certificates if each[1] <= self.now.timestamp()), key=lambda each: each[1])
        )

    @cached_property
    def changes(self) -> tuple[Change, ...] | None:
        """What differs from the last healthy backup, or None if no backup can tell."""
        good = self.before
        found = changes_since(good, self.survey, self.probe.absent or ()) if good and self.survey else None
        # An import knows the flags and images, but not whether a file has changed.
        return (found or None) if self.files and self.files.manifest.imported else found

    def changes_of(self, component: str) -> list[Change]:
        """Return the changes to a program's manifest and files. `component` is a key of HealthProbe.programs."""
        changes = self.changes or ()
        if component == "service":
            return [each for each in changes if is_read_by_kubelet(each.path) or is_network_file(each.path)]
        if component not in COMPONENTS:
            return []
        return [each for each in changes if each.component == component or self.flags_naming(component, each.path)]

    def flag_marks(self, component: str) -> list[str]:
        inventory = self.survey.inventory if self.survey else None
        return inventory.flags.get(component, "").split() if inventory else []

    @property
    def has_own_prefix(self) -> bool:
        """Whether its API server has another --etcd-prefix than the default."""
        marks = {mark for mark in self.flag_marks(API) if mark.startswith("etcd-prefix=")}
        return bool(marks - {flag_mark("etcd-prefix", "/registry")})

    def flags_naming(self, component: str, path: str) -> set[str]:
        """Return the component's flags whose value has the checksum of this path."""
        marks = self.flag_marks(component)
        names = (mark.partition("=")[0] for mark in marks)
        return {name for name in names if path and flag_mark(name, path) in marks}

    def manifests(self, component: str) -> list[str]:
        """Return the files that define the component's static pod."""
        paths = {pod.path for pod in (self.facts.pods if self.facts else ()) if pod.container == component}
        if self.survey and self.survey.inventory and component in self.survey.inventory.manifests:
            paths.add(self.survey.inventory.manifests[component])
        return sorted(paths)
