"""Check that the stack exists, that its last operation succeeded, and that its release matches the CLI's."""

import re
from collections.abc import Iterator

from holdfast.common.text.name_lists import summarize
from holdfast.models.installation import InstallationFacts, StackState
from holdfast.models.plan import Finding, info, refuse, warn
from holdfast.version import is_newer

# The outputs that every stack must have: the template's unconditional ones, except those added in later releases.
REQUIRED_OUTPUTS = frozenset(
    {
        *(
            "BreakGlassRoleArn",
            "EventBus",
            "FleetMachineArn",
            "FourEyes",
            "RestoreMachineArn",
            "ScheduleGroup",
            "ScheduleRoleArn",
        ),
        *("SecretsBucket", "SecretsKeyArn", "SnapshotsBucket", "StackName", "StartFunctionArn", "StateMachineArn"),
        *("Storage", "Table", "TopicArn"),
    }
)
# Statuses of a stack whose creation never completed.
_NEVER_CREATED = ("CREATE_FAILED", "REVIEW_IN_PROGRESS", "ROLLBACK_")
_MEMORY_LIMIT_ERROR = re.compile(r"'MemorySize'.*less than or equal to (\d+)", re.DOTALL)


def stack_findings(facts: InstallationFacts, release: str) -> Iterator[Finding]:
    if facts.stack is not None:
        yield from _status(facts.stack_name, facts.stack)
        yield from _outputs(facts.stack, release)
    elif facts.account:  # no account means that AWS was unreachable, which is reported elsewhere
        yield _no_stack(facts)


def _no_stack(facts: InstallationFacts) -> Finding:
    location = f"in the account {facts.account}, region {facts.region}"
    similar = f"Found {summarize(facts.alike)}: pass --stack." if facts.alike else ""
    if facts.was_checked("stack"):
        deleted = f": it was deleted at {facts.deleted_at:%Y-%m-%d %H:%M} UTC" if facts.deleted_at else ""
        if not deleted and not similar:
            return info(
                "stack_missing",
                f"Holdfast is not deployed {location} (stack {facts.stack_name})",
                "To deploy it: holdfast deploy. If it is elsewhere, pass --region, --profile or --stack.",
            )
        return refuse(
            "stack_missing",
            f"there is no stack {facts.stack_name} {location}{deleted}",
            similar or "To deploy it again: holdfast deploy. The old buckets and table were kept.",
        )
    return refuse(
        "stack_not_seen",
        f"you do not have permission to describe the stack {facts.stack_name} {location}",
        similar or "Attach the stack's AuditorPolicy to your role or user: every command needs this permission.",
    )


def _status(name: str, stack: StackState) -> Iterator[Finding]:
    status = stack.status
    if "ROLLBACK" in status or "FAILED" in status or status == "REVIEW_IN_PROGRESS":
        reasons = f": {'; '.join(stack.failures)}" if stack.failures else ""
        problem = "was never created" if status.startswith(_NEVER_CREATED) else "failed its last operation"
        yield Finding(
            level="warn" if status.startswith("UPDATE_ROLLBACK") and "FAILED" not in status else "refuse",
            code="stack_failed",
            text=f"the stack {name} {problem}: it is {status}{reasons}",
            hint=_recovery_hint(name, status),
        )
        if limit := _MEMORY_LIMIT_ERROR.search(reasons):
            yield refuse(
                "function_memory_limited",
                f"this account limits functions to {limit[1]} MB, as many new accounts do",
                f"Deploy with at most {limit[1]} MB per function, or ask AWS Support to raise the limit.",
            )
    elif status.endswith("_IN_PROGRESS") and "CLEANUP" not in status:
        yield info(
            "stack_changing",
            f"the stack {name} is being changed: it is {status}",
            "Check again when the operation has finished.",
        )


def _recovery_hint(name: str, status: str) -> str:
    if status.startswith(_NEVER_CREATED):
        return f"Fix the cause, and delete the stack: aws cloudformation delete-stack --stack-name {name}. Then deploy."
    if status == "UPDATE_ROLLBACK_FAILED":
        return f"Fix the cause, then: aws cloudformation continue-update-rollback --stack-name {name}"
    if status.startswith("DELETE"):
        return f"Fix the cause, then: aws cloudformation delete-stack --stack-name {name}"
    return "Fix the cause, then deploy again."


def _outputs(stack: StackState, release: str) -> Iterator[Finding]:
    if stack.status.startswith((*_NEVER_CREATED, "CREATE_IN_PROGRESS", "DELETE")):
        return
    deployed = stack.outputs.get("Release", "")
    if missing := REQUIRED_OUTPUTS - set(stack.outputs):
        yield refuse(
            "outputs_missing",
            f"the stack lacks the outputs {summarize(missing)}: it is from an older release, or not a Holdfast stack",
            f"Deploy this CLI's release ({release}), or choose another stack with --stack.",
        )
    elif deployed not in (release, release.partition("+")[0]):  # `sam deploy` does not record the build id
        yield warn(
            "release_differs",
            f"the stack is release {deployed or '(unknown)'}, but this CLI is {release}",
            f"Install CLI {deployed}."
            if is_newer(deployed, than=release)
            else f"Deploy {release}" + (f", or install CLI {deployed}." if deployed else "."),
        )
