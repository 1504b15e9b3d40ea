"""Output of `holdfast recover`: the plan, and what the operator must do afterwards."""

from collections.abc import Iterator, Sequence
from typing import TYPE_CHECKING

from holdfast.cli.admin.access import access_view
from holdfast.cli.clusters.check_view import finding_row
from holdfast.cli.files.spec_folder import spec_text
from holdfast.cli.output.render import key_value_table, table
from holdfast.common.text.figures import human_bytes, moment, plural
from holdfast.common.text.step_labels import JOB_NAMES
from holdfast.models.plan import Finding
from holdfast.models.recovery import ClusterRecovery, NeededSecret, Recorded, RecoveryPlan

if TYPE_CHECKING:
    from rich.console import RenderableType


def plan_view(plan: RecoveryPlan) -> "Iterator[RenderableType]":
    when = f", as of {moment(plan.as_of)}" if plan.as_of else ""
    yield f"source: {plan.source or "this installation's own store"}{when}"
    for cluster in plan.clusters:
        if cluster.spec or cluster.folder is not None or cluster.interrupted:
            yield ""
            yield key_value_table(_cluster_rows(cluster, offers_keys=bool(plan.keys)))
        if cluster.spec:
            # Every setting can do harm: retention removes backups, and an image runs as root.
            yield from (f"    {line}" for line in spec_text(cluster.spec).splitlines())
    if plan.access and plan.access_recorded:
        yield ""
        yield f"access file to store, {_recorded(plan.access_recorded)}:"
        yield from access_view(plan.access)
    for key in plan.keys:
        yield ""
        yield f"trust the signing key {'in the store' if key.is_from_store else 'that you passed'}, with the SHA-256"
        yield f"  {key.sha256}"
    if any(key.is_from_store for key in plan.keys):
        yield "Anyone with write access to the store can add a key. Compare it with the SHA-256 that you saved."
    if plan.store_secrets:
        yield ""
        yield f"store the access keys that read the source as {' and '.join(plan.store_secrets)}"
    if plan.secrets:
        yield ""
        rows = ((each.name, each.cluster_id, _secret_state(each)) for each in plan.secrets)
        yield table(("SECRET", "CLUSTER", "STATE"), rows)
    yield from _findings(plan.findings)
    if plan.access or any(each.spec for each in plan.clusters):
        yield ""
        yield "The files above are not signed: check them, especially addresses, retention and people."


def _cluster_rows(cluster: ClusterRecovery, *, offers_keys: bool) -> Iterator[tuple[str, str]]:
    spec = cluster.spec
    if spec and cluster.recorded:
        yield cluster.cluster_id, f"register, with schedules paused; {_recorded(cluster.recorded)}"
        if spec.storage and spec.storage.bucket:
            yield "  backups", f"stay in {spec.storage.bucket} at {spec.storage.endpoint or 'AWS'}"
    else:
        yield cluster.cluster_id, "already registered" if cluster.registered else "no cluster file"
    if cluster.folder is not None:
        size = human_bytes(sum(each.size for each in cluster.copies))
        counts = f"{cluster.present} already here, {cluster.omitted} left out"
        yield "  backups", f"copy {len(cluster.copies)} ({size}); {counts}"
    if cluster.log_files:
        yield "  log", f"copy {plural(cluster.log_files, 'file')} ({human_bytes(cluster.log_size)})"
    if signed := sum(each.sign_again for each in cluster.copies):
        signer = "the key below" if offers_keys else "the key that you passed"
        yield "  signatures", f"sign {plural(signed, 'backup')} again, trusting {signer}"
    if cluster.holds:
        yield "  holds", ", ".join(cluster.holds)
    if run := cluster.interrupted:
        yield "  interrupted", f"the {JOB_NAMES[run.job]} {run.run_id}, planned {moment(run.started_at)}"
    if cluster.outdated_run:
        yield "  journal", f"copy the newer steps of {cluster.outdated_run}"
    if spec:
        yield "  file", ""


def _recorded(recorded: Recorded) -> str:
    return f"recorded {moment(recorded.at)}" + (f" by {recorded.by}" if recorded.by else "")


def _secret_state(secret: NeededSecret) -> str:
    return {"": "stored", "secret_not_found": "missing"}.get(secret.error, f"unreadable ({secret.error})")


def _findings(findings: Sequence[Finding]) -> "Iterator[RenderableType]":
    if findings:
        yield ""
        yield table(("RESULT", "CODE", "WHAT"), (finding_row(each, refuse_label="problem") for each in findings))


def _lost_ssh_keys(plan: RecoveryPlan) -> set[str]:
    """Return the names of the missing secrets that `cluster init --update` replaces."""
    lost = {each.name for each in plan.secrets if each.error == "secret_not_found"}
    specs = (each.spec for each in plan.clusters if each.spec)
    return {name for spec in specs for name in spec.transport.ssh_secrets[:1] if name in lost}


def result_view(
    plan: RecoveryPlan, findings: Sequence[Finding], stack: str, *, applied: bool, has_steps: bool = False
) -> "Iterator[RenderableType]":
    """With `has_steps`, each cluster's next steps follow. They replace its SSH key and, on a stack, resume it."""
    yield from _findings(findings)
    yield ""
    problems = sum(each.level == "refuse" for each in (*plan.findings, *findings))
    if not applied:
        yield "nothing was changed" if plan.has_work or problems else "nothing to recover"
        return
    yield f"recovered, except for {plural(problems, 'problem')}" if problems else "recovered"
    keyless = _lost_ssh_keys(plan) if has_steps else set()
    if missing := sorted({each.name for each in plan.secrets if each.error} - keyless):
        yield f"store these secrets: {', '.join(missing)}; see: holdfast explain recover"
    if stack and plan.source and not all(each.error for each in plan.secrets):
        yield "if another stack stored a secret, this stack's functions cannot decrypt it until you run:"
        yield f"  aws secretsmanager update-secret --kms-key-id alias/{stack}-secrets --secret-id SECRET"
    for cluster in plan.clusters:
        if (run := cluster.interrupted) and run.later_backup:
            yield f"{cluster.cluster_id} has run since {run.run_id} was interrupted (backup {run.later_backup})"
            yield f"check whether it still needs that run: holdfast cluster check {cluster.cluster_id}"
        elif run:
            yield f"to finish the interrupted {JOB_NAMES[run.job]}: holdfast restore resume {run.run_id}"
    if stack and has_steps and not any(each.interrupted for each in plan.clusters):
        yield "schedules are paused until you apply a cluster's file"
    elif any(each.spec for each in plan.clusters):
        yield "schedules are paused; once a cluster is healthy, resume them: holdfast cluster apply -f FILE"
