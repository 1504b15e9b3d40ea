"""Planning a recovery. This only reads: the audit trail for the configuration, and the buckets for the backups."""

import hashlib
from collections.abc import Iterator, Sequence
from dataclasses import replace

from pydantic import BaseModel, ValidationError

from holdfast.adapters.signing.public_keys import pem
from holdfast.catalogue.assessment import find_latest
from holdfast.catalogue.catalog import read_catalog, stored_backup_ids
from holdfast.catalogue.recovery_files import stored_configuration, stored_keys
from holdfast.common.naming import MANIFEST, backup_key, parse_backup_id, run_key
from holdfast.common.text.figures import moment
from holdfast.common.text.name_lists import summarize
from holdfast.errors import HoldfastError, InvalidInputError, PermanentError
from holdfast.fleet.recovery.backups import in_place_findings, plan_backups
from holdfast.fleet.recovery.interrupted import find_interrupted, is_behind
from holdfast.fleet.recovery.log import missing_log, with_log
from holdfast.fleet.recovery.source import Folder, Source, is_cluster_id, last_configuration, recorded_subjects
from holdfast.fleet.registry.clusters import secret_readers
from holdfast.models.access import AccessSpec
from holdfast.models.audit import ACCESS, INSTALLATION
from holdfast.models.cluster import ClusterSpec
from holdfast.models.plan import Finding, info, refuse, warn
from holdfast.models.recovery import ClusterRecovery, KeyToTrust, NeededSecret, Recorded, RecoveryPlan
from holdfast.restore.records.run_state import PLAN
from holdfast.runs.audit.recording import NO_ACCESS_FILE, expected_subjects
from holdfast.runs.services import Services


def plan_recovery(
    services: Services, source: Source | None = None, *, clusters: Sequence[str] = (), newest: int | None = None
) -> RecoveryPlan:
    """Plan a recovery of the named clusters (default: all) from `source` (default: the installation's own bucket).

    `newest` limits the verified backups that are copied per cluster. Whatever the installation has is left as it is.
    If an id is registered for what looks like another cluster, it gets the source's backups only if it is named.
    Raises PermanentError `cluster_unknown` or `signing_key_missing`, and InvalidInputError `recovery_source_empty`.
    """
    if source and source.trusted and services.signing.key is None:
        raise PermanentError(
            "signing_key_missing",
            "this installation has no signing key, so it cannot sign the recovered backups",
            hint="Add the old public key to the stack parameter TrustedKeys, and omit --trust-key.",
        )
    return _Planner(services, source, newest).plan(clusters)


class _Planner:
    def __init__(self, services: Services, source: Source | None, newest: int | None) -> None:
        self._services, self._source, self._newest = services, source, newest
        self._root = source.root() if source else ""
        self._trail = Folder(source.snapshots, self._root) if source else services.audit_trail
        self._subjects = recorded_subjects(self._trail)
        specs, unreadable = services.clusters.readable()
        self._specs = {spec.id: spec for spec in specs}
        self._registered = {*self._specs, *unreadable}
        self._findings: list[Finding] = []
        self._secrets: list[NeededSecret] = []
        self._removed: list[str] = []
        self._keys: dict[bytes, KeyToTrust] = {}
        self._store_secrets: list[str] = []

    def plan(self, selected: Sequence[str]) -> RecoveryPlan:
        source = self._source
        known = {*filter(is_cluster_id, self._subjects), *(source.cluster_ids() if source else self._specs)}
        if source and source.as_of and not known:
            text = f"{source.name} had no clusters and no backups at {moment(source.as_of)}"
            raise InvalidInputError("recovery_source_empty", text, hint="Check the bucket, or pass a later --as-of.")
        if source and not known:
            raise InvalidInputError(
                "recovery_source_empty",
                f"{source.name} has no audit trail of clusters and no backups",
                hint="Name the snapshots bucket. If the clusters are in a folder, add it: --from BUCKET/FOLDER",
            )
        if unknown := set(selected) - known:
            text = f"there is nothing to recover for {summarize(unknown)}"
            raise PermanentError("cluster_unknown", text, hint="To see what there is: holdfast recover --dry-run")
        planned = (self._cluster(each, is_named=bool(selected)) for each in sorted(set(selected) or known))
        clusters = tuple(filter(None, planned))
        access, recorded = self._access()
        if self._removed:
            self._findings += self._removed_findings()
        self._advise_on_missing_backups(clusters)
        is_access_lost = access is None and ACCESS in self._subjects and self._services.access.get() is None
        return RecoveryPlan(
            source=source.name if source else "",
            as_of=source.as_of if source else None,
            clusters=clusters,
            access=access,
            access_recorded=recorded,
            deny_access=is_access_lost and not expected_subjects(self._services, ACCESS),
            secrets=tuple(each for each in self._secrets if each.name not in self._store_secrets),
            keys=tuple(self._keys.values()) if self._needs_keys(clusters) else (),
            store_secrets=tuple(dict.fromkeys(self._store_secrets)),
            findings=tuple(self._findings),
        )

    def _needs_keys(self, clusters: Sequence[ClusterRecovery]) -> bool:
        """A stack does not keep them, so it needs them only for what it copies."""
        return self._services.folder is not None or any(each.copies or each.log_files for each in clusters)

    def _advise_on_missing_backups(self, clusters: Sequence[ClusterRecovery]) -> None:
        """Give one hint for all clusters without a backup. `Storage` can be the cause only if none has any."""
        lacking = [index for index, finding in enumerate(self._findings) if finding.code == "no_verified_backup"]
        if not lacking:
            return
        if len(lacking) < sum(cluster.folder is not None for cluster in clusters):
            hint = "Copies have only the backups that were taken after their set-up, and have not expired."
        elif self._services.folder:
            hint = "If its backups are in another store, pass that as --from."
        else:
            hint = (
                "If the old stack had the parameter Storage, deploy with the same value, or pass that store as --from."
            )
        self._findings[lacking[-1]] = self._findings[lacking[-1]].model_copy(update={"hint": hint})

    def _removed_findings(self) -> Iterator[Finding]:
        source = self._source
        hint = "To copy a cluster's backups anyway, register it, then run this command again." if source else ""
        yield info("cluster_removed", f"leaving out removed clusters: {summarize(self._removed)}", hint)
        if source:
            reader = Folder(source.snapshots, source.folder)
            if held := [each for each in self._removed if read_catalog(reader, each).held]:
                text = f"these removed clusters have backups on hold, which are not copied: {summarize(held)}"
                yield warn("cluster_removed", text, "Keep the source for as long as the holds apply.")

    def _recorded[M: BaseModel](self, subject: str, model: type[M]) -> tuple[M | None, Recorded | None]:
        """Return a subject's last file. Raises ValidationError if this version cannot read it."""
        record = last_configuration(self._trail, self._subjects.get(subject, []))
        if self._source and subject not in (*self._subjects, ACCESS):
            record = stored_configuration(Folder(self._source.snapshots, self._source.folder), subject)
            record = record or self._source.own_file(subject)
        if record is None:
            return None, None
        return model.model_validate(record.settings), Recorded(at=record.at, by=record.by)

    def _access(self) -> tuple[AccessSpec | None, Recorded | None]:
        if self._services.access.get() is not None:
            return None, None
        hint = "Store one: holdfast access apply -f FILE"
        if self._source and (doubt := self._access_doubt()) and self._services.folder is None:
            text = f"{doubt}, so it is unknown whether there was one. Without one, IAM alone limits the API"
            self._findings.append(warn("access_unknown", text, hint))
        try:
            access, recorded = self._recorded(ACCESS, AccessSpec)
        except ValidationError:
            access, recorded = None, None
        if access is None and ACCESS in self._subjects:
            text = "the audit trail has no access file that this version can read, so the API denies everyone"
            self._findings.append(refuse("access_unreadable", text, hint))
        return access, recorded

    def _access_doubt(self) -> str:
        """Return why the source may lack an access file that its stack had, or "". A data folder needs none."""
        if not self._subjects:
            return "the source has no audit trail with an access file"
        if ACCESS in self._subjects or any(self._trail.list(NO_ACCESS_FILE)):
            return ""
        try:
            installation = last_configuration(self._trail, self._subjects.get(INSTALLATION, []))
        except ValidationError:
            installation = None
        if installation and not (installation.settings or {}).get("copy_bucket"):
            return ""  # this is the stack's own bucket, which has every record
        return "the source has no access file, but may be a copy that lacks older records"

    def _cluster(self, cluster_id: str, *, is_named: bool) -> ClusterRecovery | None:
        registered = cluster_id in self._registered
        problem = f"the audit trail has no cluster file of {cluster_id} that this version can read"
        try:
            old, recorded = self._recorded(cluster_id, ClusterSpec)
            if old is None and cluster_id in self._subjects and not registered:
                if not self._has_backup_since_removal(cluster_id):
                    self._removed.append(cluster_id)
                    return None
                problem = (
                    f"{cluster_id} was backed up after its removal, but the audit trail lacks its new cluster file"
                )
        except ValidationError:
            old, recorded = None, None
            if keys := self._subjects.get(cluster_id):
                problem += f". Its newest record is {keys[0]}; older ones have a file in `settings`"
        if old is not None and old.id != cluster_id:
            old, recorded = None, None
        if old is not None and self._is_earlier_store(old):
            old = old.model_copy(update={"storage": None})
            if not registered:
                text = f"{cluster_id}: its backups are copied here, and its file no longer names that store"
                self._findings.append(warn("storage_moved", text, "To use a store again, choose a new bucket."))
        elif old is not None and not registered and cluster_id not in self._subjects:
            old = self._at_source(old)
        spec = self._specs.get(cluster_id) or old
        if reason := self._why_another_cluster(cluster_id, old, spec):
            self._findings.append(_other_cluster_finding(cluster_id, reason, is_named=is_named))
            if not is_named:
                return None
        if spec is None:
            hint = "Register it yourself: holdfast cluster apply -f FILE"
            if self._source and cluster_id not in self._subjects:
                hint = f"Put your {cluster_id}.yaml into this folder, and repeat the command with --save-files ."
            self._findings.append(refuse("cluster_unreadable", problem, hint))
        else:
            self._services.pin_storage(spec)
            self._secrets += _needed_secrets(self._services, spec)
        cluster = ClusterRecovery(
            cluster_id=cluster_id,
            spec=None if registered else old,
            recorded=recorded,
            registered=registered,
            folder=self._folder(old, spec),
        )
        if spec and self._plan_unlocking(spec, cluster.folder):
            return cluster
        cluster = self._inspected(cluster)
        if self._source is None or cluster.folder is None:
            return cluster
        cluster, findings = plan_backups(self._services, self._with_new_keys(self._source), cluster, self._newest)
        self._findings += findings
        return self._with_log(cluster, spec, Folder(self._source.snapshots, cluster.folder or ""))

    def _is_earlier_store(self, spec: ClusterSpec) -> bool:
        """Return whether the source is an earlier state of the cluster's store, which nothing but a recovery reads."""
        source, store = self._source, spec.storage
        if not (source and source.as_of and store and store.bucket):
            return False
        return spec.id not in self._subjects or source.is_store(store)

    def _at_source(self, spec: ClusterSpec) -> ClusterSpec:
        """Point a cluster that was read from its own store to where that store is now."""
        if self._source is None or spec.storage is None:
            return spec
        storage = self._source.as_store(spec.storage)
        if storage == spec.storage:
            return spec
        recorded = f"{spec.storage.bucket} at {spec.storage.endpoint or 'AWS'}"
        text = f"{spec.id}: its file names the bucket {recorded}, but it will use the one that you passed"
        self._findings.append(warn("storage_moved", text, "If you keep a cluster file of your own, change it too."))
        return spec.model_copy(update={"storage": storage})

    def _plan_unlocking(self, spec: ClusterSpec, folder: str | None) -> bool:
        """Note the keys and secrets that are lacking. Returns whether the backups can only then be checked.

        A stack trusts a key only for the backups that it copies and signs again.
        """
        services, source, is_in_place = self._services, self._source, folder is None
        if source is None or (services.folder is None and (is_in_place or services.signing.key is None)):
            return False
        signing = services.signing
        known = {*signing.trusted, signing.key.public_key() if signing.key else b""}
        # Copies are signed again, so they need no lasting trust in a key that the operator has passed.
        passed = source.trusted if is_in_place else ()
        # Anyone who can write to the store can put a key there, so the keys that the operator has passed replace those.
        stored = () if source.trusted else stored_keys(Folder(source.snapshots, folder or source.folder), spec.id)
        new = [key for key in (*passed, *stored) if key not in known]
        for key in new:
            digest, is_from_store = hashlib.sha256(key).hexdigest(), key not in source.trusted
            self._keys[key] = KeyToTrust(public_key=pem(key), sha256=digest, is_from_store=is_from_store)
        store = spec.storage
        is_readable = store is not None and source.access_keys is not None and source.is_store(store)
        names = store.secret_names if store and is_readable else ()
        missing = [each.name for each in self._secrets if each.name in names and each.error == "secret_not_found"]
        self._store_secrets += missing
        return is_in_place and bool(new or missing)

    def _with_new_keys(self, source: Source) -> Source:
        return replace(source, trusted=(*source.trusted, *self._keys))

    def _has_backup_since_removal(self, cluster_id: str) -> bool:
        """Return whether the cluster was registered again. That succeeds even if its record cannot be written."""
        if self._source is None:
            return False
        reader = Folder(self._source.snapshots, self._source.folder)
        removed_at = max((each.modified for each in self._trail.list(self._subjects[cluster_id][0])), default=None)
        if removed_at is None:
            return False
        # The date alone may come from a wrong clock.
        later = (each for each in stored_backup_ids(reader, cluster_id) if parse_backup_id(each)[0] > removed_at)
        manifests = (each for backup in later for each in reader.list(backup_key(cluster_id, backup, MANIFEST)))
        return any(each.modified > removed_at for each in manifests)

    def _with_log(self, cluster: ClusterRecovery, spec: ClusterSpec | None, source: Folder) -> ClusterRecovery:
        if spec is None or spec.continuous is None:
            return cluster
        own = self._services.reader
        backups = stored_backup_ids(own, spec.id) | {copy.backup_id for copy in cluster.copies}
        cluster, findings = with_log(cluster, missing_log(source, own, spec, backups))
        self._findings += findings if self._services.signing.is_required else ()
        return cluster

    def _why_another_cluster(self, cluster_id: str, old: ClusterSpec | None, spec: ClusterSpec | None) -> str:
        """Return why the source's cluster may not be the one that is registered with this id, or "".

        The files alone cannot rule that out: the source may have none, and different clusters can share an address.
        """
        if self._source and old and spec and not _is_same_cluster(old, spec):
            return "is registered with another driver or other addresses than the source has recorded"
        folder = self._folder(old, spec)
        if self._source is None or folder is None or cluster_id not in self._registered:
            return ""
        if spec is not None:
            self._services.pin_storage(spec)
        ours = stored_backup_ids(self._services.reader, cluster_id)
        theirs = stored_backup_ids(Folder(self._source.snapshots, folder), cluster_id)
        if ours and theirs and ours.isdisjoint(theirs) and max(theirs) > min(ours):
            return "has no backup in common with the source, which has newer ones"
        return ""

    def _folder(self, old: ClusterSpec | None, spec: ClusterSpec | None) -> str | None:
        """Return the cluster's folder in the source, or None if there is nothing to copy."""
        if self._source is None or (spec and spec.storage and spec.storage.bucket):
            return None
        if old is None or old.storage is None:
            return self._source.folder
        return "/".join(filter(None, (self._root, old.storage.folder)))

    def _inspected(self, cluster: ClusterRecovery) -> ClusterRecovery:
        """Add the interrupted restore, and check the newest backup if the backups stay where they are."""
        services, source, cluster_id = self._services, self._source, cluster.cluster_id
        reader = None if source is None or cluster.folder is None else Folder(source.snapshots, cluster.folder)
        try:
            interrupted = own = find_interrupted(services, services.reader, cluster_id)
            outdated = own.run_id if reader and own and is_behind(services, reader, cluster_id, own.run_id) else None
            if reader:
                theirs = find_interrupted(services, reader, cluster_id)
                # Once a run has been copied, this installation knows better whether it is still unfinished.
                is_new = theirs and not any(services.reader.list(run_key(cluster_id, theirs.run_id, PLAN)))
                interrupted = theirs if is_new or outdated else own
            else:
                latest = find_latest(services.reader, cluster_id, services.clock()).chosen
                self._findings += in_place_findings(services, cluster_id, latest.backup_id if latest else None)
        except HoldfastError as error:
            text = f"{cluster_id}: could not check its backups and restores: {error.message}"
            self._findings.append(warn("runs_unknown", text, "Fix the cause, then run this command again."))
            return cluster
        return cluster.model_copy(update={"interrupted": interrupted, "outdated_run": outdated})


def _is_same_cluster(old: ClusterSpec, spec: ClusterSpec) -> bool:
    return old.driver == spec.driver and bool(set(old.transport.addresses) & set(spec.transport.addresses))


def _other_cluster_finding(cluster_id: str, reason: str, *, is_named: bool) -> Finding:
    """Report a shared id. Retention would remove the registered cluster's backups in favour of newer foreign ones."""
    text = f"{cluster_id} {reason}"
    if is_named:
        return warn("cluster_exists", text, "If it is another cluster, do not continue: their backups would be mixed.")
    hint = f"If it is the same cluster, name it: holdfast recover {cluster_id} --from …"
    return refuse("cluster_exists", f"{text}, so it is left out", hint)


def _needed_secrets(services: Services, spec: ClusterSpec) -> Iterator[NeededSecret]:
    for name, read in dict(secret_readers(services, spec)).items():
        try:
            read(name)
        except HoldfastError as error:
            yield NeededSecret(name=name, cluster_id=spec.id, error=error.code)
        else:
            yield NeededSecret(name=name, cluster_id=spec.id)
