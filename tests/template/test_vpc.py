"""Functions that access clusters run in the VPC. With StoreInVpc, so do the functions that access a store."""

from typing import Any

import pytest

from holdfast.fleet.registry.rules.network_routes import SERVICES
from template.handlers import USES
from template.stack import functions, resources, stack, statements
from template.test_iam import OBJECTS, REACHING

# Lambda itself sends logs and traces, and creates the network interfaces.
BY_LAMBDA = {"ec2", "logs", "xray"}


def condition_of(name: str) -> str:
    """Return the template condition under which a function runs in the VPC, or "" if it never does."""
    config: dict[str, Any] = functions()[name].properties.get("VpcConfig", {})
    if not config:
        return ""
    condition, subnets, otherwise = config["Fn::If"]
    assert subnets == {"SubnetIds": {"Ref": "SubnetIds"}, "SecurityGroupIds": {"Ref": "SecurityGroupIds"}}
    assert otherwise == {"Ref": "AWS::NoValue"}
    return str(condition)


@pytest.mark.parametrize("name", sorted(functions()))
def test_function_runs_in_the_vpc_if_its_targets_are_there(name: str) -> None:
    on_store = USES[name] & OBJECTS or any(each.startswith("secrets_") for each in USES[name])
    expected = "InVpc" if functions()[name].role in REACHING else "HasStoreInVpc" if on_store else ""
    assert condition_of(name) == expected


@pytest.mark.parametrize("name", sorted(functions()))
def test_function_in_the_vpc_can_create_its_network_interface(name: str) -> None:
    attached = resources("AWS::IAM::Role")[functions()[name].role]["ManagedPolicyArns"]
    found = [each["Fn::If"][0] for each in attached if {"Ref": "VpcPolicy"} in each.get("Fn::If", ())]
    assert found == [condition_of(name)][: bool(condition_of(name))]


def test_store_in_vpc_is_off_by_default() -> None:
    assert stack()["Parameters"]["StoreInVpc"]["Default"] == "no"
    enabled = {"Fn::Equals": [{"Ref": "StoreInVpc"}, "yes"]}
    assert stack()["Conditions"]["HasStoreInVpc"] == {"Fn::And": [{"Condition": "InVpc"}, enabled]}


def test_a_store_in_the_vpc_is_refused_without_subnets() -> None:
    rule = stack()["Rules"]["AStoreInTheVpcNeedsAVpc"]
    assert rule["RuleCondition"] == {"Fn::Equals": [{"Ref": "StoreInVpc"}, "yes"]}
    (only,) = rule["Assertions"]
    assert only["Assert"] == {"Fn::Not": [{"Fn::EachMemberEquals": [{"Ref": "SubnetIds"}, ""]}]}


@pytest.mark.parametrize(("parameter", "conditions"), [("SubnetIds", {"InVpc"}), ("StoreInVpc", {"HasStoreInVpc"})])
def test_parameter_description_lists_the_services_that_the_subnets_must_reach(
    parameter: str, conditions: set[str]
) -> None:
    roles = {functions()[name].role for name in functions() if condition_of(name) in conditions}
    policies = {each["Ref"] for role in roles for each in managed_policies(role)}
    actions = {action for each in statements() if each.owner in roles | policies for action in each.actions}
    needed = {action.partition(":")[0] for action in actions} - BY_LAMBDA
    described = stack()["Parameters"]["SubnetIds"]["Description"] + stack()["Parameters"][parameter]["Description"]
    assert [SERVICES[each] for each in sorted(needed) if SERVICES[each] not in described] == []


def managed_policies(role: str) -> list[dict[str, str]]:
    """Return a role's managed policies, including conditional ones."""
    attached = resources("AWS::IAM::Role")[role]["ManagedPolicyArns"]
    return [each["Fn::If"][1] if "Fn::If" in each else each for each in attached]
