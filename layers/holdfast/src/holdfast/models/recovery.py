"""The plan of `holdfast recover`."""

from pydantic import Field

from holdfast.models.access import AccessSpec
from holdfast.models.base import BackupId, ClusterId, Model, RunId, Sha256Hex, Utc
from holdfast.models.cluster import ClusterSpec
from holdfast.models.plan import Finding
from holdfast.models.restore import Change
from holdfast.models.text import SafeText


class Recorded(Model):
    """When a file was stored, and by whom, according to the audit trail."""

    at: Utc
    by: SafeText = ""


class BackupCopy(Model):
    """A backup to copy from the source."""

    backup_id: BackupId
    size: int  # of the compressed snapshot
    manifest_sha256: Sha256Hex  # of the manifest whose signature was checked
    sign_again: bool = False  # a key that the operator passed vouches for it, so this installation signs the copy


class InterruptedRun(Model):
    """A restore that has changed the cluster, but has neither finished nor been rolled back."""

    run_id: RunId
    job: Change
    started_at: Utc
    backups: tuple[BackupId, ...] = ()  # the backup that it restores, and its emergency backup
    later_backup: BackupId | None = None  # a verified backup that was taken after its last step


class ClusterRecovery(Model):
    cluster_id: ClusterId
    spec: ClusterSpec | None = None  # the cluster file as recorded, if it is to be registered
    recorded: Recorded | None = None
    registered: bool = False  # the cluster is already registered, and stays as it is
    folder: str | None = None  # its folder in the source ("" for the root); None if its backups stay where they are
    copies: tuple[BackupCopy, ...] = ()  # newest first
    present: int = 0  # backups that the installation already has
    omitted: int = 0  # backups that are damaged, incomplete, untrusted, or older than the newest N
    holds: tuple[BackupId, ...] = ()
    interrupted: InterruptedRun | None = None
    outdated_run: RunId | None = None  # a run that an earlier recovery copied, and that has continued in the source
    log_files: int = 0  # files of the continuous log to copy
    log_size: int = 0


class NeededSecret(Model):
    """A secret that a recovered cluster needs. `error` is the code of the attempt to read it, or "" if that worked."""

    name: str
    cluster_id: ClusterId
    error: str = ""


class KeyToTrust(Model):
    """A public key that the recovery trusts. A data folder goes on trusting it."""

    public_key: str  # PEM
    sha256: Sha256Hex  # of its DER, as `holdfast backup signing-key -o json` shows it
    is_from_store: bool  # otherwise the operator passed it


class RecoveryPlan(Model):
    source: str  # "" for the installation's own bucket
    as_of: Utc | None = Field(default=None, exclude_if=lambda value: not value)
    clusters: tuple[ClusterRecovery, ...]
    access: AccessSpec | None = None  # the access file, if it is to be stored
    access_recorded: Recorded | None = None
    deny_access: bool = False  # the source had an access file that cannot be recovered
    secrets: tuple[NeededSecret, ...] = ()
    keys: tuple[KeyToTrust, ...] = Field(default=(), exclude_if=lambda value: not value)
    # The missing secrets of the source's store. They get the access keys that the source is being read with.
    store_secrets: tuple[str, ...] = Field(default=(), exclude_if=lambda value: not value)
    findings: tuple[Finding, ...] = ()  # level `refuse` marks something that cannot be recovered

    @property
    def unlocks_backups(self) -> bool:
        """Whether backups that stay in their store can be checked only after this plan, by another."""
        return bool(self.keys or self.store_secrets)

    @property
    def has_work(self) -> bool:
        return (
            self.access is not None
            or self.deny_access
            or self.unlocks_backups
            or any(
                each.spec or each.copies or each.holds or each.interrupted or each.outdated_run or each.log_files
                for each in self.clusters
            )
        )
