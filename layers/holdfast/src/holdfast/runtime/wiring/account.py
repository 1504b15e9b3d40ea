"""The CLI user's AWS account, for commands that work without a stack."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from collections.abc import Mapping

    from pydantic import SecretStr

    from holdfast.adapters.aws import AwsSession
    from holdfast.adapters.aws_account.base import EksAccount, InstallationProbe
    from holdfast.adapters.credentials.writer import SecretWriter
    from holdfast.adapters.storage.s3 import S3Bucket
    from holdfast.models.eks import EksRoles
    from holdfast.models.storage import StoreKeys


class Account:
    """An AWS account, which need not contain a stack yet."""

    def __init__(self, session: AwsSession, endpoint_url: str | None) -> None:
        self._session = session
        self._endpoint_url = endpoint_url

    def _client(self, service: str) -> Any:
        from holdfast.adapters.aws import client_config

        return self._session.client(service, endpoint_url=self._endpoint_url, config=client_config(attempts=3))

    @property
    def installation(self) -> InstallationProbe:
        from holdfast.adapters.aws_account.aws import AwsInstallation

        return AwsInstallation(self._client)

    @property
    def region(self) -> str:
        return self._session.region_name or ""

    @property
    def eks(self) -> EksAccount:
        from holdfast.adapters.aws_account.eks import AwsEks

        return AwsEks(self._client("eks"))

    def eks_roles(self, stack: str) -> EksRoles:
        """Return the stack's roles for EKS clusters. Raises PermanentError `stack_not_ready`."""
        from holdfast.adapters.aws import outputs_of
        from holdfast.errors import PermanentError
        from holdfast.models.eks import EksRoles

        outputs = outputs_of(self._describe(stack))
        if "EksBackupRoleArn" not in outputs:
            text = f"the stack {stack} has no roles for EKS clusters"
            raise PermanentError("stack_not_ready", text, hint="Update it to this release: holdfast deploy")
        return EksRoles(outputs["EksBackupRoleArn"], outputs["EksRestoreRoleArn"])

    def bucket_reader(self, name: str) -> S3Bucket:
        """Return a reader for any bucket. It asks for no S3 checksums, which some stores reject."""
        from holdfast.adapters.storage.s3 import S3Bucket
        from holdfast.adapters.storage.s3_client import s3_client
        from holdfast.models.storage import StoreAddress

        client = s3_client(self._session, StoreAddress(checksums="none"), endpoint_url=self._endpoint_url)
        return S3Bucket(client, name, checksums="none")

    def access_keys(self) -> SecretStr | None:
        """Return the profile's keys as the JSON of a store's secret, unless they are temporary."""
        import json

        from pydantic import SecretStr

        credentials = self._session.get_credentials()
        if credentials is None or credentials.token:
            return None
        return SecretStr(json.dumps({"access_key": credentials.access_key, "secret_key": credentials.secret_key}))

    def secrets(self, stack: str) -> SecretWriter:
        """Return a writer that encrypts secrets with the stack's secrets key, and gives new ones the stack's tags.

        The Lambda functions can decrypt secrets only with that key.
        """
        from holdfast.adapters.aws import outputs_of, tags_of
        from holdfast.adapters.credentials.secretsmanager_writer import SecretsManagerWriter

        described = self._describe(stack)
        # Prefer the ARN: a later stack of the same name takes over the alias, which then hides the secret's real key.
        key = outputs_of(described).get("SecretsKeyArn", f"alias/{stack}-secrets")
        return SecretsManagerWriter(self._client("secretsmanager"), key, tags_of(described))

    def _describe(self, stack: str) -> Mapping[str, Any]:
        """Describe the stack. The result is empty if it is missing, or if the caller may only write secrets."""
        from holdfast.adapters.aws import AwsErrors, find_stack
        from holdfast.errors import PermanentError

        errors = AwsErrors(
            unavailable="aws_unavailable", denied="aws_access_denied", refused="aws_refused", denied_hint=""
        )
        try:
            with errors.translate(f"describe the stack {stack}"):
                return find_stack(self._client("cloudformation"), stack) or {}
        except PermanentError as error:
            if error.code != errors.denied:
                raise
            return {}


def configured_keys(profile: str | None) -> tuple[StoreKeys | None, str]:
    """Return the permanent access keys of the AWS variables or of a profile, and where they are from.

    Nothing is asked of a metadata service or a login: their keys would expire. Raises InvalidInputError
    `aws_profile_unknown` or `secret_malformed`.
    """
    import os

    import botocore.session
    from botocore.exceptions import BotoCoreError
    from pydantic import ValidationError

    from holdfast.errors import InvalidInputError
    from holdfast.models.storage import StoreKeys

    names = ("aws_access_key_id", "aws_secret_access_key", "aws_session_token")
    settings = {name: os.environ.get(name.upper()) for name in names}
    origin = "AWS_ACCESS_KEY_ID"
    if profile or not settings["aws_access_key_id"]:
        session = botocore.session.Session(profile=profile)
        try:
            settings = session.get_scoped_config()
        except BotoCoreError as error:
            hint = "Unset AWS_PROFILE, or list the profiles: aws configure list-profiles"
            raise InvalidInputError("aws_profile_unknown", str(error), hint=hint) from error
        origin = f"the AWS profile {session.get_config_variable('profile') or 'default'}"
    access_key, secret_key, token = ((settings.get(name) or "").strip() for name in names)
    if token or not (access_key and secret_key):
        return None, origin
    try:
        return StoreKeys.model_validate({"access_key": access_key, "secret_key": secret_key}), origin
    except ValidationError:
        text = f"the access keys from {origin} contain spaces or unprintable characters"
        raise InvalidInputError("secret_malformed", text, hint="Copy them again.") from None
