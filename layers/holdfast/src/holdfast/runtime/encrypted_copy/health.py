"""Judges the copy from what the folder knows. It makes no request, so `status` works while the destination is down."""

import shlex
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from typing import TYPE_CHECKING

from holdfast.adapters.schedules.attendance import read_scheduler_record
from holdfast.catalogue.rules import folder_copy as rules
from holdfast.common.text.figures import age, exact_time, minute, plural
from holdfast.errors import HoldfastError, RefusedError
from holdfast.models.folder_copy import CopyAddress, CopySettings, CopyState
from holdfast.models.plan import Finding, refuse, warn
from holdfast.runtime.encrypted_copy.ledger import stored_files, stored_state
from holdfast.runtime.encrypted_copy.local_files import Changes, scan
from holdfast.runtime.encrypted_copy.settings import SETUP_COMMAND, UNFINISHED, has_settings, read_settings
from holdfast.runtime.encrypted_copy.successor import known_successor, replaced_error

if TYPE_CHECKING:
    from holdfast.runtime.data_folder.folder import DataFolder

# A change may wait this long for the copy, or three rounds of a slower scheduler.
_PATIENCE = timedelta(minutes=15)
# Even if nothing changes, the copy must have been seen this recently.
_MAX_SILENCE = timedelta(days=2)
_UPDATE_HINT = "Update it: holdfast copy --now"
_UNKNOWN_PLACE = "an unknown place"


@dataclass(frozen=True)
class CopyStatus:
    """`copied_at` is when the copy last had everything. `waiting` counts the files that it lacks now."""

    location: str
    endpoint: str | None = None
    recipients: tuple[str, ...] = ()
    copied_at: datetime | None = None
    checked_at: datetime | None = None
    files: int = 0
    size: int = 0
    waiting: int = 0
    findings: tuple[Finding, ...] = ()

    @property
    def is_taken(self) -> bool:
        """Then this folder knows neither the copy's age nor its size."""
        return any(finding.code == "folder_copy_taken" for finding in self.findings)

    def summary(self, now: datetime) -> str:
        """Return one line, or "" if only the findings are known."""
        if self.location == _UNKNOWN_PLACE:
            return ""
        if self.is_taken:
            return f"encrypted copy in {self.location}: not updated by this folder"
        when = (
            f"updated {age(max(0, (now - self.copied_at).total_seconds()))} ago" if self.copied_at else "not made yet"
        )
        return f"encrypted copy in {self.location}: {when}"


def has_copy(folder: "DataFolder") -> bool:
    """Also true if the settings have vanished, which must not pass for turning the copy off."""
    return has_settings(folder.root) or stored_state(folder.database) is not None


def copy_status(folder: "DataFolder") -> CopyStatus | None:
    if not has_copy(folder):
        unfinished = _unfinished_recovery(folder)
        return CopyStatus(_UNKNOWN_PLACE, findings=unfinished) if unfinished else None
    try:
        return _judge(folder, read_settings(folder.root))
    except HoldfastError as error:
        text = f"the encrypted copy is not updated: {error.message} [{error.code}]"
        return CopyStatus(_UNKNOWN_PLACE, findings=(refuse("folder_copy_stale", text, error.hint),))


def only_copy_note(folder: "DataFolder") -> str:
    """Return a note if the folder has no copy, and has the backups of a cluster."""
    specs = folder.services.clusters.readable()[0]
    if has_copy(folder) or all(spec.storage and spec.storage.bucket for spec in specs):
        return ""
    return f"note: the data folder is the only copy of its backups. To keep an encrypted one elsewhere: {SETUP_COMMAND}"


def recover_command(address: CopyAddress, key_file: str = "KEY-FILE", *, as_of: datetime | None = None) -> str:
    options = {"--from": address.location, "--from-endpoint": address.endpoint, "--from-region": address.region}
    options["--as-of"] = exact_time(as_of) if as_of else None
    words = [word for name, value in options.items() if value for word in (name, value)]
    return shlex.join(("holdfast", "recover", *words, "--recovery-key", key_file))


def known_replacement(folder: "DataFolder", address: CopyAddress) -> RefusedError | None:
    """Return the refusal of a folder that has learned of its successor, with the commands that take the copy back."""
    if not (successor := known_successor(folder.database)):
        return None
    cluster_id = next((spec.id for spec in folder.services.clusters.readable()[0]), "ID")
    backup = f"holdfast backup run {cluster_id} --wait"
    return replaced_error(successor, f"take the copy back: {recover_command(address)}. Then: {backup}")


def backups_only_in_copy(folder: "DataFolder") -> list[str]:
    """Return the ids of the backups that lack a file in the folder which Holdfast has not removed."""
    removed = Changes(folder.root).removed
    lost = _missing(folder, stored_files(folder.database).keys() - removed)
    return sorted({backup[1] for backup in map(rules.backup_of, filter(rules.is_object, lost)) if backup})


def _missing(folder: "DataFolder", names: Iterable[str]) -> list[str]:
    return sorted(name for name in names if not (folder.root / name).exists())


def _judge(folder: "DataFolder", settings: CopySettings) -> CopyStatus:
    # In this order, a file that retention and a round remove meanwhile is not taken for a lost one.
    found, removed = scan(folder.root), Changes(folder.root).removed
    known, state = stored_files(folder.database), stored_state(folder.database) or CopyState(writer="")
    lost = _missing(folder, known.keys() - found.keys() - removed)
    damaged = [name for name, record in known.items() if record.damaged_ns and name in found]
    waiting = rules.differing(found, known, rules.recipients_hash(settings))
    oldest_ns = min((found[name].changed_ns for name in waiting), default=None)
    unsent_since = None if oldest_ns is None else datetime.fromtimestamp(oldest_ns / 1e9, UTC)
    waiting_since = min(filter(None, (unsent_since, state.unlisted_since)), default=None)
    patience = max(_PATIENCE, read_scheduler_record(folder.database).allowed_silence or _PATIENCE)
    unfinished = _unfinished_recovery(folder)
    stale = tuple(_stale_findings(state, waiting_since, folder.services.clock(), patience))
    if replaced := known_replacement(folder, settings.address):
        stale = (refuse(replaced.code, replaced.message, replaced.hint),)
    findings = (
        *unfinished,
        *stale,
        *_damage_findings(settings.address, () if unfinished else lost, sorted(damaged)),
    )
    return CopyStatus(
        location=settings.address.location,
        endpoint=settings.address.endpoint,
        recipients=settings.recipients,
        copied_at=state.copied_at,
        checked_at=state.checked_at,
        files=len(known),
        size=sum(record.file.stored_size for record in known.values()),
        waiting=len(waiting),
        findings=findings,
    )


def _unfinished_recovery(folder: "DataFolder") -> tuple[Finding, ...]:
    try:
        command = (folder.root / UNFINISHED).read_text()
    except OSError:
        return ()
    text = "this folder's recovery has not finished, so it lacks files of its copy, which frees no space meanwhile"
    return (warn("folder_damaged", text, f"Fetch the rest: {command}"),)


def _stale_findings(
    state: CopyState, waiting_since: datetime | None, now: datetime, patience: timedelta
) -> Iterator[Finding]:
    fault, copied_at = state.fault, state.copied_at
    if fault and fault.code == "folder_copy_taken":
        yield refuse(fault.code, fault.message, fault.hint)
        return
    cause = f": {fault.message} [{fault.code}]" if fault else ""
    hint = copy_hint(fault.code, fault.hint) if fault else _UPDATE_HINT
    if copied_at is None:
        yield refuse("folder_copy_stale", f"this folder has not completed its encrypted copy yet{cause}", hint)
        return
    is_behind = waiting_since is not None and now - max(waiting_since, copied_at) > patience
    is_failing = fault is not None and (not fault.is_transient or now - fault.since > patience)
    text = f"the encrypted copy has not been updated since {minute(copied_at)}{cause}"
    if fault and fault.is_of_upkeep and not is_behind:
        text = f"the encrypted copy gets the new files, but cannot be checked, repaired or cleaned up{cause}"
    if is_behind or is_failing or abs(now - copied_at) > max(_MAX_SILENCE, patience):
        yield refuse("folder_copy_stale", text, hint)
    elif fault:
        yield warn("folder_copy_stale", text, hint)


def copy_hint(code: str, hint: str) -> str:
    """The hints of a store speak of a cluster file, which the copy does not have."""
    again = f"then set the copy up again: {SETUP_COMMAND}"
    return {
        "storage_credentials": f"Put valid keys into AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, {again}",
        "storage_access_denied": f"Use keys or a user that may list, read, write and delete there, {again}",
        "storage_wrong_region": f"Pass the bucket's region with --to-region, {again}",
        "storage_tls": f"If the store has a private CA, name its file in AWS_CA_BUNDLE, {again}",
        "secret_not_found": f"Put the bucket's keys into AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, {again}",
    }.get(code, hint or _UPDATE_HINT)


def _damage_findings(address: CopyAddress, lost: Sequence[str], damaged: Sequence[str]) -> Iterator[Finding]:
    hint = (
        f"To get them from the copy: {recover_command(address)}. "
        "If the folder is as you want it, make the copy match it: holdfast copy --match-folder"
    )
    if lost:
        text = (
            f"the folder lacks {plural(len(lost), 'file')} of its copy that Holdfast has not removed, such as {lost[0]}"
        )
        if rules.holds_removals(lost):
            yield refuse("folder_damaged", f"{text}. The copy frees no space meanwhile", hint)
        else:
            yield warn("folder_damaged", text, hint)
    if damaged:
        count = plural(len(damaged), "file")
        yield refuse(
            "folder_damaged", f"the folder has {count} that Holdfast has not written, such as {damaged[0]}", hint
        )
