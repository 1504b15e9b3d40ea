"""An OpenShift control-plane host for testing the restore scripts.

It has the host's folders, stand-ins for the vendor's scripts, a crictl that lists each container with a manifest, and
an `oc` that responds from files that the test writes. A patch takes effect only while the API is up.
"""

import hashlib
import io
import json
import tarfile
from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from builders.restore_node import RestoreProgram, variables
from builders.shell import ScriptResult, Shell, toolbox
from holdfast.distributions import REPORTS

RUN = "prod-20261120T154300Z-1a2b3c"
NAME = "master-1.prod.example"
STAMP = "2026-11-20_154300"
SNAPSHOT, BUNDLE = f"snapshot_{STAMP}.db", f"static_kuberesources_{STAMP}.tar.gz"
COMPONENTS = ("etcd", "kube-apiserver", "kube-controller-manager", "kube-scheduler")
CONNECTION_REFUSED = "The connection to the server localhost:6443 was refused - did you specify the right host or port?"

# Files in "stuck" name containers that do not stop. If "silent" exists, the runtime times out.
# "listed.NAME" has the JSON that lists the containers with that name.
_CRICTL = """
[ ! -e {folder}/silent ] || {{ echo "crictl: deadline exceeded" >&2; exit 1; }}
list_id() {{ [ ! -f {folder}/manifests/$1-pod.yaml ] && [ ! -f {folder}/stuck/$2 ] || echo "0123456789ab$2"; }}
case "$*" in
"ps -q") echo 0123456789ab ;;
"ps --label io.kubernetes.container.name="*" -o json")
	cat {folder}/listed.${{3#*=}} 2>/dev/null || echo '{{"containers": []}}'
	;;
"ps --label io.kubernetes.container.name=etcd"*" -q")
	name=${{3#*=}}
	list_id etcd "$name"
	;;
"ps --label io.kubernetes.container.name="*" -q") name=${{3#*=}} && list_id "$name" "$name" ;;
"ps --name ^etcd\\$ "*) list_id etcd etcd ;;
"pods -q --state ready --namespace openshift-etcd --name ^etcd-{name}\\$") cat {folder}/sandboxes 2>/dev/null ;;
"exec 0123456789abetcd etcdctl version") echo "etcdctl version: 3.5.18" ;;
"exec 0123456789abetcd env ETCDCTL_ENDPOINTS="*" etcdctl "*) shift 5; exec sh {folder}/etcdctl "$@" ;;
*) echo "crictl: $*" >&2; exit 2 ;;
esac
exit 0
"""
_OC = """
state={folder}/api
[ ! -e $state/down ] || {{ echo "{refused}" >&2; exit 1; }}
answer() {{ [ -f "$state/$1" ] || {{ echo "Error from server (NotFound): $1" >&2; exit 1; }}; cat "$state/$1"; }}
echo "$*" >>$state/asked
case "$*" in
*"get --raw /readyz") answer readyz ;;
*"get pods -n openshift-etcd"*) answer pods ;;
*"get pods -A "*) answer all-pods ;;
*"get nodes "*) answer nodes ;;
*"get clusteroperators "*) answer operators ;;
*"get proxy cluster "*) case "$*" in *.httpsProxy*) cat $state/proxy 2>/dev/null ;; esac; exit 0 ;;
*"patch "*) printf '%s\\n' "$*" >>$state/patches; sh $state/on-patch "$@" || exit; echo patched ;;
*"get etcd cluster -o jsonpath={{.spec.unsupportedConfigOverrides.useUnsup"*) cat $state/override 2>/dev/null; exit 0 ;;
*"get etcd cluster -o jsonpath={{.spec.unsupportedConfigOverrides}}") answer overrides ;;
*"NodeInstallerProgressing"*.reason*) shift 4; answer $1.reason ;;
*"NodeInstallerProgressing"*.message*) shift 4; answer $1.message ;;
*) echo "oc: $*" >&2; exit 2 ;;
esac
"""


def archive(*, without: str = "") -> bytes:
    """Return an archive like the vendor's: four components and their manifests, below static-pod-resources."""
    body = io.BytesIO()
    with tarfile.open(fileobj=body, mode="w:gz") as tar:
        for number, component in enumerate((each for each in COMPONENTS if each != without), start=5):
            for name in (f"{component}-pod.yaml", "configmaps/config/config.yaml"):
                entry = tarfile.TarInfo(f"static-pod-resources/{component}-pod-{number}/{name}")
                text = f"kind: Pod # {component}\n".encode()
                entry.size = len(text)
                tar.addfile(entry, io.BytesIO(text))
    return body.getvalue()


def snapshot() -> bytes:
    """Return a fake snapshot that is not a database but ends in a valid hash."""
    body = b"snapshot".ljust(1024, b"\0")
    return body + hashlib.sha256(body).digest()


@dataclass
class OpenShiftNode:
    """`run("stop_pod")` runs a script from openshift/ with default variables, which keywords override."""

    folder: Path
    shell: Shell
    stubs: dict[str, str] = field(default_factory=dict)

    def __post_init__(self) -> None:
        for each in ("manifests", "stuck", "api", "vendor"):
            (self.folder / each).mkdir(parents=True)
        for component in COMPONENTS:
            (self.manifest(component)).write_text(f"kind: Pod # {component}\n")
        (self.folder / "api/on-patch").write_text("exit 0\n")
        for part in ("snap", "wal"):
            (self.data / "member" / part).mkdir(parents=True)
        (self.data / "member/snap/db").write_text("old")
        for script in ("cluster-restore.sh", "disable-etcd.sh", "quorum-restore.sh"):
            self.write_script(script, "exit 0")

    @property
    def data(self) -> Path:
        return self.folder / "etcd"

    @property
    def backup_dir(self) -> Path:
        return self.folder / "etcd-backup"

    @property
    def keep(self) -> Path:
        return self.folder / "old" / RUN

    @property
    def stage(self) -> Path:
        return self.folder / "stage"

    @property
    def aside(self) -> Path:
        return self.folder / f"holdfast-{RUN}"

    @property
    def stopped_dir(self) -> Path:
        return self.folder / "manifests-stopped"

    def manifest(self, component: str = "etcd") -> Path:
        return self.folder / "manifests" / f"{component}-pod.yaml"

    def write_script(self, name: str, text: str) -> None:
        path = self.folder / "vendor" / name
        path.write_text(f"#!/bin/sh\n{text}\n")
        path.chmod(0o755)

    def stage_backup(self) -> dict[str, str]:
        """Stage a snapshot and an archive as if fetched, and return the values for cluster_restore."""
        self.stage.mkdir(exist_ok=True)
        (self.stage / SNAPSHOT).write_bytes(snapshot())
        (self.stage / BUNDLE).write_bytes(archive())
        return {"sha256": hashlib.sha256(snapshot()[:-32]).hexdigest()}

    def set_oc_response(self, name: str, text: str) -> None:
        """Set a response of `oc`. See the stub above for the names."""
        (self.folder / "api" / name).write_text(text)

    def patches(self) -> list[dict[str, Any]]:
        path = self.folder / "api/patches"
        lines = path.read_text().splitlines() if path.exists() else []
        return [json.loads(line[line.index("{") :]) for line in lines]

    def values(self, script: str, **changes: str) -> dict[str, str]:
        defaults = {
            "data_dir": str(self.data),
            "backup_dir": str(self.backup_dir),
            "stopped_dir": str(self.stopped_dir),
            "keep": str(self.keep),
            "aside": str(self.aside),
            "stage": str(self.stage),
            "snapshot": SNAPSHOT,
            "bundle": BUNDLE,
            "sha256": "0" * 64,
            "bundle_sha256": "0" * 64,
            "raw_size": str(len(snapshot())),
            "compression": "zstd",
            "scripts": "cluster-restore.sh",
            "components": "etcd",
            "node_name": NAME,
            "node_names": NAME,
            "limit_s": "1",
            "success": "starting restore-etcd static pod",
            "how": "openshift",
            "etcd_name": "etcd",
            "endpoint": "https://10.0.0.1:2379",
            "ca": "",
            "cert": "",
            "key_file": "",
            "pod_namespace": "openshift-etcd",
            "revision": "0",
            "old_cluster": "",
            "alone": "",
            "stable_s": "2",
            "kind": "etcd",
            "reason": f"recovery-{RUN}",
        }
        extras = {name: value for name, value in changes.items() if name not in defaults}
        return {name: (defaults | changes)[name] for name in variables(script)[0]} | extras

    def program(self, name: str, secrets: Mapping[str, str] | None = None, /, **changes: str) -> RestoreProgram:
        script = f"openshift/{name}"
        bin_dir = self.folder / f"bin.{len(list(self.folder.glob('bin.*')))}"
        stubs = {
            "crictl": _CRICTL.format(folder=self.folder, name=NAME),
            "oc": _OC.format(folder=self.folder, refused=CONNECTION_REFUSED),
            "timeout": 'exec /usr/bin/timeout "$@"',
            "id": "echo 0",
            **self.stubs,
        }
        values = {
            "manifests": str(self.folder / "manifests"),
            "vendor_bin": str(self.folder / "vendor"),
            "proxy_file": str(self.folder / "proxy.env"),
            "every_s": "1",
            **self.values(script, **changes),
        }
        path = toolbox(bin_dir, self.shell, stubs=stubs)
        return RestoreProgram(script, self.folder / f"step.{bin_dir.name}", self.shell, path, values, secrets or {})

    def run(self, name: str, secrets: Mapping[str, str] | None = None, /, **changes: str) -> ScriptResult:
        return self.program(name, secrets, **changes).run()

    def run_ok(self, name: str, secrets: Mapping[str, str] | None = None, /, **changes: str) -> dict[str, Any]:
        """Run a script, assert that it succeeds with a valid report, and return the report."""
        result = self.run(name, secrets, **changes)
        assert result.exit_code == 0, result
        REPORTS[f"openshift/{name}"].model_validate(result.report)
        return result.report
