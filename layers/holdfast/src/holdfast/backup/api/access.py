"""The read-only API access of a cluster whose backups list its objects."""

from holdfast.adapters.transports.cluster_api import DirectApi
from holdfast.models.cluster import ApiTransport, ClusterSpec
from holdfast.runs.services import Services


def open_backup_api(services: Services, spec: ClusterSpec) -> DirectApi:
    """Connect with the credentials for backups, which may only list. The caller closes the connection."""
    if not isinstance(spec.transport, ApiTransport):
        raise TypeError(f"transport {spec.transport.kind} does not list objects")
    if spec.transport.eks:
        return services.eks_api(spec.transport.eks)
    return services.cluster_api(services.credentials.kubernetes(str(spec.transport.credentials)))
