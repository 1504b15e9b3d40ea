"""The checks of a restored etcd, and of an API server on top of it.

The levels, their checks, and when each passes:

- Level `stored`: the snapshot exists and has the size given in the manifest.
- Level `verified`, `signature`, `sha256`: the manifest is signed, and the download matches its checksums.
- Level `restored`, `bundles`: every secrets bundle in the manifest exists and matches its checksum.
- `health`: etcd serves linearizable reads and has no alarms.
- `revision`, `hashkv`, `keys`, `objects`: revision, HashKV and counts per resource match the backup's record.
- `write`, `read`, `watch`: a new key can be written, read and watched.
- `decryption`: with encryption at rest: the EncryptionConfiguration in the secrets bundle can read every value.
- `values`: every value that an API server would read is a well-formed object of its resource, in an API version that
  the cluster has. Unless the driver is `other`, there is at least one.
- Level `served`, `readyz`, `namespaces`, `lists`, `secret`: kube-apiserver becomes ready, lists every kind and returns
  a Secret.

If the backup lacks some kinds, the drill reports the check `kinds` as skipped.

A drill uses the flags of a real restore, including the revision bump, but does not run a distribution's own restore
procedure.

`values` and `lists` state what they left out. Only a kube-apiserver in the drill checks the types of all fields.

If any value stays encrypted, the drill starts no kube-apiserver, and is marked `not decrypted` (`decryption_skipped` in
JSON). It still passes if a KMS plugin holds the keys, or if it has no secrets bundle to read.
"""

import math
from collections.abc import Callable, Iterator
from http import HTTPStatus
from itertools import islice
from urllib.parse import quote

from holdfast.adapters.drill_sandbox.base import ApiServer, RestoredEtcd
from holdfast.errors import none_on
from holdfast.fleet.drills.listing import check_lists
from holdfast.fleet.drills.rules.tools import upstream_version, version_order
from holdfast.fleet.drills.rules.verdict import compare, compare_counts, skipped
from holdfast.formats.kubernetes.stored import StoredObject
from holdfast.models.database import DatabaseSummary
from holdfast.models.drill import DrillCheck
from holdfast.restore.execution.rules.restored_hash import hash_after_restore

_PROBE_KEY = b"/holdfast/drill"
_SAMPLED_NODES = 50


def check_data(etcd: RestoredEtcd, database: DatabaseSummary, bump: int) -> Iterator[DrillCheck]:
    """Compare the restored data with the summary from the backup's verification.

    Restored etcd leases start to expire immediately, which deletes their keys. All reads therefore use the revision
    that was restored, not the current one.
    """
    revision, current = database.head.revision + bump, etcd.revision()
    expected_hash = hash_after_restore(database, bump)
    actual_hash = etcd.hash_kv(revision) if expected_hash and current >= revision else None
    alarms = etcd.alarms()
    health = compare("health", "no alarms", ", ".join(alarms) or "no alarms")
    yield health.model_copy(update={"cause": "no_space"}) if "NOSPACE" in alarms else health
    if 0 <= current - revision <= database.leases:
        notes = [f"the backup's {database.head.revision}, bumped as in a real restore"] * bool(bump)
        notes += ["leases expired"] * (current > revision)
        found = f"{current} ({'; '.join(notes)})" if notes else str(current)
        yield DrillCheck(name="revision", status="passed", expected=str(revision), found=found)
    else:
        yield compare("revision", revision, current)
    if expected_hash is None:
        yield skipped("hashkv", "the backup's record has no HashKV")
    elif actual_hash is None:
        yield skipped("hashkv", "leases expired before etcd computed the hash")
    else:
        yield compare("hashkv", expected_hash.hash, actual_hash.hash)
    yield compare("keys", database.live_keys, etcd.count(b"", revision, prefix=True))
    # A backslash in a resource's name marks bytes that are not UTF-8. Such keys count only toward the total above.
    expected = {name: each.count for name, each in database.resources.items() if "\\" not in name}
    yield compare_counts(expected, _count_objects(etcd, database, revision))


def _count_objects(etcd: RestoredEtcd, database: DatabaseSummary, revision: int) -> dict[str, int]:
    """Count the objects of each resource in etcd's index, without transferring any keys."""
    counts = dict.fromkeys(database.resources, 0)
    for name in counts:
        for key in (f"{prefix}/{name}".encode() for prefix in database.prefixes):
            counts[name] += etcd.count(key, revision, prefix=False) + etcd.count(key + b"/", revision, prefix=True)
    for name, count in counts.items():
        if (group := name.rpartition("/")[0]) in counts:
            counts[group] -= count
    return counts


def check_requests(etcd: RestoredEtcd, value: str) -> Iterator[DrillCheck]:
    """Write a key, read it, and receive its event from a watch."""
    before = etcd.revision()
    revision = etcd.put(_PROBE_KEY, value.encode())
    yield compare("write", "a new revision", "a new revision" if revision > before else f"revision {revision}")
    for name, actual in (
        ("read", dict(etcd.items(_PROBE_KEY)).get(_PROBE_KEY)),
        ("watch", etcd.watch(_PROBE_KEY, revision)),
    ):
        expected = "the written value"
        yield compare(
            name, expected, expected if actual == value.encode() else "another value" if actual else "nothing"
        )


def kubernetes_prefix(etcd: RestoredEtcd, database: DatabaseSummary) -> str | None:
    """Return the API server's --etcd-prefix, or None if the database has no namespaces."""
    return next(
        (each for each in database.prefixes if etcd.count(f"{each}/namespaces/".encode(), 0, prefix=True)), None
    )


def newest_kubelet(etcd: RestoredEtcd, prefix: str) -> str:
    """Return the highest kubelet version in a sample of Nodes, or "".

    This is a lower bound for the API server's version, because no kubelet may be newer than the API server.
    """
    versions = []
    for key, value in islice(etcd.items(f"{prefix}/minions/".encode()), _SAMPLED_NODES):
        node = StoredObject(key, 0, value)
        match None if node.encryption else none_on("object_damaged", node.decoded):
            case {"status": {"nodeInfo": {"kubeletVersion": str(version)}}}, _:
                versions.append(upstream_version(version))
    return max(filter(None, versions), key=version_order, default="")


def check_api(
    api: ApiServer, etcd: RestoredEtcd, prefix: str, seconds_left: Callable[[], float] = lambda: math.inf
) -> Iterator[DrillCheck]:
    """List every kind and read a Secret through an API server that has reported ready."""
    yield DrillCheck(name="readyz", status="passed", expected="ok", found="ok")
    status, body = api.get("/api/v1/namespaces")
    stored = etcd.count(f"{prefix}/namespaces/".encode(), 0, prefix=True)
    yield compare("namespaces", stored, len(body["items"]) if status == HTTPStatus.OK else f"HTTP {status}")
    yield check_lists(api, seconds_left)
    secret = next(etcd.items(f"{prefix}/secrets/".encode()), None)
    if secret is None:
        yield skipped("secret", "the backup has no Secrets")
        return
    namespace, name = map(quote, secret[0].split(b"/")[-2:])
    status, _ = api.get(f"/api/v1/namespaces/{namespace}/secrets/{name}")
    yield compare("secret", "HTTP 200", f"HTTP {status}")
