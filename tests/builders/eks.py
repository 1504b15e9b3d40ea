"""Stand-ins for Amazon EKS: its API for clusters and access entries, and its check of a bearer token."""

import hashlib
import hmac
import json
from base64 import b64encode, urlsafe_b64decode
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from threading import Thread
from typing import Any
from urllib.parse import parse_qsl, unquote, urlsplit

type Json = dict[str, Any]
type Handler = Callable[[str, list[str], Json], tuple[int, Json | str]]

CA = (Path(__file__).parents[1] / "data" / "kubeadm-1.20-ca.crt").read_text()
ROLES = {f"Eks{each}RoleArn": f"arn:aws:iam::123456789012:role/{each}" for each in ("Backup", "Restore")}


@contextmanager
def json_server(handle: Handler) -> Iterator[str]:
    """Serve `handle(method, path segments, body)` on loopback, and yield the URL. A text is sent as it is."""

    class RequestHandler(BaseHTTPRequestHandler):
        def respond(self) -> None:
            sent = self.rfile.read(int(self.headers.get("Content-Length", 0))).decode()
            body = json.loads(sent) if sent.startswith("{") else dict(parse_qsl(sent))
            status, answer = handle(self.command, [*map(unquote, urlsplit(self.path).path.split("/")[1:])], body)
            data = (answer if isinstance(answer, str) else json.dumps(answer)).encode()
            self.send_response(status)
            self.send_header("Content-Type", "application/json")
            self.send_header("Content-Length", str(len(data)))
            self.end_headers()
            self.wfile.write(data)

        do_GET = do_POST = respond  # noqa: N815 - the names that http.server calls

        def log_message(self, *_: Any) -> None:
            """Keep the test's output clean."""

    with ThreadingHTTPServer(("127.0.0.1", 0), RequestHandler) as server:
        Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        try:
            yield f"http://127.0.0.1:{server.server_port}"
        finally:
            server.shutdown()


@dataclass
class EksApi:
    """The paths, shapes and errors are those of botocore's model, which the client also checks requests against."""

    clusters: dict[str, Json] = field(default_factory=dict)
    entries: dict[tuple[str, str], list[Json]] = field(default_factory=dict)  # the policies, by cluster and role
    read_only: bool = False

    def add(self, name: str, **fields: Any) -> None:
        self.clusters[name] = {
            "name": name,
            "arn": f"arn:aws:eks:eu-central-1:111122223333:cluster/{name}",
            "status": "ACTIVE",
            "endpoint": f"https://{len(self.clusters):032X}.gr7.eu-central-1.eks.amazonaws.com",
            "certificateAuthority": {"data": b64encode(CA.encode()).decode()},
            "accessConfig": {"authenticationMode": "API"},
            "resourcesVpcConfig": {"endpointPublicAccess": True, "publicAccessCidrs": ["0.0.0.0/0"]},
        } | fields

    def __call__(self, method: str, path: list[str], body: Json) -> tuple[int, Json]:
        match method, path[1:]:
            case "GET", []:
                return 200, {"clusters": list(self.clusters)}
            case "GET", [name] if name in self.clusters:
                return 200, {"cluster": self.clusters[name]}
            case "GET", [name, "access-entries", role, "access-policies"] if (name, role) in self.entries:
                return 200, {"associatedAccessPolicies": self.entries[name, role]}
            case "POST", _ if self.read_only:
                return 403, {"__type": "AccessDeniedException", "message": "not authorized"}
            case "POST", [name, "access-entries"]:
                exists = (name, body["principalArn"]) in self.entries
                self.entries.setdefault((name, body["principalArn"]), [])
                return (409, {"__type": "ResourceInUseException"}) if exists else (200, {})
            case "POST", [name, "access-entries", role, "access-policies"] if (name, role) in self.entries:
                self.entries[name, role].append(body)
                return 200, {}
        return 404, {"__type": "ResourceNotFoundException"}


def stack_with_roles(_method: str, _path: list[str], query: Json) -> tuple[int, str]:
    """Answer DescribeStacks with the outputs `ROLES`, and AssumeRole with the role's name as the key id."""
    if (action := query["Action"]) == "AssumeRole":
        keys = f"<AccessKeyId>{query['RoleArn'].rpartition('/')[2]}</AccessKeyId><SecretAccessKey>s</SecretAccessKey>"
        expiry = f"<Expiration>{(datetime.now(UTC) + timedelta(hours=1)).isoformat()}</Expiration>"
        result = f"<Credentials>{keys}<SessionToken>t</SessionToken>{expiry}</Credentials>"
    else:
        outputs = (f"<OutputKey>{key}</OutputKey><OutputValue>{arn}</OutputValue>" for key, arn in ROLES.items())
        members = "".join(f"<member>{each}</member>" for each in outputs)
        result = f"<Stacks><member><Outputs>{members}</Outputs></member></Stacks>"
    return 200, f"<{action}Response><{action}Result>{result}</{action}Result></{action}Response>"


@dataclass
class TokenWebhook:
    """An authentication webhook that checks a token as aws-iam-authenticator and STS do together, without botocore.

    `keys` are the secret access keys by key id. The user is the key id, in the group `system:masters`.
    """

    cluster: str
    keys: Mapping[str, str]

    def __call__(self, _method: str, _path: list[str], review: Json) -> tuple[int, Json]:
        user = self.signer(review["spec"]["token"])
        status = {"authenticated": bool(user), "user": {"username": user, "groups": ["system:masters"]}}
        return 200, {"apiVersion": review["apiVersion"], "kind": "TokenReview", "status": status}

    def signer(self, token: str) -> str:
        if not token.startswith("k8s-aws-v1."):
            return ""
        url = urlsplit(presigned_url(token))
        query = dict(parse_qsl(url.query))
        key_id, scope = query["X-Amz-Credential"].split("/", 1)
        is_fresh = datetime.now(UTC) - signed_at(token) < timedelta(minutes=15)
        if not (is_fresh and key_id in self.keys and url.netloc == f"sts.{scope.split('/')[1]}.amazonaws.com"):
            return ""
        pairs = "&".join(sorted(each for each in url.query.split("&") if not each.startswith("X-Amz-Signature=")))
        headers = f"host:{url.netloc}\nx-k8s-aws-id:{self.cluster}\n"
        request = "\n".join(("GET", url.path, pairs, headers, "host;x-k8s-aws-id", hashlib.sha256().hexdigest()))
        text = "\n".join(("AWS4-HMAC-SHA256", query["X-Amz-Date"], scope, hashlib.sha256(request.encode()).hexdigest()))
        key = f"AWS4{self.keys[key_id]}".encode()
        for part in (*scope.split("/"), text):
            key = hmac.digest(key, part.encode(), "sha256")
        return key_id if (key.hex(), query["Action"]) == (query["X-Amz-Signature"], "GetCallerIdentity") else ""


@contextmanager
def webhook_flag(folder: Path, webhook: TokenWebhook) -> Iterator[str]:
    """Serve the webhook, and yield the flag with which kube-apiserver uses it."""
    with json_server(webhook) as url:
        config = {
            "apiVersion": "v1",
            "kind": "Config",
            "current-context": "webhook",
            "contexts": [{"name": "webhook", "context": {"cluster": "webhook"}}],
            "clusters": [{"name": "webhook", "cluster": {"server": url}}],
        }
        (folder / "webhook.json").write_text(json.dumps(config))
        yield f"--authentication-token-webhook-config-file={folder / 'webhook.json'}"


def presigned_url(token: str) -> str:
    return urlsafe_b64decode(token.removeprefix("k8s-aws-v1.") + "==").decode()


def signed_at(token: str) -> datetime:
    return datetime.fromisoformat(dict(parse_qsl(urlsplit(presigned_url(token)).query))["X-Amz-Date"])
