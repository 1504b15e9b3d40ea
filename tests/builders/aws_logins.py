"""A server on loopback that responds as STS does, and as an account without a stack. It accepts each MFA code once."""

import hashlib
import json
import os
import re
import subprocess
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from urllib.parse import parse_qs

from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric import ec

from builders.stranger import PROGRAMS

ACCOUNT = "111122223333"
USER = f"arn:aws:iam::{ACCOUNT}:user/anna"
EXPIRED_KEY = "ASIAEXPIRED"


def _in_minutes(minutes: int) -> str:
    return (datetime.now(UTC) + timedelta(minutes=minutes)).strftime("%Y-%m-%dT%H:%M:%SZ")


@dataclass
class AwsUser:
    """`calls` has each request's action and the access key that signed it. `codes` has the MFA codes that arrived."""

    home: Path
    url: str = ""
    calls: list[tuple[str, str]] = field(default_factory=list)
    codes: list[str] = field(default_factory=list)

    def run(self, config: str, *arguments: str, typed: str = "", **variables: str) -> subprocess.CompletedProcess[str]:
        """Run `holdfast` with this ~/.aws/config. Without a terminal, an MFA code is read from standard input."""
        (self.home / ".aws").mkdir(exist_ok=True)
        (self.home / ".aws/config").write_text(config)
        environment = {"HOME": str(self.home), "PATH": os.defpath, "COLUMNS": "250", "AWS_REGION": "eu-west-1"}
        environment |= {"AWS_EC2_METADATA_DISABLED": "true", "AWS_ENDPOINT_URL": self.url, **variables}
        return subprocess.run(
            [PROGRAMS / "holdfast", *arguments],
            env=environment,
            cwd=self.home,
            input=typed,
            text=True,
            capture_output=True,
            start_new_session=True,
            check=False,
        )

    def aws_login(self, access_key: str, minutes: int = 15) -> None:
        """Leave what `aws login` leaves: keys that expire, and the means to renew them."""
        encoding = serialization.Encoding.PEM, serialization.PrivateFormat.TraditionalOpenSSL
        key = ec.generate_private_key(ec.SECP256R1()).private_bytes(*encoding, serialization.NoEncryption())
        keys = {"accessKeyId": access_key, "secretAccessKey": "example", "sessionToken": "example"}
        token = {
            "accessToken": keys | {"accountId": ACCOUNT, "expiresAt": _in_minutes(minutes)},
            "refreshToken": "example",
            "dpopKey": key.decode(),
            "clientId": "arn:aws:signin:::devtools/same-device",
        }
        cache = self.home / ".aws/login/cache"
        cache.mkdir(parents=True)
        (cache / f"{hashlib.sha256(USER.encode()).hexdigest()}.json").write_text(json.dumps(token))

    def respond(self, path: str, form: dict[str, str], key: str) -> tuple[int, str]:
        action = form.get("Action", path)
        self.calls.append((action, key))
        if path == "/v1/token":
            return 401, json.dumps({"__type": "AccessDeniedException", "error": "TOKEN_EXPIRED", "message": "expired"})
        if key == EXPIRED_KEY:
            return _error(403, "ExpiredToken", "The security token included in the request is expired")
        if code := form.get("TokenCode"):
            self.codes.append(code)
            if self.codes.count(code) > 1:
                return _error(
                    403, "AccessDenied", "MultiFactorAuthentication failed with invalid MFA one time pass code"
                )
        if action in ("AssumeRole", "GetSessionToken"):
            return _result(action, _credentials(form.get("RoleArn", "/session").rpartition("/")[2]))
        if action == "GetCallerIdentity":
            return _result(action, f"<Arn>{USER}</Arn><Account>{ACCOUNT}</Account><UserId>AIDAEXAMPLE</UserId>")
        if action == "DescribeStacks":
            return _error(400, "ValidationError", "Stack with id holdfast does not exist")
        if action == "ListStacks":
            return _result(action, "<StackSummaries/>")
        return 200, json.dumps({"AccountLimit": {"ConcurrentExecutions": 1000, "UnreservedConcurrentExecutions": 1000}})


def _credentials(name: str) -> str:
    """The access key ends with the role's name."""
    keys = f"<AccessKeyId>ASIA{name}</AccessKeyId><SecretAccessKey>s</SecretAccessKey><SessionToken>t</SessionToken>"
    user = f"<AssumedRoleUser><Arn>arn:aws:sts::{ACCOUNT}:assumed-role/{name}/anna</Arn></AssumedRoleUser>"
    return f"<Credentials>{keys}<Expiration>{_in_minutes(60)}</Expiration></Credentials>{user}"


def _result(action: str, body: str) -> tuple[int, str]:
    return 200, f"<{action}Response><{action}Result>{body}</{action}Result></{action}Response>"


def _error(status: int, code: str, message: str) -> tuple[int, str]:
    return status, f"<ErrorResponse><Error><Code>{code}</Code><Message>{message}</Message></Error></ErrorResponse>"


@contextmanager
def aws_user(home: Path) -> Iterator[AwsUser]:
    user = AwsUser(home)

    class Handler(BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            body = self.rfile.read(int(self.headers.get("Content-Length", 0))).decode()
            key = "".join(re.findall(r"Credential=(\w+)/", self.headers.get("Authorization", "")))
            status, text = user.respond(self.path, {name: each[0] for name, each in parse_qs(body).items()}, key)
            self.send_response(status)
            self.send_header("Content-Length", str(len(text)))
            self.end_headers()
            self.wfile.write(text.encode())

        do_GET = do_POST  # noqa: N815 - http.server's name

        def log_message(self, *_: object) -> None:
            """Log no requests."""

    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, args=(0.02,), daemon=True).start()
        user.url = f"http://127.0.0.1:{server.server_port}"
        try:
            yield user
        finally:
            server.shutdown()
