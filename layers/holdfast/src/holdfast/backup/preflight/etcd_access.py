"""The secret for a direct connection to etcd: a client certificate and, for K3s and RKE2, the server token."""

from holdfast.adapters.etcd.base import EtcdCluster
from holdfast.distributions import distribution_of
from holdfast.models.cluster import ClusterSpec
from holdfast.models.credentials import EtcdTls
from holdfast.models.etcd import EtcdFacts
from holdfast.models.plan import Finding, refuse, warn


def etcd_secret_name(spec: ClusterSpec) -> str:
    if spec.transport.etcd_secret is None:
        raise TypeError(f"transport {spec.transport.kind} does not connect to etcd")
    return spec.transport.etcd_secret


def check_server_token(spec: ClusterSpec, tls: EtcdTls, etcd: EtcdCluster, facts: EtcdFacts) -> tuple[Finding, ...]:
    """Check that the server token in `tls` matches the database, if the distribution uses such a token."""
    driver = distribution_of(spec.driver)
    if not driver.bundle_needed or not facts.statuses:
        return ()
    token, command = tls.server_token, f"holdfast credentials etcd {spec.id} --ssh root@SERVER"
    if token is None:
        text = f"the secret {etcd_secret_name(spec)} has no server token, which is needed to restore onto new machines"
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
    text = f"the server token in {etcd_secret_name(spec)} is not the one that the database was encrypted with"
    return (refuse("server_token_unfit", text, f"If it was rotated, store the current one: {command} --replace"),)
