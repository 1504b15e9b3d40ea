"""Check that the stack's functions can use a cluster's `region` and `role`. The caller's own access says nothing."""

from collections.abc import Iterable, Iterator

from holdfast.engine.remote_diagnosis import diagnose_in_stack
from holdfast.engine.services import Services
from holdfast.errors import HoldfastError
from holdfast.models.cluster import ClusterSpec
from holdfast.models.plan import Finding, info, refuse

_DENIED = "node_access_denied"


def role_findings(services: Services, specs: Iterable[ClusterSpec]) -> Iterator[Finding]:
    """Have the stack diagnose one cluster for each role and region."""
    samples = {each.transport.aws_route: each.id for each in specs if any(each.transport.aws_route)}
    for cluster in samples.values():
        try:
            diagnose_in_stack(services, cluster)
        except HoldfastError as error:
            if error.code == _DENIED:
                yield refuse(_DENIED, f"the stack cannot reach {cluster}: {error.message}", error.hint)
            else:
                yield info(error.code, f"the stack's access to {cluster} was not checked: {error.message}", error.hint)
