"""Each problem with an installation has a finding with a code and a fix."""

from datetime import timedelta
from typing import Any

import pytest

from builders.eks import CA
from builders.installations import (
    NOW,
    RELEASE,
    bucket,
    endpoints,
    installation,
    network,
    outputs,
    policy_of,
    schedule,
    stack_state,
)
from builders.messages import mentions
from builders.specs import cluster_spec
from builders.stores import storage
from holdfast.fleet.registry.rules.installation_findings import installation_findings
from holdfast.fleet.registry.rules.stack_findings import REQUIRED_OUTPUTS, stack_findings
from holdfast.models.cluster import ClusterSpec
from holdfast.models.installation import FiringAlarm, KeyState, QueueState, SecretState, SkippedCheck, Subscription
from holdfast.models.plan import Finding
from template.stack import stack

NIGHTLY = {"cron": "0 0 * * *"}
EKS_TRANSPORT = {
    "kind": "api",
    "eks": {
        "arn": "arn:aws:eks:eu-central-1:123456789012:cluster/shop",
        "endpoint": f"https://{'0' * 32}.gr7.eu-central-1.eks.amazonaws.com",
        "ca": CA,
    },
}


def prod(**changes: Any) -> ClusterSpec:
    public = {"kind": "etcd", "endpoints": ["https://etcd.example:2379"], "credentials": "holdfast/prod-1/etcd"}
    return cluster_spec("prod-1", schedule=NIGHTLY, **({"transport": public} | changes))


def findings_for(*specs: ClusterSpec, unreadable: tuple[str, ...] = (), **changes: Any) -> list[Finding]:
    """Return the findings. By default, the only cluster is the one that has the schedule."""
    facts = installation(**changes)
    return list(installation_findings(facts, specs or (prod(),), unreadable, release=RELEASE, now=NOW))


def codes(*specs: ClusterSpec, **changes: Any) -> list[tuple[str, str]]:
    return [(each.level, each.code) for each in findings_for(*specs, **changes)]


def test_healthy_installation_has_no_findings() -> None:
    assert findings_for() == []


@pytest.mark.parametrize(
    ("offset", "level"), [(59.0, None), (-61.0, "warn"), (299.0, "warn"), (301.0, "refuse"), (-4000.0, "refuse")]
)
def test_clock_skew_is_reported_before_aws_rejects_requests(offset: float, level: str | None) -> None:
    assert codes(clock_off_s=offset) == ([(level, "clock_off")] if level else [])


def test_only_clock_skew_is_reported_if_it_blocks_all_other_checks() -> None:
    nothing: dict[str, Any] = {"account": "", "stack": None, "concurrency": None, "schedules": None}
    assert codes(clock_off_s=900.0, **nothing) == [("refuse", "clock_off")]


def test_missing_stack_is_reported_with_its_region_and_similar_stacks() -> None:
    without: dict[str, Any] = {"stack": None, "schedules": None}
    (missing,) = findings_for(alike=("sam-app",), **without)
    assert (missing.level, missing.code) == ("refuse", "stack_missing")
    assert "123456789012, region eu-central-1" in missing.text
    assert missing.hint == "Found sam-app: pass --stack."


def test_missing_stack_is_an_error_only_after_a_deletion() -> None:
    without: dict[str, Any] = {"stack": None, "schedules": None}
    (missing,) = findings_for(**without)
    assert (missing.level, missing.code) == ("info", "stack_missing")
    assert "holdfast deploy" in missing.hint
    (missing,) = findings_for(deleted_at=NOW, **without)
    assert (missing.level, missing.code) == ("refuse", "stack_missing")
    assert f"{NOW:%Y-%m-%d %H:%M} UTC" in missing.text


def test_inaccessible_stack_is_not_reported_as_missing() -> None:
    denied = SkippedCheck(what="stack", right="cloudformation:DescribeStacks", why="denied")
    assert codes(stack=None, schedules=None, unseen=(denied,)) == [("refuse", "stack_not_seen")]


@pytest.mark.parametrize(
    ("status", "level", "fix"),
    [
        ("ROLLBACK_COMPLETE", "refuse", "delete-stack --stack-name holdfast"),
        ("CREATE_FAILED", "refuse", "delete-stack"),
        ("REVIEW_IN_PROGRESS", "refuse", "delete-stack"),
        ("UPDATE_ROLLBACK_COMPLETE", "warn", "deploy again"),
        ("UPDATE_ROLLBACK_FAILED", "refuse", "continue-update-rollback"),
        ("UPDATE_FAILED", "refuse", "deploy again"),
        ("DELETE_FAILED", "refuse", "delete-stack"),
    ],
)
def test_failed_stack_is_reported_with_the_reason_and_a_fix(status: str, level: str, fix: str) -> None:
    failed = stack_state(status=status, failures=("Table: it exists",))
    first = findings_for(stack=failed)[0]
    assert (first.level, first.code) == (level, "stack_failed")
    assert "Table: it exists" in first.text
    assert fix in first.hint


def test_update_in_progress_is_a_note_and_cleanup_is_ignored() -> None:
    assert codes(stack=stack_state(status="UPDATE_IN_PROGRESS")) == [("info", "stack_changing")]
    assert codes(stack=stack_state(status="UPDATE_COMPLETE_CLEANUP_IN_PROGRESS")) == []


def test_memory_limit_is_parsed_from_the_stack_failure() -> None:
    reason = (
        "BackupVerifyFunction: Resource handler returned message: \"'MemorySize' value failed to satisfy constraint: "
        'Member must have value less than or equal to 3008 (Service: Lambda, Status Code: 400)"'
    )
    reported = findings_for(
        stack=stack_state(status="ROLLBACK_COMPLETE", outputs={}, failures=(reason,)), schedules=None
    )
    limited = next(each for each in reported if each.code == "function_memory_limited")
    assert "3008 MB" in limited.text


def test_outputs_and_release_are_compared_with_the_cli() -> None:
    fewer = {name: value for name, value in outputs().items() if name not in ("RestoreMachineArn", "FourEyes")}
    (missing,) = findings_for(stack=stack_state(outputs=fewer))
    assert (missing.level, missing.code) == ("refuse", "outputs_missing")
    assert "FourEyes, RestoreMachineArn" in missing.text
    for release, fix in (("1.2.4", "Install CLI 1.2.4"), ("", "Deploy 1.2.3.")):
        (other,) = findings_for(stack=stack_state(outputs=outputs(Release=release)))
        assert (other.level, other.code) == ("warn", "release_differs")
        assert fix in other.hint


@pytest.mark.parametrize(
    ("deployed", "codes"),
    [("1.2.3+aaaa", []), ("1.2.3+bbbb", ["release_differs"]), ("1.2.3", []), ("1.2.2", ["release_differs"])],
)
def test_builds_are_compared_if_the_stack_reports_one(deployed: str, codes: list[str]) -> None:
    facts = installation(stack=stack_state(outputs=outputs(Release=deployed)))
    assert [each.code for each in stack_findings(facts, "1.2.3+aaaa")] == codes


def test_required_outputs_match_the_template() -> None:
    always = {name for name, each in stack()["Outputs"].items() if "Condition" not in each}
    for_people = {name for name in always if name.endswith("PolicyArn")}
    optional = {"Release", "DrillMachineArn", "CaptureFunctionArn", "RollupFunctionArn"}
    optional |= {"EksBackupRoleArn", "EksRestoreRoleArn"}
    assert always - for_people - optional == REQUIRED_OUTPUTS


def test_unusable_key_is_reported_with_the_command_to_recover_it() -> None:
    keys = (
        KeyState(name="SecretsKey", key="k-1", state="PendingDeletion", deleted_at=NOW),
        KeyState(name="TopicKey", key="k-2", state="Disabled"),
        KeyState(name="SigningKey", key="k-3", state="missing"),
    )
    reported = findings_for(keys=keys)
    assert [each.code for each in reported] == ["key_unusable"] * 3
    assert "until 2026-11-20" in reported[0].text
    assert "cancel-key-deletion --key-id k-1" in reported[0].hint
    assert "enable-key --key-id k-2" in reported[1].hint


def test_buckets_are_compared_with_the_template() -> None:
    def codes_for(**changes: Any) -> list[tuple[str, str]]:
        return codes(buckets=(bucket("SecretsBucket", **changes),))

    assert codes_for(versioning="off") == [("refuse", "bucket_unversioned")]
    assert codes_for(versioning="gone", policy=None) == [("refuse", "bucket_missing")]
    assert codes_for(policy={}) == [("refuse", "bucket_policy_missing")]
    assert codes_for(policy=policy_of("SnapshotsBucket")) == [("warn", "bucket_policy_differs")]
    assert codes_for(versioning=None, policy=None) == []


def test_unreachable_service_is_reported_with_a_fix() -> None:
    (closed,) = findings_for(network=network(default_route="", endpoints=endpoints("kms", "ssm")))[:1]
    assert (closed.level, closed.code) == ("refuse", "service_unreachable")
    assert closed.text.endswith("cannot reach KMS")
    assert mentions(closed.hint, "NAT gateway", "endpoints", "private DNS", "for kms.")


def test_sts_is_always_required_and_systems_manager_only_if_a_cluster_uses_it() -> None:
    assert codes(network=network(default_route="", endpoints=endpoints("sts"))) == [("refuse", "service_unreachable")]
    closed = network(default_route="", endpoints=endpoints("ssm"))
    assert codes(network=closed) == [("info", "service_unreachable")]
    by_ssm = {"kind": "ssm", "nodes": [{"name": "a", "instance": "i-0123456789abcdef0"}]}
    role = {"arn": "arn:aws:iam::123456789012:role/a"}
    by_role = storage(
        endpoint=None,
        bucket="away",
        secrets_bucket="away-2",
        credentials=None,
        secrets_credentials=None,
        role=role,
        secrets_role={"arn": role["arn"] + "b"},
    )
    needing = prod(transport=by_ssm, storage=by_role.model_dump())
    assert codes(needing, network=closed) == [("refuse", "service_unreachable")]


def test_step_functions_is_required_only_with_store_in_vpc() -> None:
    closed = network(default_route="", endpoints=endpoints("states"))
    assert codes(network=closed) == []
    with_store = stack_state(parameters={"StoreInVpc": "yes"})
    (reported,) = findings_for(network=closed, stack=with_store)
    assert (reported.level, reported.text.endswith("cannot reach Step Functions")) == ("refuse", True)


def test_lambda_is_required_only_with_store_in_vpc_and_the_http_api() -> None:
    closed = network(default_route="", endpoints=endpoints("lambda"))
    assert codes(network=closed, stack=stack_state(parameters={"StoreInVpc": "yes"})) == []
    (reported,) = findings_for(network=closed, stack=stack_state(parameters={"StoreInVpc": "yes", "HttpApi": "yes"}))
    assert (reported.level, reported.text.endswith("cannot reach Lambda")) == ("refuse", True)


def test_unconfirmed_and_missing_subscriptions_are_reported() -> None:
    unconfirmed = Subscription(protocol="email", endpoint="ops@example.com", confirmed=False)
    (reported,) = findings_for(subscriptions=(unconfirmed,))
    assert (reported.level, reported.code) == ("warn", "subscription_unconfirmed")
    assert "ops@example.com" in reported.text
    assert codes(subscriptions=()) == [("info", "nobody_subscribed")]


def test_firing_alarms_and_undelivered_events_are_reported() -> None:
    firing = FiringAlarm(name="BackupStaleAlarm", description="holdfast freshness names the cluster.", since=NOW)
    (reported,) = findings_for(alarms=(firing,))
    assert (reported.level, reported.code) == ("warn", "alarm_rings")
    assert reported.code == "alarm_rings"
    assert "BackupStaleAlarm" in reported.text
    assert "since 2026-11-20 15:43 UTC" in reported.text
    assert reported.hint == firing.description
    new = stack_state(created_at=NOW - timedelta(minutes=20))
    assert codes(alarms=(firing,), stack=new) == []  # a new stack's alarms have no data yet
    queues = (QueueState(name="Dropped", messages=3), QueueState(name="Other", messages=0))
    assert codes(queues=queues) == [("warn", "events_undelivered")]


def test_skipped_checks_are_reported_once_per_reason() -> None:
    unseen = (
        SkippedCheck(what="schedules", right="scheduler:ListSchedules", why="denied"),
        SkippedCheck(what="alarms", right="cloudwatch:DescribeAlarms", why="denied"),
        SkippedCheck(what="quota of functions", right="lambda:GetAccountSettings", why="absent"),
        SkippedCheck(
            what="network", right="ec2:DescribeSubnets", why="failed", message="could not check the network: timeout"
        ),
    )
    reported = findings_for(unseen=unseen, schedules=None, concurrency=None)
    assert [(each.level, each.code) for each in reported] == [
        ("warn", "look_failed"),
        ("info", "looks_denied"),
        ("info", "looks_missing"),
    ]
    assert "alarms, schedules" in reported[1].text
    assert "cloudwatch:DescribeAlarms, scheduler:ListSchedules" in reported[1].hint


def test_unreadable_cluster_is_not_treated_as_unregistered() -> None:
    schedules = (schedule(), schedule("newer"))
    assert findings_for(schedules=schedules, unreadable=("newer",)) == []
    assert codes(schedules=schedules) == [("warn", "schedule_without_cluster")]


OWN_KEY = "arn:aws:kms:eu-central-1:123456789012:key/own"


@pytest.mark.parametrize(
    ("key", "days_after_installing", "is_reported"),
    [
        (OWN_KEY, -1, False),
        ("own", -1, False),
        ("", -1, False),
        ("alias/holdfast-secrets", 1, False),
        ("alias/holdfast-secrets", -1, True),
        ("alias/other-secrets", 1, True),
        (OWN_KEY.replace("own", "earlier"), 1, True),
    ],
)
def test_secret_under_the_key_of_another_stack_is_reported(
    key: str, days_after_installing: int, *, is_reported: bool
) -> None:
    name = "holdfast/prod-1/etcd"
    assert name in prod().model_dump_json()
    state = stack_state(outputs=outputs(SecretsKeyArn=OWN_KEY), created_at=NOW)
    secrets = (
        SecretState(name=name, key=key, changed_at=NOW + timedelta(days=days_after_installing)),
        SecretState(name="holdfast/of-another-stack/etcd", key="alias/other-secrets"),
    )
    found = [(each.code, each.hint.partition(": ")[2]) for each in findings_for(stack=state, secrets=secrets)]
    command = f"aws secretsmanager update-secret --secret-id {name} --kms-key-id {OWN_KEY}"
    assert found == ([("secret_key_foreign", command)] if is_reported else [])


def test_key_of_a_stored_kubeconfig_is_checked_although_no_cluster_file_names_it() -> None:
    secret = SecretState(name="holdfast/prod-1/kubernetes", key="alias/other-secrets")
    assert secret.name not in prod().model_dump_json()
    (finding,) = findings_for(stack=stack_state(outputs=outputs(SecretsKeyArn=OWN_KEY)), secrets=(secret,))
    assert (finding.code, secret.name in finding.text) == ("secret_key_foreign", True)


def test_sts_is_required_for_eks_and_for_the_role_of_a_clusters_own_snapshots() -> None:
    closed = network(default_route="", endpoints=endpoints("sts"))
    own = {"bucket": "theirs", "role": {"arn": "arn:aws:iam::123456789012:role/reader"}}
    for spec in (prod(driver="kubernetes", transport=EKS_TRANSPORT), prod(own_snapshots=own)):
        assert codes(spec, network=closed) == [("refuse", "service_unreachable")]


@pytest.mark.parametrize(
    ("name", "is_reported"), [("kubernetes", True), ("restore-token", False), ("backup", False), ("other", False)]
)
def test_restore_token_that_backups_can_read_is_reported(name: str, is_reported: bool) -> None:
    spec = prod(driver="kubernetes", transport={"kind": "api", "credentials": "holdfast/prod-1/backup"})
    found = codes(spec, secrets=(SecretState(name=f"holdfast/prod-1/{name}"),))
    assert found == ([("info", "restore_token_shared")] if is_reported else [])
