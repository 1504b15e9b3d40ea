"""Complete backups through in-memory nodes: functions that are retried or killed, and what they record."""

import json
from collections.abc import Callable

import pytest

from builders.fake_node_backups import (
    CLUSTER,
    RUN,
    attach_transport,
    leftovers,
    manifest_of,
    run,
    state_json,
    three_node_cluster,
    with_advancing_clock,
)
from builders.fake_nodes import FakeNodes, failure, node_names, nodes_spec
from builders.machine import BackupMachine, Killed
from builders.services import START, MemoryServices, services_with
from holdfast.backup.outcome import stop
from holdfast.errors import TransientError
from holdfast.models.run import StatusChangeEvent


def test_a_backup_through_nodes_is_verified_and_has_every_nodes_bundle() -> None:
    services, _ = three_node_cluster()
    manifest = manifest_of(services, run(services))
    assert [bundle.node for bundle in manifest.bundles] == ["n1", "n2", "n3"]
    assert (manifest.source.node, manifest.snapshot.compression) == ("n2", "zstd")
    assert manifest.warnings == ()
    assert leftovers(services) == []


@pytest.mark.parametrize("looks", [0, 1, 3])
def test_every_phase_called_twice_with_the_same_input_ends_in_one_backup(looks: int) -> None:
    services, nodes = three_node_cluster()
    transport = attach_transport(nodes, polls=looks)
    manifest_of(services, run(services, repeat=True))
    assert leftovers(services) == []
    keys = [key for key in transport.started if ".snapshot." not in key[1]]
    assert len(set(keys)) == len(keys), "no survey or bundle should run twice"


def test_failed_attempt_is_retried_once_however_often_it_is_polled() -> None:
    services, nodes = three_node_cluster()
    transport = attach_transport(nodes, polls=0)
    nodes.snapshot_results = [failure("upload_unreachable")]
    manifest = manifest_of(services, run(services, repeat=True))
    keys = [key for _, key in transport.started if ".snapshot." in key]
    assert keys == [f"{RUN}.snapshot.snapshot.{attempt}" for attempt in range(1, len(keys) + 1)]
    assert "upload_unreachable" in manifest.warnings[0]
    assert leftovers(services) == []


@pytest.mark.parametrize("method", ["begin_upload", "part_urls", "sent_parts", "complete_upload", "read_url"])
@pytest.mark.parametrize("times", [1, 2])
def test_brief_store_outage_does_not_cause_a_second_snapshot(method: str, times: int) -> None:
    services, nodes = three_node_cluster()
    transport = attach_transport(nodes)
    outage = TransientError("storage_unavailable", "503 Slow Down")
    services.grants.fail(method, *[outage] * times)
    manifest = manifest_of(services, run(services))
    assert [key for _, key in transport.started if ".snapshot." in key] == [f"{RUN}.snapshot.snapshot.1"]
    assert manifest.warnings == ()


GRANT_METHODS = ("begin_upload", "part_urls", "read_url", "sent_parts", "complete_upload")


def kill_next_call(services: MemoryServices, place: str, *, after: bool) -> None:
    """Kill the next function that calls the grants method `place`, before or after the call."""
    grants = services.grants
    original: Callable[..., object] = getattr(grants, place)

    def dying(*arguments: object, **options: object) -> object:
        setattr(grants, place, original)
        if after:
            original(*arguments, **options)
        raise TransientError("killed", "the function was ended")

    setattr(grants, place, dying)


@pytest.mark.parametrize("after", [False, True], ids=["before", "after"])
@pytest.mark.parametrize("place", GRANT_METHODS)
@pytest.mark.parametrize("looks", [0, 2])
def test_function_killed_during_a_store_call_is_retried_and_leaves_nothing(place: str, after: bool, looks: int) -> None:
    services, nodes = three_node_cluster()
    attach_transport(nodes, polls=looks)
    kill_next_call(services, place, after=after)
    manifest_of(services, run(services))
    assert leftovers(services) == []


@pytest.mark.parametrize("phase", ["Started", "Snapshot", "Secrets", "Seal", "Verify", "Retain"])
@pytest.mark.parametrize("nth", [1, 2, 3])
def test_run_stopped_at_any_poll_leaves_nothing_on_nodes_or_in_buckets(phase: str, nth: int) -> None:
    services, nodes = three_node_cluster()
    transport = attach_transport(nodes, polls=2)
    calls = 0

    def kill(name: str) -> None:
        nonlocal calls
        calls += name == phase
        if name == phase and calls == nth:
            raise Killed

    machine = with_advancing_clock(BackupMachine(services, on_phase=kill))
    if nth > 1 and phase in ("Seal", "Verify", "Retain"):
        machine.execute(CLUSTER, START)
        return
    with pytest.raises(Killed):
        machine.execute(CLUSTER, START)
    detail = {"name": RUN, "status": "ABORTED", "startDate": START, "input": json.dumps({"cluster": CLUSTER})}
    outcome = stop(services, StatusChangeEvent.model_validate({"detail": detail}))
    assert outcome.status == "failed"
    assert leftovers(services) == []
    assert services.leases.holder(CLUSTER) is None
    if transport.started:
        assert set(transport.cancelled) == {(node, f"{RUN}.") for node in transport.nodes}


def test_no_presigned_url_is_stored_and_states_stay_small() -> None:
    services = services_with(nodes_spec(count=7))
    nodes = FakeNodes(services, count=7, members=7)
    nodes.snapshot_results = [failure("upload_unreachable")]
    attach_transport(nodes, polls=2)
    texts: list[str] = []
    machine = with_advancing_clock(BackupMachine(services, on_phase=lambda _: texts.append(state_json(machine))))
    outcome = machine.execute(CLUSTER, START)
    manifest_of(services, outcome)
    assert max(map(len, texts)) < 262_144 / 4
    texts += [outcome.model_dump_json(), services.runs.get(CLUSTER, RUN).model_dump_json()]
    texts += [stored.body.decode("latin-1") for stored in services.bucket.objects.values()]
    assert not [text[:200] for text in texts if "memory://" in text]


def test_snapshot_progress_from_the_node_appears_in_the_run_record() -> None:
    services, nodes = three_node_cluster()
    attach_transport(nodes, polls=3).last_lines = dict.fromkeys(node_names(3), "Snapshot saved at ./work/pair")
    updates: list[tuple[str, dict[str, str]]] = []

    def record_progress(_seconds: int) -> None:
        progress = services.runs.get(CLUSTER, RUN).progress
        updates.append((progress.phase, progress.progress_lines))

    outcome = run(services, on_wait=record_progress)
    chosen = manifest_of(services, outcome).source.node
    assert ("Snapshot", {chosen: "Snapshot saved at ./work/pair"}) in updates
