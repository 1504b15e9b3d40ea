"""node_scripts/database_file.sh copies the log of a member that keeps writing."""

import shutil
import subprocess
from contextlib import ExitStack
from dataclasses import replace
from pathlib import Path
from typing import Any

from builders.node_snapshot import PendingUpload, SnapshotNode
from builders.real_etcd import RealEtcd
from builders.wal_writer import WalWriter, put_request
from holdfast.backup.data_folders import unpack_log


def test_a_new_file_and_the_removal_of_the_oldest_during_the_copy_lose_nothing(
    tmp_path: Path, etcd: RealEtcd, client: Any, bucket: str
) -> None:
    log, wal, later = WalWriter(), tmp_path / "wal", tmp_path / "later"
    log.append(put_request(b"a", b"1"))
    for folder, oldest in ((wal, 0), (later, 1)):
        log.cut()
        log.append(put_request(b"a", folder.name.encode()))
        folder.mkdir()
        for name, content in sorted(log.files().items())[oldest:]:
            (folder / name).write_bytes(content)
    tar = f'[ ! -d {later} ] || {{ rm -r {wal}; mv {later} {wal}; }}\nexec {shutil.which("tar")} "$@"'
    upload = PendingUpload(client, bucket)
    stubs = {"tar": tar, "ln": f'exec {shutil.which("ln")} "$@"'}
    program = SnapshotNode(tmp_path, etcd, "dash").program(upload, stubs=stubs, database_file=str(wal))

    result = replace(program, name="database_file", functions=("sending",)).run()

    assert result.exit_code == 0, result
    archive = subprocess.run(["zstd", "-dc"], input=upload.complete(), capture_output=True, check=True).stdout
    with ExitStack() as stack:
        copied = unpack_log([archive[:-32]], stack, tmp_path)
        assert (copied.problems, [(each.first, each.last) for each in copied.runs]) == ([], [(2, 3)])
