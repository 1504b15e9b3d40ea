"""Shell completion offers existing ids, never shell syntax, and stays silent when AWS is unreachable."""

import os
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path

import pytest

from builders.command_line import holdfast
from builders.fleet_history import fleet
from builders.runs import run_record
from builders.services import MemoryServices, services_with
from builders.started_backups import run_started_backup
from holdfast.cli.context import Session
from holdfast.cli.main import main
from holdfast.cli.options import COMPLETION_VARIABLE, GlobalOptions
from holdfast.cli.usage import completion_cache
from holdfast_emulator.machines.waiting import wait_for

TYPER = {"bash": "COMP_WORDS", "zsh": "_TYPER_COMPLETE_ARGS", "fish": "_TYPER_COMPLETE_ARGS"}


@pytest.fixture(scope="module")
def services() -> MemoryServices:
    return fleet(2)


@pytest.fixture
def tab(monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str], tmp_path: Path) -> "Tab":
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path))
    return Tab(monkeypatch, capsys)


class Tab:
    """Simulates pressing Tab, by calling Typer as the shell's completion script does."""

    def __init__(self, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]) -> None:
        self._monkeypatch, self._capsys = monkeypatch, capsys
        self.options = GlobalOptions()
        self.detach: Callable[[Callable[[], None]], None] = lambda work: work()

    def __call__(self, typed: str, services: MemoryServices, shell: str = "bash") -> str:
        self._monkeypatch.setenv(COMPLETION_VARIABLE, f"complete_{shell}")
        self._monkeypatch.setenv(TYPER[shell], f"holdfast {typed}")
        self._monkeypatch.setenv("COMP_CWORD", str(len(f"x {typed}x".split()) - 1))
        self._monkeypatch.setenv("_TYPER_COMPLETE_FISH_ACTION", "get-args")

        def connect(options: GlobalOptions) -> MemoryServices:
            self.options = options
            return services

        with pytest.raises(SystemExit) as result:
            main([], Session(connect=connect, detach=self.detach))
        assert result.value.code == 0
        output = self._capsys.readouterr()
        assert output.err == ""
        return output.out


def test_clusters_backups_and_runs_are_completed(tab: Tab, services: MemoryServices) -> None:
    assert tab("status ", services).split() == ["damaged-1", "late-1", "new-1", "prod-1", "prod-2"]
    assert tab("backup run prod-1 pr", services).split() == ["prod-1", "prod-2"]
    backups = tab("restore plan prod-2 ", services).split()
    assert (backups[0], len(backups)) == ("latest", 31)
    runs = tab("run show late-1-20261121", services).split()
    assert runs == ["late-1-20261121T030000Z-r-1a2b3c"]


def test_the_names_of_backups_are_completed(tab: Tab) -> None:
    services = services_with()
    holdfast("backup", "run", "prod-1", "--name", "before-upgrade", services=services)
    run_started_backup(services)
    assert tab("restore plan prod-1 be", services).split() == ["before-upgrade"]


@pytest.mark.parametrize("shell", TYPER)
def test_each_shell_gets_its_own_format(tab: Tab, services: MemoryServices, shell: str) -> None:
    assert "prod-2" in tab("backup list prod", services, shell)
    assert "late-1" not in tab("backup list prod", services, shell)


def test_global_options_select_the_installation(tab: Tab, services: MemoryServices) -> None:
    tab("status --region eu-west-3 --stack other ", services)
    assert (tab.options.region, tab.options.stack) == ("eu-west-3", "other")


def test_ids_with_shell_syntax_are_not_offered(tab: Tab) -> None:
    made = fleet(0)
    made.runs.open(run_record("$(reboot)", cluster_id="new-1"))
    made.runs.open(run_record("console-1", cluster_id="new-1"))
    assert tab("run show --cluster new-1 ", made).split() == ["latest", "console-1"]


def test_an_unknown_cluster_offers_nothing(tab: Tab, services: MemoryServices) -> None:
    assert tab("backup show gone-1 2026", services).strip() == ""


def test_slow_response_offers_nothing_now_and_is_cached_for_the_next_tab(
    tab: Tab, services: MemoryServices, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(completion_cache, "WAIT_S", 0.05)
    late: list[Callable[[], None]] = []
    tab.detach = late.append
    assert tab("status ", services).strip() == ""
    late[0]()
    assert "prod-1" in tab("status ", services).split()
    assert len(late) == 1


def test_background_refresh_outlives_the_command(tmp_path: Path) -> None:
    done = tmp_path / "done"
    completion_cache.run_detached(done.touch)
    wait_for(done.exists, "the detached process", 10)


def test_bash_completes_with_the_script_that_typer_prints(tmp_path: Path) -> None:
    """Uses a real shell and a subprocess, for completions that need no AWS."""
    (tmp_path / "holdfast").mkdir()
    (tmp_path / "holdfast" / "contexts").write_text("[lab]\n[prod]\n")
    program = Path(sys.executable).with_name("holdfast")
    script = f"""
    source <({program} --show-completion)
    COMP_WORDS=({program} context use p) COMP_CWORD=3
    _holdfast_completion {program}
    echo "${{COMPREPLY[@]}}"
    """
    environment = os.environ | {"XDG_CONFIG_HOME": str(tmp_path), "_TYPER_COMPLETE_TEST_DISABLE_SHELL_DETECTION": ""}
    done = subprocess.run(["bash", "-c", script], env=environment, capture_output=True, text=True, check=True)
    assert (done.stdout, done.stderr) == ("prod\n", "")
