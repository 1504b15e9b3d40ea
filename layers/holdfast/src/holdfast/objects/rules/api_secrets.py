"""The secrets that hold a cluster's credentials for object restores."""

from holdfast.models.cluster import Transport

# template.yaml denies secrets whose name ends like this to the functions that restore no objects.
RESTORE_TOKEN_SUFFIX = "/restore-token"  # noqa: S105 - a name


def restore_secrets(cluster_id: str, transport: Transport | None) -> tuple[str, ...]:
    """Return the secrets to try, in order. New credentials go into the first. `transport` is None if unregistered.

    Only with transport `api` do backups have less access than restores, so only its token is kept from them. Earlier
    releases stored that token under the name that the other transports use.
    """
    shared = f"holdfast/{cluster_id}/kubernetes"
    if transport is None or transport.kind != "api" or transport.own_api_secret:
        return ((transport and transport.own_api_secret) or shared,)
    names = (f"holdfast/{cluster_id}{RESTORE_TOKEN_SUFFIX}", shared)
    return tuple(name for name in names if name != transport.api_secret)
