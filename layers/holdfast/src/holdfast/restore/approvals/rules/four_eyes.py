"""Check that a restore is not approved by the person who requested it.

The requester comes from the run's input. The CLI writes the caller's ARN there, and CloudShell a proof of it. But a
user can also enter any name, and Step Functions does not report who started an execution. The IAM policies therefore
separate requesting from approving: with four-eyes approval enabled, operators cannot approve and approvers cannot start
runs (template.yaml).
"""

from holdfast.common.access import is_listed_person, parse_caller, person_of
from holdfast.errors import RefusedError
from holdfast.models.access import AccessSpec, Caller


def refuse_own_request(requested_by: str, approved_by: str, access: AccessSpec | None = None) -> None:
    """Raise RefusedError `approval_own_request` if requester and approver are the same person.

    Raises `approval_requester_unknown` or `approval_approver_unknown` if that cannot be determined. This happens if the
    run has no requester. It also happens if one identity is from AWS and the other is from a chat, unless the access
    file lists both.
    """
    if not requested_by:
        raise RefusedError(
            "approval_requester_unknown",
            "the requester is not recorded, so four-eyes approval cannot be checked",
            hint=(
                "Abort the run with holdfast restore abort. Start a new one with holdfast restore run or holdfast "
                "member replace, which record the requester, or from CloudShell: docs/how-to/console.md"
            ),
        )
    requester, approver = parse_caller(requested_by), parse_caller(approved_by)
    if _is_same_person(access, requester, approver):
        raise RefusedError(
            "approval_own_request",
            f"{approved_by} requested this run (as {requested_by}), so a second person must approve it",
            hint="Ask another person to review and approve the plan.",
        )
    if requester.kind == approver.kind:
        return
    for code, caller, name, other_channel in (
        ("approval_requester_unknown", requester, requested_by, "on the command line: holdfast restore approve"),
        ("approval_approver_unknown", approver, approved_by, "in the chat"),
    ):
        if not is_listed_person(access, caller):
            raise RefusedError(
                code,
                f"requester {requested_by} and approver {approved_by} may be the same person: the access file has no "
                f"person with the identity {name}",
                hint=(
                    f"Add {name} to a person in the access file, then run: holdfast access apply -f FILE. Or have "
                    f"another person approve the run {other_channel}."
                ),
            )


def person_name(name: str, access: AccessSpec | None = None) -> str:
    """Return the person behind an identity in a plan or approval.

    This is their name in the access file, or else the IAM user name, the role session name or "root". A session name
    identifies a person if IAM Identity Center sets it or the trust policy enforces it (`sts:RoleSessionName`). A person
    who requests a restore with one role and approves it with another is then still recognized.
    """
    return person_of(access, parse_caller(name))


def _is_same_person(access: AccessSpec | None, requester: Caller, approver: Caller) -> bool:
    """Treat identical session names as one person, unless the access file lists both identities."""
    if person_of(access, requester) == person_of(access, approver):
        return True
    if is_listed_person(access, requester) and is_listed_person(access, approver):
        return False
    return requester.kind == approver.kind and person_of(None, requester) == person_of(None, approver)
