"""Run Velero's server outside a cluster, with its plugin for S3.

The server's controller library serves metrics on port 8080 of every address, and no option changes that. So only one
server can run at a time.
"""

import base64
import os
import re
import shutil
import subprocess
import time
from collections.abc import Iterator, Mapping
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any, Self

from bench.continuous_merge import peak_mb
from bench.problem import BenchError
from builders.control_plane import ControlPlane, Object
from builders.sites import REGION, Site
from holdfast.adapters.drill_sandbox.child import kill_with_parent_argv

PROGRAM_VARIABLE, PLUGIN_VARIABLE = "HOLDFAST_BENCH_VELERO", "HOLDFAST_BENCH_VELERO_PLUGIN"
# Holdfast does not limit the rate of a restore, so Velero's limits (100 per second) are out of reach too. It backs up
# with one worker by default, and logs several lines for each object.
SETTINGS = ("--client-qps=10000", "--client-burst=10000", "--item-block-worker-count=4", "--log-level=warning")
_NAMESPACE = "velero"
BACKUP_SPEC = {"excludedNamespaces": [_NAMESPACE], "includeClusterResources": True, "snapshotVolumes": False}
_NAME = "bench"
_API = f"/apis/velero.io/v1/namespaces/{_NAMESPACE}"
_POLL_S, _TIMEOUT_S = 0.1, 3600


class Velero:
    """One installation of the programs, with a bucket of its own."""

    def __init__(self, program: Path, plugin: Path, site: Site, bucket: str, folder: Path) -> None:
        self._program, self._site, self._bucket, self._folder = program, site, bucket, folder
        (folder / "plugins").mkdir(parents=True)
        shutil.copy(plugin, folder / "plugins")

    def version(self) -> str:
        result = self._run("version", "--client-only", environment=self._environment())
        match = re.search(r"Version: (\S+)", result.stdout)
        if match is None:
            raise BenchError(f"{self._program} did not print a version of Velero; check {PROGRAM_VARIABLE}")
        return match[1]

    def back_up(self, plane: ControlPlane) -> dict[str, float]:
        with self._serving(plane) as server:
            return server.time("Backup", BACKUP_SPEC)

    def restore(self, plane: ControlPlane) -> dict[str, float]:
        with self._serving(plane) as server:
            server.wait_for(f"backups/{_NAME}", "Completed")  # the server finds it in the bucket
            return server.time("Restore", {"backupName": _NAME})

    @contextmanager
    def _serving(self, plane: ControlPlane) -> Iterator["_Server"]:
        environment = self._environment() | {"KUBECONFIG": str(plane.folder / "kubeconfig")}
        if (installed := self._run("install", "--crds-only", environment=environment)).returncode:
            raise BenchError(f"Velero did not install its CRDs: {installed.stderr[-1000:]}")
        namespace = {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": _NAMESPACE}}
        plane.create(namespace, _deployment(), self._location())
        local = (f"--plugin-dir={self._folder / 'plugins'}", "--metrics-address=127.0.0.1:0", "--profiler-address=")
        command = kill_with_parent_argv(str(self._program), "server", *local, *SETTINGS)
        log = plane.folder / "velero.log"
        with log.open("ab") as output:
            process = subprocess.Popen(command, env=environment, stdout=output, stderr=output)
        with _Server(process, plane, log) as server:
            server.wait_for("backupstoragelocations/default", "Available")
            yield server

    def _location(self) -> Object:
        ca = self._site.ca_file.read_bytes() if self._site.ca_file else b""
        spec = {
            "provider": "aws",
            "default": True,
            "backupSyncPeriod": "5s",
            "objectStorage": {"bucket": self._bucket, "caCert": base64.b64encode(ca).decode()},
            "config": {"region": REGION, "s3Url": self._site.url, "s3ForcePathStyle": "true"},
        }
        metadata = {"name": "default", "namespace": _NAMESPACE}
        return {"apiVersion": "velero.io/v1", "kind": "BackupStorageLocation", "metadata": metadata, "spec": spec}

    def _environment(self) -> dict[str, str]:
        """Leave out the caller's own settings, which could send Velero to another store or cluster."""
        keys = self._site.session.get_credentials()
        return {
            "PATH": os.environ["PATH"],
            "HOME": str(self._folder),
            "TMPDIR": str(self._folder),
            "AWS_ACCESS_KEY_ID": keys.access_key,
            "AWS_SECRET_ACCESS_KEY": keys.secret_key,
            "AWS_EC2_METADATA_DISABLED": "true",
        }

    def _run(self, *arguments: str, environment: Mapping[str, str]) -> subprocess.CompletedProcess[str]:
        return subprocess.run([self._program, *arguments], env=environment, capture_output=True, text=True, check=False)


def _deployment() -> Object:
    """Return a Deployment without pods. A restore fails unless it can read the name of Velero's image from it."""
    labels, containers = {"deploy": "velero"}, [{"name": "velero", "image": "registry.example/velero:1"}]
    template = {"metadata": {"labels": labels}, "spec": {"containers": containers}}
    spec = {"replicas": 0, "selector": {"matchLabels": labels}, "template": template}
    metadata = {"name": "velero", "namespace": _NAMESPACE}
    return {"apiVersion": "apps/v1", "kind": "Deployment", "metadata": metadata, "spec": spec}


class _Server:
    """A running server, which ends with the block."""

    def __init__(self, process: subprocess.Popen[bytes], plane: ControlPlane, log: Path) -> None:
        self._process, self._plane, self._log = process, plane, log
        self._plugins_mb = 0

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self._process.terminate()  # so that it stops its plugins
        self._process.wait()

    def time(self, kind: str, spec: Mapping[str, Any]) -> dict[str, float]:
        """Create a Backup or a Restore, and wait until it has completed without errors."""
        plural, body = f"{kind.lower()}s", {"apiVersion": "velero.io/v1", "kind": kind, "metadata": {"name": _NAME}}
        self._plane.api.request("PATCH", f"{_API}/backupstoragelocations/default", {"spec": {"backupSyncPeriod": "0s"}})
        self._plugins_mb, started = 0, time.perf_counter()
        if not (response := self._plane.api.request("POST", f"{_API}/{plural}", body | {"spec": spec})).ok:
            raise BenchError(f"the API server rejected Velero's {kind}: {response.body}")
        status = self.wait_for(f"{plural}/{_NAME}", "Completed")
        return {
            "seconds": round(time.perf_counter() - started, 2),
            "objects": status["progress"]["totalItems"],
            "peak_mb": peak_mb(self._process.pid),
            "plugins_peak_mb": self._plugins_mb,
        }

    def wait_for(self, path: str, phase: str) -> Object:
        """Return an object's status once it has this phase."""
        deadline = time.monotonic() + _TIMEOUT_S
        while (status := self._plane.get(f"{_API}/{path}").get("status", {})).get("phase") != phase:
            has_failed = re.search("Failed|Unavailable", status.get("phase", ""))
            if has_failed or self._process.poll() is not None or time.monotonic() > deadline:
                log = self._log.read_text(errors="replace")[-2000:]
                raise BenchError(f"Velero's {path} did not become {phase}: {status}\n{log}")
            self._sample_plugins()
            time.sleep(_POLL_S)
        return dict(status)

    def _sample_plugins(self) -> None:
        """Note the memory of the plugins, which are processes that the server starts for each operation."""
        with suppress(OSError, IndexError):  # one has just ended; the next sample has the others
            lists = Path(f"/proc/{self._process.pid}/task").glob("*/children")
            total = sum(peak_mb(pid) for each in lists for pid in each.read_text().split())
            self._plugins_mb = max(self._plugins_mb, total)
