"""Read-only lookups of sessions, roles, policies and keys in LocalStack's services, for iam_gate.py."""

import json
import logging
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

from holdfast_emulator.localstack_plugin.iam_actions import Call
from holdfast_emulator.localstack_plugin.iam_keys import KeyUse, key_for_new_object, key_for_stored_object
from holdfast_emulator.localstack_plugin.iam_policy import Principal, as_list

LOG = logging.getLogger("localstack.holdfast.iam")


@dataclass(frozen=True)
class Session:
    """An assumed-role session. `name` is the session name passed to AssumeRole."""

    role: Principal
    name: str
    secret: str = field(default="", repr=False)


def session_of(context: Any) -> Session | None:
    """Return the session for the request's access key (from the header or a presigned URL), or None."""
    from localstack.utils.aws.request_context import extract_access_key_id_from_auth_header
    from moto.sts.models import sts_backends

    key = extract_access_key_id_from_auth_header(context.request.headers)
    query = context.request.args  # a presigned URL, with signature version 4 or 2
    credential = query.get("X-Amz-Credential") or query.get("AWSAccessKeyId")
    key = credential.partition("/")[0] if credential else key
    sessions = sts_backends[context.account_id]["aws"].assumed_roles
    assumed = next((session for session in sessions if session.access_key_id == key), None)
    if assumed is None:
        return None
    return Session(Principal(assumed.role_arn, context.account_id), assumed.session_name, assumed.secret_access_key)


def role_statements(role: Principal) -> list[Mapping[str, Any]]:
    """Return all statements of the role's inline and attached policies. Empty if the role does not exist."""
    iam_role = _role(role)
    if iam_role is None:
        LOG.warning("role %s does not exist", role.arn)
        return []
    attached = [
        version for policy in iam_role.managed_policies.values() for version in policy.versions if version.is_default
    ]
    documents = [*iam_role.policies.values(), *(version.document for version in attached)]
    return [statement for document in documents for statement in _statements(document)]


def trust_statements(role: Principal) -> list[Mapping[str, Any]]:
    iam_role = _role(role)
    return _statements(iam_role.assume_role_policy_document) if iam_role else []


def _role(role: Principal) -> Any:
    from moto.iam.models import iam_backends

    roles, name = iam_backends[role.account]["aws"].roles, role.arn.rpartition("/")[2]
    return next((each for each in list(roles.values()) if each.name == name), None)


def bucket_owner(bucket: str) -> str | None:
    """Return the owning account, or None if the bucket does not exist."""
    from localstack.services.s3.models import s3_stores

    # This map is shared by all accounts and regions.
    owner = s3_stores["000000000000"]["us-east-1"].global_bucket_map.get(bucket)
    return str(owner) if owner else None


def bucket_statements(bucket: str) -> list[Mapping[str, Any]]:
    stored = _bucket(bucket)
    return _statements(stored.policy) if stored is not None and stored.policy else []


def resolve_arn(service: str, name: str, account: str, region: str) -> str:
    """Resolve the name of a secret, key or stack to its ARN."""
    if name.startswith("arn:"):
        return name
    if service == "cloudformation":
        return _stack_arn(name, account, region)
    if service == "secretsmanager":
        secret = _secret(name, account, region)
        return str(secret.arn) if secret else f"arn:aws:secretsmanager:{region}:{account}:secret:{name}"
    from localstack.services.kms.models import kms_stores

    alias = kms_stores[account][region].aliases.get(name)
    key = alias.metadata["TargetKeyId"] if alias else name
    return f"arn:aws:kms:{region}:{account}:key/{key}"


def key_use(call: Call) -> KeyUse | None:
    """Return the customer managed key that encrypts the call's resource, if any."""
    use: KeyUse | None = None
    match call.service:
        case "s3":
            use = _object_key(call)
        case "sns":
            use = _topic_key(call)
        case "secretsmanager":
            use = _secret_key(call)
    if use is None or use.key.endswith("alias/aws/secretsmanager"):
        return None
    return KeyUse(resolve_arn("kms", use.key, call.account, call.region), use.context)


def _object_key(call: Call) -> KeyUse | None:
    p = call.parameters
    bucket, key = _bucket(p.get("Bucket") or ""), p.get("Key")
    if bucket is None or not key:
        return None
    if call.operation in ("PutObject", "CopyObject", "CreateMultipartUpload"):
        return key_for_new_object(bucket.name, bucket.encryption_rule, p)
    upload = bucket.multiparts.get(p.get("UploadId"))
    version = p.get("VersionId")
    stored = bucket.objects.get(key, version) if version else bucket.objects.get(key)
    target = upload.object if upload else stored
    kms_key = getattr(target, "kms_key_id", None)
    if not kms_key:
        return None
    return key_for_stored_object(bucket.name, key, kms_key, with_bucket_key=bool(target.bucket_key_enabled))


def _topic_key(call: Call) -> KeyUse | None:
    from localstack.services.sns.models import sns_stores

    arn = call.parameters.get("TopicArn") or ""
    topic = sns_stores[call.account][call.region].topics.get(arn) or {}
    key = topic.get("attributes", {}).get("KmsMasterKeyId")
    return KeyUse(str(key), {}) if key else None


def _secret_key(call: Call) -> KeyUse | None:
    secret = _secret(call.parameters.get("SecretId") or "", call.account, call.region)
    key = getattr(secret, "kms_key_id", None)
    return KeyUse(str(key), {"SecretARN": str(secret.arn)}) if key else None


def _secret(name: str, account: str, region: str) -> Any:
    from moto.secretsmanager.models import secretsmanager_backends

    return secretsmanager_backends[account][region].secrets.get(name)


def _stack_arn(name: str, account: str, region: str) -> str:
    from localstack.services.cloudformation.stores import cloudformation_stores

    store = cloudformation_stores[account][region]
    stacks = [*store.stacks.values(), *store.stacks_v2.values()]
    arns = (str(stack.stack_id) for stack in stacks if stack.stack_name == name)
    return next(arns, f"arn:aws:cloudformation:{region}:{account}:stack/{name}/")


def _bucket(name: str) -> Any:
    from localstack.services.s3.models import s3_stores

    owner = bucket_owner(name)
    stores = s3_stores[owner].values() if owner else ()
    return next((store.buckets[name] for store in list(stores) if name in store.buckets), None)


def _statements(document: Any) -> list[Mapping[str, Any]]:
    parsed = json.loads(document) if isinstance(document, str) else document
    return list(as_list(parsed["Statement"]))
