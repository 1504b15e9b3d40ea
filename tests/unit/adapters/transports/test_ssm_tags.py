"""Looking up a control plane among thousands of workers that share one of its tags."""

from dataclasses import dataclass
from typing import Any

import pytest
from botocore.exceptions import ClientError

from holdfast.adapters.transports.ssm.tags import tagged_instances

TAGGED = {"tag:cluster": range(2000), "tag:role": (7, 120, 1999, 5000)}


@dataclass
class Listing:
    combines: bool
    requests: int = 0

    def describe_instance_information(self, **request: Any) -> dict[str, Any]:
        self.requests += 1
        first, *others = (TAGGED[each["Key"]] for each in request["Filters"])
        if others and not self.combines:
            raise ClientError({"Error": {"Code": "ValidationException"}}, "DescribeInstanceInformation")
        found = sorted(set(first).intersection(*others))
        start = int(request.get("NextToken", 0))
        end = start + request["MaxResults"]
        page = [{"InstanceId": f"i-{each:08}"} for each in found[start:end]]
        return {"InstanceInformationList": page, **({"NextToken": str(end)} if found[end:] else {})}


@pytest.mark.parametrize(("combines", "requests"), [(True, 3), (False, 42)])
def test_the_workers_are_listed_only_if_the_service_refuses_two_filters(combines: bool, requests: int) -> None:
    client = Listing(combines)
    found = tagged_instances(client, {"cluster": "prod-1", "role": "control-plane"})
    assert ([int(each.instance[2:]) for each in found], client.requests) == ([7, 120, 1999], requests)
