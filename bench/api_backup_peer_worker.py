"""Back up one cluster and restore it into another, for bench/api_backup_peer.py. The job is on standard input.

The state machines run in this process, and the table is in memory. The API servers and the store are real.
"""

import json
import re
import sys
import time
from collections.abc import Callable
from datetime import UTC, datetime
from pathlib import Path
from typing import Any, cast

import boto3

from builders.machine import BackupMachine
from builders.restore_machine import ChangeMachine
from builders.services import Clock, MemoryServices
from builders.specs import cluster_spec
from holdfast.adapters.storage.memory import MemoryBucket
from holdfast.adapters.storage.s3 import S3Bucket
from holdfast.adapters.storage.s3_client import s3_client
from holdfast.adapters.transports.cluster_api import DirectApi
from holdfast.adapters.transports.kubernetes.client import KubernetesApi
from holdfast.models.credentials import KubernetesAccess
from holdfast.models.object_restore import ObjectRequest
from holdfast.models.restore import ChangeRequest
from holdfast.models.run import Outcome
from holdfast.restore.objects.source_access import record_source_access

_SOURCE, _EMPTY = "source", "empty"


class _Services(MemoryServices):
    @property
    def cluster_api(self) -> Callable[[KubernetesAccess], DirectApi]:
        return KubernetesApi


def _services(job: dict[str, Any]) -> _Services:
    store = job["store"]
    session = boto3.Session(store["access_key"], store["secret_key"], region_name="us-east-1")
    client = s3_client(session, endpoint_url=store["url"], ca_file=store["ca_file"])
    snapshots, secrets = (S3Bucket(client, name) for name in job["buckets"])
    clock = cast("Clock", lambda: datetime.now(UTC))
    services = _Services(clock=clock, store=snapshots, secrets=cast("MemoryBucket", secrets))
    for cluster, access in zip((_SOURCE, _EMPTY), job["clusters"], strict=True):
        names = {"credentials": f"holdfast/{cluster}/backup", "restore_credentials": f"holdfast/{cluster}/restore"}
        services.clusters.put(
            cluster_spec(cluster, driver="kubernetes", transport={"kind": "api", **names}), replace=True
        )
        for name in names.values():
            services.credentials.put(name, json.dumps(access))
    return services


def _back_up(services: _Services) -> Outcome:
    return BackupMachine(services, on_wait=time.sleep).execute(_SOURCE, services.clock())


def _restore(services: _Services, backup_id: str) -> Outcome:
    objects = ObjectRequest(all_namespaces=True, decrypt=True, from_cluster=_SOURCE)
    request = ChangeRequest(cluster=_EMPTY, backup=backup_id, objects=objects, requested_by="bench")
    record_source_access(services, request, "bench")
    return ChangeMachine(services, on_wait=time.sleep).execute("bench", request)


def _measure(run: Callable[[], Outcome]) -> tuple[Outcome, dict[str, float]]:
    Path("/proc/self/clear_refs").write_text("5")  # resets the peak memory
    started, cpu_started = time.perf_counter(), time.process_time()
    outcome = run()
    seconds, cpu_seconds = time.perf_counter() - started, time.process_time() - cpu_started
    if outcome.status != "succeeded" or outcome.unlisted:
        sys.exit(f"the run is {outcome.status}: {outcome.error or outcome.unlisted}")
    (peak_kb,) = re.findall(r"VmHWM:\s*(\d+)", Path("/proc/self/status").read_text())
    peak_mb = round(int(peak_kb) * 1024 / 1e6)
    return outcome, {"seconds": round(seconds, 2), "cpu_seconds": round(cpu_seconds, 2), "peak_mb": peak_mb}


def main() -> None:
    services = _services(json.load(sys.stdin))
    outcome, backup = _measure(lambda: _back_up(services))
    _, restore = _measure(lambda: _restore(services, outcome.backup_id or ""))
    json.dump({"backup": backup, "restore": restore}, sys.stdout)


if __name__ == "__main__":
    main()
