"""Whether the stack's functions reach a cluster: in `cluster check`, in `doctor`, and in a failed backup."""

import itertools
import json
from collections.abc import Callable
from typing import Any

import pytest
from botocore.exceptions import ClientError

from builders.command_line import CliResult, holdfast
from builders.fake_node_restores import restorable_cluster
from builders.machine import BackupMachine
from builders.services import START, services_with
from builders.specs import cluster_spec
from doubles.memory_executions import MemoryFunction
from holdfast.adapters.executions.function import LambdaFunction
from holdfast.errors import HoldfastError, PermanentError, TransientError
from holdfast.restore.diagnosis.members import inspect_registered
from holdfast.runs.rules.stack_reach import private_address_findings

SSM_WAY, SUBNETS_WAY = "holdfast cluster init prod-1 --update --ssm", "--parameter SubnetIds="


def check(diagnose: Callable[[], str] | None = None, unreachable: frozenset[str] = frozenset()) -> CliResult:
    """Check a cluster that the user reaches. By default, the stack reaches all but the `unreachable` nodes."""
    services, nodes, _ = restorable_cluster()
    services.transport = nodes.transport(polls=0)

    def in_stack(_payload: str) -> str:
        nodes.unreachable = unreachable
        return diagnose() if diagnose else inspect_registered(services, "prod-1", wait=lambda _: None).model_dump_json()

    services.diagnoses = MemoryFunction(in_stack)
    waits = itertools.repeat(lambda: None)
    return holdfast("cluster", "check", "prod-1", "-o", "json", services=services, while_waiting=waits)


def failing(error: HoldfastError) -> Callable[[], str]:
    def diagnose() -> str:
        raise error

    return diagnose


def test_check_names_the_nodes_that_the_functions_reach() -> None:
    assert check().value["check"]["findings"][0]["text"] == "the stack's functions reach n1, n2 and n3"
    some = check(unreachable=frozenset({"n3"})).value["check"]["findings"][0]
    assert (some["level"], some["text"]) == ("warn", "the stack's functions reach n1 and n2, but not n3")


def test_check_refuses_a_cluster_that_only_the_user_reaches() -> None:
    result = check(failing(TransientError("node_unreachable", "n1: SSH connection failed: timed out")))
    finding = result.value["check"]["findings"][0]
    assert (result.code, SSM_WAY in finding["hint"], SUBNETS_WAY in finding["hint"]) == (3, True, True)


def test_without_the_permission_check_says_that_the_functions_were_not_checked() -> None:
    result = check(failing(PermanentError("functions_refused", "not authorized to perform lambda:InvokeFunction")))
    assert (result.code, "was not checked" in result.value["check"]["findings"][0]["text"]) == (0, True)


@pytest.mark.parametrize(
    ("host", "is_reported"),
    [("192.0.2.11", True), ("2001:db8::1", True), ("cp-1", True), ("ip-1.ec2.internal", True), ("cp.example", False)],
)
def test_doctor_reports_a_private_address_outside_a_vpc(host: str, is_reported: bool) -> None:
    ssh = {"kind": "ssh", "user": "root", "credentials": "holdfast/prod-1/ssh", "nodes": [{"name": "n", "host": host}]}
    hints = [finding.hint for finding in private_address_findings([cluster_spec(transport=ssh)])]
    assert [SSM_WAY in hint and SUBNETS_WAY in hint for hint in hints] == [True] * is_reported
    jump = {"jump": {"host": "bastion.example"}}
    assert not list(private_address_findings([cluster_spec(transport=ssh | jump)]))


@pytest.mark.parametrize("other", ["cp.example", "127.0.0.1"])
def test_doctor_accepts_private_nodes_if_the_functions_may_reach_another(other: str) -> None:
    nodes = [{"name": "n1", "host": "192.0.2.11"}, {"name": "n2", "host": other}]
    ssh = {"kind": "ssh", "user": "root", "credentials": "holdfast/prod-1/ssh", "nodes": nodes}
    assert not list(private_address_findings([cluster_spec(transport=ssh)]))


def test_a_backup_that_gets_no_connection_names_both_ways_out() -> None:
    services = services_with(cluster_spec())
    services.member.facts_result = TransientError("etcd_unreachable", "no route to host")
    error = BackupMachine(services).execute("prod-1", START).error
    assert error
    assert (error.code, SSM_WAY in error.hint, SUBNETS_WAY in error.hint) == ("etcd_unreachable", True, True)


class InactiveFunction:
    """A Lambda client whose function rejects this many calls."""

    def __init__(self, rejections: int, code: str = "ResourceNotReadyException") -> None:
        self.rejections, self._code = rejections, code

    def invoke(self, **_: object) -> dict[str, Any]:
        self.rejections -= 1
        if self.rejections >= 0:
            response = {"Error": {"Code": self._code}, "ResponseMetadata": {"HTTPStatusCode": 502}}
            raise ClientError(response, "Invoke")
        return {"Payload": type("Body", (), {"read": lambda _: b"{}"})()}


def call(client: InactiveFunction) -> object:
    return json.loads(LambdaFunction(client, "diagnose", ready_within_s=20, sleep=lambda _: None).call("{}"))


def test_an_inactive_function_is_called_again_for_a_limited_time() -> None:
    assert call(InactiveFunction(10)) == {}
    with pytest.raises(TransientError, match="ResourceNotReadyException"):
        call(InactiveFunction(11))


def test_a_function_that_may_have_run_is_not_called_again() -> None:
    with pytest.raises(TransientError):
        call(InactiveFunction(1, "ServiceException"))
