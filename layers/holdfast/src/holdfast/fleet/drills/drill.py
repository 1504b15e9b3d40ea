"""Run one attempt of a drill and record its result.

A drill takes no lease and never contacts the cluster, so it can run alongside backups, restores and other drills.
"""

import errno
import hashlib
import shutil
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass
from pathlib import Path

from holdfast.adapters.drill_sandbox.base import RestoredEtcd, Testbed
from holdfast.adapters.storage.base import read_or_none
from holdfast.backup.readback import database_in, read_as_etcd
from holdfast.backup.server_token import unverifiable_error
from holdfast.backup.stored_head import check_size
from holdfast.backup.verification import compare as compare_with_manifest
from holdfast.backup.verification import find_report
from holdfast.catalogue.assessment import read_assessments
from holdfast.catalogue.bundle_checks import check_bundles
from holdfast.catalogue.damage import reporting_damage
from holdfast.catalogue.drill_history import failed_check, failed_decryption
from holdfast.catalogue.drill_records import find_record, sign_record, write_record
from holdfast.catalogue.rules.assessment import choose_latest
from holdfast.catalogue.rules.drill_record_key import log_key
from holdfast.catalogue.short_ids import resolve_backup_id
from holdfast.catalogue.signing import SignedManifest, load_signed
from holdfast.common.naming import MANIFEST, backup_key, initial_cluster_token, parse_backup_id
from holdfast.common.text.figures import human_bytes
from holdfast.common.text.listing import describe_gaps
from holdfast.continuous.cluster_log import ClusterLog
from holdfast.continuous.past_objects import PastObjects
from holdfast.continuous.points import find_point
from holdfast.errors import DamagedError, HoldfastError, PermanentError, RefusedError, TransientError
from holdfast.fleet.drills.bundles import BUNDLES, drill_check
from holdfast.fleet.drills.checks import check_api, check_data, check_requests, kubernetes_prefix, newest_kubelet
from holdfast.fleet.drills.point import merge_point
from holdfast.fleet.drills.progress import DrillProgress
from holdfast.fleet.drills.rules.tools import upstream_version
from holdfast.fleet.drills.rules.verdict import compare, skipped
from holdfast.fleet.drills.secrets import KeyCheck, check_encryption_keys, encryption_config
from holdfast.fleet.drills.tool_needs import kubernetes_version_of
from holdfast.fleet.drills.tools import Program, how_to_provide, install_tool
from holdfast.formats.snapshot.inventory import read_summary
from holdfast.formats.snapshot.live import live_keys
from holdfast.models.backup import Manifest
from holdfast.models.continuous import RecoveryTarget
from holdfast.models.database import DatabaseSummary
from holdfast.models.drill import DrillRecord, DrillRequest, ToolName
from holdfast.models.run import ErrorInfo
from holdfast.restore.execution.rules.restore_plan import revision_bump
from holdfast.runs.rules.etcd_versions import can_bump_revision
from holdfast.runs.services import Services

# Space for etcd's write-ahead log and kube-apiserver, in addition to two copies of the database.
_SPARE_BYTES = 384 << 20
_RESTORE_STEPS = ("fetch", "merge", "restore", "start")


@dataclass(frozen=True)
class Runner:
    """The machine that runs a drill, and its limits."""

    name: str
    work_dir: Path
    search_path: tuple[Path, ...] = ()  # searched for programs that are not in the bucket
    timeout_s: float = 3600
    max_size: int | None = None  # the largest database to accept, in bytes
    attempt: int = 1
    will_retry: bool = False  # if true, a TransientError is raised instead of being recorded
    on_step: Callable[[str], object] | None = None


def run_drill(services: Services, request: DrillRequest, drill_id: str, runner: Runner) -> DrillRecord:
    """Run a drill, clean up, then store and return the drill's record.

    A drill that already has a record is not run again. An error that ends the drill is stored in the record.
    KeyboardInterrupt is recorded too, and then re-raised.
    """
    if record := find_record(services.reader, request.cluster, drill_id):
        return record
    drill = _Drill(services, runner, DrillProgress(services.clock, request, drill_id, runner.on_step))
    try:
        drill.run()
    except KeyboardInterrupt:
        drill.store(TransientError("drill_interrupted", "the drill was interrupted"))
        raise
    except HoldfastError as error:
        if error.code == "cluster_unknown" or (runner.will_retry and isinstance(error, TransientError)):
            raise
        return drill.store(error)
    return drill.store(None)


def _stored_values(testbed: Testbed, snapshot: Path) -> Iterator[tuple[bytes, bytes]]:
    """Yield the live keys and values from the file, because etcd counts all remaining keys for each page it returns."""
    with snapshot.open("rb") as file:
        for each in live_keys(database_in(file)):
            testbed.seconds_left()
            yield each.key, each.value


class _Drill:
    def __init__(self, services: Services, runner: Runner, progress: DrillProgress) -> None:
        self._services, self._runner, self._progress = services, runner, progress
        self._log = b""
        progress.update(runner=runner.name, attempt=runner.attempt)

    def run(self) -> None:
        try:
            testbed = self._services.testbed(self._runner.work_dir, self._runner.timeout_s)
            try:
                self._run_steps(testbed)
            finally:
                teardown = testbed.close()
                self._log = teardown.log
                self._progress.update(cleaned_up=teardown.cleaned_up)
        except MemoryError as error:
            raise TransientError("drill_killed", "the drill ran out of memory") from error
        except OSError as error:
            if error.errno not in (errno.ENOSPC, errno.EDQUOT):
                raise
            raise TransientError("drill_disk_full", f"{self._runner.work_dir} ran out of disk space") from error

    def store(self, error: HoldfastError | None) -> DrillRecord:
        if error and error.code in ("object_not_found", "backup_unknown"):
            error = self._explain_missing(error)
        if self._log:
            self._services.writer.put(log_key(self._progress.record), self._log, content_type="text/plain")
            self._progress.update(log_sha256=hashlib.sha256(self._log).hexdigest())
        record = sign_record(self._services.signing, self._progress.finish(ErrorInfo.of(error) if error else None))
        write_record(self._services.writer, record)
        return record

    def _run_steps(self, testbed: Testbed) -> None:
        progress, snapshot = self._progress, testbed.directory / "snapshot.db"
        with progress.step("prepare"):
            signed = self._find_backup()
            manifest = signed.manifest
            self._check_disk_space(manifest.snapshot.raw_size)
        with progress.step("fetch"), snapshot.open("w+b") as file:

            def check_deadline(_bytes_read: int) -> None:
                testbed.seconds_left()

            with reporting_damage(self._services, manifest.cluster_id, manifest.backup_id, "drill"):
                read_as_etcd(self._services.reader, manifest.snapshot, file, testbed.directory, progress=check_deadline)
        with progress.step("verify"):
            database = self._verify(signed, snapshot)
            if manifest.bundles and not progress.record.point:
                self._check_bundles(manifest)
            if manifest.listing and manifest.listing.gaps:
                progress.require([skipped("kinds", f"the backup lacks {describe_gaps(manifest.listing.gaps)}")])
            # Only now, so that a missing tool does not keep the stored files from being checked.
            server, restorer = self._install_etcd(testbed, manifest)
        if point := progress.record.point:
            with progress.step("merge"):
                database, manifest = merge_point(self._services, point, manifest, snapshot)
                progress.update(raw_size=database.size)
                progress.require([compare("point", f"revision {point.revision}", f"revision {database.head.revision}")])
                if manifest.bundles:
                    self._check_bundles(manifest)
        with progress.step("restore"):
            bump = (
                revision_bump(database.head.revision, self._services.clock())
                if can_bump_revision(restorer.version)
                else 0
            )
            flags = testbed.restore(
                restorer.path, snapshot, token=initial_cluster_token(progress.record.drill_id), bump=bump
            )
            progress.update(restore_flags=flags)
        with progress.step("start"):
            etcd = testbed.start_etcd(server.path)
        with progress.step("check"):
            progress.require(check_data(etcd, database, bump))
            progress.require(check_requests(etcd, progress.record.drill_id))
            keys = self._check_values(manifest, database, etcd, _stored_values(testbed, snapshot))
            snapshot.unlink()
        seconds = sum(step.seconds for step in progress.record.steps if step.name in _RESTORE_STEPS)
        progress.update(level="restored", restore_seconds=round(seconds, 3))
        with progress.step("serve"):
            if reason := self._serve(testbed, etcd, database, keys):
                progress.require([skipped("readyz", reason)])
        if keys.nodes_without_keys:
            # Not a failure, because the other nodes' keys make the backup restorable.
            raise RefusedError(
                "encryption_key_missing",
                f"the EncryptionConfiguration of {', '.join(keys.nodes_without_keys)} cannot read all of the data",
                hint="Give all nodes the same keys, then take a new backup: "
                f"holdfast backup run {manifest.cluster_id} --wait",
            )

    def _choose_backup(self) -> str:
        services, record = self._services, self._progress.record
        backup, requested = record.backup_id, self._progress.requested_backup
        if backup is None and requested:
            backup = resolve_backup_id(services, record.cluster_id, requested)
        if backup is None:  # a backup that failed its drill is tried again
            ranked = read_assessments(services.reader, record.cluster_id, services.clock(), drills=False)
            latest = choose_latest(ranked).chosen
            backup = latest.backup_id if latest else None
        if backup is None:
            services.clusters.get(record.cluster_id)
            hint = f"Take one: holdfast backup run {record.cluster_id} --wait"
            raise PermanentError("no_verified_backup", f"{record.cluster_id} has no verified backup", hint=hint)
        age = record.started_at - parse_backup_id(backup)[0]
        self._progress.update(backup_id=backup, backup_age_seconds=round(age.total_seconds()))
        return backup

    def _find_base(self, target: RecoveryTarget) -> str:
        cluster = self._progress.record.cluster_id
        with PastObjects(ClusterLog(self._services, cluster)) as objects:
            point = find_point(objects, target, f"holdfast drill run {cluster}")
        self._progress.update(point=point.model_copy(update={"next_changes": ()}))
        return point.base

    def _find_backup(self) -> SignedManifest:
        services, progress, record = self._services, self._progress, self._progress.record
        backup = self._find_base(record.target) if record.target else self._choose_backup()
        signed = load_signed(services, record.cluster_id, backup)
        manifest = signed.manifest
        progress.update(
            distribution=manifest.source.driver,
            platform_version=manifest.source.platform_version,
            etcd_version=manifest.source.etcd_version,
            manifest_sha256=signed.sha256,
            raw_size=manifest.snapshot.raw_size,
        )
        progress.update(kubernetes_version=kubernetes_version_of(services, manifest))
        with reporting_damage(services, record.cluster_id, backup, "drill"):
            check_size(services.reader, manifest.snapshot)
        progress.update(level="stored")
        if refusal := unverifiable_error(manifest):
            raise refusal
        return signed

    def _check_disk_space(self, size: int) -> None:
        runner = self._runner
        if runner.max_size is not None and size > runner.max_size:
            text = (
                f"the database is {human_bytes(size)}, but the drill function's limit is {human_bytes(runner.max_size)}"
            )
            raise RefusedError("drill_too_large", text)
        needed, free = 2 * size + _SPARE_BYTES, shutil.disk_usage(runner.work_dir).free
        if free < needed:
            text = f"the drill needs {human_bytes(needed)}, but {runner.work_dir} has {human_bytes(free)} free"
            raise TransientError("drill_disk_full", text)

    def _install(self, testbed: Testbed, name: ToolName, version: str) -> list[Program]:
        programs = install_tool(self._services.drill_tools, testbed, name, version, self._runner.search_path)
        self._progress.update(binaries=(*self._progress.record.binaries, *(each.describe() for each in programs)))
        return programs

    def _install_etcd(self, testbed: Testbed, manifest: Manifest) -> list[Program]:
        version = upstream_version(manifest.source.etcd_version) or upstream_version(manifest.database.cluster_version)
        if not version:
            hint = f"Take a new backup: holdfast backup run {manifest.cluster_id}"
            raise PermanentError("drill_tool_missing", "the backup does not record its etcd version", hint=hint)
        if programs := self._install(testbed, "etcd", version):
            return programs
        raise PermanentError(
            "drill_tool_missing",
            f"the backup needs etcd {version.rpartition('.')[0]}, which has not been added to the drill tools",
            hint=f"Add it: {how_to_provide('etcd', version)}",
        )

    def _verify(self, signed: SignedManifest, snapshot: Path) -> DatabaseSummary:
        """Return the database summary from the verification report.

        If the report is missing or incomplete, compute the summary by reading every page of the snapshot. The report
        of an older release is incomplete if the cluster has its own --etcd-prefix.
        """
        manifest, stored = signed.manifest, signed.manifest.snapshot
        report = find_report(self._services.reader, manifest.cluster_id, manifest.backup_id)
        database = report.database if report and report.database.hash_kv else None
        is_complete = database is not None and database.living_crc is not None
        if database is None or not is_complete or "namespaces" not in database.resources:
            with snapshot.open("rb") as file:
                summary = read_summary(database_in(file), stored.sha256, stored.raw_size)
            compare_with_manifest(manifest, summary)
            if database is None or not is_complete or summary.prefixes != database.prefixes:
                database = summary
        unsigned = skipped("signature", f"the manifest's signature is {signed.signature}")
        signature = compare("signature", "valid", signed.signature) if signed.signature == "valid" else unsigned
        self._progress.require([signature, compare("sha256", database.sha256, stored.sha256)])
        self._progress.update(level="verified")
        return database

    def _check_bundles(self, manifest: Manifest) -> None:
        """Check the secrets bundles. A drill that cannot read them does not overrule one that found them damaged."""
        services, cluster, backup = self._services, manifest.cluster_id, manifest.backup_id
        bundles = check_bundles(services, manifest, "drill")
        check = drill_check(bundles, manifest)
        self._progress.update(checks=(*self._progress.record.checks, check))
        if bundles.error:
            raise bundles.error
        if check.status == "skipped" and (
            failure := failed_check(services.reader, cluster, backup, BUNDLES, services.clock())
        ):
            raise RefusedError(
                "encryption_keys_denied",
                f"drill {failure} found a secrets bundle damaged or gone, and this drill cannot read the bundles",
                hint=f"Run it in the drill function: holdfast drill run {cluster} {backup} --wait",
            )

    def _check_values(
        self, manifest: Manifest, database: DatabaseSummary, etcd: RestoredEtcd, values: Iterable[tuple[bytes, bytes]]
    ) -> KeyCheck:
        outcome = check_encryption_keys(self._services.secrets_reader, manifest, database, etcd, values)
        self._progress.require(filter(None, (outcome.check, outcome.values)))
        self._progress.update(decryption_skipped=outcome.check is not None and outcome.check.status == "skipped")
        if outcome.lacks_keys:
            self._refuse_to_pass_without_keys(manifest, denied=outcome.denied)
        return outcome

    def _refuse_to_pass_without_keys(self, manifest: Manifest, *, denied: bool) -> None:
        """End the drill as inconclusive if the keys should have been there, or if a pass would hide a failure.

        A pass would clear the alarm of an earlier drill that failed to decrypt, and let retention remove the last
        backups whose keys work.
        """
        services, cluster = self._services, manifest.cluster_id
        failure = failed_decryption(services.reader, cluster, services.clock())
        if failure and denied:
            raise RefusedError(
                "encryption_keys_denied",
                f"drill {failure.drill_id} failed to decrypt Secrets, and this drill cannot read the secrets bundle",
                hint=f"Run it in the drill function: holdfast drill run {cluster} {manifest.backup_id} --wait",
            )
        if not denied and (failure or manifest.bundles):
            raise RefusedError(
                "encryption_key_missing",
                "the backup has encrypted values, but no EncryptionConfiguration for them",
                hint="Check that the nodes have the file that --encryption-provider-config names, and take a new "
                f"backup over ssh or ssm: holdfast backup run {cluster} --wait",
            )

    def _serve(self, testbed: Testbed, etcd: RestoredEtcd, database: DatabaseSummary, keys: KeyCheck) -> str | None:
        """Start and check an API server. If a prerequisite is missing, skip this and return the reason."""
        prefix = kubernetes_prefix(etcd, database)
        if prefix is None:
            return "the backup has no Kubernetes namespaces"
        version = self._progress.record.kubernetes_version or newest_kubelet(etcd, prefix)
        if not version:
            return "the Kubernetes version is unknown"
        self._progress.update(kubernetes_version=version)
        if keys.check and keys.keyring is None:
            return "kube-apiserver needs the encryption keys"
        programs = self._install(testbed, "kube-apiserver", version)
        if not programs:
            return f"no kube-apiserver; to add it: {how_to_provide('kube-apiserver', version)}"
        config = encryption_config(keys.keyring, version, keys.resources) if keys.keyring else None
        api = testbed.start_apiserver(programs[0].path, prefix=prefix, encryption_config=config)
        self._progress.require(check_api(api, etcd, prefix, testbed.seconds_left))
        self._progress.update(level="served")
        return None

    def _explain_missing(self, error: HoldfastError) -> HoldfastError:
        """Return an error that says whether the backup was removed or has lost an object.

        Retention deletes the manifest first, so a backup that still has its manifest was not removed.
        """
        cluster, backup = self._progress.record.cluster_id, self._progress.record.backup_id
        if self._progress.record.target:
            return PermanentError("drill_backup_removed", f"the point was removed during the drill: {error.message}")
        if backup and read_or_none(self._services.reader, backup_key(cluster, backup, MANIFEST)):
            return DamagedError(error.code, error.message)
        return PermanentError(
            "drill_backup_removed",
            f"backup {backup} does not exist, or was removed during the drill",
            hint=f"Test the newest backup: holdfast drill run {cluster}",
        )
