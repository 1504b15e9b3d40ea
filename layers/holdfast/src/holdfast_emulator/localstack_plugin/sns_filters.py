"""Drop the messages that SNS drops for subscriptions with an attribute filter. LocalStack delivers them.

AWS does not document this. The sources are DataDog/datadog-lambda-js#269 and aws/aws-sdk-java-v2#5828.
"""

import json
from collections.abc import Mapping
from typing import Any


def breaks_filters(attributes: Mapping[str, Mapping[str, Any]]) -> bool:
    """Return whether any String attribute has a bare double quote or a control character."""
    try:
        for each in attributes.values():
            if each["DataType"] == "String":
                json.loads(f'"{each["StringValue"]}"')
    except ValueError:
        return True
    return False


def install() -> None:
    from localstack.services.sns.filter import SubscriptionFilter

    original = SubscriptionFilter.check_filter_policy_on_message_attributes

    def check(self: Any, filter_policy: Any, message_attributes: Any) -> Any:
        if filter_policy and breaks_filters(message_attributes or {}):
            return False
        return original(self, filter_policy, message_attributes)

    SubscriptionFilter.check_filter_policy_on_message_attributes = check
