"""Check and plan the replacement of an OpenShift etcd member."""

from collections.abc import Iterator
from datetime import datetime

from holdfast.backup.rules.corruption import corrupt_members, has_unattributed_corruption
from holdfast.distributions.openshift.api import REPLACEABLE_TOPOLOGIES, read_release, reported_topology
from holdfast.distributions.openshift.host_checks import topology
from holdfast.distributions.openshift.hosts import (
    Diagnosis,
    cluster_state,
    common_generation,
    diagnose,
    hosts,
    kubernetes_name,
    new_machine_name,
)
from holdfast.distributions.openshift.member_steps import replace_steps
from holdfast.distributions.openshift.shared_steps import MemberTask, Procedure
from holdfast.errors import RefusedError
from holdfast.models.cluster import ClusterSpec
from holdfast.models.openshift import OpenShiftCluster
from holdfast.models.plan import Finding, info, refuse, warn
from holdfast.models.restore import ChangeRequest, RestoreFacts, RestorePlan
from holdfast.restore.execution.rules.restore_nodes import task_node
from holdfast.restore.execution.rules.restore_task import TaskNode
from holdfast.restore.inspection.rules.observed_cluster import ObservedCluster, node_names
from holdfast.restore.inspection.rules.quorum import healthy_voters
from holdfast.restore.plan.rules.checks.replace_findings import (
    check_disk_space,
    forecast_quorum,
    joining_members,
    quorum_loss,
    unknown_node,
    unreachable_peer,
    unreachable_target,
)
from holdfast.restore.plan.rules.checks.restore_findings import override_and_sort
from holdfast.restore.plan.rules.checks.restore_node_checks import check_root_access, check_unfinished_restores
from holdfast.restore.plan.rules.planner import no_plan_error

_RESTORE_HINT = (
    "Recover more voting members. If that fails, restore from a surviving member's data: holdfast restore plan ID "
    "--quorum. Or restore from a backup: holdfast restore plan ID BACKUP"
)


def choose_procedure(cluster: OpenShiftCluster, diagnosis: Diagnosis) -> Procedure:
    """Choose the procedure. Bare metal has Machines too, but a person must provide the host."""
    if diagnosis.cause == "crash-looping":
        return "same-node"
    if diagnosis.machine is None or cluster.platform in ("BareMetal", "None"):
        return "by-hand"
    return "machine-set" if cluster.machine_set == "Active" else "machine"


def openshift_replacement_findings(
    spec: ClusterSpec, observed: ObservedCluster, node: str, request: ChangeRequest, now: datetime
) -> tuple[Finding, ...]:
    """Check a replacement. Findings are sorted by level, then in the order of the checks."""
    cluster, diagnosis = cluster_state(observed), diagnose(spec, observed, node, now)
    forecast = forecast_quorum(observed, node, name=kubernetes_name(spec, observed, node))
    findings = [
        *(() if _is_known_host(cluster, node) else unknown_node(spec, observed, node)),
        *_topology(spec, observed),
        *quorum_loss(node, forecast, _RESTORE_HINT),
    ]
    if cluster is None:
        findings += _api_unreachable()
    if cluster and diagnosis and forecast:
        findings += [
            *_healthy(diagnosis),
            *_may_return(diagnosis),
            *joining_members(
                forecast, "Wait for the operator to promote it. If it is stuck, replace that member instead."
            ),
            *_reused_host(observed, node, choose_procedure(cluster, diagnosis)),
            *_approval_notes(cluster, observed, diagnosis),
        ]
    return override_and_sort(
        request.allow,
        (
            *findings,
            *_unreachable_peers(spec, observed, node),
            *check_root_access(observed),
            *check_unfinished_restores(observed),
        ),
    )


def _is_known_host(cluster: OpenShiftCluster | None, node: str) -> bool:
    """Return whether the API knows a control-plane host of this name, so that the cluster file need not list it."""
    known = (*(each.name for each in cluster.nodes), *(each.node for each in cluster.machines)) if cluster else ()
    return node in known


def _other_lost_hosts(cluster: OpenShiftCluster, observed: ObservedCluster, name: str) -> list[str]:
    """Return the hosts besides `name` that neither are Ready nor can be reached."""
    reachable = {survey.node_name or survey.hostname for survey in observed.surveys}
    return [each.name for each in cluster.nodes if each.ready != "True" and each.name not in {name, *reachable}]


def _api_unreachable() -> Iterator[Finding]:
    yield refuse(
        "openshift_api_silent",
        "no API server reported the state of the nodes, Machines and etcd operator",
        "On a control-plane host, check the API server's log in /var/log/pods, and its container: crictl ps -a "
        "--name kube-apiserver",
    )


def _topology(spec: ClusterSpec, observed: ObservedCluster) -> Iterator[Finding]:
    unsupported = [*topology(observed, code="openshift_topology_unsupported")]
    yield from unsupported
    if not unsupported and reported_topology(observed.surveys) not in ("", *REPLACEABLE_TOPOLOGIES):
        yield refuse(
            "openshift_topology_unsupported",
            f"the control plane's topology is {reported_topology(observed.surveys)}: "
            "its only member cannot be replaced",
            f"If it is lost, restore a backup: holdfast restore plan {spec.id} latest.",
        )


def _healthy(diagnosis: Diagnosis) -> Iterator[Finding]:
    if diagnosis.cause == "healthy":
        yield refuse(
            "member_healthy", diagnosis.reason, "A member can only be replaced if its machine, node or pod has failed."
        )


def _may_return(diagnosis: Diagnosis) -> Iterator[Finding]:
    if diagnosis.may_return:
        yield refuse(
            "member_may_return",
            diagnosis.may_return,
            "Wait: the etcd operator resyncs a member that returns. If you know that it will not return: --allow "
            "member_may_return.",
        )


def _reused_host(observed: ObservedCluster, node: str, procedure: Procedure) -> Iterator[Finding]:
    """Check the member's own host if it is reused: the old data is moved aside, and the host receives a full copy."""
    if procedure != "same-node":
        return
    survey, facts = observed.survey_of(node), observed.facts.get(node)
    if survey is None:
        yield unreachable_target(
            observed, node, "Fix the connection first: etcd's data must be moved aside on that host."
        )
    else:
        yield from check_disk_space(observed, node, facts.data_free if facts else survey.data_free)


def _unreachable_peers(spec: ClusterSpec, observed: ObservedCluster, node: str) -> Iterator[Finding]:
    for each in node_names(spec, observed):
        if each != node and observed.survey_of(each) is None:
            yield unreachable_peer(observed, each)


def _approval_notes(cluster: OpenShiftCluster, observed: ObservedCluster, diagnosis: Diagnosis) -> Iterator[Finding]:
    """Explain to the approver why the member is lost, and what they will have to do."""
    if diagnosis.cause in ("healthy", "quorum-lost"):
        return
    yield info("member_lost", f"{diagnosis.cause}: {diagnosis.reason}")
    procedure = choose_procedure(cluster, diagnosis)
    if cluster.guard_off:
        yield warn(
            "openshift_guard_off",
            "the etcd operator's quorum guard is already off",
            "This run turns it back on at the end.",
        )
    if others := _other_lost_hosts(cluster, observed, diagnosis.name):
        yield warn(
            "other_hosts_lost",
            f"etcd cannot settle without {', '.join(others)}, so this run does not wait for the new member",
            f"Add the new host to the cluster file, then replace {others[0]}. The last run waits for etcd.",
        )
    if procedure == "by-hand":
        yield info(
            "host_by_hand",
            "this cluster cannot create hosts automatically: the run will stop with manual instructions, and "
            "continue when resumed",
        )
    if procedure in ("machine", "machine-set"):
        yield info(
            "cluster_file_changes",
            "the new machine will have a different name, address and host key: update the cluster file afterwards",
        )


# The quorum guard was backported as far as this release (cluster-etcd-operator pull requests 872 and 930).
_FIRST_GUARDED_STREAM = (4, 8)
_BARE_METAL_HOST = (
    "apply the BMC's Secret and a BareMetalHost with automatedCleaningMode=disabled, externallyProvisioned=false and "
    "userData=master-user-data-managed, and wait until it is provisioned"
)


def plan_openshift_replacement(
    spec: ClusterSpec,
    observed: ObservedCluster,
    node: str,
    request: ChangeRequest,
    *,
    run_id: str,
    emergency: str | None,
    findings: tuple[Finding, ...],
    now: datetime,
) -> RestorePlan:
    """Build the plan. If none is possible, raise RefusedError with the code of the first refusal."""
    cluster, diagnosis = cluster_state(observed), diagnose(spec, observed, node, now)
    forecast = forecast_quorum(observed, node, name=diagnosis.name) if diagnosis else None
    helper = _helper(observed, node)
    if cluster is None or diagnosis is None or forecast is None or helper is None or observed.etcd is None:
        raise _no_plan_error(findings, node)
    procedure, member_id = (
        choose_procedure(cluster, diagnosis),
        forecast.outgoing.member_id if forecast.outgoing else "",
    )
    machine = diagnosis.machine.name if diagnosis.machine else ""
    others_lost = bool(_other_lost_hosts(cluster, observed, diagnosis.name))
    # After a restore that left only one member, the other hosts join together with this one.
    completes_restore = forecast.outgoing is None and not others_lost
    all_hosts = len({diagnosis.name, *(each.name for each in cluster.nodes)}) if completes_restore else 0
    task = MemberTask(
        run_id=run_id,
        name=diagnosis.name,
        procedure=procedure,
        helper=helper,
        host=_member_host(observed, node, procedure, findings),
        member_id=member_id,
        corrupt=member_id in corrupt_members(observed.etcd) or has_unattributed_corruption(observed.etcd),
        machine=machine,
        new_machine=new_machine_name(machine, cluster.machines) if procedure == "machine" else "",
        existing_machines=tuple(each.name for each in cluster.machines),
        guarded=_is_guarded(cluster),
        voters=max(forecast.after_promotion.voters, all_hosts),
        raw_size=max((status.db_size for status in observed.etcd.statuses), default=0),
        tallies=(str(forecast.before), str(forecast.after_removal)),
        instructions=_instructions(spec, cluster, diagnosis, run_id) if procedure == "by-hand" else "",
        others_lost=others_lost,
        redeploys=completes_restore and common_generation(hosts(observed)) != "4.18",
    )
    return RestorePlan(
        job="replace-member",
        cluster_id=spec.id,
        run_id=run_id,
        replaced=node,
        made_at=now,
        driver=spec.driver,
        transport=spec.transport.kind,
        emergency=emergency,
        allowed=request.allow,
        findings=findings,
        steps=replace_steps(task),
        backup_after=not task.others_lost,
    )


def _is_guarded(cluster: OpenShiftCluster) -> bool:
    """Return whether the release has a quorum guard. Assume so if in doubt: disabling a missing guard is harmless."""
    release = read_release(cluster.version)
    return release is None or release.stream >= _FIRST_GUARDED_STREAM


def _helper(observed: ObservedCluster, excluded: str) -> TaskNode | None:
    """Choose the host that runs the steps. It needs a healthy member and API server.

    A follower is preferred. It works as well as the leader, because etcd forwards requests.
    """
    if observed.etcd is None:
        return None
    leaders = {status.leader_id for status in observed.etcd.statuses}
    healthy = healthy_voters(observed.etcd)
    candidates = [
        (member in leaders, survey.node, survey)
        for member, member_node in observed.nodes.items()
        if member in healthy and member_node != excluded and (survey := observed.survey_of(member_node))
        if survey.etcd and survey.openshift and survey.openshift.cluster
    ]
    best = min(candidates, key=lambda each: each[:2], default=None)
    if best is None:
        return None
    return task_node(best[2], observed.facts.get(best[1], RestoreFacts()))


def _member_host(
    observed: ObservedCluster, node: str, procedure: Procedure, findings: tuple[Finding, ...]
) -> TaskNode | None:
    survey = observed.survey_of(node)
    if procedure != "same-node":
        return None
    if survey is None:
        raise _no_plan_error(findings, node)
    return task_node(survey, observed.facts.get(node, RestoreFacts()))


def _instructions(spec: ClusterSpec, cluster: OpenShiftCluster, diagnosis: Diagnosis, run_id: str) -> str:
    """Return the manual steps.

    They are brief, because script messages are cut at 600 characters. docs/distributions/openshift.md has the details.
    """
    name, machine = diagnosis.name, diagnosis.machine
    if cluster.platform == "BareMetal" and machine:
        steps = [
            (
                f"oc delete machines.machine.openshift.io {machine.name} -n openshift-machine-api; if it hangs, "
                "remove its finalizer"
            ),
            f"delete the BareMetalHost and the node {name}",
            _BARE_METAL_HOST,
        ]
    elif cluster.machines and machine is None:
        steps = ["oc apply a control-plane Machine in openshift-machine-api, based on an existing one"]
        steps += ["wait until it is Running"]
    else:
        steps = [
            f"oc delete node {name}",
            f"reinstall host {name} with the same name and address, using the control plane's ignition",
        ]
    if machine or not cluster.machines:
        steps.append(f"holdfast csr approve {spec.id} --node {name}")
    steps.append(f"holdfast restore resume {run_id}")
    return " ".join(f"{number}) {step}." for number, step in enumerate(steps, start=1))


def _no_plan_error(findings: tuple[Finding, ...], node: str) -> RefusedError:
    text = f"{node} is unreachable, or no host with a healthy member can reach the API"
    return no_plan_error(findings, "node_unreachable", text)
