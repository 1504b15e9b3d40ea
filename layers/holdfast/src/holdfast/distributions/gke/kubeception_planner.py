"""Check and plan restores of a control plane that runs as pods. The steps are in kubeception_restore.py."""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, replace
from datetime import datetime
from typing import Unpack

from holdfast.backup.rules.member_choice import quorum_lost
from holdfast.backup.rules.node_requirements import tools_problem
from holdfast.catalogue.rules.chosen_backup import ChosenBackup
from holdfast.common.naming import initial_cluster_token
from holdfast.common.text.figures import human_bytes
from holdfast.distributions.gke.kubeception_restore import PodsRestorer, is_api
from holdfast.distributions.gke.kubeception_survey import ControlPlane, control_plane_of, peer_url
from holdfast.formats.node_output.tools import version_in
from holdfast.models.cluster import ClusterSpec, GkectlSpec
from holdfast.models.node import NodeSurvey
from holdfast.models.plan import Finding, refuse, warn
from holdfast.models.restore import ChangeRequest, RestoreFacts, RestorePlan
from holdfast.restore.execution.rules.restore_plan import plan_restore
from holdfast.restore.inspection.rules.observed_cluster import ObservedCluster
from holdfast.restore.plan.rules.checks import restore_backup_checks as backup_checks
from holdfast.restore.plan.rules.checks import restore_node_checks as node_checks
from holdfast.restore.plan.rules.checks import restore_version_checks as version_checks
from holdfast.restore.plan.rules.checks.safeguards import FROM_A_WORKSTATION
from holdfast.restore.plan.rules.planner import RunDetails, no_plan_error
from holdfast.restore.plan.rules.restore_only_planner import RestoreOnlyPlanner, describe_request
from holdfast.runs.rules.etcd_versions import can_bump_revision


@dataclass(frozen=True)
class _Target:
    """The chosen workstation and the control plane that it reported.

    `observed` is limited to that workstation, and includes the available restore tools. `image` is the image for the
    utility pods that mount the members' volumes, or "" if none is suitable. `inspected` means that the tools and free
    space were checked in a running member.
    """

    observed: ObservedCluster
    survey: NodeSurvey
    plane: ControlPlane
    gkectl: GkectlSpec
    image: str
    inspected: bool

    @property
    def free_bytes(self) -> int:
        return self.observed.facts[self.survey.node].data_free


class PodsPlanner(RestoreOnlyPlanner):
    modes = ("etcd",)  # the control plane's files are objects in the admin cluster
    nodes_are_hosts = False

    @property
    def exemptions(self) -> Mapping[str, str]:
        return FROM_A_WORKSTATION

    def unsupported(self, spec: ClusterSpec, request: ChangeRequest) -> Finding:
        del spec
        return refuse(
            "mode_unsupported",
            f"a control plane that runs as pods does not support {describe_request(request)}",
            "Use mode etcd to restore the database. The admin cluster holds the certificates and keys, and recreates "
            "lost pods.",
        )

    def check_restore(
        self, spec: ClusterSpec, observed: ObservedCluster, backup: ChosenBackup, request: ChangeRequest, now: datetime
    ) -> Iterator[Finding]:
        del now
        target = _find_target(spec, observed)
        if target is None:
            details = "; ".join(f"{survey.node}: {survey.etcd_problem}" for survey in observed.surveys)
            yield refuse(
                "user_cluster_missing",
                details,
                "Check `gkectl` in the cluster file: it must specify the admin kubeconfig on the workstation, and the "
                "user cluster. A deleted user cluster cannot be restored: create a new one.",
            )
            return
        yield from _check_state(target.plane)
        yield from _check_workstation(target, backup)
        yield from version_checks.check_etcd_versions(target.observed, backup, request)
        yield from _check_disk_space(target, backup)
        yield from _check_not_healthy(observed)
        yield from _check_member_count(target.plane, backup)
        yield from backup_checks.check_kubernetes_versions(target.observed, backup)
        yield from node_checks.check_revision_reuse(target.observed, target.observed.facts)
        if backup.verified and backup.verified.database.encryption_keys:
            yield warn(
                "encryption_key_missing",
                "the backup has encrypted Secrets, and Holdfast cannot check that the API servers still have these "
                "keys: " + ", ".join(backup.verified.database.encryption_keys),
                "If the keys were changed since the backup, put the old ones back before you restore it.",
            )

    def build_plan(
        self,
        spec: ClusterSpec,
        observed: ObservedCluster,
        backup: ChosenBackup,
        request: ChangeRequest,
        **run: Unpack[RunDetails],
    ) -> RestorePlan:
        """Build the plan. Raises the first refusal if no workstation found the control plane."""
        target = _find_target(spec, observed)
        if target is None:
            raise no_plan_error(run["findings"], "user_cluster_missing", "no workstation found the control plane")
        listed_urls = {member.name: member.peer_urls[0] for member in observed.member_list() if member.peer_urls}
        names = [member.name for member in target.plane.members]
        urls = {name: listed_urls.get(name) or peer_url(target.plane, name) for name in names}
        return plan_restore(
            PodsRestorer(target.gkectl, target.plane, target.image or target.plane.image, urls),
            spec,
            target.observed,
            backup,
            request,
            token=initial_cluster_token(run["run_id"]),
            **run,
        )


def _find_target(spec: ClusterSpec, observed: ObservedCluster) -> _Target | None:
    for survey in observed.surveys:
        plane = control_plane_of(survey)
        if plane is None or spec.gkectl is None:
            continue
        facts = observed.facts.get(survey.node, RestoreFacts())
        image, tool_facts = _choose_image(plane, spec.gkectl.etcd_image or "", facts)
        narrowed = replace(observed, surveys=(survey,), facts={survey.node: tool_facts})
        return _Target(narrowed, survey, plane, spec.gkectl, image, inspected=facts.data_exists)
    return None


def _choose_image(plane: ControlPlane, configured_image: str, facts: RestoreFacts) -> tuple[str, RestoreFacts]:
    """Choose the utility pods' image, preferring etcd's own if it includes a restore tool.

    Otherwise return `configured_image`, which may be "". The tool can be detected only in a running member. If no
    member is running and no image is configured, assume that etcd's image has the tool, and take the tool's version
    from the image tag.
    """
    if facts.etcd_tool:
        return plane.image, facts
    if configured_image or facts.data_exists:
        return configured_image, facts
    version = version_in(plane.image.rpartition("/")[2])
    version = version if version.startswith("3.") else ""  # other tags are GKE on-prem releases
    return plane.image, facts.model_copy(update={"etcd_tool": version, "tool_bumps": can_bump_revision(version)})


def _check_state(plane: ControlPlane) -> Iterator[Finding]:
    if not any(map(is_api, plane.workloads)):
        yield refuse(
            "layout_unknown",
            "the namespace has no kube-apiserver workload, but all API servers must be stopped before etcd is restored",
            "List the workloads: kubectl get statefulsets,deployments",
        )
    if plane.left:
        yield refuse(
            "unfinished_restore",
            f"utility pods left by run {', '.join(plane.left)} still mount the members' volumes",
            f"Finish that run first: holdfast restore resume {plane.left[0]}. You can also abort it if it has not "
            "reached the point of no return. If the run no longer exists, run this in the user cluster's namespace: "
            "kubectl delete pod -l app.kubernetes.io/managed-by=holdfast",
        )
    if plane.changing:
        yield refuse(
            "user_cluster_upgrading",
            f"an upgrade is in progress: pods of {', '.join(plane.changing)} do not have the desired image yet",
            "Wait for it to finish. If it has failed, contact Google support: a restore cannot undo an upgrade.",
        )
    volume_problems = [member.volume for member in plane.members if member.volume]
    if volume_problems:
        yield refuse(
            "volume_lost",
            "; ".join(volume_problems),
            "Bring that node back. If it is gone for good, delete the claim and the member's pod: the StatefulSet "
            "creates a new, empty volume. Then make a new plan.",
        )


def _check_workstation(target: _Target, backup: ChosenBackup) -> Iterator[Finding]:
    compression = backup.manifest.snapshot.compression
    if problem := tools_problem(target.survey) or (
        "" if compression in target.survey.tools else f"it has no {compression}"
    ):
        yield refuse("tool_missing", f"{target.survey.node}: {problem}", "Install the tool on the workstation.")
    if not target.image:
        yield refuse(
            "tool_missing",
            f"the image {target.plane.image} lacks a shell or an etcd restore tool",
            "Set gkectl.etcd_image to an image that has both, such as gcr.io/gke-on-prem-release/etcd-util:VERSION.",
        )


def _check_disk_space(target: _Target, backup: ChosenBackup) -> Iterator[Finding]:
    """Check the volumes' free space, which is known only if a member is running.

    If no member is running, a full volume makes the rebuild step fail, and the run is rolled back.
    """
    needed = node_checks.DISK_SPACE_FACTOR * backup.manifest.snapshot.raw_size + node_checks.WAL_BYTES
    if target.inspected and target.free_bytes < needed:
        yield refuse(
            "restore_disk_short",
            f"the fullest member volume has {human_bytes(target.free_bytes)} free; {human_bytes(needed)} are needed",
            "Expand the volume's claim, or delete the .holdfast-* directories that earlier restores left in it. A "
            "restore keeps the old data next to the new.",
        )


def _check_not_healthy(observed: ObservedCluster) -> Iterator[Finding]:
    """Refuse a healthy cluster. Only one member is queried: if it has a leader, there is a quorum."""
    if observed.etcd and observed.etcd.statuses and not quorum_lost(observed.etcd):
        yield refuse(
            "cluster_healthy",
            "etcd has a leader and a quorum: a restore would discard everything written since the backup",
            "Kubernetes recreates a single lost pod automatically. To restore anyway: --allow cluster_healthy.",
        )


def _check_member_count(plane: ControlPlane, backup: ChosenBackup) -> Iterator[Finding]:
    at_backup, current = len(backup.manifest.database.members), len(plane.members)
    if at_backup and at_backup != current:
        yield warn(
            "member_count_differs",
            f"the backup has {at_backup} members, but the cluster has {current}: it will be restored with {current}",
            "Check that the backup belongs to this cluster.",
        )
