"""Checks before an OpenShift backup (docs/reference/preflight.md)."""

from collections.abc import Iterator
from datetime import datetime, timedelta

from holdfast.backup.rules import node_findings as checks
from holdfast.distributions.openshift.api import TOPOLOGIES, TWO_NODE_FENCING, generation_of, reported_cluster
from holdfast.models.etcd import EtcdFacts
from holdfast.models.node import NodeSurvey
from holdfast.models.openshift import OPERATORS, OpenShiftCluster
from holdfast.models.plan import Finding, info, refuse, warn

# A new cluster's certificates last one day, so a backup from before their first rotation is useless.
MIN_CLUSTER_AGE = timedelta(hours=24)
# Reasons of the Encrypted condition when no migration is running (openshift/library-go: operator/encryption).
_SETTLED = ("", "EncryptionCompleted", "DecryptionCompleted", "EncryptionDisabled")
_MIGRATING = ("EncryptionInProgress", "DecryptionInProgress")
_SCRIPT_MISSING_HINT = (
    "Check /etc/kubernetes/manifests on the host, and the operator: oc get co etcd. The etcd operator installs the "
    "scripts with the etcd pod."
)
_FORCE_HINT = "`holdfast backup run ID --force` skips that check; such a backup may not be restorable."


def node_findings(surveys: tuple[NodeSurvey, ...], facts: EtcdFacts, now: datetime) -> tuple[Finding, ...]:
    cluster = reported_cluster(surveys)
    findings = (
        *checks.check_root(surveys),
        *checks.check_disks(surveys, facts, beside_data=False),
        *checks.check_tools(surveys),
        *checks.check_etcd_tools(surveys),
        *checks.check_member_nodes(surveys, backup_script_problem, "openshift_script_missing", _SCRIPT_MISSING_HINT),
        *checks.check_queryable(surveys),
        *checks.check_clocks(surveys),
        *checks.check_unsurveyed_members(surveys, facts),
        *_generations(surveys),
        *(cluster_findings(cluster, now) if cluster else ()),
        *_unknown_operators(surveys, cluster),
        *checks.check_kms(surveys),
        *checks.check_compressors(surveys),
    )
    return checks.sort_findings(findings)


def backup_script_problem(survey: NodeSurvey) -> str:
    """Return why cluster-backup.sh cannot run on a host: the script or a static pod that it archives is missing."""
    if survey.openshift is None or survey.etcd is None:
        return ""
    if survey.openshift.host.generation is None:
        return "it has no /usr/local/bin/cluster-backup.sh"
    missing = [name for name in OPERATORS if f"{name}-pod.yaml" not in survey.openshift.host.manifests]
    return f"it is not a complete control-plane host: no static pod for {', '.join(missing)}" if missing else ""


def cluster_findings(cluster: OpenShiftCluster, now: datetime) -> Iterator[Finding]:
    yield from _topology(cluster)
    yield from _age(cluster, now)
    yield from _operators(cluster)
    yield from _encryption(cluster)
    yield from _upgrade(cluster)
    yield from _members(cluster)
    yield from _nodes(cluster)
    yield from _guard(cluster)
    yield from _failed_queries(cluster)
    yield from _proxy(cluster)


def _topology(cluster: OpenShiftCluster) -> Iterator[Finding]:
    if cluster.topology not in TOPOLOGIES:
        external = cluster.topology == "External"
        yield refuse(
            "openshift_topology_unsupported",
            f"the control plane's topology is {cluster.topology}"
            + (
                ": the control plane and its etcd are hosted in another cluster"
                if external
                else ", which Holdfast does not recognize"
            ),
            "Back up the cluster that hosts it." if external else "For details: oc get infrastructure cluster -o yaml",
        )
    elif cluster.topology == TWO_NODE_FENCING:
        yield info(
            "openshift_two_nodes",
            "this is a two-node cluster with fencing: Holdfast can back it up, but cannot restore it",
            "Rehearse the vendor's restore procedure with a backup's snapshot and archive.",
        )


def _age(cluster: OpenShiftCluster, now: datetime) -> Iterator[Finding]:
    """Check the age of the ClusterVersion, which is created early in an installation."""
    if cluster.created_at and now - cluster.created_at < MIN_CLUSTER_AGE:
        hours = max(0, (now - cluster.created_at) // timedelta(hours=1))
        yield refuse(
            "openshift_cluster_too_young",
            f"the cluster is {hours} h old: until the first certificate rotation, 24 h after installation, a backup "
            "would contain certificates that are about to expire",
            f"Back it up after {cluster.created_at + MIN_CLUSTER_AGE:%Y-%m-%d %H:%M} UTC.",
        )


def _operators(cluster: OpenShiftCluster) -> Iterator[Finding]:
    progressing = [each.name for each in cluster.operators if each.progressing == "True"]
    if progressing:
        yield refuse(
            "openshift_progressing",
            f"a rollout is in progress: {', '.join(progressing)}; a backup might mix two revisions",
            f"Retry when none is progressing: oc get co {' '.join(progressing)}. {_FORCE_HINT}",
            transient=True,
        )
    degraded = [each.name for each in cluster.operators if each.degraded == "True" or each.available == "False"]
    if degraded:
        yield warn(
            "openshift_operator_degraded",
            f"cluster operators are degraded or unavailable: {', '.join(degraded)}",
            f"For details: oc describe co {' '.join(degraded)}",
        )


def _unknown_operators(surveys: tuple[NodeSurvey, ...], cluster: OpenShiftCluster | None) -> Iterator[Finding]:
    """Report operators whose status is unknown. From 4.6 on, the vendor's script also refuses to run in that case."""
    views = [survey.openshift for survey in surveys if survey.openshift]
    known = {each.name for each in cluster.operators if each.progressing in ("True", "False")} if cluster else set()
    if not views or known >= set(OPERATORS):
        return
    errors = sorted({view.silence for view in views if view.silence})
    detail = (
        f" ({'; '.join(errors)[:300]})" if errors else "" if all(view.host.has_oc for view in views) else " (no oc)"
    )
    yield Finding(
        level="refuse" if any(view.host.can_force for view in views) else "warn",
        code="openshift_operators_unknown",
        text=(
            f"cannot check for a rollout of {', '.join(sorted(set(OPERATORS) - known))}: no API server reported the "
            f"status{detail}"
        ),
        hint=f"Check that an API server is running on one of the hosts. {_FORCE_HINT}",
    )


def _encryption(cluster: OpenShiftCluster) -> Iterator[Finding]:
    for status in cluster.encryption:
        if status.reason in _MIGRATING:
            yield refuse(
                "openshift_encryption_migrating",
                f"{status.server} is migrating its encryption ({status.reason}: {status.message[:200]}): a backup "
                "would be partly encrypted",
                f"Wait until its Encrypted condition is {_SETTLED[1]} or {_SETTLED[2]}.",
                transient=True,
            )
        elif status.reason not in _SETTLED:
            yield warn(
                "openshift_encryption_unclear",
                f"{status.server} has an unrecognized encryption state: {status.reason}",
                f"Check in the Encrypted condition that no migration is running: oc get {status.server} -o yaml",
            )


def _upgrade(cluster: OpenShiftCluster) -> Iterator[Finding]:
    """Only warn: Progressing stays True for hours while workers restart, long after the control plane is done."""
    if cluster.progressing == "True":
        yield warn(
            "openshift_upgrading",
            f"the cluster is upgrading to {cluster.version or 'another release'}, and a restore requires the exact "
            "release of the backup",
            "Take another backup when the upgrade has finished: oc get clusterversion",
        )


def _members(cluster: OpenShiftCluster) -> Iterator[Finding]:
    if cluster.members_available not in ("", "True"):
        yield warn(
            "openshift_members_unavailable",
            f"the etcd operator reports unavailable members: {cluster.members_message or cluster.members_available}",
            "For details and next steps: holdfast member status ID",
        )


def _nodes(cluster: OpenShiftCluster) -> Iterator[Finding]:
    not_ready = [each.name for each in cluster.nodes if each.ready not in ("", "True") or each.unreachable]
    if not_ready:
        yield warn(
            "openshift_node_not_ready",
            f"control-plane nodes that are not Ready: {', '.join(not_ready)}",
            "For details and next steps: holdfast member status ID",
        )


def _guard(cluster: OpenShiftCluster) -> Iterator[Finding]:
    if cluster.guard_off:
        yield warn(
            "openshift_guard_off",
            "the etcd operator's quorum guard is off: a rollout could lose the quorum",
            "Turn it on, unless a restore or replacement is running: oc patch etcd/cluster --type=merge "
            '-p \'{"spec": {"unsupportedConfigOverrides": null}}\'',
        )


def _failed_queries(cluster: OpenShiftCluster) -> Iterator[Finding]:
    if cluster.unanswered:
        yield warn(
            "openshift_unanswered",
            f"some API queries failed: {'; '.join(cluster.unanswered)[:600]}",
            "The checks that depend on them were skipped.",
        )


def _proxy(cluster: OpenShiftCluster) -> Iterator[Finding]:
    if cluster.proxy:
        yield info(
            "openshift_proxy",
            "the cluster has a proxy: its settings are passed to the backup script, which may pull etcd's image",
        )


def _generations(surveys: tuple[NodeSurvey, ...]) -> Iterator[Finding]:
    views = {survey.node: survey.openshift for survey in surveys if survey.openshift}
    generations = {node: view.host.generation for node, view in views.items() if view.host.generation}
    if len(set(generations.values())) > 1:
        details = ", ".join(f"{node} has {generation}" for node, generation in sorted(generations.items()))
        yield warn(
            "openshift_generations_mixed",
            f"the hosts have scripts from different releases: {details}",
            "Check whether an upgrade is in progress: the etcd operator installs the scripts with the etcd pod.",
        )
    cluster = reported_cluster(surveys)
    version = cluster.version if cluster else ""
    expected = generation_of(version)
    mismatched = sorted(node for node, generation in generations.items() if expected and generation != expected)
    if mismatched:
        yield warn(
            "openshift_scripts_differ",
            f"the cluster runs {version}, but the scripts on {', '.join(mismatched)} are from another release",
            "Compare the host's /usr/local/bin/cluster-backup.sh with the release's: it may be an old copy.",
        )
