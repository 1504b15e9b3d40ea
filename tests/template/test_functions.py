"""The function folders, the template and the settings agree with each other."""

import re
from collections.abc import Iterable

import pytest

from holdfast.continuous.rules.cost import CAPTURE_MEMORY_MB
from holdfast.errors import InvalidInputError
from holdfast.fleet.drills.rules.schedule import TICK_MINUTES
from holdfast.runtime.settings import PREFIX, Settings
from holdfast.runtime.wiring import AwsServices
from template.handlers import BARE, HTTP, OPTIONAL, USES, handler_of
from template.stack import ROOT, declared_machines, functions, machine, resources, stack

MAX_LINES = 40
# Functions that are not a state of a state machine.
OUTSIDE = {"evidence", "amazon_q_answer", "chat_worker", "check_freshness", "start_backup"} | {
    "capture",
    "copy_log",
    "diagnose",
    "rollup",
    "notify_amazon_q",
    "notify_slack",
    "notify_webhook",
    "schedule_drills",
}
# Functions that share the role of another function with the same job.
ROLES = {"backup_stopped": "BackupFailedRole"}
FOLDERS = sorted(path.name for path in (ROOT / "functions").iterdir() if path.is_dir() and path.name != "__pycache__")


def test_folders_and_template_list_the_same_functions() -> None:
    assert sorted(functions()) == FOLDERS
    assert set(USES) == set(FOLDERS)


@pytest.mark.parametrize("name", FOLDERS)
def test_a_function_is_named_after_its_folder_everywhere(name: str) -> None:
    function = functions()[name]
    camel = "".join(part.capitalize() for part in name.split("_"))
    assert function.logical_id == f"{camel}Function"
    assert function.role == ROLES.get(name, f"{camel}Role")
    assert function.properties["CodeUri"] == f"functions/{name}"
    assert function.properties["FunctionName"] == {"Fn::Sub": f"${{AWS::StackName}}-{name.replace('_', '-')}"}


def test_cost_of_a_capture_is_estimated_with_its_memory() -> None:
    assert functions()["capture"].properties["MemorySize"] == CAPTURE_MEMORY_MB


def test_all_functions_write_into_one_log_group() -> None:
    logging = stack()["Globals"]["Function"]["LoggingConfig"]
    assert logging == {"LogFormat": "Text", "LogGroup": {"Ref": "FunctionLogs"}}
    assert [name for name, function in functions().items() if "LoggingConfig" in function.properties] == []


def test_every_log_group_has_a_retention_period() -> None:
    for name, group in resources("AWS::Logs::LogGroup").items():
        assert group["RetentionInDays"] == {"Ref": "LogRetentionDays"}, name


@pytest.mark.parametrize("name", FOLDERS)
def test_a_function_is_short_and_has_a_handler(name: str) -> None:
    lines = (ROOT / "functions" / name / "app.py").read_text().splitlines()
    assert len(lines) <= MAX_LINES
    assert callable(handler_of(name))


@pytest.mark.parametrize("name", sorted({*FOLDERS} - HTTP - BARE))
def test_function_names_its_phase_after_its_state(name: str) -> None:
    """The phase appears in error messages, metrics and the outcome, so it must be the state's name."""
    text = (ROOT / "functions" / name / "app.py").read_text()
    (phase,) = re.findall(r'@state\("(\w+)"', text)
    definition, _, rest = name.partition("_")
    if name == "restore_phase":
        definition, phase = "phase", "Work"
    if name in OUTSIDE or rest == "stopped":
        assert phase not in machine()["States"] | machine("restore")["States"]
    else:
        called = machine(definition)["States"][phase]["Parameters"]["FunctionName"]
        assert called == f"${{{functions()[name].logical_id}}}"


@pytest.mark.parametrize("name", FOLDERS)
def test_environment_contains_only_known_settings(name: str) -> None:
    known = {f"{PREFIX}{field.upper()}" for field in Settings.model_fields}
    assert set(functions()[name].environment) <= known | {"POWERTOOLS_LOG_LEVEL"}


@pytest.mark.parametrize("name", FOLDERS)
def test_environment_has_the_settings_of_every_service_that_is_used(name: str, monkeypatch: pytest.MonkeyPatch) -> None:
    """Creating a service fails with `setting_missing` if one of its settings is absent."""
    monkeypatch.setenv("AWS_DEFAULT_REGION", "eu-west-1")
    services = AwsServices(Settings.from_environment(filled(functions()[name].environment)))
    for service in USES[name]:
        assert getattr(services, service) is not None


# Valid values for the settings that reject arbitrary text. The list of trusted keys may be empty.
VALID_VALUES = {
    "HOLDFAST_NOTIFY_ROUTINE": "no",
    "HOLDFAST_FOUR_EYES": "no",
    "FourEyes": "no",
    "HOLDFAST_TRUSTED_KEYS": "",
    "TrustedKeys": "",
} | {
    "HOLDFAST_SCHEDULED_DRILLS": "yes",
    "ScheduledDrills": "yes",
    "HOLDFAST_COPY_REGION": "eu-west-1",
    "CopyRegion": "eu-west-1",
}


def filled(names: Iterable[str]) -> dict[str, str]:
    """Return a valid value for each variable or output. "{}" is valid both as text and as JSON."""
    return {name: VALID_VALUES.get(name, "{}") for name in names}


def test_signers_get_the_key_and_verifiers_also_get_the_trusted_keys() -> None:
    environments = {name: set(each.environment) for name, each in functions().items()}
    # The API only reports on logs, and its environment has no room for the trusted keys.
    using = {name for name, used in USES.items() if "signing" in used} - {"api"}
    assert {name for name, variables in environments.items() if "HOLDFAST_SIGNING_KEY_ARN" in variables} == using
    assert {name for name, variables in environments.items() if "HOLDFAST_TRUSTED_KEYS" in variables} == using - {
        "backup_seal"
    }


@pytest.mark.parametrize("name", ["notify_amazon_q", "notify_slack", "notify_webhook"])
def test_notifiers_do_not_depend_on_a_valid_storage_setting(name: str) -> None:
    """Unparsable settings stop a function (tests/unit/test_settings.py), and these must be able to report that."""
    assert functions()[name].environment["HOLDFAST_STORAGE"] == "{}"


def test_services_fail_without_their_settings(monkeypatch: pytest.MonkeyPatch) -> None:
    """Otherwise the test of each function's environment could never fail."""
    monkeypatch.setenv("AWS_DEFAULT_REGION", "eu-west-1")
    empty = AwsServices(Settings())
    for service in (
        set().union(*USES.values()) - {"credentials", "copies", "diagnosis_function", "four_eyes"} - OPTIONAL
    ):
        with pytest.raises(InvalidInputError, match="setting_missing"):
            getattr(empty, service)


def test_every_setting_that_the_cli_needs_is_a_stack_output() -> None:
    outputs = filled(stack()["Outputs"])
    settings = Settings.from_outputs(outputs)
    own = {
        "chat_channel",
        "chat_secret",
        "chat_worker",
        "copy_account",
        "eks_role_arn",
        "snapshots_key_arn",
        "notify_routine",
        "notify_secret",
        "retain_function",
        "scheduled_drills",
        "sends_mail",
        "short_timeouts",
        "work_dir",
    }
    assert set(Settings.model_fields) - own <= settings.model_fields_set


def test_functions_run_on_the_projects_python_version() -> None:
    version = (ROOT / ".python-version").read_text().strip()
    assert stack()["Globals"]["Function"]["Runtime"] == f"python{version}"
    for layer in resources("AWS::Serverless::LayerVersion").values():
        assert layer["CompatibleRuntimes"] == [f"python{version}"]


def test_the_drill_scheduler_runs_once_in_every_slot() -> None:
    (event,) = functions()["schedule_drills"].properties["Events"].values()
    assert event["Properties"]["Schedule"] == f"cron(0/{TICK_MINUTES} * * * ? *)"


def test_every_function_is_traced() -> None:
    assert stack()["Globals"]["Function"]["Tracing"] == "Active"
    for declared in declared_machines().values():
        assert declared["Tracing"] == {"Enabled": True}


def test_verify_has_room_for_the_largest_database_that_etcd_allows() -> None:
    assert functions()["backup_verify"].properties["EphemeralStorage"]["Size"] > 8 * 1024
