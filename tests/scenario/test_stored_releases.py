"""Today's code lists, verifies and restores what each release has stored (builders/stored_releases.py)."""

import json
from collections.abc import Iterator
from contextlib import ExitStack
from dataclasses import replace
from pathlib import Path
from urllib.parse import quote

import pytest
import yaml

from builders.folder_user import FolderUser
from builders.kubeadm_node import kubeadm_cluster
from builders.minio import minio_site, why_no_minio
from builders.s3_server import new_bucket
from builders.ssh_keys import CLIENT
from builders.stored_releases import CONFIG_MAPS, Story, export_keys, unpack
from holdfast.models.credentials import EtcdTls
from holdfast_emulator.machines.kubeadm import KubeadmCluster

pytestmark = pytest.mark.timeout(900)
STORED = [
    ("0.8.0", "folder"),
    ("0.9.0", "folder"),
    *((version, form) for version in ("0.10.0", "0.11.0") for form in ("folder", "copy", "store")),
]


@pytest.fixture
def stack() -> Iterator[ExitStack]:
    with ExitStack() as opened:
        yield opened


def take_over(user: FolderUser, version: str, form: str, stack: ExitStack) -> Story:
    """Give the user a data folder with what the release has stored in this form."""
    stored = user.folder / "stored"
    story = unpack(version, stored)[form]
    if form == "folder":
        (stored / "folder").rename(user.data)
    elif form == "copy":
        user.shell("holdfast recover --from ./stored/copy --recovery-key stored/recovery-key.txt --yes")
    else:
        if reason := why_no_minio():
            pytest.skip(reason)
        site = stack.enter_context(minio_site(user.folder / "minio"))
        bucket = new_bucket(client := site.client())
        for file in filter(Path.is_file, (stored / "store").rglob("*")):
            client.put_object(Bucket=bucket, Key=str(file.relative_to(stored / "store")), Body=file.read_bytes())
        user.shell('mkdir -p .aws && echo "[profile $AWS_PROFILE]" >.aws/config')
        user.shell(f"{export_keys(site)} holdfast recover --from {bucket} --from-endpoint {site.url} --yes")
        if site.ca_file:  # this MinIO has another certificate than the recorded one
            spec = user.json("cluster show prod-1")["cluster"]
            spec["storage"]["ca"] = site.ca_file.read_text()
            (user.folder / "prod-1.yaml").write_text(yaml.safe_dump(spec))
            key = user.data / "credentials" / quote(spec["transport"]["credentials"], safe="")
            key.touch(mode=0o600)
            key.write_text(json.dumps({"private_key": CLIENT.private}))
            user.shell("holdfast cluster apply -f prod-1.yaml")
    return story


@pytest.mark.parametrize(("version", "form"), STORED)
def test_its_backups_hold_log_and_restore_are_read(tmp_path: Path, stack: ExitStack, version: str, form: str) -> None:
    user = FolderUser(tmp_path / "user", ())
    story = take_over(user, version, form, stack)

    backups = user.json("backup list prod-1")["backups"]
    assert [backup["backup_id"] for backup in backups if backup["state"] == "verified"] == story.backups
    assert [backup["backup_id"] for backup in backups if backup["held"]] == [story.held]
    for backup in story.backups:
        user.shell(f"holdfast backup verify prod-1 {backup}")
    kept = user.json(f"object get prod-1 cm/kept -n default --revision {story.revision}")
    assert kept["metadata"]["name"] == "kept"
    if form == "folder":  # a run's record is in the folder's own state
        status = user.json(f"restore status {story.restore}")["status"]
        assert (status["record"]["status"], status["digest"]) == ("succeeded", status["approval"]["digest"])


def count_keys(cluster: KubeadmCluster, name: str) -> int:
    """Ask etcd with the node's own files, because it now has the recorded cluster's certificates."""
    files = {"ca": "ca.crt", "cert": "healthcheck-client.crt", "key": "healthcheck-client.key"}
    pki = cluster.nodes[0].path("/etc/kubernetes/pki/etcd")
    tls = EtcdTls.model_validate({field: (pki / file).read_text() for field, file in files.items()})
    return replace(cluster, tls=tls).client().key_count(cluster.endpoints[0], f"{CONFIG_MAPS}{name}")


@pytest.mark.parametrize(
    ("version", "form"),
    [pytest.param(*case, marks=() if case == ("0.11.0", "folder") else pytest.mark.exhaustive) for case in STORED],
)
def test_a_point_of_its_log_is_restored_onto_a_node(tmp_path: Path, stack: ExitStack, version: str, form: str) -> None:
    cluster = stack.enter_context(kubeadm_cluster(tmp_path / "nodes", members=1, api=True))
    user = FolderUser(tmp_path / "user", cluster.nodes)
    story = take_over(user, version, form, stack)
    user.shell(
        "holdfast cluster init prod-1 --update -F config --ssh n1 && holdfast cluster apply --replace -f prod-1.yaml"
    )

    options = f"--revision {story.revision} --new-hosts --allow cluster_healthy --allow cluster_mismatch"
    run = user.json(f"restore run prod-1 {options}")["started"]["run_id"]
    user.shell(f"holdfast restore approve {run} --confirm prod-1")

    assert user.json(f"restore status {run}")["status"]["record"]["status"] == "succeeded"
    assert (count_keys(cluster, "kept"), count_keys(cluster, "undone")) == (1, 0)
