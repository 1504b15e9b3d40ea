"""The manual's shell commands destroy no file if their input is missing or empty, or if they are typed again."""

import os
import re
import subprocess
from pathlib import Path

import pytest

from builders.data_folders import data_folder
from builders.manual_samples import DOCS, README
from builders.page_reader import commands_in

COMMANDS = [each for page in sorted(DOCS.rglob("*.md")) for each in commands_in(page.read_text())]
# A redirect, or a program that writes to the data folder. The commands for nodes name absolute paths.
WRITING = [
    each
    for each in COMMANDS
    if re.search(r" >[ >]?[\w\"]| -out |install -m", each) and not re.search(r" /(etc|var)/|^\*", each)
]
WORKSTATION_PROGRAMS = "(holdfast|aws|call|docker|docs/|kubectl|uv) "
SECRETS = (
    "holdfast%2Fprod-1%2Fssh",
    "holdfast%2Fsite-a-admin%2Fssh",
    "holdfast-notify%2Fwebhook",
    "holdfast-notify%2Fslack",
)
SAVED = ("public-key.pem", "key.pem", "old.pem", "outputs.txt", "snapshot.db", "clusters/prod-1.yaml")
INPUTS = ("id_ed25519", "webhook.json", "slack.json")
# These stand for programs that fail. jq wraps even an empty file.
PROGRAMS = """
holdfast() { return 1; }; kubectl() { return 1; }; aws() { return 1; }
jq() { cat "$4" && echo '{"private_key": ""}'; }
"""


def run(command: str, home: Path) -> int:
    environment = {"PATH": os.environ["PATH"], "HOME": str(home), "HOLDFAST_DATA": str(home / "holdfast-data")}
    script = ["sh", "-c", PROGRAMS + command]
    return subprocess.run(script, cwd=home, env=environment, stdin=subprocess.DEVNULL, check=False).returncode


def test_no_command_takes_an_unset_data_folder_for_another_one() -> None:
    uses = [each for each in COMMANDS if re.search(r"\$\{?HOLDFAST_DATA", each)]
    assert uses
    assert [each for each in uses if "${HOLDFAST_DATA:?}" not in each] == []


@pytest.mark.parametrize("inputs", [(), INPUTS], ids=["missing", "empty"])
def test_a_command_without_its_input_keeps_every_file(tmp_path: Path, inputs: tuple[str, ...]) -> None:
    in_folder = ("signing-key.pem", "state/holdfast.db", *(f"credentials/{each}" for each in SECRETS))
    files = [tmp_path / each for each in (*SAVED, *(f"holdfast-data/{each}" for each in in_folder))]
    for file in files:
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text("precious")
    for name in inputs:
        (tmp_path / name).touch()
    assert len(WRITING) > 10
    for command in WRITING:
        run(command, tmp_path)
        assert [file.name for file in files if file.read_text() != "precious"] == [], command


def test_a_lost_signing_key_is_replaced_once_and_only_with_its_public_key(tmp_path: Path) -> None:
    (recipe,) = (each for each in COMMANDS if "openssl genpkey" in each)
    root, key = tmp_path / "holdfast-data", tmp_path / "holdfast-data/signing-key.pem"
    with data_folder(root):
        assert run(f"openssl pkey -in {key} -pubout -out saved.pem", tmp_path) == 0
    key.unlink()
    assert (bool(run(recipe, tmp_path)), key.exists()) == (True, False)

    public_key = (tmp_path / "saved.pem").rename(tmp_path / "public-key.pem").read_text()
    assert run(recipe, tmp_path) == 0
    new_key = key.read_bytes()
    assert (bool(run(recipe, tmp_path)), key.read_bytes(), key.stat().st_mode & 0o777) == (True, new_key, 0o600)
    with data_folder(root):
        assert public_key in (root / "trusted-keys.pem").read_text()


def test_what_is_pasted_on_a_workstation_works_in_zsh_and_with_bsds_tools() -> None:
    """zsh passes a comment on, which only `holdfast` ignores, and fails on a pattern that matches no file."""
    pasted = [*COMMANDS, *commands_in(README.read_text())]
    quoted = r"'[^']*'|\"[^\"]*\""
    unquoted = [re.sub(quoted, "QUOTED", each) for each in pasted if re.match(WORKSTATION_PROGRAMS, each)]
    assert len(unquoted) > 100
    assert [each for each in unquoted if re.search(r" # .*[;&|<>()'`?*\[]", each)] == []
    assert [each for each in unquoted if " # " in each and not each.startswith("holdfast ")] == []
    is_synopsis = re.compile(r"\[[A-Z]+").search
    assert [each for each in unquoted if re.search(r"\[\S|[?*]", each) and not is_synopsis(each)] == []
    assert [each for each in pasted if re.search(r"head -c -|install .*/dev/stdin|sed -i|date -d", each)] == []
