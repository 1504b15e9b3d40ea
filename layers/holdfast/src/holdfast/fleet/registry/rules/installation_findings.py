"""Check an installation, using the facts collected from its AWS account.

`refuse` means that backups, restores or the command line do not work. `warn` means that they will stop working, or that
something needs attention.
"""

from collections.abc import Collection, Iterator, Sequence
from datetime import datetime

from holdfast.backup.rules.node_findings import sort_findings
from holdfast.common.text.name_lists import summarize
from holdfast.fleet.registry.rules.resource_findings import resource_findings
from holdfast.fleet.registry.rules.secret_keys import restore_token_findings, secret_key_findings
from holdfast.fleet.registry.rules.stack_findings import stack_findings
from holdfast.fleet.status.rules.schedule_findings import schedule_findings
from holdfast.models.cluster import ClusterSpec
from holdfast.models.installation import CLOCK_REFUSE_S, CLOCK_WARN_S, InstallationFacts
from holdfast.models.plan import Finding, info, warn


def installation_findings(
    facts: InstallationFacts,
    specs: Sequence[ClusterSpec] | None,
    unreadable: Collection[str] = (),
    *,
    release: str,
    now: datetime,
) -> tuple[Finding, ...]:
    """Return the findings in the order refuse, warn, info.

    `specs` are the registered clusters, or None if they could not be listed. `unreadable` are the ids of invalid specs,
    and `release` is the CLI's version.
    """
    findings = [*_clock(facts), *stack_findings(facts, release)]
    findings += resource_findings(facts, specs or (), now)
    findings += secret_key_findings(facts, specs or ())
    findings += restore_token_findings(facts, specs or ())
    findings += schedule_findings(facts, specs, unreadable, now=now)
    findings += _skipped_checks(facts)
    return sort_findings(findings)


def _clock(facts: InstallationFacts) -> Iterator[Finding]:
    offset = facts.clock_off_s
    if offset is not None and abs(offset) >= CLOCK_WARN_S:
        yield Finding(
            level="refuse" if abs(offset) >= CLOCK_REFUSE_S else "warn",
            code="clock_off",
            text=f"this machine's clock is {abs(offset):.0f} s {('ahead of' if offset > 0 else 'behind')} AWS",
            hint="Start its time service (NTP): AWS rejects requests at a skew of five minutes.",
        )


def _skipped_checks(facts: InstallationFacts) -> Iterator[Finding]:
    """Report the checks that could not run. An inaccessible stack has its own finding."""
    by_reason = {reason: [each for each in facts.unseen if each.why == reason] for reason in ("denied", "absent")}
    if denied := [each for each in by_reason["denied"] if each.what != "stack"]:
        yield info(
            "looks_denied",
            f"you do not have permission to check {summarize(each.what for each in denied)}",
            f"The stack's AuditorPolicy grants these permissions: {summarize({each.right for each in denied})}",
        )
    if absent := by_reason["absent"]:
        yield info(
            "looks_missing",
            f"cannot check {summarize(each.what for each in absent)}: this endpoint has no API for it",
            "This is expected on an embedded stack, but not on AWS.",
        )
    for each in facts.unseen:
        if each.why == "failed":
            yield warn("look_failed", each.message, "Try again, or check it manually.")
