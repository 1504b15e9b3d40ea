"""Random lives of several data folders that share one encrypted copy: rehearsals, declined plans, and taking it back.

The folders, their commands and the node are real. Each folder knows that node under a name of its own, which stands for
its machines. The model says what the user wants:

1. Only a backup that the user has asked for changes the copy's owner. No other step of another folder changes the copy.
2. The copy gives the owner's machines and its newest backup back.
3. No folder backs up another's machines.
4. A folder that was replaced plans no restore until the user takes the copy back.
5. No change of owner costs the copy a backup. So a folder takes it back only once it has fetched all of them.
6. A backup that a folder has fetched from its successor is never `latest` there.
"""

import random
import shutil
import time
from collections.abc import Iterator
from dataclasses import dataclass, field
from itertools import repeat
from pathlib import Path

import pytest
import yaml

from builders.command_line import CliResult, holdfast
from builders.folder_copies import contents
from builders.kubeadm_node import kubeadm_cluster
from builders.stranger import Stranger

_RECOVER = "recover --from ./disk --recovery-key key.txt"
_TOUR = (
    "rehearse:1 decline:1 back_up:0 rehearse:2 back_up:2 back_up:0 decline:0 take_back:0 decline:0 back_up:2 "
    "back_up:0 take_back:0 back_up:0 decline:2 back_up:1 take_back:2 back_up:2"
)


def _run(folder: str, line: str, answer: str = "") -> CliResult:
    waits, on_prompt = repeat(lambda: time.sleep(0.1)), (lambda _: answer) if answer else None
    return holdfast(*line.split(), "--data", folder, while_waiting=waits, on_prompt=on_prompt)


def _must(folder: str, line: str) -> CliResult:
    result = _run(folder, line)
    assert result.code == 0, f"{line}\n{result.stdout}{result.stderr}"
    return result


def _machine_of(folder: str) -> str:
    return str(_must(folder, "cluster show prod-1 -o json").value["cluster"]["transport"]["nodes"][0]["name"])


def _backups(folder: str) -> set[str]:
    return {backup["backup_id"] for backup in _must(folder, "backup list prod-1 -o json").value["backups"]}


def _latest(folder: str) -> str:
    return str(_must(folder, "backup show prod-1 latest -o json").value["manifest"]["backup_id"])


@dataclass
class Life:
    """`rehearsals` are up to date with the copy, and have never owned it. `copied` are the backups in the copy."""

    owner: str = "0"
    newest: str = ""
    folders: list[str] = field(default_factory=list)
    rehearsals: set[str] = field(default_factory=set)
    replaced: set[str] = field(default_factory=set)
    taking_back: set[str] = field(default_factory=set)
    copied: set[str] = field(default_factory=set)

    def play(self, event: str, folder: str) -> None:
        print(event, folder)  # noqa: T201 - the story of a failure
        before = contents(Path("disk"))
        getattr(self, event)(folder)
        assert folder == self.owner or contents(Path("disk")) == before, "rule 1"
        _must("probe", _RECOVER)
        assert _machine_of("probe") == f"of-{self.owner}", "rule 2"
        _must("probe", f"backup verify prod-1 {self.newest}")
        assert _backups("probe") >= self.copied, "rule 5"
        self.copied = _backups("probe")
        shutil.rmtree("probe")
        assert [_machine_of(name) for name in self.folders] == [f"of-{name}" for name in self.folders], "rule 3"

    def apply(self, folder: str) -> None:
        spec = yaml.safe_load(Path("prod-1.yaml").read_text()) | {"continuous": False, "drill": False}
        spec["retention"] = {"keep_last": 100}
        spec["transport"]["nodes"][0]["name"] = f"of-{folder}"
        Path("prod-1.yaml").write_text(yaml.safe_dump(spec))
        _must(folder, "cluster apply --replace -f prod-1.yaml")
        self.folders.append(folder)

    def rehearse(self, folder: str) -> None:
        _must(folder, _RECOVER)
        self.apply(folder)
        self.rehearsals.add(folder)

    def back_up(self, folder: str) -> None:
        backup = _must(folder, "backup run prod-1 --wait -o json").value["run"]["backup_id"]
        if folder in self.rehearsals or (folder in self.taking_back and _backups(folder) >= self.copied):
            self.replaced = (self.replaced | {self.owner}) - {folder}
            self.taking_back.discard(folder)
            self.owner = folder
        if folder == self.owner:
            self.newest = backup
            self.rehearsals.clear()

    def decline(self, folder: str) -> None:
        result = _run(folder, "restore run prod-1 latest --allow cluster_healthy --wait", "no")
        is_blocked = folder in self.replaced - self.taking_back
        assert ("this folder was replaced" if is_blocked else "was cancelled") in result.stderr, "rule 4"
        if folder == self.owner:
            self.rehearsals.clear()  # they lack its emergency backup

    def take_back(self, folder: str) -> None:
        latest = _latest(folder)
        _must(folder, _RECOVER)
        assert _backups(folder) >= self.copied, "rule 5"
        assert _latest(folder) == latest, "rule 6"
        self.taking_back.add(folder)


@pytest.fixture
def life(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Life]:
    monkeypatch.chdir(tmp_path)
    with kubeadm_cluster(tmp_path / "nodes", members=1, api=True) as cluster:
        Stranger(tmp_path, cluster.nodes)
        life = Life()
        _must("0", "cluster init prod-1 -F config --ssh n1")
        life.apply("0")
        life.back_up("0")
        _must("0", "copy ./disk --recovery-key key.txt")
        life.copied = _backups("0")
        yield life


def test_the_tour_breaks_no_rule(life: Life) -> None:
    for step in _TOUR.split():
        life.play(*step.split(":"))
    assert (life.owner, life.replaced) == ("2", {"0"})


@pytest.mark.exhaustive
@pytest.mark.parametrize("seed", range(3))
def test_a_random_life_breaks_no_rule(life: Life, seed: int) -> None:
    chance = random.Random(seed)
    for _ in range(20):
        steps = [("rehearse", str(len(life.folders)))]
        steps += [(event, folder) for event in ("back_up", "decline") for folder in (*life.folders, *life.rehearsals)]
        steps += [("take_back", folder) for folder in sorted(life.replaced) * 2]
        life.play(*chance.choice(steps))
    assert len(life.folders) > 1
