"""When the copy is updated without being asked, and when people hear of it."""

import json
from collections.abc import Callable
from datetime import datetime, timedelta
from typing import TYPE_CHECKING

from holdfast.common.text.figures import plural
from holdfast.errors import HoldfastError
from holdfast.runtime.encrypted_copy.health import copy_hint, copy_status

if TYPE_CHECKING:
    from holdfast.runtime.data_folder.folder import DataFolder

_REQUESTED, _ANNOUNCED = "copy requested", "copy announced"
_REMINDER_PERIOD = timedelta(days=7)


def request_round(folder: "DataFolder") -> None:
    """Make the scheduler update the copy soon."""
    if not is_requested(folder):
        folder.database.put_note(_REQUESTED, "yes")


def is_requested(folder: "DataFolder") -> bool:
    return bool(folder.database.note(_REQUESTED))


def update_copy(folder: "DataFolder", report: Callable[[str], None]) -> None:
    """Run a round, unless another process is running one. Then the next one is requested."""
    from holdfast.runtime.encrypted_copy.sending import copy_lock, run_round

    with copy_lock(folder, wait=False) as is_held:
        if not is_held:
            request_round(folder)
            return
        if is_requested(folder):
            folder.database.put_note(_REQUESTED, "")
        try:
            result = run_round(folder)
        except HoldfastError as error:
            raise type(error)(error.code, error.message, hint=copy_hint(error.code, error.hint)) from error
    if result.took_over_from:
        report(f"note: this folder has taken the encrypted copy over from {result.took_over_from}")
    if result.resent:
        report(f"warning: sent {plural(result.resent, 'file')} again that the encrypted copy had lost or changed")


def announce(folder: "DataFolder") -> None:
    """Notify people when the copy begins to make `status` fail, each week while it does, and when that ends."""
    status, now = copy_status(folder), folder.services.clock()
    problems = [finding for finding in (status.findings if status else ()) if finding.level == "refuse"]
    codes = sorted({finding.code for finding in problems})
    announced, at = json.loads(folder.database.note(_ANNOUNCED) or "null") or ([], now.isoformat())
    is_reminder_due = bool(codes) and now - datetime.fromisoformat(at) >= _REMINDER_PERIOD
    if codes == announced and not is_reminder_due:
        return
    if problems:
        text = "\n\n".join(f"{finding.text} ({finding.code})\n{finding.hint}" for finding in problems)
        folder.services.notifier.publish_copy("Holdfast: the encrypted copy needs attention", text)
    elif status:
        folder.services.notifier.publish_copy("Holdfast: the encrypted copy is up to date again", status.summary(now))
    folder.database.put_note(_ANNOUNCED, json.dumps([codes, now.isoformat()]))
