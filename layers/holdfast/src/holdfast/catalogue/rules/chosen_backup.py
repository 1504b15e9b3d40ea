"""The backup that a restore starts from, and what is known about it."""

from dataclasses import dataclass
from typing import Literal

from holdfast.models.backup import Manifest, SecretsBundle, State, VerificationReport
from holdfast.models.continuous import RecoveryPoint
from holdfast.models.node import NodeSurvey
from holdfast.models.plan import BackupPlan, Finding
from holdfast.models.restore_source import RestoreSource
from holdfast.models.signature import SignatureState


@dataclass(frozen=True)
class KeyComparison:
    """Whose keys the nodes hold, compared with a backup's (cluster_keys.py).

    Attributes:
        origin: "rotated" and "trusted" keys are the same cluster's newer ones; the workers are known to use the latter.
        nodes: Those whose keys differ.
        holders: Those that have the backup's certificate authority.
        is_authority: That differs, and not only the key that signs tokens.
    """

    origin: Literal["same", "rotated", "trusted", "foreign", "unknown"]
    nodes: tuple[str, ...] = ()
    holders: tuple[str, ...] = ()
    is_authority: bool = False


@dataclass(frozen=True)
class ChosenBackup:
    """The backup to restore.

    `state` is the state shown in the backup listing. `plan` is the backup's plan, which includes the node surveys if
    the backup used a node transport. `signature` and `manifest_sha256` describe the manifest.
    """

    state: State
    manifest: Manifest
    verified: VerificationReport | None = None
    plan: BackupPlan | None = None
    signature: SignatureState = "unchecked"
    manifest_sha256: str = ""
    failed_drill: str = ""  # the id of its last conclusive drill, if that drill failed
    point: RecoveryPoint | None = None  # set for a merged backup
    unmerged: bool = False  # in a dry run, the base stands in for a point that has no backup yet
    on_current_timeline: bool = False  # the log has been unbroken since the point, so no restore came in between
    notes: tuple[Finding, ...] = ()  # about the continuous log
    assessment: tuple[Finding, ...] = ()  # how it compares with the cluster's other backups
    source: RestoreSource | None = None  # set if Holdfast chose it
    keys: KeyComparison | None = None  # set for the plan of a restore
    has_damaged_bundle: bool = False

    @property
    def cluster_uid(self) -> str:
        """The UID of its namespace kube-system, or "" if that is unknown."""
        return self.verified.database.cluster_uid if self.verified else ""

    @property
    def has_new_keys(self) -> bool:
        return self.manifest.has_new_keys

    @property
    def has_keys(self) -> bool:
        """Whether a restore can put the cluster's own keys on the nodes."""
        return bool(self.manifest.bundles and self.surveys) and not (self.has_new_keys or self.has_damaged_bundle)

    @property
    def is_own_data(self) -> bool:
        """Whether this run has just saved it from the nodes."""
        return self.source is not None and self.source.is_own_data

    @property
    def keeps_files(self) -> bool:
        """Whether the bundles supply only the files that are missing. The others may be newer, like the data."""
        return self.source is not None and self.source.keeps_files

    def bundle_of(self, node: str) -> SecretsBundle | None:
        return next((bundle for bundle in self.manifest.bundles if bundle.node == node), None)

    @property
    def surveys(self) -> tuple[NodeSurvey, ...]:
        return self.plan.surveys if self.plan else ()

    def survey_of(self, node: str) -> NodeSurvey | None:
        """Return the node's survey at the time of the backup."""
        return next((survey for survey in self.surveys if survey.node == node), None)

    def was_worker(self, node: str) -> bool:
        before = self.survey_of(node)
        return before is not None and before.topology == "none"
