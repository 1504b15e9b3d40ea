"""Name what is not serving, and the commands that cure it: for the outcome of a restore, and for `member status`.

The findings, each with its evidence and its cure:

- a Deployment, StatefulSet or DaemonSet that was ready in the backup is not serving: none of its pods is ready on a
  Node that has reported in. Cure: one of those below, or more time.
- a Service that had a ready endpoint in the backup has none: none of the pods in its Endpoints is ready, regardless of
  their controller. Cure: the same.
- a workload cannot create pods, so its rollback is stuck: it lacks pods, and its controller has posted a `FailedCreate`
  Event since the restore. Cure: correct the webhook, policy or quota that the Event names.
- a kubelet has no Node: it has posted an Event since the restore. Cure: restart it, and label its Node.
- a Node is silent: its Lease has not been renewed since the restore. Cure: repair the machine. Deleting the Node
  is offered only if as many kubelets without a Node have appeared, under other names, and its machine has not
  responded. Its pods may still serve, so while a Node is silent,
  the findings of a missing ready pod are reported only as not confirmed.
- a serving certificate is pending: its request. Cure: approve it.

A pod's status counts only if it was written after the restore, or if its kubelet confirms that the pod runs. Holdfast
asks up to 50 kubelets, and reports other workloads as not confirmed. It sends no request to a Service. After a restore
by OpenShift, Rancher or `gkectl`, the applications are not checked.

`holdfast member status` gives the same advice, apart from the Services, for a day after a restore, and whenever a Node
or a webhook is down.
"""

import shlex
from collections.abc import Collection, Iterator, Sequence

from holdfast.common.text.figures import plural
from holdfast.common.text.name_lists import join_first
from holdfast.models.advice import Task, Urgency
from holdfast.models.applications import Names, ServingFaults
from holdfast.models.health import CureCommand, Diagnosis, Effects
from holdfast.models.node import NodeSurvey
from holdfast.restore.diagnosis.rules.safety import allowed_line
from holdfast.restore.plan.rules.hosts.node_objects import chosen_labels

# An outcome has to fit into a notification.
_MAX_NAMES, _MAX_SERVICES = 10, 25


def serving_advice(
    faults: ServingFaults, restart: str, never_ready: Collection[str] = (), running: Collection[str] = ()
) -> Iterator[str]:
    """Yield sentences in the order in which to act on them. A command ends its sentence, so that it can be pasted.

    `restart` restarts kubelet. `never_ready` are the workloads and Services that had no ready pod in the backup either.
    `running` are the Nodes whose machines have responded.
    """
    idle, unconfirmed = (_without(each, never_ready) for each in (faults.idle, faults.unconfirmed))
    services = _without(faults.services, never_ready)
    yield from _unregistered(faults, restart)
    if faults.silent.count:
        yield _silent(faults, running)
    if faults.requests.count:
        requests = dict(each.split("/", 1) for each in faults.requests.first[:_MAX_NAMES])
        more = " and more" if faults.requests.count > _MAX_NAMES else ""
        yield Task(
            f"serving certificates are pending for {', '.join(requests)}{more}, so `kubectl logs` may fail there. "
            "Check the names and addresses in each request, then: "
            + shlex.join(("kubectl", "certificate", "approve", *requests.values()))
        )
    if faults.blocked.first:
        namespace = faults.blocked.first[0].partition("/")[0]
        yield Task(
            f"cannot create pods: {_listed(faults.blocked)}. "
            f"To see why: kubectl get events --field-selector reason=FailedCreate -n {namespace}",
            urgency=Urgency.CHECK,
        )
    yield from _without_ready_pod(idle, services, has_silent_nodes=bool(faults.silent.count))
    if unconfirmed.count:
        yield (
            f"not confirmed: {plural(unconfirmed.count, 'workload')} with a ready pod whose status is from before the "
            "restore, and whose kubelet could not be asked"
        )


def _unregistered(faults: ServingFaults, restart: str) -> Iterator[Task]:
    """Such a kubelet shows itself only in Events, and may post none for a minute."""
    if not faults.unregistered.count:
        return
    names = _listed(faults.unregistered)
    text = f"kubelets without a Node: {names}. On each such machine that should stay, run as root: {restart}"
    yield Task(text, names, Urgency.REGISTER)
    labels = [f"{name}={value}" for name, value in chosen_labels(faults.labels).items()]
    if labels and "node-role.kubernetes.io/control-plane" not in faults.labels:
        target = faults.unregistered.first[0] if faults.unregistered.count == 1 else "NAME"
        yield Task(
            f"a Node that registers again lacks the labels and taints that were added to it. If it replaces "
            f"{faults.silent.first[0]}: {shlex.join(('kubectl', 'label', 'node', target, *labels))}",
            urgency=Urgency.REGISTER,
        )


def _silent(faults: ServingFaults, running: Collection[str]) -> Task:
    """Silence does not show that a machine is gone. That as many unknown machines have reported in is evidence."""
    names = _listed(faults.silent)
    text = f"silent Nodes, whose kubelet has not reported in: {names}"
    gone = faults.silent.first[:_MAX_NAMES]
    line = shlex.join(("kubectl", "delete", "node", *gone))
    deletion = CureCommand(line=line, effects=Effects(deletes_nodes=gone))
    command = allowed_line(deletion, (*running, *faults.unregistered.first))
    if faults.unregistered.count < faults.silent.count or not command:
        return Task(
            f"{text}. Check that each machine runs, and that its kubelet reaches the API", names, Urgency.SILENT
        )
    return Task(f"{text}. If they were replaced by {_listed(faults.unregistered)}, free their pods: {command}")


def _without_ready_pod(idle: Names, services: Names, *, has_silent_nodes: bool) -> Iterator[str]:
    """The pods on a silent Node do not count as ready, but they may well be serving."""
    listed_services = join_first(services.first, _MAX_SERVICES) if services.first else ""
    if listed_services and services.count > len(services.first):
        listed_services += ", and perhaps more"
    if has_silent_nodes:
        subjects = (_listed(idle) if idle.first else "", listed_services and f"the Services {listed_services}")
        if names := "; ".join(filter(None, subjects)):
            yield f"not confirmed: {names}. Their pods may be serving on a silent Node"
        return
    if idle.first:
        yield Task(
            f"not serving: {_listed(idle)}. No pod of theirs is ready, though some may be starting. "
            f"To see them: kubectl get pods -o wide -n {idle.first[0].partition('/')[0]}",
            urgency=Urgency.CHECK,
        )
    if listed_services:
        yield Task(
            f"Services without a ready endpoint: {listed_services}. "
            f"To see them: kubectl get endpointslices -n {services.first[0].partition('/')[0]}",
            urgency=Urgency.CHECK,
        )


def with_serving_advice(
    diagnosis: Diagnosis,
    faults: ServingFaults,
    restart: str,
    *,
    was_restored: bool = False,
    workers: int = 0,
    surveys: Sequence[NodeSurvey] = (),
) -> Diagnosis:
    """Add the advice after a restore, or if a Node or kubelet is at fault. A workload may be down for other reasons.

    Services are left out: only the backup shows which of them ever had endpoints. Kubernetes still shows a silent Node
    as Ready for most of a minute, so a cluster with as many silent Nodes as `workers` is not proved healthy. If the
    verdict has a fault of a surveyed node, that explains its silence.
    """
    faulty = {node.node for node in diagnosis.nodes if node.faults}
    explained = {
        name for survey in surveys if survey.node in faulty for name in (survey.node_name, survey.hostname.lower())
    }
    if explained:
        silent = _without(faults.silent, explained)
        unregistered = _without(faults.unregistered, explained)
        faults = faults.model_copy(update={"silent": silent, "unregistered": unregistered})
    running = [survey.node_name or survey.hostname.lower() for survey in surveys]
    has_lost_nodes = bool(faults.silent.count or faults.unregistered.count)
    shown = faults if has_lost_nodes or was_restored else ServingFaults(requests=faults.requests)
    advice = tuple(map(str, serving_advice(shown.model_copy(update={"services": Names()}), restart, running=running)))
    if diagnosis.cause == "healthy" and 0 < workers <= faults.silent.count:
        summary = f"the control plane works, but it has not heard from {plural(faults.silent.count, 'Node')}"
        diagnosis = diagnosis.model_copy(update={"cause": "unchecked", "summary": summary})
    if diagnosis.cause == "healthy" and shown.blocked.count:
        summary = f"the control plane works, but {plural(shown.blocked.count, 'workload')} cannot create pods"
        diagnosis = diagnosis.model_copy(update={"summary": summary})
    if diagnosis.cause != "webhook_down" or not has_lost_nodes:
        return diagnosis.model_copy(update={"notes": (*advice, *diagnosis.notes)})
    first = "Repair the Nodes first, as shown above: the webhook's pods may be waiting for them."
    return diagnosis.model_copy(
        update={"evidence": (*diagnosis.evidence, *advice), "advice": f"{first} {diagnosis.advice}"}
    )


def _without(names: Names, excluded: Collection[str]) -> Names:
    first = tuple(each for each in names.first if each not in excluded)
    return Names(count=names.count - len(names.first) + len(first), first=first)


def _listed(names: Names) -> str:
    shown = names.first[:_MAX_NAMES]
    return ", ".join(shown) + (f" and {names.count - len(shown)} more" if names.count > len(shown) else "")
