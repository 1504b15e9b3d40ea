"""An unknown command that other tools have gets a suggestion."""

import pytest

from builders.command_line import holdfast


@pytest.mark.parametrize(
    ("typed", "meant"),
    [
        ("backup create prod-1", "holdfast backup run ID"),
        ("backup delete prod-1", "holdfast retention plan ID"),
        ("health", "holdfast status"),
        ("ls", "holdfast backup recent"),
        ("restore prod-1 latest", "holdfast restore plan ID BACKUP"),
        ("backup prod-1", "holdfast backup run ID"),
        ("backup stop prod-1", "how to stop backups"),
        ("snapshot list prod-1", "holdfast backup list prod-1"),
        ("snapshot inspect prod-1", "holdfast backup list prod-1"),
        ("snapshot list prod-1 latest", "holdfast object list ID BACKUP"),
        ("cluster add", "holdfast cluster apply -f FILE"),
        ("restore cancel", "holdfast restore abort RUN"),
        ("run logs x", "holdfast run show RUN"),
        ("backup shwo", "Did you mean 'show'?"),
    ],
)
def test_command_of_another_tool_suggests_the_equivalent(typed: str, meant: str) -> None:
    result = holdfast(*typed.split())
    assert result.code == 2
    assert meant in result.stderr


def test_other_unknown_command_suggests_the_help() -> None:
    assert "hint:\n    holdfast context --help" in holdfast("context", "xyzzy").stderr
