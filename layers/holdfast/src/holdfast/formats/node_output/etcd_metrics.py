"""Read a member's compactions from its metrics, as compactions.sh prints them or the member serves them."""

import base64
import math
import re
from contextlib import suppress

from holdfast.models.comparison import Compactions

_SAMPLE = re.compile(r"^(\w+) (\S+)$", re.MULTILINE | re.ASCII)
_REVISION = "etcd_debugging_mvcc_compact_revision"
# A compaction first cleans the index in memory, and then the database.
_BEGUN = "etcd_debugging_mvcc_index_compaction_pause_duration_milliseconds_count"
_FINISHED = "etcd_debugging_mvcc_db_compaction_total_duration_milliseconds_count"
_FINISHED_AT = "etcd_debugging_mvcc_db_compaction_last"


def read_compactions(text: str, now: float) -> Compactions | None:
    """Parse two readings that are a second apart. Returns None if one is missing. `now` is in Unix seconds.

    No counter shows a compaction until it has cleaned the index, so a revision that has just changed counts as running.
    """
    samples: dict[str, list[float]] = {}
    for name, value in _SAMPLE.findall(text):
        with suppress(ValueError):
            if math.isfinite(number := float(value)):
                samples.setdefault(name, []).append(number)
    if any(len(samples.get(name, ())) != 2 for name in (_REVISION, _BEGUN, _FINISHED)):
        return None
    last = {name: values[-1] for name, values in samples.items()}
    before, revision = map(int, samples[_REVISION])
    return Compactions(
        revision=revision,
        earlier=before if before != revision else _earlier_by_kubernetes(text),
        has_finished_one=last[_FINISHED] > 0,
        is_running=before != revision or last[_BEGUN] != last[_FINISHED],
        idle_s=max(0, int(last.get("node_time", now) - last.get(_FINISHED_AT, 0))),
    )


def _earlier_by_kubernetes(text: str) -> int:
    """An API server writes each compaction's revision to `compact_rev_key`, so its former value is the one before."""
    value = re.search(r'"value": ?"([\w+/=]{1,28})"', text, re.ASCII)
    with suppress(ValueError):
        return int(base64.b64decode(value[1])) if value else 0
    return 0
