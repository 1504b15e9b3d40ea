"""Approval: record the waiting run's task token and notify the operators."""

from holdfast.models.restore import ApprovalEvent
from holdfast.restore.approvals import approval
from holdfast.runs.services import Services
from holdfast.runtime.handler import state


@state("Approval", ApprovalEvent)
def handler(event: ApprovalEvent, services: Services) -> None:
    approval.request_approval(services, event.run, event.token)
