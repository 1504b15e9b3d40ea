"""Steps that list and approve kubelet certificate signing requests. csr.py checks each request.

Requests are approved in two waves, as in the vendor's post-restore procedure. Client certificates come first, because a
kubelet needs one to request a serving certificate. Signers and requesters are defined in models/csr.py and csr.py.

The steps are part of every restore. They can also run alone, to renew expired certificates without a restore
(docs/distributions/openshift.md, "Certificates").
"""

from collections.abc import Iterable, Iterator
from datetime import datetime

from holdfast.common import node_scripts as node
from holdfast.common.timeouts import TIMEOUT_MARGIN_S
from holdfast.distributions.openshift.csr import verdicts_of
from holdfast.distributions.openshift.hosts import hosts
from holdfast.models.cluster import ClusterSpec
from holdfast.models.command import Command
from holdfast.models.csr import CLIENT_SIGNER, SERVING_SIGNER, CsrPage, Verdict
from holdfast.models.node import NodeSurvey
from holdfast.models.plan import Finding, info, refuse
from holdfast.models.restore import ChangePhase, ChangeRequest, NodeCommand, RestorePlan, RestoreStep
from holdfast.restore.inspection.rules.observed_cluster import ObservedCluster
from holdfast.restore.plan.rules.checks import restore_node_checks as node_checks
from holdfast.restore.plan.rules.checks.restore_findings import override_and_sort
from holdfast.restore.plan.rules.planner import refusal_error

# API_TIMEOUT_S is how long a round waits for the API. A wave ends after QUIET_S without new requests, or after
# QUIET_UNREADY_S if it is waiting for nodes. WAVE_TIMEOUT_S is the time limit for a whole wave.
API_TIMEOUT_S = 300
QUIET_S = 60
QUIET_UNREADY_S = 300
WAVE_TIMEOUT_S = 1200
_MANUAL_APPROVAL = """ask_oc get csr
echo "export KUBECONFIG=$oc_config"
echo "Inspect each Pending request for $signers: oc describe csr NAME"
echo "Check that it is recent, comes from that node, and has only names and addresses that you know."
echo "Then: oc adm certificate approve NAME"
echo "Do not approve requests that you do not recognize. Repeat until no more arrive."
"""


def csr_steps(
    host: str,
    *,
    phase: ChangePhase = "Finished",
    expected_nodes: Iterable[str] = (),
    wait: bool = True,
    prefix: str = "",
) -> tuple[RestoreStep, ...]:
    """Return both waves, which use the API server on `host`.

    `expected_nodes` are the nodes that the user expects; they may not exist yet. The first wave ends when every node is
    Ready, or when no request has arrived for one minute (five minutes if `wait` or `expected_nodes` is set). `prefix`
    keeps step names unique if a plan has the waves twice.
    """
    awaited = " ".join(expected_nodes)
    common = {"awaited": awaited, "named": awaited, "limit_s": str(API_TIMEOUT_S), "most_s": str(WAVE_TIMEOUT_S)}
    quiet_s = QUIET_UNREADY_S if wait or awaited else QUIET_S
    return (
        _wave(
            host,
            f"{prefix}csrs-client",
            "client certificates",
            phase,
            common | {"signers": CLIENT_SIGNER, "quiet_s": str(quiet_s), "until_ready": "1"},
        ),
        _wave(
            host,
            f"{prefix}csrs-serving",
            "serving certificates",
            phase,
            common | {"signers": SERVING_SIGNER, "quiet_s": str(QUIET_S), "until_ready": "0"},
        ),
    )


def _wave(host: str, name: str, certificates: str, phase: ChangePhase, values: dict[str, str]) -> RestoreStep:
    return RestoreStep(
        name=name,
        phase=phase,
        title=f"Approve the kubelet requests for {certificates} that pass the checks",
        script="openshift/csr_round",
        commands=(NodeCommand(node=host, values=values),),
        timeout_s=4 * API_TIMEOUT_S + TIMEOUT_MARGIN_S,
        done_when="no valid request is pending, and no more arrive",
        rounds="csrs",
        by_hand=_MANUAL_APPROVAL,
    )


def csr_findings(observed: ObservedCluster, request: ChangeRequest) -> tuple[Finding, ...]:
    return override_and_sort(request.allow, _checks(observed, request))


def _checks(observed: ObservedCluster, request: ChangeRequest) -> Iterator[Finding]:
    yield from node_checks.check_root_access(observed)
    host = api_host(observed)
    if host is None:
        yield refuse(
            "openshift_api_silent",
            "no reachable control-plane host has a responding API server",
            "Check the API server on a host: crictl ps -a --name kube-apiserver. It needs an etcd quorum: holdfast "
            "member status ID",
        )
        return
    unknown = sorted(set(request.nodes) - _control_plane_nodes(host))
    if unknown:
        yield info(
            "nodes_named",
            f"a client certificate will be approved for {', '.join(unknown)} because you specified it, although it "
            "is not a known control-plane node",
        )


def _control_plane_nodes(survey: NodeSurvey) -> set[str]:
    """Return the control-plane node names. A survey lists no other nodes."""
    cluster = survey.openshift.cluster if survey.openshift else None
    return {each.name for each in cluster.nodes} if cluster else set()


def api_host(observed: ObservedCluster) -> NodeSurvey | None:
    """Return the host whose API server answered the most queries."""
    candidates = [
        (len(survey.openshift.cluster.unanswered), survey.node, survey)
        for survey in hosts(observed)
        if survey.openshift and survey.openshift.cluster
    ]
    return min(candidates, default=(0, "", None), key=lambda each: each[:2])[2]


def plan_csrs(
    spec: ClusterSpec,
    observed: ObservedCluster,
    request: ChangeRequest,
    *,
    run_id: str,
    findings: tuple[Finding, ...],
    now: datetime,
) -> RestorePlan:
    """Build the plan, without an emergency backup because etcd is untouched.

    Raises RefusedError `openshift_api_silent`.
    """
    host = api_host(observed)
    if host is None:
        raise refusal_error(next(each for each in findings if each.code == "openshift_api_silent"))
    return RestorePlan(
        job="approve-csrs",
        cluster_id=spec.id,
        run_id=run_id,
        made_at=now,
        driver=spec.driver,
        transport=spec.transport.kind,
        allowed=request.allow,
        findings=findings,
        steps=csr_steps(host.node, expected_nodes=request.nodes, wait=False),
    )


# Listing one page of requests takes several queries, each of which may wait for a hung API server.
_PAGE_API_TIMEOUT_S, _PAGE_TIMEOUT_S = 20, 180
_PAGE_VALUES = {"signers": f"{CLIENT_SIGNER} {SERVING_SIGNER}", "awaited": "", "limit_s": str(_PAGE_API_TIMEOUT_S)}


class KubeletRequests:
    def page(self, after: str) -> Command:
        return Command(
            node.restore_script("openshift/csr_round"), {**_PAGE_VALUES, "after": after}, timeout_s=_PAGE_TIMEOUT_S
        )

    def verdicts(self, page: CsrPage, expected_nodes: frozenset[str]) -> tuple[Verdict, ...]:
        return verdicts_of(page, expected_nodes)
