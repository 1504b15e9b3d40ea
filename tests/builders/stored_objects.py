"""The objects of a real Kubernetes 1.34 snapshot, as stored in etcd and as returned by its API server."""

import base64
import gzip
import json
from functools import cache
from pathlib import Path
from typing import Any

from holdfast.backup.inspect import open_file
from holdfast.formats.kubernetes.stored import StoredObject
from holdfast.formats.snapshot.live import LiveKey, live_keys

DATA = Path(__file__).parents[1] / "data"
SNAPSHOT = DATA / "kubeadm-134-a.db.zst"


@cache
def live_objects() -> tuple[LiveKey, ...]:
    with open_file(SNAPSHOT) as snapshot:
        return tuple(live_keys(snapshot.source))


def stored_objects() -> list[StoredObject]:
    return [StoredObject(each.key, each.revision, each.value) for each in live_objects()]


@cache
def api_objects() -> dict[str, Any]:
    """Return the API server's objects by resourceVersion, which is the key's revision."""
    with gzip.open(DATA / "kubeadm-134-a.objects.jsonl.gz", "rt") as lines:
        objects = [json.loads(line) for line in lines]
    return {each["metadata"]["resourceVersion"]: each for each in objects}


def cbor_object() -> tuple[LiveKey, Any]:
    """Return a custom resource stored as CBOR, and the object that the API server returned for it."""
    sample = json.loads((DATA / "kubeadm-134-cbor.json").read_text())
    key = LiveKey(sample["key"].encode(), sample["revision"], base64.b64decode(sample["value"]), None)
    return key, sample["object"]


def openshift_objects() -> dict[str, tuple[bytes, Any]]:
    """Return the protobuf values of OpenShift's own kinds and their JSON form, by etcd key."""
    samples = map(json.loads, (DATA / "openshift-objects.jsonl").read_text().splitlines())
    return {each["key"]: (base64.b64decode(each["value"]), each["object"]) for each in samples}
