"""Check that the stack's functions can decrypt the secrets that they need, and cannot read the others."""

import json
from collections.abc import Iterator, Sequence

from holdfast.common.text.name_lists import summarize
from holdfast.models.cluster import ClusterSpec
from holdfast.models.installation import InstallationFacts, SecretState, StackState
from holdfast.models.plan import Finding, info, warn
from holdfast.objects.rules.api_secrets import RESTORE_TOKEN_SUFFIX, restore_secrets


def secret_key_findings(facts: InstallationFacts, specs: Sequence[ClusterSpec]) -> Iterator[Finding]:
    """Report secrets under another key, such as an earlier stack's. That key's policy may still admit the functions."""
    stack = facts.stack
    if stack is None or not (key := stack.outputs.get("SecretsKeyArn")):
        return
    settings = "\n".join([*(spec.model_dump_json() for spec in specs), *stack.parameters.values()])
    # An object restore may use a cluster's kubeconfig, which the cluster file does not name.
    others = {
        *stack.parameters.values(),
        *(name for spec in specs for name in restore_secrets(spec.id, spec.transport)),
    }
    names = sorted(
        secret.name
        for secret in facts.secrets
        if (json.dumps(secret.name) in settings or secret.name in others)
        and not _is_readable(secret, facts.stack_name, stack, key)
    )
    if names:
        yield warn(
            "secret_key_foreign",
            f"the functions may be unable to decrypt secrets that do not use this stack's key: {summarize(names)}",
            "Re-encrypt each one, unless another stack still uses it: "
            f"aws secretsmanager update-secret --secret-id {names[0]} --kms-key-id {key}",
        )


def restore_token_findings(facts: InstallationFacts, specs: Sequence[ClusterSpec]) -> Iterator[Finding]:
    """Report tokens for restores under a name that the functions for backups may read."""
    tokens = {name for spec in specs if spec.objects_only for name in restore_secrets(spec.id, spec.transport)}
    tokens -= {spec.transport.api_secret for spec in specs}  # backups need these
    stored = tokens.intersection(secret.name for secret in facts.secrets)
    if names := sorted(name for name in stored if not name.endswith(RESTORE_TOKEN_SUFFIX)):
        yield info(
            "restore_token_shared",
            f"the functions that back up can read the credentials for restores in {summarize(names)}",
            "Remove any restore_credentials from the cluster file, and store a new token before the next restore. "
            f"Then: aws secretsmanager delete-secret --secret-id {names[0]}",
        )


def _is_readable(secret: SecretState, stack_name: str, stack: StackState, key_arn: str) -> bool:
    if secret.key.endswith(f"alias/{stack_name}-secrets"):
        # Before this stack existed, the alias belonged to the key of an earlier stack of the same name.
        return not (secret.changed_at and stack.created_at and secret.changed_at < stack.created_at)
    is_aws_managed = not secret.key or secret.key.endswith("alias/aws/secretsmanager")
    return is_aws_managed or secret.key in (key_arn, key_arn.rpartition("/")[2])
