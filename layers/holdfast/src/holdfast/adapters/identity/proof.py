"""Proofs of identity, which let a state machine learn who sent an input or an approval.

A proof is the output of `aws eks get-token`: a presigned request to STS GetCallerIdentity. Its signature covers the
"cluster name", in which Holdfast expects the purpose. STS checks the signature, accepts it for 15 minutes, and names
the signer. No EKS cluster is involved, and the proof is useless for any other purpose.
"""

import html
import re
from base64 import urlsafe_b64decode
from urllib.parse import parse_qsl, quote, urlencode, urlsplit

import urllib3

from holdfast.errors import RefusedError, TransientError

_PREFIX, _HEADER = "k8s-aws-v1.", "x-k8s-aws-id"
_FIXED = {"Action": "GetCallerIdentity", "Version": "2011-06-15", "X-Amz-SignedHeaders": f"host;{_HEADER}"}
_SIGNATURE = {f"X-Amz-{each}" for each in ("Algorithm", "Credential", "Date", "Expires", "Security-Token", "Signature")}
_TIMEOUT = urllib3.Timeout(connect=5.0, read=10.0)


def signer_of(proof: str, purpose: str, endpoint: str) -> str:
    """Return the signer's ARN. The request goes to the STS `endpoint`, whatever host the proof names.

    Raises RefusedError `identity_unproven` or TransientError `identity_unavailable`.
    """
    url = f"{endpoint.rstrip('/')}/?{_query_of(proof)}"
    try:
        response = urllib3.request("GET", url, headers={_HEADER: purpose}, timeout=_TIMEOUT, retries=False)
    except urllib3.exceptions.HTTPError as error:  # its text may contain the URL
        raise _unavailable(endpoint, type(error).__name__) from None
    body = response.data.decode(errors="replace")
    code = _element(body, "Code") or f"HTTP status {response.status}"
    if response.status >= 500 or response.status == 429 or code == "Throttling":
        raise _unavailable(endpoint, code)
    if response.status != 200 or not (arn := _element(body, "Arn")):
        raise unproven(f"STS rejected it ({code}): it is over 15 minutes old, or for another run, plan or region")
    return arn


def _query_of(proof: str) -> str:
    """Return the request's query, if it is nothing but a GetCallerIdentity whose signature covers the purpose."""
    try:
        pairs = parse_qsl(urlsplit(urlsafe_b64decode(proof.removeprefix(_PREFIX) + "==").decode("ascii")).query)
    except ValueError:
        pairs = []
    query = dict(pairs)
    others = {name: value for name, value in query.items() if name not in _SIGNATURE}
    if others != _FIXED or len(query) != len(pairs) or "X-Amz-Signature" not in query:
        raise unproven("it is not a token from `aws eks get-token`")
    return urlencode(query, quote_via=quote)


def _element(xml: str, name: str) -> str:
    found = re.search(f"<{name}>([^<]{{1,2048}})</{name}>", xml)
    return html.unescape(found[1]) if found else ""


def _unavailable(endpoint: str, cause: str) -> TransientError:
    text = f"could not check a proof of identity at {endpoint}: {cause}"
    return TransientError("identity_unavailable", text, hint="Check that the functions can reach STS.")


def unproven(reason: str) -> RefusedError:
    return RefusedError(
        "identity_unproven",
        f"the proof of identity is invalid: {reason}",
        hint="Start a new run, and paste the lines from docs/how-to/console.md unchanged.",
    )
