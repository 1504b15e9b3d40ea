"""Connect to AWS with the global options, and read the stack's outputs."""

from collections.abc import Callable, Mapping
from typing import TYPE_CHECKING, Any
from urllib.parse import urlsplit

from holdfast.errors import HoldfastError, InvalidInputError, PermanentError
from holdfast.runtime.settings import Settings

if TYPE_CHECKING:
    from holdfast.cli.options import GlobalOptions
    from holdfast.runs.services import Services
    from holdfast.runtime.wiring.account import Account
    from holdfast.runtime.wiring.session import BotocoreSession


def connect(options: "GlobalOptions") -> "Services":
    """Connect to the installation. Raises the same errors as `aws_session` and `stack_outputs`."""
    from holdfast.adapters.aws import client_config
    from holdfast.runtime.wiring import AwsServices

    session = aws_session(options)
    config = client_config(attempts=3)
    cloudformation = session.client("cloudformation", endpoint_url=options.endpoint_url, config=config)

    def account() -> str:
        return _account_number(AwsServices(Settings.from_outputs({}), session, options.endpoint_url))

    outputs = stack_outputs(cloudformation, options.stack, account)
    return AwsServices(Settings.from_outputs(outputs), session, options.endpoint_url)


def account_of(options: "GlobalOptions", default_region: str | None = None) -> "Account":
    """Return the AWS account, for commands that need no stack. Raises the same errors as `aws_session`."""
    from holdfast.runtime.wiring.account import Account

    return Account(aws_session(options, default_region), options.endpoint_url)


def _account_number(services: "Services") -> str:
    """Return the account number for messages, or "" if STS does not return it."""
    try:
        arn = services.identity.caller()
    except HoldfastError:
        return ""
    return arn.split(":")[4] if arn.count(":") > 4 else ""


def _check_endpoint(url: str | None) -> None:
    parts = urlsplit(url or "https://aws")
    if parts.scheme not in ("http", "https") or not parts.hostname:
        raise InvalidInputError(
            "endpoint_invalid", f"{url!r} is not a valid endpoint URL", hint="use a URL such as http://127.0.0.1:4566"
        )


def aws_session(options: "GlobalOptions", default_region: str | None = None) -> "BotocoreSession":
    """Return a session with credentials and a region.

    Raises `endpoint_invalid`, `aws_region_missing`, and the same errors as `open_session` and `log_in`.
    """
    from holdfast.cli.login import log_in, open_session

    _check_endpoint(options.endpoint_url)
    session = open_session(options, default_region)
    if session.get_credentials() is None:
        raise PermanentError(
            "aws_credentials_missing",
            "no AWS credentials were found",
            hint=_with_embedded_hint("Log in: aws login. Or set AWS_PROFILE; without AWS: --data FOLDER"),
        )
    if session.region_name is None:
        raise InvalidInputError("aws_region_missing", "no AWS region is set", hint="pass --region or set AWS_REGION")
    log_in(options, session)
    return session


def stack_outputs(cloudformation: Any, name: str, account: Callable[[], str] = lambda: "") -> Mapping[str, str]:
    """Return the outputs of the stack `name`. If it is missing, `account` supplies the account number for the error.

    Raises `stack_missing`, `stack_not_ready`, `aws_unavailable`, `aws_access_denied` or `aws_refused`.
    """
    from holdfast.adapters.aws import AwsErrors, find_stack, outputs_of

    errors = AwsErrors(
        unavailable="aws_unavailable",
        denied="aws_access_denied",
        refused="aws_refused",
        denied_hint="use a role with cloudformation:DescribeStacks on the stack",
    )
    try:
        with errors.translate(f"read the stack {name}"):
            stack = find_stack(cloudformation, name)
    except HoldfastError as error:
        if error.code == "aws_unavailable":
            raise type(error)(error.code, error.message, hint=_with_embedded_hint(error.hint)) from error
        raise
    if stack is None:
        raise _stack_missing(name, account(), cloudformation.meta.region_name)
    outputs = outputs_of(stack)
    if not outputs:
        raise PermanentError(
            "stack_not_ready",
            f"the stack {name} is {stack['StackStatus']} and has no outputs",
            hint="wait until it is deployed, or check its events in CloudFormation",
        )
    return outputs


def _stack_missing(name: str, account: str, region: str) -> PermanentError:
    where = f"the account {account}" if account else "this account"
    return PermanentError(
        "stack_missing",
        f"there is no stack {name} in {where}, region {region}",
        hint=_with_embedded_hint(
            "to deploy it: `holdfast deploy`; to try it on this machine: `holdfast local up`; if it is deployed, check "
            "--region, --profile and --stack"
        ),
    )


def _with_embedded_hint(hint: str) -> str:
    """If an embedded stack is running, append instructions for using it. Commands never select it automatically."""
    from holdfast.adapters.system import is_windows

    if is_windows():
        return hint
    from holdfast.runtime.workstation.home import find
    from holdfast_emulator import stack

    try:
        running = stack.status(find())
    except HoldfastError:
        return hint
    return f"{hint}; to use the embedded stack that is running here: {running.export_line}" if running else hint
