"""The states of continuous logs as files in a data folder, so that they outlive its SQLite file."""

import shlex
from collections.abc import Callable
from pathlib import Path

from pydantic import ValidationError

from holdfast.adapters.sqlite import Database
from holdfast.errors import PermanentError
from holdfast.models.continuous import CaptureState


class FileCaptures:
    """`write` replaces a file in `folder` atomically. The database only serializes the writers."""

    def __init__(self, database: Database, folder: Path, write: Callable[[Path, bytes], None]) -> None:
        self._database, self._folder, self._write = database, folder, write

    def get(self, cluster_id: str) -> CaptureState | None:
        path = self._folder / cluster_id
        try:
            return CaptureState.model_validate_json(path.read_bytes())
        except FileNotFoundError:
            return None
        except (OSError, ValidationError) as error:
            raise PermanentError(
                "capture_unreadable",
                f"the capture state of {cluster_id} is invalid, or was written by a newer Holdfast",
                hint=f"Upgrade Holdfast, or delete it: rm {shlex.quote(str(path))}",
            ) from error

    def all(self) -> dict[str, CaptureState]:
        return {path.name: state for path in self._folder.glob("[!.]*") if (state := self.get(path.name))}

    def advance(self, state: CaptureState) -> bool:
        with self._database.transaction():
            stored = self.get(state.cluster_id)
            follows = state.serial == (stored.serial if stored else 0) + 1
            if follows:
                self._write(self._folder / state.cluster_id, state.model_dump_json().encode())
        return follows

    def remove(self, cluster_id: str) -> None:
        (self._folder / cluster_id).unlink(missing_ok=True)
