"""Describe the functions' VPC through the EC2 API."""

from collections.abc import Iterator, Mapping
from typing import Any

from holdfast.models.installation import Network, RouteTable, VpcEndpoint

# The route target fields of DescribeRouteTables.
_TARGETS = (
    *("NatGatewayId", "TransitGatewayId", "NetworkInterfaceId", "InstanceId", "VpcPeeringConnectionId"),
    *("LocalGatewayId", "CarrierGatewayId", "CoreNetworkArn", "GatewayId"),
)


def describe_network(ec2: Any, subnets: tuple[str, ...]) -> Network:
    """Describe the VPC that contains these subnets."""
    vpc = str(ec2.describe_subnets(SubnetIds=list(subnets))["Subnets"][0]["VpcId"])
    return Network(
        vpc=vpc,
        subnets=subnets,
        route_tables=tuple(map(_route_table, _list_in_vpc(ec2, "describe_route_tables", "RouteTables", vpc))),
        endpoints=tuple(map(_endpoint, _list_in_vpc(ec2, "describe_vpc_endpoints", "VpcEndpoints", vpc))),
    )


def _list_in_vpc(ec2: Any, operation: str, key: str, vpc: str) -> Iterator[Mapping[str, Any]]:
    for page in ec2.get_paginator(operation).paginate(Filters=[{"Name": "vpc-id", "Values": [vpc]}]):
        yield from page[key]


def _route_table(description: Mapping[str, Any]) -> RouteTable:
    associations = description.get("Associations", ())
    return RouteTable(
        table=description["RouteTableId"],
        main=any(each.get("Main") for each in associations),
        subnets=tuple(each["SubnetId"] for each in associations if "SubnetId" in each),
        default_route=next(filter(None, map(_default_route_target, description.get("Routes", ()))), ""),
    )


def _default_route_target(route: Mapping[str, Any]) -> str:
    """Return the target of a default route, or "" for any other route or a blackhole."""
    if route.get("DestinationCidrBlock") != "0.0.0.0/0" or route.get("State") == "blackhole":
        return ""
    return next((str(route[name]) for name in _TARGETS if route.get(name)), "")


def _endpoint(description: Mapping[str, Any]) -> VpcEndpoint:
    gateway = description.get("VpcEndpointType") == "Gateway"
    return VpcEndpoint(
        service=description["ServiceName"].rpartition(".")[2],
        gateway=gateway,
        available=description.get("State", "").lower() == "available",
        private_dns=bool(description.get("PrivateDnsEnabled")) and not gateway,
        route_tables=tuple(description.get("RouteTableIds", ())),
    )
