"""Metrics that functions write into their logs, in CloudWatch's embedded metric format."""

import json
import logging
from collections.abc import Iterator
from datetime import UTC, datetime
from typing import Any

_EMF_MARKER = '"CloudWatchMetrics"'


def metrics_in(log: str) -> Iterator[tuple[str, list[dict[str, Any]]]]:
    """Yield each namespace and its data, in PutMetricData's format."""
    for line in log.splitlines():
        if _EMF_MARKER not in line:
            continue
        try:
            values = json.loads(line)
            directives = values["_aws"]["CloudWatchMetrics"]
            timestamp = datetime.fromtimestamp(values["_aws"]["Timestamp"] / 1000, UTC)
            for directive in directives:
                yield directive["Namespace"], list(_data(directive, values, timestamp))
        except ValueError, KeyError, TypeError:  # CloudWatch also ignores malformed lines
            continue


def _data(directive: dict[str, Any], values: dict[str, Any], timestamp: datetime) -> Iterator[dict[str, Any]]:
    for names in directive.get("Dimensions") or [[]]:
        dimensions = [{"Name": name, "Value": str(values[name])} for name in names]
        for metric in directive["Metrics"]:
            value = values[metric["Name"]]
            yield {
                "MetricName": metric["Name"],
                "Dimensions": dimensions,
                "Timestamp": timestamp,
                "Unit": metric.get("Unit", "None"),
                "Values": [float(each) for each in (value if isinstance(value, list) else [value])],
            }


def publish(log: str, *, account: str, region: str) -> None:
    if _EMF_MARKER not in log:
        return
    from botocore.exceptions import ClientError
    from localstack.aws.connect import connect_to

    client = connect_to(region_name=region, aws_access_key_id=account).cloudwatch
    for namespace, data in metrics_in(log):
        try:
            client.put_metric_data(Namespace=namespace, MetricData=data)
        except ClientError:  # lost metrics must not fail the invocation
            logging.getLogger(__name__).exception("failed to store the metrics for namespace %s", namespace)
