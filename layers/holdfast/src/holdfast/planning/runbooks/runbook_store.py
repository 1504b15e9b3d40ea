"""The runbook's shell settings that point `aws` at a third-party store."""

import shlex
from collections.abc import Iterator

from holdfast.models.storage import StorageSpec


def store_lines(spec: StorageSpec) -> tuple[str, ...]:
    """Return the shell lines, or an empty tuple if `aws` needs no settings."""
    return tuple(_lines(spec))


def _lines(spec: StorageSpec) -> Iterator[str]:
    if spec.endpoint:
        yield f"export AWS_ENDPOINT_URL_S3={shlex.quote(spec.endpoint)}"
    if spec.region:
        yield f"export AWS_DEFAULT_REGION={shlex.quote(spec.region)}"
    if spec.proxy:
        yield f"export HTTPS_PROXY={shlex.quote(spec.proxy)}"
    if spec.checksums == "none" or spec.endpoint:
        # Without these settings the AWS CLI requests checksums that the store may not support.
        yield "export AWS_REQUEST_CHECKSUM_CALCULATION=when_required AWS_RESPONSE_CHECKSUM_VALIDATION=when_required"
    if spec.ca:
        yield "cat >store-ca.pem <<'CA'"
        yield from spec.ca.splitlines()
        yield "CA"
        yield 'export AWS_CA_BUNDLE="$PWD/store-ca.pem"'
