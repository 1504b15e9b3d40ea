"""The runbook's shell settings that point `aws` at a third-party store, and decrypt its secrets."""

import shlex
from collections.abc import Iterator

from holdfast.models.storage import StorageSpec

DECRYPTION_NOTE = (
    "The secrets bundles are encrypted, so install `age`. Away from the data folder, first set `RECOVERY_KEY` to the "
    "full path of your recovery key."
)


def store_lines(spec: StorageSpec) -> tuple[str, ...]:
    """Return the shell lines, or an empty tuple if `aws` needs no settings."""
    return tuple(_lines(spec))


def decryption_lines(identity_file: str) -> tuple[str, ...]:
    """Define the filter `decrypt`. It passes on an older bundle, which starts like gzip or zstd, and not like age."""
    peek = 'first=$(dd bs=1 count=1 2>/dev/null); { printf %s "$first"; cat; }'
    convert = 'if [ "$first" = a ]; then age -d -i "$RECOVERY_KEY"; else cat; fi'
    return f"RECOVERY_KEY=${{RECOVERY_KEY:-{shlex.quote(identity_file)}}}", f"decrypt() {{ {peek} | {convert}; }}"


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
