"""The data folder of `holdfast demo --in-process`, opened as any other command opens one."""

import time
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager
from dataclasses import dataclass
from functools import partial
from pathlib import Path

from holdfast.adapters.credentials.writer import SecretWriter
from holdfast.runs.services import Services
from holdfast.runtime.data_folder.folder import DataFolder
from holdfast.runtime.data_folder.scheduler import Scheduler
from holdfast.runtime.workstation.folder_checks import STATE


@dataclass(frozen=True)
class Installation:
    """An open data folder. `run_schedules` runs whatever is due, and waits for it."""

    services: Services
    secret_writer: SecretWriter
    run_schedules: Callable[[], None]


@contextmanager
def open_installation(root: Path, log_file: Path) -> Iterator[Installation]:
    """Open the folder. Its messages and stack traces go to `log_file`, which outlives it."""
    with log_file.open("w", encoding="utf-8", buffering=1) as output:

        def log(line: str) -> None:
            if not output.closed:  # after Ctrl-C, a run may end later than the demo
                print(line, file=output)

        with closing(DataFolder(root, log)) as folder:
            try:
                run_schedules = partial(Scheduler(folder, log).run_once, time.sleep)
                yield Installation(folder.services, folder.services.secret_writer, run_schedules)
                folder.runner.wait()
            finally:
                if (errors := root / STATE / "errors.log").exists():
                    log(errors.read_text(encoding="utf-8"))
