"""Recover the same writes with Holdfast and with `etcdbrctl`, and time each until an etcd serves the last write.

Both back up the same etcd into the same S3 server while it takes the writes of a busy cluster. Each recovery starts
with nothing but its bucket, so the base counts on both sides. Holdfast's is the whole run: it merges, stores, signs and
verifies the point, then downloads it and restores it with etcdutl.
"""

import multiprocessing
import os
import subprocess
import time
from collections.abc import Mapping, Sequence
from concurrent.futures import ProcessPoolExecutor
from datetime import UTC, datetime
from itertools import batched, islice
from pathlib import Path

from rich.console import Console

from bench.continuous_merge import BUSY_EVENTS_PER_MINUTE, Figures, busy_events, peak_mb, replay
from bench.etcdbrctl import SETTINGS, Etcdbrctl
from bench.fill import fill
from bench.problem import BenchError
from bench.stores import Target, store, with_bucket
from bench.worker import CLUSTER, BenchServices, Job, make_job
from builders.machine import BackupMachine, fail_compare
from holdfast.adapters.etcd import methods
from holdfast.adapters.etcd import rpc_pb2 as rpc
from holdfast.adapters.etcd.connection import open_channel
from holdfast.backup.download import download
from holdfast.continuous.capture import capture_once
from holdfast.continuous.rollup import roll_up
from holdfast.models.continuous import RecoveryTarget
from holdfast.models.continuous_spec import ContinuousSpec
from holdfast.runtime.workstation.etcd_binaries import etcd_binary, etcd_version
from holdfast_emulator.etcd_cluster import MAX_QUOTA_BYTES, LocalEtcd
from holdfast_emulator.etcd_member import LocalMember, free_port

_LAST_KEY = b"/bench/last-write"
# Kept between the calls to Holdfast's process, because its table and signing key are in memory.
_SERVICES: dict[str, BenchServices] = {}


def compare_with_peer(
    program: Path, folder: Path, megabytes: int, hours: float, s3: str, console: Console
) -> dict[str, object]:
    """Return both tools' figures, and `peer_ratio`: Holdfast's time divided by the peer's."""
    with (
        store(s3, folder) as ours,
        LocalEtcd.start(folder / "source", members=1, quota_bytes=MAX_QUOTA_BYTES) as etcd,
        # Holdfast runs in a process of its own, so that its peak memory is its own.
        ProcessPoolExecutor(1, multiprocessing.get_context("spawn")) as holdfast,
    ):
        theirs = with_bucket(ours)
        peer = Etcdbrctl(program, theirs, folder / "peer")
        version, events = peer.version(), round(hours * 60 * BUSY_EVENTS_PER_MINUTE)
        console.print(f"backing up {megabytes} MB and {events} events with Holdfast and etcdbrctl {version}")
        fill(etcd, megabytes)
        holdfast.submit(_take_base, make_job(etcd, ours)).result()
        with peer.backing_up(etcd) as process:
            for minute in batched(islice(busy_events(1), events), BUSY_EVENTS_PER_MINUTE, strict=False):
                replay(etcd, list(minute))
                holdfast.submit(_capture).result()
            revision = etcd.writer().put(_LAST_KEY, b"written")
            own: Figures = {"backup_peak_mb": holdfast.submit(_finish_log).result()}
            peer.wait_for_delta(process, revision)
            other: Figures = {"backup_peak_mb": peak_mb(process.pid)}
        own["stored_bytes"], other["stored_bytes"] = _stored_bytes(ours), _stored_bytes(theirs)
        expected = _contents(etcd)
        etcd.stop()

        console.print("recovering with Holdfast")
        started = time.perf_counter()
        snapshot, phases = holdfast.submit(_recover, revision, folder / "download").result()
        command = [str(etcd_binary("etcdutl")), "snapshot", "restore", str(snapshot)]
        own["etcdutl_peak_mb"] = _restore_and_serve(command, os.environ, etcd, folder / "own", expected)
        own |= phases | {"seconds": round(time.perf_counter() - started, 1)}

        console.print("recovering with etcdbrctl")
        started = time.perf_counter()
        command = peer.restore_command()
        other["recovery_peak_mb"] = _restore_and_serve(command, peer.environment, etcd, folder / "other", expected)
        other["seconds"] = round(time.perf_counter() - started, 1)
    return {
        "peer_ratio": round(own["seconds"] / other["seconds"], 2),
        "events": events,
        "etcd": etcd_version(),
        "holdfast": own,
        "etcdbrctl": {"version": version, "settings": list(SETTINGS), **other},
    }


def _restore_and_serve(
    command: Sequence[str], environment: Mapping[str, str], source: LocalEtcd, folder: Path, expected: tuple[int, ...]
) -> int:
    """Restore a member with `command`, start it, and compare its contents.

    Returns the command's peak memory in MB. It includes mapped database pages, and is at least that of this process.
    """
    member = LocalMember("restored", folder, free_port(), free_port(), source.members[0].extra)
    member.write_certificates(source.authority)
    cluster = f"{member.name}={member.peer_url}"
    options = (
        f"--data-dir={member.data}",
        f"--name={member.name}",
        f"--initial-cluster={cluster}",
        f"--initial-advertise-peer-urls={member.peer_url}",
    )
    with member.log.open("ab") as log:
        process = subprocess.Popen([*command, *options], env=environment, stdout=log, stderr=log)
    _, status, usage = os.wait4(process.pid, 0)
    process.returncode = os.waitstatus_to_exitcode(status)
    if process.returncode:
        raise BenchError(f"{command[0]} failed: {member.log.read_text(errors='replace')[-1000:]}")
    with LocalEtcd(folder, source.authority, [member]) as restored:
        restored.start_member(0)
        restored.wait_until(lambda facts: any(each.leader_id != "0" for each in facts.statuses), 300, fail_on_exit=True)
        if (found := _contents(restored)) != expected:
            raise BenchError(f"{command[0]} restored {found} (keys, revision of the last write), not {expected}")
    return round(usage.ru_maxrss * 1024 / 1e6)


def _contents(etcd: LocalEtcd) -> tuple[int, ...]:
    """Return the number of keys, and the revision of the last write if it is there."""
    with open_channel(etcd.endpoints[0], etcd.tls, None) as channel:
        read = methods.RANGE.on(channel)
        keys = read(rpc.RangeRequest(key=b"\0", range_end=b"\0", count_only=True), timeout=60).count
        return keys, *(each.mod_revision for each in read(rpc.RangeRequest(key=_LAST_KEY), timeout=60).kvs)


def _stored_bytes(target: Target) -> int:
    pages = target.client().get_paginator("list_objects_v2").paginate(Bucket=target.bucket)
    return sum(each["Size"] for page in pages for each in page.get("Contents", ()))


# The functions below run in Holdfast's process.


def _take_base(job: Job) -> None:
    services = _SERVICES[CLUSTER] = BenchServices(job)
    spec = services.clusters.get(CLUSTER)
    services.clusters.put(spec.model_copy(update={"continuous": ContinuousSpec()}), replace=True)
    _capture()
    _run(BackupMachine(services, on_phase=fail_compare))


def _capture() -> None:
    capture_once(_SERVICES[CLUSTER], CLUSTER, start_backup=False)


def _finish_log() -> int:
    """Capture the last write and roll up the log. Return the peak memory so far, in MB."""
    _capture()
    roll_up(_SERVICES[CLUSTER], CLUSTER)
    return peak_mb()


def _recover(revision: int, folder: Path) -> tuple[Path, Figures]:
    """Merge the revision into a backup and download it. Return the file, and each phase's seconds."""
    Path("/proc/self/clear_refs").write_text("5")  # resets the peak memory
    services, starts = _SERVICES[CLUSTER], dict[str, float]()

    def note(phase: str) -> None:
        starts.setdefault(phase.lower(), time.perf_counter())

    backup = _run(BackupMachine(services, on_phase=note, target=RecoveryTarget(revision=revision)))
    note("download")
    snapshot, _ = download(services, CLUSTER, backup, folder)
    return snapshot, {
        "merge_seconds": round(starts["verify"] - starts["started"], 1),
        "verify_seconds": round(starts["download"] - starts["verify"], 1),
        "download_seconds": round(time.perf_counter() - starts["download"], 1),
        "recovery_peak_mb": peak_mb(),
    }


def _run(machine: BackupMachine) -> str:
    """Run the state machine, and return the id of its backup."""
    outcome = machine.execute(CLUSTER, datetime.now(UTC))
    if outcome.status != "succeeded" or outcome.backup_id is None:
        raise BenchError(f"the backup run failed: {outcome.error}")
    return outcome.backup_id
