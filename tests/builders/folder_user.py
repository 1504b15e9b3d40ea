"""Someone who runs `holdfast` on a data folder, each command in its own process."""

import json
import sqlite3
import subprocess
import time
from collections.abc import Callable, Sequence
from contextlib import closing
from pathlib import Path
from typing import Any

import yaml

from builders.shifted_clock import ShiftedClock
from builders.stranger import PROGRAMS, Stranger
from holdfast_emulator.machines.machine import Machine


class FolderUser(Stranger):
    """`source` has the package of another release, which then runs instead of this one."""

    def __init__(
        self,
        folder: Path,
        nodes: Sequence[Machine],
        data: Path | None = None,
        source: Path | None = None,
        programs: Path = PROGRAMS,
    ) -> None:
        super().__init__(folder, nodes, programs)
        self.data = data or folder / "data"
        self._environment |= {"HOLDFAST_DATA": str(self.data), "COLUMNS": "200"}
        if source:
            self._environment["PYTHONPATH"] = str(source)

    def register(self) -> None:
        self.shell(f"holdfast cluster init prod-1 -F config --ssh {' '.join(self.nodes)}")
        self.shell("holdfast cluster apply -f prod-1.yaml")

    def edit_cluster(self, **fields: object) -> str:
        """Replace top-level fields of the cluster file, and apply it."""
        file = self.folder / "prod-1.yaml"
        file.write_text(yaml.safe_dump(yaml.safe_load(file.read_text()) | fields))
        return self.shell("holdfast cluster apply -f prod-1.yaml")

    def follow_clock(self, clock: ShiftedClock) -> None:
        self._environment["PYTHONPATH"] = str(clock.folder)

    def json(self, arguments: str) -> Any:
        return json.loads(self.shell(f"holdfast {arguments} -o json"))

    def verified_backups(self) -> list[str]:
        backups = self.json("backup list prod-1")["backups"]
        return [each["backup_id"] for each in backups if each["state"] == "verified"]

    def start(self, arguments: str) -> subprocess.Popen[str]:
        """Start a command. Its output goes to the file `output`."""
        with (self.folder / "output").open("w") as output:
            command = ["holdfast", *arguments.split()]
            return subprocess.Popen(
                command,
                cwd=self.folder,
                env=self._environment,
                stdin=subprocess.DEVNULL,
                stdout=output,
                stderr=output,
                text=True,
            )

    def interrupt(self, arguments: str, when: Callable[[], object], signal: int) -> int:
        """Send a command the signal as soon as `when` is true, and return its exit code."""
        with self.start(arguments) as process:
            try:
                while process.poll() is None and not when():
                    time.sleep(0.002)
            finally:
                process.send_signal(signal)
        return process.returncode

    def entered_states(self) -> list[str]:
        """Return the states that the running executions have entered."""
        with closing(sqlite3.connect(self.data / "state/holdfast.db")) as database:
            database.execute("PRAGMA journal_mode = PERSIST")
            rows = database.execute("SELECT entered FROM executions WHERE status = 'RUNNING'").fetchall()
        return [state for (entered,) in rows for state, _ in json.loads(entered)]
