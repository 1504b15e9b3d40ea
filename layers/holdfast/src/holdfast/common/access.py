"""Authorize callers against the access file.

A person with only `limited_roles` sees no other cluster in lists or on the fleet page, and needs the cluster's id
beside a shortened run id in chat. Copying objects between clusters needs `admin` for both. A limited `admin` cannot
view the access file.
"""

from collections.abc import Iterator, Sequence
from typing import Literal

from holdfast.common.text.name_lists import summarize
from holdfast.models.access import (
    AccessSpec,
    Action,
    BreakGlass,
    Caller,
    Channel,
    Decision,
    Group,
    LimitedRoles,
    Person,
    Role,
)

ACTIONS: dict[Role, frozenset[Action]] = {
    "viewer": frozenset({"view"}),
    "operator": frozenset({"view", "backup"}),
    "restorer": frozenset({"view", "backup", "restore"}),
    "approver": frozenset({"view", "approve"}),
    "admin": frozenset({"view", "backup", "restore", "approve", "administer"}),
}
_SLACK, _CHANNEL = "slack:", "channel"


def decide(access: AccessSpec | None, caller: Caller, action: Action, cluster: str = "", group: str = "") -> Decision:
    """Authorize an action on a cluster, which belongs to `group`. Without a cluster, limited roles do not count.

    Without an access file, IAM callers are always allowed and chat callers never are.
    """
    person = person_of(access, caller)
    if access is None:
        if caller.kind == "iam":
            reason = "no access file is stored, so anyone who can call the API has full access"
        else:
            reason = "no access file is stored, so chat identities have no access"
        return Decision(allowed=caller.kind == "iam", person=person, reason=reason)
    limits = limited_roles(access, caller)
    roles = {role for entry in _entries(access, caller) for role in entry.roles}
    roles.update(role for each in limits if cluster in each.clusters or group in each.groups for role in each.roles)
    granting = [role for role in ACTIONS if role in roles and action in ACTIONS[role]]
    if granting:
        return Decision(allowed=True, person=person, reason=f"{person} is {granting[0]}")
    if elsewhere := [each.scope for each in limits if any(action in ACTIONS[role] for role in each.roles)]:
        reason = f"{person} may {action} only {summarize(elsewhere)}, not {cluster[:60] or 'the whole fleet'}"
        return Decision(allowed=False, person=person, reason=reason)
    roles.update(role for each in limits for role in each.roles)
    if not roles:
        subject = "the channel (the file has no channel field)" if caller.kind == "channel" else format_caller(caller)
        return Decision(allowed=False, person=person, reason=f"the access file does not name {subject}")
    held_roles = " and ".join(role for role in ACTIONS if role in roles)
    required_roles = " or ".join(role for role, actions in ACTIONS.items() if action in actions)
    reason = f"{person} has only {held_roles} access; the action {action!r} needs {required_roles}"
    return Decision(allowed=False, person=person, reason=reason)


def limited_roles(access: AccessSpec | None, caller: Caller) -> list[LimitedRoles]:
    return [each for entry in _entries(access, caller) for each in entry.limited_roles] if access else []


def _entries(access: AccessSpec, caller: Caller) -> list[Person | Group | Channel]:
    if caller.kind == "channel":
        return [access.channel] if access.channel else []
    person = _person(access, caller)
    groups = [each for each in access.groups if caller.kind == "iam" and any(_matches(caller, arn) for arn in each.iam)]
    return [person, *groups] if person else [*groups]


def _person(access: AccessSpec | None, caller: Caller) -> Person | None:
    """Find the caller's entry under `people`. An entry for a role session takes precedence over one for the role."""
    people = access.people if access else ()
    if caller.kind != "iam":
        return next((each for each in people if caller.id in each.slack), None)
    matches = [(parse_caller(arn).name == "", each) for each in people for arn in each.iam if _matches(caller, arn)]
    return min(matches, key=lambda pair: pair[0])[1] if matches else None


def _matches(caller: Caller, arn: str) -> bool:
    entry = parse_caller(arn)
    return entry.id == caller.id and entry.name.lower() in ("", caller.name.lower())


def person_of(access: AccessSpec | None, caller: Caller) -> str:
    """Return the caller's name in the access file.

    Falls back to the lowercase IAM user or role session name, "root", the Slack id, or "channel" for Amazon Q.
    """
    person = _person(access, caller)
    if person:
        return person.name
    if caller.kind != "iam":
        return caller.id.lower()
    return (caller.name or caller.id.rpartition("/")[2].rpartition(":")[2]).strip().lower()


def lost_actions(before: AccessSpec | None, after: AccessSpec, caller: Caller) -> tuple[Action, ...]:
    """Return the actions that the caller loses when `after` replaces `before`."""
    return tuple(
        action
        for action in sorted(ACTIONS["admin"])
        if decide(before, caller, action).allowed and not decide(after, caller, action).allowed
    )


def is_listed_person(access: AccessSpec | None, caller: Caller) -> bool:
    """Return whether the identity is listed under `people`.

    Entries under `groups` do not count, because they identify a role rather than the person who assumes it.
    """
    return _person(access, caller) is not None


def parse_caller(text: str) -> Caller:
    """Parse an identity from a plan, approval or access file: an ARN, "slack:TEAM/USER" or "channel"."""
    if text == _CHANNEL:
        return Caller(kind="channel", id=_CHANNEL)
    if text.startswith(_SLACK):
        return Caller(kind="slack", id=text.removeprefix(_SLACK))
    head, _, resource = text.strip().partition(":assumed-role/")
    role, _, session = resource.partition("/")
    if not resource:
        return Caller(kind="iam", id=text.strip())
    return Caller(kind="iam", id=f"{head.replace(':sts:', ':iam:')}:role/{role}", name=session)


def format_caller(caller: Caller) -> str:
    """Format a caller for plans and approvals. For IAM, this is the ARN that STS reports."""
    if caller.kind == "slack":
        return f"{_SLACK}{caller.id}"
    if caller.kind == "channel":
        return _CHANNEL
    if not caller.name:
        return caller.id
    head, _, role = caller.id.partition(":role/")
    return f"{head.replace(':iam:', ':sts:')}:assumed-role/{role.rpartition('/')[2]}/{caller.name}"


def interface_of(name: str) -> Literal["api", "slack"]:
    """Return the interface that a caller used. `name` is the caller as formatted by `format_caller`."""
    return "slack" if name.startswith(_SLACK) else "api"


def break_glass_rule(access: AccessSpec | None, person: str) -> BreakGlass | None:
    """Return the break-glass rule if it lets this person approve their own requests, else None."""
    rule = access.break_glass if access else None
    return rule if rule and person in rule.people else None


type Path = tuple[int | str, ...]


def validation_errors(access: AccessSpec) -> Iterator[tuple[Path, str]]:
    """Yield the location and message of each semantic error in a well-formed file."""
    names: dict[str, Path] = {}
    owners: dict[str, str] = {}
    sections: dict[str, Sequence[Person | Group]] = {"people": access.people, "groups": access.groups}
    for section, entries in sections.items():
        for number, entry in enumerate(entries):
            if entry.name in names:
                yield (section, number, "name"), f"{entry.name} is listed twice"
            names[entry.name] = (section, number)
            yield from _role_errors((section, number), entry)
    if access.channel:
        yield from _role_errors(("channel",), access.channel)
    for number, person in enumerate(access.people):
        if not person.iam and not person.slack:
            yield ("people", number), f"{person.name} has no identity: set iam or slack"
        for field, identities in (("iam", person.iam), ("slack", person.slack)):
            for index, identity in enumerate(identities):
                if owners.setdefault(identity, person.name) != person.name:
                    yield ("people", number, field, index), f"{identity} already belongs to {owners[identity]}"
    people = {each.name: each for each in access.people}
    for index, name in enumerate(access.break_glass.people if access.break_glass else ()):
        if name not in people:
            yield ("break_glass", "people", index), f"there is no person {name} in this file"
        elif not any("approve" in ACTIONS[role] for role in _all_roles(people[name])):
            yield ("break_glass", "people", index), f"{name} cannot approve: add approver to their roles"


def _all_roles(person: Person) -> list[Role]:
    return [*person.roles, *(role for each in person.limited_roles for role in each.roles)]


def _role_errors(path: Path, entry: Person | Group | Channel) -> Iterator[tuple[Path, str]]:
    if not entry.roles and not entry.limited_roles:
        yield (*path, "roles"), "there is no role: set roles or limited_roles"
    for number, limited in enumerate(entry.limited_roles):
        if not limited.scope:
            yield (*path, "limited_roles", number), "these roles apply to no cluster: set clusters or groups"
        if isinstance(entry, Channel) and not {"viewer", "operator"}.issuperset(limited.roles):
            yield (*path, "limited_roles", number, "roles"), "a channel can only be viewer or operator"
