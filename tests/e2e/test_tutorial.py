"""A new user follows the tutorial and the emergency page on the demo's machines.

With HOLDFAST_UPDATE_SAMPLES=1 (`make samples`), their samples and the README's are rewritten from the run on a
data folder.
"""

import json
import os
import re
import shlex
from pathlib import Path

import pytest

from builders.capabilities import why_no_demo_nodes
from builders.demo_shell import demo_shell
from builders.embedded import PROJECT
from builders.manual_samples import PAGES, Shell, follow_manual
from builders.sessions import new_session
from builders.stack_roles import make_role
from holdfast.runtime.workstation.etcd_binaries import ENV_VAR


def login_with(run: Shell, policies: set[str]) -> str:
    """Return the variables with which a command has only these of the stack's policies."""
    names = ("AWS_ENDPOINT_URL", "AWS_DEFAULT_REGION", "AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY")
    endpoint, region, key, secret = run(f"printenv {' '.join(names)}").split()
    iam, sts = (new_session(key, secret, region=region).client(each, endpoint_url=endpoint) for each in ("iam", "sts"))
    outputs = json.loads(run("holdfast outputs -o json"))["outputs"]
    role = make_role(iam, f"on-call-{len(policies)}", *(outputs[f"{each}Arn"] for each in policies))
    keys = sts.assume_role(RoleArn=iam.get_role(RoleName=role)["Role"]["Arn"], RoleSessionName="on-call")["Credentials"]
    fields = {"ACCESS_KEY_ID": "AccessKeyId", "SECRET_ACCESS_KEY": "SecretAccessKey", "SESSION_TOKEN": "SessionToken"}
    return " ".join(f"AWS_{name}={shlex.quote(keys[field])}" for name, field in fields.items())


@pytest.mark.exhaustive
@pytest.mark.skipif(bool(why_no_demo_nodes()), reason=why_no_demo_nodes())
@pytest.mark.timeout(2400)
@pytest.mark.parametrize("on_stack", [False, True], ids=["folder", "stack"])
def test_the_tutorial_and_the_emergency_page_work_on_the_demos_machines(tmp_path: Path, on_stack: bool) -> None:
    homes = {"HOLDFAST_LOCAL_HOME": str(tmp_path), "HOLDFAST_LOCAL_ENVS": str(PROJECT / ".local" / "env")}
    update = os.environ.get("HOLDFAST_UPDATE_SAMPLES") == "1" and not on_stack
    options = () if on_stack else ("--in-process",)
    # The samples are of the etcd that the demo chooses, not of the tests' older one.
    inherited = {name: value for name, value in os.environ.items() if name != ENV_VAR}
    greetings: list[str] = []
    logins: dict[str, str] = {}
    with demo_shell(PROJECT, inherited | homes | {"HOLDFAST_LOCAL_IAM": "enforce"}, *options) as run:

        def reader(command: str) -> str:
            """Also write and read the tutorial's key, for which it shows no sample."""
            if command == "disaster etcd" and not greetings:
                assert run("etcdctl put /greeting hello") == "OK\n"
            if command == "disaster kubelet" and on_stack:  # the emergency page begins
                named = set(re.findall(r"`(\w+Policy)`", PAGES[1].read_text()))
                logins["holdfast member status"] = login_with(run, {"OperatorPolicy"})
                logins["holdfast"] = login_with(run, named)
                assert "denied" in run(f"{logins['holdfast member status']} holdfast cluster list")
            login = next((each for start, each in logins.items() if command.startswith(start)), "")
            output = run(f"{login} {command}".strip())
            if command.startswith("holdfast restore run") and not greetings:
                greetings.append(run("etcdctl get /greeting"))
            return output

        differences = follow_manual(reader, update=update)
        assert run("etcdutl version").startswith("etcdutl version")
    assert greetings == ["/greeting\nhello\n"]
    assert not differences, "\n".join(differences)
    assert [*tmp_path.glob("*/work"), *tmp_path.glob("*/data")] == []
