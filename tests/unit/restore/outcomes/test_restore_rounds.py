"""Steps that run in rounds: each round approves what the previous one reported, and every decision is recorded."""

import json
from datetime import timedelta
from typing import Any

import pytest

from builders.changes import RUN, restore_plan
from builders.csrs import W2, client, page, serving
from builders.phases import PhaseScene, phase_scene
from builders.runs import NOON
from holdfast.distributions.openshift.csr import describe_refusals
from holdfast.distributions.openshift.csr_plan import csr_steps
from holdfast.errors import HoldfastError
from holdfast.models.command import Command, CommandResult
from holdfast.models.restore import CHANGE_PHASES, RestoreStep, StepRecord
from holdfast.restore.outcomes.outcome import finish

STEPS = csr_steps("n1", expected_nodes=["worker-7"])
MINUTE = timedelta(minutes=1)


class Cluster:
    """Responds to each round with the next page, and records the variables that it was given."""

    def __init__(self, *pages: dict[str, Any]) -> None:
        self.pages = list(pages)
        self.received: list[dict[str, str]] = []

    def __call__(self, _node: str, command: Command) -> CommandResult:
        self.received.append(dict(command.values))
        response = self.pages.pop(0)
        approve = [line.split(" ")[0] for line in command.values.get("approve", "").splitlines()]
        return CommandResult(
            1 if "code" in response else 0,
            json.dumps(response if "code" in response else response | {"approved": approve}),
        )


def scene_of(cluster: Cluster, steps: tuple[RestoreStep, ...] = STEPS[:1]) -> PhaseScene:
    scene = phase_scene(restore_plan(steps=steps, driver="openshift"))
    scene.transport.program = cluster
    return scene


def quiet(seconds: int, **changes: Any) -> dict[str, Any]:
    fields = page(**changes)
    return fields | {"now": fields["now"] + seconds}


def test_valid_requests_are_approved_in_the_next_round_and_invalid_ones_are_reported() -> None:
    cluster = Cluster(page(client(), client("worker-2", "csr-bad")), quiet(5, not_ready=[], not_ready_count=0))
    scene = scene_of(cluster)
    scene.run_phase("Finished")
    assert [each.get("approve", "") for each in cluster.received] == ["", f"csr-client {client()['metadata']['uid']}"]
    assert cluster.received[0]["awaited"] == cluster.received[1]["awaited"] == "worker-7"
    again, done = [each for each in scene.journal.records() if each.status in ("again", "done") and each.node == "n1"]
    assert (again.status, again.attempt, done.attempt) == ("again", 1, 2)
    assert [(each["name"], each["action"], each["code"]) for each in again.report["verdicts"]] == [
        ("csr-client", "approve", "returns"),
        ("csr-bad", "refuse", "node_ready"),
    ]
    assert done.report["approved"] == ["csr-client"]


def test_all_pages_are_read_before_a_wave_ends() -> None:
    ready = {"not_ready": [], "not_ready_count": 0}
    cluster = Cluster(
        page(client("worker-9", "csr-a"), next="csr-a", left=2, **ready),
        page(client("worker-9", "csr-b"), next="csr-b", left=1, **ready),
        page(client(name="csr-c"), **ready),
        quiet(5, **ready),
    )
    scene_of(cluster).run_phase("Finished")
    assert [each.get("after", "") for each in cluster.received] == ["", "csr-a", "csr-b", ""]
    assert cluster.received[3]["approve"].startswith("csr-c ")


def test_a_wave_waits_a_limited_time_for_nodes_that_are_not_ready() -> None:
    cluster = Cluster(page(), quiet(200), quiet(301))
    scene_of(cluster).run_phase("Finished")
    assert [each.get("pause_s", "") for each in cluster.received] == ["", "30", "30"]


def test_no_round_waits_past_the_end_of_its_wave() -> None:
    cluster = Cluster(page(), quiet(50), quiet(60))
    scene_of(cluster, csr_steps("n1")[1:]).run_phase("Finished")
    assert [each.get("pause_s", "") for each in cluster.received] == ["", "30", "10"]


def test_a_refused_request_does_not_keep_a_wave_open() -> None:
    bad = client("worker-9")
    cluster = Cluster(page(bad), quiet(30, packed=page(bad)["packed"]), quiet(302, packed=page(bad)["packed"]))
    scene_of(cluster).run_phase("Finished")
    assert all(not each.get("approve") for each in cluster.received)


def test_an_endless_stream_of_requests_does_not_keep_a_wave_open_forever() -> None:
    cluster = Cluster(*(quiet(60 * number, packed=page(client())["packed"]) for number in range(60)))
    scene_of(cluster).run_phase("Finished")
    assert len(cluster.received) == 1 + 2 * 1200 // 60


def test_a_busy_wave_ends_when_no_request_is_pending() -> None:
    cluster = Cluster(page(), *(quiet(250 * number, gone=["x"]) for number in (1, 2)))
    scene_of(cluster).run_phase("Finished")
    assert len(cluster.received) == 3


def test_each_wave_requests_its_own_signer() -> None:
    ready = {"not_ready": [], "not_ready_count": 0}
    cluster = Cluster(page(**ready), page(serving(W2), **ready), quiet(70, **ready), quiet(140, **ready))
    scene_of(cluster, STEPS).run_phase("Finished")
    assert [each["signers"].rpartition("/")[2] for each in cluster.received] == [
        "kube-apiserver-client-kubelet",
        *["kubelet-serving"] * 3,
    ]
    assert cluster.received[2]["approve"].startswith("csr-serving ")


def test_another_invocation_continues_with_the_round_that_was_decided() -> None:
    """It reads the decision from the journal, and finds the round's step on the node."""
    cluster = Cluster(page(client()), quiet(5, not_ready=[], not_ready_count=0))
    scene = scene_of(cluster)
    scene.transport.polls = 2
    work = scene.poll("Finished")
    while work.pending:
        work = scene.poll("Finished")  # the state from the previous poll was lost
    assert scene.transport.started == [("n1", f"{RUN}.finished.csrs-client.{number}") for number in (1, 2)]
    assert len(cluster.received) == 2


def test_a_failed_round_is_retried_with_the_same_decision() -> None:
    outage = {"code": "download_unreachable", "message": "the test says so"}
    cluster = Cluster(page(client()), outage, outage, quiet(5, not_ready=[], not_ready_count=0))
    scene_of(cluster).run_phase("Finished")
    assert [each.get("approve", "").partition(" ")[0] for each in cluster.received] == ["", *["csr-client"] * 3]


def test_an_api_outage_fails_the_phase_and_a_resumed_run_continues() -> None:
    outage = {"code": "openshift_api_silent", "message": "the test says so"}
    cluster = Cluster(page(client()), outage)
    scene = scene_of(cluster)
    with pytest.raises(HoldfastError) as caught:
        scene.run_phase("Finished")
    assert caught.value.code == "openshift_api_silent"
    cluster.pages = [quiet(5, not_ready=[], not_ready_count=0)]
    scene.run_phase("Finished")
    assert cluster.received[-1]["approve"].startswith("csr-client ")


def test_unreadable_output_is_reported() -> None:
    scene = scene_of(Cluster(page(packed="bm90IGd6aXA=")))
    with pytest.raises(HoldfastError) as caught:
        scene.run_phase("Finished")
    assert caught.value.code == "node_output_unreadable"


def test_the_outcome_warns_about_requests_that_were_still_refused_at_the_end() -> None:
    """It omits requests that were approved later, and older requests from the same kubelet."""
    first = page(
        client("worker-9", "csr-x"), client("worker-3", "csr-l"), client(name="csr-old", at=NOON - MINUTE), client()
    )
    later = quiet(5, packed=page(client("worker-9", "csr-x"))["packed"], not_ready=[], not_ready_count=0)
    scene = scene_of(Cluster(first, later))
    for phase in CHANGE_PHASES:
        scene.run_phase(phase)
    outcome = finish(scene.services, scene.run)
    refused = [each for each in outcome.warnings if "csr-" in each]
    for warning, (name, number) in zip(refused, (("x", 9), ("l", 3)), strict=True):
        assert f"csr-{name} was not approved" in warning
        assert f"no node worker-{number}" in warning


def test_only_the_first_refusals_are_listed_individually() -> None:
    records = [
        StepRecord.model_validate(
            {"step": "csrs-client", "node": "n1", "attempt": 1, "status": "done", "at": NOON, "started_at": NOON}
            | {"report": {"verdicts": [{"name": f"csr-{n}", "action": "refuse", "code": "too_old", "why": "old"}]}}
        )
        for n in range(14)
    ]
    warnings = describe_refusals(records)
    assert len(warnings) == 11
    assert warnings[-1].startswith("4 more certificate requests")
