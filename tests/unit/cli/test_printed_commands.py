"""A printed command is alone on its line, and whole. A real shell judges what a pasted line does."""

import ast
import io
import re
import subprocess
from collections.abc import Callable, Iterator
from contextlib import redirect_stderr
from pathlib import Path

import pytest
from rich.console import Console, RenderableType

import holdfast
from holdfast.cli.clusters.check_view import finding_row
from holdfast.cli.errors import show_error
from holdfast.cli.output.render import echo, key_value_table, table
from holdfast.common.text.command_lines import as_prose, split_commands
from holdfast.distributions.kubeadm.configmaps import worker_advice
from holdfast.models.plan import Finding

WIDTHS = (40, 60, 79, 80, 81, 100, 132, 160)
# Each program prints its name and arguments. No real one can be found.
PROGRAMS = ("holdfast", "kubectl", "crictl", "systemctl", "rm")
STAND_INS = "".join(f'{name}() {{ printf "{name}"; printf "<%s>" "$@"; echo; }}\n' for name in PROGRAMS)
COMMANDS = (
    "crictl stopp $(crictl pods --quiet --namespace a-namespace-with-a-long-name --name '^pg-0$')",
    """kubectl patch job nightly -n is --type merge -p '{"metadata": {"annotations": {"why": "Not. Yet: rm x"}}}'""",
    'kubectl get secrets -A --no-headers | while read -r name _; do kubectl patch secret "$name"; done; rm -f x.conf',
    "holdfast cluster init prod-1 --update --ssh 192.0.2.10 w10.example w11.example w12.example w13.example",
    worker_advice("https://192.0.2.10:6443").partition("as root: ")[2],
)


def printed(part: RenderableType, width: int) -> str:
    written = io.StringIO()
    echo(Console(file=written, width=width), part)
    return written.getvalue()


def as_hint(message: str, _: int) -> str:
    with redirect_stderr(io.StringIO()) as written:
        show_error("input_invalid", "permanent", "it failed", message, as_json=False)
    return written.getvalue()


def as_finding(message: str, width: int) -> str:
    finding = Finding(level="warn", code="nodes_missing", text="w10 is missing", hint=message)
    return printed(table(("RESULT", "CODE", "WHAT"), [finding_row(finding)]), width)


PLACES: dict[str, Callable[[str, int], str]] = {
    "a plan": lambda message, width: printed(key_value_table([("restores", "prod-1"), ("danger", message)]), width),
    "a task": lambda message, width: printed(f"1. [w10, w11] {message}", width),
    "a finding": as_finding,
    "a hint": as_hint,
}


def command_lines(output: str) -> list[str]:
    return re.findall(rf"^ +(?:(?:{'|'.join(PROGRAMS)}) |k=).*", output, re.MULTILINE)


def pasted(*lines: str) -> str:
    script = STAND_INS + "\n".join(lines)
    return subprocess.run(
        ["/bin/sh", "-c", script], env={"PATH": "/nonexistent"}, capture_output=True, text=True, check=True
    ).stdout


@pytest.mark.parametrize("place", PLACES)
def test_the_pasted_lines_do_what_the_commands_do_at_any_width(place: str) -> None:
    message = ". ".join(f"If the node's pod isn't ready (or is gone), run this: {each}" for each in COMMANDS)
    for width in WIDTHS:
        output = PLACES[place](f"{message}. Then plan again.", width)
        assert pasted(*command_lines(output)) == pasted(*COMMANDS), output
        assert output.split()[-3:] == ["Then", "plan", "again."]


@pytest.mark.parametrize("place", ["a plan", "a finding", "a hint"])
def test_a_message_that_is_only_a_command_shares_no_line_with_its_label(place: str) -> None:
    for width in WIDTHS:
        assert pasted(*command_lines(PLACES[place](COMMANDS[3], width))) == pasted(COMMANDS[3])


@pytest.mark.parametrize(
    "message",
    [
        "n1: curl is not installed",
        "n1: etcdctl snapshot save exited with 1",
        "n1: etcdctl endpoint status: timed out",
        "release: k3s v1.30.1+k3s1",
        f"declined, because: {as_prose('rm -rf /var/lib/etcd')}",
        f"the role {as_prose('try: kubectl delete namespace shop')} returns",
    ],
)
def test_a_sentence_about_a_program_and_a_users_text_stay_in_their_line(message: str) -> None:
    assert printed(message, 200) == f"{message}\n"


def source_texts() -> Iterator[tuple[str, str]]:
    """Yield each string in the messages of the package, with X for what is formatted into it."""
    root = Path(holdfast.__file__).parent
    packages = ("fleet", "restore", "continuous", "objects", "backup", "catalogue", "runs", "distributions", "common")
    for path in (each for top in (*packages, "api/chat") for each in (root / top).rglob("*.py")):
        nodes = list(ast.walk(ast.parse(path.read_text())))
        docstrings = {each.value for each in nodes if isinstance(each, ast.Expr)}
        for node in (each for each in nodes if each not in docstrings):
            if isinstance(node, ast.JoinedStr):
                parts = (str(each.value) if isinstance(each, ast.Constant) else "X" for each in node.values)
                yield f"{path.name}:{node.lineno}", "".join(parts)
            elif isinstance(node, ast.Constant) and isinstance(node.value, str):
                yield f"{path.name}:{node.lineno}", node.value


def test_no_sentence_continues_after_its_command() -> None:
    continued = []
    for place, text in source_texts():
        for line in text.splitlines():
            ends = (part.end for part in split_commands(line) if part.is_command and line[: part.start].strip())
            continued += [f"{place}: {line}" for end in ends if re.match(r"[,;] |\.? +[a-z(]", line[end:])]
    assert continued == []
