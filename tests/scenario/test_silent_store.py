"""`member status` on a data folder whose real Garage accepts connections, but no longer responds."""

import socket
import time
from pathlib import Path

import pytest

from builders.s3_servers import garage_site, why_no_server
from builders.sites import REGION
from builders.store_users import store_scene
from builders.tcp_proxy import tcp_proxy

pytestmark = [pytest.mark.exhaustive, pytest.mark.skipif(bool(why_no_server("garage")), reason=why_no_server("garage"))]


def test_a_lost_manifest_is_diagnosed_in_time_and_the_store_comes_first(tmp_path: Path) -> None:
    with garage_site(tmp_path / "garage") as garage, store_scene(garage, tmp_path) as scene:
        with tcp_proxy(int(garage.url.rpartition(":")[2])) as route:
            scene.must("data", "cluster init prod-1 -F config --ssh n1")
            storage = {"endpoint": f"http://127.0.0.1:{route.port}", "region": REGION, "bucket": scene.bucket}
            scene.edit("data", storage=storage, drill=False)
            scene.back_up("data")
        scene.cluster.nodes[0].path("/etc/kubernetes/manifests/etcd.yaml").unlink()

        with socket.create_server(("127.0.0.1", route.port)):
            start = time.monotonic()
            shown = " ".join(scene.must("data", "member status prod-1").stdout.split())
            seconds = time.monotonic() - start

    assert "files are missing on n1" in shown
    assert "(storage_unavailable)" in shown
    assert "Make it reachable, and check again" in shown
    assert seconds < 150
