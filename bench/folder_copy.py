"""Time the encrypted copy of a data folder beside `restic backup`, to the same Garage.

    python -m bench.folder_copy --mb 1000 --large-mb 4000

The folder has 20 backups whose snapshots are random, as compressed ones are, and 300 small files of a continuous log.
Each round uses new buckets, and alternates the two programs: the first copy, one more backup, and the way back into an
empty folder. Both are timed from the typed command to its exit; `restic init` is not counted. The peak memory is that
of copying and recovering one more file of `--large-mb`.
"""

import argparse
import filecmp
import json
import os
import re
import shutil
import subprocess
import sys
import tempfile
import time
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path
from statistics import median

from rich.console import Console

from bench.command import describe_machine
from bench.fill import MB
from bench.problem import BenchError
from builders.embedded import PROJECT
from builders.folder_copies import CLUSTER, CopiedFolder
from builders.s3_server import new_bucket
from builders.s3_servers import garage_site, why_no_server
from builders.sites import Site

RESTIC = PROJECT / ".tools" / "restic" / "restic"
_HOLDFAST = Path(sys.executable).with_name("holdfast")
_BACKUPS, _LOG_FILES = 20, 300
_STEPS = ("first_copy", "one_more_backup", "way_back")


def why_not() -> str:
    return why_no_server("garage") or ("" if RESTIC.exists() else "run `.ci/restic.sh .tools/restic`")


def run(mb: int, large_mb: int, repeat: int, console: Console) -> dict[str, object]:
    if reason := why_not():
        raise BenchError(reason)
    with tempfile.TemporaryDirectory() as scratch, garage_site(Path(scratch) / "garage") as garage:
        rounds = []
        for number in range(repeat):
            console.print(f"round {number + 1} of {repeat}")
            with tempfile.TemporaryDirectory(dir=scratch) as home:
                rounds.append(_Round(Path(home), garage).compare(mb))
        console.print(f"a file of {large_mb} MB")
        with tempfile.TemporaryDirectory(dir=scratch) as home:
            peaks = _Round(Path(home), garage).peak_memory(large_mb)
    figures: dict[str, object] = {"machine": describe_machine(), "folder_mb": mb, "large_file_mb": large_mb}
    for step in _STEPS:
        pairs = [times[step] for times in rounds]
        figures[f"{step}_restic_s"] = round(median(restic for restic, _ in pairs), 2)
        figures[f"{step}_s"] = round(median(own for _, own in pairs), 2)
        figures[f"{step}_ratio"] = round(median(own / restic for restic, own in pairs), 2)
    return figures | peaks


class _Round:
    def __init__(self, home: Path, garage: Site) -> None:
        self._home, self._folder = home, CopiedFolder(home)
        keys, client = json.loads(garage.keys), garage.client()
        self._environment = {
            "HOME": str(home),
            "AWS_ACCESS_KEY_ID": keys["access_key"],
            "AWS_SECRET_ACCESS_KEY": keys["secret_key"],
            "AWS_EC2_METADATA_DISABLED": "true",
            "RESTIC_REPOSITORY": f"s3:{garage.url}/{new_bucket(client)}",
            "RESTIC_PASSWORD": "benchmark",
        }
        bucket, key = f"s3://{new_bucket(client)}", ("--recovery-key", self._folder.key)
        self._update = (_HOLDFAST, "--data", self._folder.root, "copy", "--now")
        self._set_up = (*self._update[:-1], bucket, "--to-endpoint", garage.url, *key)
        source = ("--from", bucket, "--from-endpoint", garage.url)
        self._recover = (_HOLDFAST, "--data", home / "back", "recover", *source, *key, "-o", "json")
        self._folder.register()

    def compare(self, mb: int) -> Mapping[str, tuple[float, float]]:
        """Return restic's seconds and Holdfast's for each step."""
        folder, size = self._folder, mb * MB // _BACKUPS
        for _ in range(_BACKUPS):
            folder.add_backup(size)
        log = folder.root / "snapshots" / CLUSTER / "log"
        log.mkdir()
        for number in range(_LOG_FILES):
            (log / f"{number}.rollup").write_bytes(os.urandom(4096))
        self._time(RESTIC, "init")
        backup = (RESTIC, "backup", "--exclude", folder.root / "state", "--exclude", ".holdfast-staging", ".")
        times = {"first_copy": (self._time(*backup)[0], self._time(*self._set_up)[0])}
        newest = folder.add_backup(size)
        times["one_more_backup"] = self._time(*backup)[0], self._time(*self._update)[0]
        restore = (RESTIC, "restore", "latest", "--no-cache", "--target", self._home / "restic")
        times["way_back"] = self._time(*restore)[0], self._time(*self._recover)[0]
        self._require_recovered(newest)
        return times

    def peak_memory(self, mb: int) -> dict[str, float]:
        backup = self._folder.add_backup()
        with self._folder.snapshot(backup).open("wb") as file:
            file.writelines(os.urandom(MB) for _ in range(mb))
        peaks = {"copy_peak_mb": self._time(*self._set_up)[1], "recover_peak_mb": self._time(*self._recover)[1]}
        self._require_recovered(backup)
        return {name: round(peak / MB, 1) for name, peak in peaks.items()}

    def _require_recovered(self, backup: str) -> None:
        if not filecmp.cmp(self._folder.snapshot(backup), self._folder.other("back").snapshot(backup), shallow=False):
            raise BenchError("the recovered snapshot differs")
        shutil.rmtree(self._home / "back")

    def _time(self, *command: str | Path) -> tuple[float, int]:
        """Return the seconds and the peak memory in bytes."""
        os.sync()  # flush the previous program's writes before timing the next
        log, peak, started = self._home / "output", 0, time.perf_counter()
        with (
            log.open("w") as output,
            subprocess.Popen(
                command, cwd=self._folder.root, env=self._environment, stdout=output, stderr=output
            ) as process,
        ):
            while process.poll() is None:
                with suppress(OSError):
                    if found := re.search(r"VmHWM:\s*(\d+)", Path(f"/proc/{process.pid}/status").read_text()):
                        peak = int(found[1]) * 1024
                time.sleep(0.01)
        if process.returncode:
            raise BenchError(f"{' '.join(map(str, command))} failed: {log.read_text()[-2000:]}")
        return time.perf_counter() - started, peak


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--mb", type=int, default=1000, help="size of the folder (default 1000)")
    parser.add_argument("--large-mb", type=int, default=4000, help="size of the large file (default 4000)")
    parser.add_argument("--repeat", type=int, default=3, help="rounds; the figures are medians (default 3)")
    arguments, console = parser.parse_args(), Console(stderr=True)
    try:
        print(json.dumps(run(arguments.mb, arguments.large_mb, arguments.repeat, console), indent=2))
    except BenchError as error:
        console.print(f"error: {error}", style="red", markup=False)
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
