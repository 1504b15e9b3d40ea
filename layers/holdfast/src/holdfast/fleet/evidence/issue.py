"""Issuing signed reports.

Only the evidence function can sign reports, and it signs only the reports that it built itself. Users have no access to
the signing key, because that access would also let them forge manifests.

The file's last line holds the report id, the public key, and an ECDSA signature over the SHA-256 of all preceding
bytes.
"""

import hashlib
from typing import Literal

from holdfast.adapters.signing.base import SigningKey
from holdfast.adapters.signing.documents import sign_html, sign_json, verify_document
from holdfast.adapters.storage.base import read_or_none
from holdfast.errors import DamagedError, PermanentError
from holdfast.fleet.evidence.report import build_report
from holdfast.fleet.pages.evidence import evidence_page
from holdfast.models.audit import SignOff
from holdfast.models.evidence import EvidenceEvent, EvidenceReport, InstallationFacts, IssuedReport, PreviousReport
from holdfast.runs.audit.recording import reconcile
from holdfast.runs.audit.trail import ROOT, append, entries
from holdfast.runs.services import Services

_REPORTS_PREFIX = f"{ROOT}/reports/"


def request_report(services: Services, event: EvidenceEvent) -> str:
    """Have the evidence function issue a report, and return its id."""
    return IssuedReport.model_validate_json(services.evidence_function.call(event.model_dump_json())).report_id


def sign_off(services: Services, report_id: str, reviewer: str, comment: str = "") -> str:
    """Record a review, and return the id of a new report with the same facts and the sign-off."""
    review = SignOff(
        subject=report_id,
        at=services.clock(),
        by=services.identity.caller(),
        reviewer=reviewer,
        comment=comment,
        facts_sha256=load_report(services, report_id).facts_sha256,
    )
    append(services.audit_trail, review)
    return request_report(services, EvidenceEvent(reissue=report_id))


def report_file(services: Services, report_id: str, suffix: Literal["html", "json"]) -> bytes:
    """Return an issued report after checking its signature.

    Raises PermanentError `evidence_unknown`, and DamagedError `evidence_modified`.
    """
    key = f"{_REPORTS_PREFIX}{report_id}.{suffix}"
    content = read_or_none(services.audit_trail, key)
    if content is None:
        hint = "Select the installation that issued it: holdfast context list"
        raise PermanentError("evidence_unknown", f"this installation has no report {report_id}", hint=hint)
    signed = verify_document(content, key)
    if signed.document_id != report_id or signed.public_key != _signing_key(services).public_key():
        hint = "Create the report again: holdfast evidence --from DATE --to DATE --html FILE"
        raise DamagedError("evidence_modified", f"{key} was not signed with this installation's current key", hint=hint)
    return content


def load_report(services: Services, report_id: str) -> EvidenceReport:
    return EvidenceReport.model_validate_json(report_file(services, report_id, "json"))


def handle_event(services: Services, event: EvidenceEvent, installation: InstallationFacts) -> IssuedReport | None:
    """Update the audit trail, then issue the report that the event asks for, if any."""
    reconcile(services, installation)
    if event.reissue:
        return _issue(services, _signing_key(services), _with_sign_offs(services, event.reissue))
    if event.period:
        return _issue(services, _signing_key(services), build_report(services, event.period, event.clusters))
    return None


def _with_sign_offs(services: Services, report_id: str) -> EvidenceReport:
    report, trail = load_report(services, report_id), services.audit_trail
    reviews = (SignOff.model_validate_json(trail.read(entry.key)) for entry in entries(trail, SignOff, report_id))
    added = (review for review in reviews if review.facts_sha256 == report.facts_sha256)
    return report.model_copy(update={"sign_offs": (*report.sign_offs, *added)})


def _issue(services: Services, key: SigningKey, report: EvidenceReport) -> IssuedReport:
    report_id = f"{services.clock():%Y%m%dT%H%M%S%fZ}-e"
    key_sha256 = hashlib.sha256(key.public_key()).hexdigest()
    report = report.model_copy(
        update={"report_id": report_id, "key_sha256": key_sha256, "previous": _previous_report(services)}
    )
    page, document = (
        sign_html(evidence_page(report), report_id, key),
        sign_json(report.model_dump_json(), report_id, key),
    )
    # Write the JSON last, because writing it adds the report to the chain of reports.
    services.audit_trail.put(f"{_REPORTS_PREFIX}{report_id}.html", page, content_type="text/html")
    services.audit_trail.put(f"{_REPORTS_PREFIX}{report_id}.json", document)
    return IssuedReport(report_id=report_id)


def _previous_report(services: Services) -> PreviousReport | None:
    trail = services.audit_trail
    key = max((info.key for info in trail.list(_REPORTS_PREFIX) if info.key.endswith("-e.json")), default=None)
    if key is None:
        return None
    report_id = key.removeprefix(_REPORTS_PREFIX).removesuffix(".json")
    return PreviousReport(report_id=report_id, sha256=hashlib.sha256(trail.read(key)).hexdigest())


def _signing_key(services: Services) -> SigningKey:
    if services.signing.key is None:
        hint = "Deploy the stack with SigningKeyArn=stack, or pass --unsigned."
        raise PermanentError("signing_key_missing", "this installation has no signing key", hint=hint)
    return services.signing.key
