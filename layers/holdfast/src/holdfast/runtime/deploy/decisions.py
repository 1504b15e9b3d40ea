"""Pure functions that decide whether the stack can be changed, and with which parameters."""

import math
import re
import shlex
from collections.abc import Iterable, Mapping
from difflib import get_close_matches
from typing import Any, Literal

from holdfast.adapters.signing.public_keys import read_trusted
from holdfast.errors import InvalidInputError, RefusedError
from holdfast.runtime.settings import Settings
from holdfast.version import is_newer

type ChangeKind = Literal["CREATE", "UPDATE"]

# Parameters that every release of the template has.
HOLDFAST_PARAMETERS = frozenset({"SnapshotsBucketName", "SecretsBucketName"})
# A stack in one of these states can only be deleted.
FAILED_STATES = frozenset({"CREATE_FAILED", "ROLLBACK_COMPLETE", "ROLLBACK_FAILED", "DELETE_FAILED"})

# Lambda limits function names to 64 characters. The longest name that Holdfast uses adds 17 to the stack name.
MAX_NAME_LENGTH = 47
# Both parameters go into the environment of some functions, which Lambda limits to 4 KiB.
_ENVIRONMENT_PARAMETERS, _MAX_ENVIRONMENT_CHARACTERS = ("Storage", "TrustedKeys"), 3000


def check_name(name: str) -> None:
    """Raise InvalidInputError `stack_name_invalid` for a name that would make the deployment fail halfway."""
    if len(name) > MAX_NAME_LENGTH or not re.fullmatch(r"[A-Za-z][A-Za-z0-9-]*", name, re.ASCII):
        raise InvalidInputError(
            "stack_name_invalid",
            f"{name[:100]!r} is not a valid stack name",
            hint=f"use at most {MAX_NAME_LENGTH} letters, digits and hyphens, starting with a letter",
        )


def check_partition(caller: str, region: str) -> None:
    """Raise RefusedError `region_unsupported` unless the caller's ARN belongs to AWS's commercial regions."""
    if (partition := caller.split(":")[1]) != "aws":
        raise RefusedError(
            "region_unsupported",
            f"{region} is in the partition {partition}, and Holdfast runs only in AWS's commercial regions",
            hint="choose a commercial account and region with --profile and --region",
        )


def require_holdfast_stack(name: str, stack: Mapping[str, Any]) -> None:
    """Raise RefusedError `stack_of_others` unless `stack`, a DescribeStacks entry, is a Holdfast stack."""
    if not {each["ParameterKey"] for each in stack.get("Parameters", ())} >= HOLDFAST_PARAMETERS:
        raise RefusedError(
            "stack_of_others",
            f"{name} is not a Holdfast stack: it lacks Holdfast's parameters",
            hint="choose another name with --stack (on every command) or HOLDFAST_STACK",
        )


def kind_of_change(name: str, stack: Mapping[str, Any] | None) -> ChangeKind:
    """Decide between CREATE and UPDATE. `stack` is None if the stack does not exist.

    Raises RefusedError `stack_of_others`, `stack_in_progress`, `stack_must_be_deleted` or `stack_update_stuck`.
    """
    if stack is None or stack["StackStatus"] == "REVIEW_IN_PROGRESS":  # a change set that was never executed
        return "CREATE"
    status = str(stack["StackStatus"])
    if status != "DELETE_IN_PROGRESS":  # the empty stack of a dry run has no parameters
        require_holdfast_stack(name, stack)
    if status.endswith("_IN_PROGRESS"):
        raise RefusedError(
            "stack_in_progress",
            f"the stack {name} is being changed: {status}",
            hint="wait for it to finish, then deploy again",
        )
    if status in FAILED_STATES:
        raise RefusedError(
            "stack_must_be_deleted",
            f"the stack {name} is {status} and can no longer be updated",
            hint="delete and recreate it: holdfast deploy --delete-failed",
        )
    if status == "UPDATE_ROLLBACK_FAILED":
        raise RefusedError(
            "stack_update_stuck",
            f"the stack {name} is {status}: an update and its rollback both failed",
            hint="fix the failures listed in the stack's events, then run: "
            f"aws cloudformation continue-update-rollback --stack-name {name}",
        )
    return "UPDATE"


def refuse_downgrade(name: str, deployed: str, own: str) -> None:
    """Raise RefusedError `release_differs` if the stack has a newer release, whose data this one may not read."""
    if is_newer(deployed, than=own):
        raise RefusedError(
            "release_differs",
            f"the stack {name} has release {deployed}, so deploying {own} would downgrade it",
            hint="update this command line first. To go back on purpose: docs/update.md#go-back-to-an-earlier-release",
        )


def read_parameters(texts: Iterable[str], declared: Mapping[str, Mapping[str, Any]]) -> dict[str, str]:
    """Parse and validate `NAME=VALUE` arguments.

    CloudFormation would reject invalid ones only after the build and upload.
    Raises InvalidInputError `parameter_invalid` or `parameter_unknown`.
    """
    parameters: dict[str, str] = {}
    for text in texts:
        name, equals, value = text.partition("=")
        if not equals or name in parameters:
            problem = "is given twice" if equals else "must have the form NAME=VALUE"
            raise InvalidInputError("parameter_invalid", f"{name} {problem}")
        if name == "ParameterKey":  # the syntax of SAM and the AWS CLI
            hint = "write --parameter NAME=VALUE"
            raise InvalidInputError("parameter_invalid", "ParameterKey=…,ParameterValue=… is not supported", hint=hint)
        if name not in declared:
            similar = get_close_matches(name, declared, n=1, cutoff=0.5)
            hint = f"did you mean {similar[0]}?" if similar else f"valid parameters: {', '.join(declared)}"
            raise InvalidInputError("parameter_unknown", f"the template has no parameter {name}", hint=hint)
        if (second := re.search(r"[\s,](\w+)=", value)) and second[1] in declared:
            hint = "repeat --parameter for each one"
            raise InvalidInputError("parameter_invalid", f"{name} and {second[1]} are in one argument", hint=hint)
        if violation := _violation(value, declared[name]) or _unreadable(name, value):
            hint = str(declared[name].get("Description", ""))
            raise InvalidInputError("parameter_invalid", f"{name} {violation}", hint=hint)
        parameters[name] = value
    return parameters


def _violation(value: str, rules: Mapping[str, Any]) -> str:
    """Describe the violated constraint without quoting the value, which may be an address or a key."""
    allowed = [str(each) for each in rules.get("AllowedValues", ())]
    if allowed and value not in allowed:
        return f"must be one of {', '.join(allowed)}"
    if not re.fullmatch(rules.get("AllowedPattern", r"(?s:.*)"), value):
        return f"does not match {rules['AllowedPattern']}"
    if len(value) > rules.get("MaxLength", math.inf):
        return f"must have at most {rules['MaxLength']} characters"
    if rules.get("Type") == "Number":
        if not re.fullmatch(r"-?[0-9]{1,18}", value):
            return "must be a whole number"
        if int(value) < rules.get("MinValue", -math.inf):
            return f"must be at least {rules['MinValue']}"
        if int(value) > rules.get("MaxValue", math.inf):
            return f"must be at most {rules['MaxValue']}"
    return ""


def _unreadable(name: str, value: str) -> str:
    """Describe why the functions could not read the value. CloudFormation would deploy it, and backups would fail."""
    try:
        if name == "Storage":
            Settings.from_outputs({name: value})
        elif name == "TrustedKeys":
            read_trusted(value)
    except InvalidInputError as error:
        return f"cannot be read: {error.message}"
    return ""


def check_combination(overrides: Mapping[str, str], previous: Mapping[str, str], region: str) -> None:
    """Raise InvalidInputError `parameter_invalid` for new values that the template's own rules cannot check."""
    values = {**previous, **overrides}
    length = sum(len(values.get(name, "")) for name in _ENVIRONMENT_PARAMETERS)
    if length > _MAX_ENVIRONMENT_CHARACTERS and not overrides.keys().isdisjoint(_ENVIRONMENT_PARAMETERS):
        raise InvalidInputError(
            "parameter_invalid",
            f"Storage and TrustedKeys total {length} characters, but at most {_MAX_ENVIRONMENT_CHARACTERS} fit",
            hint="remove keys that signed no retained backup, or move storage settings into the cluster files",
        )
    key = re.match(r"arn:[^:]+:kms:([^:]+):", overrides.get("SigningKeyArn", ""))
    if key and key[1] != region:
        raise InvalidInputError(
            "parameter_invalid",
            f"SigningKeyArn names a key in {key[1]}, but the stack is in {region}",
            hint=f"use a key in {region}, or a replica of a multi-Region key there",
        )


def moves_storage(overrides: Mapping[str, str], previous: Mapping[str, str]) -> bool:
    """Whether a new `Storage` names another location. CloudFormation shows this only as modified functions."""

    def location(values: Mapping[str, str]) -> tuple[str | None, ...]:
        storage = Settings.from_outputs({"Storage": values.get("Storage", "")}).storage
        return storage.endpoint, storage.bucket, storage.secrets_bucket, storage.folder

    if "Storage" not in overrides or _unreadable("Storage", previous.get("Storage", "")):
        return False
    return location(overrides) != location(previous)


def read_tags(texts: Iterable[str], previous: Mapping[str, str]) -> dict[str, str]:
    """Apply `KEY=VALUE` arguments to the stack's tags; `KEY=` removes one. Raises InvalidInputError `tag_invalid`."""
    tags = dict(previous)
    for text in texts:
        # The characters and lengths that IAM, Lambda and S3 all accept.
        match = re.fullmatch(r"(?! *(?i:aws):)(?! *=)([\w .:/+@-]{1,128})=([\w .:/=+@-]{0,256})", text)
        if match is None:
            raise InvalidInputError(
                "tag_invalid",
                f"{text[:100]!r} is not a valid tag",
                hint="write KEY=VALUE with up to 128 and 256 letters, digits, spaces and _.:/+@-; "
                "keys that start with aws: are reserved",
            )
        if re.search(r"\S +[^ =]+=", match[2]):
            raise InvalidInputError("tag_invalid", f"{text[:100]!r} has several tags", hint="repeat --tag for each one")
        tags[match[1].strip()] = match[2].strip()
    tags = {key: value for key, value in tags.items() if value}
    spellings: dict[str, str] = {}
    for key in tags:
        if (other := spellings.setdefault(key.lower(), key)) != key:
            raise InvalidInputError(
                "tag_invalid",
                f"the tags {other} and {key} differ only in case, which IAM does not allow",
                hint=f"use one spelling; to remove the other, add --tag {shlex.quote(f'{other}=')}",
            )
    return tags


def parameters_for(
    overrides: Mapping[str, str], declared: Iterable[str], stack: Mapping[str, Any] | None
) -> list[dict[str, Any]]:
    """Build CloudFormation's parameter list. Omitted parameters keep their value; new ones get their default."""
    existing = {each["ParameterKey"] for each in (stack or {}).get("Parameters", ())}
    kept = [name for name in declared if name in existing and name not in overrides]
    return [
        *({"ParameterKey": name, "ParameterValue": value} for name, value in overrides.items()),
        *({"ParameterKey": name, "UsePreviousValue": True} for name in kept),
    ]
