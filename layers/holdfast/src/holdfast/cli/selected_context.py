"""Read the stored contexts, and apply the selected one to the global options."""

from collections.abc import Mapping
from dataclasses import asdict, replace
from pathlib import Path
from typing import TYPE_CHECKING

from holdfast.cli.options import GlobalOptions

if TYPE_CHECKING:
    from holdfast.cli.files.context_file import Contexts

# Each of these variables selects an account, a stack or a data folder, and so overrides the current context.
OVERRIDING_VARIABLES = ("AWS_PROFILE", "AWS_ACCESS_KEY_ID", "AWS_ENDPOINT_URL", "HOLDFAST_STACK", "HOLDFAST_DATA")


def apply_context(options: GlobalOptions, environment: Mapping[str, str]) -> GlobalOptions:
    """Apply the selected context to the global options.

    A context is applied either in full or not at all, so that its stack is never looked up in the wrong account. Only
    command-line options override individual fields.

    Raises InvalidInputError `context_unknown`, `contexts_invalid` or `context_contradicted`.
    """
    from holdfast.errors import InvalidInputError

    if "data" in options.explicit:
        if others := options.explicit & {"stack", "endpoint_url", "named"}:
            other = {"stack": "--stack", "endpoint_url": "--endpoint-url", "named": "--context"}[min(others)]
            raise InvalidInputError("context_contradicted", f"--data cannot be combined with {other}", hint="omit one")
        return options
    selects_aws = bool(options.explicit & {"stack", "endpoint_url"})
    if options.context or selects_aws:
        options = replace(options, data=None)
    elif options.data and environment.get("HOLDFAST_STACK"):
        text = "both HOLDFAST_DATA and HOLDFAST_STACK are set"
        raise InvalidInputError("context_contradicted", text, hint="unset one, or pass --data or --stack")
    if not options.context and any(environment.get(name) for name in OVERRIDING_VARIABLES):
        return options
    contexts = load_contexts()
    name = options.context or contexts.current
    if not name:
        return options
    context = contexts.get(name)
    if selects_aws:
        context = replace(context, data=None)
    has_endpoint = context.endpoint_url or "endpoint_url" in options.explicit
    if environment.get("AWS_ENDPOINT_URL") and not (has_endpoint or context.data):
        raise InvalidInputError(
            "context_contradicted",
            f"the context {name} has no endpoint URL, but AWS_ENDPOINT_URL is {environment['AWS_ENDPOINT_URL']}",
            hint="unset AWS_ENDPOINT_URL, or omit --context",
        )
    overrides = {field: value for field, value in asdict(context).items() if value and field not in options.explicit}
    return replace(options, **overrides)


def contexts_path() -> Path:
    from holdfast.runtime.workstation.project import config_folder

    return config_folder() / "contexts"


def read_contexts_file() -> str:
    """Read the contexts file in any Unicode encoding, with or without a byte-order mark."""
    import json

    from holdfast.errors import InvalidInputError

    path = contexts_path()
    data = path.read_bytes() if path.exists() else b""
    try:
        # detect_encoding works on any text: it uses the byte-order mark, or the zero bytes around the first character.
        return data.decode(json.detect_encoding(data))
    except UnicodeDecodeError as error:
        raise InvalidInputError(
            "contexts_invalid", f"{path} is not valid UTF-8", hint="save the file as UTF-8"
        ) from error


def load_contexts() -> "Contexts":
    from holdfast.cli.files.context_file import parse_contexts

    return parse_contexts(read_contexts_file(), str(contexts_path()))
