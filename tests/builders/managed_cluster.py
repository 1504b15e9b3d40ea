"""Real control planes as clusters without etcd access, registered with Holdfast's own commands."""

import json
import time
from collections.abc import Callable
from dataclasses import dataclass
from datetime import UTC, datetime
from pathlib import Path

import pytest

from builders.command_line import CliResult, holdfast
from builders.control_plane import PROGRAMS, TOKEN, ControlPlane
from builders.eks import CA
from builders.moto_aws import REGION, moto_aws
from builders.services import MemoryServices
from builders.specs import cluster_spec
from holdfast.adapters.identity.eks import EksTokens
from holdfast.adapters.transports.cluster_api import DirectApi
from holdfast.adapters.transports.kubernetes.client import KubernetesApi
from holdfast.models.credentials import KubernetesAccess
from holdfast.runtime.wiring.session import BotocoreSession


@dataclass
class ConnectedServices(MemoryServices):
    """Connects to real API servers, with the credentials that are stored."""

    @property
    def cluster_api(self) -> Callable[[KubernetesAccess], DirectApi]:
        return KubernetesApi


def plugin_kubeconfig(plane: ControlPlane) -> Path:
    """Return an admin kubeconfig that gets its token from a program, like those of AKS and GKE."""
    version, path = "client.authentication.k8s.io/v1beta1", plane.folder / "plugin-kubeconfig"
    credential = json.dumps({"apiVersion": version, "kind": "ExecCredential", "status": {"token": TOKEN}})
    user = {"name": "admin", "user": {"exec": {"apiVersion": version, "command": "echo", "args": [credential]}}}
    path.write_text(json.dumps(json.loads((plane.folder / "kubeconfig").read_text()) | {"users": [user]}))
    return path


def run_with_kubectl(services: MemoryServices, *arguments: str, code: int = 0) -> CliResult:
    """Run a command that uses kubectl and Secrets Manager, and give the secrets that it stores to `services`."""
    with moto_aws() as client, pytest.MonkeyPatch.context() as patch:
        patch.setenv("PATH", str(PROGRAMS), prepend=":")
        patch.setenv("AWS_DEFAULT_REGION", REGION)
        patch.setenv("AWS_EC2_METADATA_DISABLED", "true")
        result = holdfast(*arguments, services=services, while_waiting=[lambda: time.sleep(2)] * 120)
        secrets = client("secretsmanager")
        for name in (each["Name"] for each in secrets.list_secrets()["SecretList"]):
            services.credentials.put(name, secrets.get_secret_value(SecretId=name)["SecretString"])
    assert result.code == code, result.stderr
    return result


def eks_connection(plane: ControlPlane, name: str, keys: tuple[str, str]) -> KubernetesApi:
    """Connect with EKS tokens for the cluster `name`, signed with this access key."""
    session = BotocoreSession()
    session.botocore.set_credentials(*keys)
    tokens = EksTokens(session, name, REGION, lambda: datetime.now(UTC))
    access = {"server": plane.server, "ca": (plane.folder / "apiserver.crt").read_text(), "token": "replaced"}
    return KubernetesApi(KubernetesAccess.model_validate(access), tokens.current)


def register_as_eks(services: MemoryServices, cluster_id: str, api: DirectApi) -> None:
    endpoint = f"https://{cluster_id}.gr7.{REGION}.eks.amazonaws.com"
    eks = {"arn": f"arn:aws:eks:{REGION}:111122223333:cluster/{cluster_id}", "endpoint": endpoint, "ca": CA}
    services.clusters.put(
        cluster_spec(cluster_id, driver="kubernetes", transport={"kind": "api", "eks": eks}), replace=True
    )
    services.other_api_servers[endpoint] = api
