"""The demo's results, all measured in the current run."""

from typing import Literal

from holdfast.models.base import Model
from holdfast.models.continuous import RecoveryPoint
from holdfast.models.drill import DrillRecord
from holdfast.models.etcd import HashKV
from holdfast.models.restore import ChangePhase


class Comparison(Model):
    """Hashes and key counts at one revision, from three independent sources.

    `file` is the downloaded snapshot as Holdfast reads it, `source` is the live member that it came from, and
    `restored` is a member that etcdutl restored from the file.
    """

    revision: int
    hash_file: HashKV
    hash_source: HashKV
    hash_restored: HashKV
    keys_verified: int
    keys_file: int
    keys_source: int
    keys_restored: int

    @property
    def differences(self) -> tuple[str, ...]:
        hashes = {
            "file": self.hash_file.hash,
            "source": self.hash_source.hash,
            "restored": self.hash_restored.hash,
        }
        compacted = {each.compact_revision for each in (self.hash_file, self.hash_source, self.hash_restored)}
        keys = {
            "verification": self.keys_verified,
            "file": self.keys_file,
            "source": self.keys_source,
            "restored": self.keys_restored,
        }
        differences = []
        if len(set(hashes.values())) > 1 or len(compacted) > 1:
            differences.append(f"HashKV differs: {hashes}, compacted at {sorted(compacted)}")
        if len(set(keys.values())) > 1:
            differences.append(f"the number of keys differs: {keys}")
        return tuple(differences)


class PhaseTime(Model):
    """The duration of a phase, from the start of its first step to the end of its last one."""

    phase: ChangePhase
    seconds: float


class PostRestoreBackup(Model):
    """The first verified backup of the restored cluster.

    `hash_backup` is computed from the snapshot; `hashes` are the members' values at the same revision.
    """

    run_id: str
    backup_id: str
    seconds: float
    hash_backup: HashKV
    hashes: dict[str, HashKV]
    keys: int

    @property
    def differences(self) -> tuple[str, ...]:
        return _hash_differences(self.hash_backup, self.hashes)


class Recovery(Model):
    """The result of restoring the lost cluster.

    `seconds` runs from the approval to the end of the last node step. By then, etcd is healthy and consistent, the API
    servers and nodes are ready, and a write has been observed. `steps` and `commands` count what ran on nodes.
    `revision` is the restored cluster's first revision: the backup's revision, bumped if the tools support that.
    `hash_backup` is the expected HashKV, derived from the backup alone; `hashes` and `keys` come from each member.
    `hash_backup` is None if etcd is too old to hash that revision. The members are then compared with each other.

    After the backup, the demo adds one object and deletes another. `gone` names the added object, which the restore
    removed; `back` names the deleted one, which the restore brought back. Each is "" if its check failed. A restore
    up to the last write keeps the added object, and names it in `kept` instead.
    `followed_by` is the backup run that the restore started, or "".
    """

    run_id: str
    digest: str
    approved_by: str
    seconds: float
    phases: tuple[PhaseTime, ...]
    steps: int
    commands: int
    revision: int
    hash_backup: HashKV | None
    hashes: dict[str, HashKV]
    keys_backup: int
    keys: dict[str, int]
    gone: str
    back: str | None  # None if the demo deleted nothing
    kept: str = ""
    followed_by: str = ""

    @property
    def differences(self) -> tuple[str, ...]:
        differences = [*_hash_differences(self.hash_backup or next(iter(self.hashes.values())), self.hashes)]
        if set(self.keys.values()) != {self.keys_backup}:
            differences.append(f"the number of keys differs: {self.keys}, {self.keys_backup} in the backup")
        if not (self.gone or self.kept):
            differences.append("the object added after the backup is still there, or was lost from the log")
        if self.back == "":
            differences.append("the object deleted after the backup is missing or differs")
        return tuple(differences)


class DataRecovery(Model):
    """New etcd members that were restored from the backup, compared with a lost member at the backup's revision."""

    seconds: float
    hash_source: HashKV
    hashes: dict[str, HashKV]
    keys_source: int
    keys: dict[str, int]

    @property
    def differences(self) -> tuple[str, ...]:
        differences = [*_hash_differences(self.hash_source, self.hashes)]
        if set(self.keys.values()) != {self.keys_source}:
            differences.append(f"the number of keys differs: {self.keys}, {self.keys_source} before the loss")
        return tuple(differences)


def _hash_differences(backup: HashKV, members: dict[str, HashKV]) -> tuple[str, ...]:
    expected = (backup.hash, backup.compact_revision)
    hashes = {node: (each.hash, each.compact_revision) for node, each in members.items()}
    return (
        ()
        if set(hashes.values()) == {expected}
        else (f"HashKV or the compact revision differs: {hashes}, {expected} in the backup",)
    )


class DemoFigures(Model):
    """The demo's measurements. Sizes are in bytes.

    `snapshot_seconds` runs from the snapshot request until the object is stored. A node measures it in whole seconds.
    `mb_per_second` is 0 if that time is too short to measure. `phases` are the observed states of the execution.
    `restore_seconds` is the time to restore the throw-away member. `stand_in` says which of the distribution's
    programs were simulated.

    `restore` describes the restore of the lost cluster, and `backup_after` the backup that followed. Both are None if
    nodes could not be created; `not_shown` then has the reason, and `data_recovery` what was shown instead.
    """

    verdict: Literal["equal"] = "equal"
    cluster_id: str
    run_id: str
    backup_id: str
    raw_size: int
    size: int
    snapshot_seconds: float
    mb_per_second: float
    verify_seconds: float
    run_seconds: float
    restore_seconds: float
    total_seconds: float
    sha256: str
    revision: int
    live_keys: int
    phases: tuple[str, ...]
    member: str
    member_reason: str
    etcd_version: str
    comparison: Comparison
    restore: Recovery | None
    backup_after: PostRestoreBackup | None = None
    drill: DrillRecord | None  # None with --in-process
    not_shown: str = ""
    data_recovery: DataRecovery | None = None
    distribution: str = "kubeadm"
    stand_in: str = ""
    point: RecoveryPoint | None = None  # from which an object that no backup contains was restored
