"""Alarms and the dashboard use only metrics that are written, and the reference lists them all."""

import json
import re
from typing import Any

import pytest

from holdfast.fleet.status.rules.metrics import METRICS, NAMESPACE
from template.stack import ROOT, functions, resources, stack

ALARMS = resources("AWS::CloudWatch::Alarm")
PAGE = (ROOT / "docs/reference/metrics.md").read_text()
ROW = re.compile(r"^\| (`[^|]+`) \| ([^|]+) \| [^|]+ \|$", re.MULTILINE)
NAME = re.compile(r"`(\w+)`")

# The metrics that we use from Lambda, Step Functions and EventBridge Scheduler.
AWS_METRICS = {
    ("AWS/Lambda", "AsyncEventsDropped", ("FunctionName",)),
    ("AWS/Lambda", "Errors", ("FunctionName",)),
    ("AWS/Scheduler", "InvocationDroppedCount", ("ScheduleGroup",)),
    ("AWS/States", "ExecutionsFailed", ("StateMachineArn",)),
    ("AWS/States", "ExecutionsSucceeded", ("StateMachineArn",)),
    ("AWS/States", "ExecutionsTimedOut", ("StateMachineArn",)),
}
OWN_METRICS = {(NAMESPACE, name, dimensions) for name, dimensions in METRICS}


def dashboard() -> dict[str, Any]:
    (found,) = resources("AWS::CloudWatch::Dashboard").values()
    text = re.sub(r"\$\{([A-Za-z:]+)\}", lambda name: f"<{name[1]}>", found["DashboardBody"]["Fn::Sub"])
    body: dict[str, Any] = json.loads(text)
    return body


def shown() -> set[tuple[str, str, tuple[str, ...]]]:
    found = set()
    for widget in dashboard()["widgets"]:
        for metric in widget["properties"]["metrics"]:
            if isinstance(metric[0], dict):
                searched = re.fullmatch(
                    r"""SEARCH\('\{([A-Za-z]+),([A-Za-z,]+)\} MetricName="([A-Za-z]+)" Stack="<AWS::StackName>"',"""
                    r""" 'Maximum', \d+\)""",
                    metric[0]["expression"],
                )
                assert searched, metric
                found.add((searched[1], searched[3], tuple(searched[2].split(","))))
            else:
                namespace, name, *rest = [each for each in metric if isinstance(each, str)]
                found.add((namespace, name, tuple(rest[::2])))
    return found


@pytest.mark.parametrize("name", ALARMS)
def test_an_alarm_watches_a_metric_that_is_written(name: str) -> None:
    alarm = ALARMS[name]
    watched = (alarm["Namespace"], alarm["MetricName"], tuple(each["Name"] for each in alarm["Dimensions"]))
    assert watched in OWN_METRICS | AWS_METRICS


@pytest.mark.parametrize("name", [name for name in ALARMS if ALARMS[name]["Namespace"] == NAMESPACE])
def test_alarms_on_own_metrics_are_limited_to_this_stack(name: str) -> None:
    """Two stacks of one account write the same names."""
    assert ALARMS[name]["Dimensions"] == [{"Name": "Stack", "Value": {"Ref": "AWS::StackName"}}]


def test_a_start_that_succeeds_on_retry_raises_no_alarm() -> None:
    """Lambda counts an error for each failed attempt, but drops the event only after the last one."""
    alarm = ALARMS["StartFailedAlarm"]
    assert alarm["MetricName"] == "AsyncEventsDropped"
    assert alarm["Dimensions"] == [{"Name": "FunctionName", "Value": {"Ref": "StartBackupFunction"}}]


def test_every_function_on_a_timer_has_an_alarm() -> None:
    watched = [each["Value"] for alarm in ALARMS.values() for each in alarm["Dimensions"]]
    for function in functions().values():
        if any(each["Type"].startswith("Schedule") for each in function.properties.get("Events", {}).values()):
            assert {"Ref": function.logical_id} in watched, function.name


def test_functions_that_write_metrics_know_the_stack_name() -> None:
    writing = {name for name in functions() if "write_metrics(" in (ROOT / "functions" / name / "app.py").read_text()}
    assert writing == {"backup_compare", "backup_finished", "check_freshness"}
    for name in writing:
        assert functions()[name].environment["HOLDFAST_STACK_NAME"] == {"Ref": "AWS::StackName"}


def test_the_dashboard_shows_all_own_metrics_and_no_unknown_ones() -> None:
    assert shown() <= OWN_METRICS | AWS_METRICS
    assert shown() >= OWN_METRICS


def test_widgets_do_not_overlap() -> None:
    taken: set[tuple[int, int]] = set()
    for widget in dashboard()["widgets"]:
        cells = {
            (x, y)
            for x in range(widget["x"], widget["x"] + widget["width"])
            for y in range(widget["y"], widget["y"] + widget["height"])
        }
        assert not taken & cells
        assert max(x for x, _ in cells) < 24
        taken |= cells


def test_alarm_periods_cover_the_longest_freshness_interval() -> None:
    alarm = ALARMS["FreshnessNotCheckedAlarm"]
    intervals = stack()["Parameters"]["FreshnessMinutes"]["AllowedValues"]
    assert (alarm["Statistic"], alarm["TreatMissingData"]) == ("SampleCount", "breaching")
    assert max(intervals) * 60 * 2 <= alarm["Period"]
    for name in ("BackupStaleAlarm", "BackupSuspiciousAlarm", "BackupGoneAlarm", "FreshnessUnknownAlarm"):
        assert max(intervals) * 60 <= ALARMS[name]["Period"], name


def test_the_page_lists_every_metric_with_its_unit_and_dimensions() -> None:
    tables = re.findall(r"^With the dimensions? (.+):\n\n((?:\|.*\n)+)", PAGE, re.MULTILINE)
    listed = {
        (name, tuple(NAME.findall(dimensions))): unit
        for dimensions, table in tables
        for names, unit in ROW.findall(table)
        for name in NAME.findall(names)
    }
    assert listed == METRICS


def test_the_page_says_what_to_do_for_every_alarm() -> None:
    rows = ROW.findall(PAGE.partition("## Alarms")[2])
    assert sorted(name for names, _ in rows for name in NAME.findall(names)) == sorted(ALARMS)
