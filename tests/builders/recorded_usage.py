"""The requests in a stack's IAM log, counted as `cluster_demand` counts them."""

import json
import re
from collections import Counter
from dataclasses import dataclass
from pathlib import Path

from builders.iam_record import TRIAL
from holdfast.continuous.rules.cost import Usage
from holdfast.fleet.registry.rules.demand import COMMON_SERVICES, cluster_demand
from holdfast.models.cluster import ClusterSpec

BACKUP_ROLES = r"Backup\w+|StateMachine"
# Patterns of actions, for each field of Usage. None stands for calls that are free, or counted with another.
_FIELDS = {
    "lambda:InvokeFunction": "invocations",
    "s3:(Put|List).*": "s3_writes",
    "s3:Get.*": "s3_reads",
    "dynamodb:(Put|Update|Delete)Item": "table_writes",
    "dynamodb:(GetItem|Query)": "table_reads",
    "secretsmanager:GetSecretValue": "secret_reads",
    "kms:Sign": "signatures",
    "sns:Publish": "notifications",
    "ssm:SendCommand": "commands",
    "s3:(Delete|Abort).*|kms:GetPublicKey|events:PutEvents|ssm:(Get|Cancel)Command.*|states:StartExecution": None,
}


@dataclass(frozen=True)
class Recorded:
    services: frozenset[str]
    usage: Usage


def recorded(iam_log: Path, roles: str, start: int = 0) -> Recorded:
    """Count the calls of the stack's roles that match the pattern, from a byte of the log on."""
    lines = iam_log.read_bytes()[start:].split(b"\n")[:-1]  # the last one may be incomplete
    calls = [
        call
        for call in map(json.loads, lines)
        if re.search(rf"-({roles})Role-", call["role"]) and call["session"] != TRIAL
        # One request needs several permissions: on a key that another service uses, or on a command's document.
        if "kms:ViaService" not in call["context"] and ":document/" not in call["resource"]
    ]
    counts = Counter(filter(None, (_field_of(call["action"]) for call in calls)))
    counts["hybrid_commands"] = sum(":managed-instance/" in call["resource"] for call in calls)
    return Recorded(frozenset(call["action"].partition(":")[0] for call in calls), Usage(**counts))


def _field_of(action: str) -> str | None:
    fields = [field for pattern, field in _FIELDS.items() if re.fullmatch(pattern, action)]
    assert fields, f"{action} is not part of a cluster's demand: add it to fleet/registry/rules/demand.py"
    return fields[0]


def assert_backup_matches_demand(spec: ClusterSpec, iam_log: Path, start: int) -> None:
    """Compare the backup that has run since that byte of the log with the cluster's demand.

    Billed commands must match, apart from the few that a retry sends again, and other requests within a factor of two.
    A busy machine polls more often, so their upper limits grow with the number of invocations.
    """
    demand, seen = cluster_demand(spec), recorded(iam_log, BACKUP_ROLES, start)
    expected, called = demand.backup, seen.services - {"lambda"}  # only Step Functions invokes the functions
    assert called - COMMON_SERVICES == demand.services - COMMON_SERVICES
    assert expected.hybrid_commands <= seen.usage.hybrid_commands <= 1.25 * expected.hybrid_commands
    polling = max(1, seen.usage.invocations / expected.invocations)
    for field in filter(None, _FIELDS.values()):
        count, amount = getattr(seen.usage, field), getattr(expected, field)
        assert amount / 2 <= count <= amount * 2 * polling, (field, seen.usage, expected)
