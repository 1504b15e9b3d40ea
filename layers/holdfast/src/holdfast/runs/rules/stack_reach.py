"""Decide whether the stack's functions have a route to a cluster, and word the ways to give them one."""

from collections.abc import Iterable, Iterator
from ipaddress import ip_address

from holdfast.common.text.name_lists import join_all
from holdfast.errors import HoldfastError
from holdfast.models.addresses import host_of
from holdfast.models.cluster import ClusterSpec, EtcdTransport, SshTransport
from holdfast.models.members import MemberReport
from holdfast.models.plan import Finding, info, refuse, warn

# The errors of a connection that was never established, and those of several nodes that fail in different ways.
_NO_ROUTE_CODES = frozenset(
    {
        "etcd_no_endpoint_answers",
        "etcd_timeout",
        "etcd_unreachable",
        "kubernetes_unreachable",
        "no_node_answers",
        "node_unreachable",
        "ssh_jump_unreachable",
    }
)
# Without a route, a function's calls to STS or Systems Manager time out, or else the function does.
_NO_SERVICE_CODES = frozenset({"function_timeout", "ssm_unavailable"})
_DENIED_CODES = frozenset(
    {
        "node_access_denied",
        "secret_access_denied",
        "secret_not_found",
        "ssh_host_key_changed",
        "ssh_host_key_unknown",
        "ssh_key_rejected",
        "ssm_node_unknown",
        "ssm_tags_match_nothing",
    }
)
_NO_ROUTE = "stack_has_no_route"
_SERVICE_HINT = "If the functions run in a VPC, give its subnets a route to STS and to Systems Manager in that region."
_SUBNETS = "holdfast deploy --parameter SubnetIds=SUBNETS --parameter SecurityGroupIds=GROUPS"
# Public DNS has no such names.
_PRIVATE_DOMAINS = (".internal", ".local", ".localdomain", ".lan", ".home.arpa")


def ways_out(spec: ClusterSpec) -> str:
    """Return how to give the functions a route to the cluster, or "" if Systems Manager is its route."""
    if spec.transport.kind == "ssm":
        return ""
    if spec.objects_only or spec.transport.hosted_namespace:
        return f"Run the functions in subnets that reach it: {_SUBNETS}."
    return (
        f"Use Systems Manager, which needs no route: holdfast cluster init {spec.id} --update --ssm INSTANCE_ID. "
        f"Or run the functions in subnets that reach the nodes: {_SUBNETS}."
    )


def hint_with_ways_out(spec: ClusterSpec, code: str, hint: str) -> str:
    """Return the hint for a function's error. The error alone does not show whether the cluster or the route failed."""
    if code not in _NO_ROUTE_CODES or not ways_out(spec):
        return hint
    return f"{hint}\nIf the cluster is up, the stack's functions have no route to it. {ways_out(spec)}".strip()


def private_address_findings(specs: Iterable[ClusterSpec]) -> Iterator[Finding]:
    """For a stack without subnets, report the clusters that are reachable only from a private network."""
    for spec in specs:
        hosts = _first_hops(spec)
        if hosts and all(map(_is_private, hosts)):
            text = f"the functions run outside a VPC, so they cannot reach {spec.id} at {join_all(hosts)}"
            yield refuse(_NO_ROUTE, text, ways_out(spec))


def error_finding(spec: ClusterSpec, error: HoldfastError) -> Finding:
    """Judge the error with which the stack's diagnosis of a cluster has ended."""
    text = f"the stack cannot reach {spec.id}: {error.message}"
    if error.code in _DENIED_CODES:
        return refuse(error.code, text, error.hint)
    if error.code in _NO_ROUTE_CODES | _NO_SERVICE_CODES:
        if hint := ways_out(spec):
            return refuse(_NO_ROUTE, text, hint)
        return refuse(error.code, text, _SERVICE_HINT if error.code in _NO_SERVICE_CODES else error.hint)
    return info(error.code, f"the stack's access to {spec.id} was not checked: {error.message}", error.hint)


def report_finding(spec: ClusterSpec, report: MemberReport) -> Finding:
    """Judge the stack's diagnosis. Without commands on the nodes, it shows only which members have responded."""
    responses = {member.node or member.name: member.health != "no answer" for member in report.members}
    if report.verdict and spec.transport.can_restore:
        responses = {node.node: node.reachable.state == "ok" for node in report.verdict.nodes}
    reached = [name for name, has_responded in responses.items() if has_responded]
    silent = [name for name, has_responded in responses.items() if not has_responded]
    if not reached:
        return refuse(_NO_ROUTE, f"the stack cannot reach {spec.id}: no node has responded to it", ways_out(spec))
    text = f"the stack's functions reach {join_all(reached)}"
    if silent:
        hint = f"To see each node's error: holdfast member status {spec.id}"
        return warn("stack_reaches_some", f"{text}, but not {join_all(silent)}", hint)
    return info("stack_reaches_nodes", text)


def _first_hops(spec: ClusterSpec) -> list[str]:
    """Return the hosts to which a function opens connections, if the cluster file names them."""
    transport = spec.transport
    if isinstance(transport, SshTransport):
        return [transport.jump.host] if transport.jump else [node.host for node in transport.nodes]
    if isinstance(transport, EtcdTransport):
        return [host_of(endpoint) for endpoint in transport.endpoints]
    return []


def _is_private(host: str) -> bool:
    """A loopback address is not, because it is how the embedded stack reaches its nodes."""
    try:
        address = ip_address(host)
    except ValueError:
        name = host.lower().removesuffix(".")
        return name != "localhost" and ("." not in name or name.endswith(_PRIVATE_DOMAINS))
    return not (address.is_global or address.is_loopback)
