"""`holdfast backup run` for several clusters, on in-memory services."""

import json
from collections.abc import Callable, Iterator

import pytest

from builders.command_line import holdfast
from builders.messages import inline, mentions
from builders.runs import failed, succeeded
from builders.services import MemoryServices, services_with
from builders.specs import cluster_spec


def two() -> MemoryServices:
    services = services_with(cluster_spec("prod-1"))
    services.clusters.put(cluster_spec("prod-2"), replace=True)
    return services


def ending(services: MemoryServices, code: str = "", status: str = "failed") -> Iterator[Callable[[], None]]:
    """Return the events while the command waits: prod-1 succeeds, then prod-2 and the execution end."""

    def name() -> tuple[str, str]:
        (fleet,) = services.fleets.payloads
        return fleet, fleet.removeprefix("fleet.")

    def first() -> None:
        services.runs.close(succeeded(f"prod-1-{name()[1]}"))

    def second() -> None:
        fleet, backup = name()
        run = {"run_id": f"prod-2-{backup}", "cluster_id": "prod-2"}
        services.runs.close(failed(code, status=status, **run) if code else succeeded(**run))
        services.fleets.finish(fleet, output=json.dumps([]))

    yield first
    yield second


def test_several_clusters_start_together_and_the_watch_command_is_printed() -> None:
    services = two()
    result = holdfast("backup", "all", services=services)
    (fleet,) = services.fleets.payloads
    (line,) = inline(result.stdout).splitlines()
    assert mentions(line, "2 clusters", "started", "2 at once", f"holdfast run watch {fleet}")
    shown = holdfast("run", "show", fleet, "-o", "json", services=services).value["fleet"]
    assert [(each["cluster_id"], each["status"]) for each in shown["backups"]] == [
        ("prod-1", "waiting"),
        ("prod-2", "waiting"),
    ]


def test_single_cluster_starts_a_plain_backup() -> None:
    services = two()
    value = holdfast("backup", "run", "prod-2", "-o", "json", services=services).value
    assert value["started"]["run_id"] in services.executions.payloads
    assert services.fleets.payloads == {}


@pytest.mark.parametrize(
    ("code", "status", "ends_with"),
    [("", "succeeded", 0), ("etcd_unreachable", "failed", 1), ("lease_held", "refused", 3)],
)
def test_wait_exits_with_the_worst_result(code: str, status: str, ends_with: int) -> None:
    services = two()
    result = holdfast(
        "backup", "run", "prod-1", "prod-2", "--wait", services=services, while_waiting=ending(services, code, status)
    )
    assert result.code == ends_with
    assert result.stderr.splitlines()[0] == "1 of 2: prod-1 succeeded in 42 s"
    rows = [line.split()[:2] for line in result.stdout.splitlines()[:3]]
    assert rows == [["CLUSTER", "STATUS"], ["prod-1", "succeeded"], ["prod-2", status]]
    assert code in result.stdout


def test_a_watch_as_json_has_each_clusters_outcome() -> None:
    services = two()
    holdfast("backup", "all", "--at-once", "1", services=services)
    (fleet,) = services.fleets.payloads
    result = holdfast(
        "run", "watch", fleet, "-o", "json", services=services, while_waiting=ending(services, "etcd_unreachable")
    )
    assert (result.code, result.value["fleet"]["at_once"]) == (1, 1)
    assert [each["error"] and each["error"]["code"] for each in result.value["fleet"]["backups"]] == [
        None,
        "etcd_unreachable",
    ]


@pytest.mark.parametrize(
    ("arguments", "said"),
    [
        (("run",), "pass either cluster ids or --group"),
        (("run", "prod-1", "prod-2", "--force"), "--force takes a single cluster"),
        (("all", "--at-once", "0"), "'--at-once'"),
    ],
)
def test_conflicting_options_are_reported_before_anything_starts(arguments: tuple[str, ...], said: str) -> None:
    services = two()
    result = holdfast("backup", *arguments, services=services)
    assert (result.code, said in result.stderr) == (2, True)
    assert services.fleets.payloads == services.executions.payloads == {}
