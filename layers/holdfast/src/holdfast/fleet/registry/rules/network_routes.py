"""Find the AWS services that Lambda functions in a VPC cannot reach.

Sources: Lambda developer guide, "Configuring a Lambda function to access resources in a VPC" (functions have no public
address, so an internet gateway does not help); AWS PrivateLink guide, "Access AWS services through AWS PrivateLink"
(without private DNS, a service's default name does not resolve to its endpoint).
"""

from collections.abc import Iterator
from typing import Literal

from holdfast.models.base import Model
from holdfast.models.installation import Network, RouteTable, VpcEndpoint

# Service names, keyed by the last part of their VPC endpoint's name.
SERVICES = {
    "s3": "S3",
    "dynamodb": "DynamoDB",
    "kms": "KMS",
    "lambda": "Lambda",
    "secretsmanager": "Secrets Manager",
    "events": "EventBridge",
    "sns": "SNS",
    "ssm": "Systems Manager",
    "states": "Step Functions",
    "sts": "STS",
}


class UnreachableService(Model):
    """An unreachable service: its endpoint is missing, has no private DNS, or is not in the route table."""

    service: str
    why: Literal["missing", "no private DNS", "not routed"]


def unreachable_services(network: Network) -> tuple[UnreachableService, ...]:
    """Return the services that at least one subnet cannot reach. Lambda may run a function in any of the subnets."""
    by_service: dict[str, UnreachableService] = {}
    for subnet in network.subnets:
        table = _route_table_of(network, subnet)
        if table is not None and not _has_egress(table):
            for each in _without_usable_endpoint(network, table):
                by_service.setdefault(each.service, each)
    return tuple(by_service.values())


def _route_table_of(network: Network, subnet: str) -> RouteTable | None:
    """Return the subnet's route table, or else the VPC's main one."""
    associated = (each for each in network.route_tables if subnet in each.subnets)
    return next(associated, next((each for each in network.route_tables if each.main), None))


def _has_egress(table: RouteTable) -> bool:
    return bool(table.default_route) and not table.default_route.startswith("igw-")


def _without_usable_endpoint(network: Network, table: RouteTable) -> Iterator[UnreachableService]:
    for service in SERVICES:
        endpoints = [each for each in network.endpoints if each.service == service and each.available]
        if not any(_serves(each, table) for each in endpoints):
            yield UnreachableService(service=service, why=_unreachable_reason(endpoints))


def _serves(endpoint: VpcEndpoint, table: RouteTable) -> bool:
    return table.table in endpoint.route_tables if endpoint.gateway else endpoint.private_dns


def _unreachable_reason(endpoints: list[VpcEndpoint]) -> Literal["missing", "no private DNS", "not routed"]:
    if not endpoints:
        return "missing"
    return "not routed" if all(each.gateway for each in endpoints) else "no private DNS"
