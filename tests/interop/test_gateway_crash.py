"""The gateway is killed during a backup and restarted: either the backup is intact, or nothing is stored."""

import io
import time
from collections.abc import Iterator

import pytest

from builders.ceph import CephGateway
from builders.s3_server import new_bucket, unfinished_uploads
from builders.sites import Site
from builders.snapshot_stream import blobs
from builders.stored_backups import StackResources, register_cluster
from builders.transfers import VALID_SNAPSHOT, transfer
from holdfast.adapters.storage.s3 import S3Bucket
from holdfast.backup.readback import read_back
from holdfast.errors import TransientError

pytestmark = pytest.mark.exhaustive


@pytest.fixture(autouse=True)
def restart_gateway(gateway: CephGateway) -> Iterator[None]:
    """Restart the gateway after each test, so that the next test finds it running."""
    yield
    gateway.stop_gateway()
    gateway.start_gateway()


def stream_with_outage(gateway: CephGateway, *, outage_s: float | None) -> Iterator[bytes]:
    """Stream VALID_SNAPSHOT and kill the gateway after two thirds. Restart it unless `outage_s` is None."""
    remaining = len(VALID_SNAPSHOT) * 2 // 3
    for blob in blobs(VALID_SNAPSHOT):
        remaining -= len(blob)
        if -len(blob) < remaining <= 0:
            gateway.stop_gateway()
            if outage_s is not None:
                time.sleep(outage_s)
                gateway.start_gateway()
        yield blob


def test_outage_shorter_than_the_retries_does_not_fail_the_upload(gateway: CephGateway, ceph: Site) -> None:
    client = ceph.client(attempts=8)
    store = S3Bucket(client, new_bucket(client, versioned=True), checksums="none")
    sent = transfer(store, stream_with_outage(gateway, outage_s=0.5))
    out = io.BytesIO()
    read_back(store, sent, out)
    assert out.getvalue() == VALID_SNAPSHOT
    assert unfinished_uploads(client, store._bucket) == []


def test_long_outage_fails_the_upload_and_the_next_attempt_cleans_up(gateway: CephGateway, ceph: Site) -> None:
    client = ceph.client(attempts=2)
    store = S3Bucket(client, new_bucket(client, versioned=True), checksums="none")
    with pytest.raises(TransientError) as error:
        transfer(store, stream_with_outage(gateway, outage_s=None))
    assert error.value.code == "storage_unavailable"
    gateway.start_gateway()
    assert list(store.list("")) == []
    assert store.abort_uploads("c/") == 1
    transfer(store)
    assert unfinished_uploads(client, store._bucket) == []


def test_run_continues_after_a_gateway_outage_in_every_phase(
    gateway: CephGateway, controlled: StackResources, ceph: Site
) -> None:
    keep = register_cluster(controlled, ceph)
    phases: list[str] = []

    def toggle_gateway(phase: str) -> None:
        """Stop the gateway for the first attempt of each phase, and start it for the second."""
        phases.append(phase)
        if phases.count(phase) == 1:
            gateway.stop_gateway()
        else:
            gateway.start_gateway()

    outcome = keep.backup(on_phase=toggle_gateway)
    assert outcome.status == "succeeded", outcome.error
    assert phases.count("Snapshot") == phases.count("Seal") == phases.count("Verify") == 2
    assert [entry["state"] for entry in keep.list_backups()] == ["verified"]
    assert keep.unfinished_uploads() == []
