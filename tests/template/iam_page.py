"""Write docs/reference/iam.md from template.yaml: `make iam-page`. A test fails when the page is out of date."""

import re
from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping
from fnmatch import fnmatchcase
from typing import Any

from template.stack import (
    ROOT,
    Statement,
    bucket_statements,
    denials,
    resources,
    statements,
    text_of,
)

PAGE = ROOT / "docs/reference/iam.md"
OWN_ARN = re.compile(r"^arn:\$\{AWS::Partition\}:[a-z0-9-]+:\$\{AWS::Region\}:\$\{AWS::AccountId\}:")
BUCKET_OBJECTS = re.compile(r"\$\{(\w+Bucket)\.Arn\}/(.+)")

HEAD = """\
# IAM permissions

This page is generated from `template.yaml` by `make iam-page`. Names such as `SnapshotsBucket` refer to the template.
"""

PEOPLE = """\
## People

Attach these managed policies to users, groups or permission sets. Outputs such as `AuditorPolicyArn` name them.

| policy | for |
|---|---|
| `AuditorPolicy` | read-only access. To use the command line, holders of the other policies need this one too |
| `OperatorPolicy` | starting drills, starting and aborting runs, holding backups, accepting suspicious backups |
| `ImporterPolicy` | with `OperatorPolicy`: [importing files](../how-to/import.md) as signed backups |
| `RegistrarPolicy` | registering, changing and removing clusters, for example [from git](../how-to/git.md) |
| `ApproverPolicy` | approving restores |
| `ReviewerPolicy` | signing off [evidence](evidence.md) and accepting gaps in it |
| `DrillPolicy` | `holdfast drill run --here` |
| `ApiCallerPolicy` | calling the [HTTP API](#the-http-api) |
| `ObjectReaderPolicy` | reading [objects in backups](objects.md) and logs, and downloading snapshots |
| `SecretRevealPolicy` | `--reveal` and `--encryption-config` of the `object` commands |

Only `ObjectReaderPolicy` and `DrillPolicy` allow reading snapshots, which contain the cluster's Secrets.
`ImporterPolicy` allows reading those that wait to be imported. None of the policies allows connecting to nodes.

Guard `RegistrarPolicy` as you would an administrator's. A cluster file decides where credentials and backups are sent,
and IAM cannot tell a cluster's lease from its run records, so the policy allows writing both. With
`secretsmanager:GetSecretValue` on the secrets that a file names, `cluster apply` also checks those.

`BreakGlassRole` is for emergencies and requires MFA. It is the only way for a person to release holds, bypass
governance locks, delete objects manually, read secrets bundles, and change the buckets' policies, lifecycle and lock
configuration. `BreakGlassPrincipal` names who can assume it (default: anyone in the account whose own policies allow
it). CloudTrail records each use.

### What each task needs

| task | besides `AuditorPolicy` |
|---|---|
| import a snapshot | `OperatorPolicy`, `ImporterPolicy` |
| restore or download a point | `OperatorPolicy` |
| list, get or compare objects; list incidents | `ObjectReaderPolicy`; for `live`, the cluster's credentials |
| `--reveal`, or copy objects | also `SecretRevealPolicy` |
| apply cluster files | `RegistrarPolicy` |
| `evidence accept`, `evidence sign-off` | `ReviewerPolicy` |
| `drill run --here` | `DrillPolicy`; the drill then checks no secrets bundles, and decrypts nothing |
| add drill tools | an administrator |
| `retention apply`; decrypt with a bundle's keys, or download its files | `BreakGlassRole` |

Give people who must not see Secrets the [HTTP API](api.md) instead of `ObjectReaderPolicy`. There, every
[role](access.md) may find, list and compare objects, `restorer` and `approver` may get them, and only `admin` may
reveal Secrets.

### Break-glass through Identity Center or SAML

AWS cannot tell whether these sign-ins used MFA, so `BreakGlassRole` refuses them. To allow one role anyway, require MFA
in your identity provider and set `BreakGlassWithoutMfa` to the role's ARN. For an Identity Center permission set named
`BreakGlass`, the ARN is:

    arn:aws:iam::111111111111:role/aws-reserved/sso.amazonaws.com/eu-west-1/AWSReservedSSO_BreakGlass_*

- Use the region of Identity Center. For us-east-1, omit `eu-west-1/`.
- `*` matches the suffix that changes with each assignment. Choose a name that is not a prefix of another, such as
  `BreakGlass_Other`.
- The role that you allow needs `sts:AssumeRole` on `BreakGlassRole`.

Test this before an emergency, with the stack's output `BreakGlassRoleArn`. IAM users must add `--serial-number` and
`--token-code`:

    aws sts assume-role --role-arn BREAK_GLASS_ROLE_ARN --role-session-name trial --query AssumedRoleUser.Arn

### Four eyes

With `FourEyes=yes`, one person requests a restore and another approves it:

- **The run records the requester** from STS. Holdfast refuses that person's approval, whichever role they use
  (`approval_own_request`), and checks again before the first step. In the AWS console, start runs [from
  CloudShell](../how-to/console.md#approve-a-restore): others have no requester (`approval_requester_unknown`).
- **Some names are only claimed.** AWS proves those from CloudShell's `proof` and from the HTTP API. The command line
  sends its STS name without proof, so a holder of the policy could send any other, and the record would look the same.
- **The policies separate the permissions,** because Step Functions does not report who sent an input or an approval. A
  person with both `OperatorPolicy` and `ApproverPolicy` can neither start nor approve a restore.

The denial of `states:SendTaskSuccess` cannot be limited to a resource. If operators complete the tasks of other
applications in the account, give them a separate role for Holdfast.

**Despite these policies,** the following people can act as someone else:

- **Anyone with `lambda:InvokeFunction` on the stack's functions,** which trust the caller named in the event. AWS's
  `AWSLambda_FullAccess` and `PowerUserAccess` include this permission. CloudTrail records invocations only if Lambda
  data events are enabled.
- Anyone who can change a function, role or state machine, or write to the table, which stores [the access
  file](access.md).
- Slack users, because IAM does not apply there. In the access file, do not give `approver` to anyone with
  `OperatorPolicy`, or `restorer` to anyone with `ApproverPolicy`.

This statement, in a service control policy or permissions boundary, limits invocations to the stack's roles and one
administrator role. It omits `holdfast-evidence`, `holdfast-diagnose` and `holdfast-copy-log`, which people invoke:

```json
{
  "Effect": "Deny",
  "Action": "lambda:InvokeFunction",
  "Resource": [
    "arn:aws:lambda:*:*:function:holdfast-amazon-q-*", "arn:aws:lambda:*:*:function:holdfast-api*",
    "arn:aws:lambda:*:*:function:holdfast-backup-*", "arn:aws:lambda:*:*:function:holdfast-chat-*",
    "arn:aws:lambda:*:*:function:holdfast-capture", "arn:aws:lambda:*:*:function:holdfast-rollup",
    "arn:aws:lambda:*:*:function:holdfast-check-*", "arn:aws:lambda:*:*:function:holdfast-drill",
    "arn:aws:lambda:*:*:function:holdfast-notify-*", "arn:aws:lambda:*:*:function:holdfast-restore-*",
    "arn:aws:lambda:*:*:function:holdfast-schedule-*", "arn:aws:lambda:*:*:function:holdfast-start-*"
  ],
  "Condition": {
    "ArnNotLike": {"aws:PrincipalArn": ["arn:aws:iam::*:role/holdfast-*", "arn:aws:iam::*:role/ADMINISTRATOR"]}
  }
}
```

### The HTTP API

Callers need `ApiCallerPolicy`, or `execute-api:Invoke` on individual routes. The API approves restores on a caller's
behalf if [the access file](access.md) allows it. With `FourEyes`, add the denials of `OperatorPolicy` to any policy of
your own that can start restores.
"""

ROLES = """\
## Roles

Each function and state machine has its own role, except that two cleanup functions share one. Their statements
are in `template.yaml`.

- Key policies delegate to IAM. A role may use a key only through one service and for one bucket or secret.
- `s3:ListBucket` covers all clusters.
- A `PermissionsBoundary` applies to every role, and must allow its statements.
- `ChatWorkerRole` acts for [Slack](../how-to/slack.md) users. Its function accepts requests only from `chat-endpoint`,
  which checks Slack's signature.

These roles have the most sensitive permissions:
"""

BUCKETS = """\
## Buckets

The bucket policies contain only denials, which also apply to administrators. Without the stack, any administrator can
delete backups that Object Lock does not protect.

If CloudFormation deploys with a service role, set `DeploymentRole` to it, or later changes to a bucket are refused. To
recover, delete both policies with break-glass (`aws s3api delete-bucket-policy --bucket BUCKET`) and deploy with the
parameter set, which restores them.
"""

PEOPLE_POLICIES = re.findall(r"^\| `(\w+Policy)` \|", PEOPLE, re.MULTILINE)

_SNAPSHOT = "${SnapshotsBucket.Arn}/cluster/backup/snapshot.db.zst"
_BUNDLE = "${SecretsBucket.Arn}/cluster/backup/node/bundle.tar"
_RESTORE_TOKEN = (
    "arn:${AWS::Partition}:secretsmanager:${AWS::Region}:${AWS::AccountId}:secret:holdfast/cluster/restore-token-a1B2c3"
)
_READ = ("s3:GetObject", "s3:GetObjectVersionForReplication")
# Actions, and an example of the resource; None stands for any resource.
SENSITIVE = {
    "read snapshots": (_READ, _SNAPSHOT),
    "write snapshots": (("s3:PutObject",), _SNAPSHOT),
    "delete snapshots": (("s3:DeleteObjectVersion",), _SNAPSHOT),
    "read secrets bundles": (_READ, _BUNDLE),
    "write secrets bundles": (("s3:PutObject",), _BUNDLE),
    "sign": (("kms:Sign",), None),
    "read cluster credentials and run commands on nodes": (("ssm:SendCommand",), None),
    "read restore tokens": (("secretsmanager:GetSecretValue",), _RESTORE_TOKEN),
    "start restores": (("states:StartExecution",), "RestoreStateMachine"),
    "approve restores": (("states:SendTaskSuccess",), None),
}

_THROUGH_S3 = {
    "StringEquals": {
        "kms:ViaService": {"Fn::Sub": "s3.${AWS::Region}.amazonaws.com"},
        "kms:EncryptionContext:aws:s3:arn": {"Fn::GetAtt": ["SnapshotsBucket", "Arn"]},
    }
}

SIDS = {
    "TlsOnly": "requests without TLS",
    "NoForeignAccount": "principals outside the account, except AWS services",
    "NoOtherEncryption": "objects encrypted without a KMS key",
    "NoOtherKey": "objects encrypted with a key other than the bucket's",
    "NoKeyOfTheCaller": "objects encrypted with a customer-provided key (SSE-C), which nobody else could read",
    "OnlyBreakGlassChangesTheBucket": "deleting the bucket, or changing its policy, lifecycle, versioning, lock"
    " configuration, encryption, replication or ownership",
    "OnlyRetentionDeletes": "deleting object versions",
    "NobodyHides": "creating delete markers",
    "OnlyBreakGlassGetsAroundLocks": "bypassing or shortening governance locks",
    "OnlyLockSetsLocks": "setting or extending locks",
    "OnlyBreakGlassReleasesHolds": "releasing legal holds",
    "NoOtherReader": "reading objects",
}


def page() -> str:
    return "\n".join(_lines()) + "\n"


def _lines() -> Iterator[str]:
    yield HEAD
    yield PEOPLE
    yield "## Policy statements\n"
    yield "Patterns after a bucket's name limit the statement to the matching objects.\n"
    for name in PEOPLE_POLICIES:
        yield f"### {name}\n"
        yield from _permissions(name)
    yield ROLES
    yield "| permission | roles |"
    yield "|---|---|"
    for permission in SENSITIVE:
        yield f"| {permission} | {_code(roles_that_may(permission))} |"
    yield ""
    yield BUCKETS
    yield from _buckets()
    yield "\n`BackupSecretsRole`'s own policy limits its reads in `SecretsBucket` to `certificates.pem`."


def policies_of(role: str) -> set[str]:
    """Return the managed policies that the role names, or that name the role."""
    named = resources("AWS::IAM::Role")[role].get("ManagedPolicyArns", ())
    return {text_of(each) for each in named} | {
        name
        for name, policy in resources("AWS::IAM::ManagedPolicy").items()
        if {"Ref": role} in policy.get("Roles", ())
    }


def roles_that_may(permission: str) -> list[str]:
    actions, example = SENSITIVE[permission]
    owners = {each.owner for each in statements() if _covers(each, actions, example)}
    denying = {each.owner for each in denials() if example and _covers(each, actions, example)}
    held = {role: {role, *policies_of(role)} for role in resources("AWS::IAM::Role")}
    return sorted(role for role, names in held.items() if names & owners and not names & denying)


def _covers(statement: Statement, actions: Iterable[str], example: str | None) -> bool:
    matching = example is None or any(fnmatchcase(example, text_of(resource)) for resource in statement.resources)
    return matching and not set(actions).isdisjoint(statement.actions)


def _permissions(owner: str) -> Iterator[str]:
    """Yield the owner's permissions as a list, with one item for resources that have the same actions and condition."""
    actions: dict[tuple[str, str, str], set[str]] = defaultdict(set)
    for each in [*statements(), *denials()]:
        if each.owner == owner:
            for resource in each.resources:
                actions[each.effect, _condition(each), text_of(resource)].update(each.actions)
    items: dict[tuple[str, str, str], list[str]] = defaultdict(list)
    for (effect, condition, resource), names in actions.items():
        items[effect, condition, _code(sorted(names))].append(resource)
    for (effect, condition, listed), arns in items.items():
        denied = "**denied:** " if effect == "Deny" else ""
        yield f"- {denied}{listed} on {_resources(arns)}" + (f", if {condition}" if condition else "")
    yield ""


def _resources(arns: Iterable[str]) -> str:
    """Format resources, naming each bucket once for all its object patterns."""
    whole: list[str] = []
    patterns: dict[str, list[str]] = defaultdict(list)
    for arn in arns:
        if found := BUCKET_OBJECTS.fullmatch(arn):
            patterns[found[1]].append(found[2])
        else:
            whole.append(f"`{OWN_ARN.sub('', arn).removesuffix('.Arn')}`")
    return ", ".join([*whole, *(f"`{bucket}` ({_code(keys)})" for bucket, keys in patterns.items())])


def _code(names: Iterable[str]) -> str:
    return ", ".join(f"`{name}`" for name in names)


def _condition(each: Statement) -> str:
    if each.condition == _THROUGH_S3:
        return "used for `SnapshotsBucket`"
    if each.condition or each.effect != "Deny":
        return condition_text(each.condition)
    return "`FourEyes` is `yes`" + (" and `HttpApi` is `yes`" if each.actions == ("execute-api:Invoke",) else "")


def condition_text(condition: Mapping[str, Mapping[str, Any]]) -> str:
    found = [
        f"`{key}` {OPERATORS[operator]} {_values(value)}"
        for operator, keys in condition.items()
        for key, value in keys.items()
    ]
    return " and ".join(found)


OPERATORS = {
    "StringEquals": "is",
    "StringLike": "is like",
    "StringNotEquals": "is not",
    "ArnNotLike": "is not",
    "Bool": "is",
    "BoolIfExists": "is",
    "Null": "is absent:",
    "NumericGreaterThan": "is over",
    "NumericLessThanEquals": "is at most",
    "ForAllValues:StringEquals": "is",
    "ForAllValues:StringLike": "is like",
    "ForAllValues:StringNotEquals": "is not",
}


def _values(value: Any) -> str:
    many = value if isinstance(value, list) else [value]
    return " or ".join(f"`{_value(each)}`" for each in many)


def _value(value: Any) -> str:
    if isinstance(value, dict) and "Fn::If" in value:
        return text_of(value["Fn::If"][1])
    return text_of(value)


def _buckets() -> Iterator[str]:
    yield "| denied | except for |"
    yield "|---|---|"
    rows: dict[str, dict[str, list[str]]] = {}
    for each in bucket_statements():
        rows.setdefault(each.sid, {}).setdefault(_exceptions(each), []).append(each.owner)
    for sid, by_exceptions in rows.items():
        for exceptions, buckets in by_exceptions.items():
            only = f"in `{buckets[0]}`, " if len(buckets) == 1 else ""
            yield f"| {only}{SIDS[sid]} | {exceptions or '-'} |"


def _exceptions(each: Statement) -> str:
    named = each.condition.get("ArnNotLike", {}).get("aws:PrincipalArn", [])
    found = [f"`{_value(one).removesuffix('.Arn')}`" for one in (named if isinstance(named, list) else [named])]
    if "ForAllValues:StringNotEquals" in each.condition:
        found.append("CloudFormation on behalf of the deployer (`aws:CalledVia`)")
    return ", ".join(found)


if __name__ == "__main__":
    PAGE.write_text(page())
