"""Compare a backup through the Kubernetes API with `kubectl get -A -o json` of the same kinds.

    python -m bench.api_backup [--objects 100000] [--peer-objects 10000] [-o json]

A real kube-apiserver serves copies of a real cluster's objects, first a tenth of them and then all. Each side runs in a
process of its own, whose start counts. The backup runs from Started to Seal, into a bucket in memory. kubectl needs
about 1 GB of memory for every 10,000 objects. `--objects 0` skips this comparison.

If HOLDFAST_BENCH_VELERO names the program `velero`, and HOLDFAST_BENCH_VELERO_PLUGIN `velero-plugin-for-aws`, both
tools also back up one cluster and restore it into an empty one (`api_backup_peer.py`).
"""

import argparse
import json
import os
import re
import shutil
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Any, NamedTuple

sys.path.insert(0, str(Path(__file__).parents[1]))
from bench.api_backup_peer import compare_with_peer
from bench.command import describe_machine
from bench.problem import BenchError
from bench.velero import PLUGIN_VARIABLE, PROGRAM_VARIABLE
from builders.control_plane import PROGRAMS, TOKEN, ControlPlane, control_plane
from builders.real_etcd import DATA, real_snapshot, restore
from holdfast.formats.kubernetes.encryption import parse_encryption_config
from holdfast.formats.snapshot.events import put_event
from holdfast.formats.snapshot.live import live_keys
from holdfast.formats.snapshot.source import BytesSource
from holdfast.formats.snapshot.writer import Record, write_snapshot

# Of every ten objects.
_MIX = ("pods", "pods", "pods", "replicasets", "deployments", "configmaps", "configmaps", "secrets", "secrets", "roles")
_NAME_DIGITS = 7


class Usage(NamedTuple):
    seconds: float
    cpu_seconds: float
    peak_rss_mb: int
    output: bytes


def _templates() -> dict[str, tuple[bytes, bytes]]:
    """Return the key and protobuf value of one object of each resource: the one of median size."""
    keyring = parse_encryption_config((DATA / "kubeadm-134-d.encryption.yaml").read_bytes(), "the test data")
    stored = list(live_keys(BytesSource(real_snapshot("134-d")[:-32])))
    templates = {}
    for resource in set(_MIX):
        pattern = re.compile(rb"/registry/%s/[^/]+/[^/]{%d,}" % (resource.encode(), _NAME_DIGITS))
        matching = sorted((each for each in stored if pattern.fullmatch(each.key)), key=lambda each: len(each.value))
        median = matching[len(matching) // 2]
        templates[resource] = median.key, keyring.decrypt(median.key, median.value)
    return templates


def _records(count: int) -> Iterator[Record]:
    """Yield renamed copies, newest first. A name of the same length leaves the protobuf intact."""
    templates = _templates()
    for number in reversed(range(count)):
        key, value = templates[_MIX[number % len(_MIX)]]
        name = key.rpartition(b"/")[2]
        renamed = name[:-_NAME_DIGITS] + b"%0*d" % (_NAME_DIGITS, number)
        field = b"\n%c" % len(name)
        yield put_event(
            key.removesuffix(name) + renamed, value.replace(field + name, field + renamed, 1), number + 2
        ).record


def _run(command: Sequence[str], environment: dict[str, str], *, keep_output: bool) -> Usage:
    started = time.perf_counter()
    output = subprocess.PIPE if keep_output else subprocess.DEVNULL
    with subprocess.Popen(command, env=os.environ | environment, stdout=output, stderr=subprocess.PIPE) as process:
        errors = process.stderr.read() if process.stderr else b""
        data = process.stdout.read() if process.stdout else b""
        _, status, usage = os.wait4(process.pid, 0)
    if status:
        raise BenchError(f"{command[0]} failed: {errors.decode(errors='replace')[-2000:]}")
    return Usage(time.perf_counter() - started, usage.ru_utime + usage.ru_stime, usage.ru_maxrss // 1024, data)


def _compare(plane: ControlPlane) -> dict[str, Any]:
    access = {"server": plane.server, "token": TOKEN, "ca": (plane.folder / "apiserver.crt").read_text()}
    (plane.folder / "access.json").write_text(json.dumps(access))
    worker = [sys.executable, "-m", "bench.api_backup_worker", str(plane.folder / "access.json")]
    backup = _run(worker, {"PYTHONPATH": os.pathsep.join(sys.path)}, keep_output=True)
    result = json.loads(backup.output)
    command = [str(PROGRAMS / "kubectl"), "get", ",".join(result["kinds"]), "-A", "-o", "json"]
    home = {"HOME": str(plane.folder), "KUBECONFIG": str(plane.folder / "kubeconfig")}
    kubectl = _run(command, home, keep_output=False)
    return {
        "objects": result["objects"],
        "kinds": len(result["kinds"]),
        "snapshot_mb": result["raw_size"] >> 20,
        "seconds": round(backup.seconds, 2),
        "kubectl_seconds": round(kubectl.seconds, 2),
        "ratio": round(backup.seconds / kubectl.seconds, 2),
        "cpu_ratio": round(backup.cpu_seconds / kubectl.cpu_seconds, 2),
        "peak_rss_mb": result["peak_rss_mb"],
        "kubectl_peak_rss_mb": kubectl.peak_rss_mb,
    }


def measure(count: int) -> dict[str, Any]:
    with tempfile.TemporaryDirectory() as name:
        folder = Path(name)
        with (folder / "objects.db").open("w+b") as file:
            write_snapshot(file, _records(count), revision=count + 1)
        restore(folder / "objects.db", folder / "etcd").check_returncode()
        with control_plane(folder) as plane:
            figures = _compare(plane)
    if figures["objects"] < count:
        raise BenchError(f"the backup has {figures['objects']} objects, but the cluster has at least {count}")
    return figures


def measure_peer(count: int) -> dict[str, Any]:
    """Compare Holdfast with Velero, or return why the peer was not run."""
    programs = []
    for variable in (PROGRAM_VARIABLE, PLUGIN_VARIABLE):
        if not (program := os.environ.get(variable)):
            return {"not_run": f"the peer was not run, because {variable} is not set"}
        if (found := shutil.which(program)) is None:
            raise BenchError(f"{variable} is {program}, which is not an executable program")
        programs.append(Path(found).absolute())
    with tempfile.TemporaryDirectory() as name:
        return compare_with_peer(programs[0], programs[1], Path(name), count)


def _measure_two_sizes(count: int) -> dict[str, Any]:
    tenth, figures = measure(count // 10), measure(count)
    return figures | {"ratio_at_a_tenth": tenth["ratio"], "peak_rss_mb_at_a_tenth": tenth["peak_rss_mb"]}


def _lines(figures: dict[str, Any], indent: str = "") -> Iterator[str]:
    for name, value in figures.items():
        if isinstance(value, dict):
            yield from (f"{indent}{name}", *_lines(value, f"{indent}  "))
        else:
            yield f"{indent + name:23} {value}"


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--objects", type=int, default=100_000, help="objects in the cluster (default 100000)")
    parser.add_argument("--peer-objects", type=int, default=10_000, help="objects beside the peer (default 10000)")
    parser.add_argument("-o", "--output", choices=("table", "json"), default="table")
    arguments = parser.parse_args()
    try:
        peer = measure_peer(arguments.peer_objects)
        figures = _measure_two_sizes(arguments.objects) if arguments.objects else {}
    except BenchError as error:
        print(f"error: {error}", file=sys.stderr)
        return 1
    figures |= {"peer": peer, "machine": describe_machine()}
    print(json.dumps(figures, indent=2) if arguments.output == "json" else "\n".join(_lines(figures)))
    return 0


if __name__ == "__main__":
    sys.exit(main())
