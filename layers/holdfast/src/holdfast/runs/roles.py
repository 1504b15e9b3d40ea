"""Check that the stack's functions can reach a cluster. The caller's own access proves nothing about theirs."""

from collections.abc import Iterable, Iterator

from holdfast.errors import HoldfastError
from holdfast.models.cluster import ClusterSpec
from holdfast.models.plan import Finding, info
from holdfast.runs.remote_diagnosis import diagnose_in_stack
from holdfast.runs.rules.stack_reach import error_finding, report_finding
from holdfast.runs.services import Services


def reach_finding(services: Services, spec: ClusterSpec) -> Finding:
    """Have the stack diagnose the cluster, and report which nodes it has reached."""
    if spec.objects_only:
        text = f"the stack's access to {spec.id} was not checked, because it has no nodes to diagnose"
        return info("objects_only", text, f"To test it: holdfast backup run {spec.id} --wait")
    try:
        return report_finding(spec, diagnose_in_stack(services, spec.id))
    except HoldfastError as error:
        return error_finding(spec, error)


def role_findings(services: Services, specs: Iterable[ClusterSpec]) -> Iterator[Finding]:
    """Have the stack diagnose one cluster for each `region` and `role`."""
    samples = {each.transport.aws_route: each for each in specs if any(each.transport.aws_route)}
    for spec in samples.values():
        try:
            diagnose_in_stack(services, spec.id)
        except HoldfastError as error:
            yield error_finding(spec, error)
