"""Checks what a function does in memory against its role in template.yaml.

Each call to a service is translated into the AWS requests that its adapter makes, and the embedded stack's evaluator
decides them. Resources are named as in the template. Bucket and key policies, and the KMS calls that S3 makes, are
checked only on the embedded stack (tests/e2e).
"""

from collections.abc import Callable, Iterator, Mapping
from dataclasses import replace
from functools import cache
from typing import Any, NamedTuple

from holdfast.adapters.signing.base import Signing
from holdfast.runs.services import Services
from holdfast_emulator.localstack_plugin.iam_policy import decide
from template.stack import denials, functions, resources, statements, text_of

_PARTITION = "dynamodb:LeadingKeys"


class Request(NamedTuple):
    action: str
    resource: str
    partition: str = ""


# Returns the requests for a method's name and its first argument.
type _Translator = Callable[[str, Any], Iterator[Request]]

_OBJECT_ACTIONS = {
    "head": ("GetObject",),
    "read": ("GetObject",),
    "read_url": ("GetObject",),
    "put": ("PutObject",),
    "put_if_absent": ("PutObject",),
    "put_url": ("PutObject",),
    "start_upload": ("PutObject", "AbortMultipartUpload"),
    "begin_upload": ("PutObject",),
    "part_urls": ("PutObject",),
    "complete_upload": ("PutObject",),
    "sent_parts": ("ListMultipartUploadParts",),
    "abort_upload": ("AbortMultipartUpload",),
    "lock": ("GetObjectRetention", "PutObjectRetention"),
    "hold": ("PutObjectLegalHold",),
    "release": ("PutObjectLegalHold",),
    "lock_state": ("GetObjectRetention", "GetObjectLegalHold"),
    "url_use": (),
}
_BUCKET_ACTIONS = {
    "list": "ListBucket",
    "folders": "ListBucket",
    "abort_uploads": "ListBucketMultipartUploads",
}


def _bucket(name: str) -> _Translator:
    def requests(method: str, argument: Any) -> Iterator[Request]:
        if method == "remove":
            for key in argument:
                yield Request("s3:ListBucketVersions", f"{name}.Arn")
                yield Request("s3:DeleteObjectVersion", f"${{{name}.Arn}}/{key}")
        elif method in _BUCKET_ACTIONS:
            yield Request(f"s3:{_BUCKET_ACTIONS[method]}", f"{name}.Arn")
        else:
            yield from (Request(f"s3:{each}", f"${{{name}.Arn}}/{argument}") for each in _OBJECT_ACTIONS[method])

    return requests


def _table(partition: str, **methods_of: str) -> _Translator:
    """Translate the methods of a class in adapters/state/dynamodb.py. Each keyword is an action, with its methods."""
    actions = {method: action for action, methods in methods_of.items() for method in methods.split()}

    def requests(method: str, _argument: Any) -> Iterator[Request]:
        action = actions[method]
        if action == "QueryByStart":
            yield Request("dynamodb:Query", "${Table.Arn}/index/by_start", partition)
        else:
            is_decision = method in ("note", "decisions")
            yield Request(f"dynamodb:{action}", "Table.Arn", "DECIDED#id" if is_decision else partition)

    return requests


def _backups(method: str, name: Any) -> Iterator[Request]:
    execution = "arn:${AWS::Partition}:states:${AWS::Region}:${AWS::AccountId}:execution:${StateMachine.Name}:" + name
    start, describe = Request("states:StartExecution", "StateMachine"), Request("states:DescribeExecution", execution)
    yield from {"start": [start], "start_once": [start], "view": [describe]}[method]


def _signing_key(method: str, _argument: Any) -> Iterator[Request]:
    action = {"sign": "Sign", "public_key": "GetPublicKey", "refuse_unusable": "DescribeKey"}[method]
    yield Request(f"kms:{action}", "SigningKey.Arn")


def _notifier(_method: str, _argument: Any) -> Iterator[Request]:
    yield Request("sns:Publish", "Topic")


_TRANSLATORS: Mapping[str, _Translator] = {
    **dict.fromkeys(("reader", "writer", "remover", "locks", "grants", "audit_trail"), _bucket("SnapshotsBucket")),
    **dict.fromkeys(
        ("secrets_reader", "secrets_writer", "secrets_remover", "secrets_locks", "secrets_grants"),
        _bucket("SecretsBucket"),
    ),
    "clusters": _table(
        "CLUSTERS",
        GetItem="get",
        Query="list readable instances",
        UpdateItem="put_instances",
        PutItem="put",
        DeleteItem="remove",
    ),
    "captures": _table("CAPTURES", GetItem="get", Query="all", PutItem="advance", DeleteItem="remove"),
    "leases": _table("CLUSTER#id", PutItem="acquire", UpdateItem="renew", DeleteItem="release"),
    "runs": _table(
        "CLUSTER#id",
        GetItem="get decisions",
        PutItem="open reopen",
        UpdateItem="ask bind settle progress note close",
        QueryByStart="list",
    ),
    "executions": _backups,
    "notifier": _notifier,
}


class RoleServices:
    """Services as the role of `function` (a logical id) uses them. `denied` collects what the role may not do."""

    def __init__(self, services: Services, function: str) -> None:
        self._services = services
        self.role, self._variables = _settings_of(function)
        self.denied: set[Request] = set()

    def __getattr__(self, name: str) -> Any:
        service = getattr(self._services, name)
        if name == "signing" and "HOLDFAST_SIGNING_KEY_ARN" not in self._variables:
            return Signing()
        if name == "signing" and service.key:
            return replace(service, key=_Checked(service.key, _signing_key, self._check))
        return _Checked(service, _TRANSLATORS[name], self._check) if name in _TRANSLATORS else service

    def _check(self, request: Request) -> None:
        context = {_PARTITION: request.partition} if request.partition else {}
        if decide(_statements(self.role, request.action), request.action, request.resource, context) != "allowed":
            self.denied.add(request)


class _Checked:
    def __init__(self, service: Any, translate: _Translator, check: Callable[[Request], None]) -> None:
        self._service, self._translate, self._check = service, translate, check

    def __getattr__(self, name: str) -> Any:
        member = getattr(self._service, name)
        if not callable(member):
            return member

        def call(*arguments: Any, **options: Any) -> Any:
            if arguments and isinstance(arguments[0], Iterator):
                arguments = (list(arguments[0]), *arguments[1:])
            for request in self._translate(name, arguments[0] if arguments else None):
                self._check(request)
            return member(*arguments, **options)

        return call


@cache
def _settings_of(function: str) -> tuple[str, frozenset[str]]:
    """Return a function's role, and the names of its environment variables."""
    (found,) = (each for each in functions().values() if each.logical_id == function)
    return found.role, frozenset(found.environment)


@cache
def _statements(role: str, action: str) -> list[dict[str, Any]]:
    """Return the statements about an action, with every option of the stack turned on."""
    owners = {role, *map(text_of, resources("AWS::IAM::Role")[role]["ManagedPolicyArns"])}
    return [
        {
            "Effect": each.effect,
            "Action": action,
            "Resource": [text_of(resource) for resource in each.resources],
            "Condition": {
                name: {_PARTITION: keys[_PARTITION]} for name, keys in each.condition.items() if _PARTITION in keys
            },
        }
        for each in (*statements(), *denials())
        if each.owner in owners and action in each.actions
    ]
