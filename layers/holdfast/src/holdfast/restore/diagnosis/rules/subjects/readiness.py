"""Whether a node's API server, controllers and kubelet do their work, once they run."""

import json
import re
import shlex
from collections.abc import Iterator, Sequence
from dataclasses import replace
from http import HTTPStatus

from holdfast.formats.node_output.api_errors import shows_broken_policy
from holdfast.formats.node_output.etcd_log import shows_slow_disk
from holdfast.formats.node_output.inventory import flag_mark
from holdfast.models.health import CureCommand, Fault, ReadCommand
from holdfast.restore.diagnosis.rules.proof import combined_proof
from holdfast.restore.diagnosis.rules.restarts import restart, show_log
from holdfast.restore.diagnosis.rules.subjects.log_quotes import quote, quote_program
from holdfast.restore.diagnosis.rules.subjects.member_data import DataFacts
from holdfast.restore.diagnosis.rules.subjects.processes import fix_program, investigate
from holdfast.restore.diagnosis.rules.subjects.repair import Inquiry, Repair, RepairTable, on_nodes, reading_on
from holdfast.restore.diagnosis.rules.subjects.reported_node import API, CONDITIONS, CONTROLLERS, ETCD

_ACCOUNTS_FLAG = "use-service-account-credentials"
_ONLY_ETCD_FAILS = re.compile(r"/readyz fails:( etcd(-readiness)?)+ ?")
_TLS_ERROR = re.compile(r"x509|tls:")
# With these errors, a program shows that the certificates or keys which it read at its start are wrong.
_WRONG_KEYS = re.compile(r"x509|tls:|Unauthorized|provide credentials|unable to transform|failed to decrypt")
_DENIED_WORK = re.compile(r'User "system:kube-controller-manager" cannot (?!list|watch)\w+ resource "(?!leases)')


def api_faults(node: DataFacts) -> Iterator[Fault]:
    probe = node.probe
    if probe.webhook:
        text = f"the admission webhook {probe.webhook} cannot be called, so the API server rejects writes"
        detail = probe.proof("pods").detail or probe.proof("configmaps").detail
        yield Fault(cause="webhook_down", text=text, detail=quote("API server", detail))
    elif _waits_for_etcd(node):
        quoted = quote_program(node, ETCD)
        reason = "etcd's disk is slow" if shows_slow_disk(quoted) else "its requests to etcd fail"
        detail = "; ".join(filter(None, (probe.proof("readiness").detail.strip(), quoted)))
        text = f"the API server is not ready on {{nodes}}, because {reason}"
        yield Fault(cause="api_down", text=text, detail=detail, component=ETCD, is_symptom=True)
    elif node.keeps_restarting(API):
        yield Fault(
            cause="api_down",
            text="the API server keeps restarting on {nodes}",
            detail=quote_program(node, API),
            component=API,
            is_symptom=not _shows_cause(node, API),
            blocks_restore="as_cause",
        )
    elif node.api in ("down", "unready"):
        quoted, response = (
            quote_program(node, API) or quote(API, probe.api_log),
            probe.proof("readiness").detail.strip(),
        )
        is_down = node.api == "down"
        yield Fault(
            cause="api_down",
            text=f"the API server is {'down' if is_down else 'not ready'} on {{nodes}}",
            detail=quoted if is_down and quoted else "; ".join(filter(None, (response, quoted))),
            component=API,
            is_symptom=not _shows_cause(node, API),
            blocks_restore="as_cause" if is_down else "never",
        )
    elif _has_stale_cache(node):
        yield Fault(
            cause="api_down",
            text="the API server on {nodes} still has its caches from before etcd was restored, so no pod starts",
            detail=f"its cache is at revision {probe.cache_revision}, but etcd is at {probe.etcd_revision}",
            component=API,
        )
    elif probe.proof("cache").state == "failed":
        detail = "; ".join(filter(None, (probe.proof("cache").detail, quote_program(node, API))))
        text = "the API server cannot list Pods on {nodes}"
        yield Fault(cause="api_down", text=text, detail=detail, component=API, is_symptom=not _shows_cause(node, API))


def _shows_cause(node: DataFacts, component: str) -> bool:
    """Return whether the program has said why it cannot work, or a file that it reads at its start has changed.

    Neither counts while a program below it complains.
    """
    program = node.probe.program(component)
    has_wrong_keys = _WRONG_KEYS.search(program.log + (node.probe.api_log if component == API else "")) is not None
    has_failed_to_start = program.is_fatal and not program.looping_s
    is_kept_down = bool(program.kubelet_log) or node.was_stopped(component)
    has_own_cause = has_failed_to_start or has_wrong_keys or _has_changed_files(node, component)
    return is_kept_down or (has_own_cause and not node.complaints_below(component))


def _has_changed_files(node: DataFacts, component: str) -> bool:
    """A changed manifest does not count: kubelet has already restarted the program with it."""
    return any(change.component != component for change in node.changes_of(component))


def _waits_for_etcd(node: DataFacts) -> bool:
    """Return whether the API server only waits for an etcd that responds. Its own settings could look the same."""
    probe = node.probe
    is_reconfigured = any(change.flag.startswith("etcd") for change in node.changes_of(API))
    if node.api != "unready" or node.status is None or is_reconfigured:
        return False
    has_own_cause = _TLS_ERROR.search(quote_program(node, API) + probe.api_log) or _has_changed_files(node, API)
    if has_own_cause and not node.complaints_below(API):
        return False
    detail = probe.proof("readiness").detail
    if detail.startswith("/readyz fails:"):
        return _ONLY_ETCD_FAILS.fullmatch(detail) is not None
    return shows_slow_disk(probe.program(ETCD).log)


def _has_stale_cache(node: DataFacts) -> bool:
    """A cache follows etcd, so it is ahead only if etcd has gone back. It then misses every change."""
    return node.probe.cache_revision > node.probe.etcd_revision


def controller_faults(node: DataFacts) -> Iterator[Fault]:
    for name in CONTROLLERS:
        lease = combined_proof(node.observed, name)
        is_proved = _shows_cause(node, name)
        if node.keeps_restarting(name):
            text = f"{name} keeps restarting on {{nodes}}"
        elif node.has_stopped(name):
            text = f"{name} is down on {{nodes}}"
        elif lease.state == "failed" and node.api != "absent" and not _rejects_all_writes(node):
            text = f"{name} does not renew its Lease on {{nodes}}"
        elif _lacks_service_accounts(node, name):
            text = f"{name} lacks permissions without --{_ACCOUNTS_FLAG}=true on {{nodes}}"
            is_proved = True
        else:
            continue
        detail = quote_program(node, name) or lease.detail
        yield Fault(cause="controller_down", text=text, detail=detail, component=name, is_symptom=not is_proved)


def _rejects_all_writes(node: DataFacts) -> bool:
    """Then no controller can renew its Lease, and the fault is the API server's."""
    have_failed = all(node.probe.proof(resource).state == "failed" for resource in ("pods", "configmaps"))
    return have_failed and not node.probe.webhook


def _lacks_service_accounts(node: DataFacts, name: str) -> bool:
    """The controller manager's own user may hold the Lease, but may not do the controllers' work.

    A starting API server briefly denies even the Lease and watches, so those denials do not count.
    """
    marks = node.flag_marks(name)
    if not marks or flag_mark(_ACCOUNTS_FLAG, "true") in marks:
        return False
    return _DENIED_WORK.search(node.probe.program(name).log.replace("\\", "")) is not None


def node_faults(node: DataFacts) -> Iterator[Fault]:
    probe = node.probe
    if probe.proof("node").state == "failed":
        quoted = quote(node.controls.service, probe.program("service").log)
        detail = " ".join(filter(None, (probe.proof("node").detail, quoted)))
        text = "kubelet is not Ready on {nodes}"
        if _was_renamed(node):
            text += ", whose host name no longer matches kubelet's certificate"
        is_proved = _was_renamed(node) or _shows_cause(node, "service")
        yield Fault(cause="node_not_ready", text=text, detail=detail, component="service", is_symptom=not is_proved)
    elif node.keeps_restarting("service"):
        text = f"{node.controls.service} keeps restarting on {{nodes}}"
        yield Fault(cause="node_not_ready", text=text, component="service", is_symptom=True)
    for condition in CONDITIONS:
        if (proof := probe.proof(condition)).state == "failed":
            text = f"Kubernetes reports {condition} on {{nodes}}, which keeps new pods away"
            yield Fault(cause="node_not_ready", text=text, detail=proof.detail, component="service")
    for resource in ("pods", "configmaps"):
        if probe.proof(resource).state == "failed" and not probe.webhook:
            text = f"the API server fails to create {resource} on {{nodes}}"
            detail = probe.proof(resource).detail
            is_proved = shows_broken_policy(detail)
            yield Fault(cause="writes_fail", text=text, detail=detail, component=API, is_symptom=not is_proved)


def _was_renamed(node: DataFacts) -> bool:
    """The two names may differ on purpose, so a backup or kubelet's log must show that the host's is new."""
    survey = node.survey
    if survey is None or survey.node_name in ("", survey.hostname.lower()):
        return False
    is_new = node.before is not None and node.before.hostname != survey.hostname
    return is_new or f'"{survey.hostname.lower()}"' in node.probe.program("service").log.replace("\\", "")


def look_into(nodes: Sequence[DataFacts]) -> Inquiry:
    """Return what to read about the nodes' first faults, which are only symptoms."""
    if waiting := [node for node in nodes if node.fault.cause == "api_down" and _waits_for_etcd(node)]:
        advice = (
            "Restart nothing: the API server is ready again once etcd keeps up. Read the logs, and check the load on "
            "etcd's disk, its processor and its network."
        )
        return Inquiry(advice, reading_on(waiting, lambda node: (show_log(node, ETCD), show_log(node, API))))
    inquiry = investigate(nodes)
    if troubled := [node for node in nodes if node.complaints_below(node.fault.component)]:
        lowest = next(iter(troubled[0].complaints_below(troubled[0].fault.component)))
        advice = f"Restart nothing yet: it depends on {lowest}, which reports problems too. Read that log first."
        return Inquiry(advice, (*reading_on(troubled, lambda node: [show_log(node, lowest)]), *inquiry.commands))
    if nodes[0].fault.cause == "node_not_ready" and nodes[0].probe.proof("node").state == "failed":
        return replace(inquiry, advice=" ".join((inquiry.advice, *_kubelet_hints(nodes[0]))))
    return inquiry


def _fix_api_server(nodes: Sequence[DataFacts]) -> Repair:
    if not (stale := [node for node in nodes if node.api == "up" and _has_stale_cache(node)]):
        return fix_program(nodes)
    advice = "Restart the API server and the controllers. Afterwards, restart the workers' kubelets and any operators."
    return Repair(advice, on_nodes(stale, lambda node: restart(node, API, *CONTROLLERS)))


def _fix_kubelet(nodes: Sequence[DataFacts]) -> Repair:
    if nodes[0].probe.proof("node").state != "failed":
        advice = (
            "Free what the Node lacks, or correct kubelet's eviction thresholds or the network plugin. kubelet keeps "
            "reporting pressure for five more minutes."
        )
        return Inquiry(advice, (kubectl_query(nodes[0], "describe nodes"),))
    if renamed := [node for node in nodes if _was_renamed(node)]:
        return _return_name(renamed)
    repair = fix_program(nodes)
    return replace(repair, advice=" ".join((repair.advice, *_kubelet_hints(nodes[0]))))


def _kubelet_hints(node: DataFacts) -> Iterator[str]:
    survey = node.survey
    if node.controls.runtime:
        yield f"If you put back a network plugin's configuration, restart {node.controls.runtime} too."
    if survey and survey.node_name not in ("", survey.hostname.lower()):
        yield (
            f"The host is named {survey.hostname}, but kubelet's certificate is for {survey.node_name}. If the host "
            "was renamed, first give it its old name back."
        )


def _return_name(nodes: Sequence[DataFacts]) -> Repair:
    surveys = [node.survey for node in nodes if node.survey]
    advice = (
        f"The host is named {surveys[0].hostname}, but kubelet's certificate is for {surveys[0].node_name}. Give it "
        "its old name back, also in /etc/hostname, DHCP or cloud-init, and keep its Node."
    )

    def lines(node: DataFacts) -> Iterator[str]:
        if node.survey:
            yield f"hostname {shlex.quote(node.survey.node_name)} && {node.controls.restart}"

    return Repair(advice, on_nodes(nodes, lines))


def _fix_writes(nodes: Sequence[DataFacts]) -> Repair:
    advice = (
        "An admission policy is broken, and denies every request that it matches. As a cluster administrator, correct "
        "the policy or recreate its parameters. To bypass it, save its binding to a file and delete the binding."
    )
    return Repair(advice, (kubectl_query(nodes[0], "get validatingadmissionpolicybindings"),))


def bypass_webhook(node: DataFacts) -> Repair:
    probe = node.probe
    # Each write still waits for a silent webhook, and a controller gives up on its Lease after five seconds.
    bypassed = {"name": probe.webhook, "failurePolicy": "Ignore", "timeoutSeconds": 1}
    patch = json.dumps({"webhooks": [bypassed]}, separators=(",", ":"))
    owner = shlex.quote(probe.webhook_configuration or "KIND/NAME")
    advice = (
        "As a cluster administrator, let requests bypass the webhook until its service runs again. Afterwards, set "
        "failurePolicy back to Fail, and timeoutSeconds to its former value (default: 10)."
    )
    return Repair(advice, (kubectl_command(node, f"patch {owner} -p {shlex.quote(patch)}"),))


def kubectl_command(node: DataFacts, arguments: str) -> CureCommand:
    """Return a command for the node, or for the user's own machine if the node has no kubectl."""
    kubectl = node.controls.kubectl
    if kubectl and node.has_program(kubectl.partition(" ")[0]):
        return CureCommand(line=f"{kubectl} {arguments}", nodes=(node.name,))
    return CureCommand(line=f"kubectl {arguments}")


def kubectl_query(node: DataFacts, arguments: str) -> ReadCommand:
    """Like `kubectl_command`, for arguments that only read."""
    command = kubectl_command(node, arguments)
    return ReadCommand(line=command.line, nodes=command.nodes)


def admit_administrator(nodes: Sequence[DataFacts]) -> Repair:
    if nodes[0].probe.proof("administrator").http_status != HTTPStatus.FORBIDDEN:
        return Repair("Issue its certificate again.", on_nodes(nodes, lambda _: ["kubeadm certs renew admin.conf"]))
    bind = (
        "kubectl --kubeconfig /etc/kubernetes/super-admin.conf create clusterrolebinding kubeadm:cluster-admins "
        "--clusterrole cluster-admin --group kubeadm:cluster-admins"
    )
    # The other tests pass only on a node that has super-admin.conf.
    node = next((each for each in nodes if each.probe.proof("node").state == "passed"), nodes[0])
    advice = (
        "Unless it was revoked on purpose, bind it to cluster-admin again. That needs super-admin.conf, which kubeadm "
        "writes on the first control-plane node."
    )
    return Repair(advice, (CureCommand(line=bind, nodes=(node.name,)),))


REPAIRS: RepairTable[DataFacts] = {
    "api_down": _fix_api_server,
    "controller_down": fix_program,
    "node_not_ready": _fix_kubelet,
    "writes_fail": _fix_writes,
}
