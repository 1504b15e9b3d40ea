"""Facts about a healthy installation, derived from the template. A test overrides the part that it checks."""

import re
from collections.abc import Mapping
from datetime import UTC, datetime
from typing import Any

from holdfast.fleet.registry.rules.network_routes import SERVICES
from holdfast.models.installation import (
    BucketState,
    InstallationFacts,
    KeyState,
    Network,
    RouteTable,
    ScheduleState,
    StackState,
    Subscription,
    VpcEndpoint,
)
from template.stack import resources, stack

STACK, ACCOUNT, REGION, RELEASE = "holdfast", "123456789012", "eu-central-1", "1.2.3"
FUNCTION = f"arn:aws:lambda:{REGION}:{ACCOUNT}:function:holdfast-start-backup"
TOPIC = f"arn:aws:sns:{REGION}:{ACCOUNT}:holdfast-outcomes"
NOW = datetime(2026, 11, 20, 15, 43, tzinfo=UTC)


def resolved(value: Any) -> Any:
    """Resolve a template value as a stack without parameters would, using logical ids as names and in ARNs."""
    if isinstance(value, list):
        found = [resolved(each) for each in value]
        return [each for each in found if each is not None]
    if not isinstance(value, dict):
        return value
    if "Ref" in value:
        known = {"AWS::AccountId": ACCOUNT, "AWS::NoValue": None}
        return known.get(value["Ref"], value["Ref"])
    if "Fn::GetAtt" in value:
        return _attribute(value["Fn::GetAtt"][0])
    if "Fn::Sub" in value:
        return re.sub(r"\$\{(\w+)\.Arn\}", lambda found: _attribute(found[1]), value["Fn::Sub"])
    if "Fn::If" in value:
        return resolved(value["Fn::If"][2])
    return {name: resolved(each) for name, each in value.items()}


def _attribute(name: str) -> str:
    if name.endswith("Bucket"):
        return f"arn:aws:s3:::{name.lower()}"
    return f"arn:aws:iam::{ACCOUNT}:role/{STACK}-{name}-1X" if name.endswith("Role") else f"arn:aws:kms:::key/{name}"


def policy_of(bucket: str) -> Mapping[str, Any]:
    """Return the policy of "SnapshotsBucket" or "SecretsBucket", with one-item lists unwrapped as S3 does."""
    document = resolved(resources("AWS::S3::BucketPolicy")[f"{bucket}Policy"]["PolicyDocument"])
    return dict(_unwrap_lists(document))


def _unwrap_lists(value: Any) -> Any:
    if isinstance(value, dict):
        return {name: each if name == "Statement" else _unwrap_lists(each) for name, each in value.items()}
    return value[0] if isinstance(value, list) and len(value) == 1 else value


def bucket(name: str, **changes: Any) -> BucketState:
    return BucketState.model_validate(
        {"name": name, "bucket": name.lower(), "versioning": "on", "policy": policy_of(name)} | changes
    )


def outputs(**changes: str) -> dict[str, str]:
    """Return the outputs that every stack has."""
    known = {"StartFunctionArn": FUNCTION, "ScheduleGroup": STACK, "TopicArn": TOPIC, "Storage": "{}", "FourEyes": "no"}
    unconditional = (name for name, each in stack()["Outputs"].items() if "Condition" not in each)
    return {name: known.get(name, name) for name in unconditional} | {"Release": RELEASE} | changes


def network(*, default_route: str = "nat-1", endpoints: tuple[VpcEndpoint, ...] = ()) -> Network:
    table = RouteTable(table="rtb-1", main=True, default_route=default_route)
    return Network(vpc="vpc-1", subnets=("subnet-1",), route_tables=(table,), endpoints=endpoints)


def endpoints(*without: str) -> tuple[VpcEndpoint, ...]:
    """Return one VPC endpoint per service, as a gateway where the service supports one."""
    gateways = {"s3", "dynamodb"} - set(without)
    routed = tuple(VpcEndpoint(service=each, gateway=True, route_tables=("rtb-1",)) for each in sorted(gateways))
    others = sorted(set(SERVICES) - {"s3", "dynamodb", *without})
    return (*routed, *(VpcEndpoint(service=each, gateway=False) for each in others))


def schedule(name: str = "prod-1", **changes: Any) -> ScheduleState:
    return ScheduleState.model_validate({"name": name, "enabled": True, "target": FUNCTION} | changes)


def stack_state(**changes: Any) -> StackState:
    return StackState.model_validate({"status": "CREATE_COMPLETE", "outputs": outputs()} | changes)


def installation(**changes: Any) -> InstallationFacts:
    healthy = InstallationFacts(
        stack_name=STACK,
        account=ACCOUNT,
        region=REGION,
        clock_off_s=0.4,
        stack=stack_state(),
        concurrency=1000,
        keys=(KeyState(name="SnapshotsKey", key="k-1", state="Enabled"),),
        buckets=(bucket("SnapshotsBucket"), bucket("SecretsBucket")),
        schedules=(schedule(),),
        subscriptions=(Subscription(protocol="email", endpoint="ops@example.com", confirmed=True),),
    )
    return healthy.model_copy(update=changes)
