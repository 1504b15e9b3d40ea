"""Approval: record the waiting run's task token and notify the operators."""

from holdfast.engine.restore.approvals import approval
from holdfast.engine.services import Services
from holdfast.handler import state
from holdfast.models.restore import ApprovalEvent


@state("Approval", ApprovalEvent)
def handler(event: ApprovalEvent, services: Services) -> None:
    approval.request_approval(services, event.run, event.token)
