"""Backing up the K3s or RKE2 server token when Holdfast connects directly to etcd.

The token is stored in the same secret as etcd's client certificate. With other transports, the token is part of a
server's secrets bundle (backup/secrets.py).
"""

from holdfast.backup.preflight.etcd_access import etcd_secret_name
from holdfast.catalogue.bundles import store_one_file_bundle
from holdfast.common.naming import TOKEN_BUNDLE
from holdfast.distributions import distribution_of
from holdfast.errors import HoldfastError, RefusedError
from holdfast.models.backup import Manifest
from holdfast.models.cluster import ClusterSpec
from holdfast.models.credentials import EtcdTls
from holdfast.models.run import BackupState
from holdfast.runs.services import Services


def load_etcd_tls(services: Services, spec: ClusterSpec) -> EtcdTls:
    """Return the etcd credentials named in the cluster's file."""
    return services.credentials.etcd_tls(etcd_secret_name(spec))


def bundle_token(services: Services, spec: ClusterSpec, state: BackupState) -> BackupState:
    """Store the token in the secrets bucket as a separate bundle."""
    driver, token = distribution_of(spec.driver), load_etcd_tls(services, spec).server_token
    if not driver.bundle_needed or token is None:
        return state
    body = driver.token_bundle(token.get_secret_value())
    bundle = store_one_file_bundle(services.secrets_writer, state.run, TOKEN_BUNDLE, body)
    return state.model_copy(update={"bundles": (bundle,)})


def unverifiable_error(manifest: Manifest) -> HoldfastError | None:
    """Return an error if the backup must not count as verified even though it is intact, otherwise None."""
    cluster, backup = manifest.cluster_id, manifest.backup_id
    if manifest.possibly_dirty:
        return RefusedError(
            "backup_possibly_dirty",
            f"{backup} is intact but possibly dirty: it was forced while the cluster may have been changing",
            hint=f"Wait until no rollout is in progress, then run: holdfast backup run {cluster}",
        )
    # An emergency backup is meant for the servers that it came from, which have the token.
    if distribution_of(manifest.source.driver).bundle_needed and not manifest.bundles and not manifest.emergency:
        return RefusedError(
            "server_token_missing",
            f"{backup} is intact but has no server token, so it cannot be restored onto new machines",
            hint=f"See how to add the token: holdfast cluster check {cluster}",
        )
    return None
