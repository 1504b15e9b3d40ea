"""Restore downloads: fetched from a real S3 server, verified on the node, installed and rolled back."""

import hashlib
import os
import shutil
import signal
import subprocess
import tarfile
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Any

import pytest

from builders.capabilities import NOBODY, can_chown
from builders.fault_proxy import HttpFault, fault_proxy
from builders.node_snapshot import presigned
from builders.real_etcd import RealEtcd
from builders.restore_node import RestoreNode, snapshot_of
from builders.waiting import wait_for

COMPRESSORS = {"zstd": ["zstd", "-q", "-c"], "gzip": ["gzip", "-c"]}
EVERY_TIME = 99


@pytest.fixture(params=["dash", "busybox"])
def node(request: pytest.FixtureRequest, tmp_path: Path) -> RestoreNode:
    return RestoreNode(tmp_path / "node", request.param)


@pytest.fixture
def dash(tmp_path: Path) -> RestoreNode:
    return RestoreNode(tmp_path / "node", "dash")


@pytest.fixture(scope="module")
def raw(etcd: RealEtcd, tmp_path_factory: pytest.TempPathFactory) -> bytes:
    return snapshot_of(etcd, tmp_path_factory.mktemp("snapshot") / "snapshot.db").read_bytes()


def compress(raw: bytes, compression: str) -> bytes:
    return subprocess.run(COMPRESSORS[compression], input=raw, capture_output=True, check=True, timeout=60).stdout


@dataclass
class ObjectStore:
    """Stores an object in a bucket and returns a presigned URL for it."""

    client: Any
    bucket: str

    def put(self, body: bytes) -> str:
        self.client.put_object(Bucket=self.bucket, Key="object", Body=body)
        return presigned(self.client, "get_object", Bucket=self.bucket, Key="object")


@pytest.fixture
def store(client: Any, bucket: str) -> ObjectStore:
    return ObjectStore(client, bucket)


def snapshot_values(raw: bytes, compression: str = "zstd") -> dict[str, str]:
    return {"sha256": raw[-32:].hex(), "raw_size": str(len(raw)), "compression": compression}


@pytest.mark.parametrize("compression", ["zstd", "gzip"])
def test_downloaded_snapshot_matches_what_etcd_wrote(
    node: RestoreNode, store: ObjectStore, raw: bytes, compression: str
) -> None:
    url = {"snapshot_url": store.put(compress(raw, compression))}
    assert node.run_ok("fetch", url, **snapshot_values(raw, compression)) == {"bytes": len(raw)}
    assert (node.keep / "snapshot.db").read_bytes() == raw
    assert sorted(path.name for path in node.keep.iterdir()) == ["snapshot.db", "snapshot.db-checked"]
    assert (node.keep.stat().st_mode & 0o777, (node.keep / "snapshot.db").stat().st_mode & 0o777) == (0o700, 0o600)


def test_intact_local_snapshot_is_not_downloaded_again(node: RestoreNode, raw: bytes) -> None:
    node.keep.mkdir()
    (node.keep / "snapshot.db").write_bytes(raw)
    assert node.run_ok("fetch", {"snapshot_url": "http://127.0.0.1:1/x"}, **snapshot_values(raw)) == {"bytes": len(raw)}


def test_damaged_local_snapshot_is_downloaded_again(node: RestoreNode, store: ObjectStore, raw: bytes) -> None:
    node.keep.mkdir()
    (node.keep / "snapshot.db").write_bytes(raw[:-1] + b"x")
    node.run_ok("fetch", {"snapshot_url": store.put(compress(raw, "zstd"))}, **snapshot_values(raw))
    assert (node.keep / "snapshot.db").read_bytes() == raw


def test_a_download_is_hashed_once_unless_it_changes(dash: RestoreNode, store: ObjectStore, raw: bytes) -> None:
    calls, url = dash.folder / "hashed", {"snapshot_url": store.put(compress(raw, "zstd"))}
    dash.stubs = {"sha256sum": f"echo >>{calls}; exec {shutil.which('sha256sum')}"}
    for _ in range(2):
        dash.run_ok("fetch", url, **snapshot_values(raw))
    dash.write_data()
    dash.run_ok("rebuild", sha256=raw[-32:].hex())
    assert calls.read_text() == "\n"
    with (dash.keep / "snapshot.db").open("r+b") as file:
        file.write(b"x")
    assert dash.run("rebuild", sha256=raw[-32:].hex(), token="another").code == "restore_snapshot_differs"


def test_wrong_or_invalid_snapshot_is_discarded(node: RestoreNode, store: ObjectStore, raw: bytes) -> None:
    flipped = bytearray(raw)
    flipped[5000] ^= 1
    for body in (
        compress(bytes(flipped), "zstd"),
        compress(raw[:-32], "zstd"),
        compress(raw, "zstd")[:-100],
        b"x" * 100,
    ):
        result = node.run("fetch", {"snapshot_url": store.put(body)}, **snapshot_values(raw))
        assert result.code == "restore_snapshot_differs"
        assert not (node.keep / "snapshot.db").exists()
    node.run_ok("forget_new")
    assert not node.keep.exists()


@pytest.mark.parametrize(
    ("fault", "code"),
    [
        (HttpFault("GET", "object", "answer", EVERY_TIME, 403, "AccessDenied"), "download_denied"),
        (HttpFault("GET", "object", "answer", EVERY_TIME, 400, "ExpiredToken"), "download_url_expired"),
        (HttpFault("GET", "object", "answer", EVERY_TIME, 404, "NoSuchKey"), "download_gone"),
        (HttpFault("GET", "object", "answer", EVERY_TIME, 503, "SlowDown"), "download_unreachable"),
        (HttpFault("GET", "object", "cut", EVERY_TIME), "download_unreachable"),
    ],
    ids=lambda value: value if isinstance(value, str) else value.action,
)
def test_each_store_error_has_its_own_code(
    dash: RestoreNode, store: ObjectStore, s3_url: str, raw: bytes, fault: HttpFault, code: str
) -> None:
    with fault_proxy(s3_url, [fault]) as proxy:
        url = store.put(compress(raw, "zstd")).replace(s3_url, proxy.url)
        result = dash.run("fetch", {"snapshot_url": url}, **snapshot_values(raw))
    assert result.code == code
    assert "Signature" not in str(result)


def test_transient_failures_are_retried(node: RestoreNode, store: ObjectStore, s3_url: str, raw: bytes) -> None:
    with fault_proxy(s3_url, [HttpFault("GET", "object", "cut", 2)]) as proxy:
        url = store.put(compress(raw, "zstd")).replace(s3_url, proxy.url)
        node.run_ok("fetch", {"snapshot_url": url}, **snapshot_values(raw))


def test_malformed_url_is_rejected(dash: RestoreNode, raw: bytes) -> None:
    result = dash.run("fetch", {"snapshot_url": 'http://host/x" -o "/etc/passwd'}, **snapshot_values(raw))
    assert result.code == "download_plan_invalid"


def test_low_disk_space_is_reported_before_the_download(node: RestoreNode, raw: bytes) -> None:
    values = snapshot_values(raw) | {"raw_size": str(1 << 60)}
    assert node.run("fetch", {"snapshot_url": "http://127.0.0.1:1/x"}, **values).code == "restore_disk_full"


def test_disk_filling_up_during_the_download_is_reported(dash: RestoreNode, store: ObjectStore, raw: bytes) -> None:
    dash.stubs = {"zstd": "head -c 1000; echo 'zstd: error 70 : Write error : No space left on device' >&2; exit 70"}
    result = dash.run("fetch", {"snapshot_url": store.put(compress(raw, "zstd"))}, **snapshot_values(raw))
    assert result.code == "restore_disk_full"


def test_missing_decompression_tool_is_reported(dash: RestoreNode, store: ObjectStore, raw: bytes) -> None:
    dash.without = ("zstd",)
    result = dash.run("fetch", {"snapshot_url": store.put(compress(raw, "zstd"))}, **snapshot_values(raw))
    assert result.code == "node_tool_missing"


def test_killed_download_starts_over(dash: RestoreNode, store: ObjectStore, raw: bytes) -> None:
    url = {"snapshot_url": store.put(compress(raw, "zstd"))}
    dash.stubs = {"zstd": "head -c 100000; sleep 60"}
    program = dash.program("fetch", url, **snapshot_values(raw))
    part = dash.keep / "snapshot.db.new"
    with program.start() as process:
        wait_for(lambda: part.exists() and part.stat().st_size, "a part of the snapshot")
        os.killpg(process.pid, signal.SIGKILL)
        process.communicate(timeout=20)
    dash.stubs = {}
    dash.run_ok("fetch", url, **snapshot_values(raw))
    assert sorted(path.name for path in dash.keep.iterdir()) == ["snapshot.db", "snapshot.db-checked"]


@dataclass
class Bundle:
    """Builds a secrets bundle of one directory, with absolute paths as bundle.sh stores them."""

    node: RestoreNode
    compression: str = "zstd"

    @property
    def etc(self) -> Path:
        return self.node.folder / "kubernetes"

    def make(self, store: ObjectStore) -> tuple[dict[str, str], dict[str, str]]:
        source = self.node.folder / "source"
        (source / "pki/etcd").mkdir(parents=True, mode=0o755)
        for name, text, mode in (
            ("pki/ca.key", "new key", 0o600),
            ("pki/etcd/ca.crt", "new certificate", 0o644),
            ("admin.conf", "same", 0o600),
            ("my file.conf", "new", 0o640),
        ):
            (source / name).write_text(text)
            (source / name).chmod(mode)
        (source / "kubelet.conf").symlink_to("admin.conf")
        archive = self.node.folder / "bundle.tar"
        with tarfile.open(archive, "w") as tar:
            tar.add(source, arcname=str(self.etc).lstrip("/"))
            for name in ("etcd.yaml", "kube-vip.yaml"):
                file = self.node.folder / name
                file.write_text(f"new {name}")
                tar.add(file, arcname=f"{self.node.manifests}/{name}".lstrip("/"))
        body = compress(archive.read_bytes(), self.compression)
        archive.unlink()
        values = {"bundle_sha256": hashlib.sha256(body).hexdigest(), "compression": self.compression}
        return {"bundle_url": store.put(body)}, values

    def prepare_node(self) -> None:
        """Stop the pods and create the node's files: one equal to the bundle's, one different and one symlink."""
        self.node.run_ok("stop_pods")
        (self.etc / "pki").mkdir(parents=True)
        (self.etc / "pki/ca.key").write_text("old key")
        (self.etc / "admin.conf").write_text("same")
        (self.etc / "admin.conf").chmod(0o600)
        (self.etc / "kubelet.conf").symlink_to("elsewhere.conf")
        (self.etc / "mine.conf").write_text("mine")

    def file_contents(self) -> dict[str, str]:
        roots = (self.etc, self.node.aside, self.node.manifests)
        paths = [path for root in roots for path in root.rglob("*") if path.is_symlink() or path.is_file()]
        return {
            str(path.relative_to(self.node.folder)): str(path.readlink()) if path.is_symlink() else path.read_text()
            for path in paths
        }


@pytest.mark.parametrize("compression", ["zstd", "gzip"])
def test_bundle_is_installed_and_replaced_files_are_kept(
    node: RestoreNode, store: ObjectStore, compression: str
) -> None:
    bundle = Bundle(node, compression)
    url, values = bundle.make(store)
    bundle.prepare_node()
    assert node.run_ok("fetch_bundle", url, **values) == {"files": 7}
    assert node.run_ok("fetch_bundle", {"bundle_url": "http://127.0.0.1:1/x"}, **values) == {"files": 7}
    for _ in range(2):
        assert node.run_ok("swap_files") == {"files": 7, "kept": 3}
    aside = node.aside.name
    assert bundle.file_contents() == {
        "kubernetes/pki/ca.key": "new key",
        "kubernetes/pki/etcd/ca.crt": "new certificate",
        "kubernetes/admin.conf": "same",
        "kubernetes/my file.conf": "new",
        "kubernetes/kubelet.conf": "admin.conf",
        "kubernetes/mine.conf": "mine",
        f"{aside}/etcd.yaml": "new etcd.yaml",
        f"{aside}/kube-apiserver.yaml": "kind: Pod # kube-apiserver\n",
        "manifests/kube-vip.yaml": "new kube-vip.yaml",
    }
    assert (bundle.etc / "pki/ca.key").stat().st_mode & 0o777 == 0o600
    assert (bundle.etc / "pki/etcd").stat().st_mode & 0o777 == 0o755
    assert (bundle.etc / "my file.conf").stat().st_mode & 0o777 == 0o640
    old = node.keep / "old-files"
    assert (old / str(bundle.etc / "pki/ca.key").lstrip("/")).read_text() == "old key"
    node.run_ok("forget_new")
    assert sorted(path.name for path in node.keep.iterdir()) == ["brought", "old-files"]


def test_with_the_nodes_own_data_only_missing_files_are_installed(node: RestoreNode, store: ObjectStore) -> None:
    bundle = Bundle(node)
    url, values = bundle.make(store)
    bundle.prepare_node()
    before = bundle.file_contents()
    node.run_ok("fetch_bundle", url, **values)
    for _ in range(2):
        node.run_ok("swap_files", only_missing="1")
    changed = {name for name, content in bundle.file_contents().items() if before.get(name) != content}
    dangling = "kubernetes/kubelet.conf"
    assert changed == {"kubernetes/pki/etcd/ca.crt", "kubernetes/my file.conf", "manifests/kube-vip.yaml", dangling}
    node.run_ok("put_files_back")
    assert bundle.file_contents() == before


def test_a_second_manifest_of_a_stopped_pod_is_not_installed(node: RestoreNode) -> None:
    node.run_ok("stop_pods")
    bundled = node.keep / f"files/tree{node.manifests}"
    bundled.mkdir(parents=True)
    for file, pod in (("etcd.yaml", "etcd"), ("etcd.yaml.bak", "etcd"), ("events.yaml", "etcd-events")):
        (bundled / file).write_text(f"metadata:\n  name: {pod}\n")
    node.run_ok("swap_files")
    assert [each.name for each in node.manifests.iterdir()] == ["events.yaml"]


def test_rollback_restores_the_original_files(node: RestoreNode, store: ObjectStore) -> None:
    bundle = Bundle(node)
    url, values = bundle.make(store)
    bundle.prepare_node()
    before = bundle.file_contents()
    node.run_ok("fetch_bundle", url, **values)
    assert node.run_ok("put_files_back") == {"files": 0}
    assert bundle.file_contents() == before
    node.run_ok("swap_files")
    for files in (3, 0):
        assert node.run_ok("put_files_back") == {"files": files}
        assert bundle.file_contents() == before
    assert not (bundle.etc / "pki/etcd").exists()
    assert [path.name for path in node.keep.iterdir()] == ["files"], "no copies of keys may remain"
    node.run_ok("swap_files")
    node.run_ok("put_files_back")
    node.run_ok("forget_new")
    assert not node.keep.exists()
    assert bundle.file_contents() == before


def test_failed_file_rollback_can_be_retried_later(node: RestoreNode, store: ObjectStore) -> None:
    """The disk was full. Before the retry, the rest is rolled back: downloads are removed and pods started."""
    bundle = Bundle(node)
    url, values = bundle.make(store)
    bundle.prepare_node()
    before = bundle.file_contents()
    node.run_ok("fetch_bundle", url, **values)
    node.run_ok("swap_files")
    node.stubs = {"cp": "echo 'cp: error writing: No space left on device' >&2; exit 1"}
    assert node.run("put_files_back").code == "restore_disk_full"
    node.stubs = {}
    node.run_ok("forget_new")
    node.run_ok("start_pods")
    assert bundle.file_contents()["kubernetes/pki/ca.key"] == "new key"
    assert node.run_ok("put_files_back") == {"files": 3}
    assert bundle.file_contents() == {name.replace(node.aside.name, "manifests"): text for name, text in before.items()}
    node.run_ok("forget_new")
    assert not node.keep.exists()


def test_rollback_removes_added_manifests_even_after_the_pods_started(node: RestoreNode, store: ObjectStore) -> None:
    bundle = Bundle(node)
    url, values = bundle.make(store)
    (node.manifests / "etcd.yaml").unlink()
    node.run_ok("fetch_bundle", url, **values)
    node.run_ok("swap_files")
    pods = f"etcd {node.manifests}/etcd.yaml"
    node.run_ok("start_pods", pods=pods)
    node.run_ok("put_files_back", pods=pods)
    assert [path.name for path in node.manifests.iterdir()] == ["kube-apiserver.yaml"]


def test_new_directory_gets_the_owner_from_the_bundle_and_is_relabelled(node: RestoreNode, store: ObjectStore) -> None:
    bundle = Bundle(node)
    url, values = bundle.make(store)
    bundle.prepare_node()
    labelled = node.folder / "labelled"
    node.stubs = {"restorecon": f'echo "$1" >>{labelled}'}
    node.run_ok("fetch_bundle", url, **values)
    owner = NOBODY if can_chown() else os.getuid()
    os.chown(node.keep / "files/tree" / str(bundle.etc / "pki/etcd").lstrip("/"), owner, -1)
    node.run_ok("swap_files")
    assert (bundle.etc / "pki/etcd").stat().st_uid == owner
    assert str(bundle.etc / "pki/etcd") in labelled.read_text().splitlines()


def test_truncated_list_of_added_files_is_harmless(node: RestoreNode, store: ObjectStore) -> None:
    """The disk filled up in the middle of a line."""
    bundle = Bundle(node)
    url, values = bundle.make(store)
    bundle.prepare_node()
    before = bundle.file_contents()
    node.run_ok("fetch_bundle", url, **values)
    (node.keep / "brought").write_text(f"{bundle.etc}")
    node.run_ok("swap_files")
    node.run_ok("put_files_back")
    assert bundle.file_contents() == before


def test_killed_file_swap_can_be_finished_or_rolled_back(node: RestoreNode, store: ObjectStore) -> None:
    bundle = Bundle(node)
    url, values = bundle.make(store)
    bundle.prepare_node()
    before = bundle.file_contents()
    node.run_ok("fetch_bundle", url, **values)
    real = 'exec $(PATH=/usr/bin:/bin command -v mv) "$@"'
    for after in (1, 2, 4, 6):
        count = '"$(wc -l <"${0%/*}/calls")"'
        node.stubs = {"mv": f'echo >>"${{0%/*}}/calls"; [ {count} -le {after} ] || sleep 60; {real}'}
        program = node.program("swap_files")
        calls = Path(program.path) / "calls"
        with program.start() as process:
            wait_for(partial(called_more_than, calls, after), "mv to hang")
            os.killpg(process.pid, signal.SIGKILL)
            process.communicate(timeout=20)
        node.stubs = {}
        node.run_ok("put_files_back")
        assert bundle.file_contents() == before
    node.run_ok("swap_files")
    assert bundle.file_contents()["kubernetes/pki/ca.key"] == "new key"


def called_more_than(calls: Path, times: int) -> bool:
    return calls.exists() and len(calls.read_text()) > times


def test_bundle_with_a_different_hash_is_not_unpacked(node: RestoreNode, store: ObjectStore) -> None:
    url, values = Bundle(node).make(store)
    assert node.run("fetch_bundle", url, **values | {"bundle_sha256": "0" * 64}).code == "restore_bundle_differs"
    assert node.run("swap_files").code == "restore_bundle_missing"
    node.run_ok("forget_new")
    assert not node.keep.exists()


def test_invalid_bundle_is_reported(node: RestoreNode, store: ObjectStore) -> None:
    body = b"no archive"
    values = {"bundle_sha256": hashlib.sha256(body).hexdigest(), "compression": "zstd"}
    assert node.run("fetch_bundle", {"bundle_url": store.put(body)}, **values).code == "restore_bundle_differs"
    body = compress(b"no archive" * 1000, "zstd")
    values["bundle_sha256"] = hashlib.sha256(body).hexdigest()
    assert node.run("fetch_bundle", {"bundle_url": store.put(body)}, **values).code == "restore_bundle_differs"


def test_directory_is_not_replaced_by_a_file_from_the_bundle(dash: RestoreNode, store: ObjectStore) -> None:
    bundle = Bundle(dash)
    url, values = bundle.make(store)
    (bundle.etc / "admin.conf").mkdir(parents=True)
    (bundle.etc / "admin.conf/notes").write_text("mine")
    dash.run_ok("fetch_bundle", url, **values)
    assert dash.run("swap_files").code == "restore_layout_unsupported"
    assert (bundle.etc / "admin.conf/notes").read_text() == "mine"


def test_empty_directory_left_by_the_container_runtime_is_replaced(node: RestoreNode, store: ObjectStore) -> None:
    bundle = Bundle(node)
    url, values = bundle.make(store)
    (bundle.etc / "admin.conf").mkdir(parents=True)
    node.run_ok("fetch_bundle", url, **values)
    node.run_ok("swap_files")
    assert (bundle.etc / "admin.conf").is_file()
