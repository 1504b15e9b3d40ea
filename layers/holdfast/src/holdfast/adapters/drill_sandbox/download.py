"""Download a file from an official release."""

from http.client import HTTPException
from urllib.error import HTTPError
from urllib.request import build_opener

from holdfast.errors import InvalidInputError, PermanentError
from holdfast.models.text import sanitize

_TIMEOUT_S = 30


def download(url: str, limit: int) -> bytes:
    """Return at most `limit` bytes from an HTTPS URL. Raises PermanentError `drill_tool_download_failed`."""
    if not url.startswith("https://"):
        raise InvalidInputError("drill_tool_invalid", f"{sanitize(url)} is not an HTTPS URL", hint="Check --mirror.")
    try:
        # Avoid urlopen: it caches the proxies and CA certificates from its first call for the life of the process.
        with build_opener().open(url, timeout=_TIMEOUT_S) as response:
            return bytes(response.read(limit))
    except (OSError, HTTPException, ValueError) as error:
        reason = (
            f"HTTP {error.code}" if isinstance(error, HTTPError) else getattr(error, "reason", type(error).__name__)
        )
        raise PermanentError(
            "drill_tool_download_failed",
            sanitize(f"cannot download {url}: {reason}"),
            hint="Check the version, or try another patch release: drills accept any of the same minor version. "
            "Without internet access, pass --file FILE --sha256 CHECKSUM, or --mirror URL.",
        ) from error
