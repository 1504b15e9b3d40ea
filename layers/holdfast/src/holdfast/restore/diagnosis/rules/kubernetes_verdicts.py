"""The verdicts on what depends on a working etcd: the API, its objects, the Nodes and the workloads."""

import shlex
from dataclasses import replace

from holdfast.common.text.name_lists import join_all
from holdfast.formats.node_output.api_errors import shows_undecodable_object
from holdfast.models.health import CureCommand, Program, TroubledPod
from holdfast.restore.diagnosis.rules import workloads
from holdfast.restore.diagnosis.rules.evidence import describe, names
from holdfast.restore.diagnosis.rules.outage_facts import OutageFacts
from holdfast.restore.diagnosis.rules.proof import combined_proof
from holdfast.restore.diagnosis.rules.restarts import start_stopped
from holdfast.restore.diagnosis.rules.subjects.member_data import delete_undecodable
from holdfast.restore.diagnosis.rules.subjects.network import show_network
from holdfast.restore.diagnosis.rules.subjects.readiness import admit_administrator, bypass_webhook, kubectl_query
from holdfast.restore.diagnosis.rules.subjects.repair import Inquiry, Repair, on_nodes, reading_on
from holdfast.restore.diagnosis.rules.subjects.reported_node import COMPONENTS
from holdfast.restore.diagnosis.rules.verdict import NO_RESTORE, Verdict, repair_verdict

# A sound pod is reported as ready this long after its program has started.
_READY_WITHIN_S = 45


def failing_webhook(facts: OutageFacts) -> Verdict | None:
    nodes = facts.with_first_fault("webhook_down")
    if not nodes:
        return None
    problem = f"{nodes[0].fault.text}; etcd and its data are intact"
    verdict = repair_verdict(facts, "webhook_down", problem, bypass_webhook(nodes[0]), nodes)
    return replace(verdict, is_whole_sentence=True)


def undecodable_object(facts: OutageFacts) -> Verdict | None:
    nodes = [node for node in facts.with_first_fault("api_down") if shows_undecodable_object(node.fault.detail)]
    if not nodes:
        return None
    problem = f"{describe(nodes)}, because an object in etcd cannot be decoded"
    verdict = repair_verdict(facts, "api_down", problem, delete_undecodable(facts.nodes, facts.spec.id), nodes)
    return replace(verdict, is_whole_sentence=True)


def unreachable_endpoint(facts: OutageFacts) -> Verdict | None:
    proof = combined_proof(facts.observed, "endpoint")
    if proof.state != "failed":
        return None
    nodes = [node for node in facts.nodes if node.probe.proof("endpoint").state == "failed"]
    problem = f"the address that clients use is unreachable from {names(nodes)}, although the API server is ready there"
    advice = f"{NO_RESTORE} Repair the load balancer or virtual IP address, its DNS name, or the route to it."
    verdict = repair_verdict(facts, "endpoint_down", problem, Inquiry(advice, reading_on(nodes[:1], show_network)), ())
    return replace(verdict, evidence=(proof.detail,), is_whole_sentence=True)


def failing_probes(facts: OutageFacts) -> Verdict | None:
    """A program may pass Holdfast's tests and fail kubelet's, which will then end it again and again."""
    for component in COMPONENTS:
        for node in facts.nodes:
            pod = workloads.static_pod(node, component)
            if pod and _keeps_failing_probe(pod, node.probe.program(component)):
                problem = f"{component} runs on {node.name}, but fails kubelet's probe"
                advice = f"{NO_RESTORE} Correct the probe or what it tests, before kubelet ends the program."
                inquiry = Inquiry(
                    advice, (kubectl_query(node, f"-n kube-system describe pod {shlex.quote(pod.name)}"),)
                )
                verdict = repair_verdict(facts, "workload_down", problem, inquiry, ())
                return replace(verdict, evidence=(workloads.describe_pod(pod),), is_whole_sentence=True)
    return None


def _keeps_failing_probe(pod: TroubledPod, program: Program) -> bool:
    """Every program fails its probes for a moment when it starts. A readiness probe ends no program."""
    if pod.is_ready or not pod.warning.startswith(("Liveness probe failed", "Startup probe failed")):
        return False
    was_ended_for_it = program.restarts > 0 and pod.warning.startswith("Liveness")
    return program.age_s >= _READY_WITHIN_S or program.restarts > 1 or was_ended_for_it


def unavailable_api(facts: OutageFacts) -> Verdict | None:
    node = next((node for node in facts.nodes if node.probe.proof("aggregation").detail), None)
    if node is None:
        return None
    problem = f"the control plane works, but an aggregated API is unavailable: {node.probe.proof('aggregation').detail}"
    advice = f"{NO_RESTORE} Repair its service, or remove the APIService. Until then, no namespace can be deleted."
    inquiry = Inquiry(advice, (kubectl_query(node, "get apiservices"),))
    return replace(repair_verdict(facts, "workload_down", problem, inquiry, ()), is_whole_sentence=True)


def deleted_objects(facts: OutageFacts) -> Verdict | None:
    if not facts.before_fall:
        return None
    return Verdict(
        "objects_deleted",
        "the control plane works, but most of the cluster's objects have been deleted",
        "restore_objects",
        "Unless that was intended, restore them. This leaves the other objects as they are.",
        (CureCommand(line=f"holdfast object restore {facts.spec.id} {facts.before_fall} -A --wait"),),
        is_whole_sentence=True,
    )


def locked_out(facts: OutageFacts) -> Verdict | None:
    """This is no proof of an outage: admin.conf may have been revoked on purpose."""
    nodes = [node for node in facts.nodes if node.probe.proof("administrator").state == "failed"]
    if not nodes:
        return None
    problem = f"the API server rejects {nodes[0].controls.clients_config} on {names(nodes)}"
    verdict = repair_verdict(facts, "unchecked", problem, admit_administrator(nodes), ())
    return replace(verdict, evidence=(nodes[0].probe.proof("administrator").detail,))


def unregistered_nodes(facts: OutageFacts) -> Verdict | None:
    """This is no proof of an outage either: a kubelet may be set not to register."""
    absent = (node for node in facts.nodes if node.probe.proof("node").state == "absent")
    nodes = [node for node in absent if node.controls.service == "kubelet" and node.survey and node.survey.node_name]
    if not nodes:
        return None
    advice = (
        "If it was deleted, restart kubelet, which registers only when it starts. Then put back the Node's labels and "
        "taints, without which any pod may be scheduled there."
    )
    repair = Repair(advice, on_nodes(nodes, lambda node: [start_stopped(node)]))
    return repair_verdict(facts, "unchecked", f"the cluster has no Node for {names(nodes)}", repair, ())


def failing_workers(facts: OutageFacts) -> Verdict | None:
    state, servers = workloads.cluster_state(facts.observed), [node for node in facts.nodes if node.api == "up"]
    if not (state and servers and (conditions := workloads.widespread_conditions(state, len(servers)))):
        return None
    advice = f"{NO_RESTORE} Read their conditions, and kubelet's log on one of them."
    repair = Inquiry(advice, (kubectl_query(servers[0], shlex.join(("describe", "node", *conditions[0].nodes))),))
    verdict = repair_verdict(facts, "node_not_ready", workloads.describe_condition(conditions[0], state), repair, ())
    return replace(verdict, is_whole_sentence=True)


def failing_workloads(facts: OutageFacts) -> Verdict | None:
    state, servers = workloads.cluster_state(facts.observed), [node for node in facts.nodes if node.api == "up"]
    if not (state and servers and (failed := workloads.failed_workloads(state))):
        return None
    pods = [pod for each in failed for pod in workloads.pods_of(each, state)[:1]]
    problem = (
        f"the control plane works, but no pod of {join_all([each.name for each in failed])} in kube-system is ready"
    )
    query: tuple[str, ...] = ("describe", failed[0].kind, failed[0].name)
    if pods:
        problem += f": {workloads.describe_pod(pods[0])}"
        query = ("logs", "--all-containers", pods[0].name) if pods[0].restarts else ("describe", "pod", pods[0].name)
    command = kubectl_query(servers[0], f"-n kube-system {shlex.join(query)}")
    verdict = repair_verdict(
        facts, "workload_down", problem, Inquiry(f"{NO_RESTORE} Fix what this shows.", (command,)), ()
    )
    return replace(verdict, evidence=tuple(map(workloads.describe_pod, pods[1:])), is_whole_sentence=True)
