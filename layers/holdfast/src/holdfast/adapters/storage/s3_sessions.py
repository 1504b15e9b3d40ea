"""AWS sessions for stores, which use an assumed role or the keys in a secret.

Both kinds refresh while in use, so long operations survive session expiry and key rotation.

The command line uses the caller's own credentials to read a store's secrets and assume its roles.
"""

from collections.abc import Callable
from datetime import UTC, datetime, timedelta
from functools import cache
from typing import Any

import botocore.session
from botocore.credentials import AssumeRoleCredentialFetcher, CredentialResolver, DeferredRefreshableCredentials
from botocore.loaders import create_loader

from holdfast.adapters.aws import AwsSession, client_config
from holdfast.models.storage import RoleSpec, StoreKeys

# AWS's maximum for role chaining. It applies here because Lambda functions already run under a role
# (https://docs.aws.amazon.com/IAM/latest/UserGuide/id_roles.html).
SESSION_S = 3600
# botocore tries to refresh a session once it has less than ADVISORY_REFRESH_S left. With less than MANDATORY_REFRESH_S
# left, a failed refresh is an error. A presigned URL expires with its session, so refreshing halfway through the
# session keeps every new URL valid for at least 30 minutes.
ADVISORY_REFRESH_S, MANDATORY_REFRESH_S = 35 * 60, 30 * 60
# Keys are reread after this many seconds. If that fails, the old keys stay in use for one more such period.
KEYS_TTL_S = 300


def _utc_now() -> datetime:
    return datetime.now(UTC)


class _Provider:
    """The session's only botocore credential provider."""

    METHOD = CANONICAL_NAME = "holdfast-store"

    def __init__(
        self, refresh: Callable[[], dict[str, Any]], advisory_s: int, mandatory_s: int, now: Callable[[], datetime]
    ) -> None:
        self._refresh, self._advisory_s, self._mandatory_s, self._now = refresh, advisory_s, mandatory_s, now

    def load(self) -> Any:
        credentials = DeferredRefreshableCredentials(self._refresh, self.METHOD, time_fetcher=self._now)
        # Unlike its base class, DeferredRefreshableCredentials takes no refresh timeouts in its constructor.
        credentials._advisory_refresh_timeout = self._advisory_s
        credentials._mandatory_refresh_timeout = self._mandatory_s
        return credentials


def assumed_session(source: AwsSession, role: RoleSpec, *, endpoint_url: str | None = None) -> AwsSession:
    """Return a session that assumes the role on its first request. `endpoint_url` overrides the STS endpoint."""

    def sts_client(service: str, **identity: str) -> Any:
        return source.client(service, endpoint_url=endpoint_url, config=client_config(), **identity)

    arguments = {"RoleSessionName": role.session_name, "DurationSeconds": SESSION_S}
    if role.external_id is not None:
        arguments["ExternalId"] = role.external_id
    # Without `expiry_window_seconds`, the fetcher's own cache would return the old session.
    fetcher = AssumeRoleCredentialFetcher(
        sts_client, source.get_credentials(), role.arn, extra_args=arguments, expiry_window_seconds=ADVISORY_REFRESH_S
    )
    return _session(source, _Provider(fetcher.fetch_credentials, ADVISORY_REFRESH_S, MANDATORY_REFRESH_S, _utc_now))


def access_key_session(
    source: AwsSession, read: Callable[[], StoreKeys], *, now: Callable[[], datetime] = _utc_now
) -> AwsSession:
    """Return a session that calls `read` before its first request, then every five minutes of use.

    If `read` fails, the cached keys stay in use until they are ten minutes old. After that, its errors propagate
    unchanged.
    """

    def fetch() -> dict[str, Any]:
        keys = read()
        return {
            "access_key": keys.access_key,
            "secret_key": keys.secret_key.get_secret_value(),
            "token": keys.session_token.get_secret_value() if keys.session_token else None,
            "expiry_time": (now() + timedelta(seconds=3 * KEYS_TTL_S)).isoformat(),
        }

    return _session(source, _Provider(fetch, 2 * KEYS_TTL_S, KEYS_TTL_S, now))


@cache
def _model_loader() -> Any:
    """Return a shared loader: loading the S3 service model is far slower than creating a client."""
    return create_loader()


def _session(source: AwsSession, provider: _Provider) -> AwsSession:
    import boto3  # slow to import, and most stores need no session of their own

    profile = source.profile_name
    inner = botocore.session.Session(profile=None if profile == "default" else profile)
    inner.register_component("data_loader", _model_loader())
    inner.register_component("credential_provider", CredentialResolver([provider]))
    session: AwsSession = boto3.Session(botocore_session=inner, region_name=source.region_name)
    return session
