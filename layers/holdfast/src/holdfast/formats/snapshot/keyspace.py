"""Count and hash the records of the `key` bucket, leaf by leaf from newest to oldest.

A key is live unless its first (newest) record is a tombstone. The resource name is derived from the key:

    /registry/pods/default/web                       pods
    /registry/services/specs/default/web             services/specs    (a legacy two-part resource name)
    /registry/monitoring.coreos.com/rules/a/b        monitoring.coreos.com/rules    (a dot marks an API group)

The same applies under /kubernetes.io, /openshift.io, and any other prefix that holds a Namespace. All other keys are
counted in `other_keys`, as are the keys of any resource beyond the first MAX_NAMES.

A restore with `--bump-revision` leaves a record without a value. etcd treats it as a live key named ""
that no client can read or delete, and that compactions keep. We hash this record but do not count it. The restore also
marks its revision as compacted, so a record without a value above the compact revision indicates damage.
(Source: etcdutl `snapshot/v3_snapshot.go` unsafeBumpBucketsRevision; 3.4.27, 3.5.10, and all of 3.6 and 3.7.)
"""

import re
from collections.abc import Iterator

from holdfast.formats.kubernetes import landmarks
from holdfast.formats.kubernetes.cluster_uid import KEY_SUFFIX, ROOT_CA_SUFFIX, cluster_uid
from holdfast.formats.kubernetes.etcd_key import DEFAULT_PREFIXES, namespace_prefix, outermost, resource_folder
from holdfast.formats.kubernetes.key_names import ENCRYPTED, key_label
from holdfast.formats.snapshot.bolt import Leaf
from holdfast.formats.snapshot.crc import BackwardCrc32c
from holdfast.formats.snapshot.record import (
    TOMBSTONE_KEY_BYTES,
    KeyValue,
    invalid_record,
    is_revision_key,
    read_key_value,
)
from holdfast.formats.snapshot.seen import SeenKeys
from holdfast.models.database import ResourceCount

MAX_NAMES = 10_000  # caps the number of resource names and of encryption key names, to bound memory use
_MAX_NODE_BYTES = 100_000  # a usual one has 10 kB
_RESOURCE = re.compile(
    rb"(/registry|/kubernetes\.io|/openshift\.io)/((?:services|ranges|oauth|[^/]*\.[^/]*)/[^/]+|[^/]+)", re.DOTALL
)

type _Checksums = tuple[BackwardCrc32c, ...]

# The API servers that store their objects here have encryption keys of their own, and number them separately.
_AGGREGATED = f"{DEFAULT_PREFIXES[-1]}/".encode()


class KeySpace:
    """The record counts of a database, and the checksums from which its HashKV is computed.

    HashKV covers every record above `compact_revision`, and only the live records at or below it. `crc` receives these
    records back to front. `live_crc` receives only the records of live keys, because a restore with a revision bump
    keeps only those.

    `revision_bumped` is true if a restore bumped the revision. etcd then has one live record even if `live_keys` is 0.
    """

    def __init__(self, compact_revision: int) -> None:
        self.records = self.live_keys = self.live_bytes = 0
        self.revision_bumped = False
        self.crc, self.live_crc = BackwardCrc32c(), BackwardCrc32c()
        self._compacted = max(compact_revision + 1, 0).to_bytes(8, "big")
        self._seen = SeenKeys()
        self._sizes: dict[bytes, list[int]] = {}
        self._prefixes: set[str] = set()
        # Whether a folder outside the default prefixes belongs to Kubernetes is known only after the last key.
        self._other_sizes: dict[str, list[int]] = {}
        self.has_kube_system = False
        self.landmarks: dict[str, list[str]] = {}
        self.nodes: dict[str, bytes] = {}  # the stored values of those in `landmarks`
        self._namespace_prefixes: set[str] = set()
        self._encryption_keys: set[str] = set()
        self._kubernetes_keys: set[str] = set()
        self._uids: dict[str, str] = {}
        self.root_ca = b""  # the stored ConfigMap that publishes the cluster's certificate authority

    def add(self, leaf: Leaf) -> list[KeyValue]:
        """Count and hash a leaf's records, and return those of live keys."""
        data, elements = leaf
        found: list[KeyValue] = []
        self.records += len(elements)
        compacted, is_new = self._compacted, self._seen.add
        unhashed: _Checksums = ()
        history: _Checksums = (self.crc,)
        live: _Checksums = (self.crc, self.live_crc)
        run_checksums, run_start, run_end = unhashed, 0, 0  # batch adjacent records that feed the same checksums
        for revision, start, end in reversed(elements):
            if not is_revision_key(revision):
                raise invalid_record(f"{revision[:24].hex()} is not a valid revision")
            key, mod_revision, value_start, value_end = record = read_key_value(data, start, end)
            deleted = len(revision) == TOMBSTONE_KEY_BYTES
            if start == end and not deleted:
                if revision > compacted:
                    raise invalid_record(f"the record {revision.hex()} has no value")
                self.revision_bumped = True
            elif not key or (not deleted and mod_revision != int.from_bytes(revision[:8], "big")):
                raise invalid_record(f"the record {revision.hex()} holds another revision's value")
            if is_new(key) and not deleted:
                checksums = live if key else history
                if key:
                    self._count(key, data, value_start, value_end)
                    found.append(record)
            else:
                checksums = history if revision > compacted else unhashed
            if checksums is not run_checksums or end != run_start:
                for crc in run_checksums:
                    crc.prepend(data[run_start:run_end])
                run_checksums, run_end = checksums, end
            run_start = start - len(revision)
        for crc in run_checksums:
            crc.prepend(data[run_start:run_end])
        return found

    def _count(self, key: bytes, data: bytes, value_start: int, value_end: int) -> None:
        self.live_keys += 1
        self.live_bytes += len(key) + value_end - value_start
        if name := _RESOURCE.match(key):
            if name[0] not in self._sizes:
                self._prefixes.add(name[1].decode())
            _add_size(self._sizes, name[0], value_end - value_start)
            if landmark := landmarks.KEY.fullmatch(key):
                names = self.landmarks.setdefault(landmark[1].decode(), [])
                if len(names) < landmarks.MAX_PER_FOLDER:
                    names.append(landmark[2].decode())
                    if landmark[1] == b"minions" and value_end - value_start <= _MAX_NODE_BYTES:
                        self.nodes[names[-1]] = bytes(data[value_start:value_end])
        elif folder := resource_folder(key):
            _add_size(self._other_sizes, folder, value_end - value_start)
        if b"/namespaces/" in key and len(self._namespace_prefixes) < MAX_NAMES:
            self.has_kube_system |= key.endswith(KEY_SUFFIX)
            prefix = namespace_prefix(key, data[value_start:value_end])
            self._namespace_prefixes.update(() if prefix is None else (prefix,))
            if prefix is not None and key.endswith(KEY_SUFFIX):
                self._uids[prefix] = cluster_uid(data[value_start:value_end])
        elif key.endswith(ROOT_CA_SUFFIX):
            self.root_ca = bytes(data[value_start:value_end])
        if data.startswith(ENCRYPTED, value_start) and len(self._encryption_keys) < MAX_NAMES:
            labels = list(filter(None, [key_label(data, value_start, value_end)]))
            self._encryption_keys.update(labels)
            self._kubernetes_keys.update(() if key.startswith(_AGGREGATED) else labels)

    @property
    def prefixes(self) -> tuple[str, ...]:
        return tuple(sorted({*self._prefixes, *outermost(self._namespace_prefixes)}))

    @property
    def cluster_uid(self) -> str:
        """The UID of kube-system, or "" unless the database holds exactly one cluster."""
        uids = [self._uids[prefix] for prefix in outermost(self._uids)]
        return uids[0] if len(uids) == 1 else ""

    @property
    def other_keys(self) -> int:
        return self.live_keys - sum(each.count for each in self.resources().values())

    @property
    def encryption_keys(self) -> tuple[str, ...]:
        return tuple(sorted(self._encryption_keys))

    @property
    def aggregated_keys(self) -> tuple[str, ...]:
        return tuple(sorted(self._encryption_keys - self._kubernetes_keys))

    def resources(self) -> dict[str, ResourceCount]:
        """Return the totals per resource, sorted by name and summed across prefixes."""
        totals: dict[str, tuple[int, int]] = {}
        for name, (count, size) in self._named_sizes():
            before = totals.get(name, (0, 0))
            totals[name] = (before[0] + count, before[1] + size)
        return {name: ResourceCount(count=count, bytes=size) for name, (count, size) in sorted(totals.items())}

    def _named_sizes(self) -> Iterator[tuple[str, list[int]]]:
        for path, sizes in self._sizes.items():
            yield path.split(b"/", 2)[2].decode(errors="backslashreplace"), sizes
        prefixes = {f"{each}/" for each in outermost(self._namespace_prefixes)}
        for folder, sizes in self._other_sizes.items():
            parent = folder.rpartition("/")[0]
            for prefix in prefixes & {f"{parent}/", f"{parent.rpartition('/')[0]}/"}:
                yield folder.removeprefix(prefix), sizes


def _add_size[Name](sizes: dict[Name, list[int]], name: Name, size: int) -> None:
    if total := sizes.get(name):
        total[0] += 1
        total[1] += size
    elif len(sizes) < MAX_NAMES:
        sizes[name] = [1, size]
