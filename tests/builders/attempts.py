"""IAM roles on the deployed product, and AWS calls to attempt with their credentials."""

import json
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from typing import Any

from builders.iam_record import TRIAL
from builders.product import Product
from builders.stack_roles import make_role, physical_id, session_as
from holdfast_emulator.deploy import REGION
from holdfast_emulator.localstack_plugin.iam_gate import PLAIN_HTTP_HEADER

CLUSTER = "roles"
FOREIGN_ACCOUNT = "111111111111"
ALLOW_ALL: list[dict[str, Any]] = [{"Effect": "Allow", "Action": "*", "Resource": "*"}]


@dataclass
class RoleScene:
    """A verified backup and the test's roles. `roles` maps the names that tests use to IAM role names."""

    product: Product
    backup: str
    other_key: str
    roles: dict[str, str] = field(default_factory=dict)
    sessions: dict[str, Any] = field(default_factory=dict)

    def output(self, name: str) -> str:
        return str(self.product.info.outputs[name])

    def object_params(self, name: str, bucket: str = "SnapshotsBucket") -> dict[str, str]:
        """Return the S3 parameters for one of the backup's objects."""
        return {"Bucket": self.output(bucket), "Key": f"{CLUSTER}/{self.backup}/{name}"}

    def client(self, role: str, service: str, *, plain_http: bool = False, **options: Any) -> Any:
        if role not in self.sessions:
            name = self.roles.get(role) or physical_id(self.product, role)
            sts = self._foreign("sts") if role == "foreign" else None
            self.sessions[role] = session_as(self.product, name, TRIAL, client=sts)
        client = self.sessions[role].client(service, endpoint_url=self.product.info.endpoint, **options)
        if plain_http:
            client.meta.events.register(
                "before-sign", lambda request, **_: request.headers.add_header(PLAIN_HTTP_HEADER, "1")
            )
        return client

    def _foreign(self, service: str) -> Any:
        """Return a client for the owner of another account."""
        return self.product.session.client(
            service,
            endpoint_url=self.product.info.endpoint,
            aws_access_key_id=FOREIGN_ACCOUNT,
            aws_secret_access_key="test",
            region_name=REGION,
        )

    def last_trial(self) -> dict[str, Any]:
        lines = map(json.loads, self.product.iam_log.read_text().splitlines())
        return dict([line for line in lines if line["session"] == TRIAL][-1])

    def make_roles(self) -> None:
        iam = self.product.client("iam")
        reads = {"Effect": "Allow", "Action": "s3:GetObject", "Resource": "*"}
        policy = {
            name: physical_id(self.product, f"{name}Policy")
            for name in ("Auditor", "Operator", "Approver", "ApiCaller")
        }
        self.roles = {
            "admin": make_role(iam, "admin", statements=ALLOW_ALL),
            "reader without the key": make_role(iam, "keyless", statements=[reads]),
            "auditor": make_role(iam, "auditor", policy["Auditor"]),
            "operator": make_role(iam, "operator", policy["Auditor"], policy["Operator"], policy["ApiCaller"]),
            "approver": make_role(iam, "approver", policy["Auditor"], policy["Approver"], policy["ApiCaller"]),
            "both": make_role(iam, "both", *policy.values()),
            "foreign": make_role(self._foreign("iam"), "foreign", statements=ALLOW_ALL),
        }


@dataclass(frozen=True)
class Attempt:
    role: str
    call: str  # service.operation
    parameters: Callable[[RoleScene], Mapping[str, Any]]
    action: str
    decision: str = "implicitDeny"
    plain_http: bool = False

    def __str__(self) -> str:
        return f"{self.role}-{self.call}-{self.action}{'-over-http' if self.plain_http else ''}"

    def send(self, scene: RoleScene) -> None:
        service, operation = self.call.split(".")
        getattr(scene.client(self.role, service, plain_http=self.plain_http), operation)(**self.parameters(scene))


def snapshot(scene: RoleScene) -> dict[str, Any]:
    return scene.object_params("snapshot.db.zst")


def bundle(scene: RoleScene) -> dict[str, Any]:
    return scene.object_params("n1/bundle.tar", "SecretsBucket")


def put(name: str, bucket: str = "SnapshotsBucket", **more: Any) -> Callable[[RoleScene], dict[str, Any]]:
    return lambda scene: {
        **scene.object_params(name, bucket),
        "Body": b"",
        **{key: _resolve(value, scene) for key, value in more.items()},
    }


def _resolve(value: Any, scene: RoleScene) -> Any:
    return value(scene) if callable(value) else value


def bucket(name: str, **more: Any) -> Callable[[RoleScene], dict[str, Any]]:
    return lambda scene: {"Bucket": scene.output(name), **more}


def version(scene: RoleScene) -> dict[str, Any]:
    return {**snapshot(scene), "VersionId": "any"}


def version_bypassing_lock(scene: RoleScene) -> dict[str, Any]:
    return {**version(scene), "BypassGovernanceRetention": True}


def release_hold(scene: RoleScene) -> dict[str, Any]:
    return {**snapshot(scene), "LegalHold": {"Status": "OFF"}}


def bypass_lock(scene: RoleScene) -> dict[str, Any]:
    """Return parameters that shorten a lock, which needs permission to bypass governance retention."""
    return {**snapshot(scene), "Retention": {"Mode": "GOVERNANCE"}, "BypassGovernanceRetention": True}
