"""Check that the stack's functions can use a cluster's `region` and `role`. The caller's own access says nothing."""

from collections.abc import Iterable, Iterator

from holdfast.engine.remote_diagnosis import diagnose_in_stack
from holdfast.engine.services import Services
from holdfast.errors import HoldfastError
from holdfast.models.cluster import ClusterSpec
from holdfast.models.plan import Finding, info, refuse

_DENIED = "node_access_denied"
# Without a route, a function's calls to STS or Systems Manager time out, or else the function does.
_NO_ROUTE = ("ssm_unavailable", "function_timeout")
_ROUTE_HINT = "If the functions run in a VPC, give its subnets a route to STS and to Systems Manager in that region."


def role_findings(services: Services, specs: Iterable[ClusterSpec]) -> Iterator[Finding]:
    """Have the stack diagnose one cluster for each role and region."""
    samples = {each.transport.aws_route: each.id for each in specs if any(each.transport.aws_route)}
    for cluster in samples.values():
        try:
            diagnose_in_stack(services, cluster)
        except HoldfastError as error:
            if error.code == _DENIED:
                yield refuse(_DENIED, f"the stack cannot reach {cluster}: {error.message}", error.hint)
            elif error.code in _NO_ROUTE:
                yield refuse(error.code, f"the stack cannot reach {cluster}: {error.message}", _ROUTE_HINT)
            else:
                yield info(error.code, f"the stack's access to {cluster} was not checked: {error.message}", error.hint)
