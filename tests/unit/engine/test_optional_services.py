"""A custom `Services` written for the first release can still take backups and approve restores."""

from typing import Any, cast

from builders.changes import RUN, begin, restore_plan, wait_for_approval
from builders.machine import BackupMachine
from builders.services import START, MemoryServices, services_with
from holdfast.engine.restore.approvals.approval import approve
from holdfast.engine.services import Services

FIRST_RELEASE = [
    "clock",
    "clusters",
    "leases",
    "runs",
    "freshness_notes",
    "reader",
    "writer",
    "remover",
    "credentials",
    "schedules",
    "executions",
    "changes",
    "notifier",
    "postman",
    "identity",
    "four_eyes",
    "grants",
    "secrets_grants",
    "secrets_reader",
    "secrets_remover",
    "locks",
    "secrets_locks",
    "copies",
    "default_storage",
    "store_probe",
    "signing",
    "buckets",
    "etcd",
    "nodes",
]
RENAMED = {"changes": "restore_executions", "postman": "webhook_sender"}


class OwnServices:
    """Provides only the services that the first release required."""

    def __init__(self, services: MemoryServices) -> None:
        self._services = services

    def __getattr__(self, name: str) -> Any:
        if name not in FIRST_RELEASE:
            raise AttributeError(name)
        return getattr(self._services, RENAMED.get(name, name))


def test_a_backup_succeeds() -> None:
    services = services_with()
    outcome = BackupMachine(cast("Services", OwnServices(services))).execute("prod-1", START)
    assert (outcome.status, outcome.error) == ("succeeded", None)


def test_another_person_approves_a_restore() -> None:
    services = services_with()
    services.four_eyes = True
    plan = restore_plan(requested_by="arn:aws:iam::123456789012:user/ops")
    begin(services, plan=plan)
    wait_for_approval(services)
    other = "arn:aws:iam::123456789012:user/other"
    approval = approve(
        cast("Services", OwnServices(services)),
        "prod-1",
        RUN,
        approved_by=other,
        confirmation="prod-1",
        digest=plan.digest,
    )
    assert (approval.approved_by, approval.alone) == (other, "")
