"""Selecting objects as kubectl does: by key, kind and label selector."""

import pytest

from holdfast.errors import InvalidInputError
from holdfast.formats.kubernetes.etcd_key import parse_etcd_key
from holdfast.formats.kubernetes.kinds import KindName, split_objects
from holdfast.formats.kubernetes.selector import Selector


@pytest.mark.parametrize(
    ("key", "place"),
    [
        ("/registry/pods/harbour/lamp-0", ("pods", "harbour", "lamp-0")),
        ("/registry/services/specs/harbour/gate", ("services", "harbour", "gate")),
        ("/registry/services/endpoints/harbour/gate", ("endpoints", "harbour", "gate")),
        ("/registry/quay.example.com/moorings/harbour/east-1", ("moorings.quay.example.com", "harbour", "east-1")),
        ("/registry/quay.example.com/tides/spring", ("tides.quay.example.com", "", "spring")),
        ("/registry/minions/n1", ("nodes", "", "n1")),
        ("/kubernetes.io/controllers/harbour/winch", ("replicationcontrollers", "harbour", "winch")),
        ("compact_rev_key", None),
        ("/bootstrap/8f14e45f", None),
        ("/registry/a/b/c/d", None),
    ],
)
def test_a_key_names_resource_namespace_and_name(key: str, place: tuple[str, str, str] | None) -> None:
    assert parse_etcd_key(key.encode()) == place


@pytest.mark.parametrize("name", ["Deployment", "deployments", "deploy", "DEPLOYMENT", "deployments.apps"])
def test_a_kind_has_the_names_that_kubectl_knows(name: str) -> None:
    assert KindName(name).matches("Deployment", "deployments", "apps/v1")
    assert not KindName(name).matches("DaemonSet", "daemonsets", "apps/v1")
    assert [KindName(name).may_match(each) for each in ("deployments", "daemonsets", "a.example.com")] == [
        True,
        False,
        True,
    ]


@pytest.mark.parametrize("name", ["Mooring", "mooring", "moorings", "moorings.quay.example.com"])
def test_a_custom_resource_is_found_by_kind_and_by_resource(name: str) -> None:
    resource = "moorings.quay.example.com"
    assert KindName(name).matches("Mooring", resource, "quay.example.com/v1")
    assert KindName(name).matches(resource, resource, "")  # encrypted
    assert not KindName("moorings.example.com").matches("Mooring", resource, "quay.example.com/v1")


@pytest.mark.parametrize(
    ("text", "fits"),
    [
        ("", True),
        ("tier=web", True),
        ("tier==web,example.com/team=riggers", False),
        ("tier!=web", False),
        ("zone!=north", True),
        ("tier in (db, web)", True),
        ("tier notin (db,web),example.com/team", False),
        ("zone notin (north)", True),
        ("tier , example.com/team", True),
        ("!tier", False),
        ("!zone", True),
        ("note=", True),
    ],
)
def test_a_selector_selects_what_kubectl_would(text: str, fits: bool) -> None:
    assert Selector(text).matches({"tier": "web", "example.com/team": "pilots", "note": ""}) is fits


@pytest.mark.parametrize("text", ["=web", "tier=web team=a", "tier in db", "tier=web,,", "(tier)", "tier in (db"])
def test_invalid_selector_is_rejected(text: str) -> None:
    with pytest.raises(InvalidInputError, match="selector_invalid"):
        Selector(text)


@pytest.mark.parametrize(
    ("arguments", "objects"),
    [
        ("", ""),
        ("deploy/web cm/a deploy/web", "deploy/web cm/a"),
        ("deploy web api", "deploy/web deploy/api"),
        ("deploy,svc web", "deploy/web svc/web"),
    ],
)
def test_objects_are_named_as_in_kubectl(arguments: str, objects: str) -> None:
    assert ["/".join(each) for each in split_objects(arguments.split())] == objects.split()


@pytest.mark.parametrize("arguments", ["web", "deploy/", "/web", "deploy cm/a", "cm/a b", "deploy,svc/web", "a/b/c"])
def test_arguments_that_kubectl_rejects_are_rejected(arguments: str) -> None:
    with pytest.raises(InvalidInputError, match="usage"):
        split_objects(arguments.split())
