"""Data folders in this process, and their runner on its own."""

import tempfile
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from holdfast.adapters.executions.asl import Json
from holdfast.adapters.executions.processes import Processes
from holdfast.adapters.executions.runner import Runner
from holdfast.adapters.sqlite import Database
from holdfast.runtime.data_folder.folder import DataFolder


@contextmanager
def data_folder(root: Path | None = None) -> Iterator[DataFolder]:
    """Open `root`, or a temporary folder."""
    with tempfile.TemporaryDirectory() as scratch, closing(DataFolder(root or Path(scratch), lambda _: None)) as folder:
        yield folder


@dataclass
class Scripted:
    """A runner's program with one definition and one function. `ends` has the details of the reported ends."""

    machine: Json
    function: Callable[[Json], Any] = lambda event: event
    ends: list[Json] = field(default_factory=list)

    def definition(self, _machine: str) -> Json:
        return self.machine

    def invoke(self, _function: str, event: Json, _timeout_s: float) -> Any:
        return self.function(event)

    def report_end(self, _machine: str, detail: Json) -> None:
        self.ends.append(detail)


@contextmanager
def local_runner(folder: Path, program: Scripted) -> Iterator[Runner]:
    """Stand for one process. Leaving the block ends it, whatever it is running."""
    with closing(Database(folder / "holdfast.db")) as database, closing(Processes(folder / "processes")) as processes:
        runner = Runner(database, processes, program)
        try:
            yield runner
        finally:
            runner.closing.set()
            runner.wait()
