"""In-memory control-plane hosts for openshift/csr_round. The first host's API is down, and the others respond."""

import json
from typing import Any

from builders.csrs import client, page, serving
from builders.fake_nodes import failure, nodes_spec
from builders.services import MemoryServices, services_with
from doubles.memory_transports import MemoryTransport
from holdfast.models.command import Command, CommandResult


def csr_services(*pages: dict[str, Any]) -> MemoryServices:
    """Return services that serve `pages` in order. A request's `after` value is the previous page's `next`."""
    served = pages or (
        page(client(), next="csr-client", left=2),
        page(client("worker-2", "csr-d"), serving(name="csr-e")),
    )
    after = ["", *(each.get("next", "") for each in served)]

    def program(node: str, command: Command) -> CommandResult:
        if node == "n1":
            return failure("openshift_api_silent", "The connection to the server localhost:6443 was refused")
        report = served[after.index(command.values["after"])]
        return CommandResult(0, json.dumps(report))

    services = services_with(nodes_spec(driver="openshift"))
    services.transport = MemoryTransport(("n1", "n2", "n3"), program, polls=1)
    return services
