"""Presigned URLs are valid for only minutes, however long a node's upload takes."""

import hashlib
from datetime import timedelta
from urllib.parse import parse_qs, urlsplit

import pytest

from builders.fake_node_backups import CLUSTER, run
from builders.fake_node_restores import restorable_cluster, run_started_state
from builders.fake_nodes import FakeNodes, nodes_spec
from builders.services import START, MemoryServices, services_with
from holdfast.backup.backup import load_plan, start, take_snapshot
from holdfast.backup.node_snapshot import RENEWAL_INTERVAL, URL_LIFETIME_S, URLS
from holdfast.common.naming import run_key
from holdfast.models.command import Command
from holdfast.models.run import BackupRequest, BackupState
from holdfast.restore.execution.steps import StepRunner

HEALTHY = ("cluster_healthy",)
RUN = f"{CLUSTER}-20261120T154300Z-r-1a2b3c"
MINUTE = timedelta(minutes=1)


def seconds_left(services: MemoryServices, url: str) -> float:
    (until,) = parse_qs(urlsplit(url).query)["until"]
    return float(until) - services.clock().timestamp()


def listed_urls(services: MemoryServices) -> list[str]:
    return services.bucket.read(run_key(CLUSTER, RUN, URLS)).decode().splitlines()


@pytest.fixture
def uploading() -> tuple[MemoryServices, BackupState]:
    """A node whose upload takes hours."""
    services = services_with(nodes_spec())
    services.transport = FakeNodes(services).transport(polls=1)
    request = BackupRequest(cluster=CLUSTER)
    state = start(services, request, RUN, START)
    while state.pending:
        services.clock.advance(timedelta(seconds=state.pending.wait_s))
        state = start(services, request, RUN, START, state.pending)
    plan = load_plan(services, state)
    large = plan.model_copy(update={"expected_bytes": 16 * 1024**3, "part_bytes": 1024**3})
    body = large.model_dump_json().encode()
    services.bucket.put(run_key(CLUSTER, RUN, "plan.json"), body)
    state = state.model_copy(update={"plan_sha256": hashlib.sha256(body).hexdigest()})
    services.transport = FakeNodes(services).transport(polls=1000)
    return services, take_snapshot(services, state)


def poll(services: MemoryServices, state: BackupState, after: timedelta = MINUTE) -> BackupState:
    services.clock.advance(after)
    return take_snapshot(services, state)


def test_upload_urls_expire_within_15_minutes(
    uploading: tuple[MemoryServices, BackupState],
) -> None:
    services, _ = uploading
    *parts, renewal = listed_urls(services)
    assert parts
    assert all(0 < seconds_left(services, url) <= URL_LIFETIME_S == 900 for url in parts)
    assert 0 < seconds_left(services, renewal.removeprefix("renew ")) <= URL_LIFETIME_S


def test_the_listed_urls_always_have_minutes_left_during_an_upload(
    uploading: tuple[MemoryServices, BackupState],
) -> None:
    services, state = uploading
    first_urls = set()
    for _ in range(120):
        state = poll(services, state)
        assert state.pending
        *parts, renewal = listed_urls(services)
        first_urls.add(parts[0])
        for url in (*parts, renewal.removeprefix("renew ")):
            # Allow one minute until the node rereads the list, and one until the function polls.
            assert seconds_left(services, url) > URL_LIFETIME_S - (RENEWAL_INTERVAL + 2 * MINUTE).total_seconds()
    assert 24 <= len(first_urls) <= 32


def test_each_list_has_the_url_of_the_next_list(uploading: tuple[MemoryServices, BackupState]) -> None:
    """Follow the renewal URLs like a node does. None of them has expired by the time it is used."""
    services, state = uploading
    url = listed_urls(services)[-1].removeprefix("renew ")
    for _ in range(60):
        state = poll(services, state)
        response = services.grants.receive(url, method="GET")
        assert response.status == 200
        url = response.body.decode().splitlines()[-1].removeprefix("renew ")
    assert services.grants.receive(response.body.decode().splitlines()[0], b"a part").status == 200


def test_the_node_is_given_the_prefix_that_its_urls_must_have() -> None:
    """The list is in the bucket, but the prefix reaches the node with its command."""
    services = services_with(nodes_spec())
    received: list[tuple[str, list[str]]] = []

    def note(_: str, command: Command) -> None:
        if "plan_url" in command.secrets:
            (key,) = (each for each in services.bucket.objects if each.endswith(URLS))
            received.append((command.values["only_below"], services.bucket.read(key).decode().splitlines()))

    nodes = FakeNodes(services)
    nodes.on_command = note
    services.transport = nodes.transport()
    assert run(services).status == "succeeded"
    ((prefix, lines),) = received
    assert prefix.endswith(f"/{CLUSTER}/")
    assert all(line.removeprefix("renew ").startswith(prefix) for line in lines)


def test_renewed_urls_belong_to_the_same_upload(uploading: tuple[MemoryServices, BackupState]) -> None:
    services, state = uploading
    before = listed_urls(services)
    for _ in range(5):
        state = poll(services, state)
    after = listed_urls(services)
    assert len(after) == len(before)
    assert after != before
    for old, new in zip(before[:-1], after[:-1], strict=True):
        for name in ("upload", "part"):
            assert parse_qs(urlsplit(old).query)[name] == parse_qs(urlsplit(new).query)[name]


def test_download_urls_expire_within_15_minutes() -> None:
    services, _, backup = restorable_cluster()
    plan = run_started_state(services, backup=backup, mode="full", allow=HEALTHY)
    for name in ("fetch", "fetch-bundle"):
        step = plan.step(name)
        work = StepRunner(services, None, None, plan, None, step)  # type: ignore[arg-type]
        for each in step.commands:
            for url in work._command(each.node).secrets.values():
                assert 0 < seconds_left(services, url.get_secret_value()) <= URL_LIFETIME_S


def test_bundle_urls_expire_just_as_soon() -> None:
    services = services_with(nodes_spec())
    lifetimes: list[float] = []
    nodes = FakeNodes(services)
    nodes.on_command = lambda _, command: lifetimes.extend(
        seconds_left(services, url.get_secret_value()) for name, url in command.secrets.items() if name != "plan_url"
    )
    services.transport = nodes.transport()
    assert run(services).status == "succeeded"
    assert len(lifetimes) == 6
    assert all(0 < lifetime <= URL_LIFETIME_S for lifetime in lifetimes)
