"""Invoke the Lambda functions directly, with an event and services that the test chooses."""

import importlib.util
import inspect
import json
from collections.abc import Callable
from typing import Any, get_type_hints

from pydantic import BaseModel

from holdfast.runs.services import Services
from template.stack import ROOT

CLEAN_UP = {
    "diagnosis_function",
    "clusters",
    "leases",
    "runs",
    "reader",
    "writer",
    "remover",
    "secrets_reader",
    "secrets_remover",
    "notifier",
}
REPORTING = {"clusters", "leases", "runs", "reader", "writer", "notifier"}
# Signing is optional, so it requires no setting.
OPTIONAL = {"signing"}
# These adapters are built from credentials, so they require no setting.
REACHING = {"clock", "etcd", "nodes", "own_snapshots", "webhook_sender", "testbed"}
# The services that each function uses, besides the clock, etcd and nodes. A test compares this with actual use.
USES = {
    "start_backup": {"clusters", "executions", "fleets"},
    "rollup": {"captures", "clusters", "locks", "reader", "remover", "signing", "writer"},
    "capture": {
        "captures",
        "clusters",
        "credentials",
        "executions",
        "grants",
        "notifier",
        "reader",
        "runs",
        "signing",
        "writer",
    },
    "schedule_drills": {"clusters", "drills", "reader"},
    "amazon_q_answer": {
        "access",
        "audit_trail",
        "restore_executions",
        "clusters",
        "copies",
        "drills",
        "executions",
        "reader",
        "runs",
    },
    "api": {
        "access",
        "audit_trail",
        "captures",
        "signing",
        "restore_executions",
        "clusters",
        "copies",
        "drills",
        "executions",
        "four_eyes",
        "notifier",
        "reader",
        "retention_function",
        "runs",
    },
    "api_objects": {"access", "audit_trail", "captures", "clusters", "reader", "signing", "writer"},
    "api_reach": {
        "access",
        "clusters",
        "locks",
        "reader",
        "secrets_locks",
        "secrets_reader",
        "signing",
        "writer",
    },
    "backup_started": {"clusters", "leases", "runs", "reader", "writer", "credentials", "signing"},
    "backup_snapshot": {"clusters", "leases", "runs", "reader", "writer", "credentials", "grants", "signing"}
    | {"data_keys"},
    "backup_secrets": {"clusters", "leases", "runs", "reader", "secrets_reader", "secrets_grants", "data_keys"},
    "backup_seal": {"clusters", "leases", "runs", "reader", "writer", "signing"},
    "backup_verify": {"clusters", "leases", "runs", "reader", "writer", "signing"},
    "backup_lock": {"clusters", "leases", "runs", "reader", "secrets_reader", "locks", "secrets_locks"},
    "backup_retain": {"clusters", "leases", "runs", "reader", "remover", "secrets_reader", "secrets_remover"},
    "backup_compare": {"captures", "clusters", "credentials", "runs", "reader", "signing", "writer"},
    "backup_finished": {"buckets", "clusters", "leases", "runs", "reader", "writer", "notifier"},
    "backup_failed": CLEAN_UP,
    "backup_stopped": CLEAN_UP,
    "copy_log": {"clusters", "credentials", "grants", "reader", "writer"},
    "diagnose": {"captures", "clusters", "credentials", "reader", "signing"},
    "chat_endpoint": set(),
    "chat_worker": {
        "audit_trail",
        "access",
        "chat",
        "chat_notes",
        "clusters",
        "copies",
        "credentials",
        "runs",
        "reader",
    }
    | {"restore_executions", "drills", "executions", "four_eyes", "notifier"},
    "evidence": {"access", "audit_trail", "clusters", "copies", "four_eyes", "locks", "reader", "signing"},
    "drill": {"captures", "clusters", "drill_tools", "reader", "secrets_reader", "signing", "writer"},
    "notify_amazon_q": {"notifier"},
    "notify_slack": {"credentials"},
    "notify_webhook": {"credentials"},
    "restore_started": {"buckets", "clusters", "executions", "leases", "runs", "reader", "writer", "grants", "signing"},
    "check_freshness": {
        "runs",
        "audit_trail",
        "captures",
        "clusters",
        "copies",
        "freshness_notes",
        "reader",
        "secrets_reader",
        "writer",
        "notifier",
    },
    "restore_approval": {"clusters", "runs", "reader", "writer", "notifier"},
    "restore_phase": {
        "clusters",
        "leases",
        "runs",
        "reader",
        "writer",
        "grants",
        "secrets_grants",
        "four_eyes",
        "signing",
    },
    "restore_report": REPORTING | {"executions"},
    "restore_failed": {"clusters", "runs", "reader"},
    "restore_ended": REPORTING,
    "restore_stopped": REPORTING,
}


# These functions serve HTTP, so their events come from API Gateway (tests/template/test_api.py).
HTTP = {"api", "api_objects", "api_reach"}


# This function imports only the standard library, so it uses neither `Services` nor models.
BARE = {"chat_endpoint"}


class Watched:
    """A `Services` proxy that records which services are used, except those that reach no service of AWS."""

    def __init__(self, services: Services) -> None:
        self._services = services
        self.used: set[str] = set()

    def __getattr__(self, name: str) -> Any:
        self.used |= {name} - {"folder", "streams_snapshots", "pin_storage"}
        return getattr(self._services, name)


def handler_of(name: str) -> Callable[..., Any]:
    """Load the function's handler from its file, since the function folders are not packages."""
    path = ROOT / "functions" / name / "app.py"
    spec = importlib.util.spec_from_file_location(f"functions_{name}", path)
    assert spec is not None
    assert spec.loader is not None
    module = importlib.util.module_from_spec(spec)
    spec.loader.exec_module(module)
    handler: Callable[..., Any] = module.handler
    return handler


def event_type_of(name: str) -> type[BaseModel]:
    """Return the event type from the undecorated handler's signature."""
    work = inspect.unwrap(handler_of(name))
    event, _ = inspect.signature(work).parameters
    found = get_type_hints(work)[event]
    assert issubclass(found, BaseModel)
    return found  # type: ignore[no-any-return]


def sample(name: str) -> dict[str, Any]:
    content: dict[str, Any] = json.loads((ROOT / "events" / f"{name}.json").read_text())
    return content


def invoke(name: str, event: dict[str, Any], services: Services) -> Any:
    """Parse the event and call the undecorated handler."""
    return inspect.unwrap(handler_of(name))(event_type_of(name).model_validate(event), services)
