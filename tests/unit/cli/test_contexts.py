"""Named contexts: their settings, their precedence, and edits to their file by users and concurrent commands."""

from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from subprocess import run
from sys import executable
from typing import Any

import pytest

from builders.command_line import holdfast
from builders.services import services_with
from builders.specs import cluster_spec
from holdfast.cli.files.context_file import NamedContext, add_context, parse_contexts, remove_context, use_context
from holdfast.cli.learn.local import stack_json
from holdfast.cli.options import GlobalOptions
from holdfast.cli.selected_context import OVERRIDING_VARIABLES, apply_context
from holdfast.errors import InvalidInputError
from holdfast_emulator.stack import StackInfo

EDITED = """# Ours. Ask the platform team before you change it.
current = prod

[prod]
stack = holdfast
profile = prod-admin
region = eu-west-1

# For trying things.
[lab]
region: us-east-1  # the cheap one
"""


@pytest.fixture(autouse=True)
def file(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path))
    for name in (*OVERRIDING_VARIABLES, "HOLDFAST_CONTEXT", "AWS_REGION", "AWS_DEFAULT_REGION"):
        monkeypatch.delenv(name, raising=False)
    (tmp_path / "holdfast").mkdir()
    return tmp_path / "holdfast" / "contexts"


type Place = tuple[str, str | None, str | None]


def place(*typed: str, environment: dict[str, str] | None = None, **options: Any) -> Place:
    """Return stack, profile and region. `typed` names the options that were on the command line."""
    found = apply_context(GlobalOptions(**options, explicit=frozenset(typed)), environment or {})
    return found.stack, found.profile, found.region


def test_a_context_is_added_used_listed_and_removed(file: Path) -> None:
    made = holdfast("context", "add", "prod", "--stack", "backups", "--region", "eu-west-1", "-o", "json")
    assert made.value == {
        "context": {"name": "prod", "stack": "backups", "profile": None, "region": "eu-west-1", "endpoint_url": None}
    }
    assert holdfast("context", "use", "prod", "-o", "json").value == {"in_use": "prod"}
    listed = holdfast("context", "list", "-o", "json").value
    assert (listed["in_use"], [each["name"] for each in listed["contexts"]]) == ("prod", ["prod"])
    assert file.read_text() == "current = prod\n\n[prod]\nstack = backups\nregion = eu-west-1\n"
    assert place() == ("backups", None, "eu-west-1")
    assert holdfast("context", "remove", "prod", "-o", "json").value == {"removed": "prod"}
    assert place() == ("holdfast", None, None)


def test_only_options_on_the_command_line_are_saved_not_the_environment(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("AWS_REGION", "us-east-1")
    made = holdfast("context", "add", "prod", "--profile", "admin", "-o", "json")
    assert made.value["context"]["region"] is None


def test_options_and_environment_take_precedence_over_the_current_context(file: Path) -> None:
    file.write_text(EDITED)
    assert place() == ("holdfast", "prod-admin", "eu-west-1")
    # Many shells always export AWS_REGION, so the context's region takes precedence.
    assert place(region="us-west-2") == ("holdfast", "prod-admin", "eu-west-1")
    assert place("region", region="us-west-2") == ("holdfast", "prod-admin", "us-west-2")
    assert place(context="lab") == ("holdfast", None, "us-east-1")
    for name in OVERRIDING_VARIABLES:
        assert place(environment={name: "x"}) == ("holdfast", None, None)
    assert place(context="prod", environment={"AWS_PROFILE": "x"}) == ("holdfast", "prod-admin", "eu-west-1")


def test_aws_context_is_never_used_with_an_embedded_stack(file: Path) -> None:
    file.write_text(EDITED)
    with pytest.raises(InvalidInputError) as caught:
        place(context="prod", environment={"AWS_ENDPOINT_URL": "http://127.0.0.1:4566"})
    assert caught.value.code == "context_contradicted"


@pytest.mark.parametrize("output", ["text", "json"])
def test_the_stacks_export_line_deselects_a_real_installation(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, output: str
) -> None:
    for name in ("HOLDFAST_DATA", "HOLDFAST_CONTEXT", "HOLDFAST_STACK"):
        monkeypatch.setenv(name, str(tmp_path / "real"))
    services = services_with(cluster_spec())
    stack = StackInfo(stack_id="1", pid=1, port=4566, started_at=services.clock(), iam="record", outputs={})

    exported = dict(each.split("=") for each in stack.export_line.split()[1:])
    for name, value in (exported if output == "text" else stack_json(stack)["environment"]).items():
        monkeypatch.setenv(name, value)

    assert "prod-1" in holdfast("cluster", "list", services=services).stdout
    assert not (tmp_path / "real").exists()


SAVED = {
    "plain": EDITED.encode(),
    "windows": EDITED.replace("\n", "\r\n").encode("utf-8-sig"),
    "utf-16": EDITED.encode("utf-16"),
    "blanks": EDITED.replace(" = ", "\t=\u00a0").encode(),
}


@pytest.mark.parametrize("saved", SAVED.values(), ids=SAVED)
def test_file_is_read_however_editors_save_it(file: Path, saved: bytes) -> None:
    file.write_bytes(saved)
    listed = holdfast("context", "list", "-o", "json").value
    assert (listed["in_use"], listed["contexts"][0]["region"]) == ("prod", "us-east-1")


def test_comments_are_preserved() -> None:
    ours, _, rest = EDITED.partition("\n")
    rest = rest.removeprefix("current = prod\n")
    assert add_context(use_context(EDITED, "lab"), "new", NamedContext(stack="backups")) == (
        f"current = lab\n{ours}\n{rest}\n[new]\nstack = backups\n"
    )
    assert remove_context(EDITED, "prod") == f"{ours}\n\n{rest[rest.index('# For trying') :]}"


@pytest.mark.parametrize(
    ("text", "code", "line"),
    [
        ("[prod]\nregoin = eu-west-1\n", "contexts_invalid", "contexts:2: unknown setting regoin"),
        ("[prod]\nregion = ''\n", "contexts_invalid", "contexts:2: region has no value"),
        ("region = eu-west-1\n", "contexts_invalid", "contexts:1: region must be in a"),
        ("[prod]\naws_secret_access_key = x\n", "contexts_invalid", "contexts:2"),
        ("[prod]\n[prod]\n", "contexts_invalid", "contexts:2"),
        ("prod\n", "contexts_invalid", "contexts:1"),
        ("current = gone\n", "context_unknown", "gone"),
        ("[a/b]\n", "context_name_invalid", "a/b"),
    ],
)
def test_invalid_file_is_reported_not_guessed_at(file: Path, text: str, code: str, line: str) -> None:
    file.write_text(text)
    with pytest.raises(InvalidInputError) as caught:
        place()
    assert (caught.value.code, line in caught.value.message) == (code, True)
    assert file.read_text() == text


def test_invalid_contexts_are_not_saved() -> None:
    assert holdfast("context", "add", "prod").code == 2
    assert "--stack" in holdfast("context", "add", "prod").stderr
    refused = holdfast("context", "add", "prod", "--endpoint-url", "https://me:secret@aws.test", "-o", "json")
    assert (refused.error["code"], "secret@" in refused.stderr) == ("endpoint_invalid", False)
    assert holdfast("context", "add", "prod", "--stack", "a").code == 0
    assert holdfast("context", "add", "prod", "--stack", "b", "-o", "json").error["code"] == "context_exists"
    assert holdfast("context", "add", "prod", "--stack", "b", "--replace").code == 0
    assert parse_contexts("[prod]\nstack = b\n").get("prod") == NamedContext(stack="b")


def test_concurrent_commands_lose_no_changes(file: Path) -> None:
    """Uses separate processes, as if from several terminals."""
    code = "import sys; from holdfast.cli.main import main; main(['context', 'add', *sys.argv[1:]])"
    names = [f"c{number}" for number in range(6)]
    commands = ([executable, "-c", code, name, "--stack", name] for name in names)
    with ThreadPoolExecutor(max_workers=len(names)) as pool:
        list(pool.map(lambda command: run(command, check=True, capture_output=True), commands))
    assert sorted(parse_contexts(file.read_text()).named) == names
