"""Masking the secret material in objects."""

import base64
import json
import random
import time
from copy import deepcopy
from typing import Any

import pytest
import yaml
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat

from builders.stored_objects import api_objects
from holdfast.formats.kubernetes.masking import MASK, holds_secrets, masked

CANARY = "canary-4c1d"
LAST_APPLIED = "kubectl.kubernetes.io/last-applied-configuration"


def resource(api_version: str, kind: str, **fields: Any) -> dict[str, Any]:
    return {"apiVersion": api_version, "kind": kind, "metadata": {"name": "a"}} | fields


def annotated(obj: dict[str, Any], annotations: dict[str, str]) -> dict[str, Any]:
    return obj | {"metadata": obj["metadata"] | {"annotations": annotations}}


def route(**tls: str) -> dict[str, Any]:
    return resource("route.openshift.io/v1", "Route", spec={"host": "shop.example", "tls": tls})


def build_config(**spec: Any) -> dict[str, Any]:
    return resource("build.openshift.io/v1", "BuildConfig", spec=spec)


def template(**fields: Any) -> dict[str, Any]:
    return resource("template.openshift.io/v1", "Template", **fields)


SECRET = resource("v1", "Secret", stringData={"code": CANARY})
SECRET_LIST = {"apiVersion": "v1", "kind": "SecretList", "items": [{"stringData": {"code": CANARY}}]}
REFERENCE = {"apiVersion": "v1", "kind": "Secret", "name": "a"}
EXAMPLE = "For example:\n\napiVersion: v1\nkind: Secret\ndata:\n  a: b"
SCHEMA = {"description": EXAMPLE, "properties": {"kind": {"default": "Secret"}, "data": {"type": "object"}}}


def work(manifest: Any) -> dict[str, Any]:
    return resource("work.example/v1", "Work", spec={"manifest": manifest})


def applied(obj: dict[str, Any]) -> dict[str, Any]:
    return annotated(obj, {LAST_APPLIED: json.dumps(obj)})


WITH_SECRETS = {
    "secret as YAML": applied(work(f"kind: Namespace\n---\n{yaml.safe_dump(SECRET)}")),
    "secret as JSON": applied(work(json.dumps(SECRET))),
    "secret as JSON with tabs": work(json.dumps(SECRET, indent="\t")),
    "secret in text in text": work(json.dumps(work(yaml.safe_dump(work(json.dumps(SECRET)))))),
    "secret in a Helm template": work("{{- if .Values.on }}\n" + yaml.safe_dump(SECRET)),
    "secret with an alias": work(f"a: &a {{code: {CANARY}}}\nb: {{kind: Secret, data: *a}}"),
    "secret list": work(SECRET_LIST),
    "secret list as YAML": work(yaml.safe_dump(SECRET_LIST)),
    "secret": SECRET,
    "route": route(key=CANARY),
    "undecoded field of a route": route(**{"99": CANARY}),
    "earlier key of a route": annotated(route(), {LAST_APPLIED: json.dumps(route(key=CANARY))}),
    "truncated copy of a route": annotated(route(), {"copy": json.dumps(route(key=CANARY))[:-1]}),
    "compressed copy of a route": annotated(route(), {"copy": f"H4sI{CANARY}"}),
    "oauth client": resource("oauth.openshift.io/v1", "OAuthClient", secret=CANARY, additionalSecrets=[CANARY]),
    "old oauth token": resource(
        "oauth.openshift.io/v1", "OAuthAccessToken", metadata={"name": CANARY, "selfLink": f"/tokens/{CANARY}"}
    ),
    "refresh token": resource(
        "oauth.openshift.io/v1", "OAuthAccessToken", metadata={"name": "sha256~a"}, refreshToken=CANARY
    ),
    "webhook": build_config(triggers=[{"type": "GitHub", "github": {"secret": CANARY}}]),
    "git password": build_config(source={"git": {"uri": f"https://ci:{CANARY}@git.example/shop"}}),
    "template with a secret": template(objects=[SECRET]),
    "template with a route without its group": template(objects=[route(key=CANARY) | {"apiVersion": "v1"}]),
    "template parameter": template(parameters=[{"name": "DB_PASSWORD", "value": CANARY}]),
    "parameter of a template instance": resource(
        "template.openshift.io/v1",
        "TemplateInstance",
        spec={"template": {"metadata": {}, "parameters": [{"name": "API_TOKEN", "value": CANARY}]}},
    ),
    "custom resource with a secret": resource("work.example/v1", "Work", spec={"manifests": [SECRET]}),
    "secret without metadata": template(objects=[{"kind": "Secret", "stringData": {"code": CANARY}}]),
    "rule that generates a secret": resource(
        "kyverno.io/v1",
        "ClusterPolicy",
        spec={"rules": [{"generate": {"apiVersion": "v1", "kind": "Secret", "data": {"data": {"code": CANARY}}}}]},
    ),
    "rancher token": resource("management.cattle.io/v3", "Token", token=CANARY),
    "rancher user": resource("management.cattle.io/v3", "User", password=CANARY),
    "rancher node template": resource("management.cattle.io/v3", "NodeTemplate", amazonec2Config={"secretKey": CANARY}),
    "rancher registration": resource(
        "management.cattle.io/v3", "ClusterRegistrationToken", status={"token": CANARY, "nodeCommand": f"run {CANARY}"}
    ),
    "undecoded kind": resource("a.example/v1", "Vault", **{"2": CANARY}),
}


@pytest.mark.parametrize("name", WITH_SECRETS)
def test_secret_material_is_masked_together_with_its_copies(name: str) -> None:
    obj = deepcopy(WITH_SECRETS[name])
    obj["metadata"].setdefault("annotations", {"note": f"it was {CANARY}"})
    before = deepcopy(obj)
    assert holds_secrets(obj)
    assert CANARY not in json.dumps(masked(obj))
    assert obj == before


def test_only_the_secret_fields_of_a_route_are_masked() -> None:
    timeout = {"haproxy.router.openshift.io/timeout": "5s"}
    assert masked(annotated(route(key=CANARY, certificate="public"), timeout)) == annotated(
        route(key=MASK, certificate="public"), timeout
    )


def test_a_secret_keeps_its_keys_and_harmless_annotations() -> None:
    data = {"code": base64.b64encode(b"s3cret").decode(), "empty": ""}
    annotations = {"kubernetes.io/service-account.name": "builder", "openshift.io/token-secret.value": CANARY}
    secret = resource("v1", "Secret", type="Opaque", data=data, **{"9": "czNjcmV0"})
    found = masked(annotated(secret, annotations))
    assert found["metadata"] == {"name": "a", "annotations": annotations | {"openshift.io/token-secret.value": MASK}}
    assert (found["type"], found["data"], found["9"]) == ("Opaque", {"code": MASK, "empty": MASK}, MASK)


def test_a_secret_without_data_may_still_have_earlier_values() -> None:
    assert masked(annotated(resource("v1", "Secret"), {"old": CANARY}))["metadata"]["annotations"] == {"old": MASK}


@pytest.mark.parametrize("key_format", [PrivateFormat.PKCS8, PrivateFormat.TraditionalOpenSSL, PrivateFormat.OpenSSH])
def test_a_private_key_is_masked_in_any_kind(key_format: PrivateFormat) -> None:
    """RKE1 keeps its cluster's keys as JSON in a ConfigMap."""
    pem = ec.generate_private_key(ec.SECP256R1()).private_bytes(Encoding.PEM, key_format, NoEncryption()).decode()
    config = resource("v1", "ConfigMap", data={"key": pem, "state": json.dumps({"keyPEM": pem}), "port": "80"})
    assert masked(config)["data"] == {"key": MASK, "state": MASK, "port": "80"}


@pytest.mark.parametrize(
    "obj",
    [
        annotated(resource("v1", "ConfigMap", data={"80": "7", "hint": "-----BEGIN PRIVATE KEY-----..."}), {"a": "{}"}),
        annotated(resource("v1", "Service"), {"cloud.google.com/app-protocols": '{"443": "HTTPS"}'}),
        annotated(route(termination="edge"), {LAST_APPLIED: json.dumps(route(termination="edge"))}),
        build_config(source={"secrets": [{"secret": {"name": "npm"}}], "git": {"uri": "ssh://git@git.example:22/a"}}),
        template(parameters=[{"name": "PASSWORD", "generate": "expression"}, {"name": "SIZE", "value": "1Gi"}, 7]),
        resource("oauth.openshift.io/v1", "OAuthAccessToken", metadata={"name": "sha256~a"}),
        applied(resource("apiextensions.k8s.io/v1", "CustomResourceDefinition", spec={"openAPIV3Schema": SCHEMA})),
        applied(resource("rbac.authorization.k8s.io/v1", "Role", rules=[{"resources": ["secrets"], "verbs": ["get"]}])),
        applied(work({"target": REFERENCE, "data": [{"key": "a"}]})),
        work(yaml.safe_dump_all([work(REFERENCE), resource("v1", "ConfigMap", data={"a": "b"})])),
        work(base64.b64encode(b"-----BEGIN CERTIFICATE-----\n" + b"A" * 200).decode()),
        resource("a.example/v1", "Secret", spec={"ref": {"apiVersion": "v1", "kind": "Secret", "name": "a"}}),
    ],
)
def test_an_object_without_secret_material_is_unchanged(obj: dict[str, Any]) -> None:
    assert masked(obj) is obj
    assert not holds_secrets(obj)


def test_in_a_real_cluster_only_secrets_are_masked() -> None:
    assert {each["kind"] for each in api_objects().values() if holds_secrets(each)} == {"Secret"}


def test_a_secret_is_masked_inside_objects_of_any_shape() -> None:
    rng = random.Random(16)
    names = ("kind", "apiVersion", "metadata", "annotations", "name", "parameters", "value", "key", "data", "7")
    leaves = (None, 7, "", "v1", "Secret", "Template", "Route", "OAuthAccessToken", "{", '{"metadata": 7}', SECRET)

    def shape(depth: int) -> Any:
        if depth == 0 or rng.random() < 0.3:
            return rng.choice(leaves)
        if rng.random() < 0.2:
            return [shape(depth - 1) for _ in range(rng.randrange(3))]
        return {name: shape(depth - 1) for name in rng.sample(names, rng.randrange(6))}

    for _ in range(1000):
        obj = rng.choice(list(WITH_SECRETS.values())) | {"spec": shape(4), "parameters": shape(2)}
        obj = annotated(obj, {"copy": json.dumps(shape(3))})
        before = deepcopy(obj)
        assert CANARY not in json.dumps(masked(obj)), obj
        assert obj == before


@pytest.mark.parametrize("indent", range(3))
def test_a_private_key_is_masked_in_base64(indent: int) -> None:
    key = ec.generate_private_key(ec.SECP256R1()).private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption())
    pem = b" " * indent + key
    kubeconfig = b"client-key-data: " + base64.b64encode(pem)
    forms = (base64.b64encode(pem), b"key\n" + base64.encodebytes(pem), kubeconfig, base64.b64encode(kubeconfig))
    for form in forms:
        assert masked(applied(work(form.decode()))) == annotated(work(MASK), {LAST_APPLIED: MASK})


@pytest.mark.parametrize("piece", ["[", "{a: ", "- ", "\\", " ", "kind: ", "A", "A" * 79 + ".", "Vm0w", "- &a [*a]\n"])
def test_long_text_is_masked_quickly(piece: str) -> None:
    started = time.process_time()
    assert holds_secrets(work(piece * (200_000 // len(piece)) + "\n---\n" + yaml.safe_dump(SECRET)))
    assert time.process_time() - started < 3


@pytest.mark.parametrize("damage", [{"kind": "Secrdt"}, {"apiVersion": "v0"}])
def test_the_key_decides_if_the_kind_is_damaged(damage: dict[str, str]) -> None:
    assert CANARY not in json.dumps(masked(SECRET | damage, "secrets"))
    assert CANARY not in json.dumps(masked(route(key=CANARY) | {"kind": "Routd"}, "routes"))
    assert masked(route(key=CANARY), "routes") == route(key=MASK)
