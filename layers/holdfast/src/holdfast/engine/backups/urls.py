"""Passing a store's connection settings to node scripts."""

from holdfast.storage.base import UrlSettings


def script_variables(settings: UrlSettings) -> dict[str, str]:
    """Return the variables for node/common.sh, omitting those that are unset."""
    values = {"store_ca": settings.ca, "store_proxy": settings.proxy, "put_headers": "\n".join(settings.put_headers)}
    return {name: value for name, value in values.items() if value}
