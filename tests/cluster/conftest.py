"""Holdfast on the embedded stack, and a real cluster to back up: yours, or one created for the tests."""

import os
from collections.abc import Iterator
from urllib.parse import urlsplit

import pytest

from builders import embedded
from builders.product import TEMPLATE, session_of
from builders.real_cluster import VARIABLES, RealCluster
from holdfast.runtime.settings import Settings
from holdfast.runtime.wiring import AwsServices
from holdfast_emulator import stack
from holdfast_emulator.stack import StackInfo
from lab.cluster import kubernetes_cluster, why_no_kubernetes


@pytest.fixture(scope="session")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[RealCluster]:
    """The cluster under test. HOLDFAST_E2E_NODES sets the size of a created cluster: 1 or 3."""
    if any(os.environ.get(name) for name in VARIABLES):
        yield RealCluster.from_environment()
        return
    if reason := why_no_kubernetes():
        pytest.fail(f"there is no cluster to test with: {reason}; or provide your own (tests/README.md)")
    folder = tmp_path_factory.mktemp("kubernetes")
    with kubernetes_cluster(folder, int(os.environ.get("HOLDFAST_E2E_NODES", "1"))) as machines:
        yield RealCluster.from_lab(machines, folder)


@pytest.fixture(scope="session")
def info(cluster: RealCluster, tmp_path_factory: pytest.TempPathFactory) -> Iterator[StackInfo]:
    home = embedded.home(tmp_path_factory.mktemp("product"), TEMPLATE)
    started = stack.up(home, lambda _line: None, iam="enforce")
    try:
        with cluster.reverse_tunnel(urlsplit(started.endpoint).port or 80):
            yield started
    finally:
        stack.down(home)


@pytest.fixture(scope="session")
def services(cluster: RealCluster, info: StackInfo) -> AwsServices:
    aws = AwsServices(Settings.from_outputs(info.outputs), session_of(info), info.endpoint)
    secrets = session_of(info).client("secretsmanager", endpoint_url=info.endpoint)
    for name, text in {
        "holdfast/e2e/ssh": cluster.ssh_secret(),
        "holdfast/e2e/kubeconfig": cluster.kubeconfig.read_text(),
        "holdfast/e2e/etcd": cluster.etcd_secret(),
    }.items():
        secrets.create_secret(Name=name, SecretString=text)
    return aws
