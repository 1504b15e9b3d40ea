"""Passing a store's connection settings to node scripts.

Each presigned URL is valid for one object or upload part, and for 15 minutes at most. URLs are renewed while a snapshot
is transferred. Secrets bundles must be uploaded within five minutes.
"""

from holdfast.adapters.storage.base import UrlSettings


def script_variables(settings: UrlSettings) -> dict[str, str]:
    """Return the variables for node_scripts/common.sh, omitting those that are unset."""
    values = {"store_ca": settings.ca, "store_proxy": settings.proxy, "put_headers": "\n".join(settings.put_headers)}
    return {name: value for name, value in values.items() if value}
