"""Captures delete the folders that the SSM Agent keeps of earlier captures, and no others."""

import os
import subprocess
import time
from pathlib import Path
from typing import Any

from builders.specs import cluster_spec
from holdfast.adapters.transports.ssm.transport import SsmNodes
from holdfast.fleet.registry.rules.quote import quote
from holdfast.models.cluster import SsmTransport
from holdfast.models.command import Command

TRANSPORT = {"kind": "ssm", "nodes": [{"name": "n1", "instance": "i-0123456789abcdef0"}]}


class Agent:
    """Runs each command as the agent does: as a script without a shebang, in a folder named after the command."""

    def __init__(self, root: Path) -> None:
        self.folder, self.count = root / "amazon/ssm/i-0123456789abcdef0/document/orchestration", 0

    def send_command(self, *, Parameters: dict[str, list[str]], **_: Any) -> dict[str, Any]:  # noqa: N803 - boto3's name
        self.count += 1
        script = self.folder / f"command-{self.count}/awsrunShellScript/0.awsrunShellScript/_script.sh"
        script.parent.mkdir(parents=True)
        script.write_text("\n".join(Parameters["commands"]))
        script.chmod(0o700)
        environment = {"PATH": os.environ["PATH"], "SSM_COMMAND_ID": f"command-{self.count}"}
        subprocess.run(["sh", "-c", str(script)], env=environment, check=True, capture_output=True)
        return {"Command": {"CommandId": f"command-{self.count}"}}


def test_a_capture_deletes_only_the_folders_of_captures_that_are_an_hour_old(tmp_path: Path) -> None:
    agent = Agent(tmp_path)
    nodes = SsmNodes(SsmTransport.model_validate(TRANSPORT), agent, steps=str(tmp_path / "steps"))
    for key in ("capture-1", "restore-1"):
        nodes.run("n1", key, Command(script="true"))
    for path in agent.folder.rglob("*"):
        os.utime(path, (time.time() - 7200,) * 2)
    for key in ("capture-2", "capture-3"):
        nodes.run("n1", key, Command(script="true"))
    assert sorted(each.name for each in agent.folder.iterdir()) == ["command-2", "command-3", "command-4"]


def test_applying_such_a_cluster_names_the_disk_and_both_remedies() -> None:
    (note,) = (each for each in quote(cluster_spec(transport=TRANSPORT, continuous=True)).notes if "disk" in each)
    assert ("capture_transport" in note, "OrchestrationDirectoryCleanup" in note) == (True, True)
