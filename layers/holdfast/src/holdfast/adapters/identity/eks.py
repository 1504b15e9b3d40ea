"""Bearer tokens for Amazon EKS, as `aws eks get-token` makes them.

A token is a presigned request to STS GetCallerIdentity, which EKS sends to learn who signed it. The signature covers
the cluster's name. EKS accepts a token for 15 minutes (aws-iam-authenticator, pkg/token/token.go).
"""

from base64 import urlsafe_b64encode
from collections.abc import Callable
from datetime import datetime, timedelta
from typing import Any

from botocore.config import Config
from pydantic import SecretStr

from holdfast.adapters.aws import AwsErrors, AwsSession

# Signing is local, so a token is replaced long before it or its credentials expire.
_RENEW_AFTER = timedelta(minutes=1)
_ERRORS = AwsErrors(
    unavailable="identity_unavailable",
    denied="identity_access_denied",
    refused="identity_refused",
    denied_hint="if the stack has a permissions boundary, allow sts:AssumeRole on the stack's EKS roles in it",
)


class EksTokens:
    """Makes tokens for one cluster with the session's credentials."""

    def __init__(self, session: AwsSession, name: str, region: str, clock: Callable[[], datetime]) -> None:
        self._name, self._clock = name, clock
        # EKS accepts only the public hosts of STS, so AWS_ENDPOINT_URL must not apply.
        config = Config(ignore_configured_endpoint_urls=True)
        self._sts = session.client("sts", region_name=region, config=config)
        self._sts.meta.events.register("before-sign.sts.GetCallerIdentity", self._name_cluster)
        self._token: tuple[SecretStr, datetime] | None = None

    def current(self) -> SecretStr:
        """Return a token that stays valid for several minutes. Raises the `identity_…` errors."""
        now = self._clock()
        if self._token is None or now - self._token[1] >= _RENEW_AFTER:
            with _ERRORS.translate(f"get credentials for the EKS cluster {self._name}"):
                url = self._sts.generate_presigned_url("get_caller_identity", ExpiresIn=60, HttpMethod="GET")
            self._token = SecretStr(f"k8s-aws-v1.{urlsafe_b64encode(url.encode()).decode().rstrip('=')}"), now
        return self._token[0]

    def _name_cluster(self, request: Any, **_: Any) -> None:
        request.headers["x-k8s-aws-id"] = self._name
