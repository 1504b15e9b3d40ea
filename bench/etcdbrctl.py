"""Run Gardener's `etcdbrctl`, which backs up etcd with snapshots and deltas, and restores by replaying the deltas."""

import json
import os
import re
import subprocess
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from bench.problem import BenchError
from bench.stores import REGION, Target
from holdfast.adapters.drill_sandbox.child import kill_with_parent_argv
from holdfast_emulator.etcd_cluster import LocalEtcd

PROGRAM_VARIABLE = "HOLDFAST_BENCH_ETCDBRCTL"
# Everything else has its default. No second snapshot or defragmentation may fall into the run. The program reads every
# key to learn the revision, which can exceed its default timeout of 30 s.
SETTINGS = ("--schedule=0 0 29 2 *", "--defragmentation-schedule=0 0 29 2 *", "--etcd-connection-timeout=5m")
_TIMEOUT_S = 900


class Etcdbrctl:
    """One installation of the program, with a bucket of its own. Its output goes to `etcdbrctl.log` in `folder`."""

    def __init__(self, program: Path, target: Target, folder: Path) -> None:
        self._program, self._folder, self.log = program, folder, folder / "etcdbrctl.log"
        folder.mkdir()
        checksums = "when_required" if target.checksums == "none" else "when_supported"
        credentials = {
            "accessKeyID": target.access_key,
            "secretAccessKey": target.secret_key,
            "region": REGION,
            "s3ForcePathStyle": True,
            "requestChecksumCalculation": checksums,
            "responseChecksumValidation": checksums,
        }
        (folder / "credentials.json").write_text(json.dumps(credentials))
        # The caller's own AWS settings could send it to another store.
        self.environment = {name: value for name, value in os.environ.items() if not name.startswith("AWS_")} | {
            "AWS_APPLICATION_CREDENTIALS_JSON": str(folder / "credentials.json"),
            "AWS_EC2_METADATA_DISABLED": "true",
        }
        self._store = (
            "--storage-provider=S3",
            f"--store-container={target.bucket}",
            f"--store-endpoint-override={target.url}",
            f"--snapstore-temp-directory={folder}",
        )

    def version(self) -> str:
        result = subprocess.run([self._program, "--version"], capture_output=True, text=True, check=False)
        match = re.search(r"etcd-backup-restore Version: ([^\s\"]+)", result.stdout + result.stderr)
        if match is None:
            raise BenchError(f"{self._program} did not print a version of etcdbrctl; check {PROGRAM_VARIABLE}")
        return match[1]

    @contextmanager
    def backing_up(self, etcd: LocalEtcd) -> Iterator[subprocess.Popen[bytes]]:
        """Take a full snapshot, then store deltas until the block ends."""
        tls = []
        for option, text in (("cacert", etcd.tls.ca), ("cert", etcd.tls.cert), ("key", etcd.tls.key)):
            (self._folder / option).write_text(text.get_secret_value())
            tls.append(f"--{option}={self._folder / option}")
        arguments = ("snapshot", f"--endpoints={etcd.endpoints[0]}", "--insecure-transport=false", *tls, *SETTINGS)
        command = kill_with_parent_argv(str(self._program), *arguments, *self._store)
        with self.log.open("ab") as log:
            process = subprocess.Popen(command, env=self.environment, stdout=log, stderr=log)
        try:
            self._wait_for(process, "Applied watch on etcd")
            yield process
        finally:
            process.kill()
            process.wait()

    def wait_for_delta(self, process: subprocess.Popen[bytes], revision: int) -> None:
        """Wait until a delta that ends at `revision` is stored."""
        self._wait_for(process, rf"saved delta snapshot at: \S*Incr-\d+-{revision:08d}-")

    def restore_command(self) -> list[str]:
        """Return the command that restores the newest state. It needs the member's options, as etcdutl does."""
        return [str(self._program), "restore", f"--restoration-temp-snapshots-dir={self._folder}/work", *self._store]

    def _wait_for(self, process: subprocess.Popen[bytes], pattern: str) -> None:
        deadline = time.monotonic() + _TIMEOUT_S
        while not re.search(pattern, output := self.log.read_text(errors="replace")):
            if process.poll() is not None or time.monotonic() > deadline:
                raise BenchError(f"etcdbrctl did not report {pattern!r}: {output[-1000:]}")
            time.sleep(0.5)
