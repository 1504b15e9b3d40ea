"""Proofs of identity, against an STS that checks signatures without botocore. tests/e2e makes them with the AWS CLI."""

from base64 import urlsafe_b64encode
from collections.abc import Iterator
from dataclasses import dataclass, field
from datetime import UTC, datetime
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from threading import Thread
from typing import Any

import pytest

from builders.eks import TokenWebhook, presigned_url
from builders.sessions import new_session
from holdfast.adapters.identity.eks import EksTokens
from holdfast.adapters.identity.sts import StsIdentity
from holdfast.errors import RefusedError, TransientError

REGION, PURPOSE = "eu-west-1", "holdfast:approve:abc"
ARNS = {
    "ANNA": "arn:aws:sts::123456789012:assumed-role/approver/anna@example.com",
    "STRANGER": "arn:aws:iam::999999999999:user/anna",
    "FUNCTION": "arn:aws:sts::123456789012:assumed-role/phase/function",
}


@dataclass
class Sts:
    url: str = ""
    is_down: bool = False
    requests: list[str] = field(default_factory=list)

    def signer(self, proof: str, purpose: str = PURPOSE) -> str:
        client = new_session("FUNCTION", "secret", region=REGION).client("sts", endpoint_url=self.url)
        return StsIdentity(client).signer(proof, purpose)


def encoded(url: str) -> str:
    return f"k8s-aws-v1.{urlsafe_b64encode(url.encode()).decode().rstrip('=')}"


def proof_of(key: str, secret: str = "secret") -> str:  # noqa: S107 - a test value
    session = new_session(key, secret, "a/b+c==", region=REGION)
    return EksTokens(session, PURPOSE, REGION, lambda: datetime.now(UTC)).current().get_secret_value()


@pytest.fixture
def sts() -> Iterator[Sts]:
    state = Sts()

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            state.requests.append(self.path)
            judge = TokenWebhook(self.headers["x-k8s-aws-id"], dict.fromkeys(ARNS, "secret"))
            self._send(judge.signer(encoded(f"https://sts.{REGION}.amazonaws.com{self.path}")))

        def do_POST(self) -> None:
            self.rfile.read(int(self.headers["Content-Length"]))
            self._send("FUNCTION")

        def _send(self, key: str) -> None:
            result = f"<GetCallerIdentityResult><Arn>{ARNS.get(key)}</Arn></GetCallerIdentityResult>"
            error = "<ErrorResponse><Error><Code>SignatureDoesNotMatch</Code></Error></ErrorResponse>"
            self.send_response(503 if state.is_down else 200 if key else 403)
            self.end_headers()
            self.wfile.write((f"<Response>{result}</Response>" if key else error).encode())

        def log_message(self, *_: Any) -> None:
            """Keep the test's output clean."""

    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        state.url = f"http://127.0.0.1:{server.server_port}"
        yield state
        server.shutdown()


def test_a_proof_names_its_signer(sts: Sts) -> None:
    assert sts.signer(proof_of("ANNA")) == ARNS["ANNA"]


def test_a_proof_fails_for_another_purpose_key_or_account(sts: Sts) -> None:
    cases = {
        (proof_of("ANNA"), "holdfast:approve:def"): "SignatureDoesNotMatch",
        (proof_of("ANNA", "guessed"), PURPOSE): "SignatureDoesNotMatch",
        (proof_of("STRANGER"), PURPOSE): "another AWS account",
    }
    for (proof, purpose), reason in cases.items():
        with pytest.raises(RefusedError, match=f"identity_unproven.*{reason}"):
            sts.signer(proof, purpose)


def test_anything_but_a_signed_question_for_the_caller_is_never_sent(sts: Sts) -> None:
    url = presigned_url(proof_of("ANNA"))
    changed = (
        url.replace("GetCallerIdentity", "GetSessionToken"),
        url.replace("%3Bx-k8s-aws-id", ""),
        f"{url}&Action=GetCallerIdentity",
        f"{url}&action=GetSessionToken",
    )
    for proof in ("", "anna", "k8s-aws-v1.\u00e4", "k8s-aws-v1.a", *map(encoded, changed)):
        with pytest.raises(RefusedError, match="not a token"):
            sts.signer(proof)
    assert sts.requests == []


def test_an_outage_of_sts_is_transient_and_shows_no_proof(sts: Sts) -> None:
    sts.is_down = True
    with pytest.raises(TransientError, match="identity_unavailable") as caught:
        sts.signer(proof_of("ANNA"))
    assert "Signature" not in str(caught.value)
