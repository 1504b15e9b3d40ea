"""Damage the data directory of a real etcd in seeded ways, and salvage it without a backup.

PYTHONPATH=tests python -m bench.salvage_faults [--seed 1] [--bbolt PATH]    HOLDFAST_LOCAL_ETCD selects the release

The judge is etcd's own recovery of the undamaged copy. As on a node, etcd first tries to start on the damaged folder.
The seed fixes the requests and the faults, but the timing of commits differs between runs.
"""

import argparse
import json
import random
import shutil
import subprocess
import sys
import tempfile
from base64 import b64decode
from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import asdict, dataclass, field
from hashlib import sha256
from pathlib import Path

from bench.command import describe_machine
from bench.problem import BenchError
from bench.salvage_life import COLLECTIONS, Moment, live
from builders.control_plane import control_plane
from builders.disk_faults import DATABASE_FAULTS, LOG_FAULTS, damage_database, damage_log
from builders.killed_etcd import Json, Member, encoded, restore_member, running
from builders.real_etcd import restore
from builders.waiting import wait_for
from holdfast.backup.data_folders import salvage_folders
from holdfast.backup.download import write_database
from holdfast.backup.inspect import inspect_file
from holdfast.errors import PermanentError
from holdfast.formats.wal.salvage import NOTHING_EXACT
from holdfast.models.salvage import SalvageReport
from holdfast.runtime.workstation.etcd_binaries import etcd_binary

type Keys = dict[str, Json]

_SURGERIES = ("revert-meta-page", "freelist abandon")


@dataclass
class Case:
    """`wrong` counts, for each tool that gave a result, the keys that differ in any field, are missing or are extra."""

    fault: str
    keys: int
    etcd_starts: bool
    needs_option: bool = False
    overclaims: bool = False
    is_served: bool = False
    destroyed: int = 0  # the keys whose values are in neither the damaged database nor the log
    wrong: dict[str, int] = field(default_factory=dict)


def measure(
    folder: Path,
    seed: int,
    moments: int,
    *,
    faults: Sequence[str] = (*DATABASE_FAULTS, *LOG_FAULTS),
    writes: int = 2000,
    bbolt: Path | None = None,
) -> Iterator[Case]:
    pick = random.Random(seed)  # noqa: S311 - the faults must be repeatable
    for number, moment in enumerate(live(folder / "life", pick, moments, writes)):
        judge = _Judge(folder / str(number), moment, bbolt)
        yield from (judge.case(fault, pick) for fault in faults)


class _Judge:
    def __init__(self, folder: Path, moment: Moment, bbolt: Path | None) -> None:
        self._folder, self._moment, self._bbolt = folder, moment, bbolt
        self._truth = self._true_keys(0)
        self._served: dict[bytes, bool] = {}

    def _true_keys(self, revision: int) -> Keys:
        moment = self._moment
        data = moment.write(self._folder / "truth", moment.images[-1], moment.log)
        keys = _keys_after_start(data, revision)
        shutil.rmtree(data)
        if keys is None:
            raise BenchError(f"etcd cannot read the undamaged copy at revision {revision}")
        return keys

    def case(self, fault: str, pick: random.Random) -> Case:
        """A damaged log comes with a lost fsync of the database."""
        moment, folder = self._moment, self._folder / fault.replace(" ", "-")
        database = damage_database("lost fsync" if fault in LOG_FAULTS else fault, moment.images, pick)
        log = damage_log(fault, moment.log, pick) if fault in LOG_FAULTS else moment.log
        data = moment.write(folder / "damaged", database, log)
        case = Case(fault, len(self._truth), etcd_starts=_keys_after_start(data) is not None)
        if case.etcd_starts:  # it has run on from there, so go back to the moment of the fault
            shutil.rmtree(data)
            moment.write(data, database, log)
        self._salvage(case, data, folder / "salvaged.db")
        if self._bbolt and not case.etcd_starts:
            for surgery in _SURGERIES:
                if (keys := _keys_after_surgery(self._bbolt, surgery, data)) is not None:
                    case.wrong[f"bbolt surgery {surgery}"] = _differences(keys, self._truth)
        return case

    def _salvage(self, case: Case, data: Path, out: Path) -> None:
        report = _salvaged(data, out, best_effort=False)
        case.needs_option = report is None
        report = report or _salvaged(data, out, best_effort=True)
        if report is None:
            return
        with running([restore_member(etcd_binary("etcd").parent, out, out.with_suffix(""))]) as (member,):
            keys = {each["key"]: each for each in member.state()["keys"]}
        shutil.rmtree(member.data)
        case.wrong["holdfast"] = _differences(keys, self._truth)
        if case.wrong["holdfast"] and not (report.is_inexact or report.doubts):
            case.overclaims = not report.gap or keys != self._true_keys(report.revision)
        remains = b"".join(each.read_bytes() for each in (data / "member/snap/db", *data.glob("member/wal/*.wal")))
        lacking = (each for key, each in self._truth.items() if keys.get(key) != each)
        case.destroyed = sum(b64decode(each["value"]) not in remains for each in lacking)
        digest = sha256(json.dumps(keys).encode()).digest()
        if not case.etcd_starts and case.fault in DATABASE_FAULTS:
            if digest not in self._served:
                self._served[digest] = _is_served(out)
            case.is_served = self._served[digest]


def _salvaged(data: Path, out: Path, *, best_effort: bool) -> SalvageReport | None:
    try:
        with salvage_folders([data], best_effort=best_effort) as salvaged:
            write_database(out, salvaged.pages)
    except PermanentError as error:
        if error.code != NOTHING_EXACT:
            raise
        return None
    return salvaged.report


def _keys_after_start(data: Path, revision: int = 0) -> Keys | None:
    """Return None if etcd exits instead of serving its keys."""
    member = Member(etcd_binary("etcd").parent, data)
    member.start([member])
    try:
        wait_for(lambda: member.has_exited or member.call("kv/range", {"key": encoded("a")}, 2), "etcd's start", 60)
        answer = member.call("kv/range", {"key": encoded("\0"), "range_end": encoded("\0"), "revision": revision})
    finally:
        member.kill()
        for preallocated in data.glob("member/wal/*.tmp"):
            preallocated.unlink()
    return {each["key"]: each for each in answer.get("kvs", ())} if answer else None


def _keys_after_surgery(bbolt: Path, surgery: str, data: Path) -> Keys | None:
    copy = shutil.copytree(data, data.with_name("operated"), ignore=shutil.ignore_patterns("db"))
    files = [str(data / "member/snap/db"), "--output", str(copy / "member/snap/db")]
    result = subprocess.run([bbolt, "surgery", *surgery.split(), *files], capture_output=True, timeout=60, check=False)
    keys = None if result.returncode else _keys_after_start(copy)
    shutil.rmtree(copy)
    return keys


def _is_served(snapshot: Path) -> bool:
    """Return whether an API server becomes ready, and lists every ConfigMap and Secret. Events expire meanwhile."""
    folder, stored = snapshot.with_name("served"), inspect_file(snapshot).resources
    restore(snapshot, folder / "etcd").check_returncode()
    with control_plane(folder) as plane:
        lists = {each: plane.api.request("GET", f"/api/v1/{each}") for each in COLLECTIONS[:2]}
    shutil.rmtree(folder)
    return all(each.ok and len(each.body["items"]) >= stored[name].count for name, each in lists.items())


def _differences(keys: Keys, truth: Keys) -> int:
    return sum(keys.get(each) != truth.get(each) for each in keys.keys() | truth.keys())


def summarize(cases: Sequence[Case]) -> dict[str, dict[str, int]]:
    groups: dict[str, Counter[str]] = {}
    for case in cases:
        state = "etcd starts" if case.etcd_starts else "etcd does not start"
        counts = groups.setdefault("damaged log" if case.fault in LOG_FAULTS else f"whole log, {state}", Counter())
        counts.update(cases=1)
        counts.update(with_destroyed_values=case.destroyed > 0)
        counts.update(overclaims=case.overclaims, needs_option=case.needs_option, served=case.is_served)
        for tool, wrong in case.wrong.items():
            counts.update(
                {f"{tool}: any result": 1, f"{tool}: equal": not wrong, f"{tool}: 99 %": wrong <= case.keys / 100}
            )
    return {name: dict(sorted(counts.items())) for name, counts in groups.items()}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--moments", type=int, default=10, help="each gets eleven faults (default 10)")
    parser.add_argument("--bbolt", type=Path, help="the bbolt program, to try its surgery on the same files")
    parser.add_argument("--keep", type=Path, help="a new folder in which to keep the damaged files")
    arguments, cases = parser.parse_args(), []
    with tempfile.TemporaryDirectory(prefix="salvage-") as folder:
        for case in measure(arguments.keep or Path(folder), arguments.seed, arguments.moments, bbolt=arguments.bbolt):
            print(json.dumps(asdict(case)), file=sys.stderr)
            cases.append(case)
    print(json.dumps({"machine": describe_machine(), **summarize(cases)}, indent=2))


if __name__ == "__main__":
    main()
