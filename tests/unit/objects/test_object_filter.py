"""Selecting a snapshot's objects by namespace and kind, from their keys alone."""

import json
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import replace
from typing import Any

import pytest

from builders.bolt_writer import put
from builders.object_backups import back_up, snapshot_of
from builders.services import services_with
from holdfast.errors import InvalidInputError
from holdfast.objects.snapshot import Snapshot
from holdfast.objects.stored_backup import open_backup

OBJECTS = {
    "namespaces/shop": "Namespace",
    "minions/node": "Node",
    "deployments/shop/web": "Deployment",
    "services/specs/shop/core": "Service",
    "secrets/team-a/a": "Secret",
    "secrets/team-b/b": "Secret",
    "routes/shop/openshift": "Route",
    "serving.example.com/services/shop/custom": "Service",
    "serving.example.com/routes/shop/serving": "Route",
    "pki.example.com/certificates/shop/tls": "Certificate",
    "zoo.example.com/geese/shop/undefined": "Goose",
}
DEFINITIONS: dict[str, dict[str, Any]] = {
    "services.serving.example.com": {"kind": "Service", "shortNames": ["ksvc"], "categories": ["all"]},
    "routes.serving.example.com": {"kind": "Route"},
    "certificates.pki.example.com": {"kind": "Certificate", "shortNames": ["cert"]},
}


@contextmanager
def opened(definitions: dict[str, dict[str, Any]]) -> Iterator[Snapshot]:
    values: dict[str, dict[str, Any]] = {key: {"kind": kind} for key, kind in OBJECTS.items()}
    for name, names in definitions.items():
        values[f"apiextensions.k8s.io/customresourcedefinitions/{name}"] = {"spec": {"names": names}}
    records = []
    for revision, (key, fields) in enumerate(values.items(), 2):
        obj = {"apiVersion": "v1", "kind": "CustomResourceDefinition", "metadata": {"name": key.rpartition("/")[2]}}
        records.append(put(revision, f"/registry/{key}".encode(), json.dumps(obj | fields).encode()))
    services = services_with()
    with open_backup(services, "prod-1", back_up(services, snapshot_of(*records))) as snapshot:
        yield snapshot


@pytest.fixture(scope="module")
def snapshot() -> Iterator[Snapshot]:
    with opened(DEFINITIONS) as snapshot:
        yield snapshot


def selected(snapshot: Snapshot, **options: Any) -> str:
    """Return the names of the selected objects, which must be the same with and without the index."""
    entries, scanned = (
        list(each.entries(each.filter(**options))) for each in (snapshot, replace(snapshot, index=None))
    )
    assert entries == scanned
    return " ".join(each.key.decode().rpartition("/")[2] for each in entries)


@pytest.mark.parametrize(
    ("kinds", "names"),
    [
        ("Deployment", "web"),
        ("deployments.v1.apps", "web"),
        ("deploy.app", "web"),
        ("deploy,secret, no,", "a b node web"),
        ("svc", "core"),
        ("services", "core"),
        ("services.v1.", "core"),
        ("ksvc", "custom"),
        ("service.serving", "custom"),
        ("cert", "tls"),
        ("certificate.v1.pki.example.com", "tls"),
        ("Goose", "undefined"),
        ("route", "openshift serving"),
        ("all", "core custom openshift web"),
        ("cronjob", ""),
    ],
)
def test_kinds_resolve_as_in_kubectl(snapshot: Snapshot, kinds: str, names: str) -> None:
    assert selected(snapshot, kinds=[kinds]) == names


def test_on_openshift_its_own_kind_wins_over_a_custom_resource() -> None:
    with opened(DEFINITIONS | {"clusterversions.config.openshift.io": {"kind": "ClusterVersion"}}) as snapshot:
        assert selected(snapshot, kinds=["route"]) == "openshift"


@pytest.mark.parametrize(
    ("kind", "suggestion"), [("deploymnet", "deployment"), ("certs", "cert"), ("deploy.batch", "deployments.apps")]
)
def test_an_unknown_kind_is_refused_with_a_suggestion(snapshot: Snapshot, kind: str, suggestion: str) -> None:
    with pytest.raises(InvalidInputError, match="kind_unknown") as raised:
        snapshot.filter(exclude_kinds=[kind])
    assert f"Did you mean {suggestion}?" in str(raised.value.hint)


@pytest.mark.parametrize(
    ("options", "names"),
    [
        ({"namespaces": ["team-a", "team-b,team-a"]}, "a b"),
        ({"namespaces": ["team-*"], "exclude_namespaces": ["*-b"]}, "a"),
        ({"namespaces": ["*"], "kinds": ["no,deploy"]}, "web"),
        ({"namespaces": [""], "exclude_kinds": ["crd"]}, "node shop"),
        ({"exclude_namespaces": ["shop"], "exclude_kinds": ["crd", "secrets"]}, "node"),
    ],
)
def test_namespaces_are_lists_of_patterns(snapshot: Snapshot, options: dict[str, Any], names: str) -> None:
    assert selected(snapshot, **options) == names
