"""Runs node_scripts/snapshot.sh with a prepared upload, and an etcd that a stub crictl presents as a container."""

import hashlib
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from builders.fault_proxy import FaultProxy
from builders.real_etcd import RealEtcd
from builders.shell import NodeProgram, Shell, toolbox
from builders.waiting import wait_for
from holdfast.runtime.workstation.etcd_binaries import etcd_binary

# Small parts keep the tests fast.
PART_BYTES, REAL_PART_BYTES = 512 * 1024, 8 * 1024 * 1024
KEY = "c/b/snapshot.db.zst"

# A crictl stub for the script's two calls, with everything in kube-system. As with kubeadm, the data directory has the
# same path in the container and on the host.
CRICTL = """
case "$1 $2 $3 $4 $5" in
"ps --name ^etcd\\$ --label io.kubernetes.pod.namespace=kube-system") echo 0123456789abc ;;
"exec 0123456789abc etcdctl "*) shift 3 && exec {etcdctl} "$@" ;;
*) echo "crictl: $*" >&2 && exit 2 ;;
esac
"""


def crictl(etcdctl: str | Path | None = None) -> str:
    return CRICTL.format(etcdctl=etcdctl or etcd_binary("etcdctl"))


def presigned(client: Any, operation: str, **parameters: Any) -> str:
    return str(client.generate_presigned_url(operation, Params=parameters, ExpiresIn=900))


@dataclass
class PendingUpload:
    """A multipart upload with its list of presigned URLs, as backup/node_snapshot.py creates them."""

    client: Any
    bucket: str
    count: int = 6
    upload_id: str = ""
    lines: list[str] = field(default_factory=list)

    def __post_init__(self) -> None:
        self.upload_id = self.client.create_multipart_upload(Bucket=self.bucket, Key=KEY)["UploadId"]
        self.lines = [
            presigned(
                self.client, "upload_part", Bucket=self.bucket, Key=KEY, UploadId=self.upload_id, PartNumber=number
            )
            for number in range(1, self.count + 1)
        ]

    def plan_url(self) -> str:
        self.client.put_object(Bucket=self.bucket, Key="upload.txt", Body="".join(f"{line}\n" for line in self.lines))
        return presigned(self.client, "get_object", Bucket=self.bucket, Key="upload.txt")

    def renewal(self) -> str:
        """Return the last line of a URL list that is refreshed while the node works."""
        return f"renew {presigned(self.client, 'get_object', Bucket=self.bucket, Key='upload.txt')}"

    def parts(self) -> list[dict[str, Any]]:
        response = self.client.list_parts(Bucket=self.bucket, Key=KEY, UploadId=self.upload_id)
        return list(response.get("Parts", ()))

    def complete(self) -> bytes:
        """Complete the upload from the parts received, and return the object's bytes."""
        parts = [{"PartNumber": part["PartNumber"], "ETag": part["ETag"]} for part in self.parts()]
        self.client.complete_multipart_upload(
            Bucket=self.bucket, Key=KEY, UploadId=self.upload_id, MultipartUpload={"Parts": parts}
        )
        return bytes(self.client.get_object(Bucket=self.bucket, Key=KEY)["Body"].read())


@dataclass
class SnapshotNode:
    """A node with a running etcd. `program` builds a step, whose folder determines the file name in the container."""

    folder: Path
    etcd: RealEtcd
    shell: Shell
    part_bytes: int = PART_BYTES

    @property
    def data(self) -> Path:
        return self.folder / "data"

    def saved_file_values(self) -> dict[str, Any]:
        """Return values that upload a small saved file, which is faster for tests that do not need etcd."""
        self.data.mkdir(exist_ok=True)
        body = bytes(128 * 512)
        file = self.data / "saved.db"
        file.write_bytes(body + hashlib.sha256(body).digest())
        return {"how": "file", "file": str(file), "expected_bytes": str(len(body))}

    def program(
        self,
        upload: PendingUpload,
        *,
        without: tuple[str, ...] = (),
        stubs: dict[str, str] | None = None,
        environment: dict[str, str] | None = None,
        **values: str,
    ) -> NodeProgram:
        self.data.mkdir(exist_ok=True)
        path = toolbox(self.folder / "bin", self.shell, without=without, stubs={"crictl": crictl(), **(stubs or {})})
        member = {"how": "container", "etcd_name": "etcd", "endpoint": self.etcd.client_url, "member_id": ""}
        files = {"host_data_dir": str(self.data), "data_dir": str(self.data), "file": ""}
        tls = {"ca": "", "cert": "", "key_file": ""}
        sizes = {"expected_bytes": "16000000", "part_bytes": str(self.part_bytes)}
        defaults = member | files | tls | sizes
        return NodeProgram(
            "snapshot",
            self.folder / "step.1",
            self.shell,
            path,
            {**defaults, **values},
            {"plan_url": upload.plan_url()},
            environment or {},
        )


def blocking_crictl(release_file: Path) -> dict[str, str]:
    """Return a crictl stub that blocks `snapshot save` until the file `release_file` exists."""
    script = f"""exec_etcdctl() {{
case "$*" in *" snapshot save "*) until [ -e {release_file} ]; do sleep 0.1; done ;; esac
exec {etcd_binary("etcdctl")} "$@"
}}
"""
    return {"crictl": script + CRICTL.replace("exec {etcdctl}", "exec_etcdctl")}


def count_list_requests(proxy: FaultProxy) -> int:
    """Return how often the node has fetched the URL list."""
    return sum(each.startswith("GET") and "upload.txt" in each for each in proxy.requests)


def wait_for_list_refresh(proxy: FaultProxy) -> None:
    """Wait until the node has fetched the current list. This takes two requests, as one may already be in flight."""
    before = count_list_requests(proxy)
    wait_for(lambda: count_list_requests(proxy) >= before + 2, "two more requests for the URL list")
