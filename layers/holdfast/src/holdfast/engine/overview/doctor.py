"""`holdfast doctor`: inspect the installation with the caller's own permissions."""

from collections.abc import Callable
from datetime import datetime

from holdfast.errors import HoldfastError
from holdfast.installation.base import InstallationProbe
from holdfast.models.base import Model
from holdfast.models.cluster import ClusterSpec
from holdfast.models.installation import InstallationFacts, SkippedCheck
from holdfast.models.plan import Finding, refuse
from holdfast.planning.installation.installation_findings import installation_findings
from holdfast.state.base import ClusterRegistry


class DoctorReport(Model):
    """The result of an inspection.

    `status` is the stack's CloudFormation status and `release` is its Holdfast version; both are "" if unknown.
    `clusters` is the number of registered clusters, or None if the registry is unreadable.
    """

    stack: str
    account: str
    region: str
    status: str
    release: str
    clusters: int | None
    findings: tuple[Finding, ...]

    @property
    def has_refusals(self) -> bool:
        return any(finding.level == "refuse" for finding in self.findings)


def inspect_installation(
    probe: InstallationProbe,
    clusters: ClusterRegistry | None,
    stack: str,
    *,
    release: str,
    clock: Callable[[], datetime],
) -> DoctorReport:
    """Inspect an installation without changing it. Raises the same errors as the probe.

    `clusters` is None if the stack has no table. `release` is the version of the command line.
    """
    facts = probe.look(stack)
    specs, broken, facts = _read_registry(clusters, facts)
    findings = installation_findings(facts, specs, tuple(broken), release=release, now=clock())
    unreadable = tuple(refuse(error.code, error.message, error.hint) for error in broken.values())
    return DoctorReport(
        stack=stack,
        account=facts.account,
        region=facts.region,
        status=facts.stack.status if facts.stack else "",
        release=facts.stack.outputs.get("Release", "") if facts.stack else "",
        clusters=None if specs is None else len(specs) + len(broken),
        findings=(*unreadable, *findings),
    )


def _read_registry(
    clusters: ClusterRegistry | None, facts: InstallationFacts
) -> tuple[tuple[ClusterSpec, ...] | None, dict[str, HoldfastError], InstallationFacts]:
    """Return the specs, the errors of unreadable specs, and `facts`.

    If the clusters cannot be listed, the returned facts include that as a skipped check.
    """
    if clusters is None:
        return None, {}, facts
    try:
        specs, broken = clusters.readable()
    except HoldfastError as error:
        cause = "denied" if error.code == "state_access_denied" else "failed"
        skipped = SkippedCheck.model_validate(
            {"what": "registered clusters", "right": "dynamodb:Query", "why": cause, "said": error.message}
        )
        return None, {}, facts.model_copy(update={"unseen": (*facts.unseen, skipped)})
    return specs, dict(broken), facts
