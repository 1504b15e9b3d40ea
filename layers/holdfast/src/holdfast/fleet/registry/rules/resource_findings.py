"""Check the stack's keys, buckets, network routes, subscriptions, alarms and queues."""

from collections.abc import Iterator, Sequence
from datetime import datetime, timedelta

from holdfast.common.text.name_lists import summarize
from holdfast.fleet.registry.rules.bucket_policy import policy_weaknesses
from holdfast.fleet.registry.rules.demand import COMMON_SERVICES, cluster_demand
from holdfast.fleet.registry.rules.network_routes import SERVICES, UnreachableService, unreachable_services
from holdfast.models.cluster import ClusterSpec
from holdfast.models.installation import BucketState, InstallationFacts, KeyState, StackState
from holdfast.models.plan import Finding, info, refuse, warn
from holdfast.runs.rules.stack_reach import private_address_findings

# A new stack's alarms may fire for this long because they have no data yet.
_ALARM_WARM_UP = timedelta(hours=1)


def resource_findings(
    facts: InstallationFacts, specs: Sequence[ClusterSpec], now: datetime | None = None
) -> Iterator[Finding]:
    """Check the resources, if there is a stack. `specs` determine which services are needed."""
    if facts.stack is None:
        return
    for key in facts.keys:
        yield from _key(key)
    for bucket in facts.buckets:
        yield from _versioning(bucket)
        yield from _policy(bucket, facts, facts.stack)
    yield from _routes(facts, _required_services(facts.stack, specs))
    if not facts.stack.parameters.get("SubnetIds"):
        yield from private_address_findings(specs)
    yield from _subscriptions(facts)
    is_new = now and facts.stack.created_at and now - facts.stack.created_at < _ALARM_WARM_UP
    if not is_new:
        yield from _alarms(facts)
    yield from _queues(facts)


def _key(key: KeyState) -> Iterator[Finding]:
    if key.state == "Enabled":
        return
    enable = f"aws kms enable-key --key-id {key.key}"
    hints = {
        "Disabled": enable,
        "PendingDeletion": (
            "Cancel the deletion, or all data encrypted with the key is lost: aws kms cancel-key-deletion --key-id "
            f"{key.key} && {enable}"
        ),
    }
    until = f" until {key.deleted_at:%Y-%m-%d}, when it is deleted" if key.deleted_at else ""
    yield refuse(
        "key_unusable",
        f"the KMS key {key.name} cannot be used: it is {key.state}{until}",
        hints.get(key.state, f"Check the key: aws kms describe-key --key-id {key.key}"),
    )


def _versioning(bucket: BucketState) -> Iterator[Finding]:
    if bucket.versioning == "gone":
        yield refuse(
            "bucket_missing",
            f"the stack's bucket {bucket.bucket} ({bucket.name}) no longer exists",
            "Deploy a new stack, and apply the cluster files again. The bucket's contents are lost unless "
            "they were replicated.",
        )
    if bucket.versioning == "off":
        yield refuse(
            "bucket_unversioned",
            f"the bucket {bucket.bucket} has versioning off: deleted or overwritten objects cannot be recovered",
            "Run as BreakGlassRole: aws s3api put-bucket-versioning "
            f"--bucket {bucket.bucket} --versioning-configuration Status=Enabled",
        )


def _policy(bucket: BucketState, facts: InstallationFacts, stack: StackState) -> Iterator[Finding]:
    if bucket.policy == {}:
        yield refuse(
            "bucket_policy_missing",
            f"the bucket {bucket.bucket} has no policy: any administrator can delete its backups",
            "Assume BreakGlassRole and restore the template's policy. Check CloudTrail for who removed it.",
        )
    elif bucket.policy is not None:
        weaknesses = policy_weaknesses(
            bucket.policy,
            bucket.bucket,
            secrets=bucket.name == "SecretsBucket",
            exempt=_stack_role_prefixes(facts, stack),
        )
        if weaknesses:
            yield warn(
                "bucket_policy_differs",
                f"the policy of the bucket {bucket.bucket} differs from the template: {'; '.join(weaknesses)}",
                "Assume BreakGlassRole and restore the template's policy. Check CloudTrail for who changed it.",
            )


def _stack_role_prefixes(facts: InstallationFacts, stack: StackState) -> tuple[str, ...]:
    """Return the ARN prefixes of the stack's roles. CloudFormation truncates the stack name in role names."""
    partition = stack.outputs.get("TopicArn", "arn:aws").split(":")[1]
    roles = f"arn:{partition}:iam::{facts.account}:role/{facts.stack_name[:24]}"
    return tuple(filter(None, (roles, stack.parameters.get("DeploymentRole"))))


def _required_services(stack: StackState, specs: Sequence[ClusterSpec]) -> frozenset[str]:
    """Return the services that the clusters and the stack's own settings need.

    StoreInVpc moves more functions into the VPC. They call Step Functions and, for the HTTP API, Lambda.
    """
    store_in_vpc = stack.parameters.get("StoreInVpc") == "yes"
    of_stack = {
        "states": store_in_vpc,
        "lambda": store_in_vpc and stack.parameters.get("HttpApi") == "yes",
    }
    needed = (service for service, is_needed in of_stack.items() if is_needed)
    return COMMON_SERVICES.union(needed, *(cluster_demand(spec).services for spec in specs))


def _routes(facts: InstallationFacts, needed: frozenset[str]) -> Iterator[Finding]:
    if facts.network is None:
        return
    missing = unreachable_services(facts.network)
    if unreachable := [each for each in missing if each.service in needed]:
        yield refuse(
            "service_unreachable",
            f"the functions' subnets in {facts.network.vpc} cannot reach {_format_services(unreachable)}",
            _endpoints_hint(unreachable),
        )
    if unreachable := [each for each in missing if each.service not in {*needed, "states", "lambda"}]:
        yield info(
            "service_unreachable",
            f"the functions cannot reach {_format_services(unreachable)}, which no registered cluster needs",
            _endpoints_hint(unreachable),
        )


def _format_services(unreachable: Sequence[UnreachableService]) -> str:
    notes = {"missing": "", "no private DNS": " (its endpoint has private DNS off)"}
    return ", ".join(
        SERVICES[each.service] + notes.get(each.why, " (its endpoint is not in their route table)")
        for each in unreachable
    )


def _endpoints_hint(unreachable: Sequence[UnreachableService]) -> str:
    gateways = [each.service for each in unreachable if each.service in ("s3", "dynamodb")]
    interfaces = [each.service for each in unreachable if each.service not in gateways]
    kinds = {"gateway endpoints": gateways, "interface endpoints with private DNS": interfaces}
    endpoints = " and ".join(f"{kind} for {', '.join(names)}" for kind, names in kinds.items() if names)
    return f"Give the subnets a route to a NAT gateway, or create {endpoints}."


def _subscriptions(facts: InstallationFacts) -> Iterator[Finding]:
    if facts.subscriptions is None:
        return
    if unconfirmed := list(dict.fromkeys(each.endpoint for each in facts.subscriptions if not each.confirmed)):
        yield warn(
            "subscription_unconfirmed",
            f"outcomes and alarms do not reach {summarize(unconfirmed)}: the subscription was never confirmed",
            "Open the confirmation link that AWS sent to that address, or subscribe it again.",
        )
    if not facts.subscriptions:
        yield info(
            "nobody_subscribed",
            "the topic for outcomes and alarms has no subscribers",
            "Deploy with NotificationEmail, SlackSecret or WebhookSecret, unless you consume the event bus.",
        )


def _alarms(facts: InstallationFacts) -> Iterator[Finding]:
    for alarm in facts.alarms:
        since = f" since {alarm.since:%Y-%m-%d %H:%M} UTC" if alarm.since else ""
        yield warn("alarm_rings", f"{alarm.name} is in alarm{since}", alarm.description.strip())


def _queues(facts: InstallationFacts) -> Iterator[Finding]:
    for queue in facts.queues:
        if queue.messages:
            yield warn(
                "events_undelivered",
                f"the queue {queue.name} has {queue.messages} undelivered events",
                "Read them with aws sqs receive-message: each describes an action that did not happen.",
            )
