"""What earlier releases stored, as recorded in tests/data/releases.

To add a release: PYTHONPATH=tests python -m builders.stored_releases COMMIT
"""

import json
import shlex
import signal
import sqlite3
import sys
import tarfile
from contextlib import AbstractContextManager, closing
from dataclasses import asdict, dataclass
from datetime import UTC, datetime, timedelta
from pathlib import Path
from tempfile import TemporaryDirectory

import yaml

from builders.folder_user import FolderUser
from builders.minio import minio_site
from builders.real_etcd import restore, running_etcd, small_snapshot
from builders.release import last_release
from builders.s3_server import new_bucket
from builders.sites import REGION, Site
from builders.ssh_keys import CLIENT
from builders.waiting import wait_for
from holdfast_emulator.machines.kubeadm import KubeadmCluster, kubeadm_machines

RECORDINGS = Path(__file__).parents[1] / "data/releases"
CONFIG_MAPS = "/registry/configmaps/default/"
# Earlier releases had no encrypted copy, and could not recover from a store.
_COPIES_SINCE = (0, 10)
# The hourly job that signs the log and records its timelines.
_ROLL_UP = """
import os, pathlib
from holdfast.continuous.rollup import roll_up
from holdfast.runtime.data_folder.folder import DataFolder
roll_up(DataFolder(pathlib.Path(os.environ["HOLDFAST_DATA"]), print).services, "prod-1")
"""
# Most of the test snapshot, which a recording holds up to nine times.
_BULK = ("apiextensions", "apiregistration", "clusterrole", "controllerrevisions", "flowschemas", "pods/", "secrets/")


@dataclass(frozen=True)
class Story:
    """A cluster's history. The ConfigMap `kept` is only in the log, at `revision`; `undone` came after that."""

    backups: list[str]
    held: str
    restore: str
    revision: int


def unpack(version: str, folder: Path) -> dict[str, Story]:
    """Extract a recording. Return the stories of `folder`, `copy` and `store`, as far as the release had them."""
    with tarfile.open(RECORDINGS / f"{version}.tar.xz") as archive:
        archive.extractall(folder, filter="tar")
    return {name: Story(**story) for name, story in json.loads((folder / "stories.json").read_text()).items()}


def export_keys(site: Site) -> str:
    """Return the start of a shell command that reaches the store."""
    keys = json.loads(site.keys)
    bundle = f" AWS_CA_BUNDLE={site.ca_file}" if site.ca_file else ""
    variables = f"AWS_ACCESS_KEY_ID={keys['access_key']} AWS_SECRET_ACCESS_KEY={keys['secret_key']}{bundle}"
    return f"unset AWS_PROFILE; export {variables};"


def _tiny_cluster(work: Path) -> AbstractContextManager[KubeadmCluster]:
    work.mkdir(exist_ok=True)
    (work / "small.db").write_bytes(small_snapshot())
    restore(work / "small.db", work / "etcd").check_returncode()
    with running_etcd(work / "etcd") as etcd:
        for prefix in _BULK:
            etcd.etcdctl("del", "--prefix", f"/registry/{prefix}")
        etcd.etcdctl("compact", "--physical", str(etcd.hash_kv().revision))
        etcd.put("compact_rev_key", b"0")
        etcd.etcdctl("defrag")
        snapshot = etcd.snapshot(work / "tiny.db").read_bytes()
    return kubeadm_machines(work / "nodes", snapshot, CLIENT.public, 1, api=True)


def _write(cluster: KubeadmCluster, name: str) -> int:
    content = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name, "namespace": "default"}}
    return cluster.writer().put(f"{CONFIG_MAPS}{name}".encode(), json.dumps(content).encode())


def _live(user: FolderUser, cluster: KubeadmCluster) -> Story:
    """Capture a log, hold its backup, and restore that backup."""

    def log_end() -> int:
        ranges = user.json("timeline prod-1 --limit 0")["ranges"]
        return int(ranges[-1]["last_revision"]) if ranges else 0

    with user.start("scheduler") as scheduler:
        try:
            wait_for(
                lambda: [run["status"] for run in user.json("run list prod-1")["runs"]] == ["succeeded"],
                "a backup",
                180,
            )
            revision, last = _write(cluster, "kept"), _write(cluster, "undone")
            wait_for(lambda: log_end() >= last, "the capture", 180)
        finally:
            scheduler.send_signal(signal.SIGINT)
    (held,) = user.verified_backups()
    user.shell(f"holdfast backup hold prod-1 {held} --reason audit")
    run = user.json(f"restore run prod-1 {held} --allow cluster_healthy --exact")["started"]["run_id"]
    user.shell(f"holdfast restore approve {run} --confirm prod-1")
    user.shell(f"python -c {shlex.quote(_ROLL_UP)}")
    return Story(user.verified_backups(), held, run, revision)


def _register(user: FolderUser, prefix: str = "", **fields: object) -> None:
    user.shell("holdfast cluster init prod-1 -F config --ssh n1")
    later = datetime.now(UTC) + timedelta(hours=12)
    fields |= {"schedule": {"cron": f"0 {later.hour} * * *"}, "continuous": {"every": "10s"}, "drill": False}
    file = user.folder / "prod-1.yaml"
    file.write_text(yaml.safe_dump(yaml.safe_load(file.read_text()) | fields))
    user.shell(f"{prefix} holdfast cluster apply -f prod-1.yaml")


def _record_folder(source: Path, work: Path, result: Path, *, has_copy: bool) -> Story:
    with _tiny_cluster(work) as cluster:
        user = FolderUser(work / "user", cluster.nodes, result / "folder", source)
        _register(user)
        story = _live(user, cluster)
        if has_copy:
            user.shell(f"holdfast copy {result}/copy --recovery-key {result}/recovery-key.txt")
    with closing(sqlite3.connect(user.data / "state/holdfast.db")) as database:
        database.execute("VACUUM")  # its free pages are a megabyte of random bytes
    return story


def _record_store(source: Path, work: Path, result: Path) -> Story:
    with minio_site(work / "minio") as site, _tiny_cluster(work) as cluster:
        user, client = FolderUser(work / "user", cluster.nodes, source=source), site.client()
        bucket = new_bucket(client)
        user.shell('mkdir -p .aws && echo "[profile $AWS_PROFILE]" >.aws/config')
        storage = {"endpoint": site.url, "region": REGION, "bucket": bucket}
        storage |= {"ca": site.ca_file.read_text()} if site.ca_file else {}
        _register(user, export_keys(site), storage=storage)
        story = _live(user, cluster)
        for page in client.get_paginator("list_objects_v2").paginate(Bucket=bucket):
            for entry in page["Contents"]:
                file = result / "store" / entry["Key"]
                file.parent.mkdir(parents=True, exist_ok=True)
                file.write_bytes(client.get_object(Bucket=bucket, Key=entry["Key"])["Body"].read())
    return story


def record(commit: str) -> Path:
    """Run the release from this clone's history against a test node and a MinIO, and pack what it has stored."""
    with TemporaryDirectory() as name:
        work, result = Path(name), Path(name) / "stored"
        result.mkdir()
        release = last_release(work / "release", commit)
        source = release.folder / "layers/holdfast/src"
        version = (source / "holdfast/version.py").read_text().partition('__version__ = "')[2].partition('"')[0]
        has_copy = tuple(map(int, version.split("."))) >= _COPIES_SINCE
        stories = {"folder": _record_folder(source, work / "first", result, has_copy=has_copy)}
        if has_copy:
            stories |= {"copy": stories["folder"], "store": _record_store(source, work / "second", result)}
        (result / "stories.json").write_text(json.dumps({name: asdict(story) for name, story in stories.items()}))
        RECORDINGS.mkdir(exist_ok=True)
        with tarfile.open(file := RECORDINGS / f"{version}.tar.xz", "w:xz") as archive:
            for path in sorted(result.iterdir()):
                archive.add(path, path.name)
    return file


if __name__ == "__main__":
    sys.stdout.write(f"{record(sys.argv[1])}\n")
