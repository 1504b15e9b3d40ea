"""A scheduler captures for years, so no transport may leave a file or a thread behind."""

from collections.abc import Iterator
from contextlib import ExitStack
from datetime import timedelta
from pathlib import Path

import pytest

from builders.captures import assert_captures_writes
from builders.leaks import assert_leaks_nothing
from builders.node_services import CLUSTER, Scene, scene
from builders.pod_services import services_by_pod
from builders.run_command import over_ssm
from builders.services import services_with
from builders.specs import cluster_spec
from holdfast.continuous.capture import capture_once
from holdfast.runs.services import Services

pytestmark = pytest.mark.exhaustive
# A capture by a script takes seconds. Forty of them still reveal a leak in every fourth.
CAPTURES, CAPTURES_BY_SCRIPT = 200, 40


@pytest.fixture(scope="module")
def one(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Scene]:
    with scene(tmp_path_factory.mktemp("node"), 1) as made:
        yield made


@pytest.mark.parametrize("way", ["ssh", "ssh with a script", "ssm", "pod"])
def test_captures_through_a_node_leak_nothing(one: Scene, tmp_path: Path, way: str) -> None:
    with ExitStack() as stack:
        services = one.services()
        if way == "ssm":
            services.transport = stack.enter_context(over_ssm(tmp_path, one.cluster.nodes[0])).transport()
        elif way == "pod":
            services = stack.enter_context(services_by_pod(one.url, one.cluster.nodes, "kubeadm"))
        route = assert_captures_writes(services, one.cluster.writer(), by_script=way == "ssh with a script")
        assert_leaks_nothing(lambda: _capture(services), CAPTURES_BY_SCRIPT if route.by_script else CAPTURES)


def test_captures_from_etcds_api_leak_nothing(one: Scene) -> None:
    services = services_with(cluster_spec(CLUSTER, continuous=True))
    services.member = one.cluster.client()  # type: ignore[assignment]

    def capture() -> None:
        services.clock.advance(timedelta(minutes=1))
        _capture(services)

    assert_leaks_nothing(capture, CAPTURES)


def _capture(services: Services) -> None:
    before = services.captures.get(CLUSTER)
    assert capture_once(services, CLUSTER, start_backup=False) != before
