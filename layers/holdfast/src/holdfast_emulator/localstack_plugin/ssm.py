"""A Run Command provider that executes commands. LocalStack's default (moto) only reports Success."""

from collections.abc import Iterator
from contextlib import contextmanager
from functools import cache
from typing import Any

from localstack.services.plugins import Service, aws_provider

from holdfast_emulator.localstack_plugin import settings
from holdfast_emulator.localstack_plugin.ssm_commands import RunCommands, SsmApiError
from holdfast_emulator.localstack_plugin.ssm_nodes import instance_information, managed_node


@cache
def run_commands() -> RunCommands:
    return RunCommands(settings.from_environment().nodes)


def _place(context: Any) -> str:
    return f"{context.region}:{context.account_id}"


@contextmanager
def _service_errors() -> Iterator[None]:
    from localstack.aws.api import CommonServiceException

    try:
        yield
    except SsmApiError as error:
        raise CommonServiceException(error.code, error.message, status_code=400, sender_fault=True) from error


@aws_provider(api="ssm", name="nodes")  # type: ignore[untyped-decorator]
def ssm_on_nodes() -> Any:
    from localstack.aws.api import handler
    from localstack.services.moto import MotoFallbackDispatcher
    from localstack.services.ssm.provider import SsmProvider

    class NodesProvider(SsmProvider):  # type: ignore[misc] # untyped base class
        """Implements Run Command, and leaves Parameter Store to LocalStack."""

        @handler("SendCommand", expand=False)  # type: ignore[untyped-decorator]
        def send_command(self, context: Any, request: Any, **_: Any) -> Any:
            with _service_errors():
                for instance in request.get("InstanceIds") or ():
                    node = managed_node(settings.from_environment().nodes, instance)
                    if node and node.place not in ("", _place(context)):
                        raise SsmApiError("InvalidInstanceId", f"Instances [[{instance}]] not in a valid state")
                return {"Command": run_commands().send(request)}

        @handler("GetCommandInvocation", expand=False)  # type: ignore[untyped-decorator]
        def get_command_invocation(self, _context: Any, request: Any, **_: Any) -> Any:
            with _service_errors():
                return run_commands().invocation(request["CommandId"], request["InstanceId"])

        @handler("ListCommandInvocations", expand=False)  # type: ignore[untyped-decorator]
        def list_command_invocations(self, _context: Any, request: Any, **_: Any) -> Any:
            with _service_errors():
                invocations = run_commands().invocations(request.get("CommandId"), request.get("InstanceId"))
            return {"CommandInvocations": invocations}

        @handler("DescribeInstanceInformation", expand=False)  # type: ignore[untyped-decorator]
        def describe_instance_information(self, context: Any, request: Any, **_: Any) -> Any:
            return instance_information(settings.from_environment().nodes, request, _place(context))

        @handler("CancelCommand", expand=False)  # type: ignore[untyped-decorator]
        def cancel_command(self, _context: Any, request: Any, **_: Any) -> Any:
            with _service_errors():
                run_commands().cancel(request["CommandId"], request.get("InstanceIds"))
            return {}

    return Service.for_provider(NodesProvider(), dispatch_table_factory=MotoFallbackDispatcher)
