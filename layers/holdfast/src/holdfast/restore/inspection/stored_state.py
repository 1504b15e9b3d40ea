"""What is stored of a cluster: the yardstick for the data and the files on its nodes."""

from collections.abc import Collection, Sequence
from contextlib import suppress
from dataclasses import replace

from holdfast.backup.rules.encryption_keys import bundled_keys, needed_keys
from holdfast.catalogue.assessment import read_assessments
from holdfast.catalogue.bundle_checks import check_bundles, read_bundles
from holdfast.catalogue.catalog import UNUSABLE_MANIFEST, load_manifest
from holdfast.catalogue.rules.assessment import BackupAssessment
from holdfast.catalogue.rules.chosen_backup import ChosenBackup
from holdfast.distributions import distribution_of
from holdfast.errors import PermanentError, TransientError
from holdfast.formats.kubernetes.key_names import missing_keys
from holdfast.models.cluster import ClusterSpec
from holdfast.models.data_copy import DataCopy
from holdfast.models.node import NodeSurvey
from holdfast.models.restore_source import OwnHistory, RestoreSource
from holdfast.restore.inspection.observe import load_first_usable
from holdfast.restore.inspection.rules.observed_cluster import ObservedCluster
from holdfast.restore.records.history import backup_revision, read_history
from holdfast.restore.records.stored_copies import list_stored_copies
from holdfast.restore.source.rules.copy_choice import choose_copy, explain_choice
from holdfast.restore.source.rules.source_plan import newest_of_own_history, stored_alternative
from holdfast.runs.choices import log_choice
from holdfast.runs.rules.etcd_versions import MIN_REVISION_BUMP
from holdfast.runs.services import Services


def newest_with_files(
    services: Services, spec: ClusterSpec, ranked: Sequence[BackupAssessment] | None = None
) -> ChosenBackup | None:
    """Return the newest backup of the cluster's own history that has secrets bundles, preferably of all nodes."""
    if ranked is None:
        ranked = read_assessments(services.reader, spec.id, services.clock())
    return load_first_usable(services, _by_their_files(ranked), lambda backup: backup.has_keys)


def _by_their_files(ranked: Sequence[BackupAssessment]) -> list[BackupAssessment]:
    """A reinstalled cluster has other keys than the data that is being restored, and an import may be from anywhere."""

    def doubts(each: BackupAssessment) -> tuple[bool, ...]:
        is_wipe = bool(each.loss and each.loss.is_wipe)
        return is_wipe, not each.entry.is_witness, each.has("missing_bundle"), each.has("future_dated")

    return sorted((each for each in ranked if each.is_usable and not each.entry.emergency), key=doubts)


def files_for(services: Services, spec: ClusterSpec, backup: ChosenBackup) -> ChosenBackup:
    """Return the backup that the nodes' files come from: this one, or else another of the same cluster."""
    uid = backup.cluster_uid
    if backup.has_keys and not backup.manifest.failed_bundle_nodes:
        return backup
    lacks_files = backup.manifest.emergency or (backup.manifest.imported and uid and not backup.has_keys)
    if not (lacks_files or backup.has_damaged_bundle):
        return backup

    def is_same_cluster(other: ChosenBackup) -> bool:
        return other.cluster_uid == uid

    def has_sound_keys(other: ChosenBackup) -> bool:
        return other.has_keys and with_bundles_checked(services, other).has_keys

    assessments = read_assessments(services.reader, spec.id, services.clock())
    earlier = (each for each in assessments if backup.plan and each.backup_id == backup.plan.files_in)
    if of_same_restore := load_first_usable(services, earlier, has_sound_keys):
        return of_same_restore
    ranked = _by_their_files(assessments)
    if backup.has_damaged_bundle:
        return load_first_usable(services, ranked, lambda each: _fits(each, backup) and has_sound_keys(each)) or backup
    if backup.manifest.emergency:
        own = load_first_usable(
            services,
            ranked,
            lambda each: (not each.manifest.imported or is_same_cluster(each)) and has_sound_keys(each),
        )
        return own or backup
    if distribution_of(spec.driver).companion != "pki":
        return backup
    found = load_first_usable(services, ranked, lambda each: is_same_cluster(each) and has_sound_keys(each))
    if found is None and not backup.manifest.bundles:
        found = load_first_usable(services, ranked, lambda each: each.has_new_keys and is_same_cluster(each))
    return found or backup


def _fits(files: ChosenBackup, data: ChosenBackup) -> bool:
    """Return whether a backup's files are of the same cluster and release as another's data, and can decrypt it."""
    is_same_release = files.manifest.source.platform_version == data.manifest.source.platform_version
    lacks_keys = missing_keys(needed_keys(data.verified), bundled_keys(files.manifest))
    return files.cluster_uid == data.cluster_uid and is_same_release and not lacks_keys


def with_bundles_checked(services: Services, backup: ChosenBackup) -> ChosenBackup:
    """On AWS, a plan may not read bundles. There, a drill or a failed download finds their damage."""
    if services.folder is None or backup.has_damaged_bundle:
        return backup
    with suppress(TransientError):  # the restore may not need them
        return replace(backup, has_damaged_bundle=bool(check_bundles(services, backup.manifest, "restore").error))
    return backup


def require_readable_bundles(services: Services, backup: ChosenBackup) -> None:
    """Raise the error that would fail a node's download, such as PermanentError `recovery_key_missing`."""
    if services.folder and (unread := read_bundles(services.secrets_reader, backup.manifest).unread):
        raise next(iter(unread.values()))


def best_stored(
    services: Services,
    spec: ClusterSpec,
    ranked: Sequence[BackupAssessment],
    observed: ObservedCluster,
    *,
    reads_log: bool = False,
    allow: Collection[str] = (),
) -> RestoreSource | None:
    """Return the source if the nodes have no sound data, or None. The options are as for `list_stored_copies`."""
    copies = list_stored_copies(services, spec, ranked, observed.lost_data, reads_log=reads_log, allow=allow)
    log_choice(f"{spec.id}: best stored state", explain_choice(copies, choose_copy(copies).source))
    backup = choose_copy(each for each in copies if each.backup).source
    if backup is None:
        return None
    try:
        load_manifest(services.reader, spec.id, backup.name)
    except PermanentError as error:  # no verification has noticed it yet
        if error.code not in UNUSABLE_MANIFEST:
            raise
        others = [each for each in ranked if each.backup_id != backup.name]
        older = best_stored(services, spec, others, observed, reads_log=reads_log, allow=allow)
        rejected = f"backup {backup.name} cannot be read: {error.message}"
        return older.model_copy(update={"rejected": (rejected, *older.rejected)}) if older else None
    source = _source_among(spec.id, copies)
    replays = {each.backup_id for each in ranked if each.has("uncommitted")}
    if source and source.backup in replays:  # members that lacked its writes may have run on
        displaced = _source_among(spec.id, [each for each in copies if each.name not in replays])
        return source.model_copy(update={"alternatives": stored_alternative(spec.id, displaced)})
    return source


def _source_among(cluster_id: str, copies: Sequence[DataCopy]) -> RestoreSource | None:
    best = choose_copy(copies).source
    if best is None:
        return None
    if best.backup:
        return RestoreSource(kind="backup", backup=best.backup)
    alternatives = stored_alternative(cluster_id, _source_among(cluster_id, [each for each in copies if each.backup]))
    return RestoreSource(kind="log", target=best.target, revision=best.revision, alternatives=alternatives)


def own_history(
    services: Services,
    cluster_id: str,
    ranked: Sequence[BackupAssessment],
    in_log: int,
    current: Sequence[NodeSurvey] = (),
) -> OwnHistory:
    """`in_log` is the last revision in the continuous log, or 0. `current` are the nodes' present surveys."""
    newest = newest_of_own_history(ranked)
    if newest is None:
        return OwnHistory()
    revision = max(in_log, newest.entry.revision or backup_revision(services.reader, cluster_id, newest.backup_id))
    restores = read_history(services.reader, cluster_id)
    if restores and newest.entry.next_restore and restores[-1].revision >= MIN_REVISION_BUMP:
        return OwnHistory(revision=restores[-1].revision)  # no backup shows that restore yet
    if not restores or revision >= MIN_REVISION_BUMP:
        return OwnHistory(revision=revision)
    backup = load_first_usable(services, [newest], lambda _: True)
    members = backup.manifest.database.members if backup else ()
    # An emergency backup has surveys only of the nodes that were reachable then.
    surveys = {each.node: each for each in (*current, *(backup.surveys if backup else ())) if each.etcd}
    nodes = (node for node, each in surveys.items() if each.etcd and each.etcd.name in members)
    return OwnHistory(revision=revision, nodes=tuple(nodes))
