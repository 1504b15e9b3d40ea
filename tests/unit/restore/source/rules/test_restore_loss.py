"""Counting the writes that a restore discards."""

from dataclasses import replace

import pytest

from builders.etcd_facts import etcd_facts, status
from builders.messages import mentions
from builders.restore_shapes import Shape, backup, observed_cluster
from holdfast.restore.source.rules.restore_loss import written_since
from holdfast.runs.rules.etcd_versions import MIN_REVISION_BUMP

SHAPE = Shape()
BACKUP_REVISION = backup(SHAPE).manifest.database.revision


@pytest.mark.parametrize(
    ("revision", "facts"),
    [
        (BACKUP_REVISION + 2, ("2 writes", f"{BACKUP_REVISION} to {BACKUP_REVISION + 2}")),
        (BACKUP_REVISION + 1, ("1 write", f"{BACKUP_REVISION} to {BACKUP_REVISION + 1}")),
        (BACKUP_REVISION, ("no writes", f"revision {BACKUP_REVISION}")),
        (BACKUP_REVISION + 3 * MIN_REVISION_BUMP, ("unknown", "restored")),
    ],
)
def test_writes_since_the_backup_are_counted_if_possible(revision: int, facts: tuple[str, ...]) -> None:
    etcd = etcd_facts(*(status(1).model_copy(update={"revision": each}) for each in (BACKUP_REVISION, revision)))
    (finding,) = written_since(replace(observed_cluster(SHAPE), etcd=etcd), backup(SHAPE))
    assert finding.level == "info"
    assert mentions(finding.text, *facts)


def test_nothing_is_counted_without_a_responding_member() -> None:
    assert list(written_since(observed_cluster(SHAPE), backup(SHAPE))) == []
