"""The embedded stack turns log lines in the embedded metric format into CloudWatch metrics."""

import json
from datetime import UTC, datetime
from typing import Any

from holdfast_emulator.localstack_plugin.metrics import metrics_in

AT = datetime(2026, 11, 20, 15, 43, tzinfo=UTC)


def document(**changes: Any) -> dict[str, Any]:
    metrics = [{"Name": "ClustersChecked", "Unit": "Count"}]
    directive = {"Namespace": "Holdfast", "Dimensions": [["Stack"], []], "Metrics": metrics}
    meta = {"Timestamp": int(AT.timestamp() * 1000), "CloudWatchMetrics": [directive]}
    return {"_aws": meta, "Stack": "holdfast", "ClustersChecked": 3} | changes


def test_a_metric_is_stored_once_for_each_set_of_dimensions() -> None:
    log = f"START RequestId\n{json.dumps(document())}\nEND RequestId\n"
    common = {"MetricName": "ClustersChecked", "Timestamp": AT, "Unit": "Count", "Values": [3.0]}
    with_stack = common | {"Dimensions": [{"Name": "Stack", "Value": "holdfast"}]}
    assert list(metrics_in(log)) == [("Holdfast", [with_stack, common | {"Dimensions": []}])]


def test_lines_that_are_not_in_the_format_are_skipped() -> None:
    without_value = document()
    del without_value["ClustersChecked"]
    odd = (json.dumps(without_value), '{"CloudWatchMetrics": ', '["CloudWatchMetrics"]', json.dumps(document(_aws=3)))
    log = "\n".join([*odd, json.dumps(document(ClustersChecked=[1, 2]))])
    assert [data[0]["Values"] for _, data in metrics_in(log)] == [[1.0, 2.0]]
