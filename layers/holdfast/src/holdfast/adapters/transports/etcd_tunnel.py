"""Reach a node's etcd member through a port-forward, with the node's own client certificate."""

from pydantic import ValidationError

from holdfast.adapters.etcd.client import GrpcEtcdCluster
from holdfast.adapters.etcd.connection import address
from holdfast.adapters.transports.base import Transport
from holdfast.errors import PermanentError
from holdfast.models.credentials import EtcdTls
from holdfast.models.node import EtcdLayout


def tunneled_etcd(transport: Transport, node: str, layout: EtcdLayout) -> GrpcEtcdCluster:
    """Read the certificate from the node. Its key is kept only in memory. Raises the errors of `fetch_file`."""
    paths = {"ca": layout.ca, "cert": layout.cert, "key": layout.key}
    files = {name: transport.fetch_file(node, path).decode(errors="replace") for name, path in paths.items()}
    try:
        tls = EtcdTls.model_validate(files)
    except ValidationError:
        raise PermanentError(
            "node_output_unreadable",
            f"{node}: {layout.ca}, {layout.cert} and {layout.key} are not a CA, a certificate and its key in PEM",
            hint="Check the files on the node.",
        ) from None
    endpoint = layout.client_urls[0]
    host, port = address(endpoint)
    return GrpcEtcdCluster((endpoint,), tls, dial=lambda _endpoint: transport.port_forward(node, port, host=host))
