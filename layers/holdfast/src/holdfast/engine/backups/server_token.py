"""Backing up the K3s or RKE2 server token when Holdfast connects directly to etcd.

The token is stored in the same secret as etcd's client certificate. With other transports, the token is part of a
server's secrets bundle (engine/backups/secrets.py).
"""

import hashlib

from holdfast.distributions import distribution_of
from holdfast.engine.services import Services
from holdfast.errors import HoldfastError, RefusedError
from holdfast.etcd.base import EtcdCluster
from holdfast.models.backup import Manifest, SecretsBundle
from holdfast.models.cluster import ClusterSpec
from holdfast.models.credentials import EtcdTls
from holdfast.models.etcd import EtcdFacts
from holdfast.models.plan import Finding, refuse, warn
from holdfast.models.run import BackupState
from holdfast.planning.naming import TOKEN_BUNDLE, bundle_key


def load_etcd_tls(services: Services, spec: ClusterSpec) -> EtcdTls:
    """Return the etcd credentials named in the cluster's file."""
    return services.credentials.etcd_tls(_secret_name(spec))


def _secret_name(spec: ClusterSpec) -> str:
    if spec.transport.etcd_secret is None:
        raise TypeError(f"transport {spec.transport.kind} does not connect to etcd")
    return spec.transport.etcd_secret


def token_findings(services: Services, spec: ClusterSpec, etcd: EtcdCluster, facts: EtcdFacts) -> tuple[Finding, ...]:
    """Check that the stored server token matches the database, if the distribution uses such a token."""
    driver = distribution_of(spec.driver)
    if not driver.bundle_needed or not facts.statuses:
        return ()
    token, command = (
        load_etcd_tls(services, spec).server_token,
        f"holdfast credentials etcd {spec.id} --ssh root@SERVER",
    )
    if token is None:
        text = f"the secret {_secret_name(spec)} has no server token, which is needed to restore onto new machines"
        return (
            warn("server_token_unknown", f"{text}; backups will not count as verified", f"Add it: {command} --replace"),
        )
    endpoint = facts.statuses[0].endpoint
    if etcd.key_count(endpoint, driver.token_key(token.get_secret_value())):
        return ()
    if etcd.key_count(endpoint, driver.token_key("")):
        text = (
            "the servers run a release of K3s or RKE2 from before July 2021, which encrypts the cluster's keys with an "
            "empty token: anyone who can read a snapshot can decrypt them"
        )
        return (
            warn(
                "server_token_unused", text, "Upgrade the servers: a newer release re-encrypts the keys when it starts."
            ),
        )
    text = f"the server token in {_secret_name(spec)} is not the one that the database was encrypted with"
    return (refuse("server_token_unfit", text, f"If it was rotated, store the current one: {command} --replace"),)


def bundle_token(services: Services, spec: ClusterSpec, state: BackupState) -> BackupState:
    """Store the token in the secrets bucket as a separate bundle."""
    driver, token = distribution_of(spec.driver), load_etcd_tls(services, spec).server_token
    if not driver.bundle_needed or token is None:
        return state
    key = bundle_key(state.run.cluster_id, state.run.backup_id, TOKEN_BUNDLE)
    body = driver.token_bundle(token.get_secret_value())
    services.secrets_writer.put(key, body, content_type="application/x-tar")
    bundle = SecretsBundle(
        node=TOKEN_BUNDLE,
        key=key,
        size=len(body),
        object_sha256=hashlib.sha256(body).hexdigest(),
        compression="gzip",
        files=1,
    )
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
    if distribution_of(manifest.source.driver).bundle_needed and not manifest.bundles:
        return RefusedError(
            "server_token_missing",
            f"{backup} is intact but has no server token, so it cannot be restored onto new machines",
            hint=f"See how to add the token: holdfast cluster check {cluster}",
        )
    return None
