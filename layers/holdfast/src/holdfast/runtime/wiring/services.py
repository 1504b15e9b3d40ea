"""Wire the concrete adapters into `Services`.

Each adapter is imported on first use, so a Lambda function that only starts an execution does not load gRPC.
"""

from __future__ import annotations

from datetime import UTC, datetime
from functools import cache, cached_property, partial
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence
    from pathlib import Path

    from holdfast.adapters.aws import AwsSession
    from holdfast.adapters.credentials.base import CredentialStore, DataKeys
    from holdfast.adapters.drill_sandbox.base import Testbed
    from holdfast.adapters.etcd.base import EtcdCluster
    from holdfast.adapters.executions.base import Executions, Function
    from holdfast.adapters.identity.base import Identity
    from holdfast.adapters.notify.base import Notifier, WebhookSender
    from holdfast.adapters.rancher.base import Rancher
    from holdfast.adapters.schedules.base import Schedules
    from holdfast.adapters.signing.base import Signing
    from holdfast.adapters.slack.base import Chat
    from holdfast.adapters.state.base import (
        AccessFile,
        Captures,
        ChatNotes,
        ClusterRegistry,
        FreshnessNotes,
        Leases,
        Runs,
    )
    from holdfast.adapters.storage.base import (
        Bucket,
        ObjectLocks,
        ObjectReader,
        ObjectRemover,
        ObjectWriter,
        UploadGrants,
    )
    from holdfast.adapters.storage.probing import StoreProbe
    from holdfast.adapters.storage.routing import RoutedBucket
    from holdfast.adapters.transports.base import Transport
    from holdfast.adapters.transports.cluster_api import DirectApi
    from holdfast.adapters.transports.ssh.connection import SshDeadlines
    from holdfast.adapters.transports.ssh.pool import ConnectionPool
    from holdfast.models.cluster import ClusterSpec, EtcdTransport, KubernetesTransport, NodeTransport, SshTransport
    from holdfast.models.credentials import EtcdTls, KubernetesAccess
    from holdfast.models.eks import EksCluster
    from holdfast.models.node import EtcdLayout
    from holdfast.models.own_snapshots import OwnSnapshotsSpec
    from holdfast.models.storage import Buckets, RoleSpec, StorageSpec
    from holdfast.models.tags import TaggedInstance, Tags
    from holdfast.runs.services import DataFolder
    from holdfast.runtime.settings import Settings
    from holdfast.runtime.wiring.stores import WiredStores


def _utc_now() -> datetime:
    return datetime.now(UTC)


class AwsServices:
    """`Services` on AWS. Uses the session's configuration: profile, region and AWS_ENDPOINT_URL."""

    folder: DataFolder | None = None
    streams_snapshots = False

    def __init__(self, settings: Settings, session: AwsSession | None = None, endpoint_url: str | None = None) -> None:
        self._settings = settings
        self._session_override = session
        self._endpoint_url = endpoint_url

    @cached_property
    def _session(self) -> AwsSession:
        from holdfast.runtime.wiring.session import BotocoreSession

        return self._session_override or BotocoreSession()

    def _client(self, service: str) -> Any:
        from holdfast.adapters.aws import client_config

        # One connection per thread of the freshness check (fleet/status/freshness.py).
        config = client_config(connections=16)
        return self._session.client(service, endpoint_url=self._endpoint_url, config=config)

    @cached_property
    def _dynamodb(self) -> Any:
        return self._client("dynamodb")

    @property
    def clock(self) -> Callable[[], datetime]:
        return _utc_now

    @property
    def etcd(self) -> Callable[[EtcdTransport | KubernetesTransport, EtcdTls], EtcdCluster]:
        return self._etcd

    def _etcd(self, transport: EtcdTransport | KubernetesTransport, tls: EtcdTls) -> EtcdCluster:
        from holdfast.models.cluster import KubernetesTransport

        if isinstance(transport, KubernetesTransport):
            from holdfast.adapters.transports.kubernetes.etcd import kubernetes_etcd

            return kubernetes_etcd(transport, self.credentials.kubernetes(transport.credentials), tls)
        from holdfast.adapters.etcd.client import GrpcEtcdCluster

        return GrpcEtcdCluster(transport.endpoints, tls, server_name=transport.server_name)

    @property
    def cluster_api(self) -> Callable[[KubernetesAccess], DirectApi]:
        from holdfast.adapters.transports.kubernetes.client import KubernetesApi

        return KubernetesApi

    @property
    def rancher(self) -> Callable[[KubernetesAccess], Rancher]:
        from holdfast.runtime.wiring.rancher import rancher_client

        return rancher_client

    @property
    def eks_api(self) -> Callable[[EksCluster], DirectApi]:
        return self._eks_api

    def _eks_api(self, cluster: EksCluster) -> DirectApi:
        from holdfast.adapters.identity.eks import EksTokens
        from holdfast.adapters.transports.kubernetes.client import KubernetesApi
        from holdfast.models.credentials import KubernetesAccess

        tokens = EksTokens(self._eks_session, cluster.name, cluster.region, self.clock)
        access = {"server": cluster.endpoint, "ca": cluster.ca, "token": tokens.current()}
        return KubernetesApi(KubernetesAccess.model_validate(access), tokens.current)

    @cached_property
    def _eks_session(self) -> AwsSession:
        from holdfast.adapters.storage.s3_sessions import assumed_session
        from holdfast.models.storage import RoleSpec

        if not self._settings.eks_role_arn:
            return self._session
        return assumed_session(
            self._session, RoleSpec(arn=self._settings.eks_role_arn), endpoint_url=self._endpoint_url
        )

    @property
    def nodes(self) -> Callable[[NodeTransport], Transport]:
        return self._nodes

    def _nodes(self, transport: NodeTransport) -> Transport:
        from holdfast.models.cluster import SshTransport, SsmTransport

        if isinstance(transport, SsmTransport):
            from holdfast.adapters.transports.ssm.transport import SsmNodes

            return SsmNodes(
                transport, self._ssm(*transport.aws_route), may_block=self._settings.short_timeouts != "yes"
            )
        if isinstance(transport, SshTransport):
            return self._ssh_nodes(transport)
        from holdfast.adapters.transports.kubernetes.transport import KubernetesNodes

        return KubernetesNodes(transport, self.credentials.kubernetes(transport.credentials))

    def _ssh_nodes(self, transport: SshTransport, pool: ConnectionPool | None = None) -> Transport:
        from holdfast.adapters.transports.ssh.transport import SshNodes
        from holdfast.fleet.registry.rules.own_ssh import own_ssh_refusal

        if transport.own_ssh:
            raise own_ssh_refusal()
        key, jump = self.credentials.ssh_key(transport.credentials), transport.jump
        jump_key = self.credentials.ssh_key(jump.credentials) if jump and jump.credentials else key
        return SshNodes(transport, key, jump_key, deadlines=self._ssh_deadlines(), pool=pool)

    def tagged_instances(
        self, tags: Tags, region: str | None = None, role: RoleSpec | None = None
    ) -> tuple[TaggedInstance, ...]:
        from holdfast.adapters.transports.ssm.tags import tagged_instances

        return tagged_instances(self._ssm(region, role), tags)

    def listed_instances(
        self, instances: Sequence[str], region: str | None = None, role: RoleSpec | None = None
    ) -> tuple[TaggedInstance, ...]:
        from holdfast.adapters.transports.ssm.tags import listed_instances

        return listed_instances(self._ssm(region, role), instances)

    def _ssm(self, region: str | None, role: RoleSpec | None) -> Any:
        from holdfast.adapters.aws import client_config

        session, config = self._role_session(role) if role else self._session, client_config(connections=16)
        place = {"region_name": region} if region else {}
        return session.client("ssm", endpoint_url=self._endpoint_url, config=config, **place)

    @cached_property
    def _role_session(self) -> Callable[[RoleSpec], AwsSession]:
        from holdfast.adapters.storage.s3_sessions import assumed_session

        return cache(partial(assumed_session, self._session, endpoint_url=self._endpoint_url))

    @property
    def capture_nodes(self) -> Callable[[NodeTransport], Transport]:
        return self._capture_nodes

    def _capture_nodes(self, transport: NodeTransport) -> Transport:
        from holdfast.models.cluster import KubernetesTransport

        if not isinstance(transport, KubernetesTransport):
            return self._nodes(transport)
        from holdfast.adapters.transports.kubernetes.standing_pod import StandingPodNodes

        return StandingPodNodes(transport, self.credentials.kubernetes(transport.credentials))

    @property
    def etcd_tunnel(self) -> Callable[[Transport, str, EtcdLayout], EtcdCluster]:
        from holdfast.adapters.transports.etcd_tunnel import tunneled_etcd

        return tunneled_etcd

    def _ssh_deadlines(self) -> SshDeadlines:
        from holdfast.adapters.transports.ssh.connection import INTERACTIVE_DEADLINES, SshDeadlines

        return INTERACTIVE_DEADLINES if self._settings.short_timeouts == "yes" else SshDeadlines()

    @cached_property
    def clusters(self) -> ClusterRegistry:
        from holdfast.adapters.state.dynamodb import DynamoClusters

        return DynamoClusters(self._dynamodb, self._settings.require("table"))

    @cached_property
    def leases(self) -> Leases:
        from holdfast.adapters.state.dynamodb import DynamoLeases

        return DynamoLeases(self._dynamodb, self._settings.require("table"))

    @cached_property
    def runs(self) -> Runs:
        from holdfast.adapters.state.dynamodb import DynamoRuns

        return DynamoRuns(self._dynamodb, self._settings.require("table"))

    @cached_property
    def access(self) -> AccessFile:
        from holdfast.adapters.state.dynamodb import DynamoAccess

        return DynamoAccess(self._dynamodb, self._settings.require("table"))

    @cached_property
    def freshness_notes(self) -> FreshnessNotes:
        from holdfast.adapters.state.dynamodb import DynamoFreshnessNotes

        return DynamoFreshnessNotes(self._dynamodb, self._settings.require("table"))

    @cached_property
    def captures(self) -> Captures:
        from holdfast.adapters.state.dynamodb import DynamoCaptures

        return DynamoCaptures(self._dynamodb, self._settings.require("table"))

    @cached_property
    def _stores(self) -> WiredStores:
        from holdfast.runtime.wiring.stores import WiredStores

        return WiredStores(
            self._settings,
            self._session,
            clusters=lambda: self.clusters,
            keys=lambda name: self.credentials.store_keys(name),
            endpoint_url=self._endpoint_url,
        )

    @property
    def storage_of(self) -> Callable[[str], StorageSpec]:
        return self._stores.storage_of

    def pin_storage(self, spec: ClusterSpec) -> None:
        self._stores.pin_storage(spec)

    @property
    def default_storage(self) -> StorageSpec:
        return self._settings.storage

    @property
    def buckets(self) -> Callable[[str], Buckets]:
        return self._stores.bucket_names

    @cached_property
    def store_probe(self) -> StoreProbe:
        return self._stores.probe()

    @cached_property
    def copies(self) -> Callable[[str], ObjectReader | None]:
        return self._stores.copies(self._settings.copy_bucket, self._settings.copy_region)

    @cached_property
    def secrets_copies(self) -> Callable[[str], ObjectReader | None]:
        return self._stores.copies(self._settings.secrets_copy_bucket, self._settings.secrets_copy_region)

    @property
    def own_snapshots(self) -> Callable[[OwnSnapshotsSpec], ObjectReader]:
        return self._stores.own_snapshots

    @cached_property
    def _snapshots(self) -> RoutedBucket:
        return self._stores.bucket("snapshots")

    @cached_property
    def _secrets(self) -> RoutedBucket:
        return self._stores.bucket("secrets")

    @property
    def reader(self) -> ObjectReader:
        return self._snapshots

    @property
    def writer(self) -> ObjectWriter:
        return self._snapshots

    @property
    def remover(self) -> ObjectRemover:
        return self._snapshots

    @property
    def secrets_reader(self) -> ObjectReader:
        return self._secrets

    @property
    def secrets_writer(self) -> ObjectWriter:
        return self._secrets

    @property
    def secrets_remover(self) -> ObjectRemover:
        return self._secrets

    @cached_property
    def locks(self) -> ObjectLocks:
        return self._stores.locks("snapshots")

    @cached_property
    def secrets_locks(self) -> ObjectLocks:
        return self._stores.locks("secrets")

    @cached_property
    def grants(self) -> UploadGrants:
        return self._stores.grants("snapshots")

    @cached_property
    def secrets_grants(self) -> UploadGrants:
        return self._stores.grants("secrets")

    @cached_property
    def credentials(self) -> CredentialStore:
        from holdfast.adapters.credentials.secretsmanager import SecretsManagerCredentials

        return SecretsManagerCredentials(self._client("secretsmanager"))

    @cached_property
    def data_keys(self) -> DataKeys:
        from holdfast.adapters.credentials.kms import KmsDataKeys

        return KmsDataKeys(self._client("kms"), self._settings.require("secrets_key_arn"))

    @cached_property
    def schedules(self) -> Schedules:
        from holdfast.adapters.schedules.eventbridge import EventBridgeSchedules

        return EventBridgeSchedules(
            self._client("scheduler"),
            group=self._settings.require("schedule_group"),
            target_arn=self._settings.require("start_function_arn"),
            role_arn=self._settings.require("schedule_role_arn"),
            continuous_arns={
                "capture": self._settings.capture_function_arn,
                "rollup": self._settings.rollup_function_arn,
            },
        )

    def _executions(self, setting: str) -> Executions:
        from holdfast.adapters.executions.stepfunctions import StepFunctionsExecutions

        return StepFunctionsExecutions(self._client("stepfunctions"), self._settings.require(setting))

    @cached_property
    def executions(self) -> Executions:
        return self._executions("state_machine_arn")

    @cached_property
    def fleets(self) -> Executions:
        return self._executions("fleet_machine_arn")

    @cached_property
    def restore_executions(self) -> Executions:
        return self._executions("restore_machine_arn")

    @cached_property
    def drills(self) -> Executions:
        return self._executions("drill_machine_arn")

    @cached_property
    def drill_tools(self) -> Bucket:
        return self._stores.installation_bucket()

    @property
    def testbed(self) -> Callable[[Path, float], Testbed]:
        from holdfast.adapters.drill_sandbox.local import LocalTestbed

        return LocalTestbed

    @cached_property
    def retention_function(self) -> Function:
        from holdfast.adapters.aws import client_config
        from holdfast.adapters.executions.function import LambdaFunction

        name = self._settings.require("retain_function")
        # Shorter than API Gateway's timeout, so that the API can still return its own error to the caller.
        config = client_config(attempts=1, read_timeout=24)
        return LambdaFunction(self._session.client("lambda", endpoint_url=self._endpoint_url, config=config), name)

    def diagnosis_function(self, timeout_s: int) -> Function:
        from holdfast.adapters.aws import client_config
        from holdfast.adapters.executions.function import LambdaFunction

        config = client_config(attempts=1, read_timeout=timeout_s)
        client = self._session.client("lambda", endpoint_url=self._endpoint_url, config=config)
        return LambdaFunction(client, f"{self._settings.stack_name}-diagnose", ready_within_s=timeout_s // 2)

    @cached_property
    def copy_log_function(self) -> Function:
        from holdfast.adapters.aws import client_config
        from holdfast.adapters.executions.function import LambdaFunction

        config = client_config(attempts=1, read_timeout=310)  # longer than the function's own timeout
        client = self._session.client("lambda", endpoint_url=self._endpoint_url, config=config)
        return LambdaFunction(client, f"{self._settings.stack_name}-copy-log", ready_within_s=120)

    @cached_property
    def audit_trail(self) -> Bucket:
        return self._stores.installation_bucket()

    @cached_property
    def evidence_function(self) -> Function:
        from holdfast.adapters.aws import client_config
        from holdfast.adapters.executions.function import LambdaFunction, keep_alive

        config = client_config(attempts=1, read_timeout=910)
        client = self._session.client("lambda", endpoint_url=self._endpoint_url, config=config)
        keep_alive(client)  # the connection is idle for as long as the function runs
        return LambdaFunction(client, f"{self._settings.stack_name}-evidence")

    @cached_property
    def signing(self) -> Signing:
        from holdfast.adapters.signing.base import Signing
        from holdfast.adapters.signing.kms import KmsSigningKey
        from holdfast.adapters.signing.public_keys import read_trusted

        arn = self._settings.signing_key_arn
        key = KmsSigningKey(self._client("kms"), arn) if arn else None
        return Signing(key=key, trusted=read_trusted(self._settings.trusted_keys))

    @cached_property
    def identity(self) -> Identity:
        from holdfast.adapters.identity.sts import StsIdentity

        return StsIdentity(self._client("sts"))

    @property
    def four_eyes(self) -> bool:
        return self._settings.four_eyes == "yes"

    @cached_property
    def notifier(self) -> Notifier:
        from holdfast.adapters.notify.aws import AwsNotifier

        return AwsNotifier(
            self._client("events"),
            self._client("sns"),
            bus=self._settings.require("event_bus"),
            topic_arn=self._settings.require("topic_arn"),
            mail_topic_arn=self._settings.mail_topic_arn,
        )

    @property
    def webhook_sender(self) -> WebhookSender:
        from holdfast.adapters.notify.https import HttpsWebhookSender

        return HttpsWebhookSender()

    @property
    def chat(self) -> Chat:
        from holdfast.adapters.slack.slack import SlackApi

        secret = self._settings.require("chat_secret")
        return SlackApi(lambda: self.credentials.slack_token(secret).get_secret_value())

    @cached_property
    def chat_notes(self) -> ChatNotes:
        from holdfast.adapters.state.dynamodb import DynamoChatNotes

        return DynamoChatNotes(self._dynamodb, self._settings.require("table"))

    @property
    def chat_channel(self) -> str:
        return self._settings.chat_channel
