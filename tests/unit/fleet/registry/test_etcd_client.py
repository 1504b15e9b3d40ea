"""Input from a node or a user is validated before it is stored as a cluster's client certificate."""

import json
from typing import Any

import pytest

from builders.services import START, services_with
from builders.specs import cluster_spec
from doubles.memory_credentials import MemorySecretWriter
from holdfast.adapters.credentials.formats import parse_etcd_tls
from holdfast.errors import HoldfastError, RefusedError
from holdfast.fleet.registry.etcd_client import (
    MAX_SECRET_BYTES,
    StoredCertificate,
    refuse_existing,
    secret_name,
    store_certificate,
)
from holdfast_emulator.pki import issue_ca

CA = issue_ca()
NAME = "holdfast/prod-1/etcd"


def printed(days: float = 400, **extra: Any) -> str:
    """Return the output of the node's script."""
    client = CA.issue_client(days=days)
    return json.dumps({"source": "issued", "ca": CA.certificate, "cert": client.certificate, "key": client.key} | extra)


def stored(writer: MemorySecretWriter, data: str | bytes, *, replace: bool = False) -> StoredCertificate:
    data = data.encode() if isinstance(data, str) else data
    return store_certificate(writer, "prod-1", NAME, data, replace=replace, now=lambda: START)


def refused(data: str | bytes) -> HoldfastError:
    writer = MemorySecretWriter()
    with pytest.raises(HoldfastError) as raised:
        stored(writer, data)
    assert writer.secrets == {}
    assert raised.value.hint
    return raised.value


def test_the_secret_has_the_transports_fields_and_the_report_has_the_expiry() -> None:
    writer, text = MemorySecretWriter(), printed()
    report = stored(writer, text)
    assert (report.change, report.source, report.subject) == ("created", "issued", "CN=holdfast")
    assert set(json.loads(writer.secrets[NAME])) == {"ca", "cert", "key"}
    assert parse_etcd_tls(NAME, writer.secrets[NAME]).client_not_after == report.not_after
    assert json.loads(text)["key"] not in report.model_dump_json()


def test_output_from_a_login_script_is_ignored() -> None:
    assert stored(MemorySecretWriter(), f"Welcome to n1!\nLast login: {{never}}\n{printed()}\n").source == "issued"


def test_a_file_saved_by_a_user_is_accepted() -> None:
    text = "\ufeff" + printed(source="").replace('"source": "", ', "")
    assert stored(MemorySecretWriter(), text.encode("utf-16")).source == "given"


def test_an_existing_secret_is_kept_unless_replace_is_set() -> None:
    writer = MemorySecretWriter()
    stored(writer, printed())
    before = dict(writer.secrets)
    for action in (lambda: refuse_existing(writer, NAME, replace=False), lambda: stored(writer, printed())):
        with pytest.raises(RefusedError, match="secret_exists"):
            action()
    assert writer.secrets == before
    refuse_existing(writer, NAME, replace=True)
    assert stored(writer, printed(), replace=True).change == "replaced"
    assert writer.secrets != before


@pytest.mark.parametrize(
    ("data", "code"),
    [
        ("", "node_output_unreadable"),
        (" \n", "node_output_unreadable"),
        ('{"code":"node_not_root","message":"this is core"}', "node_not_root"),
        ('{"code":"etcd_authority_missing","message":"n7 has none"}', "etcd_authority_missing"),
        ('{"code":"of_another_version","message":""}', "node_output_unreadable"),
        ("sh: not found", "secret_malformed"),
        (b"\xff\x00\x81", "secret_malformed"),
        ("x" * (MAX_SECRET_BYTES + 1), "secret_malformed"),
        (printed(key=CA.issue_client().key), "secret_malformed"),
        (printed(days=-400), "secret_expired"),
    ],
)
def test_invalid_input_is_refused_with_a_code_and_nothing_is_stored(data: str | bytes, code: str) -> None:
    assert refused(data).code == code


def test_the_secret_name_comes_from_the_cluster_file_or_is_the_default() -> None:
    own = {"kind": "etcd", "endpoints": ["https://10.0.0.1:2379"], "credentials": "holdfast/shared/etcd"}
    forwarded = {"kind": "kubernetes", "credentials": "holdfast/k/api", "etcd_credentials": "holdfast/k/etcd"}
    for transport, name in ((own, "holdfast/shared/etcd"), (forwarded, "holdfast/k/etcd")):
        assert secret_name(services_with(cluster_spec(transport=transport)).clusters, "prod-1") == name
    assert secret_name(services_with().clusters, "not-there-yet") == "holdfast/not-there-yet/etcd"
    with pytest.raises(HoldfastError, match="cluster_id_invalid"):
        secret_name(services_with().clusters, "../prod")
