"""What a cluster demands of AWS: the services that it calls, its requests, and the Lambda slots that it holds.

Quotes, the doctor's checks of endpoints and concurrency, and the fleet simulation all derive from `cluster_demand`.
The request counts are those of small kubeadm clusters on the embedded stack, which tests/e2e compares them with.
"""

from collections.abc import Callable
from dataclasses import dataclass, replace

from holdfast.common.schedules.firings import parse_expression
from holdfast.common.schedules.schedule import schedule_request, watch_request
from holdfast.continuous.rules.cost import Usage, capture_slots, continuous_usage
from holdfast.errors import InvalidInputError
from holdfast.models.cluster import ClusterSpec, TransportDemand
from holdfast.models.schedule import ScheduleRequest

# What the functions in the subnets call for any cluster, by the names in `network_routes.SERVICES`. STS confirms
# who requested and who approved a restore in the console.
COMMON_SERVICES = frozenset({"s3", "dynamodb", "kms", "secretsmanager", "events", "sns", "sts"})
# A backup that reads the database itself, and replaces an older one. S3's calls to KMS are an assumption.
_BACKUP = Usage(
    invocations=7,
    s3_writes=45,
    s3_reads=38,
    table_writes=14,
    table_reads=18,
    signatures=1,
    key_requests=50,
    notifications=1,
)
# What the secrets bundles and the polls of steps add, if the nodes do the work.
_THROUGH_NODES = Usage(invocations=3, s3_writes=10, s3_reads=4, table_writes=4, table_reads=10)
_CONNECTIONS, _CONNECTIONS_THROUGH_NODES = 3, 6
# Each node is surveyed, and then asked for its member's status. A step with a presigned URL takes two commands.
_OBSERVE_COMMANDS, _UPLOAD_COMMANDS = 2, 2


@dataclass(frozen=True)
class Demand:
    """Restores, drills, manual backups and those of a group's schedule are not counted."""

    services: frozenset[str]
    backup: Usage  # the requests of one backup, without its functions' time and the stored bytes
    scheduled: Usage  # the same for a month of scheduled backups and version checks
    continuous: Usage  # a month of continuous backup, while it is not paused
    slots: float  # held by captures at all times, on average; a backup holds one more while it runs


def cluster_demand(spec: ClusterSpec) -> Demand:
    backup, check = _backup_usage(spec), _version_check_usage(spec.transport.demand)
    is_capturing = spec.continuous is not None and not spec.continuous.paused
    return Demand(
        services=_services(spec),
        backup=backup,
        scheduled=backup * _monthly_runs(schedule_request, spec) + check * _monthly_runs(watch_request, spec),
        continuous=continuous_usage(spec),
        slots=capture_slots(spec) if is_capturing else 0,
    )


def _services(spec: ClusterSpec) -> frozenset[str]:
    services = COMMON_SERVICES | spec.transport.demand.services
    if spec.continuous is not None:  # a capture starts the backup that a new timeline needs
        services |= {"states"} | (spec.capture_transport or spec.transport).demand.services
    return services


def _backup_usage(spec: ClusterSpec) -> Usage:
    transport = spec.transport.demand
    if not spec.transport.runs_commands:
        return replace(_BACKUP, secret_reads=_CONNECTIONS * transport.secrets)
    # Every node uploads its secrets bundle and computes a hash, and one uploads the snapshot.
    per_node = _OBSERVE_COMMANDS + _UPLOAD_COMMANDS + spec.compare_members
    per_node += spec.transport.can_restore  # the check for what would block a restore
    connections = Usage(secret_reads=_CONNECTIONS_THROUGH_NODES * transport.secrets)
    return _BACKUP + _THROUGH_NODES + connections + Usage.of_commands(transport, each=per_node, one=_UPLOAD_COMMANDS)


def _version_check_usage(transport: TransportDemand) -> Usage:
    requests = Usage(
        invocations=2, s3_writes=2, s3_reads=1, table_writes=2, table_reads=2, secret_reads=2 * transport.secrets
    )
    return requests + Usage.of_commands(transport, each=_OBSERVE_COMMANDS)


def _monthly_runs(request_of: Callable[[ClusterSpec], ScheduleRequest | None], spec: ClusterSpec) -> float:
    try:
        request = request_of(spec)
    except InvalidInputError:  # such a schedule never fires, and the doctor reports it
        return 0
    return 30 * parse_expression(request.expression, request.timezone).per_day if request and request.enabled else 0
