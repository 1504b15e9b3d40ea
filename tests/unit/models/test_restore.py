"""The digest of a stored restore plan, to which its approval is bound, is stable across releases."""

import hashlib

import pytest

from builders.changes import BACKUP, RUN
from holdfast.models.change_tasks import (
    AbortRun,
    ApproveCsrs,
    ChangeTask,
    ReplaceMember,
    RestoreBackup,
    RestoreObjects,
    RestoreQuorum,
    ResumeRun,
)
from holdfast.models.etcd import HashKV
from holdfast.models.object_restore import ObjectRequest
from holdfast.models.restore import ChangeRequest, RestorePlan

# As the first release stored it.
STORED = (
    '{"schema_version":1,"job":"restore","cluster_id":"prod-1","run_id":"prod-1-20261120T154300Z-r-1a2b3c",'
    '"backup_id":"20261120T154300Z-r-1a2b3c","mode":"etcd","replaced":"","made_at":"2026-11-21T15:00:00Z",'
    '"driver":"kubeadm","transport":"ssh","emergency":null,"signature":"unchecked","manifest_sha256":"",'
    '"snapshot_key":"prod-1/20261120T154300Z-r-1a2b3c/snapshot.db.zst","bundle_keys":{},"revision":9000,'
    '"hash_kv":4242,"compact_revision":-1,"counts":{"pods":7},"allowed":[],"findings":[],"steps":[{"name":"report",'
    '"phase":"Finished","title":"Store the report","script":"","commands":[],"one_by_one":false,"grant":"",'
    '"timeout_s":60,"done_when":"the outcome is told","undo":"","no_return":false,"agree":[],"rounds":"",'
    '"by_hand":""}],"requested_by":"","backup_after":false}'
)


def test_a_plan_that_was_approved_before_an_upgrade_stays_approved() -> None:
    assert RestorePlan.from_stored(STORED.encode()).digest == hashlib.sha256(STORED.encode()).hexdigest()


def test_an_approval_covers_the_hash_that_is_expected() -> None:
    plan = RestorePlan.model_validate_json(STORED)
    raised = plan.model_copy(update={"raised": HashKV(hash=1, revision=9_100, compact_revision=9_100)})
    assert raised.digest != plan.digest
    assert RestorePlan.model_validate_json(raised.model_dump_json()) == raised


@pytest.mark.parametrize(
    ("fields", "task", "job"),
    [
        ({"backup": BACKUP, "mode": "full"}, RestoreBackup(BACKUP, "full"), "restore"),
        ({"replace": "n2"}, ReplaceMember("n2"), "replace-member"),
        ({"quorum": True}, RestoreQuorum(), "restore-quorum"),
        ({"csrs": True, "nodes": ["w1"]}, ApproveCsrs(("w1",)), "approve-csrs"),
        (
            {"backup": BACKUP, "objects": {"undo": RUN}},
            RestoreObjects(BACKUP, ObjectRequest(undo=RUN)),
            "restore-objects",
        ),
        ({"resume": RUN}, ResumeRun(RUN), "restore"),
        ({"abort": RUN}, AbortRun(RUN), "restore"),
    ],
)
def test_a_request_has_one_typed_task_and_is_stored_as_it_was_given(
    fields: dict[str, object], task: ChangeTask, job: str
) -> None:
    given = {"cluster": "prod-1", **fields}
    request = ChangeRequest.model_validate(given)
    assert (request.task, request.job) == (task, job)
    assert request.model_dump(mode="json", exclude_defaults=True) == given
