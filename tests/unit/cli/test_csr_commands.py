"""`holdfast csr` on doubles: pending requests, their verdicts, and the run that approves them."""

import json

import pytest

from builders.command_line import holdfast
from builders.csr_nodes import csr_services
from builders.csrs import client, page
from builders.messages import mentions
from builders.services import services_with


@pytest.fixture(autouse=True)
def _no_sleep(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("time.sleep", lambda _: None)


def test_requests_of_all_pages_are_shown_with_their_reasons() -> None:
    result = holdfast("csr", "list", "prod-1", services=csr_services())
    assert result.code == 0, result.stderr
    rows = [line.split()[:5] for line in result.stdout.splitlines()[1:4]]
    assert rows == [
        ["approve", "csr-client", "client", "worker-1", "returns:"],
        ["refuse", "csr-d", "client", "worker-2", "node_ready:"],
        ["approve", "csr-e", "serving", "worker-1", "own_addresses:"],
    ]
    assert mentions(result.stdout, "2 of 3", "would be approved", "n2")
    assert "holdfast csr approve prod-1" in result.stdout


def test_named_node_may_join() -> None:
    services = csr_services(page(client("worker-3")))
    refused = holdfast("csr", "list", "prod-1", "-o", "json", services=services).value["csrs"]["requests"]
    assert [each["code"] for each in refused] == ["node_unknown"]
    named = holdfast("csr", "list", "prod-1", "--node", "worker-3", "-o", "json", services=services).value
    assert [each["code"] for each in named["csrs"]["requests"]] == ["named"]
    listed = holdfast("csr", "list", "prod-1", "--node", "worker-3", services=services)
    assert "holdfast csr approve prod-1 --node worker-3" in listed.stdout


def test_no_pending_requests_is_a_valid_result() -> None:
    result = holdfast("csr", "list", "prod-1", services=csr_services(page(not_ready=[], not_ready_count=0)))
    (summary,) = result.stdout.splitlines()
    assert mentions(summary, "0 of 0", "would be approved", "n2")


def test_reason_is_reported_when_no_host_responds() -> None:
    services = csr_services({"nonsense": True})
    result = holdfast("csr", "list", "prod-1", services=services)
    assert result.code != 0
    assert "node_answer_lost" in result.stderr


def test_run_is_started_for_the_named_nodes() -> None:
    services = csr_services()
    result = holdfast("csr", "approve", "prod-1", "--node", "worker-3", "-o", "json", services=services)
    assert result.code == 0, result.stderr
    run = result.value["started"]["run_id"]
    request = json.loads(services.restore_executions.payloads[run])
    assert (request["csrs"], request["nodes"]) == (True, ["worker-3"])


@pytest.mark.parametrize("command", ["list", "approve"])
def test_requests_are_approved_only_on_openshift(command: str) -> None:
    result = holdfast("csr", command, "prod-1", services=services_with())
    assert result.code == 3
    assert "mode_unsupported" in result.stderr


def test_invalid_node_name_is_refused() -> None:
    result = holdfast("csr", "approve", "prod-1", "--node", "worker 3", services=csr_services())
    assert "input_invalid" in result.stderr
