"""Storage settings that could leak, mix or redirect data are rejected with the reason."""

from typing import Any

import pytest
from pydantic import ValidationError

from builders import stores
from builders.services import services_with
from builders.specs import cluster_spec
from builders.stores import storage
from holdfast.errors import InvalidInputError
from holdfast.fleet.registry.clusters import apply_cluster
from holdfast.models.storage import StorageSpec, StoreKeys
from holdfast.runtime.settings import Settings
from holdfast_emulator.pki import issue_ca

CA = issue_ca()
KEY = "arn:aws:kms:eu-central-1:123456789012:key/1234abcd-12ab-34cd-56ef-1234567890ab"
ROLE = {"arn": "arn:aws:iam::123456789012:role/store", "external_id": "lab-7"}
OTHER_ROLE = {"arn": "arn:aws:iam::123456789012:role/store-secrets"}


def refusal(**changes: Any) -> str:
    with pytest.raises(ValidationError) as caught:
        storage(**changes)
    return " ".join(each["msg"] for each in caught.value.errors(include_input=False))


def test_default_is_the_buckets_of_the_stack() -> None:
    spec = StorageSpec()
    assert (spec.is_external, spec.bucket, spec.encryption.headers("snapshots")) == (False, None, {})


@pytest.mark.parametrize(
    ("endpoint", "reason"),
    [
        ("http://s3.example.com", "plain http"),
        ("http://10.0.0.1:9000", "plain http"),
        ("ftp://s3.example.com", "https://HOST"),
        ("https://user:secret@s3.example.com", "user or password"),
        ("https://s3.example.com/bucket", "without a path"),
        ("https://s3.example.com?x=1", "without a path"),
        ("https://s3.example.com#x", "without a path"),
        ("https://s3.example.com:0", "port"),
        ("https://s3.example.com:99999", "ort"),
        ("https://s3 .example.com", "without a path"),
        ("https://s3.example.com\nproxy = evil", "without a path"),
        ("s3.example.com", "https://HOST"),
    ],
)
def test_invalid_or_insecure_endpoint_is_rejected(endpoint: str, reason: str) -> None:
    assert reason in refusal(endpoint=endpoint)


@pytest.mark.parametrize(
    "endpoint", ["https://s3.example.com", "https://[fd00::1]:9000", "http://127.0.0.1:9000", "http://localhost:4566/"]
)
def test_tls_or_loopback_endpoint_is_accepted(endpoint: str) -> None:
    assert storage(endpoint=endpoint).endpoint == endpoint.rstrip("/")


@pytest.mark.parametrize(
    ("proxy", "reason"),
    [
        ("http://user:pass@proxy:3128", "user or password"),
        ("https://proxy:3128", "http://HOST:PORT"),
        ("socks5://proxy:1080", "without a path"),
        ('http://proxy:3128"', "without a path"),
    ],
)
def test_proxy_must_be_plain_http_without_a_password(proxy: str, reason: str) -> None:
    assert reason in refusal(proxy=proxy)


def test_ca_or_endpoint_cannot_redirect_the_buckets_of_the_stack() -> None:
    """Permission to edit a cluster file must not allow reading what the functions write to the stack's buckets."""
    for settings in ({"ca": CA.certificate}, {"endpoint": "https://s3.example.com"}):
        with pytest.raises(ValidationError):
            StorageSpec.model_validate({"proxy": "http://proxy.example.com:3128", **settings})


def test_ca_must_contain_only_certificates() -> None:
    key = CA.issue_member("x").key
    broken = "-----BEGIN CERTIFICATE-----\nbm8=\n-----END CERTIFICATE-----\n"
    for saved in (
        f"notes\n{CA.certificate}",
        f"# Prüfstelle Süd\n{CA.certificate}",
        CA.certificate.replace("\n", "\r\n"),
    ):
        assert storage(ca=saved).ca == CA.certificate
    assert "only the CA" in refusal(ca=CA.certificate + key)
    assert "not PEM" in refusal(ca="hello")
    assert "not a valid X.509" in refusal(ca=broken)
    assert key.splitlines()[1] not in refusal(ca=CA.certificate + key)


@pytest.mark.parametrize(
    "changes",
    [
        {"customer_key": "c2VjcmV0"},
        {"encryption": {"kind": "customer"}},
        {"encryption": {"kind": "SSE-C"}},
        {"encryption": {"kind": "bucket", "customer_key": "c2VjcmV0"}},
    ],
)
def test_customer_keys_are_refused_with_the_reason(changes: dict[str, Any]) -> None:
    message = refusal(**changes)
    assert "lose every backup" in message
    assert "presigned" in message
    assert "c2VjcmV0" not in message


@pytest.mark.parametrize(
    ("changes", "reason"),
    [
        ({"secrets_credentials": "holdfast-store/lab"}, "start with holdfast-store-secrets/"),
        ({"credentials": "holdfast/prod/etcd"}, "start with holdfast-store/"),
        ({"credentials": "holdfast-store/x\n"}, "never the value"),
        ({"role": ROLE, "secrets_role": OTHER_ROLE}, "either role or credentials"),
        ({"bucket": None, "secrets_bucket": None}, "set its bucket"),
        ({"endpoint": None, "ca": CA.certificate}, "ca requires a custom endpoint"),
        ({"encryption": {"kind": "kms", "key": KEY}}, "needs key and secrets_key"),
        ({"encryption": {"kind": "kms", "key": KEY, "secrets_key": KEY}}, "separate key"),
        ({"encryption": {"kind": "s3", "key": KEY}}, "require kind: kms"),
        ({"unknown": 1}, "Extra inputs"),
    ],
)
def test_related_fields_are_validated_together(changes: dict[str, Any], reason: str) -> None:
    assert reason in refusal(**changes)


@pytest.mark.parametrize(
    ("changes", "reason"),
    [
        ({"secrets_bucket": None}, "set together"),
        ({"secrets_bucket": "snapshots"}, "separate bucket"),
        ({"secrets_credentials": None}, "set together"),
        ({"credentials": None, "secrets_credentials": None}, "needs role or credentials"),
        ({"credentials": None, "secrets_credentials": None, "role": ROLE}, "set together"),
        ({"credentials": None, "secrets_credentials": None, "role": ROLE, "secrets_role": ROLE}, "separate role"),
        ({"endpoint": "http://192.0.2.7:3900", "allow_http": True}, "needs a data folder"),
    ],
)
def test_aws_refuses_what_only_a_data_folder_accepts(changes: dict[str, Any], reason: str) -> None:
    spec = stores.storage(**changes)
    with pytest.raises(InvalidInputError, match=reason):
        Settings.from_outputs({"Storage": spec.model_dump_json()})
    with pytest.raises(InvalidInputError, match=reason):
        apply_cluster(services_with(), cluster_spec(storage=spec))


@pytest.mark.parametrize(
    ("field", "value"),
    [
        ("bucket", "Upper"),
        ("bucket", "a/b"),
        ("region", "eu central"),
        ("folder", "/a"),
        ("folder", "a//b"),
        ("folder", "../b"),
        ("folder", "a/../b"),
        ("folder", "a/"),
        ("addressing", "dns"),
        ("checksums", "crc32"),
        ("attempts", 0),
        ("read_timeout_s", 100_000),
        ("encryption", {"kind": "kms", "key": "a b", "secrets_key": "c"}),
    ],
)
def test_malformed_value_is_rejected(field: str, value: object) -> None:
    with pytest.raises(ValidationError):
        storage(**{field: value})


def test_snapshots_and_secrets_use_their_own_keys() -> None:
    spec = storage(encryption={"kind": "kms", "key": KEY, "secrets_key": "other"})
    assert spec.encryption.headers("snapshots")["x-amz-server-side-encryption-aws-kms-key-id"] == KEY
    assert spec.encryption.headers("secrets")["x-amz-server-side-encryption-aws-kms-key-id"] == "other"


@pytest.mark.parametrize("fields", [{"secret_key": "a b"}, {"secret_key": "a", "session_token": "x\ny"}])
def test_store_keys_must_be_one_line_and_never_appear_in_errors(fields: dict[str, str]) -> None:
    with pytest.raises(ValidationError) as caught:
        StoreKeys.model_validate({"access_key": "AK"} | fields)
    assert "one line" in str(caught.value)
    assert "a b" not in str(caught.value)
