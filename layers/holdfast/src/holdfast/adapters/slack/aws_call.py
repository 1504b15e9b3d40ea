"""Call AWS without boto3, which can take longer to import than Slack waits for a response.

Source: IAM user guide, "Create a signed AWS API request".
"""

import hashlib
import hmac
import json
import time
from base64 import b64decode
from collections.abc import Callable, Mapping

from holdfast.adapters.slack.http_post import NoResponseError, post
from holdfast.errors import HoldfastError, PermanentError, TransientError

# All calls together must fit into Slack's limit of three seconds.
_TIMEOUT_S = 1.0


class AwsClient:
    """A minimal AWS client that takes its region and credentials from a Lambda function's environment."""

    def __init__(self, environment: Mapping[str, str], clock: Callable[[], float] = time.time) -> None:
        self._environment = environment
        self._clock = clock

    def secret(self, name: str) -> str:
        """Return the value of a secret.

        Raises TransientError `secrets_unavailable` or PermanentError `secrets_refused`.
        """
        headers = {"content-type": "application/x-amz-json-1.1", "x-amz-target": "secretsmanager.GetSecretValue"}
        response = self._call("secretsmanager", "/", json.dumps({"SecretId": name}).encode(), headers)
        if isinstance(response, int):
            raise _error("secrets", f"cannot read the secret {name}", response)
        fields = json.loads(response)
        text: str | None = fields.get("SecretString")
        return b64decode(fields["SecretBinary"]).decode(errors="replace") if text is None else text

    def invoke_async(self, function: str, event: Mapping[str, object]) -> None:
        """Invoke a function asynchronously.

        Raises TransientError `functions_unavailable` or PermanentError `functions_refused`.
        """
        headers = {"content-type": "application/json", "x-amz-invocation-type": "Event"}
        path = f"/2015-03-31/functions/{function}/invocations"
        response = self._call("lambda", path, json.dumps(event).encode(), headers)
        if isinstance(response, int):
            raise _error("functions", f"cannot invoke the function {function}", response)

    def _call(self, service: str, path: str, body: bytes, headers: Mapping[str, str]) -> bytes | int:
        """Return the response body. On failure, return the HTTP status, or 0 if there was no response."""
        region = self._environment["AWS_REGION"]
        default = f"https://{service}.{region}.amazonaws.com{'.cn' if region.startswith('cn-') else ''}"
        base = self._environment.get("AWS_ENDPOINT_URL") or default
        host = base.partition("://")[2].rstrip("/")
        signed = self._sign(service, region, path, body, {"host": host, **headers})
        try:
            response = post(f"{base.rstrip('/')}{path}", body, signed, timeout_s=_TIMEOUT_S)
        except NoResponseError:
            return 0
        return response.body if response.status < 300 else response.status

    def _sign(self, service: str, region: str, path: str, body: bytes, headers: Mapping[str, str]) -> dict[str, str]:
        timestamp = time.strftime("%Y%m%dT%H%M%SZ", time.gmtime(self._clock()))
        all_headers = {**headers, "x-amz-date": timestamp}
        if token := self._environment.get("AWS_SESSION_TOKEN"):
            all_headers["x-amz-security-token"] = token
        signed_headers = ";".join(sorted(all_headers))
        header_lines = "".join(f"{name}:{all_headers[name]}\n" for name in sorted(all_headers))
        request = f"POST\n{path}\n\n{header_lines}\n{signed_headers}\n{hashlib.sha256(body).hexdigest()}"
        scope = f"{timestamp[:8]}/{region}/{service}/aws4_request"
        string_to_sign = f"AWS4-HMAC-SHA256\n{timestamp}\n{scope}\n{hashlib.sha256(request.encode()).hexdigest()}"
        key = f"AWS4{self._environment['AWS_SECRET_ACCESS_KEY']}".encode()
        for part in scope.split("/"):
            key = _hmac(key, part)
        signature = _hmac(key, string_to_sign).hex()
        credential = f"Credential={self._environment['AWS_ACCESS_KEY_ID']}/{scope}"
        return all_headers | {
            "authorization": f"AWS4-HMAC-SHA256 {credential}, SignedHeaders={signed_headers}, Signature={signature}"
        }


def _hmac(key: bytes, text: str) -> bytes:
    return hmac.new(key, text.encode(), hashlib.sha256).digest()


def _error(service: str, text: str, status: int) -> HoldfastError:
    """Build the error without the response body, which may echo the request."""
    message = f"{text}: AWS returned HTTP {status}" if status else f"{text}: no response from AWS"
    if status in (0, 429) or status >= 500:
        return TransientError("secrets_unavailable" if service == "secrets" else "functions_unavailable", message)
    return PermanentError("secrets_refused" if service == "secrets" else "functions_refused", message)
