"""`holdfast access`: the file is validated like a cluster file, then stored and shown."""

from collections.abc import Callable
from pathlib import Path

import pytest

from builders.command_line import holdfast
from builders.messages import mentions
from builders.services import MemoryServices
from holdfast.cli.files.access_file import load_access_spec, parse_access_spec
from holdfast.errors import InvalidInputError, TransientError

EXAMPLE = Path(__file__).parents[3] / "docs" / "examples" / "access.yaml"
TEXT = EXAMPLE.read_text()


def test_a_file_is_stored_and_shown() -> None:
    services = MemoryServices()
    assert "no access file" in holdfast("access", "show", services=services).stdout
    applied = holdfast("access", "apply", "-f", str(EXAMPLE), services=services)
    assert applied.code == 0, applied.stderr
    assert services.access.get() == load_access_spec(EXAMPLE)
    shown = holdfast("access", "show", services=services)
    assert shown.stdout == applied.stdout
    assert "platform-lead, 10 min after everyone was notified" in shown.stdout
    assert (
        holdfast("access", "show", "-o", "json", services=services).value["access"]["groups"][0]["name"] == "platform"
    )


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16"])
def test_encoding_and_line_endings_do_not_matter(tmp_path: Path, encoding: str) -> None:
    path = tmp_path / "access.yaml"
    path.write_bytes(TEXT.replace("\n", "\r\n").encode(encoding))
    assert load_access_spec(path) == load_access_spec(EXAMPLE)


@pytest.mark.parametrize(
    ("old", "new", "said"),
    [
        ("[operator]", "[operater]", "access.yaml:LINE:13: .*did you mean operator"),
        ("T024BE7LD/U0G9QF9C6", "duty", "LINE:13: .*must be TEAM/USER"),
        ("role/platform]", "group/platform]", "LINE:11: .*must be the ARN of an IAM user, role"),
        ("people: [platform-lead]", "people: [plattform-lead]", "LINE:12: there is no person plattform-lead"),
        ("groups:", "group:", "LINE:1: .*did you mean groups"),
        ("people:  ", "apiVersion: v1\npeople:  ", "Kubernetes resource; an access file"),
    ],
)
def test_an_error_is_reported_with_its_position(old: str, new: str, said: str) -> None:
    line = TEXT[: TEXT.index(old)].count("\n") + 1
    with pytest.raises(InvalidInputError, match=said.replace("LINE", str(line))) as caught:
        parse_access_spec(TEXT.replace(old, new), "access.yaml")
    assert caught.value.code == "access_file_invalid"


def test_caller_who_would_lose_api_access_must_confirm() -> None:
    services, prompts = MemoryServices(), list[str]()

    def answers(text: str) -> Callable[[str], str]:
        def answer(question: str) -> str:
            prompts.append(question)
            return text

        return answer

    refused = holdfast("access", "apply", "-f", str(EXAMPLE), services=services, on_prompt=answers("no"))
    assert (refused.code, services.access.get()) == (3, None)
    assert "administer, approve, backup, restore, view through the HTTP API" in refused.stderr
    assert f"iam: [{services.identity.caller()}]" in refused.stderr
    assert "access_would_be_lost" in refused.stderr
    assert holdfast("access", "apply", "-f", str(EXAMPLE), services=services, on_prompt=answers("yes")).code == 0
    assert services.access.get() == load_access_spec(EXAMPLE)
    again = holdfast("access", "apply", "-f", str(EXAMPLE), services=services, on_prompt=answers(""))
    assert (again.code, again.stderr, len(prompts)) == (0, "", 2), "nothing more can be lost"


@pytest.mark.parametrize("options", [["--yes"], ["-o", "json"], []])
def test_without_a_terminal_the_file_is_stored_with_a_warning(options: list[str]) -> None:
    """A pipeline that stores the file needs no access itself."""
    services = MemoryServices()
    person = (lambda _: pytest.fail("asked")) if options else None
    applied = holdfast("access", "apply", "-f", str(EXAMPLE), *options, services=services, on_prompt=person)
    assert (applied.code, services.access.get()) == (0, load_access_spec(EXAMPLE))
    assert mentions(applied.stderr, "warning:", "no longer")


def test_no_warning_if_the_caller_keeps_access_or_sts_is_unreachable(tmp_path: Path) -> None:
    services = MemoryServices()
    path = tmp_path / "access.yaml"
    path.write_text(f"people: [{{name: me, roles: [admin], iam: ['{services.identity.caller()}']}}]")
    applied = holdfast("access", "apply", "-f", str(path), services=services, on_prompt=pytest.fail)
    assert (applied.code, applied.stderr) == (0, "")
    services.identity.fail("caller", TransientError("identity_unavailable", "no way to STS"))
    assert holdfast("access", "apply", "-f", str(EXAMPLE), services=services, on_prompt=pytest.fail).stderr == ""
    assert services.access.get() == load_access_spec(EXAMPLE)


def test_an_invalid_file_changes_nothing(tmp_path: Path) -> None:
    services = MemoryServices()
    path = tmp_path / "access.yaml"
    path.write_text("people: 3\n")
    assert holdfast("access", "apply", "-f", str(path), services=services).code == 2
    assert holdfast("access", "apply", "-f", str(tmp_path / "acces.yaml"), services=services).code == 2
    assert services.access.get() is None
