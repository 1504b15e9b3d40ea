"""`holdfast recover`: rebuild an installation from buckets."""

import re
from collections.abc import Iterator, Sequence
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from holdfast.cli.admin import recover_earlier
from holdfast.cli.admin.copy_address import is_path, refuse_copy_without_key
from holdfast.cli.admin.recovery_keys import StoreUnlocking, ensure_recovery_key
from holdfast.cli.context import Session, session_of
from holdfast.cli.errors import FAILED
from holdfast.cli.output.render import console, echo, print_result, spinner
from holdfast.errors import HoldfastError, InvalidInputError, RefusedError

if TYPE_CHECKING:
    from holdfast.fleet.recovery.source import Source
    from holdfast.models.audit import Configuration
    from holdfast.models.plan import Finding
    from holdfast.models.recovery import RecoveryPlan

_LOCATION = re.compile(r"(?:s3://|arn:aws[a-z-]*:s3:::)?([a-z0-9][a-z0-9.-]{1,61}[a-z0-9])(?:/(.*))?")
_MAX_KEY_FILE_BYTES = 64 * 1024
_ONLY_WHOLE = "an encrypted copy is recovered whole: omit the ids, --from-secrets and --save-files"


def recover(
    context: typer.Context,
    clusters: Annotated[
        list[str] | None, typer.Argument(metavar="[ID]...", help="Cluster ids (default: all clusters).")
    ] = None,
    snapshots: Annotated[
        str | None,
        typer.Option(
            "--from",
            metavar="BUCKET[/FOLDER]",
            help="Snapshots bucket to copy from (default: the stack's own, without copying).",
        ),
    ] = None,
    secrets: Annotated[
        str | None, typer.Option("--from-secrets", metavar="BUCKET", help="Secrets bucket to copy from.")
    ] = None,
    profile: Annotated[
        str | None, typer.Option("--from-profile", metavar="NAME", help="AWS profile for reading those buckets.")
    ] = None,
    region: Annotated[str | None, typer.Option("--from-region", metavar="REGION", help="Their region.")] = None,
    endpoint: Annotated[
        str | None,
        typer.Option("--from-endpoint", metavar="URL", help="Their S3 endpoint; on AWS, needs --from-profile."),
    ] = None,
    keys: Annotated[
        list[Path] | None,
        typer.Option(
            "--trust-key", metavar="FILE", help="Public key of the old installation's signing key; repeatable."
        ),
    ] = None,
    recovery_keys: Annotated[
        list[Path] | None,
        typer.Option(
            "--recovery-key", metavar="FILE", help="Key of the encrypted copy or store in --from; repeatable."
        ),
    ] = None,
    newest: Annotated[
        int | None,
        typer.Option(
            metavar="N",
            min=1,
            help="Copy only each cluster's newest N verified backups, its last good one and held ones.",
        ),
    ] = None,
    folder: Annotated[
        Path | None,
        typer.Option(
            "--save-files", metavar="DIR", help="Write the cluster files here; use those that the source lacks."
        ),
    ] = None,
    as_of: Annotated[
        str | None,
        typer.Option(
            "--as-of", metavar="TIME", help="Read buckets with versioning as they were at this time (default: now)."
        ),
    ] = None,
    dry_run: Annotated[bool, typer.Option("--dry-run", help="Show the plan; change nothing.")] = False,
    yes: Annotated[bool, typer.Option("--yes", help="Do not ask for confirmation.")] = False,
) -> None:
    """Rebuild the installation from its own bucket, or from the buckets of another one.

    Registers the clusters with their schedules paused, and brings back the access file, backups and holds. Never
    changes the source. With --recovery-key, brings a whole data folder back from its encrypted copy, in a bucket or a
    directory, and pauses nothing; from a data folder's store, that key opens the clusters' certificates and keys.
    Exit code 1 if something cannot be recovered.
    """
    from holdfast.cli.admin.recover_view import plan_view, result_view
    from holdfast.fleet.recovery.plan import plan_recovery

    session, when = session_of(context), recover_earlier.AsOf.parse(as_of)
    if recovery_keys:
        from holdfast.cli.admin.recover_copy import CopyRequest, is_store, recover_copy

        store, is_partial = (endpoint, region, profile), bool(clusters or secrets or folder)
        if snapshots is None or not (session.options.data or secrets or as_of):
            context.fail("--recovery-key needs --from, and a data folder: pass --data FOLDER or set HOLDFAST_DATA")
        if is_partial and (is_path(snapshots) or Path(snapshots).is_dir()):
            context.fail(_ONLY_WHOLE)
        if session.options.data and not (is_partial or is_store(session, snapshots, store)):
            signers = [key for path in keys or () for key in _read_keys(path)]
            request = CopyRequest(snapshots, store, recovery_keys, signers, newest, when, dry_run)
            problems = recover_copy(session, request, partial(recover_earlier.command_as_of, context))
            raise typer.Exit(FAILED if problems else 0)
    session.creates_folder = snapshots is not None  # even a plan needs the folder's signing key
    if snapshots is None and any((secrets, profile, region, endpoint, keys, newest, as_of)):
        context.fail(
            "--from is missing: the other --from-… options, --trust-key, --newest and --as-of apply to its bucket"
        )
    if endpoint and not (profile or session.options.data):
        context.fail("--from-endpoint needs --from-profile, so that the stack's credentials are not sent to that store")
    if profile and not session.options.data:
        from holdfast.cli.login import share_mfa_code

        share_mfa_code(session.options, profile)
    source, unlocking, is_of_stack, later = None, StoreUnlocking(), False, list[str]()
    if snapshots is not None:
        trusted = tuple(key for path in keys or () for key in _read_keys(path))
        refuse_copy_without_key(snapshots)
        if when.moment:
            recover_earlier.refuse_store_in_use(session, _parse_location("--from", snapshots)[0])
        source = replace(_open_source(session, snapshots, secrets, profile, region, endpoint), trusted=trusted)
        if session.options.data:
            index = source.snapshots.list(f"{source.folder}/index/0".removeprefix("/"))
            names = [info.key for info in index]
            if names and recovery_keys:
                context.fail(_ONLY_WHOLE)
            refuse_copy_without_key(snapshots, names)
        else:
            session.services.clusters.readable()  # report a missing stack before any fault of the source
        with spinner("checking the buckets' versions"):
            source, later = recover_earlier.sound_source(context, session, source, clusters or (), when)
        if not (is_of_stack := source.has_audit_trail()):
            unlocking = StoreUnlocking.of(source, recovery_keys or ())
            source = unlocking.decrypting(source)
        if folder is not None:
            source = replace(source, own_file=partial(_own_file, folder))
    with spinner("reading the buckets"):
        plan = plan_recovery(session.services, source, clusters=clusters or (), newest=newest)
    if source and not is_of_stack:
        plan = plan.model_copy(update={"findings": (*plan.findings, *unlocking.findings(session, source, plan))})
    if is_of_stack and session.options.data:
        echo(console(stderr=True), "warning: a data folder has no HTTP API, chat, four-eyes rule or transport ssm")
    if not session.as_json:
        for part in plan_view(plan):
            echo(console(), part)
    if folder is not None:
        _save_files(folder, plan)
    applied = plan.has_work and not dry_run
    findings: tuple[Finding, ...] = ()
    if applied and not yes:
        _confirm(session)
    if source and not dry_run:
        _note_recovered(session, plan, source)
        if session.options.data:
            unlocking.keep(session)
    if applied:
        plan, findings = _carry_out(session, plan, source, clusters or (), newest)
        if session.options.data:  # or the next command would repeat the recovery
            from holdfast.runtime.data_folder.rebuild import note_up_to_date

            note_up_to_date(session.services, session.folder.database)
            if source:
                _ensure_recovery_key(session, plan)
        if source and folder is None:
            _save_missing_files(plan)
    shows_steps = not dry_run and bool(session.options.data or (source and applied))
    stack = "" if session.options.data else session.options.stack
    print_result(
        {"plan": plan, "applied": applied, "findings": findings},
        lambda: (
            *result_view(plan, findings, stack, applied=applied, has_steps=shows_steps),
            *later,
            *(_next_steps(session, plan, folder) if shows_steps else ()),
        ),
        as_json=session.as_json,
    )
    for advice in later if session.as_json else ():
        echo(console(stderr=True), advice)
    if source and not as_of:
        recover_earlier.mention_option((*plan.findings, *findings))
    if any(each.level == "refuse" for each in (*plan.findings, *findings)):
        raise typer.Exit(FAILED)


def _ensure_recovery_key(session: Session, plan: "RecoveryPlan") -> None:
    """Keep the new folder's backups from sending the keys unencrypted. A failure must not hold up a restore."""
    try:
        ensure_recovery_key(session, (cluster.spec for cluster in plan.clusters if cluster.spec))
    except HoldfastError as error:
        echo(console(stderr=True), f"warning: {error.message}. {error.hint}")


def _own_file(folder: Path, cluster_id: str) -> "Configuration | None":
    from datetime import UTC, datetime

    from holdfast.cli.files.spec_file import load_cluster_spec
    from holdfast.models.audit import Configuration

    path = next(filter(Path.is_file, (folder / f"{cluster_id}.{suffix}" for suffix in ("yaml", "yml"))), None)
    if path is None:
        return None
    return Configuration(
        subject=cluster_id,
        at=datetime.fromtimestamp(path.stat().st_mtime, UTC),
        by=f"you, in {path.name}",
        settings=load_cluster_spec(path).model_dump(mode="json", exclude_defaults=True),
    )


def _note_recovered(session: Session, plan: "RecoveryPlan", source: "Source") -> None:
    """Keep a data folder from writing to the stores that it has only read, until the user starts a run."""
    from holdfast.fleet.recovery.source import Folder

    folder = session.services.folder
    for cluster in plan.clusters:
        if folder and cluster.folder is None:
            folder.store_owner.note_recovered(cluster.cluster_id, Folder(source.snapshots, source.folder))


def _next_steps(session: Session, plan: "RecoveryPlan", folder: Path | None) -> Iterator[str]:
    from holdfast.cli.admin.recover_steps import ownership_lines, restore_lines

    services, path = session.services, "" if folder in (None, Path()) else str(folder)
    registered = {spec.id: spec for spec in services.clusters.readable()[0]}
    for cluster in plan.clusters:
        if spec := registered.get(cluster.cluster_id):
            yield from ownership_lines(services, spec)
            if cluster.spec and not cluster.interrupted:
                yield from restore_lines(services, spec, path)


def _carry_out(
    session: Session, plan: "RecoveryPlan", source: "Source | None", clusters: Sequence[str], newest: int | None
) -> "tuple[RecoveryPlan, tuple[Finding, ...]]":
    """Return the plan with what only became known afterwards, and the findings that it did not have."""
    from holdfast.fleet.recovery import execution
    from holdfast.fleet.recovery.interrupted import record_interrupted
    from holdfast.fleet.recovery.plan import plan_recovery

    services, report = session.services, partial(echo, console(stderr=True))
    if source and source.access_keys:
        for name in plan.store_secrets:
            session.secret_writer().put(name, source.access_keys, replace=False)
    findings = execution.recover(services, plan, source, on_progress=report)
    if not (plan.unlocks_backups and services.folder and any(each.folder is None for each in plan.clusters)):
        return plan, findings
    # The backups can be read now. Cluster files that nobody has seen are not registered.
    rest = plan_recovery(services, source, clusters=clusters, newest=newest)
    found = {each.cluster_id: each.interrupted for each in rest.clusters if each.registered and each.folder is None}
    checked = tuple(
        each.model_copy(update={"interrupted": found[each.cluster_id]}) if each.cluster_id in found else each
        for each in plan.clusters
    )
    for cluster in checked:
        if cluster.cluster_id in found and cluster.interrupted:
            record_interrupted(services, cluster.cluster_id, cluster.interrupted)
    later = (each for each in rest.findings if each not in plan.findings)
    return plan.model_copy(update={"clusters": checked}), (*findings, *later)


def _open_source(
    session: Session, snapshots: str, secrets: str | None, profile: str | None, region: str | None, endpoint: str | None
) -> "Source":
    from holdfast.cli.connection import account_of
    from holdfast.fleet.recovery.source import Source

    bucket, folder = _parse_location("--from", snapshots)
    secrets_bucket, secrets_folder = _parse_location("--from-secrets", secrets) if secrets else ("", "")
    if secrets_folder not in ("", folder):
        text = f"--from-secrets names the folder {secrets_folder!r}, but --from does not"
        raise InvalidInputError("input_invalid", text, hint="Use the same folder in both buckets.")
    if session.options.data and not (profile or endpoint) and (known := _registered_store(session, bucket, folder)):
        return known
    own = session.options
    options = replace(
        own,
        profile=profile or own.profile,
        region=region or (None if profile else own.region),
        endpoint_url=_checked_endpoint(endpoint, allow_http=bool(own.data)) if endpoint else own.endpoint_url,
    )
    # A profile may have no region. S3 then redirects to the bucket's, and most other stores accept this one.
    account = account_of(options, default_region="us-east-1")
    reader = account.bucket_reader(bucket)
    secrets_reader = account.bucket_reader(secrets_bucket) if secrets_bucket else None
    return Source(
        name=f"s3://{bucket}/{folder}".rstrip("/"),
        snapshots=reader,
        secrets=secrets_reader,
        history=reader.history,
        secrets_history=secrets_reader.history if secrets_reader else None,
        folder=folder,
        bucket=bucket,
        secrets_bucket=secrets_bucket,
        region=region,
        endpoint=options.endpoint_url,
        access_keys=account.access_keys() if profile or own.data else None,
    )


def _registered_store(session: Session, bucket: str, folder: str) -> "Source | None":
    """A bucket that a registered cluster uses is read with that cluster's address and keys."""
    from holdfast.fleet.recovery.source import Source

    services = session.folder.services
    for spec in services.clusters.readable()[0]:
        if spec.storage and spec.storage.bucket == bucket and (spec.storage.folder or "") == folder:
            name, reader = f"s3://{bucket}/{folder}".rstrip("/"), services.store_reader(spec.storage)
            return Source(name=name, snapshots=reader, folder=folder)
    return None


def _parse_location(option: str, text: str) -> tuple[str, str]:
    """Return the bucket and folder in a name, an s3:// URL or an ARN."""
    match = _LOCATION.fullmatch(text.strip())
    if match is None:
        hint = "Pass the bucket's name. The address of a store goes in --from-endpoint."
        raise InvalidInputError("input_invalid", f"{option}: {text[:100]!r} is not a valid bucket name", hint=hint)
    return match[1], (match[2] or "").strip("/")


def _checked_endpoint(url: str, *, allow_http: bool) -> str | None:
    from pydantic import ValidationError

    from holdfast.backup.rules.store_findings import plain_http_warning
    from holdfast.models.storage import StoreAddress, is_unencrypted

    try:
        endpoint = StoreAddress(allow_http=allow_http, endpoint=url).endpoint
    except ValidationError as error:
        reason = error.errors(include_input=False)[0]["msg"].removeprefix("Value error, ")
        raise InvalidInputError(
            "endpoint_invalid", f"--from-endpoint: {reason}", hint="Use a URL such as https://s3.example.com"
        ) from None
    if is_unencrypted(endpoint):
        echo(console(stderr=True), f"warning: {plain_http_warning(str(endpoint)).text}")
    return endpoint


def _read_keys(path: Path) -> tuple[bytes, ...]:
    import json

    from holdfast.adapters.signing.public_keys import read_trusted

    hint = "Use the saved output of: holdfast backup signing-key"
    try:
        with path.open("rb") as file:
            data = file.read(_MAX_KEY_FILE_BYTES)
    except OSError as error:
        raise InvalidInputError("trusted_keys_invalid", f"{path}: {error.strerror}", hint=hint) from error
    keys = read_trusted(data.decode(json.detect_encoding(data), errors="replace"))
    if not keys:
        raise InvalidInputError("trusted_keys_invalid", f"{path} is empty", hint=hint)
    return keys


def _save_files(folder: Path, plan: "RecoveryPlan") -> None:
    """Write the cluster files with their original schedules. Existing files are kept."""
    from holdfast.cli.files.spec_folder import write_spec

    for cluster in plan.clusters:
        path = folder / f"{cluster.cluster_id}.yaml"
        if cluster.spec is None:
            reason = "the cluster is already registered" if cluster.registered else "there is no cluster file"
        elif path.exists():
            reason = "it already exists"
        else:
            write_spec(folder, cluster.spec)
            continue
        echo(console(stderr=True), f"warning: {path} was not written: {reason}")


def _save_missing_files(plan: "RecoveryPlan") -> None:
    """The printed commands apply `ID.yaml`. Only the recorded file has the schedules as they were before the pause."""
    from holdfast.cli.files.spec_folder import write_spec

    for spec in (cluster.spec for cluster in plan.clusters if cluster.spec):
        if any(Path(f"{spec.id}.{suffix}").exists() for suffix in ("yaml", "yml")):
            continue
        try:
            write_spec(Path(), spec)
        except HoldfastError as error:
            echo(console(stderr=True), f"warning: {error.message}")
        else:
            echo(console(stderr=True), f"wrote {spec.id}.yaml")


def _confirm(session: Session) -> None:
    session.require_interactive("approval_unattended", hint="review the plan with --dry-run, then pass --yes")
    if session.ask("Recover this? Type yes").strip().lower() != "yes":
        raise RefusedError("approval_mismatch", "the answer was not yes: nothing was changed")
