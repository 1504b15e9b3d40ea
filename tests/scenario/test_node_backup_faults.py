"""Backups through in-memory nodes that are lost, slow, or report false data."""

import json
from datetime import timedelta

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
from builders.machine import BackupMachine
from builders.services import START
from holdfast.errors import TransientError
from holdfast.models.command import Command, CommandResult


def test_node_lost_during_the_snapshot_fails_the_run_clearly_and_leaves_nothing() -> None:
    services, nodes = three_node_cluster()
    transport = attach_transport(nodes)
    unreachable = TransientError("node_unreachable", "n2: no route to host")

    def lose_node(name: str) -> None:
        if name == "Snapshot":
            transport.fail("run", unreachable)

    machine = with_advancing_clock(BackupMachine(services, on_phase=lose_node))
    outcome = machine.execute(CLUSTER, START)
    assert outcome.status == "failed"
    assert outcome.error
    assert (outcome.error.code, "n2" in outcome.error.message) == ("node_unreachable", True)
    assert outcome.finished_at - START < timedelta(hours=1)
    assert leftovers(services) == []


def test_brief_outage_late_in_a_long_snapshot_is_tolerated() -> None:
    services, nodes = three_node_cluster()
    transport = attach_transport(nodes, polls=0)
    unreachable = TransientError("node_unreachable", "n2: no route to host")
    began, misses = services.clock.now, 0

    def on_phase(name: str) -> None:
        nonlocal began, misses
        began = services.clock.now if name == "Started" else began
        transport.polls = 1_000 if name == "Snapshot" else 0
        if name == "Snapshot" and services.clock.now - began > timedelta(minutes=11):
            if misses == 2:
                transport.finish_steps("n2")
            else:
                misses += 1
                transport.fail("run", unreachable)

    manifest = manifest_of(services, run(services, on_phase=on_phase))
    assert misses == 2
    assert manifest.warnings == ()
    assert [key for _, key in transport.started if ".snapshot." in key] == [f"{RUN}.snapshot.snapshot.1"]


@pytest.mark.parametrize("jump", [timedelta(hours=-3), timedelta(minutes=14)], ids=["back", "ahead"])
def test_clock_jump_keeps_the_snapshot_times_in_order(jump: timedelta) -> None:
    services, nodes = three_node_cluster()
    attach_transport(nodes, polls=2)
    jumped = False

    def on_phase(name: str) -> None:
        nonlocal jumped
        if name == "Snapshot" and not jumped and state_json(machine).count('"stage":"snapshot"'):
            jumped = True
            services.clock.advance(jump)

    machine = with_advancing_clock(BackupMachine(services, on_phase=on_phase))
    manifest = manifest_of(services, machine.execute(CLUSTER, START))
    assert jumped
    assert manifest.snapshot.finished_at >= manifest.snapshot.started_at


HOSTILE: dict[str, dict[str, object]] = {
    "huge times": {"started": -(10**30), "finished": 10**30},
    "negative times": {"started": 10, "finished": -5},
    "huge raw size": {"raw_size": 10**30},
    "another size": {"size": 7},
    "another hash": {"sha256": "0" * 64},
    "another object": {"object_sha256": "0" * 64},
    "no parts": {"parts": 0},
    "parts that are not there": {"parts": 2},
    "10,001 parts": {"parts": 10_001},
    "no number": {"size": float("nan")},
    "control characters": {"warnings": ["\x1b[2J\x1b]0;owned\x07 all is well\n\nreally"]},
    "long warnings": {"warnings": ["w" * 15_000, *["x"] * 500]},
    "another member": {"member_id": "1"},
}


@pytest.mark.parametrize("name", HOSTILE)
def test_invalid_node_report_ends_in_a_valid_backup_or_a_clear_error(name: str) -> None:
    services, nodes = three_node_cluster()
    nodes.edit = lambda report: report | (HOSTILE[name] if "raw_size" in report else {})
    outcome = run(services)
    text = outcome.model_dump_json()
    assert "unclassified" not in text
    assert not [character for warning in outcome.warnings for character in warning if not character.isprintable()]
    assert sum(map(len, outcome.warnings)) < 10_000
    if outcome.status == "succeeded":
        manifest = manifest_of(services, outcome)
        duration = manifest.snapshot.finished_at - manifest.snapshot.started_at
        assert timedelta(0) <= duration < timedelta(hours=1)
    else:
        assert outcome.error
        assert outcome.error.message
    assert leftovers(services) == []


@pytest.mark.parametrize("text", ["[" * 20_000, '{"a":' * 4_000, "9" * 9_000, "\x00", '{"code": "x\ud800"}'])
@pytest.mark.parametrize("code", [0, 1])
def test_malicious_node_output_becomes_a_holdfast_error(text: str, code: int) -> None:
    services, nodes = three_node_cluster()
    nodes.snapshot_results = [CommandResult(code, text)] * 3
    outcome = run(services)
    assert outcome.error
    assert outcome.error.code == ("node_script_failed" if code else "node_answer_lost")


def test_control_characters_from_a_node_never_reach_the_terminal() -> None:
    services, nodes = three_node_cluster()
    nodes.snapshot_results = [
        CommandResult(1, json.dumps({"code": "node_tool_failed", "message": "\x1b[31mred\x07\r\n"}), "\x1b[2Jgone")
    ]
    outcome = run(services)
    assert outcome.error
    assert (outcome.error.message + outcome.error.hint).isprintable()


def test_broken_zstd_falls_back_to_gzip() -> None:
    services, _ = three_node_cluster(compression="gzip")
    manifest = manifest_of(services, run(services))
    assert manifest.snapshot.compression == "gzip"
    assert manifest.snapshot.key.endswith("snapshot.db.gz")
    assert [key for key in services.bucket.objects if "snapshot.db" in key] == [manifest.snapshot.key]
    (warning,) = manifest.warnings
    assert "n2" in warning
    assert "gzip" in warning
    assert leftovers(services) == []


def test_compressor_that_changes_on_every_attempt_fails_the_run_cleanly() -> None:
    services, nodes = three_node_cluster()

    def flip(_node: str, command: Command) -> None:
        if "plan_url" in command.secrets:
            nodes.compression = "gzip" if nodes.compression == "zstd" else "zstd"

    nodes.on_command = flip
    outcome = run(services)
    assert outcome.error
    assert outcome.error.code == "node_compression_changed"
    assert leftovers(services) == []
