"""Decide which of the tagged machines are the cluster's.

A tag only makes a machine a candidate, and a missing tag proves nothing, because stopped instances are not listed. The
evidence is the last backup, and what etcd reports now.

Each kind of machine, and what happens to it:

- a member of the cluster's etcd, by etcd's cluster id and the UID of `kube-system`: used.
- an API server whose `--etcd-servers` name that etcd: used.
- used by the last backup, and now stopped or terminated: unreachable, until etcd no longer lists its member.
- unknown and unreachable, while etcd lacks a member: unreachable until the run ends, because it may have newer data. If
  it is not the cluster's, remove its tags.
- unknown, and its agent has been away for a week: ignored.
- still joining, or a worker: ignored.
- blank: used only by `restore run --new-hosts` and `member replace NAME`.
- any other: left out, with the warning `machines_left_out`.

A restore's plan names the instance ids, and a new machine receives nothing until that plan is approved.
`cluster apply`, `doctor` and the check for shared nodes use the machines of the last backup.

The first backup has nothing to compare with, and only requires the machines to form one cluster. Run
`holdfast cluster check ID` before it. Holdfast cannot recognize a cluster that was rebuilt or manually restored on
other machines, an API server that reaches etcd through a proxy, or a member that joined after the last backup if etcd
is down. List the machines under `nodes` for that one backup or restore, and accept the backup of a rebuilt cluster.
From a restore until the next backup, the UID alone counts, so never give a restored copy the original's tags.
"""

import re
from collections import Counter
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import datetime, timedelta

from holdfast.common.naming import identity_digest
from holdfast.models.addresses import host_of
from holdfast.models.etcd import Member
from holdfast.models.hosts import LOCAL_HOSTS
from holdfast.models.node import NodeEtcd, NodeSurvey
from holdfast.models.plan import Finding, warn
from holdfast.models.tags import MAX_MACHINES, TaggedInstance
from holdfast.runs.rules.blank_machines import is_blank

_RETIRED_AFTER = timedelta(days=7)
_LABEL = re.compile(r"[a-z0-9](?:[a-z0-9-]{0,61}[a-z0-9])?")


@dataclass(frozen=True)
class KnownCluster:
    """What the last sound backup recorded. All fields are empty before the first one."""

    instances: Mapping[str, str] = field(default_factory=dict)  # by node
    surveys: tuple[NodeSurvey, ...] = ()
    etcd_cluster_id: str = ""
    identity: str = ""  # as in `BackupEntry`
    was_restored: bool = False  # since that backup, which may have given etcd another id


@dataclass(frozen=True)
class SortedMachines:
    """Node names. A worker, or a machine that has been retired, is in none of the sets."""

    own: frozenset[str]
    away: frozenset[str]  # the cluster's, but unreachable
    blank: frozenset[str]
    unproved: frozenset[str]
    with_unread_data: frozenset[str]  # the unproved ones whose etcd is down
    learners: frozenset[str]
    is_whole: bool  # etcd has a leader, and every voter has reported
    silent: frozenset[str] = frozenset()  # unknown and unreachable, while etcd is not whole


def without_retired(tagged: Sequence[TaggedInstance], known: KnownCluster, now: datetime) -> list[TaggedInstance]:
    """Systems Manager lists a hybrid node until it is deregistered, however long its agent has been away."""
    offline = {each for each in tagged if not each.is_online and each.instance not in known.instances.values()}
    retired = {each for each in offline if each.last_ping and now - each.last_ping > _RETIRED_AFTER}
    if len(tagged) - len(retired) > MAX_MACHINES:
        retired = offline
    return [each for each in tagged if each not in retired]


def name_machines(tagged: Sequence[TaggedInstance], known: KnownCluster) -> dict[str, str]:
    """Return the known machines under their names, and the others under their host names, or else their ids."""
    earlier = {_label(each.hostname): each.node for each in known.surveys}
    new = (each for each in tagged if each.instance not in known.instances.values())
    wishes = {each.instance: earlier.get(_label(each.hostname), _label(each.hostname)) for each in new}
    uses = Counter([*known.instances, *wishes.values()])
    named = {name if name and uses[name] == 1 else instance: instance for instance, name in wishes.items()}
    return dict(sorted({**named, **known.instances}.items()))


def sort_machines(
    tagged: Collection[str], known: KnownCluster, surveys: Sequence[NodeSurvey], etcds: Sequence[NodeEtcd]
) -> SortedMachines:
    etcd = _OwnEtcd(known, {each.node: each for each in surveys}, etcds, tagged)
    own, blank, unproved = {each.node for each in etcd.reports}, set[str](), set[str]()
    for node in {*tagged, *known.instances} - own:
        survey = etcd.surveys.get(node)
        if any(each.node == node for each in etcds):
            unproved.update({node}.intersection(tagged))
        elif survey and node not in tagged and not etcd.members:  # it may have been put to another use
            unproved.add(node)
        elif node in known.instances:
            own.update(() if etcd.has_retired(node) else (node,))
        elif survey and (etcd.misses(survey) or etcd.serves(survey)):
            own.add(node)
        elif survey and is_blank(survey):
            blank.add(node)
        elif not etcd.members or (survey and (_etcd_hosts(survey) or (survey.etcd and etcd.is_rebuilt))):
            unproved.add(node)
    learners = frozenset(each.node for each in etcd.reports if each.status.is_learner and etcd.members)
    away, is_whole = own - etcd.surveys.keys(), bool(etcd.members) and not etcd.missing
    return SortedMachines(
        own=frozenset(own - away - learners),
        away=frozenset(away),
        blank=frozenset(blank),
        unproved=frozenset(unproved),
        with_unread_data=frozenset(each.node for each in surveys if each.etcd and each.node in unproved)
        - {each.node for each in etcds},
        learners=learners,
        is_whole=is_whole,
        silent=frozenset(() if is_whole else tagged).difference(etcd.surveys, known.instances),
    )


def unproved_findings(unproved: Mapping[str, str]) -> Iterator[Finding]:
    if unproved:
        yield warn(
            "machines_left_out",
            f"left out, because nothing proves that they belong to this cluster: {describe_instances(unproved)}",
            "If they do, they may have newer data: list all machines under transport.nodes. If not, remove their tags.",
        )


def describe_instances(instances: Mapping[str, str]) -> str:
    return ", ".join(node if node == instance else f"{node} ({instance})" for node, instance in instances.items())


class _OwnEtcd:
    """The cluster's own etcd. `members` is empty unless a member has both a leader and the cluster's data."""

    def __init__(
        self, known: KnownCluster, surveys: Mapping[str, NodeSurvey], etcds: Sequence[NodeEtcd], tagged: Collection[str]
    ) -> None:
        self._known, self.surveys = known, surveys
        self.reports = self._own_reports(etcds, tagged)
        witnesses = [
            each for each in self.reports if each.status.leader_id != "0" and known.identity in ("", _identity(each))
        ]
        self.members = {member.member_id: member for each in witnesses for member in each.members}
        self.is_rebuilt = any(known.etcd_cluster_id not in ("", each.cluster_id) for each in witnesses)
        reported = {each.status.member_id for each in self.reports}
        voters = (each for each in self.members.values() if each.name and not each.is_learner)
        self.missing = [each for each in voters if each.member_id not in reported]

    def _own_reports(self, etcds: Sequence[NodeEtcd], tagged: Collection[str]) -> list[NodeEtcd]:
        """etcd's id derives from addresses, which sites may share. A restored copy shares the UID of kube-system."""
        known = self._known
        with_tags = [each for each in etcds if each.node in tagged]
        candidates = with_tags if known.was_restored else etcds  # the old machines may have come back
        recorded = [each for each in candidates if self._is_same_etcd(each, known.etcd_cluster_id, known.identity)]
        with_data = [each for each in with_tags if known.identity in ("", _identity(each))]
        on_known = [each for each in with_tags if each.node in known.instances]
        restored = [each for each in with_data if each in on_known and each not in recorded]
        voters = {member.member_id for each in recorded for member in each.members if not member.is_learner}
        is_in_doubt = known.was_restored or bool(restored and known.identity)
        if voters and voters <= {each.status.member_id for each in recorded} and not is_in_doubt:
            return recorded
        if not known.etcd_cluster_id or (known.was_restored and known.identity and not restored):
            restored = with_data  # this is the first backup, or the first on other machines
        # A known machine with other data may have been wiped, which the diagnosis has to see.
        own = [*recorded, *restored, *on_known]
        return [
            each
            for each in etcds
            if each in own or any(self._is_same_etcd(each, peer.cluster_id, known.identity) for peer in restored)
        ]

    def _is_same_etcd(self, report: NodeEtcd, cluster_id: str, identity: str) -> bool:
        fits = identity in ("", _identity(report)) or report.status.is_learner  # a learner may have no data yet
        return report.cluster_id == cluster_id and fits and not self.surveys[report.node].uses_sqlite

    def misses(self, survey: NodeSurvey) -> bool:
        """Return whether the machine hosts a voter that does not respond."""
        return any(_hosts_member(survey, each) for each in self.missing)

    def serves(self, survey: NodeSurvey) -> bool:
        """Return whether the machine has only an API server, and that server uses this etcd."""
        hosts = {host_of(url) for each in self.members.values() for url in each.client_urls}
        hosts.update(*map(_etcd_hosts, self._known.surveys))
        for each in (self.surveys[report.node] for report in self.reports):
            hosts.update((each.hostname, *each.addresses))
        return not hosts.isdisjoint(_etcd_hosts(survey))

    def has_retired(self, node: str) -> bool:
        """Return whether etcd shows that it no longer needs a known machine whose member does not respond."""
        survey = self.surveys.get(node)
        if not self.members or (survey and survey.topology == "control-plane" and self.serves(survey)):
            return False
        if self.is_rebuilt and (survey.etcd if survey else not self._known.was_restored):
            return False  # the others were restored without it, so its data may be newer
        return not any(self._host_of(each) in (node, None) for each in self.missing)

    def _host_of(self, member: Member) -> str | None:
        surveys = (*self._known.surveys, *self.surveys.values())
        by_name = _label(member.name) if _label(member.name) in self._known.instances else None
        return next((each.node for each in surveys if _hosts_member(each, member)), by_name)


def _hosts_member(survey: NodeSurvey, member: Member) -> bool:
    layout = survey.etcd
    if layout is None or layout.name != member.name:
        return False
    return not layout.peer_urls or not set(layout.peer_urls).isdisjoint(member.peer_urls)


def _etcd_hosts(survey: NodeSurvey) -> set[str]:
    """Return the other machines on which the API server of a machine without etcd finds it."""
    servers = survey.apiserver.etcd_servers if survey.apiserver and not survey.etcd else ()
    return set(map(host_of, servers)) - LOCAL_HOSTS - set(survey.addresses)


def _identity(report: NodeEtcd) -> str:
    return identity_digest(report.contents.cluster_uid) if report.contents else ""


def _label(hostname: str) -> str:
    label = hostname.lower().partition(".")[0]
    return label if _LABEL.fullmatch(label) else ""
