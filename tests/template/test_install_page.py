"""docs/install.md and the deployment policy match the template."""

import json
import re
from fnmatch import fnmatchcase

import pytest

from holdfast.fleet.status.rules.metrics import METRICS
from template.iam_page import PEOPLE_POLICIES
from template.stack import ROOT, functions, resources, stack

PAGE = (ROOT / "docs" / "install.md").read_text()
POLICY = json.loads((ROOT / "docs" / "examples" / "deploy-policy.json").read_text())
# Resource types whose service has another name in ARNs and actions.
SERVICES = {
    "serverless::api": "apigateway",
    "serverless::function": "lambda",
    "serverless::layerversion": "lambda",
    "serverless::statemachine": "states",
}
# Services that the SAM transform adds for functions and state machines.
ADDED = {"events", "iam"}


def test_the_page_names_only_real_parameters_and_the_template_describes_all() -> None:
    table = PAGE[PAGE.index("### Parameters") : PAGE.index("## 3.")]
    named = [name for row in re.findall(r"^\| (`.*?) \|", table, re.MULTILINE) for name in re.findall(r"`(\w+)`", row)]
    assert named
    assert set(named) <= set(stack()["Parameters"])
    assert [name for name, each in stack()["Parameters"].items() if not each.get("Description")] == []


def test_the_policy_covers_every_resource_type() -> None:
    allowed = {action.partition(":")[0] for each in POLICY["Statement"] for action in _list(each["Action"])}
    kinds = {each["Type"].removeprefix("AWS::").lower() for each in stack()["Resources"].values()}
    assert {SERVICES.get(kind, kind.partition("::")[0]) for kind in kinds} | ADDED <= allowed


def test_the_policy_cannot_read_data_or_use_keys_on_all_resources() -> None:
    """Actions that are allowed on all resources only create or describe something."""
    (everywhere,) = (each for each in POLICY["Statement"] if each["Resource"] == "*")
    assert not [
        action for action in everywhere["Action"] if re.search(r"\*|Decrypt|DataKey|Sign$|Get(Object|Item)", action)
    ]


def test_the_policy_works_for_another_stack_name_if_it_is_edited_as_the_page_says() -> None:
    assert "statement\n`Artifacts`" in PAGE
    patterns = [
        pattern if each["Sid"] == "Artifacts" else pattern.replace("holdfast", "backup")
        for each in POLICY["Statement"]
        if each["Resource"] != "*"
        for pattern in _list(each["Resource"])
    ]
    for arn in (
        "arn:aws:s3:::holdfast-artifacts-111111111111-eu-west-1/template/1.json",
        "arn:aws:s3:::backup-snapshotsbucket-1a2b3c",
        "arn:aws:cloudwatch::111111111111:dashboard/backup-eu-west-1",
    ):
        assert any(fnmatchcase(arn, pattern) for pattern in patterns), arn


def test_the_cost_of_an_idle_stack_counts_its_keys_alarms_and_metrics() -> None:
    """A key costs 1 dollar a month, an alarm 0.10, a dashboard 3, and a metric with data in every hour 0.30."""
    default_conditions = (None, "MakesSigningKey", "SchedulesDrills")
    kinds = [each["Type"] for each in stack()["Resources"].values() if each.get("Condition") in default_conditions]
    keys, alarms = kinds.count("AWS::KMS::Key"), kinds.count("AWS::CloudWatch::Alarm")
    fixed = keys + 0.1 * alarms + 3 * len(resources("AWS::CloudWatch::Dashboard"))
    assert f"| {keys} KMS keys, {alarms} alarms, a dashboard | {fixed:.2f} |" in PAGE
    at_every_check = [name for name, by in METRICS if by == ("Stack",) and not name.startswith(("Members", "Log"))]
    events = [event for each in functions().values() for event in each.properties.get("Events", {}).values()]
    timers = sum(event["Type"].startswith("Schedule") for event in events)  # each counts its <Phase>Done
    assert f"| custom metrics | {0.3 * (len(at_every_check) + timers):.2f} |" in PAGE
    *rows, total = map(float, re.findall(r"^\| [^|]+ \| \**(\d+\.\d\d)\** \|", PAGE, re.MULTILINE))
    assert sum(rows) == pytest.approx(total)


def test_every_policy_for_people_has_an_output() -> None:
    assert all(stack()["Outputs"][f"{name}Arn"]["Value"] == {"Ref": name} for name in PEOPLE_POLICIES)


def _list(value: str | list[str]) -> list[str]:
    return [value] if isinstance(value, str) else value
