"""The demo's disaster on a machine that cannot run nodes: etcd loses all of its data, and gets it back."""

import shutil
import time

from holdfast.backup.download import download
from holdfast.errors import DamagedError
from holdfast.runs.services import Services
from holdfast_emulator.demo.backups import ProvenBackup
from holdfast_emulator.demo.figures import DataRecovery
from holdfast_emulator.demo.scene import MEMBERS
from holdfast_emulator.demo.view import DemoView
from holdfast_emulator.demo.workspace import CLUSTER_ID, Folder
from holdfast_emulator.etcd_cluster import LocalEtcd


def lose_and_recover(
    view: DemoView, services: Services, folder: Folder, source: LocalEtcd, backup: ProvenBackup
) -> DataRecovery:
    """Destroy the members, and build new ones from the stored backup. Raises DamagedError `demo_mismatch`."""
    view.step(f"Disaster: kill all {MEMBERS} members, and delete their data and every local snapshot")
    source.stop()
    shutil.rmtree(folder.work)
    folder.work.mkdir(mode=0o700)
    view.note(f"only backup {backup.manifest.backup_id} is left")

    view.step(f"Recover the data: download the backup, and restore {MEMBERS} new members from it with etcdutl")
    started, before = time.monotonic(), backup.restored.comparison
    snapshot, _ = download(services, CLUSTER_ID, backup.manifest.backup_id, folder.work / "download")
    with LocalEtcd.start(folder.work / "recovered", members=MEMBERS, snapshot=snapshot) as etcd:
        client = etcd.client()
        recovery = DataRecovery(
            seconds=round(time.monotonic() - started, 1),
            hash_source=before.hash_source,
            hashes={each.name: client.hash_kv(each.endpoint, before.revision) for each in etcd.members},
            keys_source=before.keys_source,
            keys={each.name: client.key_count(each.endpoint, "", revision=before.revision) for each in etcd.members},
        )
    if recovery.differences:
        raise DamagedError(
            "demo_mismatch", "; ".join(recovery.differences), hint="the recovered data differs from the lost data"
        )
    view.note(f"every member has what was lost: HashKV {before.hash_source.hash}, {before.keys_source} keys")
    return recovery
