"""Which Kubernetes credentials a secret may contain, and which are rejected before any connection is made."""

import json

import pytest
import yaml

from builders.credentials import a_kubeconfig, base64_of
from holdfast.adapters.credentials.formats import parse_kubernetes_access
from holdfast.errors import HoldfastError, PermanentError, RefusedError
from holdfast.models.credentials import KubernetesAccess
from holdfast_emulator.pki import issue_ca

NAME = "holdfast/prod-1/kubernetes"
TOKENS = ["sha256~AbC-_d", "k8s-aws-v1.aHR0cHM6Ly9z", "eyJhbGciOiJSUzI1NiJ9.eyJpc3MiOiJrIn0.c2ln"]


def read(text: str) -> KubernetesAccess:
    return parse_kubernetes_access(NAME, text)


def refused(cluster: dict[str, object], user: dict[str, object]) -> HoldfastError:
    with pytest.raises(RefusedError) as caught:
        read(a_kubeconfig(cluster, user))
    assert NAME in caught.value.message
    assert caught.value.hint
    return caught.value


def malformed(text: str) -> PermanentError:
    with pytest.raises(PermanentError) as caught:
        read(text)
    assert caught.value.code == "secret_malformed"
    return caught.value


@pytest.mark.parametrize("token", TOKENS)
def test_token_of_any_format_is_passed_through_unchanged(token: str) -> None:
    ca = issue_ca().certificate
    access = read(json.dumps({"server": "https://api.example:6443", "ca": ca, "token": token}))

    assert access.token is not None
    assert access.token.get_secret_value() == token


def test_trailing_newline_is_stripped_from_the_token() -> None:
    access = read(json.dumps({"server": "https://api.example", "token": "abc\n"}))

    assert access.token is not None
    assert access.token.get_secret_value() == "abc"


def test_current_context_is_used() -> None:
    access = read(a_kubeconfig({}, {"token": "right"}))

    assert access.server == "https://api.example:6443"
    assert access.token is not None
    assert access.token.get_secret_value() == "right"


def test_yaml_and_json_are_equivalent() -> None:
    text = a_kubeconfig({"tls-server-name": "kubernetes"}, {"token": "right"})

    assert read(yaml.safe_dump(json.loads(text))) == read(text)
    assert read(text).server_name == "kubernetes"


def test_path_in_the_server_url_is_kept() -> None:
    access = read(a_kubeconfig({"server": "https://rancher.example/k8s/clusters/c-1/"}, {"token": "t"}))

    assert access.server == "https://rancher.example/k8s/clusters/c-1"


@pytest.mark.parametrize("field", ["exec", "auth-provider"])
def test_a_kubeconfig_that_runs_programs_is_refused(field: str) -> None:
    assert refused({}, {field: {"command": "aws"}, "token": "t"}).code == "kubeconfig_runs_programs"


@pytest.mark.parametrize(
    ("cluster", "user"),
    [
        ({"certificate-authority": "/ca.crt"}, {"token": "t"}),
        ({}, {"tokenFile": "/token"}),
        ({}, {"client-certificate": "/c.crt", "client-key-data": "eA=="}),
        ({}, {"client-key": "/c.key", "client-certificate-data": "eA=="}),
    ],
)
def test_kubeconfig_that_references_files_is_refused(cluster: dict[str, object], user: dict[str, object]) -> None:
    error = refused(cluster, user)

    assert error.code == "kubeconfig_names_files"
    assert "--flatten" in error.hint


def test_embedded_data_takes_precedence_over_a_path() -> None:
    ca = base64_of(issue_ca().certificate)
    text = a_kubeconfig({"certificate-authority": "/ca.crt", "certificate-authority-data": ca}, {"token": "t"})

    assert read(text).ca is not None


@pytest.mark.parametrize("cluster", [{"insecure-skip-tls-verify": True}, {"server": "http://api.example:8080"}])
def test_insecure_server_is_refused(cluster: dict[str, object]) -> None:
    assert refused(cluster, {"token": "t"}).code == "kubeconfig_insecure"


@pytest.mark.parametrize(
    ("cluster", "user", "field"),
    [
        ({"proxy-url": "http://proxy:3128"}, {"token": "t"}, "proxy-url"),
        ({}, {"username": "admin", "password": "p"}, "username"),
        ({}, {"token": "t", "as": "admin"}, "as"),
    ],
)
def test_unsupported_field_is_named(cluster: dict[str, object], user: dict[str, object], field: str) -> None:
    error = refused(cluster, user)

    assert error.code == "kubeconfig_unsupported"
    assert f'"{field}"' in error.message


@pytest.mark.parametrize("missing", ["current-context", "contexts", "clusters", "users"])
def test_missing_part_of_a_kubeconfig_is_named(missing: str) -> None:
    config = json.loads(a_kubeconfig({}, {"token": "t"}))
    del config[missing]

    error = malformed(json.dumps(config))

    assert missing.removesuffix("s") in error.message


def test_token_or_client_certificate_is_required() -> None:
    assert "either a token or a client certificate" in malformed(a_kubeconfig({}, {})).message


def test_key_that_does_not_match_the_certificate_is_refused() -> None:
    authority = issue_ca()
    user: dict[str, object] = {
        "client-certificate-data": base64_of(authority.issue_client().certificate),
        "client-key-data": base64_of(authority.issue_client().key),
    }

    assert "does not belong" in malformed(a_kubeconfig({}, user)).message


def test_field_with_invalid_base64_is_named() -> None:
    error = malformed(a_kubeconfig({"certificate-authority-data": "-----BEGIN"}, {"token": "t"}))

    assert '"certificate-authority-data"' in error.message


def test_python_tags_in_yaml_are_not_executed() -> None:
    assert malformed("!!python/object/apply:os.getcwd []").code == "secret_malformed"
