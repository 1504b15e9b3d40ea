"""Find managed nodes by their tags or ids. Systems Manager omits stopped and terminated instances.

https://docs.aws.amazon.com/systems-manager/latest/APIReference/API_DescribeInstanceInformation.html
"""

from collections.abc import Sequence
from typing import Any

from botocore.exceptions import ClientError

from holdfast.adapters.aws import error_code
from holdfast.adapters.transports.ssm.failures import translate_errors
from holdfast.models.tags import TaggedInstance, Tags, describe_tags

_PAGE = 50  # the service's maximum
_DENIED_HINT = "Grant the role ssm:DescribeInstanceInformation."


class _Query:
    def __init__(self, client: Any, tags: Tags) -> None:
        self._client, self.found, self.is_complete = client, dict[str, TaggedInstance](), False
        self._request: dict[str, Any] = {"Filters": [_filter(*each) for each in tags.items()], "MaxResults": _PAGE}
        self.read_page()

    def read_page(self) -> None:
        page = self._client.describe_instance_information(**self._request)
        self.found.update((each["InstanceId"], _instance(each)) for each in page["InstanceInformationList"])
        self._request["NextToken"] = page.get("NextToken")
        self.is_complete = not self._request["NextToken"]

    def finds(self, instance: str) -> bool:
        while instance not in self.found and not self.is_complete:
            self.read_page()
        return instance in self.found


def tagged_instances(client: Any, tags: Tags) -> tuple[TaggedInstance, ...]:
    """Return the nodes that have all the tags. Only the rarest is listed in full, because workers may share others."""
    with translate_errors(f"list the machines tagged {describe_tags(tags)}", _DENIED_HINT):
        queries = [_Query(client, {key: value}) for key, value in tags.items()]
        if len(queries) > 1 and not all(each.is_complete for each in queries) and (both := _combined(client, tags)):
            queries = [*(each for each in queries if each.is_complete), both]
        while not any(each.is_complete for each in queries):
            for query in queries:
                query.read_page()
        rarest, *others = sorted(queries, key=lambda each: not each.is_complete)
        return tuple(rarest.found[name] for name in sorted(rarest.found) if all(each.finds(name) for each in others))


def listed_instances(client: Any, instances: Sequence[str]) -> tuple[TaggedInstance, ...]:
    """Return those of the instances that are managed nodes, in their order."""
    request = {"Filters": [{"Key": "InstanceIds", "Values": list(instances)}], "MaxResults": _PAGE}
    with translate_errors("list the machines", _DENIED_HINT):
        pages = client.get_paginator("describe_instance_information").paginate(**request)
        found = {each["InstanceId"]: _instance(each) for page in pages for each in page["InstanceInformationList"]}
    return tuple(found[instance] for instance in instances if instance in found)


def _combined(client: Any, tags: Tags) -> _Query | None:
    """AWS documents that tag filters exclude other types of filter, but not whether they exclude each other."""
    try:
        return _Query(client, tags)
    except ClientError as error:
        if error_code(error) not in (
            "ValidationException",
            "InvalidFilterKey",
            "InvalidInstanceInformationFilterValue",
        ):
            raise
        return None


def _filter(key: str, value: str) -> dict[str, Any]:
    return {"Key": f"tag:{key}", "Values": [value]} if value else {"Key": "tag-key", "Values": [key]}


def _instance(listed: dict[str, Any]) -> TaggedInstance:
    is_online = listed.get("PingStatus", "Online") == "Online"
    return TaggedInstance(
        listed["InstanceId"], listed.get("ComputerName", ""), is_online, listed.get("LastPingDateTime")
    )
