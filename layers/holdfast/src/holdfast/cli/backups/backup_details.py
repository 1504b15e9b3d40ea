"""Output of `holdfast backup show`: the manifest and the verification."""

from collections.abc import Iterator
from typing import TYPE_CHECKING

from holdfast.adapters.storage.base import LockState
from holdfast.catalogue.details import BackupDetails
from holdfast.cli.backups.backup_holds import hold_line, lock_table
from holdfast.cli.output.render import key_value_table, table
from holdfast.common.naming import backup_prefix, bundle_owner, parse_backup_id
from holdfast.common.text.figures import duration_and_speed, human_bytes, human_seconds, moment
from holdfast.formats.wal.report_text import salvage_loss, salvage_source
from holdfast.models.backup import Manifest, SecretsBundle, SnapshotSource
from holdfast.models.copies import CopyKind
from holdfast.models.listing import ApiListing
from holdfast.models.signature import SignatureState

if TYPE_CHECKING:
    from rich.console import RenderableType

    from holdfast.cli.output.table import FittedTable


_DOUBTS_WITHOUT_ROW = (
    "data_loss",
    "shrunk",
    "undone",
    "stale",
    "inexact",
    "uncommitted",
    "outvoted",
    "disputed",
    "no_cluster",
    "future_dated",
    "unknown",
)
SIGNATURE_LABELS: dict[SignatureState, str] = {
    "valid": "valid: signed by a trusted key",
    "missing": "missing: the backup is older than the signing key, or the signature was removed",
    "unchecked": "not checked: this installation has no signing key",
}


_COPY_LABELS: dict[CopyKind, str] = {
    "none": "none",
    "there": "present",
    "pending": "pending",
    "missing": "missing",
    "differs": "differs",
    "unknown": "could not be checked",
}


def details(backup: BackupDetails) -> "Iterator[RenderableType]":
    yield key_value_table(_lines(backup))
    if backup.manifest.bundles:
        yield ""
        yield bundle_table(backup.manifest.bundles)
        yield ""
    if any(each.state != LockState() for each in backup.locks):
        yield ""
        yield lock_table(backup.locks)
        yield ""
    for node in backup.lost_bundles:
        yield f"warning: the secrets bundle of {node} is gone, so its certificates and keys cannot be restored"
    for warning in backup.manifest.warnings:
        yield f"warning: {warning}"


def bundle_table(bundles: tuple[SecretsBundle, ...]) -> "FittedTable":
    """Return a row for each node's secrets bundle, showing which of its certificates expires first."""
    rows = (
        (
            bundle.node,
            str(bundle.files),
            human_bytes(bundle.size),
            _first_to_expire(bundle),
            ", ".join(bundle.encryption_keys) or "-",
        )
        for bundle in bundles
    )
    return table(
        ("NODE", "FILES", "SIZE", "FIRST CERTIFICATE TO EXPIRE", "ENCRYPTION KEYS"), rows, right=("FILES", "SIZE")
    )


def _first_to_expire(bundle: SecretsBundle) -> str:
    if not bundle.certificates:
        return "-"
    first = min(bundle.certificates, key=lambda certificate: (certificate.not_after, certificate.path))
    return f"{first.not_after:%Y-%m-%d} {first.path}"


def _bundles_line(manifest: Manifest) -> str:
    if manifest.emergency and not manifest.bundles:
        return "none: an emergency backup has only the database"
    if not manifest.bundles:
        return (
            "none: it was imported without --with"
            if manifest.imported
            else "none: the transport cannot read files on the nodes"
        )
    prefix = backup_prefix(manifest.cluster_id, bundle_owner(manifest))
    return f"{', '.join(bundle.node for bundle in manifest.bundles)}, in the secrets bucket under {prefix}"


def _transport(source: SnapshotSource) -> str:
    return f"{source.transport}, on node {source.node}" if source.node else source.transport


def _state(backup: BackupDetails) -> str:
    if backup.damage:
        return f"damaged: {backup.damage.message} [{backup.damage.code}]"
    if backup.verification:
        return f"verified {moment(backup.verification.verified_at)} in {human_seconds(backup.verification.seconds)}"
    if backup.manifest.possibly_dirty:
        return "sealed, possibly dirty: taken with --force, never verified"
    return "sealed, not verified"


def _listing_lines(listing: ApiListing, server: str) -> Iterator[tuple[str, str]]:
    exact, later = (sum(map(len, kinds.values())) for kinds in (listing.consistent, listing.inconsistent))
    yield "contents", f"objects only: {listing.objects:,} from {server}, without Events and volume data"
    yield "kinds", f"{exact} at resourceVersion {listing.resource_version}" + (f", {later} later" if later else "")
    for reason, resources in listing.gaps.items():
        yield "not listed", f"{', '.join(resources)} ({reason})"


def _lines(backup: BackupDetails) -> Iterator[tuple[str, str]]:
    manifest = backup.manifest
    snapshot, source = manifest.snapshot, manifest.source
    seconds = (snapshot.finished_at - snapshot.started_at).total_seconds()
    yield (
        "backup",
        f"{manifest.backup_id} ({'merged' if manifest.merge else manifest.kind}) of cluster {manifest.cluster_id}",
    )
    if manifest.name:
        yield "name", manifest.name
    yield "state", _state(backup)
    if backup.damage:
        yield "found", f"{moment(backup.damage.found_at)} by a {backup.damage.found_by}"
    # The other doubts have rows of their own.
    yield from (("doubt", f"it {each.text}") for each in backup.doubts if each.code in _DOUBTS_WITHOUT_ROW)
    if backup.failed_drill:
        yield "drill", f"failed: holdfast drill show {manifest.cluster_id} {backup.failed_drill}"
    yield "signature", SIGNATURE_LABELS[backup.signature]
    yield "copy", f"{_COPY_LABELS[backup.copy.kind]}: {backup.copy.reason}"
    speed = f"in {duration_and_speed(snapshot.raw_size, seconds)}"
    if manifest.merge:
        yield "point", f"{moment(manifest.merge.point.at)}, revision {manifest.merge.point.revision}"
        yield "merged", f"{moment(snapshot.started_at)} {speed}"
    elif manifest.salvage:
        yield "rebuilt", f"{moment(snapshot.started_at)} from {salvage_source(manifest.salvage)}"
        yield "lost", salvage_loss(manifest.salvage)
    elif manifest.imported:
        yield "taken", moment(parse_backup_id(manifest.backup_id)[0])
        yield "imported", f"{moment(snapshot.started_at)} from {source.own_snapshot}"
    elif source.own_snapshot:
        yield "taken", f"{moment(parse_backup_id(manifest.backup_id)[0])} by the cluster itself: {source.own_snapshot}"
        yield "adopted", f"{moment(snapshot.started_at)} {speed}"
    else:
        yield "taken", f"{moment(snapshot.started_at)} {speed}"
    yield "size", f"{human_bytes(snapshot.raw_size)}, compressed {human_bytes(snapshot.size)}"
    if listing := manifest.listing:
        yield from _listing_lines(listing, source.endpoint)
    elif snapshot.sqlite:
        yield "database", f"SQLite, {source.endpoint.partition('://')[2]}"
    elif source.endpoint:
        yield "member", f"{source.member_name} at {source.endpoint}, etcd {source.etcd_version}"
    if not manifest.imported:
        yield "transport", _transport(source)
    if snapshot.streamed:
        yield "snapshot", "streamed, without a file on the node"
    elif manifest.not_streamed:
        yield "snapshot", f"saved on the node, because streaming failed: {manifest.not_streamed}"
    if source.platform_version:
        yield "platform", f"{source.driver} {source.platform_version}"
    yield "reason", source.reason
    if not listing:
        compacted = manifest.database.compact_revision
        history = f"compacted at {compacted}" if compacted >= 0 else "never compacted"
        yield "revision", f"{manifest.database.revision}, {history}"
    if backup.verification:
        database = backup.verification.database
        yield "keys", f"{database.live_keys} live, {database.records} records, {len(database.resources)} resources"
    yield "sha256", snapshot.sha256
    yield "object", snapshot.key
    yield "held", hold_line(backup.hold)
    yield "secrets", _bundles_line(manifest)
