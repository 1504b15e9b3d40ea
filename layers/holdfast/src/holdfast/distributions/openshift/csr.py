"""Decide which kubelet certificate signing requests to approve, and whether to check for more. Does no I/O.

A kubelet's client certificate lets its holder act as the node and read the Secrets of the node's pods. A serving
certificate lets its holder impersonate the kubelet. So a request is approved only if it:

- has exactly the form that a kubelet sends, as defined by ValidateKubeletClientCSR and ValidateKubeletServingCSR
  (k8s.io/kubernetes pkg/apis/certificates/helpers.go);
- comes from the node itself or from OpenShift's node bootstrapper;
- names a known node, and has only that node's addresses.

The node script runs in rounds. Each round lists a page of pending requests, this module checks them, and the next round
approves those that passed. This repeats until no more arrive. Pending requests are checked again each time they are
listed: kubelets start at different times, and a refused request may pass once its node's state changes.
"""

import ipaddress
import re
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from typing import Any

from pydantic import BaseModel

from holdfast.common.text.name_lists import join_first
from holdfast.distributions.openshift.csr_request import read_requests
from holdfast.models.csr import (
    CLIENT_SIGNER,
    SERVING_SIGNER,
    Action,
    CertificateUse,
    CsrMachine,
    CsrNode,
    CsrPage,
    SigningRequest,
    Verdict,
)
from holdfast.models.restore import StepRecord
from holdfast.models.text import sanitize
from holdfast.restore.execution.rules.rounds import Round

BOOTSTRAPPER = "system:serviceaccount:openshift-machine-config-operator:node-bootstrapper"
BOOTSTRAPPER_GROUPS = frozenset(
    {"system:serviceaccounts", "system:serviceaccounts:openshift-machine-config-operator", "system:authenticated"}
)
NODES_GROUP, AUTHENTICATED_GROUP = "system:nodes", "system:authenticated"
NODE_USER_PREFIX = "system:node:"
# A kubelet sends a new request after 15 minutes, or after an hour in older releases.
MAX_REQUEST_AGE = timedelta(hours=1)
# The tolerated clock skew within a cluster.
MAX_CLOCK_SKEW = timedelta(minutes=5)
# The value that the script reports if there are too many shared addresses to list.
TOO_MANY_SHARED = "*"
_KEY_ENCIPHERMENT = "key encipherment"
_USAGES: dict[CertificateUse, frozenset[str]] = {
    "client": frozenset({"digital signature", "client auth"}),
    "serving": frozenset({"digital signature", "server auth"}),
}
_SIGNERS: dict[str, CertificateUse] = {CLIENT_SIGNER: "client", SERVING_SIGNER: "serving"}
_NODE_NAME = re.compile(r"[a-z0-9]([a-z0-9-]*[a-z0-9])?(\.[a-z0-9]([a-z0-9-]*[a-z0-9])?)*")
_CSR_NAME = re.compile(r"[a-z0-9]([a-z0-9.-]{0,251}[a-z0-9])?")
_UID = re.compile(r"[0-9a-fA-F-]{1,64}")
# Names of the API server, of services and of localhost, which a kubelet's certificate must never include.
_RESERVED_NAME = re.compile(
    r"localhost|kubernetes|.*\.(svc|local|localhost|cluster)|.*\.svc\..*|localhost\..*|kubernetes\..*"
)


@dataclass(frozen=True)
class ClusterState:
    """The cluster state that requests are checked against.

    `expected_nodes` are the nodes that the user specified; they may not exist yet. `machines` is None if the cluster
    has no Machines. `shared_addresses` are addresses that several nodes claim.
    """

    now: datetime
    nodes: tuple[CsrNode, ...] = ()
    machines: tuple[CsrMachine, ...] | None = None
    shared_addresses: frozenset[str] = frozenset()
    expected_nodes: frozenset[str] = frozenset()

    def node(self, name: str) -> CsrNode | None:
        return next((each for each in self.nodes if each.name == name), None)

    def addresses_of_machine(self, node: str) -> frozenset[str]:
        """Return the addresses of the node's Machine, if it has one."""
        matching = (each for each in self.machines or () if each.node == node)
        return frozenset(address for each in matching for address in each.addresses)

    def is_awaited(self, node: str) -> bool:
        """Return whether a Machine that has no node yet lists this node's name among its addresses."""
        return any(not each.node and node in each.addresses for each in self.machines or ())


class _Rejected(Exception):  # noqa: N818 - a verdict, not an error
    def __init__(self, code: str, reason: str) -> None:
        super().__init__(code)
        self.code, self.reason = code, reason


def judge(requests: Iterable[SigningRequest], state: ClusterState) -> tuple[Verdict, ...]:
    """Return a verdict for each request, in order.

    Of several valid requests for one certificate, only the newest is approved: the kubelet has abandoned the others.
    """
    requests = tuple(requests)
    verdicts = [_verdict(request, state) for request in requests]
    newest: dict[tuple[CertificateUse | None, str], SigningRequest] = {}
    for request, verdict in zip(requests, verdicts, strict=True):
        key = (verdict.use, verdict.node)
        if verdict.action == "approve" and (
            key not in newest or _creation_order(request) > _creation_order(newest[key])
        ):
            newest[key] = request
    return tuple(
        _superseded(verdict)
        if verdict.action == "approve" and newest[verdict.use, verdict.node] is not request
        else verdict
        for request, verdict in zip(requests, verdicts, strict=True)
    )


def refuse_oversized(name: str) -> Verdict:
    return Verdict(
        name=name, action="refuse", code="request_too_large", why="it is far larger than a kubelet's request"
    )


def _creation_order(request: SigningRequest) -> tuple[datetime, str]:
    return request.created_at, request.name


def _superseded(verdict: Verdict) -> Verdict:
    why = f"superseded by a newer request from {verdict.node}"
    return verdict.model_copy(update={"action": "refuse", "code": "superseded", "why": why})


def _verdict(request: SigningRequest, state: ClusterState) -> Verdict:
    use = use_of(request)
    action: Action = "approve"
    try:
        code, reason = _check(request, use, state)
    except _Rejected as rejection:
        action, code, reason = (
            ("ignore" if rejection.code in ("decided", "not_a_kubelets") else "refuse"),
            rejection.code,
            rejection.reason,
        )
    return Verdict(
        name=request.name,
        uid=request.uid,
        use=use,
        node=node_of(request),
        requestor=request.username,
        action=action,
        code=code,
        why=sanitize(reason, 300),
    )


def use_of(request: SigningRequest) -> CertificateUse | None:
    """Classify a request by its signer or, if the API is too old to have signers, by its usages."""
    if request.signer:
        return _SIGNERS.get(request.signer)
    requested = frozenset(request.usages) - {_KEY_ENCIPHERMENT}
    return next((use for use, usages in _USAGES.items() if requested == usages), None)


def node_of(request: SigningRequest) -> str:
    """Return the node named in the subject, or "" if that is not a valid node name."""
    names = [value for kind, value in request.asked.subject if kind == "CN"]
    name = names[0].removeprefix(NODE_USER_PREFIX) if len(names) == 1 and names[0].startswith(NODE_USER_PREFIX) else ""
    return name if len(name) < 254 and _NODE_NAME.fullmatch(name) else ""


def _check(request: SigningRequest, use: CertificateUse | None, state: ClusterState) -> tuple[str, str]:
    """Return the code and reason for approving the request, or raise _Rejected."""
    if request.decided:
        raise _Rejected("decided", f"it is already {', '.join(request.decided)}")
    if use is None:
        raise _Rejected("not_a_kubelets", f"its signer {request.signer or '(none)'} is not a kubelet signer")
    if not _CSR_NAME.fullmatch(request.name) or not _UID.fullmatch(request.uid):
        raise _Rejected("name_odd", "its name or uid is not one that a kubelet would use")
    _check_age(request, state.now)
    _check_content(request, use)
    if use == "client":
        return _check_client(request, node_of(request), state)
    return _check_serving(request, node_of(request), state)


def _check_age(request: SigningRequest, now: datetime) -> None:
    if now - request.created_at > MAX_REQUEST_AGE:
        raise _Rejected(
            "too_old", f"it was created at {request.created_at:%Y-%m-%d %H:%M}Z, and no kubelet waits that long"
        )
    if request.created_at - now > MAX_CLOCK_SKEW:
        raise _Rejected(
            "from_the_future", f"it was created at {request.created_at:%Y-%m-%d %H:%M}Z, which is in the future"
        )


def _check_content(request: SigningRequest, use: CertificateUse) -> None:
    if request.asked.flaw:
        raise _Rejected("request_odd", request.asked.flaw)
    usages = frozenset(request.usages)
    if len(usages) != len(request.usages) or usages - {_KEY_ENCIPHERMENT} != _USAGES[use]:
        raise _Rejected("usages_differ", f"it has unexpected usages: {', '.join(request.usages) or '(none)'}")
    if (
        sorted(kind for kind, _ in request.asked.subject) != ["CN", "O"]
        or ("O", NODES_GROUP) not in request.asked.subject
    ):
        subject = ", ".join(f"{kind}={value}" for kind, value in request.asked.subject)
        raise _Rejected(
            "subject_differs", f"its subject is {subject or '(empty)'}; expected O={NODES_GROUP} and one CN"
        )
    if not node_of(request):
        raise _Rejected("subject_differs", "its CN is not a node name")


def _check_client(request: SigningRequest, name: str, state: ClusterState) -> tuple[str, str]:
    if request.asked.dns or request.asked.ips:
        raise _Rejected("names_unwanted", "a kubelet's client certificate must not have DNS names or addresses")
    node = state.node(name)
    if request.username == NODE_USER_PREFIX + name:
        _check_groups(request)
        if node is None:
            raise _Rejected("node_unknown", f"there is no node {name}")
        return "renewal", f"{name} is renewing its own certificate"
    if request.username != BOOTSTRAPPER:
        raise _Rejected("requestor_differs", "the requester is neither that node nor the node bootstrapper")
    if frozenset(request.groups) != BOOTSTRAPPER_GROUPS:
        raise _Rejected("groups_differ", f"unexpected groups for the node bootstrapper: {', '.join(request.groups)}")
    if name in state.expected_nodes and (node is None or node.ready != "True"):
        return "named", f"{name} was specified with --node"
    if node is None:
        if state.is_awaited(name):
            return "awaited", f"a Machine is waiting for a node named {name}"
        raise _Rejected(
            "node_unknown", f"there is no node {name}, no Machine is waiting for it, and --node does not specify it"
        )
    if node.ready == "True":
        raise _Rejected("node_ready", f"{name} is Ready: its kubelet already has a certificate, and renews it itself")
    return "returns", f"{name} is known and not Ready"


def _check_serving(request: SigningRequest, name: str, state: ClusterState) -> tuple[str, str]:
    if request.username != NODE_USER_PREFIX + name:
        raise _Rejected("requestor_differs", "the requester is not that node")
    _check_groups(request)
    node = state.node(name)
    if node is None:
        raise _Rejected("node_unknown", f"there is no node {name}, so its addresses cannot be checked")
    requested = (*request.asked.dns, *request.asked.ips)
    if not requested:
        raise _Rejected("names_missing", "it has no DNS name or address")
    node_addresses = {name, *map(_canonical, node.addresses)}
    foreign = [each for each in requested if _canonical(each) not in node_addresses]
    if foreign:
        raise _Rejected("names_differ", f"{', '.join(foreign[:5])}: not a name or address of {name}")
    reserved = [each for each in requested if _is_reserved(each)]
    if reserved:
        raise _Rejected("names_differ", f"{', '.join(reserved[:5])}: does not identify a single host")
    if TOO_MANY_SHARED in state.shared_addresses:
        raise _Rejected("address_shared", "too many addresses are shared between nodes to check this request")
    shared = {_canonical(each) for each in state.shared_addresses}
    if claimed := [each for each in requested if _canonical(each) in shared]:
        raise _Rejected("address_shared", f"another node also claims {', '.join(claimed[:5])}")
    machine_addresses = {_canonical(each) for each in state.addresses_of_machine(name)}
    if machine_addresses and (
        foreign := [each for each in requested if _canonical(each) not in machine_addresses | {name}]
    ):
        raise _Rejected("machine_differs", f"the Machine of {name} does not have {', '.join(foreign[:5])}")
    return "own_addresses", f"all names and addresses belong to {name}"


def _check_groups(request: SigningRequest) -> None:
    if frozenset(request.groups) != {NODES_GROUP, AUTHENTICATED_GROUP}:
        raise _Rejected("groups_differ", f"unexpected groups for a node: {', '.join(request.groups) or '(none)'}")


def _canonical(address: str) -> str:
    """Return the canonical form of an IP address. Names are unchanged."""
    try:
        return str(ipaddress.ip_address(address))
    except ValueError:
        return address


def _is_reserved(name: str) -> bool:
    """Return whether a name or address must be refused even if the node lists it: it identifies no single host."""
    try:
        address = ipaddress.ip_address(name)
    except ValueError:
        return not _NODE_NAME.fullmatch(name) or bool(_RESERVED_NAME.fullmatch(name))
    # Kubelets never use the IPv4-mapped form, but certificate verifiers treat it as the IPv4 address.
    if isinstance(address, ipaddress.IPv6Address) and address.ipv4_mapped:
        return True
    return address.is_loopback or address.is_unspecified or address.is_multicast or address.is_link_local


# How long the script waits for new requests, and the hard limit on rounds.
PAUSE_S = 30
MAX_ROUNDS = 400
# The number of refusals that are reported individually.
MAX_REPORTED = 10


def verdicts_of(page: CsrPage, expected_nodes: frozenset[str]) -> tuple[Verdict, ...]:
    """Return a verdict for each request of a page. Raises PermanentError `node_output_unreadable`."""
    state = ClusterState(
        now=datetime.fromtimestamp(page.now, UTC),
        nodes=page.nodes,
        machines=page.machines,
        shared_addresses=frozenset(page.shared),
        expected_nodes=expected_nodes,
    )
    return (*judge(read_requests(page.packed), state), *map(refuse_oversized, page.too_large))


def after_round(name: str, values: Mapping[str, str], report: BaseModel) -> Round:
    """Decide the next round. `name` is ignored, because there is only one kind of round."""
    del name
    return Round(*decide_page(values, CsrPage.model_validate(report)))


def decide_page(values: Mapping[str, str], page: CsrPage) -> tuple[dict[str, Any], dict[str, str] | None]:
    """Return this round's record and the next round's variables, which are None when the step is done.

    In `values`, `named` has the space-separated nodes that the user specified. `quiet_s` is the idle time after
    which the step ends even if a node is not ready, and `most_s` limits the total time.
    """
    verdicts = verdicts_of(page, frozenset(values.get("named", "").split()))
    approvable = [each for each in verdicts if each.action == "approve"]
    started_at = int(values.get("began", page.now))
    round_number = int(values.get("count", "1"))
    # When the last approvable request was seen.
    quiet_since = page.now if approvable or page.approved else int(values.get("quiet_since", page.now))
    record = {
        "approved": list(page.approved),
        "gone": list(page.gone),
        "verdicts": [each.model_dump(mode="json") for each in verdicts if each.action != "ignore"],
        "left": page.left,
        "not_ready": list(page.not_ready),
        "not_ready_count": page.not_ready_count,
    }
    elapsed, limit = page.now - started_at, int(values["most_s"])
    idle_remaining_s = int(values["quiet_s"]) - (page.now - quiet_since)
    idle = idle_remaining_s <= 0 or (values.get("until_ready") == "1" and not page.not_ready_count)
    # An endless stream of requests must not block the run: any that are still pending are reported instead.
    done = not approvable and not page.next and (idle or elapsed >= limit)
    if done or elapsed >= 2 * limit or round_number >= MAX_ROUNDS:
        return record, None
    return record, {
        "approve": "\n".join(f"{each.name} {each.uid}" for each in approvable),
        "after": page.next,
        "pause_s": "0" if approvable or page.next else str(min(PAUSE_S, idle_remaining_s)),
        "began": str(started_at),
        "quiet_since": str(quiet_since),
        "count": str(round_number + 1),
    }


def describe_refusals(records: Iterable[StepRecord]) -> tuple[str, ...]:
    """Describe the requests whose final verdict was a refusal. `records` are in chronological order."""
    latest: dict[str, Verdict] = {}
    for record in records:
        for each in record.report.get("verdicts", ()):
            verdict = Verdict.model_validate(each)
            latest[verdict.name] = verdict
    # Superseded requests need no action.
    refused = [each for each in latest.values() if each.action == "refuse" and each.code != "superseded"]
    lines = [f"the certificate request {each.name} was not approved: {each.why}" for each in refused[:MAX_REPORTED]]
    if more := len(refused) - len(lines):
        lines.append(f"{more} more certificate requests were not approved; to list them: holdfast csr list")
    return tuple(lines)


def describe_unready_nodes(records: Sequence[StepRecord]) -> tuple[str, ...]:
    """Describe the nodes that were not Ready in the last round."""
    names = records[-1].report.get("not_ready", ()) if records else ()
    return (f"these nodes are not Ready: {join_first(names, MAX_REPORTED)}",) if names else ()
