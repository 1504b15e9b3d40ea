"""A new machine's Node is named as its predecessor's was."""

from typing import Any

import pytest

from holdfast.models.node import NodeSurvey
from holdfast.restore.plan.rules.hosts.cloud_names import substituted_name
from holdfast.restore.plan.rules.hosts.host_identity import move_host
from holdfast.restore.plan.rules.hosts.host_pairs import HostPair

OLD, NEW, DOMAIN = "ip-192-0-2-1", "ip-192-0-2-77", ".eu-west-1.compute.internal"
OLD_ID, NEW_ID = f"i-{1:017x}", f"i-{2:017x}"


def machine(hostname: str, address: str, **fields: Any) -> NodeSurvey:
    fields |= {"boot_id": "", "machine": "", "clock_offset_s": 0, "tools": {}, "work_free": 0, "data_free": 0}
    return NodeSurvey(node="cp", hostname=hostname, addresses=(address,), topology="none", **fields)


@pytest.mark.parametrize(
    ("old_host", "old_name", "new_host", "region", "new_name"),
    [
        (OLD + DOMAIN, OLD + DOMAIN, NEW + DOMAIN, "", NEW + DOMAIN),
        ("cp-1", OLD + DOMAIN, "cp-1", "eu-west-1", NEW + DOMAIN),
        (f"{OLD}.corp.example", OLD + DOMAIN, f"{NEW}.corp.example", "", NEW + DOMAIN),
        (OLD, OLD + DOMAIN, NEW, "us-east-2", f"{NEW}.us-east-2.compute.internal"),
        (OLD, OLD + DOMAIN, NEW, "us-east-1", f"{NEW}.ec2.internal"),
        (OLD, OLD_ID, NEW, "eu-west-1", NEW_ID),
        ("cp-1", OLD_ID + DOMAIN, "cp-2", "eu-west-1", NEW_ID + DOMAIN),
        ("cp-1", "192.0.2.1", "cp-2", "", "192.0.2.77"),
        ("cp-1", "shop-cp-1", "cp-2", "", "shop-cp-2"),
        ("cp-1", "cp-1", "cp-2", "", "cp-2"),
    ],
)
def test_the_name_follows_the_machine(old_host: str, old_name: str, new_host: str, region: str, new_name: str) -> None:
    before = machine(old_host, "192.0.2.1", node_name=old_name, has_cloud_provider=True)
    now = machine(new_host, "192.0.2.77", instance=NEW_ID, region=region)
    assert move_host(now, before, before).after.node_name == new_name


@pytest.mark.parametrize("name", [OLD_ID, "leader", "ip-192-0-2-11"])
def test_no_name_is_derived_from_what_is_unknown(name: str) -> None:
    assert not substituted_name(HostPair(machine("a", "192.0.2.1", node_name=name), machine("b", "192.0.2.77")))
