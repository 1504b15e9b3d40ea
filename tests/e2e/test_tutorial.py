"""A new user follows the tutorial and the emergency page on the demo's machines.

With HOLDFAST_UPDATE_SAMPLES=1 (`make samples`), their samples and the README's are rewritten from this run.
"""

import os
from pathlib import Path

import pytest

from builders.demo_shell import demo_shell
from builders.embedded import PROJECT
from builders.manual_samples import follow_manual
from holdfast.local.etcd_binaries import ENV_VAR


@pytest.mark.exhaustive
@pytest.mark.timeout(2400)
def test_the_tutorial_and_the_emergency_page_work_on_the_demos_machines(tmp_path: Path) -> None:
    homes = {"HOLDFAST_LOCAL_HOME": str(tmp_path), "HOLDFAST_LOCAL_ENVS": str(PROJECT / ".local" / "env")}
    update = os.environ.get("HOLDFAST_UPDATE_SAMPLES") == "1"
    # The samples are of the etcd that the demo chooses, not of the tests' older one.
    inherited = {name: value for name, value in os.environ.items() if name != ENV_VAR}
    greetings: list[str] = []
    with demo_shell(PROJECT, inherited | homes) as run:

        def reader(command: str) -> str:
            """Also write and read the tutorial's key, for which it shows no sample."""
            if command == "disaster etcd" and not greetings:
                assert run("etcdctl put /greeting hello") == "OK\n"
            output = run(command)
            if command.startswith("holdfast restore run") and not greetings:
                greetings.append(run("etcdctl get /greeting"))
            return output

        differences = follow_manual(reader, update=update)
        assert run("etcdutl version").startswith("etcdutl version")
    assert greetings == ["/greeting\nhello\n"]
    assert not differences, "\n".join(differences)
    assert not (tmp_path / "demo" / "work").exists()
