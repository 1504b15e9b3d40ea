"""Which services the functions in a VPC cannot reach, given its routes and endpoints."""

import pytest

from builders.installations import endpoints, network
from holdfast.fleet.registry.rules.network_routes import SERVICES, unreachable_services
from holdfast.models.installation import Network, RouteTable, VpcEndpoint


def unreachable(vpc: Network) -> dict[str, str]:
    return {each.service: each.why for each in unreachable_services(vpc)}


@pytest.mark.parametrize("default_route", ["nat-1", "tgw-1", "eni-1", "vgw-1"])
def test_a_default_route_leads_to_all_services(default_route: str) -> None:
    assert unreachable(network(default_route=default_route)) == {}


@pytest.mark.parametrize("default_route", ["", "igw-1"])
def test_internet_gateway_does_not_help_a_function(default_route: str) -> None:
    assert unreachable(network(default_route=default_route)) == dict.fromkeys(SERVICES, "missing")


def test_endpoints_replace_a_default_route() -> None:
    assert unreachable(network(default_route="", endpoints=endpoints())) == {}


def test_endpoint_must_be_available_and_have_private_dns_or_a_route() -> None:
    broken = (
        VpcEndpoint(service="kms", gateway=False, private_dns=False),
        VpcEndpoint(service="s3", gateway=True, route_tables=("rtb-other",)),
        VpcEndpoint(service="sns", gateway=False, available=False),
    )
    assert unreachable(network(default_route="", endpoints=(*endpoints("kms", "s3", "sns"), *broken))) == {
        "kms": "no private DNS",
        "s3": "not routed",
        "sns": "missing",
    }


def test_each_subnet_uses_its_own_route_table_or_the_main_one() -> None:
    tables = (
        RouteTable(table="rtb-main", main=True),
        RouteTable(table="rtb-1", subnets=("subnet-1",), default_route="nat-1"),
    )
    vpc = Network(vpc="vpc-1", subnets=("subnet-1",), route_tables=tables, endpoints=())
    assert unreachable(vpc) == {}
    assert set(unreachable(vpc.model_copy(update={"subnets": ("subnet-1", "subnet-2")}))) == set(SERVICES)
