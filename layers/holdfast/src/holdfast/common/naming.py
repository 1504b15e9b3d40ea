"""Ids, names and object keys. Every key starts with the cluster id, sorts by time, and contains no colon."""

import hashlib
import re
from datetime import UTC, datetime

from pydantic import TypeAdapter

from holdfast.errors import InvalidInputError
from holdfast.models.backup import Compression, Kind, Manifest
from holdfast.models.base import BackupId, is_merged
from holdfast.models.schedule import Purpose

_KIND_BY_LETTER: dict[str, Kind] = {"r": "recurring", "m": "manual", "p": "manual"}
_BACKUP_ID: TypeAdapter[str] = TypeAdapter(BackupId)
_BACKUP_ID_LENGTH = len("20261120T154300Z-r-1a2b3c")

SNAPSHOT = "snapshot.db.zst"
GZIPPED_SNAPSHOT = "snapshot.db.gz"
MANIFEST = "manifest.json"
SIGNATURE = "manifest.sig"
VERIFIED = "verified.json"
DAMAGED = "damaged.json"
ACCEPTED = "accepted.json"
HELD = "held.json"
FOREIGN = "foreign.json"
OUTVOTED = "outvoted.json"
DISPUTED = "disputed.json"
MEMBER_DOUBTS = "members.json"
BUNDLE_DAMAGED = "bundle-damaged.json"
# What was found out or decided about a backup after it was sealed. The catalogue's markers only index these files.
EVIDENCE_FILES = (ACCEPTED, HELD, FOREIGN, OUTVOTED, DISPUTED, MEMBER_DOUBTS, BUNDLE_DAMAGED)
RUNBOOK, RUNBOOK_FUNCTIONS = "runbook.md", "functions.sh"
OBJECT_INDEX = "objects.index"
OBJECT_HISTORY = "objects.history"
# These files can be rebuilt from the snapshot, so they are never locked or held.
INDEX_FILES = (OBJECT_INDEX, OBJECT_HISTORY)
# A backup's files in removal order. The manifest goes first, because a backup exists only while it has one.
FILES = (
    *(MANIFEST, SIGNATURE, VERIFIED, DAMAGED, *EVIDENCE_FILES),
    *(RUNBOOK, RUNBOOK_FUNCTIONS, *INDEX_FILES, SNAPSHOT, GZIPPED_SNAPSHOT),
)
# In a run's folder. A restore stores the plan of its emergency backup beside its own.
RUN_PLAN, EMERGENCY_PLAN = "plan.json", "emergency.json"
_NODE_FILES = ("bundle.tar", "certificates.pem")
# Used instead of a node name in the key of a secrets bundle that contains only a server token.
TOKEN_BUNDLE = "server-token"  # noqa: S105 - the name of a folder
# The same for a bundle that contains only the key of a backup through the Kubernetes API.
KEY_BUNDLE = "snapshot-key"


def backup_id(moment: datetime, kind: Kind, seed: str) -> str:
    """Return an id such as `20261120T154300Z-r-1a2b3c`. It is deterministic, so a retry gets the same id."""
    letter = next(letter for letter, name in _KIND_BY_LETTER.items() if name == kind)
    return f"{moment.astimezone(UTC):%Y%m%dT%H%M%SZ}-{letter}-{hashlib.sha256(seed.encode()).hexdigest()[:6]}"


def merged_backup_id(moment: datetime, seed: str) -> str:
    """Return the id of a backup that is merged from the continuous log, such as `20261120T140930Z-p-1a2b3c`."""
    return backup_id(moment, "manual", seed).replace("-m-", "-p-")


def parse_backup_id(text: str) -> tuple[datetime, Kind]:
    """Return an id's time and kind. Raises InvalidInputError `backup_id_invalid`."""
    try:
        stamp, letter, _ = _BACKUP_ID.validate_python(text).split("-")
        return datetime.strptime(stamp, "%Y%m%dT%H%M%SZ").replace(tzinfo=UTC), _KIND_BY_LETTER[letter]
    except ValueError as error:
        raise InvalidInputError(
            "backup_id_invalid",
            f"{text[:80]!r} is not a valid backup id",
            hint="Use an id such as 20261120T154300Z-r-1a2b3c. To list them: holdfast backup list CLUSTER",
        ) from error


def run_id(cluster_id: str, backup: str) -> str:
    """Return the name of a backup's execution. It has at most 74 of the 80 characters that AWS allows."""
    return f"{cluster_id}-{backup}"


def idempotent_run_id(cluster_id: str, key: str) -> str:
    """Return the run id for a caller's idempotency key. It has at most 73 characters."""
    return f"{cluster_id}-key-{hashlib.sha256(key.encode()).hexdigest()[:20]}"


def schedule_name(cluster_id: str, purpose: Purpose) -> str:
    """Return the EventBridge schedule name. It has at most 62 of the 64 characters that AWS allows."""
    return cluster_id if purpose == "backup" else f"{cluster_id}.{purpose}"


def fleet_id(backup: str) -> str:
    """Return the name of a fleet backup's execution. The dot distinguishes it from run ids."""
    return f"fleet.{backup}"


def backup_of_fleet(name: str) -> str | None:
    """Return the backup id in a fleet execution's name, or None for any other name."""
    backup = name.removeprefix("fleet.")
    return backup if backup != name and _is_backup_id(backup) else None


def retention_owner(cluster_id: str, seed: str) -> str:
    """Return the lease owner for retention that is run from the command line. It cannot collide with a run id."""
    return f"{cluster_id}-retention-{hashlib.sha256(seed.encode()).hexdigest()[:6]}"


def scheduled_run_id(cluster_id: str, scheduled_time: datetime, schedule_key: str = "") -> str:
    """Return a deterministic run id, so that a duplicate event starts no second execution.

    `schedule_key` identifies the schedule, in case two schedules of one cluster fire at the same time.
    """
    moment = scheduled_time.astimezone(UTC)
    seed = f"{cluster_id} {moment.isoformat()}" + (f" {schedule_key}" if schedule_key else "")
    return run_id(cluster_id, backup_id(moment, "recurring", seed))


def backup_id_of_run(cluster_id: str, run: str, started_at: datetime, kind: Kind) -> str:
    """Return the backup id in a run id.

    For a run with a custom name, such as one started in the console, derive an id from the start time. A run that is
    named with a bare backup id (no cluster prefix) gets a derived id too, so that two runs never share a backup.
    """
    candidate = run.removeprefix(f"{cluster_id}-")
    if candidate != run and _is_backup_id(candidate) and not is_merged(candidate):
        return candidate
    return backup_id(started_at, kind, run)


def _is_backup_id(text: str) -> bool:
    try:
        parse_backup_id(text)
    except InvalidInputError:
        return False
    return True


def cluster_of_run(run: str) -> str | None:
    """Return the cluster id in a run id, or None if the run id does not end with a backup id."""
    cluster_id, backup = run[: -_BACKUP_ID_LENGTH - 1], run[-_BACKUP_ID_LENGTH:]
    return cluster_id if cluster_id and run == run_id(cluster_id, backup) and _is_backup_id(backup) else None


def cluster_prefix(cluster_id: str) -> str:
    return f"{cluster_id}/"


def cluster_file_key(cluster_id: str) -> str:
    return f"{cluster_prefix(cluster_id)}recovery/cluster.json"


def backups_prefix(cluster_id: str) -> str:
    """Return a key prefix that matches only backups. Their ids start with the year; no other name starts with "2"."""
    return f"{cluster_id}/2"


def backup_of_folder(cluster_id: str, folder: str) -> str | None:
    """Return the backup id for a folder, or None if it is not a backup folder."""
    backup = folder.removeprefix(cluster_prefix(cluster_id)).removesuffix("/")
    return backup if _is_backup_id(backup) and folder == backup_prefix(cluster_id, backup) else None


def backup_prefix(cluster_id: str, backup: str) -> str:
    return f"{cluster_id}/{backup}/"


def backup_key(cluster_id: str, backup: str, name: str) -> str:
    return f"{backup_prefix(cluster_id, backup)}{name}"


def manual_run_id(cluster_id: str, backup: str) -> str:
    """Return the name under which a backup's runbook sets files aside. No such run is recorded."""
    return f"{cluster_id}-{backup}-by-hand"


def parse_manual_run_id(run: str) -> tuple[str, str] | None:
    """Return the cluster and the backup of a `manual_run_id`, or None for any other run."""
    backup_run = run.removesuffix("-by-hand")
    cluster_id = cluster_of_run(backup_run)
    if backup_run == run or cluster_id is None:
        return None
    return cluster_id, backup_run[-_BACKUP_ID_LENGTH:]


def run_key(cluster_id: str, run: str, name: str) -> str:
    return f"{cluster_id}/runs/{run}/{name}"


def uploads_prefix(cluster_id: str) -> str:
    """Return the prefix, in both buckets, of the files that wait to be imported."""
    return f"{cluster_id}/imports/"


def upload_key(cluster_id: str, run: str) -> str:
    """Return the key of an import's snapshot in the snapshots bucket, and of its companion in the secrets bucket."""
    return f"{uploads_prefix(cluster_id)}{run}.import"


def merged_snapshots_prefix(cluster_id: str) -> str:
    return f"{cluster_id}/mixtures/"


def merged_snapshot_key(cluster_id: str, run: str, sha256: str) -> str:
    """Return the key of a restore's own snapshot. It ends like a backup's, so the same permissions protect it."""
    return f"{merged_snapshots_prefix(cluster_id)}{run}/{sha256[:12]}/{SNAPSHOT}"


def reveals_prefix(cluster_id: str) -> str:
    return f"{cluster_id}/reveals/"


def reveal_key(cluster_id: str, moment: datetime, digest: str, copied: str = "") -> str:
    """`copied` is a backup that a run of another cluster is about to read. A listing then shows that it is in use."""
    name = "-".join((f"{moment.astimezone(UTC):%Y%m%dT%H%M%SZ}", *([copied] if copied else ()), digest[:12]))
    return f"{reveals_prefix(cluster_id)}{name}.json"


def copied_backup(key: str) -> str:
    """Return the `copied` of a key from `reveal_key`."""
    return key.rpartition("/")[2].partition("-")[2].rpartition("-")[0]


def snapshot_name(compression: Compression) -> str:
    return SNAPSHOT if compression == "zstd" else GZIPPED_SNAPSHOT


def bundle_key(cluster_id: str, backup: str, node: str) -> str:
    """Return a bundle's key in the secrets bucket. It omits the compression format, which is unknown until upload."""
    return f"{backup_prefix(cluster_id, backup)}{node}/bundle.tar"


def certificates_key(cluster_id: str, backup: str, node: str) -> str:
    """Return the key of a bundle's public certificates (PEM) in the secrets bucket."""
    return f"{backup_prefix(cluster_id, backup)}{node}/certificates.pem"


def backup_of_bundle_key(key: str) -> str | None:
    """Return the backup id in the key of a bundle or its certificates, or None for any other key."""
    parts = key.split("/")
    return parts[1] if len(parts) == 4 and _is_backup_id(parts[1]) and parts[3] in _NODE_FILES else None


def bundle_owner(manifest: Manifest) -> str:
    """Return the backup in whose folder a manifest's bundles are. Only a merged backup refers to another's."""
    return next(filter(None, (backup_of_bundle_key(each.key) for each in manifest.bundles)), manifest.backup_id)


def step_key(run: str, phase: str, step: str, attempt: int = 1) -> str:
    """Return the deterministic name of a step's directory on its node."""
    return f"{run}.{phase.lower()}.{step}.{attempt}"


def step_key_prefix(run: str) -> str:
    """Return the prefix of a run's step keys. It is unique, because run ids contain no dot."""
    return f"{run}."


def split_backup_key(key: str) -> tuple[str, str, str] | None:
    """Split a backup object's key into (cluster, backup, file), or return None for any other key."""
    parts = key.split("/")
    if len(parts) != 3 or not _is_backup_id(parts[1]):
        return None
    return parts[0], parts[1], parts[2]


def initial_cluster_token(run: str) -> str:
    """Return the --initial-cluster-token of a restore: unique to the run, and the same on every node."""
    return f"holdfast-{hashlib.sha256(run.encode()).hexdigest()[:20]}"


def is_named_after(run: str, cluster_id: str) -> bool:
    """Return whether Holdfast gave this id to a run of the cluster, with or without an idempotency key."""
    return cluster_of_run(run) == cluster_id or bool(re.fullmatch(rf"{re.escape(cluster_id)}-key-[0-9a-f]+", run))


def identity_digest(cluster_uid: str) -> str:
    """Summarize the UID of kube-system as eight hex digits, or "" if it is unknown."""
    return hashlib.sha256(cluster_uid.encode()).hexdigest()[:8] if cluster_uid else ""


def due_run_id(cluster_id: str, tried_at: datetime) -> str:
    return scheduled_run_id(cluster_id, tried_at.replace(microsecond=0), "continuous")
