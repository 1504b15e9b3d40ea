"""Authorization models: the access file that `holdfast access apply` stores, and the caller of a request.

They apply to the HTTP API and to chat identities. IAM governs what people do with their own AWS credentials, in the
console or the CLI.
"""

import re
from typing import Annotated, Any, Literal

from pydantic import AfterValidator, Field, StringConstraints

from holdfast.models.base import ClusterId, Model
from holdfast.models.text import SafeText

Action = Literal["view", "backup", "restore", "approve", "administer"]
Role = Literal["viewer", "operator", "restorer", "approver", "admin"]

_ROLE = re.compile(r"arn:([a-z-]+):(?:iam::(\d{12}):role/(?:.+/)?|sts::(\d{12}):assumed-role/)([\w+=,.@-]+)")
_SESSION = re.compile(r"arn:[a-z-]+:sts::\d{12}:assumed-role/[\w+=,.@-]+/[\w+=,.@-]+")
_USER_OR_ROOT = re.compile(r"arn:[a-z-]+:(iam::\d{12}:(user/[\w+=,.@/-]+|root)|sts::\d{12}:federated-user/[\w+=,.@-]+)")


class Caller(Model):
    """The identity behind a request.

    For `iam`, `id` is the user or role ARN and `name` the role session name. For `slack`, `id` is TEAM/USER and `name`
    the display name. The kind `channel` stands for anyone in the Amazon Q chat channel.
    """

    kind: Literal["iam", "slack", "channel"]
    id: str
    name: str = ""


def _principal(arn: str) -> str:
    """Normalize an ARN. A role's path is dropped: STS omits it, and the name alone is unique in the account."""
    if _SESSION.fullmatch(arn) or _USER_OR_ROOT.fullmatch(arn):
        return arn
    role = _ROLE.fullmatch(arn)
    if role is None:
        raise ValueError(
            "must be the ARN of an IAM user, role or role session (arn:aws:iam::ACCOUNT:role/NAME, "
            "arn:aws:sts::ACCOUNT:assumed-role/NAME/SESSION); aws sts get-caller-identity prints yours"
        )
    return f"arn:{role[1]}:iam::{role[2] or role[3]}:role/{role[4]}"


Principal = Annotated[str, AfterValidator(_principal)]
SlackUser = Annotated[str, StringConstraints(pattern=r"^[TE][A-Z0-9]{2,20}/[UW][A-Z0-9]{2,20}$")]
PersonName = Annotated[str, StringConstraints(pattern=r"^[a-z0-9](?:[a-z0-9._@-]{0,62}[a-z0-9])?$")]
Roles = Annotated[tuple[Role, ...], Field(min_length=1, max_length=5)]


class LimitedRoles(Model):
    """Roles that apply only to these clusters, and to the clusters whose file names one of these groups."""

    roles: Roles
    clusters: Annotated[tuple[ClusterId, ...], Field(max_length=500)] = ()
    groups: Annotated[tuple[ClusterId, ...], Field(max_length=100)] = ()

    @property
    def scope(self) -> str:
        return ", ".join((*self.clusters, *(f"the group {name}" for name in self.groups)))


def _limited_roles() -> Any:
    return Field(default=(), max_length=20, exclude_if=lambda value: not value)


class Person(Model):
    """A person or program. The four-eyes rule treats all identities in `iam` and `slack` as one person."""

    name: PersonName
    roles: Annotated[tuple[Role, ...], Field(max_length=5)] = ()
    iam: Annotated[tuple[Principal, ...], Field(max_length=20)] = ()
    slack: Annotated[tuple[SlackUser, ...], Field(max_length=20)] = ()
    limited_roles: tuple[LimitedRoles, ...] = _limited_roles()


class Group(Model):
    """Everyone who assumes one of these IAM roles. The session name identifies the person."""

    name: PersonName
    roles: Annotated[tuple[Role, ...], Field(max_length=5)] = ()
    iam: Annotated[tuple[Principal, ...], Field(min_length=1, max_length=20)]
    limited_roles: tuple[LimitedRoles, ...] = _limited_roles()


class Channel(Model):
    """Everyone in the Amazon Q channel. Holdfast cannot tell them apart, so they cannot have restore roles."""

    roles: Annotated[tuple[Literal["viewer", "operator"], ...], Field(max_length=2)] = ()
    limited_roles: tuple[LimitedRoles, ...] = _limited_roles()


class BreakGlass(Model):
    """People who may approve their own restore despite the four-eyes rule.

    They must give a reason, everyone is notified, and a waiting period gives others time to abort the restore.
    """

    people: Annotated[tuple[PersonName, ...], Field(min_length=1, max_length=20)]
    wait_minutes: int = Field(default=10, ge=5, le=120)


class AccessSpec(Model):
    people: Annotated[tuple[Person, ...], Field(max_length=300)] = ()
    groups: Annotated[tuple[Group, ...], Field(max_length=100)] = ()
    channel: Channel | None = None
    break_glass: BreakGlass | None = None


class Decision(Model):
    """An authorization decision. `person` is the name that the four-eyes check compares."""

    allowed: bool
    person: str
    reason: SafeText
