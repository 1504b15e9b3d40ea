"""An OpenShift host for testing the backup scripts, with minimal stubs of cluster-backup.sh, oc and crictl.

The script is a small, independently written stand-in for the vendor's. It has the same arguments, file names and
success line, and likewise leaves its files behind when it fails.
"""

import io
import tarfile
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from pathlib import Path

from builders.node_snapshot import PART_BYTES, PendingUpload, presigned
from builders.real_etcd import RealEtcd
from builders.shell import NodeProgram, Shell, toolbox
from holdfast.distributions.openshift.distribution import BACKUP, BUNDLE
from holdfast.runtime.workstation.etcd_binaries import etcd_binary
from holdfast_emulator.pki import issue_ca

STAMP = "2026-11-20_154300"
COMPONENTS = ("etcd", "kube-apiserver", "kube-controller-manager", "kube-scheduler")
ENCRYPTION = (
    '{"kind":"EncryptionConfiguration","resources":[{"resources":["secrets"],"providers":[{"aescbc":{"keys":'
    '[{"name":"7","secret":"c2VjcmV0IGlzIHNlY3VyZQ=="}]}},{"identity":{}}]}]}'
)

# A crictl stub. It also accepts calls that override the pod's ETCDCTL_ENDPOINTS variable.
CRICTL = """
case "$1 $2 $3 $4 $5" in
"ps --name ^{container}\\$ --label io.kubernetes.pod.namespace=openshift-etcd") echo 0123456789abc ;;
"exec 0123456789abc etcdctl "*) shift 3 && exec {etcdctl} "$@" ;;
"exec 0123456789abc env ETCDCTL_ENDPOINTS="*) shift 3; all=$1; shift 2; exec env "$all" {etcdctl} "$@" ;;
"ps --name "*) ;;
*) echo "crictl: $*" >&2 && exit 2 ;;
esac
"""

SCRIPT = """#!/bin/sh
### stand-in for cluster-backup.sh [{flag}] <path>
dirty=""
{parse}
mkdir -p "$1" && cd "$1" || exit 1
{before}
snapshot=snapshot_{stamp}$dirty.db archive=static_kuberesources_{stamp}$dirty.tar.gz
trap 'rm -f "$snapshot" "$archive"' TERM
for each in etcd kube-apiserver kube-controller-manager kube-scheduler; do
	echo "found latest $each: /etc/kubernetes/static-pod-resources/$each-pod-6"
done
cp {archive} "$archive" && chmod 600 "$archive"
{middle}
ETCDCTL_API=3 {etcdctl} --endpoints {endpoint} snapshot save "$PWD/$snapshot" || exit 1
{after}
echo "snapshot db and kube resources are successfully saved to $1"
"""
PARSE_FORCE_FLAG = 'if [ "$1" = --force ]; then dirty=__POSSIBLY_DIRTY__; shift; fi'
OC = "printf '%s\\n' '{http}' '{https}' '{no}'"


def static_resources(components: Iterable[str] = COMPONENTS, *, encryption: str = "") -> bytes:
    """Return an archive of these components at revision 6, each with a pod manifest, a certificate and a key."""
    serving = issue_ca("kube-apiserver-service-network-signer").issue_member("kubernetes.default.svc")
    buffer = io.BytesIO()
    with tarfile.open(fileobj=buffer, mode="w:gz") as archive:

        def add(name: str, content: str) -> None:
            info = tarfile.TarInfo(f"static-pod-resources/{name}")
            data = content.encode()
            info.size, info.mode = len(data), 0o600
            archive.addfile(info, io.BytesIO(data))

        for component in components:
            add(f"{component}-pod-6/{component}-pod.yaml", "kind: Pod\n")
            add(f"{component}-pod-6/secrets/serving/tls.crt", serving.certificate)
            add(f"{component}-pod-6/secrets/serving/tls.key", serving.key)
        if encryption:
            add("kube-apiserver-pod-6/secrets/encryption-config/encryption-config", encryption)
    return buffer.getvalue()


@dataclass
class VendorHost:
    """A host with a stand-in for the vendor's script.

    `before`, `middle` and `after` are sh lines inserted at the script's start, between the archive and the snapshot,
    and before the success line. `supports_force` simulates release 4.6 or later. `container` is where etcdctl runs.
    """

    folder: Path
    etcd: RealEtcd
    shell: Shell = "dash"
    before: str = ""
    middle: str = ""
    after: str = ""
    supports_force: bool = True
    archive: bytes = field(default_factory=static_resources)
    oc: str = OC.format(http="", https="", no="")
    script: str = ""
    container: str = "etcd"

    @property
    def steps(self) -> Path:
        return self.folder / "steps"

    def write_script(self) -> Path:
        """Write cluster-backup.sh and return its path."""
        self.folder.mkdir(exist_ok=True)
        (self.folder / "resources.tar.gz").write_bytes(self.archive)
        path = self.folder / "cluster-backup.sh"
        text = self.script or SCRIPT.format(
            flag="--force" if self.supports_force else "",
            parse=PARSE_FORCE_FLAG if self.supports_force else "",
            before=self.before,
            middle=self.middle,
            after=self.after,
            stamp=STAMP,
            archive=self.folder / "resources.tar.gz",
            etcdctl=etcd_binary("etcdctl"),
            endpoint=self.etcd.client_url,
        )
        path.write_text(text)
        path.chmod(0o755)
        return path

    def backup(self, upload: PendingUpload, *, step: str = "step.1", **values: str) -> NodeProgram:
        status = self.etcd.etcdctl("endpoint", "status")[0]["Status"]
        defaults = {
            "how": "openshift",
            "pod_namespace": "openshift-etcd",
            "etcd_name": "etcd",
            "endpoint": self.etcd.client_url,
            "ca": "",
            "cert": "",
            "key_file": "",
            "member_id": str(status["header"]["member_id"]),
            "expected_bytes": "16000000",
            "part_bytes": str(PART_BYTES),
            "vendor_s": "60",
            "cluster_backup": str(self.write_script()),
        }
        return self._program(BACKUP, step, {**defaults, **values}, {"plan_url": upload.plan_url()})

    def bundle(self, upload: PendingUpload, kept: str, sha256: str, *, step: str = "step.2") -> NodeProgram:
        """Return a program that uploads to the objects `bundle` and `certificates` in the upload's bucket."""
        urls = {
            f"{name}_url": presigned(upload.client, "put_object", Bucket=upload.bucket, Key=name)
            for name in ("bundle", "certificates")
        }
        return self._program(BUNDLE, step, {"kept": kept, "snapshot_sha256": sha256}, urls)

    def _program(
        self, script: tuple[str, ...], step: str, values: Mapping[str, str], secrets: Mapping[str, str]
    ) -> NodeProgram:
        self.steps.mkdir(exist_ok=True)
        tools = self.folder / f"bin-{step}"
        stubs = {"crictl": crictl(self.container), "oc": self.oc}
        path = toolbox(tools, self.shell, stubs=stubs)
        name, *functions = script
        return NodeProgram(name, self.steps / step, self.shell, path, values, secrets, functions=tuple(functions))


def crictl(container: str = "etcd") -> str:
    return CRICTL.replace("{container}", container).replace("{etcdctl}", str(etcd_binary("etcdctl")))
