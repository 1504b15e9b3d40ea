"""Sign approved kubelet CSRs.

Like a cluster with a Machine API, it also approves its machines' requests while Knobs.auto_approve is set.
"""

import base64
from datetime import UTC, datetime, timedelta

from cryptography import x509
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.serialization import Encoding
from cryptography.x509.oid import ExtendedKeyUsageOID

from doubles.oc.client import Api
from doubles.openshift.layout import Signers
from doubles.openshift.operator_support import Knobs
from doubles.openshift.seed import Object, condition, require_kind

_USAGES = {"client auth": ExtendedKeyUsageOID.CLIENT_AUTH, "server auth": ExtendedKeyUsageOID.SERVER_AUTH}


class CertificateSigner:
    def __init__(self, signers: Signers, knobs: Knobs) -> None:
        self.signers, self.knobs = signers, knobs

    def sync(self, api: Api) -> None:
        kind = require_kind("csr")
        for csr in api.items(kind):
            decisions = {each["type"] for each in csr.get("status", {}).get("conditions") or []}
            if not decisions and self.knobs.auto_approve:
                approval = condition("Approved", "True", "NodeCSRApprove", "approved by the simulated machine approver")
                csr["status"] = {"conditions": [approval]}
                api.replace(kind, "", csr, "approval")
            elif decisions == {"Approved"} and not csr["status"].get("certificate"):
                signed = base64.b64encode(self._sign(csr)).decode()
                api.patch(kind, "", csr["metadata"]["name"], {"status": {"certificate": signed}}, "status")

    def _sign(self, request: Object) -> bytes:
        csr = x509.load_pem_x509_csr(base64.b64decode(request["spec"]["request"]))
        now, authority = datetime.now(UTC), self.signers.kubernetes
        issuer = x509.load_pem_x509_certificate(authority.certificate.encode())
        usages = [_USAGES[usage] for usage in request["spec"]["usages"] if usage in _USAGES]
        builder = (
            x509.CertificateBuilder()
            .subject_name(csr.subject)
            .issuer_name(issuer.subject)
            .public_key(csr.public_key())
            .serial_number(x509.random_serial_number())
            .not_valid_before(now - timedelta(minutes=5))
            .not_valid_after(now + timedelta(days=30))
            .add_extension(x509.ExtendedKeyUsage(usages), critical=False)
        )
        for extension in csr.extensions:
            if isinstance(extension.value, x509.SubjectAlternativeName):
                builder = builder.add_extension(extension.value, critical=False)
        return builder.sign(authority.private_key, hashes.SHA256()).public_bytes(Encoding.PEM)
