"""The Secrets state: each node uploads the files that a restore needs besides the database.

This is a separate phase because only its IAM role may write to the secrets bucket. Holdfast reads back only the public
certificates.
"""

from dataclasses import dataclass
from datetime import datetime

from holdfast.adapters.transports.base import Transport
from holdfast.backup.node_snapshot import URL_LIFETIME_S, survey_of
from holdfast.backup.urls import script_variables
from holdfast.catalogue.bundles import secret_keys
from holdfast.common.naming import backup_prefix, bundle_key, certificates_key
from holdfast.distributions.base import Distribution
from holdfast.errors import DamagedError, HoldfastError, TransientError
from holdfast.formats.node_output.certificates import MAX_CERTIFICATES_BYTES, read_certificates
from holdfast.models.backup import NO_BUNDLE, SecretsBundle
from holdfast.models.command import Command
from holdfast.models.node import BundleReport, NodeStep
from holdfast.models.plan import BackupPlan
from holdfast.models.run import BackupState, Pending
from holdfast.runs.nodes.node_steps import MAX_ATTEMPTS, new_step, parse_step_report, poll_short_steps
from holdfast.runs.rules.waiting import next_wait
from holdfast.runs.services import Services

PHASE = "Secrets"
# The maximum number of certificates to record per node, because Step Functions limits the size of an execution's state.
# A control-plane node has about twenty.
MAX_CERTIFICATES = 64


def nodes_with_secrets(plan: BackupPlan) -> tuple[str, ...]:
    return plan.bundle_nodes


def bundle_secrets(
    services: Services, transport: Transport, driver: Distribution, plan: BackupPlan, state: BackupState
) -> BackupState:
    """Poll each node's bundle upload, starting the uploads if `state.pending` is None.

    A missing bundle is only a warning, unless the snapshot is useless without it. On OpenShift, for example, one
    command creates both the snapshot and the bundle (`plan.pair`), and they can only be restored together.
    """
    now = services.clock()
    uploads = _BundleUploads(services, driver, plan, state)
    pending = state.pending or uploads.begin(now)
    polled = poll_short_steps(transport, pending.steps, uploads.command, services.clock)
    steps = {step.node: step for step in pending.steps}
    bundles, notes, waiting = list(pending.bundles), list(pending.notes), list(polled.waiting)
    errors = dict(polled.failed)
    for node, result in polled.done.items():
        try:
            report = parse_step_report(node, result, BundleReport)
            bundles.append(uploads.describe_upload(node, report))
            notes += uploads.notes_of(node, report)
        except TransientError as error:
            if steps[node].attempt == MAX_ATTEMPTS:
                errors[node] = error
            else:
                waiting.append(uploads.step(node, now, attempt=steps[node].attempt + 1))
        except HoldfastError as error:
            errors[node] = error
    if (plan.pair or driver.bundle_needed) and plan.member.node in errors:
        raise errors[plan.member.node]
    notes += [f"{NO_BUNDLE}{node}: {error.code}: {error.message}" for node, error in sorted(errors.items())]
    state = state.model_copy(update={"failed_bundle_nodes": (*state.failed_bundle_nodes, *sorted(errors))})
    if waiting:
        wait = next_wait((now - pending.since).total_seconds())
        changes = {"steps": tuple(waiting), "wait_s": wait, "bundles": tuple(bundles), "notes": tuple(notes)}
        return state.model_copy(update={"pending": pending.model_copy(update=changes)})
    if state.kept:
        notes += uploads.clean_up(transport, state.kept)
    if not bundles and errors:
        notes.append("no node sent a secrets bundle: the database alone cannot restore a lost control plane")
    done = tuple(sorted(bundles, key=lambda bundle: bundle.node))
    return state.model_copy(update={"pending": None, "bundles": done, "notes": (*state.notes, *notes)})


@dataclass(frozen=True)
class _BundleUploads:
    services: Services
    driver: Distribution
    plan: BackupPlan
    state: BackupState

    def begin(self, now: datetime) -> Pending:
        steps = tuple(self.step(node, now) for node in nodes_with_secrets(self.plan))
        return Pending(stage="bundle", wait_s=1, since=now, steps=steps)

    def step(self, node: str, now: datetime, *, attempt: int = 1) -> NodeStep:
        return new_step(node, self.state.run.run_id, PHASE, "bundle", now, attempt=attempt)

    def command(self, node: str) -> Command:
        command = self.driver.bundle(survey_of(self.plan, node))
        run, grants = self.state.run, self.services.secrets_grants
        keys = {
            "bundle_url": bundle_key(run.cluster_id, run.backup_id, node),
            "certificates_url": certificates_key(run.cluster_id, run.backup_id, node),
        }
        secrets = {name: grants.put_url(key, expires_s=URL_LIFETIME_S) for name, key in keys.items()}
        values = {**command.values, **script_variables(grants.url_use(keys["bundle_url"]))}
        if self.state.kept and self.state.snapshot:
            values |= {"kept": self.state.kept, "snapshot_sha256": self.state.snapshot.sha256}
        if self.plan.adopted and "own_snapshot" in values:
            values["own_snapshot"] = self.plan.adopted.name
        return Command(command.script, values, secrets, command.timeout_s)

    def describe_upload(self, node: str, report: BundleReport) -> SecretsBundle:
        """Describe an uploaded bundle. Raises DamagedError `object_size_mismatch`."""
        run, reader = self.state.run, self.services.secrets_reader
        key = bundle_key(run.cluster_id, run.backup_id, node)
        # Use LIST instead of HEAD, because this IAM role has no permission to read bundles.
        sizes = {
            entry.key: entry.size for entry in reader.list(f"{backup_prefix(run.cluster_id, run.backup_id)}{node}/")
        }
        if sizes.get(key) != report.size:
            stored = f"has {sizes[key]} bytes in" if key in sizes else "is missing from"
            text = f"{key} {stored} the bucket, but {node} sent {report.size} bytes"
            raise DamagedError("object_size_mismatch", text, hint="Run the backup again.")
        certificates_object = certificates_key(run.cluster_id, run.backup_id, node)
        # Limit the read, no matter how much the node uploaded.
        end = min(sizes.get(certificates_object, 0), MAX_CERTIFICATES_BYTES)
        certificates = reader.read(certificates_object, end=end).decode("utf-8", "replace") if end else ""
        return SecretsBundle(
            node=node,
            key=key,
            size=report.size,
            object_sha256=report.object_sha256,
            compression=report.compression,
            files=report.files,
            certificates=read_certificates(certificates)[:MAX_CERTIFICATES],
            encryption_keys=report.encryption_keys,
            lists_all_keys=True,
            is_as_surveyed=bool(report.is_as_surveyed),
        )

    def clean_up(self, transport: Transport, step_key: str) -> list[str]:
        """Remove the snapshot step's remaining files after the bundle is uploaded, and return warnings."""
        node = self.plan.member.node
        try:
            transport.cancel(node, step_key)
        except HoldfastError as error:
            return [f"{node}: could not remove the snapshot step's files: {error}"]
        return []

    @staticmethod
    def notes_of(node: str, report: BundleReport) -> list[str]:
        missing = [f"{node}: {path} does not exist, so it is not in the secrets bundle" for path in report.missing]
        if report.is_as_surveyed is False:
            missing.append(f"{node}: its settings changed during the backup; take another one for a reliable move")
        return [*missing, *(f"{node}: {warning}" for warning in report.warnings)]


def secrets_of(services: Services, cluster_id: str, backup: str) -> list[str]:
    """Return the object keys of a backup's secrets, ignoring objects that Holdfast did not create."""
    return secret_keys(services.secrets_reader, cluster_id, backup)


def remove_secrets(services: Services, cluster_id: str, backup: str) -> None:
    services.secrets_remover.remove(secrets_of(services, cluster_id, backup))
