"""The prices that `cluster apply` quotes, with what they leave out and which of them are unconfirmed."""

from collections.abc import Iterator
from dataclasses import dataclass

from holdfast.continuous.rules.cost import HYBRID_COMMAND_DOLLARS, NAT_DOLLARS, Usage, monthly_dollars
from holdfast.fleet.registry.rules.demand import Demand, cluster_demand
from holdfast.models.cluster import ClusterSpec


@dataclass(frozen=True)
class Quote:
    """`continuous` is in US dollars a month, or None without continuous backup."""

    continuous: float | None
    notes: tuple[str, ...]


def quote(spec: ClusterSpec) -> Quote:
    """Price continuous backup, and the commands on hybrid nodes. Apart from those, a backup costs under a cent."""
    demand = cluster_demand(spec)
    dollars = round(monthly_dollars(demand.continuous), 2) if spec.continuous else None
    return Quote(dollars, tuple(_notes(spec, demand)))


def _notes(spec: ClusterSpec, demand: Demand) -> Iterator[str]:
    if spec.transport.open_tags:
        yield "until a backup has found the tagged machines, costs assume EC2 instances; hybrid nodes cost more"
    if spec.continuous is not None:
        nat = "" if spec.captures_by_script else f", a NAT gateway's traffic (about ${NAT_DOLLARS:.0f} if busy)"
        yield f"not included: backups, copies, metrics{nat}; list prices of us-east-1"
        if spec.captures_by_script:
            yield (
                "the SSM Agent keeps each command's files on the node's disk, 1.7 GB in its default 14 days. Captures "
                "delete theirs after an hour, if they are below /var/lib/amazon/ssm as usual. To send no commands, "
                "set capture_transport; to have the agent delete all, set its OrchestrationDirectoryCleanup"
            )
    if demand.continuous.hybrid_commands:
        yield f"captures send {_commands(demand.continuous)} of that amount; set capture_transport to avoid them"
    if demand.backup.hybrid_commands:
        yield f"each backup sends about {_commands(demand.backup)}; restores send more"
        if demand.scheduled.hybrid_commands:
            senders = "scheduled backups" + (" and version checks" if spec.effective_version_watch else "")
            yield f"{senders} send about {_commands(demand.scheduled)} a month"
        yield (
            f"Run Command's price on hybrid nodes, ${HYBRID_COMMAND_DOLLARS} a command, is unconfirmed: "
            "see https://aws.amazon.com/systems-manager/pricing/"
        )


def _commands(usage: Usage) -> str:
    count = usage.hybrid_commands
    return f"{count:,.0f} commands to hybrid nodes, for ${count * HYBRID_COMMAND_DOLLARS:,.2f}"
