"""Parsing Rancher's objects never fails on unexpected values, whether from another release or malicious."""

import json
import zlib
from base64 import b64encode
from itertools import product
from typing import Any

import pytest

from holdfast.adapters.rancher.models import ManagedCluster, Operation
from holdfast.adapters.rancher.operation_requests import operation_progress, progress_of, requested_operation
from holdfast.adapters.rancher.parsing import clusters_of
from holdfast.adapters.rancher.snapshots import snapshots_of
from holdfast.adapters.rancher.v3_operations import requested_restore, restore_progress, v3_snapshots

ODD: tuple[Any, ...] = (None, "", "x", 7, True, [], [None], ["x"], {}, {"x": None}, "\x1b[2J\n")


def nested(path: str, value: Any) -> dict[str, Any]:
    resource = value
    for name in reversed(path.split(".")):
        resource = {name: resource}
    return dict(resource)


@pytest.mark.parametrize(
    "path",
    [
        *("metadata", "metadata.name", "metadata.deletionTimestamp", "spec", "spec.displayName", "spec.internal"),
        *("status", "status.provider", "status.driver", "status.version", "status.version.gitVersion"),
        *("status.conditions", "status.clusterName", "spec.rkeConfig", "spec.rkeConfig.etcd", "spec.rkeConfig.etcd.s3"),
        "spec.rancherKubernetesEngineConfig.services.etcd.backupConfig",
        "spec.rancherKubernetesEngineConfig.services.etcd.backupConfig.s3BackupConfig",
    ],
)
def test_malformed_cluster_does_not_hide_the_others(path: str) -> None:
    good = nested("metadata.name", "c-m-1") | {"spec": {"displayName": "prod-1"}}
    for managed, configured in product(ODD, ODD):
        found = clusters_of([nested(path, managed), good], [nested(path, configured)])
        assert "prod-1" in {each.name for each in found}


@pytest.mark.parametrize(
    "path",
    [
        *("snapshotFile", "snapshotFile.createdAt", "snapshotFile.size", "snapshotFile.metadata", "snapshotFile.s3"),
        *("snapshotFile.status", "status", "status.missing"),
    ],
)
def test_malformed_snapshot_is_still_listed(path: str) -> None:
    cluster = ManagedCluster(id="c-m-1", name="prod-1", place="fleet-default/prod-1")
    for value in ODD:
        resource = nested(path, value) | {"metadata": {"namespace": "fleet-default", "name": "a"}}
        assert [each.name for each in snapshots_of(cluster, [resource | {"spec": {"clusterName": "prod-1"}}])] == ["a"]


def test_oversized_configuration_is_ignored() -> None:
    compressor = zlib.compressobj(wbits=31)
    packed = compressor.compress(b'{"kubernetesVersion": "' + b"1" * (64 << 20)) + compressor.flush()
    outer = json.dumps({"provisioning-cluster-spec": b64encode(packed).decode()}).encode()
    resource = {
        "metadata": {"namespace": "n", "name": "a"},
        "spec": {"clusterName": "c"},
        "snapshotFile": {"metadata": b64encode(outer).decode()},
    }
    (found,) = snapshots_of(ManagedCluster(id="c-m-1", name="c", place="n/c"), [resource])
    assert found.kubernetes == ""


@pytest.mark.parametrize("value", ODD)
def test_malformed_status_does_not_break_progress(value: Any) -> None:
    work = Operation(kind="restore", snapshot="a", config="none", number=1)
    for path in ("status", "status.etcdSnapshotRestore", "status.conditions", "status.phase", "status.step"):
        assert progress_of(nested(path, value), work).state == "waiting"
        assert operation_progress(nested(path, value)).state in ("waiting", "running")
    assert requested_operation(nested("spec.rkeConfig", value), "restore") is None


@pytest.mark.parametrize("value", ODD)
def test_malformed_rke1_object_breaks_neither_the_list_nor_progress(value: Any) -> None:
    for path in ("id", "created", "filename", "backupConfig.s3BackupConfig", "status", "status.conditions"):
        assert len(v3_snapshots([nested(path, value), {"id": "c-1:a"}])) == 2
    work = Operation(kind="restore", snapshot="a", number=1)
    settings = "spec.rancherKubernetesEngineConfig"
    for path in (settings, f"{settings}.restore", "status", "status.conditions", "status.nodeVersion"):
        assert restore_progress(nested(path, value), work).state in ("waiting", "succeeded")
        assert requested_restore(nested(path, value)) is None
