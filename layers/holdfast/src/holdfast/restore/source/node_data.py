"""Read the nodes' databases and write-ahead logs, and save those that a restore would lose."""

from holdfast.models.cluster import ClusterSpec
from holdfast.models.data_copy import Remainder
from holdfast.models.restore import ChangeRun, RestorePlan
from holdfast.models.restore_source import NodeCopy, OwnHistory, SourceSearch
from holdfast.restore.source.log_replay import poll_replay, stored_bases
from holdfast.restore.source.node_copies import copies_wait_s, poll_copies, seal_copy
from holdfast.restore.source.rules.copy_choice import choose_copy, doubted_if_behind
from holdfast.restore.source.rules.copy_list import refined, searched_copies
from holdfast.restore.source.rules.source_plan import (
    contradiction_problem,
    history_problem,
    newest_copy,
    with_copied_files,
)
from holdfast.runs.rules.waiting import wait_in_restore
from holdfast.runs.services import Services


def is_uploading(search: SourceSearch) -> bool:
    return any(each.is_uploading for each in (*search.copies, *search.logs))


def is_reading(search: SourceSearch) -> bool:
    return is_uploading(search) or bool(search.logs)


def poll_reading(
    services: Services, spec: ClusterSpec, run: ChangeRun, search: SourceSearch
) -> tuple[SourceSearch, int]:
    """Poll the uploads once, or after them the replay. Also return the seconds until the next poll."""
    if is_uploading(search):
        bases = stored_bases(services, run, search) if search.logs else None
        polled = poll_copies(services, spec, run, (*search.copies, *search.logs))
        copies = tuple(_judged(each, search.history) for each in polled if not each.is_log)
        logs = tuple(each for each in polled if each.is_log)
        is_first_poll = not any(each.state.pending for each in (*search.copies, *search.logs))
        wait_s = copies_wait_s(polled, have_just_started=is_first_poll)
        return search.model_copy(update={"copies": copies, "logs": logs, "bases": bases}), wait_s
    search = poll_replay(services, run, search)
    waited = services.clock() - (search.replaying_since or services.clock())
    return search, wait_in_restore(waited.total_seconds()) if search.logs else 0


def _judged(copy: NodeCopy, history: OwnHistory) -> NodeCopy:
    if copy.revision is None:
        return copy
    problem = contradiction_problem(copy.contradiction) or history_problem(copy.node, copy.revision, history)
    return copy.model_copy(update={"problem": problem})


def seal_lost(services: Services, run: ChangeRun, search: SourceSearch, lost: Remainder) -> set[str]:
    """Turn the newest lost copy of each history into an emergency backup, and return their ids."""
    ids = {each.backup for each in lost.copies}
    copies = [each for each in search.copies if each.backup_id in ids]
    histories = sorted({each.history for each in copies})
    newest = (newest_copy([each for each in copies if each.history == number]) for number in histories)
    return {seal_copy(services, run, each) for each in newest if each}


def with_saved_copies(services: Services, run: ChangeRun, plan: RestorePlan, search: SourceSearch) -> RestorePlan:
    """Save what was read of the stopped members after the plan was made, and correct the plan's remainder."""
    if plan.lost:
        has_read_logs = search.salvage is not None or search.has_unread_logs
        read = doubted_if_behind([*searched_copies(search)], plan.revision)
        copies = refined(plan.lost.copies, read, has_read_logs=has_read_logs)
        lost = choose_copy(copies, plan.lost.source)
        unsaved = {each.backup_id for each in search.copies} - seal_lost(services, run, search, lost)
        named = (each.model_copy(update={"backup": None}) if each.backup in unsaved else each for each in lost.copies)
        plan = plan.model_copy(update={"lost": lost.model_copy(update={"copies": tuple(named)})})
    has_saved_logs = search.salvage is not None and not search.has_unread_logs
    plan = with_copied_files(plan, search.copies, () if has_saved_logs else search.notes)
    for copy in (each for each in search.copies if each.backup_id == plan.emergency):
        seal_copy(services, run, copy)
    return plan
