"""Where a copy is, as the user names it to `holdfast copy` and `holdfast recover`."""

import re
from collections.abc import Iterable
from pathlib import Path
from typing import TYPE_CHECKING

from holdfast.errors import InvalidInputError, PermanentError

if TYPE_CHECKING:
    from holdfast.models.folder_copy import CopyAddress
    from holdfast.models.storage import StoreKeys

_PATH_STARTS = ("/", ".", "~")
_BUCKET = re.compile(r"(?:s3://)?([a-z0-9][a-z0-9.-]{1,61}[a-z0-9])((?:/[\w][\w.-]*)*)/?", re.ASCII)


def parse_address(
    text: str, endpoint: str | None, region: str | None, profile: str | None, *, prefix: str
) -> "tuple[CopyAddress, StoreKeys | None]":
    """Return the address, and the keys in the profile or the environment. `prefix` starts the options' names."""
    from holdfast.models.folder_copy import CopyAddress

    text = text.strip()
    names_store = bool(endpoint or region or profile)
    if text.startswith(_PATH_STARTS) or not (names_store or ":" in text or text == ""):
        if names_store:
            raise InvalidInputError("input_invalid", f"{text} is a directory", hint=f"Omit the {prefix}-… options.")
        return CopyAddress(location=str(absolute(Path(text)))), None
    match = _BUCKET.fullmatch(text)
    if match is None:
        hint = f"Pass s3://BUCKET[/FOLDER], or a path that starts with / or a dot. A URL goes in {prefix}-endpoint."
        raise InvalidInputError("input_invalid", f"{text[:100]!r} is neither a bucket nor a directory", hint=hint)
    return _in_bucket(f"s3://{match[1]}{match[2]}", endpoint, region, profile, prefix)


def is_path(location: str) -> bool:
    return location.strip().startswith(_PATH_STARTS)


def absolute(path: Path) -> Path:
    try:
        return path.expanduser().resolve()
    except RuntimeError:
        raise InvalidInputError(
            "input_invalid", f"{path}: there is no such home folder", hint="Pass the full path."
        ) from None


def refuse_copy_without_key(location: str, index_keys: Iterable[str] = ()) -> None:
    """Raise InvalidInputError `recovery_key_invalid` for a directory, or if these keys are those of a copy's index."""
    if is_path(location) or any(".head." in key for key in index_keys):
        text = f"{location} can only be recovered as an encrypted copy, which needs its recovery key"
        raise InvalidInputError("recovery_key_invalid", text, hint="Add --recovery-key FILE.")


def missing_keys(prefix: str) -> PermanentError:
    hint = f"Set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or name an AWS profile with {prefix}-profile."
    kind = "permanent access keys" if prefix == "--to" else "access keys"
    return PermanentError("aws_credentials_missing", f"no {kind} for the bucket were found", hint=hint)


def _in_bucket(
    location: str, endpoint: str | None, region: str | None, profile: str | None, prefix: str
) -> "tuple[CopyAddress, StoreKeys | None]":
    from pydantic import ValidationError

    from holdfast.models.folder_copy import CopyAddress
    from holdfast.models.storage import StoreAddress
    from holdfast.runtime.wiring.account import configured_keys
    from holdfast.runtime.wiring.store_profile import configured_address

    found, (keys, _) = configured_address(profile), configured_keys(profile)
    try:
        fields = {"endpoint": endpoint or found.endpoint, "region": region or found.region}
        store = StoreAddress.model_validate({"allow_http": True, **fields})
    except ValidationError as error:
        problem = error.errors(include_input=False)[0]
        text = f"{prefix}-{problem['loc'][0]}: {problem['msg'].removeprefix('Value error, ')}"
        raise InvalidInputError("endpoint_invalid", text, hint="Use a URL such as https://s3.example") from None
    return CopyAddress(location=location, endpoint=store.endpoint, region=store.region, ca=found.ca), keys
