"""Helpers for the AWS adapters: client configuration, and translation of botocore exceptions into Holdfast errors.

Errors are translated once botocore's retries are exhausted. S3 reports errors differently and has its own
translation in adapters/storage/failures.py.
"""

from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass
from datetime import UTC, datetime
from email.utils import parsedate_to_datetime
from typing import Any, Protocol

from botocore.config import Config
from botocore.exceptions import (
    BotoCoreError,
    ClientError,
    CredentialRetrievalError,
    HTTPClientError,
    LoginError,
    NoCredentialsError,
    NoRegionError,
    PartialCredentialsError,
    RefreshWithMFAUnsupportedError,
    SSLError,
    SSOError,
    TokenRetrievalError,
)
from botocore.exceptions import ConnectionError as NoConnectionError

from holdfast.errors import HoldfastError, PermanentError, TransientError

_RETRYABLE_CODES = frozenset(
    {
        "InternalFailure",
        "InternalServerError",
        "InternalServiceError",
        "KMSThrottlingException",
        "KmsThrottlingException",
        "ProvisionedThroughputExceededException",
        "RequestLimitExceeded",
        "ServiceUnavailable",
        "Throttled",
        "ThrottledException",
        "Throttling",
        "ThrottlingException",
        "TooManyRequestsException",
        "TransactionInProgressException",
    }
)
_DENIED_CODES = frozenset(
    {
        "AccessDenied",
        "AccessDeniedException",
        "AuthorizationError",
        "AuthorizationErrorException",
        "KMSAccessDenied",
        "KMSAccessDeniedException",
        "KmsAccessDeniedException",
        "UnauthorizedOperation",
    }
)
_BAD_CREDENTIALS_CODES = frozenset(
    {
        "ExpiredToken",
        "ExpiredTokenException",
        "IncompleteSignature",
        "InvalidClientTokenId",
        "InvalidSignatureException",
        "SignatureDoesNotMatch",
        "UnrecognizedClientException",
    }
)
_NO_CREDENTIALS = (
    CredentialRetrievalError,
    LoginError,
    NoCredentialsError,
    PartialCredentialsError,
    RefreshWithMFAUnsupportedError,
    SSOError,
    TokenRetrievalError,
)
_LOG_IN_HINT = "log in again, or select a role with this permission (AWS_PROFILE or the AWS_* variables)"


class AwsSession(Protocol):
    """The part of `boto3.Session` that adapters use."""

    @property
    def profile_name(self) -> str: ...

    @property
    def region_name(self) -> str | None: ...

    def get_credentials(self) -> Any: ...

    def client(self, service_name: str, **options: Any) -> Any: ...


def error_code(error: ClientError) -> str:
    return str(error.response.get("Error", {}).get("Code", ""))


def error_text(error: ClientError) -> str:
    """Return the service's error message, or the error code if there is no message."""
    return str(error.response.get("Error", {}).get("Message", "")) or error_code(error)


def is_credentials_error(error: BaseException | None) -> bool:
    """Return whether botocore could not get or renew credentials, or AWS has rejected them."""
    if isinstance(error, ClientError):
        return error_code(error) in _BAD_CREDENTIALS_CODES
    return isinstance(error, _NO_CREDENTIALS)


def find_stack(cloudformation: Any, name: str) -> Mapping[str, Any] | None:
    """Return the stack's DescribeStacks entry, or None if it does not exist. Other errors are not translated."""
    try:
        stack: Mapping[str, Any] = cloudformation.describe_stacks(StackName=name)["Stacks"][0]
    except ClientError as error:
        if "does not exist" in error_text(error):
            return None
        raise
    return stack


def outputs_of(stack: Mapping[str, Any]) -> dict[str, str]:
    return {output["OutputKey"]: output["OutputValue"] for output in stack.get("Outputs", ())}


def tags_of(stack: Mapping[str, Any]) -> dict[str, str]:
    """Return the stack's tags, except those that only AWS may set."""
    return {tag["Key"]: tag["Value"] for tag in stack.get("Tags", ()) if not tag["Key"].startswith("aws:")}


def tag_list(tags: Mapping[str, str]) -> list[dict[str, str]]:
    return [{"Key": key, "Value": value} for key, value in tags.items()]


def clock_skew_s(response: Mapping[str, Any]) -> float | None:
    """Return this machine's time minus the response's Date header, in seconds, or None without a valid header."""
    stamp = response.get("ResponseMetadata", {}).get("HTTPHeaders", {}).get("date", "")
    try:
        return (datetime.now(UTC) - parsedate_to_datetime(stamp)).total_seconds()
    except TypeError, ValueError:
        return None


def is_retryable(code: str, status: int = 0) -> bool:
    """Return whether an error is retryable, given its code and HTTP status (0 if unknown)."""
    return code in _RETRYABLE_CODES or status == 429 or status >= 500


def client_config(*, attempts: int = 5, connections: int = 10, read_timeout: int = 30) -> Config:
    """Return a client configuration with timeouts short enough for calls from Lambda functions."""
    return Config(
        connect_timeout=5,
        read_timeout=read_timeout,
        retries={"mode": "standard", "total_max_attempts": attempts},
        max_pool_connections=connections,
    )


@dataclass(frozen=True)
class AwsErrors:
    """An adapter's default error codes, and its hint for denied calls."""

    unavailable: str
    denied: str
    refused: str
    denied_hint: str

    @contextmanager
    def translate(self, action: str) -> Iterator[None]:
        """Translate botocore exceptions. `action` completes "could not …" in the message."""
        try:
            yield
        except ClientError as error:
            raise self._response_error(error, action) from error
        except BotoCoreError as error:
            raise self._request_error(error, action) from error

    def _response_error(self, error: ClientError, action: str) -> HoldfastError:
        code, message = error_code(error), error_text(error)
        status = int(error.response.get("ResponseMetadata", {}).get("HTTPStatusCode", 0))
        if is_retryable(code, status):
            return TransientError(self.unavailable, f"could not {action}: {code or status}: {message}")
        if code in _BAD_CREDENTIALS_CODES:
            return PermanentError(self.denied, f"could not {action}: invalid credentials: {message}", hint=_LOG_IN_HINT)
        if code in _DENIED_CODES:
            return PermanentError(self.denied, f"could not {action}: {message}", hint=self.denied_hint)
        return PermanentError(self.refused, f"could not {action}: {code}: {message}")

    def _request_error(self, error: BotoCoreError, action: str) -> HoldfastError:
        """Translate an error for a request that was not sent or got no response."""
        if isinstance(error, _NO_CREDENTIALS):
            return PermanentError(self.denied, f"could not {action}: {error}", hint=_LOG_IN_HINT)
        if isinstance(error, NoRegionError):
            return PermanentError(self.refused, f"could not {action}: no region is set", hint="set AWS_REGION")
        if isinstance(error, SSLError):
            hint = "if the endpoint uses a private CA, set AWS_CA_BUNDLE"
            return PermanentError(self.refused, f"could not {action}: {error}", hint=hint)
        if isinstance(error, HTTPClientError | NoConnectionError):
            hint = "check the network and the endpoint's host name"
            return TransientError(self.unavailable, f"could not {action}: {error}", hint=hint)
        return PermanentError(self.refused, f"could not {action}: {type(error).__name__}: {error}")
