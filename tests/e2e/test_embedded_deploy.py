"""`holdfast deploy` with the product's template, under the Lambda limits of a new AWS account."""

import pytest

from builders.command_line import holdfast
from builders.probe import Probe
from holdfast_emulator.deploy import REGION
from holdfast_emulator.localstack_plugin.lambda_limits import MAX_MEMORY_MB

pytestmark = pytest.mark.exhaustive


@pytest.fixture(autouse=True)
def credentials(probe: Probe, monkeypatch: pytest.MonkeyPatch) -> None:
    for name in ("AWS_PROFILE", "HOLDFAST_STACK", "HOLDFAST_OUTPUT"):
        monkeypatch.delenv(name, raising=False)
    for name, value in {
        "AWS_ENDPOINT_URL": probe.info.endpoint,
        "AWS_ACCESS_KEY_ID": "test",
        "AWS_SECRET_ACCESS_KEY": "test",
        "AWS_REGION": REGION,
    }.items():
        monkeypatch.setenv(name, value)


def test_default_template_deploys_in_a_new_account() -> None:
    """Updating a stack is covered by test_upgrade.py."""
    deployed = holdfast("deploy", "--stack", "new", "--yes", "-o", "json")
    assert deployed.code == 0, deployed.stderr
    assert deployed.value["outputs"]["StateMachineArn"].endswith("new-backup")


def test_deploy_reports_why_a_new_account_rejects_a_function() -> None:
    failed = holdfast("deploy", "--stack", "large", "--yes", "--parameter", "LargestMemory=3538", "-o", "json")
    assert failed.error["code"] == "deploy_failed"
    assert f"less than or equal to {MAX_MEMORY_MB}" in failed.error["message"]
    refused = holdfast("deploy", "--stack", "large", "--yes", "-o", "json")
    assert refused.error["code"] == "stack_must_be_deleted"
    assert "--delete-failed" in refused.error["hint"]
