"""Opens a data folder for one command.

What the folder holds:

- `snapshots/`: backups, reports, and the audit trail with the cluster files.
- `secrets/`: the secrets bucket: the certificates and keys of each backup.
- `credentials/`: Holdfast's SSH keys and other secrets, one file each; a `/` in a secret's name becomes `%2F`.
- `captures/`, `locks/`: the progress of continuous logs; the locks and holds on backups.
- `signing-key.pem`: the private key that signs the backups.
- `trusted-keys.pem`: the public keys of earlier folders, which `holdfast recover` has added.
- `copy.json`, `changed-files`: the settings of the encrypted copy, and the changes that it has yet to follow.
  `copy.off.json` and `changed-files.history` keep them for a destination that the folder has left.
- `recovery-keys.json`: the public recovery keys, as long as there is no `copy.json` to hold them.
- `recovery-unfinished`: exists while a recovery from that copy has files left to fetch.
- `state/holdfast.db`: an SQLite file with the clusters, schedules, leases, runs and undelivered notifications.
- `state/folder-id`: tells this folder from its copies, so that only one writes to a store.
- `state/processes/`: a locked file for each process that is running something.
- `state/errors.log`: the stack traces of unexpected errors.
- `state/debug.log`, `state/debug.log.1`: the steps and choices of the recent runs.
"""

import errno
import fcntl
import json
import os
import shlex
import tempfile
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from functools import cached_property, partial
from pathlib import Path
from typing import TYPE_CHECKING, NoReturn

from holdfast.adapters.executions.base import ExecutionView
from holdfast.adapters.executions.processes import Processes
from holdfast.adapters.executions.runner import Runner
from holdfast.adapters.executions.sqlite import Execution
from holdfast.adapters.sqlite import Database
from holdfast.adapters.storage.folder_changes import changes_size
from holdfast.common.text.step_labels import JOB_NAMES
from holdfast.errors import HoldfastError, PermanentError, RefusedError
from holdfast.runs.services import Services
from holdfast.runtime.data_folder.functions import Functions, LocalFunction
from holdfast.runtime.data_folder.rebuild import rebuild_if_needed
from holdfast.runtime.wiring.folder import FolderParts, FolderServices
from holdfast.runtime.workstation import folder_checks
from holdfast.runtime.workstation.data_files import CREDENTIALS, DataFiles, create_folder
from holdfast.runtime.workstation.debug_log import logging_to_file
from holdfast.runtime.workstation.folder_checks import STATE

if TYPE_CHECKING:
    from cryptography.hazmat.primitives.asymmetric.ec import EllipticCurvePrivateKey

    from holdfast.runtime.data_folder.keyring import FolderKeyring
    from holdfast.runtime.encrypted_copy.successor import SuccessorCheck


class DataFolder:
    """Creates the folder if it is new.

    `report` gets lines for the user. `profile` and `region` apply to S3 stores without keys of their own. Raises
    `directory_not_empty`, `stack_busy`, `file_failed`, and the errors of `Database`.
    """

    def __init__(
        self, root: Path, report: Callable[[str], None], *, profile: str | None = None, region: str | None = None
    ) -> None:
        self.root, self.report, self._files = root, report, DataFiles(root)
        self.known_changes = changes_size(root)  # the encrypted copy is updated if this command adds to them
        with ExitStack() as cleanup:
            with self._opening():
                is_alone = self._claim(cleanup)
                cleanup.enter_context(logging_to_file(root / STATE / "debug.log"))
                folder_checks.ensure_signing_key(self._files, report)
                create_folder(root / CREDENTIALS)
                self.database = Database(root / STATE / "holdfast.db")
                cleanup.callback(self.database.close)
                self._wire(cleanup, profile, region)
                rebuild_if_needed(self.services, self.database, report, is_alone=is_alone)
            self._cleanup = cleanup.pop_all()

    def _wire(self, cleanup: ExitStack, profile: str | None, region: str | None) -> None:
        processes = Processes(self.root / STATE / "processes")
        self.functions = Functions(lambda: self.services, processes.work_dir, self.root / STATE / "errors.log")
        self.runner = Runner(self.database, processes, self.functions, self._report_interruption)
        parts = FolderParts(
            root=self.root,
            database=self.database,
            runner=self.runner,
            write=self._write,
            signing_key=self._read_signing_key,
            function=partial(LocalFunction, self.functions),
            keyring=lambda: self.keyring,
            report=self.report,
            copy_replacement=lambda: self._successor_check.refusal(),
        )
        self.services: FolderServices = FolderServices(parts, profile, region)
        for close in (self.services.close, processes.close, self.functions.close, self.runner.closing.set):
            cleanup.callback(close)

    def _read_signing_key(self) -> "EllipticCurvePrivateKey":
        return folder_checks.read_signing_key(self.root)

    @cached_property
    def keyring(self) -> "FolderKeyring":
        from holdfast.runtime.data_folder.keyring import FolderKeyring

        return FolderKeyring(self.root)

    @cached_property
    def _successor_check(self) -> "SuccessorCheck":
        from holdfast.runtime.encrypted_copy.successor import SuccessorCheck

        return SuccessorCheck(self.root, self.database, lambda: self.services.folder_identity, self.report)

    def note_backup(self, execution: Execution) -> None:
        """If this is a successful backup that the user has asked for, let it take the encrypted copy over."""
        if execution.machine != "backup" or not self.services.requested_backups:
            return
        row = self.runner.table.get(execution)
        if row["status"] == "SUCCEEDED" and json.loads(row["input"]).get("cluster") in self.services.requested_backups:
            self.services.note_user_run()

    def conclude_interrupted(self) -> None:
        """Record the end of the runs whose process has died, and report them."""
        try:
            self.runner.settle()
        except HoldfastError as error:  # on a full disk, the backups must still be listed
            self.report(f"warning: could not record that a run was interrupted: {error.message}")
        self.runner.wait()

    def close(self) -> None:
        """Release the folder. Whatever this process is still running counts as interrupted from now on."""
        self._cleanup.close()

    @contextmanager
    def _opening(self) -> Iterator[None]:
        """Let one process at a time prepare the folder."""
        try:
            _create(self.root)
            folder_checks.refuse_other_files(self.root)
            folder_checks.make_private(self.root)
            _create(self.root / STATE)
            descriptor = os.open(self.root / STATE, os.O_RDONLY | os.O_DIRECTORY)
            try:
                fcntl.flock(descriptor, fcntl.LOCK_EX)
                yield
            finally:
                os.close(descriptor)
        except OSError as error:
            raise folder_checks.unusable_folder(self.root, error) from error

    def _claim(self, cleanup: ExitStack) -> bool:
        """Share the folder with other commands, but not with an embedded stack. Returns whether there are none."""
        try:
            descriptor, is_alone = self._files.claim(), True
        except BlockingIOError:
            descriptor, is_alone = os.open(self.root, os.O_RDONLY | os.O_DIRECTORY), False
        cleanup.callback(os.close, descriptor)
        try:
            fcntl.flock(descriptor, fcntl.LOCK_SH | fcntl.LOCK_NB)
        except BlockingIOError:
            text = f"an embedded stack is using {self.root}"
            raise RefusedError("stack_busy", text, hint="Stop it: holdfast local down") from None
        return is_alone

    def _write(self, path: Path, content: bytes) -> None:
        try:
            self._files.write(str(path.relative_to(self.root)), content)
        except OSError as error:
            code = "storage_full" if error.errno in (errno.ENOSPC, errno.EDQUOT) else "file_failed"
            hint = f"Check its disk: df {shlex.quote(str(self.root))}"
            raise PermanentError(code, f"cannot write {path}: {error.strerror}", hint=hint) from error

    def _report_interruption(self, execution: Execution, view: ExecutionView) -> None:
        try:
            lines = describe_interruption(self.services, execution, view)
        except HoldfastError:
            lines = (f"warning: {execution.name} was interrupted. To see what to do: holdfast status",)
        for line in lines:
            self.report(line)


class MissingFolder(DataFolder):
    """Takes the place of a missing folder for a command that stores nothing. It is empty, and has no key."""

    def __init__(self, missing: Path) -> None:
        self._missing, self._scratch = missing, tempfile.TemporaryDirectory(prefix="holdfast-empty-")
        super().__init__(Path(self._scratch.name), lambda _: None)

    def _read_signing_key(self) -> NoReturn:
        raise folder_checks.missing_folder(self._missing)

    def close(self) -> None:
        super().close()
        self._scratch.cleanup()


def _create(folder: Path) -> None:
    """Like `create_folder`, but a concurrent command may create the folder or a parent first."""
    for each in reversed((folder, *folder.parents)):
        try:
            create_folder(each)
        except FileExistsError:
            if not each.is_dir():
                raise


def describe_interruption(services: Services, execution: Execution, view: ExecutionView) -> tuple[str, ...]:
    """Return the lines for the user. There are none if the run had done its job before the process died."""
    request = json.loads(view.input)
    if execution.machine == "fleet":
        clusters = " ".join(request["clusters"])
        return (f"warning: {execution.name} was interrupted. To repeat its backups: holdfast backup run {clusters}",)
    cluster = request["cluster"]
    if execution.machine == "drill":
        return (f"warning: a drill of {cluster} was interrupted. To repeat it: holdfast drill run {cluster}",)
    record = services.runs.get(cluster, request.get("resume") or request.get("abort") or execution.name)
    if record.outcome is None or record.outcome.error is None or record.outcome.has_only_skipped_upkeep:
        return ()
    warning = f"warning: the {JOB_NAMES[record.job]} {record.run_id} was interrupted in phase {record.outcome.phase}"
    if request.get("upload"):
        file = request["upload"]["file"]
        return (f"{warning}. Import {file} again, unless it is in this list: holdfast backup list {cluster}",)
    if execution.machine == "backup":
        return (f"{warning}. To take another: holdfast backup run {cluster} --wait",)
    return warning, f"hint: {record.outcome.error.hint}"
