"""The list prices of us-east-1 in US dollars, and what continuous backup uses in a month for one cluster."""

from dataclasses import dataclass, replace
from datetime import timedelta

from holdfast.common.log_keys import UPLOAD_SLOTS
from holdfast.models.cluster import ClusterSpec, TransportDemand
from holdfast.models.continuous_spec import ContinuousSpec

_MONTH = timedelta(days=30)
CAPTURE_MEMORY_MB = 320  # as in template.yaml
# Assumed for a busy cluster: 100 nodes with constant rollouts.
_POLL_S, _SSM_POLL_S = 1.0, 8.0
_STAY_S = 65.0  # below one minute, an invocation stays until the next one has taken over
_LOG_BYTES_PER_MINUTE = 155_000
_ROLLUP_GB_SECONDS = 15.0
_ROLLUP_REQUEST_GB_SECONDS = 0.03  # 30 ms with 1 GB
_BASE_INTERVAL = timedelta(hours=6)  # retention keeps a base this often
_ROLLUP_OWN_READS = 6  # the records, the trim, and the last roll-up with its signature
_SCRIPT_COMMANDS = 2  # one for the node's key, and one for the script with its sealed URL
# The Systems Manager user guide ("Run Command") says that commands are free only on EC2. The amount, which applies
# from 30 September 2026, is from third parties that cite the pricing page.
HYBRID_COMMAND_DOLLARS = 0.002
# The busy cluster's events, which travel uncompressed: 3.3 MB a minute through a NAT gateway, at $0.045 per GB.
NAT_DOLLARS = 3.3e-3 * (_MONTH / timedelta(minutes=1)) * 0.045


@dataclass(frozen=True)
class Usage:
    """An amount of use of AWS, such as a month's or one backup's."""

    invocations: float = 0
    gb_seconds: float = 0
    s3_writes: float = 0  # PUT and LIST
    s3_reads: float = 0
    table_writes: float = 0  # in units of 1 kB
    table_reads: float = 0
    secret_reads: float = 0
    signatures: float = 0
    stored_gb: float = 0
    key_requests: float = 0  # to KMS, other than signatures and those for secrets
    notifications: float = 0  # an event and a message each
    commands: float = 0  # through Run Command
    hybrid_commands: float = 0  # those of them that go to nodes outside EC2

    @classmethod
    def of_commands(cls, transport: TransportDemand, *, each: float = 0, one: float = 0) -> "Usage":
        """Return the use of commands to `each` node, and to any `one` of them, which may be a hybrid node."""
        commands, hybrid = (nodes and nodes * each + one for nodes in (transport.managed_nodes, transport.hybrid_nodes))
        return cls(commands=commands, hybrid_commands=hybrid)

    def __add__(self, other: "Usage") -> "Usage":
        return Usage(**{name: amount + getattr(other, name) for name, amount in vars(self).items()})

    def __mul__(self, times: float) -> "Usage":
        return Usage(**{name: amount * times for name, amount in vars(self).items()})


_PRICES = Usage(
    invocations=(1.00 + 0.20 + 0.50) / 1e6,  # Scheduler, Lambda, and a kilobyte of logs
    gb_seconds=0.0000166667,
    s3_writes=0.005 / 1e3,
    s3_reads=0.0004 / 1e3,
    table_writes=0.625 / 1e6,
    table_reads=0.125 / 1e6,
    secret_reads=(0.05 + 0.03) / 1e4,  # Secrets Manager and KMS
    signatures=0.15 / 1e4,
    stored_gb=0.023,
    key_requests=0.03 / 1e4,
    notifications=(1.00 + 0.50) / 1e6,  # EventBridge and SNS
    hybrid_commands=HYBRID_COMMAND_DOLLARS,
)


def monthly_dollars(usage: Usage) -> float:
    """Price a month's use. Network traffic, such as through a NAT gateway, is not included."""
    return float(sum(amount * getattr(_PRICES, name) for name, amount in vars(usage).items()))


def base_reads(continuous: ContinuousSpec) -> int:
    """Return the requests with which each roll-up reads the manifest and the proof of every base of a full log."""
    return 2 * (continuous.window // _BASE_INTERVAL + 1)


def expected_usage(
    continuous: ContinuousSpec, *, poll_s: float = _POLL_S, secret_misses: float = 0.1, uploads: bool = False
) -> Usage:
    """Return the use of the captures and hourly roll-ups. With `uploads`, events go from a node to the bucket.

    `secret_misses` is the share of invocations whose environment has not cached the cluster's secret. It approaches 1
    for thousands of clusters, because any environment may serve any of them.
    """
    minute, hours = timedelta(minutes=1), _MONTH / timedelta(hours=1)
    invocations, polls, seconds = _captures(continuous, poll_s)
    removals = hours * UPLOAD_SLOTS if uploads else 0
    rollup_gb_seconds = _ROLLUP_GB_SECONDS + base_reads(continuous) * _ROLLUP_REQUEST_GB_SECONDS
    return Usage(
        invocations=invocations + hours,
        gb_seconds=invocations * seconds * CAPTURE_MEMORY_MB / 1024 + hours * rollup_gb_seconds,
        s3_writes=polls * (3 if uploads else 1) + 6 * hours + removals,
        s3_reads=polls * (3 if uploads else 2) + hours * (_ROLLUP_OWN_READS + base_reads(continuous)) + removals,
        table_writes=2 * polls,
        table_reads=invocations + 2 * polls + 2 * hours,
        secret_reads=invocations * secret_misses,
        signatures=hours,
        stored_gb=continuous.window / minute * _LOG_BYTES_PER_MINUTE / 1e9,
    )


def _captures(continuous: ContinuousSpec, poll_s: float) -> tuple[float, float, float]:
    """Return a month's invocations and polls, and the seconds of each invocation."""
    minute = timedelta(minutes=1)
    invocations = _MONTH / max(continuous.interval, minute)
    if continuous.interval < minute:
        return invocations, invocations * (minute // continuous.interval + 1), _STAY_S
    return invocations, invocations, poll_s


def _poll_s(spec: ClusterSpec) -> float:
    return _SSM_POLL_S if spec.captures_by_script else _POLL_S


def continuous_usage(spec: ClusterSpec) -> Usage:
    """Return a month's use while the capture runs, with the share of the transport that it uses."""
    if spec.continuous is None:
        return Usage()
    transport = (spec.capture_transport or spec.transport).demand
    usage = expected_usage(spec.continuous, poll_s=_poll_s(spec), uploads=spec.captures_by_script)
    _, polls, _ = _captures(spec.continuous, _poll_s(spec))
    usage = replace(usage, secret_reads=usage.secret_reads * transport.secrets)
    return usage + Usage.of_commands(transport, one=_SCRIPT_COMMANDS) * polls


def capture_slots(spec: ClusterSpec) -> float:
    """Return the average number of capture functions that run for the cluster, while it is not paused."""
    if spec.continuous is None:
        return 0
    invocations, _, seconds = _captures(spec.continuous, _poll_s(spec))
    return invocations * seconds / _MONTH.total_seconds()
