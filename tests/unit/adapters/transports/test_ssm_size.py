"""Every script that Holdfast runs on a node fits into one Run Command invocation, with room to grow."""

import base64
import json
import random
import subprocess
from importlib import resources
from pathlib import Path
from typing import Any

import pytest

from holdfast import distributions
from holdfast.adapters.transports.ssm.commands import MAX_COMMAND_BYTES, RunCommand
from holdfast.adapters.transports.steps import SealedSecrets, read_step, start_script
from holdfast.common import node_scripts as node
from holdfast.models.command import Command, CommandResult
from holdfast.models.storage import MAX_CA_LENGTH

PACKAGE = Path(str(resources.files("holdfast")))
# Each shared script alone, and all backup and survey scripts of each distribution together.
GROUPS = {file.stem: [file.stem] for file in sorted(PACKAGE.glob("common/node_scripts/*.sh"))} | {
    folder.parent.name: [f"{folder.parent.name}/{file.stem}" for file in sorted(folder.glob("*.sh"))]
    for folder in sorted(PACKAGE.glob("distributions/*/scripts"))
}

# The scripts of a distribution that do not use each other's functions.
OWN_LIBRARIES = {
    "openshift/openshift_backup": ["openshift/functions/openshift"],
    "k3s/k3s_backup": ["k3s/functions/k3s", "k3s/k3s_token"],
    "k3s/k3s_sqlite_backup": ["k3s/functions/k3s", "k3s/k3s_sqlite", "k3s/k3s_token"],
}
BACKUPS = [
    name for names in GROUPS.values() for name in names if "/" not in name or name.endswith(("_backup", "_bundle"))
]
BUDGET = 0.85 * MAX_COMMAND_BYTES


class RecordingClient:
    def __init__(self) -> None:
        self.text = ""

    def send_command(self, **request: Any) -> dict[str, Any]:
        (self.text,) = request["Parameters"]["commands"]
        return {"Command": {"CommandId": "1"}}


def sent(text: str) -> str:
    client = RecordingClient()
    RunCommand(client).send("n1", "mi-0123456789abcdef0", text, comment="c", timeout_s=60)
    return client.text


def noise(length: int) -> str:
    """Return base64 text that compresses as poorly as certificates and encrypted secrets do."""
    return base64.b64encode(random.Random(length).randbytes(length))[:length].decode()


def size_with_large_values(script: str) -> int:
    command = Command(script, {"store_ca": noise(MAX_CA_LENGTH), "others": noise(4_000)})
    return len(json.dumps(sent(start_script("key", command, sealed=SealedSecrets(noise(344), noise(8_000))))))


def size_of_query(script: str) -> int:
    """A query reaches no store, so it has neither secrets nor a certificate authority. It may name many files."""
    command = Command(script, {"paths": noise(16_000)}, is_query=True)
    return len(json.dumps(sent(start_script("key", command))))


@pytest.mark.parametrize("name", sorted(distributions.REPORTS))
def test_restore_step_fits(name: str) -> None:
    size = size_of_query if name == "facts" else size_with_large_values
    assert size(node.restore_script(name)) <= BUDGET


@pytest.mark.parametrize("name", BACKUPS)
def test_backup_fits_with_every_function_that_it_could_use(name: str) -> None:
    group = GROUPS[name.partition("/")[0]]
    libraries = OWN_LIBRARIES.get(name, [other for other in group if other != name and not other.endswith("_survey")])
    assert size_with_large_values(node.program(name, "sending", "certificates", "kept", *libraries)) <= BUDGET


@pytest.mark.parametrize("group", GROUPS)
def test_survey_fits_with_every_function_that_it_could_use(group: str) -> None:
    names = ("frames", "host", "containers", *GROUPS[group])
    assert size_of_query("".join(map(node.script, names))) <= BUDGET


def test_small_command_stays_readable() -> None:
    text = start_script("key", Command("echo small\n"))
    assert sent(text) == text


@pytest.mark.parametrize("shell", [("dash",), ("busybox", "sh"), ("bash", "--posix")], ids=lambda shell: shell[0])
def test_compressed_command_runs_unchanged(shell: tuple[str, ...], tmp_path: Path) -> None:
    value = "{{ssm:name}} it's $HOME \\n"
    command = Command("#" * MAX_COMMAND_BYTES + '\nprintf %s "$value"; exit 3\n', {"value": value})
    file = tmp_path / "command"
    file.write_text(sent(start_script("key", command, steps=str(tmp_path / "steps"), wait=True)))
    output = subprocess.run([*shell, file], capture_output=True, text=True, check=True, timeout=60).stdout
    assert read_step("n1", output) == CommandResult(exit_code=3, stdout=value)
