"""Planning a recovery. This only reads: the audit trail for the configuration, and the buckets for the backups."""

from collections.abc import Iterator, Sequence

from pydantic import BaseModel, ValidationError

from holdfast.engine.optional_services import pin_storage
from holdfast.engine.recovery.backups import plan_backups
from holdfast.engine.recovery.interrupted import find_interrupted
from holdfast.engine.recovery.source import Folder, Source, is_cluster_id, last_configuration, recorded_subjects
from holdfast.engine.registry.clusters import secret_readers
from holdfast.engine.services import Services
from holdfast.errors import HoldfastError, InvalidInputError, PermanentError
from holdfast.models.access import AccessSpec
from holdfast.models.audit import ACCESS
from holdfast.models.cluster import ClusterSpec
from holdfast.models.plan import Finding, info, refuse, warn
from holdfast.models.recovery import ClusterRecovery, NeededSecret, Recorded, RecoveryPlan
from holdfast.planning.text.name_lists import summarize


def plan_recovery(
    services: Services, source: Source | None = None, *, clusters: Sequence[str] = (), newest: int | None = None
) -> RecoveryPlan:
    """Plan a recovery of the named clusters (default: all) from `source` (default: the installation's own bucket).

    `newest` limits the verified backups that are copied per cluster. Whatever the installation has is left as it is.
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

    def plan(self, selected: Sequence[str]) -> RecoveryPlan:
        source = self._source
        known = {*filter(is_cluster_id, self._subjects), *(source.cluster_ids() if source else self._specs)}
        if source and not known:
            raise InvalidInputError(
                "recovery_source_empty",
                f"{source.name} has no audit trail of clusters and no backups",
                hint="Name the snapshots bucket. If the clusters are in a folder, add it: --from BUCKET/FOLDER",
            )
        if unknown := set(selected) - known:
            text = f"there is nothing to recover for {summarize(unknown)}"
            raise PermanentError("cluster_unknown", text, hint="To see what there is: holdfast recover --dry-run")
        clusters = tuple(filter(None, map(self._cluster, sorted(set(selected) or known))))
        access, recorded = self._access()
        if self._removed:
            self._findings.append(info("cluster_removed", f"leaving out removed clusters: {summarize(self._removed)}"))
        return RecoveryPlan(
            source=source.name if source else "",
            clusters=clusters,
            access=access,
            access_recorded=recorded,
            secrets=tuple(self._secrets),
            findings=tuple(self._findings),
        )

    def _recorded[M: BaseModel](self, subject: str, model: type[M]) -> tuple[M | None, Recorded | None]:
        """Return a subject's last file. Raises ValidationError if this version cannot read it."""
        record = last_configuration(self._trail, self._subjects.get(subject, []))
        if record is None:
            return None, None
        return model.model_validate(record.settings), Recorded(at=record.at, by=record.by)

    def _access(self) -> tuple[AccessSpec | None, Recorded | None]:
        if self._services.access.get() is not None:
            return None, None
        hint = "Store one: holdfast access apply -f FILE"
        if self._source and not self._subjects:
            text = "the source has no audit trail, so it is unknown whether there was an access file"
            self._findings.append(warn("access_unknown", text, hint))
        try:
            return self._recorded(ACCESS, AccessSpec)
        except ValidationError:
            self._findings.append(
                refuse("access_unreadable", "this version cannot read the recorded access file", hint)
            )
            return None, None

    def _cluster(self, cluster_id: str) -> ClusterRecovery | None:
        registered = cluster_id in self._registered
        try:
            old, recorded = self._recorded(cluster_id, ClusterSpec)
            if old is None and cluster_id in self._subjects and not registered:
                self._removed.append(cluster_id)
                return None
        except ValidationError:
            old, recorded = None, None
        if old is not None and old.id != cluster_id:
            old, recorded = None, None
        spec = self._specs.get(cluster_id) or old
        self._findings += _file_findings(cluster_id, old, spec)
        if spec is not None:
            pin_storage(self._services, spec)
            self._secrets += _needed_secrets(self._services, spec)
        cluster = ClusterRecovery(
            cluster_id=cluster_id,
            spec=None if registered else old,
            recorded=recorded,
            registered=registered,
            folder=self._folder(old, spec),
        )
        cluster = self._with_interrupted(cluster)
        if self._source is None or cluster.folder is None:
            return cluster
        cluster, findings = plan_backups(self._services, self._source, cluster, self._newest)
        self._findings += findings
        return cluster

    def _folder(self, old: ClusterSpec | None, spec: ClusterSpec | None) -> str | None:
        """Return the cluster's folder in the source, or None if there is nothing to copy."""
        if self._source is None or (spec and spec.storage and spec.storage.bucket):
            return None
        if old is None or old.storage is None:
            return self._source.folder
        return "/".join(filter(None, (self._root, old.storage.folder)))

    def _with_interrupted(self, cluster: ClusterRecovery) -> ClusterRecovery:
        source, folder = self._source, cluster.folder
        reader = self._services.reader if source is None or folder is None else Folder(source.snapshots, folder)
        try:
            return cluster.model_copy(
                update={"interrupted": find_interrupted(self._services, reader, cluster.cluster_id)}
            )
        except HoldfastError as error:
            text = f"{cluster.cluster_id}: could not check for an interrupted restore: {error.message}"
            self._findings.append(warn("runs_unknown", text, "Fix the cause, then run this command again."))
            return cluster


def _file_findings(cluster_id: str, old: ClusterSpec | None, spec: ClusterSpec | None) -> Iterator[Finding]:
    if spec is None:
        text = f"the audit trail has no cluster file of {cluster_id} that this version can read"
        yield refuse("cluster_unreadable", text, "Register it yourself: holdfast cluster apply -f FILE")
    elif old is not None and not set(old.transport.addresses) & set(spec.transport.addresses):
        text = f"{cluster_id} is registered with other addresses than the source has recorded"
        yield warn("cluster_exists", text, "If it is another cluster, leave it out: name the clusters to recover.")


def _needed_secrets(services: Services, spec: ClusterSpec) -> Iterator[NeededSecret]:
    for name, read in dict(secret_readers(services, spec)).items():
        try:
            read(name)
        except HoldfastError as error:
            yield NeededSecret(name=name, cluster_id=spec.id, error=error.code)
        else:
            yield NeededSecret(name=name, cluster_id=spec.id)
