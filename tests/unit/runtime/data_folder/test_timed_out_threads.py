"""A handler that has timed out stops working, and leaves no lock behind."""

import threading
import time
from contextlib import closing
from pathlib import Path

from holdfast.adapters.sqlite import Database
from holdfast.runtime.data_folder.timed_out_threads import Overdue, end_thread


def test_a_thread_that_waits_for_a_lock_writes_nothing_more_but_can_clean_up(tmp_path: Path) -> None:
    with closing(Database(tmp_path / "holdfast.db")) as database:

        def work() -> None:
            try:
                database.put_note("late", "written")
            except Overdue:
                database.put_note("cleanup", "written")

        thread = threading.Thread(target=work)
        with database.transaction():
            thread.start()
            time.sleep(0.05)
            end_thread(thread)
            database.put_note("other thread", "written")
        thread.join()

        assert [database.note(each) for each in ("late", "cleanup", "other thread")] == [None, "written", "written"]
