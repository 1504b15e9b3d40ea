"""Keep where data lies. No volume that holds data is forgotten, deleted or offered to another claim.

A claim keeps its live volume, unless the volume that it had in the backup still waits for it.
Source: Kubernetes' `pkg/controller/volume/persistentvolume/pv_controller.go`.

A volume keeps `Retain` if the backup or the newest known state has it. The records of Longhorn, OpenEBS's local volumes
and TopoLVM stay with their volumes; that has not run with the real drivers. What happened since the backup, and the
result after the restore:

- a claim or volume grew: it keeps its size.
- a claim was created: it stays; if an operator might delete it, its volume gets `Retain` and is named.
- a StatefulSet with `whenScaled: Delete` grew: the added pods' volumes get `Retain`, and are named.
- a claim was created in a namespace that disappears: its volume gets `Retain`, is reserved for a claim of that name,
  and is named.
- a claim was recreated, and its former volume was deleted: it keeps its live volume and its pod.
- a claim was deleted or recreated, and its former volume was retained: it gets that volume back; a newer one is
  retained and named.
- a claim was deleted, and its volume was deleted or went to another claim: it returns without a disk, which the plan
  names as a danger.

The generic ephemeral volume of a pod that stops is deleted with that pod, as always.
"""

from collections.abc import Collection

from holdfast.formats.kubernetes.editing import Edits
from holdfast.formats.kubernetes.etcd_key import ParsedKey
from holdfast.objects.rules.manifest import Object, dig
from holdfast.objects.rules.workloads import entries
from holdfast.restore.impact.rules.changes import Effect, ObjectChange, is_terminating
from holdfast.restore.impact.rules.dangers import claim_of, disk_of
from holdfast.restore.workloads.rules.companions import records_of
from holdfast.restore.workloads.rules.doubts import is_redefined
from holdfast.restore.workloads.rules.kinds import Role, kinds_with
from holdfast.restore.workloads.rules.owners import find_owner, reparenting
from holdfast.restore.workloads.rules.pod_facts import controller_of, owner_of
from holdfast.restore.workloads.rules.records import Records, SnapshotMerge, effective_edits, labels_of, uid_of

(_VOLUMES,), (_CLAIMS,) = kinds_with(Role.VOLUME), kinds_with(Role.CLAIM)
_POLICY = "spec.persistentVolumeReclaimPolicy"
_NOT_DELETED = dict.fromkeys(("metadata.deletionTimestamp", "metadata.deletionGracePeriodSeconds"))


class DiskSelection:
    """`moved` are the claims that get their former volume back, and `replaced` those that keep a newer one.

    Call `select` after the pods are selected, because a claim may belong to a pod.
    """

    def __init__(self, merge: SnapshotMerge) -> None:
        self._merge = merge
        self._claims = list(filter(merge.differs, merge.keys_of(_CLAIMS)))
        self._decided: set[ParsedKey] = set()
        self._spared: Collection[ParsedKey] = ()
        self._undecided: Collection[ParsedKey] = ()
        self.effects: list[Effect] = []
        self.moved: set[ParsedKey] = set()
        self.replaced: set[ParsedKey] = set()
        for key in self._claims:
            old, new = merge.backup.read(key), merge.newest.read(key)
            if _volume_key(old) != _volume_key(new) and _volume_key(new) in merge.newest:
                (self.moved if self._waits_for(old) else self.replaced).add(key)

    def select(
        self,
        used: Collection[ParsedKey] = (),
        spared: Collection[ParsedKey] = (),
        undecided: Collection[ParsedKey] = (),
    ) -> None:
        """`used` are the claims of the newest state's pods, and `undecided` those that an operator may delete.

        The `spared` StatefulSets will be scaled down later.
        """
        merge, self._spared, self._undecided = self._merge, spared, undecided
        for key in self._claims:
            self._select_claim(key, merge.backup.read(key), merge.newest.read(key))
        handles = self._live_handles()
        for key in filter(merge.differs, merge.keys_of(_VOLUMES)):
            if key not in merge.newest:
                self._select_deleted_volume(key, handles)
            elif key not in self._decided:
                self._select_other_volume(key)
        self.retain([each for each in used if self._is_scaled_away(each)])
        self._drop_companions()

    def retain(self, claims: Collection[ParsedKey]) -> None:
        """Let the volumes outlast these claims, and name them."""
        for key in sorted(claims):
            self._retain(key, _volume_key(self._merge.read(key)))

    def _waits_for(self, claim: Object) -> bool:
        """Return whether a claim of the backup can have its volume back, with the data on it."""
        key = _volume_key(claim)
        old, new = self._merge.backup.read(key), self._merge.newest.read(key)
        if not (old and new) or is_terminating(claim) or disk_of(old) != disk_of(new):
            return False
        if dig(new, "status", "phase") == "Bound":
            return bool(dig(new, "spec", "claimRef", "uid") in (uid_of(claim), None))
        # A provisioner wipes a released volume, and offers a local one again under the same name.
        is_released = dig(new, "spec", "claimRef", "uid") == uid_of(claim) or not dig(new, "spec", "claimRef", "uid")
        return is_released and uid_of(old) == uid_of(new) and _policy(new) == "Retain"

    def _select_claim(self, key: ParsedKey, old: Object, new: Object) -> None:
        merge, live = self._merge, _volume_key(new)
        is_wanted = bool(old) and not is_terminating(old)
        if key in self.moved:
            self._give_back(key, old)
            self._set_aside(key, old, live)
        elif live in merge.newest and self._can_stay(key, new):
            self._keep_claim(key, old if is_wanted else {}, new)
        elif live in merge.newest and not merge.has_namespace(key.namespace):
            self._reserve(key, live)
        elif is_wanted and self._waits_for(old):
            self._give_back(key, old)
        elif is_wanted:
            self._report_taken_volume(key, old)

    def _can_stay(self, key: ParsedKey, claim: Object) -> bool:
        """An ephemeral claim shares the fate of its pod."""
        owner = controller_of(claim, key.namespace)
        if owner and owner.kind == "Pod" and uid_of(claim) != uid_of(self._merge.backup.read(key)):
            return uid_of(self._merge.read(ParsedKey("pods", key.namespace, owner.name))) == owner.uid
        return self._merge.has_namespace(key.namespace)

    def _keep_claim(self, key: ParsedKey, old: Object, new: Object) -> None:
        """`old` is the backup's claim, whose deletion is undone."""
        edits = dict(reparenting(self._merge, key))
        if uid_of(old) == uid_of(new):
            edits["metadata.ownerReferences"] = entries(old, "metadata", "ownerReferences")
            edits["metadata.labels"] = labels_of(old)
        if old and is_terminating(new):
            edits |= _NOT_DELETED | {"metadata.finalizers": dig(old, "metadata", "finalizers")}
        self._merge.keep(key, effective_edits(new, edits))
        volume = _volume_key(new)
        self._keep_volume(volume, {}, is_wanted=bool(old))
        if not (old or is_terminating(new)) and self._may_be_deleted(key, new):
            self._retain(key, volume)

    def _retain(self, claim: ParsedKey, volume: ParsedKey) -> None:
        if _policy(self._merge.read(volume)) not in ("Retain", ""):
            self._merge.edit(volume, {_POLICY: "Retain"})
            reason = f"a controller may delete claim {_path(claim)} after the restore"
            self._name(volume, reason, None if volume in self._merge.newest else self._merge.backup)

    def _may_be_deleted(self, key: ParsedKey, claim: Object) -> bool:
        """Return whether the restored controllers may take a later claim for the remains of a scale-down."""
        if key in self._undecided:
            return True  # an operator may find its claims by their labels, without owning them
        merge = self._merge
        for reference in entries(claim, "metadata", "ownerReferences"):
            owner = find_owner(merge.backup, owner_of(reference, key.namespace))
            if owner and "." in owner.resource and _spec(merge.backup, owner) != _spec(merge.newest, owner):
                return True
        return self._is_scaled_away(key)

    def _is_scaled_away(self, key: ParsedKey) -> bool:
        """Return whether the restored StatefulSet deletes the claim along with its pod."""
        name, _, ordinal = key.name.rpartition("-")
        for position in (each for each, character in enumerate(name) if character == "-" and ordinal.isdecimal()):
            owner = ParsedKey("statefulsets", key.namespace, name[position + 1 :])
            read = self._merge.backup.read if owner in self._spared else self._merge.read
            spec = read(owner).get("spec", {}) if self._merge.backup.is_readable(owner) else {}
            if dig(spec, "persistentVolumeClaimRetentionPolicy", "whenScaled") == "Delete":
                first = dig(spec, "ordinals", "start") or 0
                return not first <= int(ordinal) < first + spec.get("replicas", 1)
        return False

    def _give_back(self, key: ParsedKey, claim: Object) -> None:
        volume = _volume_key(claim)
        old, new = self._merge.backup.read(volume), self._merge.newest.read(volume)
        bound = {"spec.claimRef": dig(old, "spec", "claimRef"), "status.phase": dig(old, "status", "phase")}
        self._keep_volume(volume, bound, is_wanted=True)
        if (size := dig(new, "spec", "capacity")) != dig(old, "spec", "capacity"):
            self._merge.restore(key, {"spec.resources.requests": size, "status.capacity": size})

    def _set_aside(self, key: ParsedKey, claim: Object, live: ParsedKey) -> None:
        self._keep_volume(live, {_POLICY: "Retain", "status.phase": "Released"})
        volume = ObjectChange(live, {}, self._merge.newest.read(live))
        text = (
            f"claim {_path(key)} gets its former volume {_volume_key(claim).name} back. What was written since is on "
            f"volume {live.name} ({disk_of(volume.after)}), which is retained"
        )
        free = volume.patch_command({"spec": {"claimRef": None}})
        to_do = f"To read that data with a new claim, free it: {free}"
        self.effects.append(Effect("disk_swapped", text, to_do, name=_path(key)))

    def _reserve(self, claim: ParsedKey, volume: ParsedKey) -> None:
        """Without a UID, the reference binds the next claim of that name, and no other."""
        reference = {"apiVersion": "v1", "kind": "PersistentVolumeClaim", "namespace": claim.namespace}
        edits = {_POLICY: "Retain", "spec.claimRef": reference | {"name": claim.name}, "status.phase": "Available"}
        self._keep_volume(volume, edits)
        self._name(volume, f"its namespace disappears, and it is reserved for claim {_path(claim)}")

    def _report_taken_volume(self, key: ParsedKey, claim: Object) -> None:
        """If the volume is gone or being deleted, the comparison reports that."""
        volume = self._merge.newest.read(_volume_key(claim))
        if not volume or dig(volume, "spec", "claimRef", "uid") == uid_of(claim):
            return
        user = f"claim {name}" if (name := claim_of(volume)) else "no claim"
        text = f"claim {_path(key)} returns without its volume {_volume_key(claim).name}, which now belongs to {user}"
        command = ObjectChange(key, claim, {}).kubectl("delete")
        to_do = f"To give it a new disk, delete it and create it again: {command}"
        self.effects.append(Effect("disk_gone", text, to_do, name=_path(key)))

    def _keep_volume(self, key: ParsedKey, edits: Edits, *, is_wanted: bool = False) -> None:
        """Keep Retain if either state has it. With `is_wanted`, undo a pending deletion."""
        old, new = self._merge.backup.read(key), self._merge.newest.read(key)
        edits = {**reparenting(self._merge, key), **edits}
        if _policy(old) == "Retain" and uid_of(old) == uid_of(new):
            edits[_POLICY] = "Retain"
        if is_wanted and is_terminating(new):
            edits |= _NOT_DELETED
        self._merge.keep(key, effective_edits(new, edits))
        self._decided.add(key)

    def _select_other_volume(self, key: ParsedKey) -> None:
        """Its claim is the same in both states, or it has none."""
        old, new = self._merge.backup.read(key), self._merge.newest.read(key)
        claim = self._merge.read(_claim_key(new))
        is_wanted = bool(claim) and uid_of(claim) == dig(new, "spec", "claimRef", "uid")
        if is_wanted and dig(new, "status", "phase") != "Bound" and _policy(new) != "Retain":
            return  # its provisioner is deleting it. The backup's record stops that, if it is not too late
        self._keep_volume(key, {}, is_wanted=is_wanted and not is_terminating(old))

    def _select_deleted_volume(self, key: ParsedKey, live_handles: set[str]) -> None:
        """Its disk may have been imported again under another name, so its provisioner must not delete that."""
        volume = self._merge.backup.read(key)
        reference = dig(volume, "spec", "claimRef", "uid")
        claim = self._merge.read(_claim_key(volume))
        is_reused = disk_of(volume) in live_handles
        if not reference or (uid_of(claim) == reference and _volume_key(claim) == key):
            self._merge.restore(key, effective_edits(volume, {_POLICY: "Retain"}) if is_reused else {})
        elif is_reused or _policy(volume) != "Retain":
            self._merge.drop(key)
        elif _claim_key(volume) in self.replaced:
            self._merge.restore(key, {"status.phase": "Released"})
            self._name(
                key, f"claim {claim_of(volume)} keeps its newer volume, and this disk may be gone", self._merge.backup
            )

    def _live_handles(self) -> set[str]:
        """Only a CSI driver's handle is unique: a path may be on any machine."""
        merge = self._merge
        later = (merge.newest.read(key) for key in merge.newest.keys_of(_VOLUMES) if key not in merge.backup)
        return {disk_of(each) for each in later if dig(each, "spec", "csi")}

    def _name(self, key: ParsedKey, reason: str, records: Records | None = None) -> None:
        volume = ObjectChange(key, {}, (records or self._merge.newest).read(key))
        text = f"volume {key.name} ({disk_of(volume.after)}) is retained: {reason}"
        to_do = f"Once no pod uses it and its data is not needed, delete the disk, then: {volume.kubectl('delete')}"
        self.effects.append(Effect("volume_retained", text, to_do, name=key.name))

    def _drop_companions(self) -> None:
        """operated.py keeps those of the live volumes."""
        merge = self._merge
        dropped = (key for key in merge.backup.keys_of(_VOLUMES) if merge.version(key) is None)
        for key in records_of(merge.backup, dropped):
            if key not in merge.newest and not is_redefined(merge, key.resource):
                merge.drop(key)


def _volume_key(claim: Object) -> ParsedKey:
    return ParsedKey(_VOLUMES, "", dig(claim, "spec", "volumeName") or "")


def _claim_key(volume: Object) -> ParsedKey:
    namespace, _, name = claim_of(volume).partition("/")
    return ParsedKey(_CLAIMS, namespace, name)


def _policy(volume: Object) -> str:
    return str(dig(volume, *_POLICY.split(".")) or "")


def _spec(records: Records, key: ParsedKey) -> Object:
    return (records.read(key).get("spec") if records.is_readable(key) else None) or {}


def _path(key: ParsedKey) -> str:
    return f"{key.namespace}/{key.name}"
