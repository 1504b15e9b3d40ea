"""Memory use does not grow with the database. The kernel measures it in a separate process."""

import subprocess
import sys
from pathlib import Path

PROGRAM = """
import resource, sys
from datetime import UTC, datetime
sys.path.insert(0, {tests!r})
from builders.snapshot_stream import large_snapshot
from holdfast.backup.transfer import transfer_snapshot
from holdfast.adapters.storage.base import CompletedUpload

class Sink:
    def start_upload(self, key): return self
    def part(self, number, data): pass
    def complete(self): return CompletedUpload("sha256:none-1", None)
    def abort(self): pass

def peak():
    return resource.getrusage(resource.RUSAGE_SELF).ru_maxrss // 1024

before = peak()
now = datetime.now(UTC)
transfer_snapshot(large_snapshot({megabytes}), Sink(), "k", part_bytes=8 << 20, clock=lambda: now, progress=abs)
print(peak() - before)
"""


def _growth_mb(megabytes: int) -> int:
    program = PROGRAM.format(tests=str(Path(__file__).parents[2]), megabytes=megabytes)
    result = subprocess.run([sys.executable, "-c", program], capture_output=True, text=True, check=True, timeout=240)
    return int(result.stdout)


def test_three_hundred_megabytes_take_no_more_memory_than_a_hundred() -> None:
    hundred, three_hundred = _growth_mb(100), _growth_mb(300)
    assert three_hundred < 120
    assert three_hundred - hundred < 30
