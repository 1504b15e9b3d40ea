"""Random lives of several data folders that share one store: recoveries, edits, and machines that return.

The folders, their commands and etcd are real. The model knows what the user wants: one writer, and a store that is
enough to lose nothing.
"""

import random
import shutil
from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path

import pytest

from builders.s3_servers import garage_site, why_no_server
from builders.sites import Site
from builders.store_users import CLUSTER, StoreScene, store_scene
from holdfast.backup.start_backup import start_scheduled
from holdfast.continuous.rollup import roll_up
from holdfast.errors import RefusedError
from holdfast.models.run import ScheduleEvent
from holdfast.runs.services import Services

pytestmark = pytest.mark.skipif(bool(why_no_server("garage")), reason=why_no_server("garage"))
_STEPS = 30
# What chance rarely reaches: an edit after the first backup, two recoveries in a row, and every folder returning.
_TOUR = (
    "edit:0 back_up:0 capture:0 recover:1 fire:1 back_up:1 capture:1 edit:1 back_up:1 recover:2 back_up:2 "
    "back_up:0 fire:1 capture:1 roll_up:0 prune:0 recover:0 back_up:0 back_up:2 capture:0 recover:3 "
    "edit:3 fire:3 fire:0"
)


def _fire(services: Services) -> None:
    start_scheduled(services, ScheduleEvent(cluster=CLUSTER, scheduled_time=services.clock()))


@dataclass
class Life:
    """The model. `kept` is each folder's `keep_last`, and `stored_kept` that of the owner's last backup."""

    scene: StoreScene
    owner: str = "0"
    recovered: set[str] = field(default_factory=set)
    applied: set[str] = field(default_factory=set)  # since the recovery
    kept: dict[str, int] = field(default_factory=lambda: {"0": 100})
    stored_kept: int = 100
    captured: int = 0
    story: list[str] = field(default_factory=list)

    def play(self, event: str, folder: str) -> None:
        self.story.append(f"{event}:{folder}")
        if event == "fire" and folder in self.recovered & self.applied:
            self.recovered.remove(folder)
            self.owner = folder
        may_write = folder == self.owner or (event == "back_up" and folder in self.recovered)
        before = self.scene.objects()
        events: dict[str, Callable[[str], object]] = {
            "back_up": self._back_up,
            "fire": self._fire,
            "capture": self._capture,
            "roll_up": lambda name: self.scene.as_scheduler(name, lambda services: roll_up(services, CLUSTER)),
            "prune": lambda name: self.scene.run(name, f"retention apply {CLUSTER} --yes"),
            "edit": self._edit,
            "recover": self._recover,
        }
        if may_write:
            events[event](folder)
        else:
            with suppress(RefusedError):
                events[event](folder)
            assert self.scene.objects() == before, f"a folder that is not the owner has changed the store: {self.story}"
        is_told = "store_owned" in self.scene.findings(folder)
        assert is_told == (folder != self.owner), f"status is wrong about the owner: {self.story}"

    def _back_up(self, folder: str) -> None:
        result = self.scene.run(folder, f"backup run {CLUSTER} --wait")
        if folder in self.recovered:
            self.recovered.remove(folder)
            self.owner = folder
        assert result.code == (0 if folder == self.owner else 3), f"{self.story}\n{result.stdout}{result.stderr}"
        self._note_backup(folder)

    def _fire(self, folder: str) -> None:
        self.scene.as_scheduler(folder, _fire)
        self._note_backup(folder)

    def _note_backup(self, folder: str) -> None:
        if folder == self.owner:
            self.stored_kept = self.kept[folder]

    def _capture(self, folder: str) -> None:
        self.scene.write(f"step-{len(self.story)}")
        self.captured = self.scene.capture(folder)

    def _edit(self, folder: str) -> None:
        self.kept[folder] = 100 + len(self.story)
        self._apply(folder)
        self.applied.add(folder)

    def _apply(self, folder: str) -> None:
        self.scene.edit(folder, retention={"keep_last": self.kept[folder]})

    def _recover(self, folder: str) -> None:
        scene, is_new = self.scene, folder not in self.kept
        scene.recover(folder)
        self.recovered |= {folder} - {self.owner}
        self.applied.discard(folder)
        if not is_new:
            return
        self.kept[folder] = self.stored_kept
        registered = scene.must(folder, f"cluster show {CLUSTER} -o json").value["cluster"]
        assert registered["retention"]["keep_last"] == self.stored_kept, f"an old cluster file: {self.story}"
        timeline = scene.run(folder, f"timeline {CLUSTER} -o json").value
        losses = [gap for gap in timeline["gaps"] if gap["reason"] in ("unsigned", "missing", "damaged")]
        reached = max(found["last_revision"] for found in timeline["ranges"])
        assert (losses, reached) == ([], self.captured), f"the log lacks captured writes: {self.story}"
        for backup in scene.must(folder, f"backup list {CLUSTER} -o json").value["backups"]:
            scene.must(folder, f"backup show {CLUSTER} {backup['backup_id']}")  # which checks its signature
        shutil.copytree("0/credentials", f"{folder}/credentials", dirs_exist_ok=True)


@pytest.fixture(scope="module")
def garage(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Site]:
    with garage_site(tmp_path_factory.mktemp("garage") / "store") as site:
        yield site


@pytest.fixture
def life(garage: Site, tmp_path: Path) -> Iterator[Life]:
    with store_scene(garage, tmp_path) as scene:
        scene.register("0", "--transport etcd", retention={"keep_last": 100})
        scene.capture("0")
        scene.back_up("0")
        yield Life(scene, captured=scene.capture("0"))


def test_the_tour_breaks_no_rule(life: Life) -> None:
    for step in _TOUR.split():
        life.play(*step.split(":"))
    assert (life.owner, life.recovered) == ("3", set())


@pytest.mark.exhaustive
@pytest.mark.parametrize("seed", range(4))
def test_a_random_life_breaks_no_rule(life: Life, seed: int) -> None:
    chance = random.Random(seed)
    weights = Counter(back_up=4, capture=4, fire=2, recover=3, edit=2, roll_up=1, prune=1)
    for event in chance.choices(list(weights.elements()), k=_STEPS):
        folders = [*life.kept, str(len(life.kept))] if event == "recover" else [*life.kept, life.owner]
        life.play(event, chance.choice(folders))
    life.play("recover", "last")
    assert len(life.kept) > 1
