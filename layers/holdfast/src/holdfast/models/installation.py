"""The raw facts about an installation that `holdfast doctor` evaluates.

None means that a value could not be read; `unseen` has the reason.
"""

from collections.abc import Mapping
from typing import Annotated, Any, Literal

from holdfast.models.base import JSON_NAMES, Model, Utc, json_name

# AWS rejects signatures at a clock skew of five minutes.
CLOCK_WARN_S, CLOCK_REFUSE_S = 60.0, 300.0


class SkippedCheck(Model):
    """A check that could not run.

    The field `why` is "denied" if the caller lacks the permission named in `right`, and "absent" if the API is not
    implemented (as on an embedded stack). For any other error it is "failed", and `said` has the error text.
    """

    model_config = JSON_NAMES

    what: str
    right: str
    why: Literal["denied", "absent", "failed"]
    message: Annotated[str, json_name("said")] = ""


class StackState(Model):
    """A stack's state. `failures` lists the resource errors that caused its last operation to fail."""

    status: str
    created_at: Utc | None = None
    outputs: Mapping[str, str] = {}
    parameters: Mapping[str, str] = {}
    failures: tuple[str, ...] = ()


class KeyState(Model):
    """A KMS key. `name` is its logical id (SnapshotsKey); `state` is its KMS state, or "missing"."""

    name: str
    key: str
    state: str
    deleted_at: Utc | None = None  # the scheduled deletion date


class SecretState(Model):
    """A secret. `key` is the id, ARN or alias of its KMS key, or "" for the AWS managed key."""

    name: str
    key: str = ""
    changed_at: Utc | None = None


class BucketState(Model):
    """A bucket. `name` is its logical id (SnapshotsBucket).

    `versioning` is "gone" if the bucket does not exist. `policy` is {} if it has none.
    """

    name: str
    bucket: str
    versioning: Literal["on", "off", "gone"] | None = None
    policy: Mapping[str, Any] | None = None


class RouteTable(Model):
    """A route table. `default_route` is the target of 0.0.0.0/0: "nat-…", "igw-…", or "" if there is none."""

    table: str
    main: bool = False
    subnets: tuple[str, ...] = ()
    default_route: str = ""


class VpcEndpoint(Model):
    """A VPC endpoint. `service` is the last part of its service name: "s3", "secretsmanager"."""

    service: str
    gateway: bool
    available: bool = True
    private_dns: bool = True
    route_tables: tuple[str, ...] = ()


class Network(Model):
    """The VPC that the functions are attached to through `subnets`."""

    vpc: str
    subnets: tuple[str, ...]
    route_tables: tuple[RouteTable, ...]
    endpoints: tuple[VpcEndpoint, ...]


class ScheduleState(Model):
    """A schedule. The intervals of a rate-based schedule are counted from `changed_at`."""

    name: str
    enabled: bool
    target: str
    changed_at: Utc | None = None


class Subscription(Model):
    protocol: str
    endpoint: str
    confirmed: bool


class FiringAlarm(Model):
    """An alarm in the ALARM state. `name` is its logical id (BackupStaleAlarm)."""

    name: str
    description: str
    since: Utc | None = None


class QueueState(Model):
    name: str
    messages: int


class InstallationFacts(Model):
    """Everything observed about an installation.

    `clock_off_s` is this machine's clock minus AWS's. If the stack does not exist, `alike` lists the other Holdfast
    stacks in the account and region, and `deleted_at` is when the stack was deleted, if known. `concurrency` is
    Lambda's unreserved concurrency.
    """

    stack_name: str
    account: str = ""
    region: str = ""
    clock_off_s: float | None = None
    stack: StackState | None = None
    alike: tuple[str, ...] = ()
    deleted_at: Utc | None = None
    concurrency: int | None = None
    keys: tuple[KeyState, ...] = ()
    secrets: tuple[SecretState, ...] = ()
    buckets: tuple[BucketState, ...] = ()
    network: Network | None = None
    schedules: tuple[ScheduleState, ...] | None = None
    subscriptions: tuple[Subscription, ...] | None = None
    alarms: tuple[FiringAlarm, ...] = ()
    queues: tuple[QueueState, ...] = ()
    unseen: tuple[SkippedCheck, ...] = ()

    def was_checked(self, what: str) -> bool:
        return all(each.what != what for each in self.unseen)
