"""`holdfast doctor`: inspect the installation with the caller's own permissions.

The doctor checks the stack and its release, this machine's clock, Lambda's quotas, the table, schedules, KMS keys,
buckets, routes from a VPC, subscriptions, alarms and dead-letter queues. It warns once captures hold half of Lambda's
concurrency, or if too many backups start together.

A release, such as `0.4.0+3f9c2a1b7d4e`, is the version and a digest of the package's source. After `sam deploy`, only
the versions are compared.

The quota check assumes that backups start evenly across their flexible window: 60 schedules with `flexible_minutes: 30`
count as two starts a minute.
"""

from collections.abc import Callable, Collection, Iterable, Mapping
from datetime import datetime

from holdfast.adapters.aws_account.base import InstallationProbe
from holdfast.adapters.state.base import ClusterRegistry
from holdfast.errors import HoldfastError
from holdfast.fleet.registry.rules.installation_findings import installation_findings
from holdfast.models.base import Model
from holdfast.models.cluster import ClusterSpec
from holdfast.models.installation import InstallationFacts, SkippedCheck
from holdfast.models.plan import Finding, refuse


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
    find_lost: Callable[[Collection[str]], Mapping[str, HoldfastError]] = lambda _: {},
    with_machines: Callable[[ClusterSpec], ClusterSpec] = lambda spec: spec,
    check_roles: Callable[[Collection[ClusterSpec]], Iterable[Finding]] = lambda _: (),
) -> DoctorReport:
    """Inspect an installation without changing it. Raises the same errors as the probe.

    `clusters` is None if the stack has no table. `release` is the version of the command line. `find_lost` takes
    the registered ids, and returns an error for each cluster that the table has lost. `with_machines` adds the
    machines to a spec that has tags. `check_roles` tries the clusters' routes to other accounts.
    """
    facts = probe.inspect(stack)
    specs, broken, facts = _read_registry(clusters, facts)
    lost: Mapping[str, HoldfastError] = {}
    if specs is not None:
        specs = tuple(map(with_machines, specs))
        try:
            lost = find_lost({*(spec.id for spec in specs), *broken})
        except HoldfastError as error:
            facts = _skipped(facts, "lost clusters", "s3:ListBucket", error)
    # The schedules of a lost cluster are not left over: `holdfast recover` takes them over again.
    findings = installation_findings(facts, specs, (*broken, *lost), release=release, now=clock())
    unreadable = tuple(refuse(error.code, error.message, error.hint) for error in (*broken.values(), *lost.values()))
    return DoctorReport(
        stack=stack,
        account=facts.account,
        region=facts.region,
        status=facts.stack.status if facts.stack else "",
        release=facts.stack.outputs.get("Release", "") if facts.stack else "",
        clusters=None if specs is None else len(specs) + len(broken),
        findings=(*unreadable, *check_roles(specs or ()), *findings),
    )


def _read_registry(
    clusters: ClusterRegistry | None, facts: InstallationFacts
) -> tuple[tuple[ClusterSpec, ...] | None, dict[str, HoldfastError], InstallationFacts]:
    """Return the specs, the errors of unreadable specs, and `facts`.

    If the clusters cannot be listed, the returned facts include that as a skipped check. A missing table is an error.
    """
    if clusters is None:
        return None, {}, facts
    try:
        specs, broken = clusters.readable()
    except HoldfastError as error:
        if error.code == "state_table_missing":
            return None, {"": error}, facts
        return None, {}, _skipped(facts, "registered clusters", "dynamodb:Query", error)
    return specs, dict(broken), facts


def _skipped(facts: InstallationFacts, what: str, permission: str, error: HoldfastError) -> InstallationFacts:
    cause = "denied" if error.code.endswith("_access_denied") else "failed"
    skipped = SkippedCheck.model_validate({"what": what, "right": permission, "why": cause, "message": error.message})
    return facts.model_copy(update={"unseen": (*facts.unseen, skipped)})
