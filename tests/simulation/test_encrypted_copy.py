"""Random lives of a data folder and its encrypted copy, checked against a model of what the user wants.

The folders are real, so this does not share the world of the other stories. After each step, a new folder recovers the
copy:

1. It gets only what Holdfast has written, never a damaged file.
2. It gets every backup that was copied and that retention has not removed, or it reports what is missing.
3. It has no sealed backup without its files, unless it reports that.
4. After a round that leaves `status` content, it is the same as the folder, unless the copy has unnoticed damage.
5. A folder that has been replaced changes nothing in the copy.
6. The newest backup arrives, whatever is wrong with old objects, and also if only retention has made room for it.

At the end, the faults stop, and the commands that `status` prints must make everything well.
"""

import os
import random
import shutil
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any
from unittest.mock import patch

import pytest

from builders.capabilities import small_disk
from builders.folder_copies import CLUSTER, CopiedFolder, bad_sectors, contents, filled, flip_byte
from builders.stored_history import Killed

_STEPS = 30
_ROUND_FILE = f"{CLUSTER}/round.json"


@contextmanager
def killed_after(changes: int, directory: Path) -> Iterator[None]:
    """Let only so many files in a directory be stored or removed."""

    def counting(call: Callable[..., None]) -> Callable[..., None]:
        def counted(*paths: Any, **options: Any) -> None:
            nonlocal changes
            if str(paths[-1]).startswith(str(directory)) and ".holdfast-staging" not in str(paths[-1]):
                changes -= 1
                if changes < 0:
                    raise Killed
            call(*paths, **options)

        return counted

    with patch("os.replace", counting(os.replace)), patch("os.unlink", counting(os.unlink)), suppress(Killed):
        yield


def _objects(root: Path) -> dict[str, bytes]:
    kept = (f"snapshots/{CLUSTER}/", "secrets/")
    return {name: content for name, (content, _) in contents(root).items() if name.startswith(kept)}


class Life:
    """`backups` has the files of each backup that the user wants, and `copied` the ids of those that were copied."""

    def __init__(self, home: Path, seed: int) -> None:
        self.random, self.folder = random.Random(seed), CopiedFolder(home)
        self.folder.create(0)
        self.replaced: list[CopiedFolder] = []
        self.backups: dict[str, dict[str, bytes]] = {}
        self.written: set[tuple[str, bytes]] = set()
        self.copied: set[str] = set()
        self.harmed_in_folder: set[str] = set()
        self.harmed_in_copy: set[str] = set()
        self.ever_flipped: set[str] = set()  # the copy reports these as damaged
        self.unreadable: set[Path] = set()

    def _choose(self, backups: set[str]) -> str | None:
        return self.random.choice(sorted(backups)) if backups else None

    @property
    def _sound(self) -> set[str]:
        """A backup that is harmed on both sides is beyond help."""
        return self.copied - self.harmed_in_folder - self.harmed_in_copy

    def back_up(self) -> None:
        self._want(self.folder.add_backup())

    def _want(self, backup: str) -> None:
        self.backups[backup] = {name: body for name, body in _objects(self.folder.root).items() if backup in name}
        self.written |= self.backups[backup].items()

    def rewrite_file(self) -> None:
        body = self.random.randbytes(8)
        with self.folder.opened() as folder:
            folder.services.writer.put(_ROUND_FILE, body)
        self.written.add((f"snapshots/{_ROUND_FILE}", body))

    def apply_retention(self) -> None:
        if backup := self._choose(self.backups.keys() - self.harmed_in_folder - self.harmed_in_copy):
            self._remove(backup)

    def _remove(self, backup: str) -> None:
        self.folder.remove_backup(backup)
        del self.backups[backup]
        self.copied.discard(backup)

    def update(self, option: str = "--now") -> None:
        result = self.folder.run(f"copy {option} -o json")
        assert result.stdout, f"rule 6: {result.stderr}"
        self.copied = set(self.backups)
        if option == "--verify":
            self.harmed_in_copy.clear()
            assert bool(result.code) == bool(self.harmed_in_folder), result.stdout
        if result.code == 0 and not self.harmed_in_copy and not self.harmed_in_folder:
            assert self.check() == _objects(self.folder.root), "rule 4"

    def verify(self) -> None:
        self.update("--verify")

    def kill_round(self) -> None:
        with killed_after(self.random.randrange(14), self.folder.disk):
            self.folder.run("copy --now")

    def harm_copy(self) -> None:
        if backup := self._choose(self._sound):
            self.random.choice((flip_byte, Path.unlink))(self.folder.stored(backup))
            self.harmed_in_copy.add(backup)

    def spoil_sector(self) -> None:
        """The next backup comes with a check of the whole copy."""
        if backup := self._choose(self._sound):
            self.unreadable.add(self.folder.stored(backup))
            self.harmed_in_copy.add(backup)
            self.check()
            self.back_up()
            self.verify()

    def fill_destination(self) -> None:
        """The user then keeps only the next backup of these four."""
        self.repair()
        for _ in range(3):
            self.back_up()
        self.update()
        with filled(self.folder.disk):
            for backup in sorted(self.backups)[-3:]:
                self._remove(backup)
            self.back_up()
            self.update()

    def rehearse_and_take_back(self) -> None:
        """The other folder may have been a real successor, so its backup is kept."""
        self.repair()
        self.verify()
        rehearsal = self.folder.recovered(f"rehearsal-{self.random.random()}")
        theirs = rehearsal.add_backup()
        rehearsal.start_user_run()
        rehearsal.succeed("copy --now")
        self.back_up()
        assert self.folder.run("copy --now -o json").error["code"] == "folder_copy_taken"
        before = contents(self.folder.root)
        assert self.folder.recover().code == 0
        assert before.items() <= contents(self.folder.root).items()
        self._want(theirs)
        assert {item for item in _objects(rehearsal.root).items() if theirs in item[0]} <= self.backups[theirs].items()
        self.folder.start_user_run()
        self.update()
        assert self.folder.problems() == {}

    def flip_in_folder(self) -> None:
        if backup := self._choose(self._sound):
            flip_byte(self.folder.snapshot(backup), keeps_time=self.random.random() < 0.5)
            self.harmed_in_folder.add(backup)
            self.ever_flipped.add(backup)

    def lose_from_folder(self) -> None:
        """Retention then takes the rest for leftovers."""
        if backup := self._choose(self._sound):
            shutil.rmtree(self.folder.snapshot(backup).parent)
            self.folder.remove_backup(backup)
            self.harmed_in_folder.add(backup)

    def repair(self) -> None:
        """A recovery also brings back what retention has removed meanwhile, which retention then removes again."""
        self.verify()
        assert self.folder.recover().code == 0
        self.harmed_in_folder.clear()
        self._remove_unwanted()

    def _remove_unwanted(self) -> None:
        for path in self.folder.root.glob(f"secrets/{CLUSTER}/*"):
            if path.name not in self.backups:
                self.folder.remove_backup(path.name)

    def lose_state(self) -> None:
        shutil.rmtree(self.folder.root / "state")
        self.folder.start_user_run()

    def replace_machine(self) -> None:
        self.verify()
        self.replaced.append(self.folder)
        self.folder = self.folder.recovered(f"machine-{len(self.replaced)}")
        self.harmed_in_folder.clear()
        self.folder.start_user_run()
        self._remove_unwanted()
        self.update()

    def return_old_machine(self) -> None:
        for old in self.replaced[-1:]:
            before = contents(old.disk)
            old.remove_backup(self._choose(self.copied) or old.add_backup())
            old.start_user_run()
            assert old.run("copy --now -o json").error["code"] == "folder_copy_taken"
            assert contents(old.disk) == before, "rule 5"

    def check(self) -> dict[str, bytes]:
        """Recover the copy, and return what it has."""
        probe = self.folder.other("probe")
        result = probe.recover()
        assert result.stdout, result.stderr
        found, reported = _objects(probe.root), str(result.value["findings"])
        shutil.rmtree(probe.root)
        for name, _ in found.items() - self.written:
            is_damage_record = name.endswith("/damaged.json") or ("/catalog/" in name and ".d." in name)
            assert is_damage_record, f"rule 1: {name}"
            assert any(backup in name for backup in self.ever_flipped), f"rule 1: {name}"
        sealed = {name.split("/")[2] for name in found if name.endswith("manifest.json")}
        for backup in self.copied | (sealed & self.backups.keys()):
            is_whole = self.backups[backup].items() <= found.items()
            assert is_whole or (backup in self.harmed_in_copy and backup in reported), f"rules 2 and 3: {backup}"
        assert result.code == 0 or self.harmed_in_copy, reported
        return found


_EVENTS = {
    Life.back_up: 6,
    Life.rewrite_file: 2,
    Life.apply_retention: 3,
    Life.update: 5,
    Life.verify: 1,
    Life.kill_round: 4,
    Life.harm_copy: 1,
    Life.spoil_sector: 1,
    Life.fill_destination: 1,
    Life.rehearse_and_take_back: 1,
    Life.flip_in_folder: 1,
    Life.lose_from_folder: 1,
    Life.repair: 1,
    Life.lose_state: 1,
    Life.replace_machine: 1,
    Life.return_old_machine: 1,
}


def _play(home: Path, seed: int, events: list[Callable[[Life], None]]) -> None:
    with small_disk(home / "disk", "8m"):
        life = Life(home, seed)
        with bad_sectors(life.unreadable):
            for event in events:
                print(event.__name__)  # noqa: T201 - the story of a failure
                event(life)
                life.check()
            life.repair()
            life.verify()
            assert life.folder.problems() == {}
            assert life.check() == _objects(life.folder.root)


def test_a_life_with_every_event_breaks_no_rule(tmp_path: Path) -> None:
    _play(tmp_path, 0, [Life.back_up, Life.back_up, Life.back_up, *_EVENTS])


@pytest.mark.parametrize("seed", [1, *(pytest.param(seed, marks=pytest.mark.exhaustive) for seed in range(2, 21))])
def test_the_copy_keeps_what_the_user_wants(tmp_path: Path, seed: int) -> None:
    _play(tmp_path, seed, random.Random(seed).choices(list(_EVENTS), list(_EVENTS.values()), k=_STEPS))
