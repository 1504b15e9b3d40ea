"""EKS tokens against the real AWS CLI, and registering EKS clusters against a stand-in for the EKS API."""

import json
import subprocess
from collections.abc import Callable, Iterator
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest
from botocore.auth import AUTH_TYPE_MAPS, SigV4QueryAuth

from builders.command_line import holdfast
from builders.eks import CA, ROLES, EksApi, TokenWebhook, json_server, presigned_url, signed_at, stack_with_roles
from builders.messages import mentions
from builders.services import services_with
from builders.specs import cluster_spec
from holdfast.adapters.identity.eks import EksTokens
from holdfast.adapters.transports.kubernetes.client import KubernetesApi
from holdfast.cli.files.spec_file import load_cluster_spec
from holdfast.models.eks import EksCluster
from holdfast.runtime.settings import Settings
from holdfast.runtime.wiring.services import AwsServices
from holdfast.runtime.wiring.session import BotocoreSession

AWS_CLI = Path(__file__).resolve().parents[2] / ".tools" / "awscli" / "bin" / "aws"
KEYS = {"AWS_ACCESS_KEY_ID": "AKIDEXAMPLE", "AWS_SECRET_ACCESS_KEY": "secret", "AWS_SESSION_TOKEN": "a/b+c=="}
REGION = "eu-central-1"
BACKUP, RESTORE = ROLES.values()
POLICIES = "arn:aws:eks::aws:cluster-access-policy"
ARN = "arn:aws:eks:eu-central-1:111122223333:cluster/prod"


@pytest.fixture(autouse=True)
def _credentials(monkeypatch: pytest.MonkeyPatch) -> None:
    for name, value in (KEYS | {"AWS_EC2_METADATA_DISABLED": "true", "AWS_DEFAULT_REGION": REGION}).items():
        monkeypatch.setenv(name, value)


@pytest.fixture
def eks(monkeypatch: pytest.MonkeyPatch) -> Iterator[EksApi]:
    api = EksApi()
    with json_server(api) as url, json_server(stack_with_roles) as other_services:
        monkeypatch.setenv("AWS_ENDPOINT_URL", other_services)
        monkeypatch.setenv("AWS_ENDPOINT_URL_EKS", url)
        yield api


def sign_at(monkeypatch: pytest.MonkeyPatch, clock: Callable[[], datetime]) -> None:
    """Use botocore's own signer, as the functions and this AWS CLI do. That of awscrt has its own clock."""
    monkeypatch.setitem(AUTH_TYPE_MAPS, "v4-query", SigV4QueryAuth)
    monkeypatch.setattr("botocore.auth.get_current_datetime", clock)


@pytest.mark.parametrize(
    "region",
    ["eu-west-1", *(pytest.param(each, marks=pytest.mark.exhaustive) for each in ("cn-north-1", "us-gov-west-1"))],
)
def test_the_token_equals_that_of_the_aws_cli(region: str, monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    if not AWS_CLI.exists():
        pytest.skip("NOT TESTED without the AWS CLI: `make test-rest` installs it")
    command = [str(AWS_CLI), "eks", "get-token", "--cluster-name", "Prod_1", "--region", region]
    environment = KEYS | {"HOME": str(tmp_path), "AWS_EC2_METADATA_DISABLED": "true"}
    theirs = json.loads(subprocess.run(command, env=environment, capture_output=True, check=True).stdout)
    token = theirs["status"]["token"]
    sign_at(monkeypatch, lambda: signed_at(token))
    monkeypatch.setenv("AWS_ENDPOINT_URL", "http://127.0.0.1:4566")
    ours = EksTokens(BotocoreSession(), "Prod_1", region, lambda: signed_at(token)).current().get_secret_value()
    assert ours == token
    assert presigned_url(ours).startswith(f"https://sts.{region}.amazonaws.com")


def test_a_token_is_renewed_before_it_expires(monkeypatch: pytest.MonkeyPatch) -> None:
    now = datetime.now(UTC) - timedelta(hours=1)
    sign_at(monkeypatch, lambda: now)
    tokens, webhook = (
        EksTokens(BotocoreSession(), "prod", REGION, lambda: now),
        TokenWebhook("prod", {"AKIDEXAMPLE": "secret"}),
    )
    first = tokens.current().get_secret_value()
    now = datetime.now(UTC)
    assert [webhook.signer(each) for each in (first, tokens.current().get_secret_value())] == ["", "AKIDEXAMPLE"]


@pytest.mark.usefixtures("eks")
@pytest.mark.parametrize(("role", "signer"), [(BACKUP, "Backup"), ("", "AKIDEXAMPLE")])
def test_a_function_signs_as_its_role_and_the_cli_as_its_user(role: str, signer: str) -> None:
    cluster = EksCluster(arn=ARN, endpoint="https://a.gr7.eu-central-1.eks.amazonaws.com", ca=CA)
    api = AwsServices(Settings(eks_role_arn=role)).eks_api(cluster)
    assert isinstance(api, KubernetesApi)
    token = api._headers["Authorization"].removeprefix("Bearer ")
    assert TokenWebhook("prod", {"Backup": "s", "AKIDEXAMPLE": "secret"}).signer(token) == signer


@pytest.mark.parametrize(
    "domain",
    [
        "gr7.us-east-1.eks.amazonaws.com",
        "yl4.cn-north-1.eks.amazonaws.com.cn",
        "gr7.us-gov-west-1.api.aws",
        "gr7.eks-cluster.us-east-1.api.aws",
        "yl4.cn-north-1.api.amazonwebservices.com.cn",
    ],
)
def test_endpoints_of_ipv4_and_ipv6_clusters_are_accepted(domain: str) -> None:
    endpoint = f"https://{'A1' * 16}.{domain}"
    assert EksCluster(arn=ARN, endpoint=f"{endpoint}/", ca=CA).endpoint == endpoint


@pytest.mark.parametrize(
    "endpoint",
    [
        "https://api.example",
        "https://a.eks.amazonaws.com.example",
        "https://a.example/.api.aws",
        "https://a.another-service.us-east-1.api.aws",
        f"https://{'a1' * 16}.another-service.us-east-1.api.aws",
        "https://a.another-service.cn-north-1.api.amazonwebservices.com.cn",
    ],
)
def test_a_cluster_file_cannot_send_tokens_elsewhere(endpoint: str) -> None:
    with pytest.raises(ValueError, match="domain of Amazon EKS"):
        EksCluster(arn=ARN, endpoint=endpoint, ca=CA)


def test_init_gives_each_role_its_policy_and_stores_no_secret(eks: EksApi, tmp_path: Path) -> None:
    eks.add("prod", resourcesVpcConfig={"endpointPublicAccess": False, "vpcId": "vpc-1"})
    eks.entries["prod", BACKUP] = []
    services, init = services_with(), ("cluster", "init", "prod-2", "--eks", ARN, "--write", str(tmp_path))

    preview = holdfast(*init, "--dry-run", services=services)
    assert mentions(preview.stdout, "create-access-entry", RESTORE)
    assert mentions(preview.stdout, "private endpoint", "vpc-1")
    eks.read_only = True
    assert mentions(holdfast(*init, services=services).stderr, "aws eks create-access-entry")
    assert (eks.entries, list(tmp_path.iterdir())) == ({("prod", BACKUP): []}, [])

    eks.read_only = False
    assert holdfast(*init, services=services).code == 0
    assert eks.entries == {
        ("prod", role): [{"policyArn": f"{POLICIES}/AmazonEKS{policy}Policy", "accessScope": {"type": "cluster"}}]
        for role, policy in ((BACKUP, "AdminView"), (RESTORE, "ClusterAdmin"))
    }
    assert holdfast("cluster", "apply", "-f", str(tmp_path / "prod-2.yaml"), services=services).code == 0
    assert services.clusters.get("prod-2") == load_cluster_spec(tmp_path / "prod-2.yaml")
    assert services.clusters.get("prod-2").transport.addresses == (ARN,)


def test_discover_registers_the_usable_clusters_and_explains_the_others(eks: EksApi) -> None:
    eks.add("Prod_1")
    eks.add("old", accessConfig={"authenticationMode": "CONFIG_MAP"})
    services = services_with(cluster_spec("prod-1"))
    assert mentions(holdfast("cluster", "discover", "--eks", services=services).stdout, "Prod_1", "2 to create")
    assert eks.entries == {}

    for state in ("created", "registered"):
        result = holdfast("cluster", "discover", "--eks", "--yes", "-o", "json", services=services)
        new, old = json.loads(result.stdout)["clusters"]
        assert (result.code, new["state"], new["cluster_id"]) == (1, state, "prod-1-eu-central-1")
        assert mentions(old["why"], "CONFIG_MAP", "aws eks update-cluster-config", "--kubeconfig")
    assert {name: len(policies) for (name, _), policies in eks.entries.items()} == {"Prod_1": 1}
    assert services.clusters.get("prod-1-eu-central-1").objects_only
