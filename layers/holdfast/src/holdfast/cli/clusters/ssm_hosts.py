"""The machines that `cluster init --ssm` is given: find them, and run scripts on them through Systems Manager."""

import re
import secrets
import time
from collections.abc import Callable, Iterable
from dataclasses import dataclass
from itertools import count
from typing import TYPE_CHECKING

import typer

from holdfast.cli.context import Session
from holdfast.cli.output.render import spinner
from holdfast.errors import PermanentError

if TYPE_CHECKING:
    from holdfast.models.cluster import SsmTransport
    from holdfast.models.tags import TaggedInstance

# Also as an ARN, which the console offers for copying.
_INSTANCE = re.compile(r"(?:arn:\S+/)?(m?i-[0-9a-f]{8,17})", re.IGNORECASE)
_USAGE = "--ssm takes instance ids, such as i-0123456789abcdef0, or tags, such as cluster=prod-1"
_SCRIPT_TIMEOUT_S = 120


@dataclass(frozen=True)
class Selection:
    """Either instance ids, or the tags that a machine must all have."""

    instances: tuple[str, ...]
    tags: dict[str, str]


def parse_selection(words: Iterable[str]) -> Selection:
    """Read the arguments of --ssm. Commas separate them too, and so does white space between ids."""
    instances: list[str] = []
    tags: dict[str, str] = {}
    for word in (part.strip() for part in ",".join(words).split(",")):
        key, equals, value = word.removeprefix("tag:").partition("=")
        if equals and key in ("Value", "Values"):
            raise typer.BadParameter(f"{_USAGE}; write a tag as KEY=VALUE, without the words Key and Value")
        if equals and tags.setdefault(key.strip(), value.strip()) != value.strip():
            raise typer.BadParameter(f"--ssm has two values for the tag {key[:128]!r}, but a machine has only one")
        if not equals:
            instances += map(_instance_id, word.split())
    if bool(instances) == bool(tags):
        raise typer.BadParameter(f"{_USAGE}, but not both" if tags else _USAGE)
    return Selection(tuple(dict.fromkeys(instances)), tags)


def _instance_id(word: str) -> str:
    match = _INSTANCE.fullmatch(word)
    if match is None:
        raise typer.BadParameter(f"{word[:100]!r} is not a valid instance id; {_USAGE}")
    return match[1].lower()


def open_shells(session: Session, transport: "SsmTransport") -> dict[str, Callable[[str], bytes]]:
    """Return a function for each of the transport's machines, by instance id, that runs a script there as root.

    Raises the errors of `ManagedNodes.error`, `ssm_tags_match_nothing` and `ssm_tags_match_too_many`.
    """
    from holdfast.adapters.transports.base import expedite
    from holdfast.models.cluster import SsmNode
    from holdfast.models.command import Command
    from holdfast.runs.nodes.host_query import query_host

    with spinner("listing the machines in Systems Manager"):
        instances = _usable_instances(session, transport)
    nodes = tuple(SsmNode(name=instance, instance=instance) for instance in instances)
    connection = expedite(session.services.nodes(transport.model_copy(update={"nodes": nodes})))
    query_id, numbers = f"init-{secrets.token_hex(6)}", count(1)

    def shell(instance: str) -> Callable[[str], bytes]:
        def run(script: str) -> bytes:
            result = query_host(
                connection,
                instance,
                Command(script, timeout_s=_SCRIPT_TIMEOUT_S, poll_wait_s=10, is_query=True),
                query_id=query_id,
                name="init",
                number=next(numbers),
                clock=session.services.clock,
                wait=lambda pending: time.sleep(pending.wait_s),
            )
            return result.stdout.encode()

        return run

    return {instance: shell(instance) for instance in instances}


def _usable_instances(session: Session, transport: "SsmTransport") -> list[str]:
    from holdfast.runs.rules.managed_nodes import ACCESS_TAG, ANY_STACK, ManagedNodes

    services, options, route = session.services, session.options, transport.aws_route

    def tagged(value: str) -> set[str]:
        return {machine.instance for machine in services.tagged_instances({ACCESS_TAG: value}, *route)}

    wanted = list(transport.instances.values())
    listed = services.listed_instances(wanted, *route) if wanted else _tagged_machines(session, transport)
    wanted = wanted or [machine.instance for machine in listed]
    admitted = tagged(options.stack)
    if not admitted.issuperset(wanted):
        admitted |= tagged(ANY_STACK)
    claimed = admitted if admitted.issuperset(wanted) else tagged("")
    # With a role, the machines are in another account than the profile's.
    place = {"--region": transport.region or options.region, "--profile": None if transport.role else options.profile}
    aws_options = [word for option, value in place.items() if value for word in (option, value)]
    if error := ManagedNodes(wanted, listed, admitted, claimed, options.stack, aws_options).error():
        raise error
    return wanted


def _tagged_machines(session: Session, transport: "SsmTransport") -> "list[TaggedInstance]":
    """Leave out the machines that a backup would ignore, because their agents have long been offline."""
    from holdfast.backup.preflight.machines import tagged_candidates
    from holdfast.runs.rules.tagged_machines import KnownCluster

    try:
        return tagged_candidates(session.services, transport, KnownCluster())
    except PermanentError as error:
        if error.code != "ssm_tags_match_too_many":
            raise
        raise PermanentError(error.code, error.message, hint="Add a tag that only the control plane has.") from None
