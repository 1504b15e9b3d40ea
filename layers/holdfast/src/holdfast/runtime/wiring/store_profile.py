"""The address of a store, as far as an AWS profile or the AWS variables give it."""

import os
from pathlib import Path
from typing import NamedTuple

import botocore.session
from botocore.exceptions import ProfileNotFound

from holdfast.errors import InvalidInputError


class ConfiguredAddress(NamedTuple):
    endpoint: str | None = None
    region: str | None = None
    ca: str | None = None


def configured_address(profile: str | None) -> ConfiguredAddress:
    """An unknown profile gives nothing. Raises InvalidInputError `input_invalid` if the CA cannot be read."""
    try:
        settings = botocore.session.Session(profile=profile).get_scoped_config()
    except ProfileNotFound:
        settings = {}

    def setting(name: str, *variables: str) -> str | None:
        return next(filter(None, (*map(os.environ.get, variables), settings.get(name))), None)

    bundle = setting("ca_bundle", "AWS_CA_BUNDLE")
    try:
        ca = Path(bundle).expanduser().read_text(encoding="utf-8-sig", errors="replace") if bundle else None
    except OSError as error:
        hint = "Correct AWS_CA_BUNDLE, or ca_bundle in the AWS profile."
        raise InvalidInputError("input_invalid", f"cannot read {bundle}: {error.strerror}", hint=hint) from error
    endpoint = setting("endpoint_url", "AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL")
    return ConfiguredAddress(endpoint, setting("region", "AWS_REGION", "AWS_DEFAULT_REGION"), ca)
