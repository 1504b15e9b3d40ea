"""Get the user's AWS credentials once for each command, and name the command that renews them.

STS accepts an MFA code only once, and a `credential_process` may prompt too. So all sessions of a command share each
profile's credentials, which `GlobalOptions.logins` holds.
"""

import getpass
import os
import shlex
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from typing import Any

from botocore.credentials import AssumeRoleCredentialFetcher, Credentials, DeferredRefreshableCredentials
from botocore.exceptions import BotoCoreError, ClientError, HTTPClientError, ParamValidationError, ProfileNotFound
from botocore.exceptions import ConnectionError as NoConnectionError

from holdfast.adapters.aws import AwsErrors, client_config, is_credentials_error
from holdfast.cli.options import GlobalOptions, Login
from holdfast.errors import HoldfastError, InvalidInputError, PermanentError
from holdfast.runtime.wiring.session import BotocoreSession

# The key in `GlobalOptions.logins` for credentials that come from variables.
_VARIABLES = ""
_NEW_CODE = "Run the command again, and enter a code that you have not used yet."
_NO_TERMINAL = "Run the command on a terminal, or export the role's keys first: aws configure export-credentials"
_ROLE_ARGUMENTS = {"role_session_name": "RoleSessionName", "external_id": "ExternalId"}
# botocore does not wrap these errors when a `credential_process` is missing or prints invalid output.
_PROCESS_ERRORS = (OSError, ValueError, KeyError, AttributeError, RuntimeError)


def open_session(options: GlobalOptions, default_region: str | None = None) -> BotocoreSession:
    """Return a session that has the credentials which this command already got for the profile, if any.

    Raises InvalidInputError `aws_profile_unknown`, and PermanentError `aws_credentials_missing`.
    """
    with _login_errors("Correct the file. To list its profiles: aws configure list-profiles"):
        session = BotocoreSession(options.profile, options.region)
        if session.region_name is None:
            session = BotocoreSession(options.profile, default_region)
    key = _key(options, session)
    if key not in options.logins:
        hint = _login_hint(session, key)
        with _login_errors(hint):
            options.logins[key] = Login(session.get_credentials(), hint)
    session.use_credentials(options.logins[key].credentials)
    return session


def log_in(options: GlobalOptions, session: BotocoreSession) -> None:
    """Have botocore fetch the keys now, so that it prompts before any spinner or thread starts.

    Raises `aws_credentials_missing`, `aws_access_denied`, `aws_unavailable` or `aws_refused`.
    """
    login = options.logins[_key(options, session)]
    with _login_errors(login.hint):
        login.credentials.get_frozen_credentials()


def share_mfa_code(options: GlobalOptions, other_profile: str | None) -> None:
    """If the command's profile and another assume their roles with one MFA device, get both with one code.

    Call this before the first connection. Raises the same errors as `open_session` and `log_in`.
    """
    if not other_profile or options.logins:
        return
    with _login_errors(""):
        own = BotocoreSession(options.profile, options.region)
        profiles = own.botocore.full_config["profiles"]
    roles = {name: profiles.get(name, {}) for name in (_key(options, own), other_profile)}
    devices = {(role.get("mfa_serial"), role.get("source_profile")) for role in roles.values()}
    device, source = devices.pop()
    if len(roles) == 1 or devices or not (device and source) or source in roles:
        return
    with _login_errors(_login_hint(own, source)):
        user = BotocoreSession(source, own.region_name)
        if user.get_credentials() is None or user.get_credentials().token:  # GetSessionToken needs permanent keys
            return
        code = getpass.getpass(f"Enter MFA code for {device}: ")
        keys = user.client("sts", config=client_config()).get_session_token(SerialNumber=device, TokenCode=code)
    for name, role in roles.items():
        options.logins[name] = Login(_assumed(user, keys["Credentials"], role), _NEW_CODE)


def explain_expiry(options: GlobalOptions, error: Exception) -> HoldfastError | None:
    """Return the error with the commands that log in again, or None unless the user's credentials have caused it."""
    hints = dict.fromkeys(login.hint for login in options.logins.values())
    if not isinstance(error, HoldfastError):
        if not is_credentials_error(error):
            return None
        return PermanentError("aws_credentials_missing", f"invalid AWS credentials: {error}", hint=" ".join(hints))
    cause = error.__cause__
    while isinstance(cause, HoldfastError):
        cause = cause.__cause__
    # A store may have rejected keys of its own.
    is_from_store = error.code == "storage_credentials" and isinstance(cause, ClientError)
    if not hints or is_from_store or not is_credentials_error(cause):
        return None
    return type(error)(error.code, error.message, hint=" ".join(hints))


def _key(options: GlobalOptions, session: BotocoreSession) -> str:
    """Return the profile that supplies the credentials. Only --profile takes precedence over the variables."""
    if not options.profile and os.environ.get("AWS_ACCESS_KEY_ID"):
        return _VARIABLES
    return session.profile_name


def _assumed(user: BotocoreSession, keys: Mapping[str, str], role: Mapping[str, str]) -> Any:
    """Return the credentials of a profile's role, assumed with the keys of an MFA session."""
    arguments: dict[str, object] = {name: role[field] for field, name in _ROLE_ARGUMENTS.items() if field in role}
    if role.get("duration_seconds", "").isdigit():
        arguments["DurationSeconds"] = int(role["duration_seconds"])
    source = Credentials(keys["AccessKeyId"], keys["SecretAccessKey"], keys["SessionToken"])
    fetcher = AssumeRoleCredentialFetcher(user.client, source, role.get("role_arn"), extra_args=arguments)
    return DeferredRefreshableCredentials(fetcher.fetch_credentials, "assume-role")


def _login_hint(session: BotocoreSession, profile: str) -> str:
    """Return how to renew a profile's credentials. A role's come from its source profile."""
    if profile == _VARIABLES:
        return "Export new keys. Or unset AWS_ACCESS_KEY_ID and the other AWS key variables, and log in: aws login."
    profiles = session.botocore.full_config["profiles"]
    seen = {profile}
    while (source := profiles.get(profile, {}).get("source_profile")) and source not in seen:
        seen.add(source)
        profile = source
    settings = profiles.get(profile, {})
    option = f" --profile {shlex.quote(profile)}" if profile != "default" or session.profile_name != profile else ""
    if "sso_session" in settings or "sso_start_url" in settings:
        return f"Log in again: aws sso login{option}."
    if "credential_process" in settings:
        return f"Fix or log in to the profile's credential_process, and test it: aws sts get-caller-identity{option}."
    if "aws_access_key_id" in settings or "aws_secret_access_key" in settings:
        return f"Store new access keys: aws configure{option}."
    return f"Log in again: aws login{option}."


@contextmanager
def _login_errors(hint: str) -> Iterator[None]:
    """Translate whatever goes wrong while botocore gets credentials."""
    errors = AwsErrors(
        unavailable="aws_unavailable",
        denied="aws_access_denied",
        refused="aws_refused",
        denied_hint="Check that the profile may assume its role. An MFA code works only once.",
    )
    try:
        yield
    except ProfileNotFound as error:
        hint = "list the profiles: aws configure list-profiles"
        raise InvalidInputError("aws_profile_unknown", str(error), hint=hint) from None
    except ClientError, HTTPClientError, NoConnectionError:
        with errors.translate("get AWS credentials"):
            raise
    except EOFError:
        raise _no_credentials("the profile needs an MFA code, and none was entered", _NO_TERMINAL) from None
    except ParamValidationError as error:
        if "TokenCode" in str(error):
            raise _no_credentials("an MFA code has six digits", _NEW_CODE) from None
        raise _no_credentials(" ".join(str(error).split()), "Correct the profile in ~/.aws/config.") from None
    except (BotoCoreError, *_PROCESS_ERRORS) as error:
        raise _no_credentials(str(error).strip() or type(error).__name__, hint) from None


def _no_credentials(cause: str, hint: str) -> PermanentError:
    return PermanentError("aws_credentials_missing", f"cannot get AWS credentials: {cause}", hint=hint)
