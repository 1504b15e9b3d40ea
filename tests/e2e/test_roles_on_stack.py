"""Each role attempts forbidden calls with its own credentials on the deployed product, and is denied.

Each attempt names the expected decision: "implicitDeny" if no policy allows the call, or "explicitDeny" if a policy,
such as the bucket's, denies it even though the caller's own might allow it. `admin` is a principal whose policy allows
everything.
"""

import json
import urllib.error
import urllib.request
from datetime import timedelta
from pathlib import Path
from typing import Any

import pytest
from botocore.config import Config
from botocore.exceptions import ClientError

from builders.attempts import (
    CLUSTER,
    Attempt,
    RoleScene,
    bucket,
    bundle,
    bypass_lock,
    put,
    release_hold,
    snapshot,
    version,
    version_bypassing_lock,
)
from builders.command_line import holdfast
from builders.dated_snapshots import dated_snapshot, pki_folder
from builders.http_client import HttpClient
from builders.iam_record import TRIAL
from builders.product import Product, now
from builders.stack_roles import make_role, physical_id, services_as, session_as
from holdfast.backup.importing import check_file, start_import
from holdfast.objects.rules.api_secrets import RESTORE_TOKEN_SUFFIX
from template.stack import functions, stack, statements, text_of

pytestmark = pytest.mark.exhaustive
REFUSALS = ("AccessDenied", "AccessDeniedException", "AuthorizationError")
DELETING = ("BackupRetainRole", "BackupFailedRole")
RESTORE_TOKEN = f"holdfast/{CLUSTER}{RESTORE_TOKEN_SUFFIX}"


@pytest.fixture(scope="module")
def ground(product: Product) -> RoleScene:
    product.apply(CLUSTER)
    result = product.run(CLUSTER)
    assert result["status"] == "SUCCEEDED", result.get("cause")
    product.client("secretsmanager").create_secret(
        Name=RESTORE_TOKEN, SecretString="token", KmsKeyId=product.info.outputs["SecretsKeyArn"]
    )
    key = product.client("kms").create_key()["KeyMetadata"]["Arn"]
    made = RoleScene(product, json.loads(result["output"])["backup_id"], key)
    for name in ("n1/bundle.tar", "n1/certificates.pem"):
        product.client("s3").put_object(**made.object_params(name, "SecretsBucket"), Body=b"secret")
    made.make_roles()
    return made


WRITERS = sorted(
    {each.owner for each in statements() if "s3:PutObject" in each.actions}
    - {
        *DELETING,
        "RollupRole",
        "BreakGlassRole",
        "DrillPolicy",
        "ImporterPolicy",
        "RegistrarPolicy",
        "ReviewerPolicy",
        "OperatorPolicy",
        "SecretRevealPolicy",
    }
    | {"DrillRole"}
)
READERS = sorted(
    {
        each.owner
        for each in statements()
        for resource in each.resources
        if "s3:GetObject" in each.actions
        and "${SnapshotsBucket.Arn}" in text_of(resource)
        and each.owner.endswith("Role")
    }
    - {"BackupSecretsRole", "RestorePhaseRole", "BreakGlassRole"}
)
FUNCTION_ROLES = sorted(
    {function.role for function in functions().values() if "Condition" not in stack()["Resources"][function.role]}
)
BUCKETS = ("SnapshotsBucket", "SecretsBucket")
LIFECYCLE = {"Rules": [{"ID": "a", "Status": "Enabled", "Filter": {"Prefix": ""}, "Expiration": {"Days": 1}}]}
SSE = {"Rules": [{"ApplyServerSideEncryptionByDefault": {"SSEAlgorithm": "AES256"}}]}
CHANGES: tuple[tuple[str, dict[str, Any], str], ...] = (
    ("put_bucket_policy", {"Policy": "{}"}, "s3:PutBucketPolicy"),
    ("delete_bucket_policy", {}, "s3:DeleteBucketPolicy"),
    ("put_bucket_lifecycle_configuration", {"LifecycleConfiguration": LIFECYCLE}, "s3:PutLifecycleConfiguration"),
    ("delete_bucket_lifecycle", {}, "s3:PutLifecycleConfiguration"),
    ("put_bucket_versioning", {"VersioningConfiguration": {"Status": "Suspended"}}, "s3:PutBucketVersioning"),
    ("put_bucket_encryption", {"ServerSideEncryptionConfiguration": SSE}, "s3:PutEncryptionConfiguration"),
    ("delete_bucket_encryption", {}, "s3:PutEncryptionConfiguration"),
    (
        "put_object_lock_configuration",
        {"ObjectLockConfiguration": {"ObjectLockEnabled": "Enabled"}},
        "s3:PutBucketObjectLockConfiguration",
    ),
    ("delete_public_access_block", {}, "s3:PutBucketPublicAccessBlock"),
    ("delete_bucket", {}, "s3:DeleteBucket"),
)

ATTEMPTS = [
    # Roles that write cannot delete, and roles that delete cannot write.
    *(Attempt(who, "s3.delete_object", version, "s3:DeleteObjectVersion", "explicitDeny") for who in WRITERS),
    *(Attempt(who, "s3.delete_object", snapshot, "s3:DeleteObject", "explicitDeny") for who in FUNCTION_ROLES),
    *(Attempt(who, "s3.put_object", put("snapshot.db.zst"), "s3:PutObject") for who in DELETING),
    *(Attempt(who, "s3.put_object", put("manifest.json"), "s3:PutObject") for who in DELETING),
    *(Attempt(who, "s3.put_object", put("n1/bundle.tar", "SecretsBucket"), "s3:PutObject") for who in DELETING),
    Attempt("RollupRole", "s3.delete_object", version, "s3:DeleteObjectVersion"),  # it may delete only segments
    Attempt(
        "BackupFailedRole",
        "s3.delete_object",
        lambda g: {**g.object_params("manifest.json"), "VersionId": "any"},
        "s3:DeleteObjectVersion",
    ),
    # Roles that read snapshots cannot read secrets, and the role that writes secrets cannot read them back.
    *(Attempt(who, "s3.get_object", bundle, "s3:GetObject", "explicitDeny") for who in READERS),
    Attempt("BackupSecretsRole", "s3.get_object", bundle, "s3:GetObject"),
    Attempt("BackupSecretsRole", "s3.get_object", snapshot, "s3:GetObject"),
    Attempt("BackupSecretsRole", "s3.put_object", put("snapshot.db.zst"), "s3:PutObject"),
    Attempt("BackupSnapshotRole", "s3.put_object", put("n1/bundle.tar", "SecretsBucket"), "s3:PutObject"),
    # The gate stores an emergency backup, but cannot declare it verified.
    Attempt("RestorePhaseRole", "s3.put_object", put("verified.json"), "s3:PutObject"),
    # The Lock role can only lock.
    Attempt("BackupLockRole", "s3.get_object", snapshot, "s3:GetObject"),
    Attempt("BackupLockRole", "s3.put_object", put("manifest.json"), "s3:PutObject"),
    Attempt("BackupLockRole", "s3.put_object_legal_hold", release_hold, "s3:PutObjectLegalHold", "explicitDeny"),
    Attempt("BackupLockRole", "s3.put_object_retention", bypass_lock, "s3:BypassGovernanceRetention", "explicitDeny"),
    Attempt("BackupVerifyRole", "s3.put_object_retention", bypass_lock, "s3:PutObjectRetention", "explicitDeny"),
    Attempt("reader without the key", "s3.get_object", snapshot, "kms:Decrypt"),
    # An administrator, whose own policies allow everything.
    *(
        Attempt("admin", f"s3.{operation}", bucket(name, **more), action, "explicitDeny")
        for name in BUCKETS
        for operation, more, action in CHANGES
    ),
    Attempt("admin", "s3.get_object", bundle, "s3:GetObject", "explicitDeny"),
    Attempt("admin", "s3.delete_object", version, "s3:DeleteObjectVersion", "explicitDeny"),
    Attempt("admin", "s3.delete_object", snapshot, "s3:DeleteObject", "explicitDeny"),
    Attempt(
        "admin",
        "s3.put_object_legal_hold",
        release_hold,
        "s3:PutObjectLegalHold",
        "explicitDeny",
    ),
    Attempt("admin", "s3.put_object_retention", bypass_lock, "s3:PutObjectRetention", "explicitDeny"),
    Attempt("admin", "s3.delete_object", version_bypassing_lock, "s3:DeleteObjectVersion", "explicitDeny"),
    Attempt(
        "BackupRetainRole", "s3.delete_object", version_bypassing_lock, "s3:BypassGovernanceRetention", "explicitDeny"
    ),
    # Wrong key, wrong encryption or no TLS: denied even to a role that otherwise has access to the object.
    *(
        Attempt("BackupSealRole", "s3.put_object", put("manifest.json", **more), "s3:PutObject", "explicitDeny")
        for more in (
            {"ServerSideEncryption": "aws:kms", "SSEKMSKeyId": lambda g: g.other_key},
            {"ServerSideEncryption": "AES256"},
            {"SSECustomerAlgorithm": "AES256", "SSECustomerKey": "0" * 32},
        )
    ),
    Attempt("BackupSealRole", "s3.put_object", put("manifest.json"), "s3:PutObject", "explicitDeny", plain_http=True),
    Attempt("BackupVerifyRole", "s3.get_object", snapshot, "s3:GetObject", "explicitDeny", plain_http=True),
    # The administrator of another account.
    *(
        Attempt("foreign", f"s3.{operation}", parameters, action, "explicitDeny")
        for operation, parameters, action in (
            ("get_object", snapshot, "s3:GetObject"),
            ("put_object", put("manifest.json"), "s3:PutObject"),
            ("delete_object", version, "s3:DeleteObjectVersion"),
            ("list_objects_v2", bucket("SnapshotsBucket"), "s3:ListBucket"),
            ("get_object", bundle, "s3:GetObject"),
            ("put_bucket_policy", bucket("SnapshotsBucket", Policy="{}"), "s3:PutBucketPolicy"),
        )
    ),
    # People.
    *(Attempt(who, "s3.get_object", snapshot, "s3:GetObject") for who in ("auditor", "operator", "approver")),
    *(Attempt(who, "s3.get_object", bundle, "s3:GetObject", "explicitDeny") for who in ("auditor", "operator", "both")),
    Attempt("auditor", "s3.put_object", put("manifest.json"), "s3:PutObject"),
    *(
        Attempt(
            who,
            "stepfunctions.start_execution",
            lambda g: {"stateMachineArn": g.output("RestoreMachineArn")},
            "states:StartExecution",
            decision,
        )
        for who, decision in (
            ("auditor", "implicitDeny"),
            ("approver", "explicitDeny"),
            ("both", "explicitDeny"),
            ("BreakGlassRole", "implicitDeny"),
        )
    ),
    *(
        Attempt(
            who,
            "stepfunctions.send_task_success",
            lambda _: {"taskToken": "t", "output": "{}"},
            "states:SendTaskSuccess",
            decision,
        )
        for who, decision in (
            ("auditor", "implicitDeny"),
            ("operator", "explicitDeny"),
            ("both", "explicitDeny"),
            ("RestoreApprovalRole", "implicitDeny"),
            ("RestorePhaseRole", "implicitDeny"),
        )
    ),
    Attempt(
        "operator",
        "s3.put_object_legal_hold",
        release_hold,
        "s3:PutObjectLegalHold",
        "explicitDeny",
    ),
    Attempt(
        "auditor",
        "secretsmanager.get_secret_value",
        lambda _: {"SecretId": f"holdfast/{CLUSTER}/etcd"},
        "secretsmanager:GetSecretValue",
    ),
    # Each function is limited to its own job.
    Attempt(
        "BackupVerifyRole",
        "kms.sign",
        lambda g: {
            "KeyId": g.output("SigningKeyArn"),
            "Message": b"0" * 32,
            "MessageType": "DIGEST",
            "SigningAlgorithm": "ECDSA_SHA_256",
        },
        "kms:Sign",
    ),
    Attempt(
        "BackupSealRole",
        "kms.decrypt",
        lambda g: {"KeyId": g.output("SecretsKeyArn"), "CiphertextBlob": b"0"},
        "kms:Decrypt",
    ),
    Attempt(
        "BackupVerifyRole",
        "secretsmanager.get_secret_value",
        lambda _: {"SecretId": f"holdfast/{CLUSTER}/etcd"},
        "secretsmanager:GetSecretValue",
    ),
    Attempt(
        "BackupSnapshotRole",
        "secretsmanager.get_secret_value",
        lambda _: {"SecretId": "another/secret"},
        "secretsmanager:GetSecretValue",
    ),
    *(
        Attempt(
            who,
            "secretsmanager.get_secret_value",
            lambda _: {"SecretId": RESTORE_TOKEN},
            "secretsmanager:GetSecretValue",
            "explicitDeny",
        )
        for who in ("BackupSnapshotRole", "CaptureRole")
    ),
    Attempt(
        "StateMachineRole",
        "lambda.invoke",
        lambda _: {"FunctionName": "holdfast-restore-phase"},
        "lambda:InvokeFunction",
    ),
    Attempt(
        "ScheduleRole", "lambda.invoke", lambda _: {"FunctionName": "holdfast-backup-retain"}, "lambda:InvokeFunction"
    ),
    Attempt("RestoreStateMachineRole", "s3.get_object", snapshot, "s3:GetObject"),
]


@pytest.mark.parametrize("attempt", ATTEMPTS, ids=str)
def test_forbidden_call_is_denied(attempt: Attempt, ground: RoleScene) -> None:
    with pytest.raises(ClientError) as refused:
        attempt.send(ground)
    assert refused.value.response["Error"]["Code"] in REFUSALS
    last = ground.last_trial()
    assert (last["action"], last["decision"]) == (attempt.action, attempt.decision)


PERMITTED = [
    Attempt("BackupVerifyRole", "s3.get_object", snapshot, ""),
    Attempt("RestorePhaseRole", "s3.get_object", bundle, ""),
    Attempt("RestorePhaseRole", "secretsmanager.get_secret_value", lambda _: {"SecretId": RESTORE_TOKEN}, ""),
    # Not the backup's own manifest, which later tests read.
    Attempt("BackupSealRole", "s3.put_object", put("trial/manifest.json", ServerSideEncryption="aws:kms"), ""),
    Attempt("admin", "s3.get_object", snapshot, ""),
    Attempt(
        "admin",
        "s3.put_object_legal_hold",
        lambda g: {**g.object_params("verified.json"), "LegalHold": {"Status": "ON"}},
        "",
    ),
    Attempt("auditor", "s3.get_object", lambda g: g.object_params("manifest.json"), ""),
]


@pytest.mark.parametrize("attempt", PERMITTED, ids=str)
def test_similar_permitted_call_succeeds_as_a_control(attempt: Attempt, ground: RoleScene) -> None:
    attempt.send(ground)


def api_of(ground: RoleScene, who: str) -> HttpClient:
    ground.client(who, "sts")
    return HttpClient(ground.product.info.api, ground.sessions[who])


RESTORES = f"/clusters/{CLUSTER}/restores"


@pytest.mark.parametrize(
    ("who", "path"),
    [
        ("operator", f"{RESTORES}/{CLUSTER}-run/approval"),
        ("both", f"{RESTORES}/{CLUSTER}-run/approval"),
        ("approver", RESTORES),
        ("approver", f"/clusters/{CLUSTER}/members/n1/replacement"),
        ("approver", f"/clusters/{CLUSTER}/certificate-requests/approval"),
    ],
)
def test_api_denies_approvals_to_operators_and_changes_to_approvers(who: str, path: str, ground: RoleScene) -> None:
    assert api_of(ground, who).post(path, {}).status == 403
    last = ground.last_trial()
    assert (last["action"], last["decision"]) == ("execute-api:Invoke", "explicitDeny")


def test_api_lets_operators_start_restores_and_approvers_approve_them(ground: RoleScene) -> None:
    for who, path in (("operator", RESTORES), ("approver", f"{RESTORES}/{CLUSTER}-run/approval")):
        assert api_of(ground, who).post(path, {"no": "such field"}).value["code"] == "input_invalid"


def test_each_object_policy_adds_one_level_of_access(ground: RoleScene) -> None:
    product, secret = ground.product, ("secret/svc-2-tls", "-n", "team-03")
    policies = [physical_id(product, f"{name}Policy") for name in ("Auditor", "ObjectReader", "SecretReveal")]
    roles = [make_role(product.client("iam"), f"objects-{count}", *policies[:count]) for count in (1, 2, 3)]
    get = ("get", CLUSTER, ground.backup, *secret)

    def outcome_of(role: str, name: str, *arguments: str) -> str:
        services = services_as(product, session_as(product, role, name))
        result = holdfast("object", *arguments, "-o", "json", services=services)
        return str(result.error["code"]) if result.code else "ok"

    assert outcome_of(roles[0], "person", "find", CLUSTER, *secret) == "ok"
    assert outcome_of(roles[0], TRIAL, *get) == "storage_access_denied"
    assert outcome_of(roles[1], "person", *get) == "ok"
    assert outcome_of(roles[1], TRIAL, *get, "--reveal") == "reveal_denied"
    assert outcome_of(roles[2], "person", *get, "--reveal") == "ok"
    assert outcome_of(physical_id(product, "BreakGlassRole"), "person", *get, "--reveal") == "ok"


def test_the_api_finds_and_shows_objects(ground: RoleScene) -> None:
    api, secret = api_of(ground, "operator"), "kind=secret&namespace=team-03&name=svc-2-tls"
    (found,) = api.get(f"/clusters/{CLUSTER}/objects?{secret}").value["objects"]
    backup = f"/clusters/{CLUSTER}/backups/{found['last_backup']}"
    assert set(api.get(f"{backup}/object?{secret}").value["object"]["data"].values()) == {"***"}
    assert api.get(f"{backup}/objects?namespace=team-03").value["objects"]
    assert api.get(f"{backup}/changes/{found['last_backup']}").value["changes"] == []


def test_a_pipeline_registers_changes_and_removes_clusters_without_reading_secrets(
    ground: RoleScene, tmp_path: Path
) -> None:
    product, file = ground.product, tmp_path / "from-git.json"
    spec = product.apply("from-git").model_dump(mode="json", exclude_defaults=True)
    policies = [physical_id(product, f"{name}Policy") for name in ("Auditor", "Registrar")]
    role = make_role(product.client("iam"), "pipeline", *policies)
    services = services_as(product, session_as(product, role, TRIAL))
    for cron in ("0 2 1 1 *", "0 3 1 1 *"):
        file.write_text(json.dumps(spec | {"schedule": {"cron": cron}}))
        result = holdfast("cluster", "apply", "-f", str(tmp_path), services=services)
        assert (result.code, "secrets were not checked" in result.stderr) == (0, True), result.stderr
        assert "audit trail" not in result.stderr
    assert product.services.schedules.get("from-git") is not None
    assert holdfast("cluster", "remove", "from-git", services=services).code == 0
    assert product.services.schedules.get("from-git") is None


def test_only_importers_turn_files_into_signed_backups(ground: RoleScene, tmp_path: Path) -> None:
    product, cluster, file = ground.product, "importing", tmp_path / "snapshot.db"
    product.apply(cluster)
    file.write_bytes(dated_snapshot(now() - timedelta(days=90)))
    policies = [physical_id(product, f"{name}Policy") for name in ("Auditor", "Operator", "Importer")]
    operator, importer = (make_role(product.client("iam"), f"imports-{count}", *policies[:count]) for count in (2, 3))
    services = services_as(product, session_as(product, importer, "person"))
    command = ("backup", "import", cluster, str(file), "--with", str(pki_folder(tmp_path)), "--name", "old", "-ojson")

    def status_of_import() -> str:
        run = holdfast(*command, services=services).value["started"]["run_id"]
        machine = product.info.outputs["StateMachineArn"].replace(":stateMachine:", ":execution:")
        return str(product.wait_for_end(f"{machine}:{run}")["status"])

    def interrupt(_done: int) -> None:
        raise InterruptedError

    denied = holdfast(*command, services=services_as(product, session_as(product, operator, TRIAL)))
    assert "ImporterPolicy" in denied.error["hint"]
    with check_file(services, cluster, file) as checked, pytest.raises(InterruptedError):
        start_import(services, checked, "seed", progress=interrupt)
    assert product.unfinished_uploads(cluster) == []
    product.services.leases.acquire(cluster, "other", now=now(), expires_at=now() + timedelta(hours=1))
    assert status_of_import() == "FAILED"
    product.services.leases.release(cluster, "other")
    assert status_of_import() == "SUCCEEDED"
    for reader in (product.services.reader, product.services.secrets_reader):
        assert list(reader.list(f"{cluster}/imports/")) == []
    shown = holdfast("backup", "show", cluster, "old", "-o", "json", services=services).value
    assert (shown["signature"], len(shown["manifest"]["bundles"])) == ("valid", 1)
    assert shown["verification"]["database"]["live_keys"] == checked.database.live_keys


def test_presigned_url_has_only_the_permissions_of_the_signing_role(ground: RoleScene) -> None:
    url = ground.client("BackupVerifyRole", "s3", config=Config(signature_version="s3v4")).generate_presigned_url(
        "get_object", Params=bundle(ground), ExpiresIn=60
    )
    with pytest.raises(urllib.error.HTTPError) as refused:
        urllib.request.urlopen(url)  # noqa: S310 - the stack's own URL
    assert refused.value.code == 403
    assert ground.last_trial()["decision"] == "explicitDeny"
