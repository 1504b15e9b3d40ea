"""A data folder with backups and an encrypted copy, and ways to look at both from outside."""

import errno
import os
from collections.abc import Container, Iterator
from contextlib import contextmanager, suppress
from datetime import UTC, datetime, timedelta
from itertools import count
from pathlib import Path
from typing import Any
from unittest.mock import patch

from builders.command_line import CliResult, holdfast
from builders.data_folders import data_folder
from builders.history import entry
from builders.specs import cluster_spec
from builders.stored_history import write_backups
from holdfast.catalogue.assessment import find_latest
from holdfast.catalogue.removal import remove_backup
from holdfast.common.naming import SNAPSHOT, backup_key
from holdfast.fleet.registry.clusters import apply_cluster
from holdfast.runs.data_folder import take_over
from holdfast.runtime.data_folder.folder import DataFolder

CLUSTER = "prod-1"
# Nothing listens there, and the secret does not exist.
_TRANSPORT = {"kind": "etcd", "endpoints": ["https://127.0.0.1:1"], "credentials": "holdfast/prod-1/etcd"}


def contents(root: Path) -> dict[str, tuple[bytes, int]]:
    """Return the content and time of all that a recovery needs."""
    left_out = (
        "state",
        "changed-files",
        "changed-files.history",
        "copy.json",
        ".holdfast-staging",
        ".holdfast-uploads",
    )
    paths = (path for path in root.rglob("*") if path.is_file() and path.relative_to(root).parts[0] not in left_out)
    return {str(path.relative_to(root)): (path.read_bytes(), path.stat().st_mtime_ns) for path in paths}


def flip_byte(path: Path, *, keeps_time: bool = True) -> None:
    before, content = path.stat(), bytearray(path.read_bytes())
    content[len(content) // 2] ^= 1
    path.write_bytes(content)
    if keeps_time:
        os.utime(path, ns=(before.st_atime_ns, before.st_mtime_ns))


@contextmanager
def bad_sectors(paths: Container[Path]) -> Iterator[None]:
    """Make these files unreadable, also those that are added meanwhile. They keep their sizes."""
    real = Path.open

    def failing(path: Path, *arguments: Any, **options: Any) -> Any:
        if path in paths:
            raise OSError(errno.EIO, os.strerror(errno.EIO))
        return real(path, *arguments, **options)

    with patch.object(Path, "open", failing):
        yield


@contextmanager
def filled(disk: Path) -> Iterator[None]:
    """Take up all the free space of a small disk."""
    with (disk / "filler").open("wb", buffering=0) as filler, suppress(OSError):
        while filler.write(bytes(4096)):
            continue
    try:
        yield
    finally:
        (disk / "filler").unlink()


class CopiedFolder:
    """`place` has the words that name the copy to `holdfast copy`. By default, it is the directory `disk`."""

    def __init__(self, home: Path, name: str = "data", place: str = "") -> None:
        self.home, self.root, self.disk, self.key = home, home / name, home / "disk", home / "key.txt"
        self.place = place or str(self.disk)
        start = datetime.now(UTC) - timedelta(days=30)
        self._times = (start + number * timedelta(hours=6) for number in count())

    def run(self, line: str) -> CliResult:
        return holdfast(*line.split(), "--data", str(self.root))

    def succeed(self, line: str) -> CliResult:
        result = self.run(line)
        assert result.code == 0, f"{line}\n{result.stdout}{result.stderr}"
        return result

    @contextmanager
    def opened(self) -> Iterator[DataFolder]:
        with data_folder(self.root) as folder:
            yield folder

    def register(self) -> None:
        with self.opened() as folder:
            apply_cluster(
                folder.services, cluster_spec(CLUSTER, schedule=None, transport=_TRANSPORT), check_credentials=False
            )

    def create(self, backups: int = 2) -> list[str]:
        """Register a cluster, store backups, and make the first copy."""
        self.register()
        ids = [self.add_backup() for _ in range(backups)]
        self.succeed(f"copy {self.place} --recovery-key {self.key}")
        return ids

    def add_backup(self, size: int = 300, live_keys: int = 1000, at: datetime | None = None) -> str:
        backup = entry(at or next(self._times), size=size, live_keys=live_keys, cluster=CLUSTER)
        with self.opened() as folder:
            write_backups(folder.services.writer, folder.services.secrets_writer, [backup])
            folder.services.writer.put(backup_key(CLUSTER, backup.backup_id, SNAPSHOT), os.urandom(size))
        return backup.backup_id

    def start_user_run(self) -> None:
        """Do what the start of a manual backup or restore does to the folder's ownership."""
        with self.opened() as folder:
            take_over(folder.services, CLUSTER)

    def remove_backup(self, backup: str) -> None:
        with self.opened() as folder:
            remove_backup(folder.services, CLUSTER, backup)

    def latest(self) -> str:
        with self.opened() as folder:
            chosen = find_latest(folder.services.reader, CLUSTER, datetime.now(UTC)).chosen
        return chosen.backup_id if chosen else ""

    def snapshot(self, backup: str) -> Path:
        return self.root / "snapshots" / backup_key(CLUSTER, backup, SNAPSHOT)

    def stored(self, backup: str, name: str = SNAPSHOT) -> Path:
        (path,) = (self.disk / "files/snapshots" / CLUSTER / backup).glob(f"{name}.*.age")
        return path

    def problems(self) -> dict[str, str]:
        """Return the level of each finding that `status` has about the copy or damage."""
        result = self.run("status -o json")
        found = {finding["code"]: finding["level"] for finding in result.value["copy"]["findings"]}
        assert result.code == 1 or "refuse" not in found.values()
        return found

    def other(self, name: str) -> "CopiedFolder":
        other = CopiedFolder(self.home, name, self.place)
        other.key, other._times = self.key, self._times
        return other

    def recover(self, options: str = "") -> CliResult:
        source = self.place.replace("--to-", "--from-")
        return self.run(f"recover --from {source} --recovery-key {self.key} -o json {options}")

    def recovered(self, name: str = "new") -> "CopiedFolder":
        other = self.other(name)
        result = other.recover()
        assert result.code == 0, result.stdout + result.stderr
        return other
