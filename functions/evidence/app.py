"""Keep the audit trail up to date, and issue signed evidence reports."""

from holdfast.fleet.evidence.issue import handle_event
from holdfast.models.evidence import EvidenceEvent, InstallationFacts, IssuedReport
from holdfast.runs.services import Services
from holdfast.runtime.handler import settings, state


@state("Evidence", EvidenceEvent)
def handler(event: EvidenceEvent, services: Services) -> IssuedReport | None:
    installation = InstallationFacts.model_validate(settings().model_dump(mode="json", exclude_unset=True))
    return handle_event(services, event, installation)
