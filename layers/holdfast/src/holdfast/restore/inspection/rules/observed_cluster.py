"""The state observed before a restore: nodes, etcd and the backup."""

from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from datetime import datetime

from holdfast.backup.rules.member_doubts import doubt_of
from holdfast.catalogue.rules.chosen_backup import ChosenBackup
from holdfast.models.backup import Contradiction, MemberDoubt
from holdfast.models.cluster import ClusterSpec
from holdfast.models.data_loss import LostData
from holdfast.models.etcd import EndpointFailure, EtcdFacts, Member
from holdfast.models.health import Diagnosis
from holdfast.models.node import MemberContents, NodeEtcd, NodeSurvey
from holdfast.models.plan import Finding
from holdfast.models.restore import NodeAnswers, RestoreFacts
from holdfast.models.restore_options import RestoreMode
from holdfast.restore.inspection.rules.membership import UnseenMember, has_proved_quorum, peers_in, unseen_members
from holdfast.restore.inspection.rules.quorum import Tally, quorum_of, tally


@dataclass(frozen=True)
class Workers:
    """The addresses of the workers that a backup has `recorded`, by name, and the state of the listed ones.

    `ready_servers` has the URL that a worker calls, if an API server is ready there.
    """

    recorded: Mapping[str, str] = field(default_factory=dict)
    surveys: tuple[NodeSurvey, ...] = ()
    failures: tuple[EndpointFailure, ...] = ()
    ready_servers: Mapping[str, str] = field(default_factory=dict)


@dataclass(frozen=True)
class ObservedCluster:
    """The current state of the nodes and of etcd.

    A node that is missing from `surveys` or `facts` has an entry in `failures`, with its name as the endpoint. `etcd`
    is None if no member responded. `members` is the newest known member list, possibly empty. `nodes` maps the ids of
    responding members to their nodes, and `contents` to what they hold. `lost_data` is set if the cluster was
    diagnosed as having lost its data.
    """

    surveys: tuple[NodeSurvey, ...]
    facts: Mapping[str, RestoreFacts]
    etcd: EtcdFacts | None = None
    members: tuple[Member, ...] = ()
    failures: tuple[EndpointFailure, ...] = field(default=())
    nodes: Mapping[str, str] = field(default_factory=dict)
    contents: Mapping[str, MemberContents] = field(default_factory=dict)
    lost_data: LostData | None = None
    last_restore: int = 0  # the serial of the newest entry in the restore history (history.py)
    highest_revision: int = 0  # in that history and in the newest backups
    reported: tuple[NodeSurvey, ...] = ()  # the original `surveys`, if hosts without etcd got the backup's layout
    candidates: tuple[Finding, ...] = ()  # the backups on both sides of an unaccepted fall in size
    etcds: tuple[NodeEtcd, ...] = ()  # each node's own report, before members with the same id are merged
    diagnosis: Diagnosis | None = None  # restore/diagnosis/rules/diagnosis.py
    answers: NodeAnswers | None = field(default=None, compare=False, repr=False)  # what the above was made from
    workers: Workers = field(default_factory=Workers)  # only for the plan of a move
    backed_up_at: datetime | None = None  # when the newest regular backup of the cluster's own history was taken
    doubts: tuple[MemberDoubt, ...] = ()  # the members whose data differed in an earlier comparison

    @property
    def reported_surveys(self) -> tuple[NodeSurvey, ...]:
        """The surveys as the nodes reported them."""
        return self.reported or self.surveys

    def survey_of(self, node: str) -> NodeSurvey | None:
        return next((survey for survey in self.surveys if survey.node == node), None)

    def doubt_about(self, node: str) -> Contradiction:
        """Return what earlier comparisons found against the data on a node."""
        member_id = next((report.status.member_id for report in self.etcds if report.node == node), "")
        return doubt_of(self.doubts, node, member_id)

    def is_abandoned(self, node: str) -> bool:
        """Return whether the node runs an etcd that a restore has abandoned."""
        return any(report.abandoned for report in self.etcds if report.node == node)

    def voters(self) -> Tally:
        """Count etcd's voters, including those that work where Holdfast cannot log in."""
        seen, unseen = self.seen_voters(), [each for each in self.unseen_members() if each.is_voter]
        voters = seen.voters or len(unseen)
        working = sum(each.state == "working" for each in unseen)
        healthy = seen.healthy + working
        if working or any(has_proved_quorum(each) for each in self.etcds if each.node in self.nodes.values()):
            # A leader shows that enough voters work, although not which.
            possible = seen.healthy + sum(each.may_work or each.state == "silent" for each in unseen)
            healthy = max(healthy, min(quorum_of(voters), possible))
        return Tally(voters, healthy)

    def unseen_members(self) -> tuple[UnseenMember, ...]:
        """Return the members without a status of their own. Only nodes can tell anything about them."""
        if self.etcd and not self.etcds:
            return ()
        return unseen_members(self.member_list(), self.etcds, peers_in(self.facts))

    def seen_voters(self) -> Tally:
        """Count only the voters that have reported as healthy.

        Without a member list, each node or endpoint that runs etcd or is unreachable is a voter.
        """
        etcd = self.etcd
        if etcd is None or not etcd.statuses:
            return Tally(voters=0, healthy=0)
        reached = sum(survey.etcd is not None for survey in self.surveys) or len(etcd.statuses)
        unreached = {each.endpoint for each in self.failures if self.survey_of(each.endpoint) is None}
        return tally(etcd.model_copy(update={"members": self.member_list()}), member_nodes=reached + len(unreached))

    @property
    def data_began(self) -> datetime | None:
        """When the running data was created. The namespace kube-system cannot be deleted, so it is as old."""
        return min((each.created_at for each in self.contents.values() if each.created_at), default=None)

    def member_list(self) -> tuple[Member, ...]:
        return self.members or (self.etcd.members if self.etcd else ())


def node_names(spec: ClusterSpec, observed: ObservedCluster) -> tuple[str, ...]:
    """Return the nodes in the cluster file, or the discovered nodes if the file lists none."""
    return spec.transport.node_names or tuple(survey.node for survey in observed.surveys)


def survey_after_restore(mode: RestoreMode, survey: NodeSurvey, backup: ChosenBackup) -> NodeSurvey:
    """Return the node's survey as it will be after the restore.

    In modes that restore the manifests, the layout comes from the backup; tools and disks are always the current ones.
    """
    before = backup.survey_of(survey.node)
    if mode not in ("full", "new-hosts") or before is None:
        return _with_peer_urls(survey, survey)
    if backup.keeps_files:
        kept = {"etcd": survey.etcd or before.etcd, "apiserver": survey.apiserver or before.apiserver}
        before = before.model_copy(update=kept)
    return with_restored_layout(survey, before)


def with_restored_layout(survey: NodeSurvey, before: NodeSurvey) -> NodeSurvey:
    """Return the current survey with the layout from `before`, the node's survey at the time of the backup."""
    restored = survey.model_copy(
        update={
            "topology": before.topology,
            "etcd": before.etcd,
            "etcd_problem": "",
            "etcd_unit": before.etcd_unit or survey.etcd_unit,
            "events_unit": before.events_unit,
            "apiserver": before.apiserver,
            "static_pod_path": before.static_pod_path,
            "bundle_paths": before.bundle_paths,
            "node_name": before.node_name or survey.node_name,
            "kubelet_files": before.kubelet_files,
            "boot_units": before.boot_units,
            "settings": before.settings,
        }
    )
    return _with_peer_urls(restored, survey)


def _with_peer_urls(layout: NodeSurvey, current: NodeSurvey) -> NodeSurvey:
    """Take the peer URLs from the node if the layout has none, as in older backups of an etcd without flags.

    Those backups also lack etcd's settings, so the node's own are the ones that etcd will start with.
    """
    if layout.etcd is None or layout.etcd.peer_urls:
        return layout
    urls = next((each.peer_urls for each in (current.etcd, current.etcd_unit) if each and each.peer_urls), ())
    return layout.model_copy(update={"etcd": layout.etcd.model_copy(update={"peer_urls": urls})})


def cluster_from_backup(
    assumed_facts: Callable[[NodeSurvey, str], RestoreFacts], backup: ChosenBackup
) -> ObservedCluster:
    """Predict what a restore would observe, for the runbook stored with a backup.

    `assumed_facts` is the distribution's `MemberRestorer.assumed_facts`.
    """
    surveys = backup.plan.surveys if backup.plan else ()
    version = backup.manifest.source.etcd_version
    return ObservedCluster(surveys=surveys, facts={survey.node: assumed_facts(survey, version) for survey in surveys})
