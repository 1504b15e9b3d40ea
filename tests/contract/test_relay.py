"""The relay on a real node, over SSH and through the Kubernetes API. The node's curl is never used."""

import hashlib
import os
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass, replace
from pathlib import Path

import pytest
from pydantic import SecretStr

from builders.capabilities import small_disk
from builders.node import Node
from builders.s3_server import client_of, new_bucket
from builders.tcp_proxy import tcp_proxy
from builders.transport_targets import HOLD, TransportTarget, by_kubernetes, by_ssh, over_ssh, ssh_spec
from builders.waiting import wait_for
from holdfast.adapters.storage.folder import FolderBucket
from holdfast.adapters.storage.folder_grants import FolderGrants
from holdfast.adapters.storage.relayed import RelayedRequests
from holdfast.adapters.storage.s3 import S3Bucket
from holdfast.adapters.storage.s3_grants import S3Grants
from holdfast.adapters.transports.base import Transport
from holdfast.adapters.transports.relay import Relay
from holdfast.common import node_scripts as scripts
from holdfast.errors import PermanentError
from holdfast.models.command import Command, CommandResult
from holdfast_emulator.etcd_cluster import LocalEtcd

DATA = os.urandom((9 << 20) + 1)  # more than two of the relay's chunks
DIGEST = hashlib.sha256(DATA).hexdigest()
DOWNLOAD = 'download "$source_url" file "the file"; result "$(sha256sum <file)"\n'
COPY = 'choose_md5; download "$source_url" file "the file"; send file "$target_url" "the file"\n'


@dataclass
class Scene:
    target: TransportTarget
    root: Path

    def process(self, open_transport: Callable[[], Transport] | None = None) -> Callable[[], Transport]:
        """Return how one Holdfast process opens its transports."""
        relay = Relay(RelayedRequests(self.root))
        return lambda: relay.transport(open_transport or self.target.transport)

    def finish(self, command: Command, key: str = "") -> CommandResult:
        return replace(self.target, transport=self.process()).finish(key or self.target.key(), command)

    @property
    def bucket(self) -> FolderBucket:
        return FolderBucket(self.root, "snapshots")

    @property
    def grants(self) -> FolderGrants:
        return FolderGrants(self.root, "snapshots")

    def source(self, key: str = "a/source") -> SecretStr:
        self.bucket.put(key, DATA)
        return self.grants.read_url(key, expires_s=60)


def command(text: str, values: dict[str, str] | None = None, /, **urls: SecretStr) -> Command:
    script = scripts.script("common") + scripts.script("download") + text
    return Command(script, {"compression": "none", "retry_pause_s": "0", **(values or {})}, urls)


@pytest.fixture(scope="module")
def node(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Node]:
    with Node(tmp_path_factory.mktemp("nodes"), "n1") as created:
        created.write("/usr/local/bin/curl", "#!/bin/sh\nexit 7\n", mode=0o755)
        yield created


@pytest.fixture
def scene(request: pytest.FixtureRequest, node: Node, tmp_path: Path) -> Iterator[Scene]:
    node.path("/go").unlink(missing_ok=True)
    (root := tmp_path / "data").mkdir()
    if getattr(request, "param", "ssh") == "ssh":
        with by_ssh(node) as target:
            yield Scene(target, root)
    else:
        with LocalEtcd.start(tmp_path / "etcd", members=1) as etcd, by_kubernetes(node, etcd) as target:
            yield Scene(target, root)
    for transport in target.opened:
        transport.close()


@pytest.mark.parametrize("scene", ["ssh", "kubernetes"], indirect=True)
def test_a_node_downloads_streams_and_uploads(scene: Scene) -> None:
    urls = {"source_url": scene.source(), "target_url": scene.grants.put_url("a/copy", expires_s=60)}
    result = scene.finish(command(COPY + 'result "$(stream "$source_url" | sha256sum)"\n', **urls))
    assert (result.exit_code, result.stdout.split()[0]) == (0, DIGEST), result
    assert scene.bucket.read("a/copy") == DATA


def test_a_cluster_uses_its_own_store_through_the_relay(scene: Scene, s3_url: str) -> None:
    client = client_of(s3_url)
    name = new_bucket(client)
    bucket, grants = S3Bucket(client, name), S3Grants(client, name)
    bucket.put("a/source", DATA)
    urls = {"source_url": grants.read_url("a/source", expires_s=60), "target_url": grants.put_url("a/b", expires_s=60)}
    result = scene.finish(command(COPY, **urls))
    assert result.exit_code == 0, result
    assert bucket.read("a/b") == DATA


def test_a_step_can_use_only_what_was_granted_to_it(scene: Scene, s3_url: str) -> None:
    own, theirs = scene.source(), scene.source("b/source").get_secret_value()
    text = own.get_secret_value()
    client = client_of(s3_url)
    refused = [
        theirs,
        text.replace("/a/source", "/a/other"),
        text.replace("/a/source", "/a/../b/source"),
        text.replace("until=", "until=9"),
        text.partition("?")[0],
        scene.grants.read_url("a/source", expires_s=-5).get_secret_value(),
        S3Grants(client, new_bucket(client)).read_url("a/source", expires_s=60).get_secret_value(),
    ]
    script = """for url in $urls; do request "$url" out ""; result "$http"; done
        echo changed >new; request "$source_url" out 'upload-file = "new"'; result "$http"
        request "$source_url" out ""; result "$http"
    """
    values = {"urls": " ".join(refused), "only_below": text.partition("source")[0]}
    result = scene.finish(command(f"set -f\n{script}", values, source_url=own))
    assert result.stdout.split() == ["403"] * (len(refused) + 1) + ["200"]
    assert scene.bucket.read("a/source") == DATA


def test_an_unprivileged_user_sees_no_request(scene: Scene, node: Node) -> None:
    key, target = scene.target.key(), replace(scene.target, transport=scene.process())
    step = command(DOWNLOAD + HOLD, source_url=scene.source())
    target.start_step(key, step)
    wait_for(target.step(key).joinpath("file").exists, "the download")
    look = f"ls /var/lib/holdfast/steps/{key}/relay 2>&1; cat /proc/*/cmdline /proc/*/environ 2>/dev/null; true"
    seen = node.run("setpriv", "--reuid=65534", "--regid=65534", "--clear-groups", "sh", "-c", look)
    assert "Permission denied" in seen
    assert "holdfast-relay" in seen
    assert "signature=" not in seen
    target.release()
    assert target.finish(key, step).exit_code == 0


def test_two_processes_serve_one_node_at_once(scene: Scene) -> None:
    step = command(HOLD + DOWNLOAD, source_url=scene.source())
    first, second = (replace(scene.target, transport=scene.process()) for _ in range(2))
    shared, own = first.key(), second.key()
    for target, key in ((first, shared), (second, shared), (second, own)):
        target.start_step(key, step)
    first.release()
    assert [first.finish(shared, step).stdout[:64], second.finish(own, step).stdout[:64]] == [DIGEST, DIGEST]


def test_another_process_continues_a_transfer_whose_connection_was_lost(scene: Scene, node: Node) -> None:
    """The first process's connection breaks in the middle of an upload."""
    urls = {"source_url": scene.source(), "target_url": scene.grants.put_url("a/copy", expires_s=60)}
    key, step = scene.target.key(), command(HOLD + COPY, **urls)
    with tcp_proxy(node.ssh_port) as proxy:
        spec = ssh_spec(node)
        spec = spec.model_copy(update={"nodes": (spec.nodes[0].model_copy(update={"port": proxy.port}),)})
        transport = scene.process(lambda: over_ssh(spec))()
        transport.run("n1", key, step)
        transport.close()
        scene.target.release()
        deadline = time.monotonic() + 30
        while not list(scene.root.glob(".holdfast-staging/object-*")) and time.monotonic() < deadline:
            time.sleep(0.001)
        proxy.cut()
    assert [each.size for each in scene.bucket.list("a/copy")] in ([], [len(DATA)])
    result = scene.finish(step, key)
    assert result.exit_code == 0, result
    assert scene.bucket.read("a/copy") == DATA


def test_a_step_that_nobody_serves_fails_instead_of_hanging(scene: Scene) -> None:
    step = command(f"MAX_ATTEMPTS=1\n{DOWNLOAD}", {"relay_stall_s": "1"}, source_url=scene.source())
    result = scene.target.finish(scene.target.key(), replace(step, script=scripts.relay_script("client") + step.script))
    assert '"code":"download_unreachable"' in result.stdout
    assert "the connection to Holdfast" in result.stdout


def test_a_full_data_folder_is_reported_as_such(scene: Scene) -> None:
    with small_disk(scene.root, "12m"):
        urls = {"source_url": scene.source(), "target_url": scene.grants.put_url("a/copy", expires_s=60)}
        with pytest.raises(PermanentError) as error:
            scene.finish(command(COPY, **urls))
        assert error.value.code == "storage_full"
        assert [each.key for each in scene.bucket.list("")] == ["a/source"]
        assert not list(scene.root.glob(".holdfast-staging/*"))


def test_a_download_that_the_node_cannot_write_is_reported_as_a_full_disk(scene: Scene) -> None:
    result = scene.finish(command(f"ln -s /dev/full file.answer\n{DOWNLOAD}", source_url=scene.source()))
    assert '"code":"restore_disk_full"' in result.stdout
