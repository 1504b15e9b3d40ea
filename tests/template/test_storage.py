"""The buckets, keys, table and topic have the properties that keep backups safe."""

import re
from typing import Any

import pytest

from holdfast.adapters.state import items
from holdfast.fleet.status.rules.notices import ANNOUNCED_ALARMS
from holdfast.runtime.settings import Settings
from template.stack import ROOT, declared_machines, resources, stack

BUCKETS = {"SnapshotsBucket": "SnapshotsKey", "SecretsBucket": "SecretsKey"}


@pytest.mark.parametrize("name", [*BUCKETS, *BUCKETS.values(), "SigningKey", "Table"])
def test_resources_that_backups_need_outlive_the_stack(name: str) -> None:
    """RetainExceptOnCreate acts like Retain, except when the deployment that created the resource rolls back."""
    resource = stack()["Resources"][name]
    policy = "Retain" if name == "Table" else "RetainExceptOnCreate"
    assert (resource["DeletionPolicy"], resource["UpdateReplacePolicy"]) == (policy, "Retain")


def test_each_of_the_two_buckets_has_its_own_key() -> None:
    assert set(resources("AWS::S3::Bucket")) == set(BUCKETS)
    for bucket, key in BUCKETS.items():
        (rule,) = resources("AWS::S3::Bucket")[bucket]["BucketEncryption"]["ServerSideEncryptionConfiguration"]
        assert rule["BucketKeyEnabled"] is True
        default = rule["ServerSideEncryptionByDefault"]
        assert default == {"SSEAlgorithm": "aws:kms", "KMSMasterKeyID": {"Fn::GetAtt": [key, "Arn"]}}


@pytest.mark.parametrize("name", BUCKETS)
def test_a_bucket_is_versioned_lockable_and_private(name: str) -> None:
    bucket = resources("AWS::S3::Bucket")[name]
    assert bucket["VersioningConfiguration"] == {"Status": "Enabled"}
    assert bucket["ObjectLockEnabled"] is True
    assert bucket["OwnershipControls"] == {"Rules": [{"ObjectOwnership": "BucketOwnerEnforced"}]}
    assert set(bucket["PublicAccessBlockConfiguration"].values()) == {True}
    assert len(bucket["PublicAccessBlockConfiguration"]) == 4


KINDS = ("Snapshots", "Secrets")


def replication(kind: str) -> dict[str, Any]:
    """Return the bucket's replication configuration, after checking that it is conditional."""
    condition, configuration, otherwise = resources("AWS::S3::Bucket")[f"{kind}Bucket"]["ReplicationConfiguration"][
        "Fn::If"
    ]
    assert (condition, otherwise) == (f"Copies{kind}", {"Ref": "AWS::NoValue"})
    found: dict[str, Any] = configuration
    return found


@pytest.mark.parametrize("kind", KINDS)
def test_replication_copies_everything_but_deletions_under_the_replicas_key(kind: str) -> None:
    (rule,) = replication(kind)["Rules"]
    assert (rule["Status"], rule["Filter"]) == ("Enabled", {"Prefix": ""})
    assert rule["DeleteMarkerReplication"] == {"Status": "Disabled"}
    assert rule["SourceSelectionCriteria"] == {"SseKmsEncryptedObjects": {"Status": "Enabled"}}
    destination = rule["Destination"]
    assert destination["Bucket"] == {"Ref": f"Replica{kind}BucketArn"}
    assert destination["EncryptionConfiguration"] == {"ReplicaKmsKeyID": {"Ref": f"Replica{kind}KeyArn"}}
    none = {"Ref": "AWS::NoValue"}
    assert destination["AccessControlTranslation"] == {
        "Fn::If": ["CopiesToOtherAccount", {"Owner": "Destination"}, none]
    }
    assert destination["Account"] == {"Fn::If": ["CopiesToOtherAccount", {"Ref": "ReplicaAccount"}, none]}


def references_in(value: Any) -> set[str]:
    """Return the names of all resources and parameters that a value refers to, without attributes."""
    if isinstance(value, str):
        return set(re.findall(r"\$\{([A-Za-z]+)", value))
    if isinstance(value, list):
        return set().union(*map(references_in, value)) if value else set()
    if not isinstance(value, dict):
        return set()
    named = {value["Ref"]} if "Ref" in value else set()
    named |= {value["Fn::GetAtt"][0]} if "Fn::GetAtt" in value else set()
    return named.union(*map(references_in, value.values())) if value else set()


def replication_references(kind: str) -> set[str]:
    """Return everything that one bucket's replication refers to."""
    role = resources("AWS::IAM::Role")[f"{kind}ReplicationRole"]
    policy = resources("AWS::IAM::ManagedPolicy")[f"{kind}ReplicationPolicy"]
    assert "Policies" not in role
    assert "ManagedPolicyArns" not in role
    assert policy["Roles"] == [{"Ref": f"{kind}ReplicationRole"}]
    assert replication(kind)["Role"] == {"Fn::GetAtt": [f"{kind}ReplicationRole", "Arn"]}
    return references_in(replication(kind)) | references_in(role) | references_in(policy)


def test_secrets_and_snapshots_are_replicated_separately() -> None:
    shared = {"ReplicaAccount", "Region", "AWS::AccountId", "AWS::NoValue", "AWS", "PermissionsBoundary"}
    snapshots, secrets = (replication_references(kind) - shared for kind in KINDS)
    own = ("ReplicationRole", "Bucket", "Key")
    assert {f"Snapshots{each}" for each in own} <= snapshots
    assert {f"Secrets{each}" for each in own} <= secrets
    assert not snapshots & secrets
    assert all("Secrets" not in each for each in snapshots)
    assert all("Snapshots" not in each for each in secrets)


def test_replicas_must_not_share_a_bucket_or_a_key() -> None:
    rule = stack()["Rules"]["CopiesOfSecretsHaveABucketAndAKeyOfTheirOwn"]
    refused = [each["Assert"]["Fn::Not"][0]["Fn::Equals"] for each in rule["Assertions"]]
    assert [{"Ref": f"Replica{kind}BucketArn"} for kind in ("Secrets", "Snapshots")] in refused
    assert [{"Ref": f"Replica{kind}KeyArn"} for kind in ("Secrets", "Snapshots")] in refused
    assert [{"Ref": "ReplicaSecretsKeyArn"}, ""] in refused


@pytest.mark.parametrize("kind", KINDS)
def test_replication_can_only_read_the_source_and_write_the_replica(kind: str) -> None:
    policy = resources("AWS::IAM::ManagedPolicy")[f"{kind}ReplicationPolicy"]["PolicyDocument"]["Statement"]
    at_replica = {action for each in policy if "Replica" in str(each["Resource"]) for action in each["Action"]}
    assert at_replica == {
        "kms:Decrypt",
        "kms:Encrypt",
        "kms:GenerateDataKey",
        "s3:ObjectOwnerOverrideToBucketOwner",
        "s3:PutObjectLegalHold",
        "s3:PutObjectRetention",
        "s3:ReplicateObject",
        "s3:ReplicateTags",
    }
    at_source = {str(each["Action"]) for each in policy if "Replica" not in str(each["Resource"])}
    assert not re.findall(r"Put|Delete|Replicate[A-Z]|Encrypt", " ".join(at_source))


@pytest.mark.parametrize("kind", KINDS)
def test_s3_can_assume_the_replication_role_with_or_without_a_source_account(kind: str) -> None:
    (trust,) = resources("AWS::IAM::Role")[f"{kind}ReplicationRole"]["AssumeRolePolicyDocument"]["Statement"]
    assert trust["Condition"] == {"StringEqualsIfExists": {"aws:SourceAccount": {"Ref": "AWS::AccountId"}}}


@pytest.mark.parametrize("kind", KINDS)
def test_replica_bucket_parameter_mentions_object_lock(kind: str) -> None:
    """Our buckets have Object Lock, and S3 does not replicate from such a bucket to one without it."""
    assert "Object Lock" in stack()["Parameters"][f"Replica{kind}BucketArn"]["Description"]
    assert resources("AWS::S3::Bucket")[f"{kind}Bucket"]["ObjectLockEnabled"] is True


@pytest.mark.parametrize("name", BUCKETS)
def test_unfinished_uploads_expire_and_backups_do_not(name: str) -> None:
    rules = resources("AWS::S3::Bucket")[name]["LifecycleConfiguration"]["Rules"]
    assert all(rule["Status"] == "Enabled" for rule in rules)
    assert any("AbortIncompleteMultipartUpload" in rule for rule in rules)
    assert not [rule for rule in rules if {"ExpirationInDays", "ExpirationDate", "Transitions"} & set(rule)]


@pytest.mark.parametrize("name", BUCKETS)
def test_bucket_requires_tls_and_its_own_key(name: str) -> None:
    (document,) = (
        policy["PolicyDocument"]
        for policy in resources("AWS::S3::BucketPolicy").values()
        if policy["Bucket"] == {"Ref": name}
    )
    by_sid = {statement["Sid"]: statement for statement in document["Statement"]}
    assert {statement["Effect"] for statement in by_sid.values()} == {"Deny"}
    assert {statement["Principal"] for statement in by_sid.values()} == {"*"}
    assert by_sid["TlsOnly"]["Condition"] == {"Bool": {"aws:SecureTransport": "false"}}
    assert by_sid["TlsOnly"]["Action"] == "s3:*"
    assert len(by_sid["TlsOnly"]["Resource"]) == 2
    named = "s3:x-amz-server-side-encryption-aws-kms-key-id"
    key = {"Fn::GetAtt": [BUCKETS[name], "Arn"]}
    assert by_sid["NoOtherKey"]["Condition"] == {"Null": {named: "false"}, "StringNotEquals": {named: key}}


@pytest.mark.parametrize("name", ["SnapshotsKey", "SecretsKey", "TopicKey"])
def test_a_key_rotates(name: str) -> None:
    assert resources("AWS::KMS::Key")[name]["EnableKeyRotation"] is True


def test_signing_key_is_a_p256_key_for_signatures() -> None:
    key = resources("AWS::KMS::Key")["SigningKey"]
    assert (key["KeySpec"], key["KeyUsage"]) == ("ECC_NIST_P256", "SIGN_VERIFY")
    assert "EnableKeyRotation" not in key  # KMS cannot rotate asymmetric keys


def test_topic_is_encrypted_and_requires_tls() -> None:
    policies = {each["Topics"][0]["Ref"]: each for each in resources("AWS::SNS::TopicPolicy").values()}
    assert set(policies) == set(resources("AWS::SNS::Topic"))
    for name, topic in resources("AWS::SNS::Topic").items():
        assert topic["KmsMasterKeyId"] == {"Ref": "TopicKey"}
        denied = [each for each in policies[name]["PolicyDocument"]["Statement"] if each["Effect"] == "Deny"]
        assert [each["Condition"] for each in denied] == [{"Bool": {"aws:SecureTransport": "false"}}]


def test_the_table_has_the_keys_index_and_expiry_that_the_adapter_uses() -> None:
    (table,) = resources("AWS::DynamoDB::Table").values()
    (index,) = table["LocalSecondaryIndexes"]
    assert [each["AttributeName"] for each in table["KeySchema"]] == list(items.key("a", "b"))
    assert index["IndexName"] == items.BY_START
    assert [each["AttributeName"] for each in index["KeySchema"]] == ["pk", "started_at"]
    assert table["TimeToLiveSpecification"] == {"AttributeName": "remove_after", "Enabled": True}
    assert table["PointInTimeRecoverySpecification"] == {"PointInTimeRecoveryEnabled": True}
    assert table["BillingMode"] == "PAY_PER_REQUEST"
    assert table["DeletionProtectionEnabled"] is True


def test_a_lease_is_never_removed_by_the_tables_expiry() -> None:
    """DynamoDB may remove an expired item at any time, so only runs have the TTL attribute."""
    (table,) = resources("AWS::DynamoDB::Table").values()
    assert table["TimeToLiveSpecification"]["AttributeName"] != "expires_at"


@pytest.mark.parametrize("name", ["backup", "restore", "phase"])
def test_a_state_machine_logs_every_event_without_the_data(name: str) -> None:
    logging = declared_machines()[name]["Logging"]
    assert (logging["Level"], logging["IncludeExecutionData"]) == ("ALL", False)


@pytest.mark.parametrize(
    ("function", "machine"),
    [("BackupStoppedFunction", "StateMachine"), ("RestoreStoppedFunction", "RestoreStateMachine")],
)
def test_a_stopped_execution_is_noticed(function: str, machine: str) -> None:
    events = resources("AWS::Serverless::Function")[function]["Events"]
    (rule,) = events.values()
    pattern = rule["Properties"]["Pattern"]
    assert pattern["detail"] == {"stateMachineArn": [{"Ref": machine}], "status": ["ABORTED", "FAILED", "TIMED_OUT"]}


def test_every_alarm_notifies_the_topic() -> None:
    alarms = resources("AWS::CloudWatch::Alarm")
    assert len(alarms) >= 8
    for name, alarm in alarms.items():
        mail = [{"Fn::If": ["FiltersEmail", {"Ref": "AlarmTopic"}, {"Ref": "AWS::NoValue"}]}]
        assert alarm["AlarmActions"] == [{"Ref": "Topic"}, *([] if name in ANNOUNCED_ALARMS else mail)], name
        missing = "breaching" if name == "FreshnessNotCheckedAlarm" else "notBreaching"
        assert alarm["TreatMissingData"] == missing, name


def test_template_hardcodes_no_account_region_or_partition() -> None:
    text = (ROOT / "template.yaml").read_text()
    assert not re.findall(r"\b\d{12}\b|\b(?:eu|us|ap|sa|ca|me|af)-[a-z]+-\d\b|arn:aws:", text)


def test_the_template_has_no_yaml_aliases() -> None:
    """CloudFormation does not support them; only SAM's packaging would resolve them."""
    text = (ROOT / "template.yaml").read_text()
    assert not re.findall(r"^[^#\n]*:\s+[&*][A-Za-z]\w*\s*$", text, re.MULTILINE)


def test_no_subscription_has_a_filter() -> None:
    """With any attribute filter, SNS would drop every alarm and every outcome."""
    assert "FilterPolicy" not in str(stack())


def test_every_function_that_notifies_also_sends_mail() -> None:
    main, mail = (stack()["Resources"][name]["Properties"]["TopicName"]["Fn::Sub"] for name in ("Topic", "AlarmTopic"))
    assert Settings(topic_arn=main, sends_mail="yes").mail_topic_arn == mail
    for name, each in stack()["Resources"].items():
        variables = each.get("Properties", {}).get("Environment", {}).get("Variables", {})
        assert (variables.get("HOLDFAST_TOPIC_ARN") == {"Ref": "Topic"}) == ("HOLDFAST_SENDS_MAIL" in variables), name
