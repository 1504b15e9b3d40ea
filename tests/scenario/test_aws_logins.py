"""AWS credentials as people have them, with botocore's real providers and the command in a process of its own."""

import json
from collections.abc import Iterator
from pathlib import Path

import pytest

from builders.aws_logins import ACCOUNT, EXPIRED_KEY, USER, AwsUser, aws_user

LOGIN = f"[profile work]\nlogin_session = {USER}\n"
SSO = f"""[profile work]
sso_session = company
sso_account_id = {ACCOUNT}
sso_role_name = admin
[sso-session company]
sso_start_url = https://company.example/start
sso_region = eu-west-1
"""
KEYS = "[profile me]\naws_access_key_id = AKIAUSER\naws_secret_access_key = example\n"


def role(name: str, source: str = "me", *, mfa: bool = True) -> str:
    device = f"mfa_serial = arn:aws:iam::{ACCOUNT}:mfa/anna\n" if mfa else ""
    return f"[profile {name}]\nrole_arn = arn:aws:iam::{ACCOUNT}:role/{name}\nsource_profile = {source}\n{device}"


def process(command: str) -> str:
    return f"[profile work]\ncredential_process = {command}\n"


@pytest.fixture
def user(tmp_path: Path) -> Iterator[AwsUser]:
    with aws_user(tmp_path) as started:
        yield started


def test_aws_login_works(user: AwsUser) -> None:
    user.aws_login("ASIALOGIN")
    result = user.run(LOGIN, "doctor", "--profile", "work")
    assert (result.returncode, {key for _, key in user.calls}) == (0, {"ASIALOGIN"}), result.stderr


def test_a_credential_process_runs_once(user: AwsUser) -> None:
    (user.home / "keys").write_text(json.dumps({"Version": 1, "AccessKeyId": "AKIAPROCESS", "SecretAccessKey": "s"}))
    result = user.run(process("sh -c 'echo run >>runs; cat keys'"), "doctor", "--profile", "work")
    assert (result.returncode, (user.home / "runs").read_text()) == (0, "run\n"), result.stderr


def test_a_command_asks_for_one_mfa_code(user: AwsUser) -> None:
    result = user.run(KEYS + role("work"), "doctor", "--profile", "work", typed="123456\n" * 3)
    assert (result.returncode, user.codes) == (0, ["123456"]), result.stderr


@pytest.mark.parametrize("source", ["work", "copies"])
def test_recover_asks_for_one_mfa_code_for_both_of_its_profiles(user: AwsUser, source: str) -> None:
    arguments = ("recover", "--from", "old-bucket", "--from-profile", source, "--profile", "work")
    result = user.run(KEYS + role("work") + role("copies"), *arguments, typed="123456\n" * 3)
    assert ("error[stack_missing]" in result.stderr, user.codes) == (True, ["123456"]), result.stderr
    assert ("DescribeStacks", "ASIAwork") in user.calls
    assert sum(action == "AssumeRole" for action, _ in user.calls) == len({"work", source})


@pytest.mark.parametrize(
    ("config", "typed", "cause", "cure"),
    [
        (LOGIN, "", "login session", "aws login --profile work"),
        (SSO, "", "company", "aws sso login --profile work"),
        (SSO.replace("profile work", "profile me") + role("work", mfa=False), "", "SSO", "aws sso login --profile me"),
        (process("/no/such/program"), "", "/no/such/program", "aws sts get-caller-identity --profile work"),
        (process("echo not-json"), "", "Expecting value", "credential_process"),
        (process("sh -c 'echo locked >&2; exit 1'"), "", "locked", "credential_process"),
        (KEYS + role("work"), "", "MFA code", "aws configure export-credentials"),
        (KEYS + role("work"), "123\n", "six digits", "again"),
        ("[profile work\n", "", ".aws/config", "Correct the file"),
    ],
    ids=["login", "sso", "role-of-sso", "no-process", "no-json", "process-fails", "no-code", "short-code", "config"],
)
def test_missing_credentials_get_their_cause_and_the_command_that_logs_in(
    user: AwsUser, config: str, typed: str, cause: str, cure: str
) -> None:
    result = user.run(config, "cluster", "list", "--profile", "work", "-o", "json", typed=typed)
    last_line = result.stderr.splitlines()[-1]
    error = json.loads(last_line[last_line.index("{") :])["error"]
    assert (error["code"], cause in error["message"], cure in error["hint"]) == ("aws_credentials_missing", True, True)


@pytest.mark.parametrize("minutes", [-60, 15], ids=["refresh-refused", "rejected-by-aws"])
@pytest.mark.parametrize("command", ["doctor", "outputs", "deploy --dry-run"])
def test_an_expired_login_gets_the_command_that_renews_it(user: AwsUser, command: str, minutes: int) -> None:
    user.aws_login(EXPIRED_KEY, minutes)
    result = user.run(LOGIN, *command.split(), "--profile", "work")
    assert (result.returncode, "expired" in result.stderr) == (1, True), result.stderr
    assert "  aws login --profile work\n" in result.stderr


def test_expired_variables_are_named_although_a_profile_has_a_login(user: AwsUser) -> None:
    keys = {"AWS_ACCESS_KEY_ID": EXPIRED_KEY, "AWS_SECRET_ACCESS_KEY": "s", "AWS_PROFILE": "work"}
    assert "unset AWS_ACCESS_KEY_ID" in user.run(LOGIN, "outputs", **keys).stderr
