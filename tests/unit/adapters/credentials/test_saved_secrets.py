"""A secret is parsed the same way however it was saved, or else the error names the cause."""

import json
from base64 import b64encode
from collections.abc import Callable

import pytest
import yaml
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric import ec

from builders.credentials import a_kubeconfig, an_ssh_key, base64_of
from holdfast.adapters.credentials.formats import (
    parse_etcd_tls,
    parse_kubernetes_access,
    parse_ssh_key,
    parse_store_keys,
    parse_webhook,
)
from holdfast.errors import PermanentError
from holdfast_emulator.pki import CertificateAuthority, issue_ca

NAME = "holdfast/prod-1/x"
AUTHORITY = issue_ca()
CLIENT = AUTHORITY.issue_client()
PEMS = {"ca": AUTHORITY.certificate, "cert": CLIENT.certificate, "key": CLIENT.key}
TEXT = json.dumps(PEMS)
KUBECONFIG = a_kubeconfig({"certificate-authority-data": base64_of(AUTHORITY.certificate)}, {"token": "t"})


def a_kubernetes_secret(**data: str) -> dict[str, object]:
    return {"apiVersion": "v1", "kind": "Secret", "data": {name: base64_of(text) for name, text in data.items()}}


TLS_SECRET = a_kubernetes_secret(**{"ca.crt": PEMS["ca"], "tls.crt": PEMS["cert"], "tls.key": PEMS["key"]})

SAVED = {
    "with a byte-order mark": "\ufeff" + TEXT,
    "with a byte-order mark that was misread": "\u00ef\u00bb\u00bf" + TEXT,
    "by Windows": json.dumps(PEMS, indent=2).replace("\n", "\r\n"),
    "quoted twice": json.dumps(TEXT),
    "quoted three times": json.dumps(json.dumps(TEXT)),
    "with the quotes of a shell": f"'{TEXT}'",
    "with PEM pasted over many lines": TEXT.replace("\\n", "\n"),
    "as base64": base64_of(TEXT),
    "as base64 in lines": b64encode(TEXT.encode()).decode().replace("A", "A\n"),
    "as YAML": yaml.safe_dump(PEMS, default_style="|"),
    "as kubectl get secret prints it": json.dumps(TLS_SECRET, indent=4),
    "as kubectl get secret prints it in YAML": yaml.safe_dump(TLS_SECRET),
    "as kubectl get secrets prints it": json.dumps({"kind": "List", "items": [TLS_SECRET]}),
    "as only the data of a Secret": json.dumps(TLS_SECRET["data"]),
    "as aws get-secret-value prints it": json.dumps({"Name": NAME, "SecretString": TEXT, "VersionId": "1"}),
    "as the files of K3s": json.dumps(
        {"server-ca.crt": PEMS["ca"], "client.crt": PEMS["cert"], "client.key": PEMS["key"]}
    ),
}


@pytest.mark.parametrize("text", SAVED.values(), ids=SAVED)
def test_etcd_credentials_are_the_same_however_they_were_saved(text: str) -> None:
    assert parse_etcd_tls(NAME, text) == parse_etcd_tls(NAME, TEXT)


@pytest.mark.parametrize(
    "save",
    [lambda pem: "# Prüfstelle Süd\n" + pem, lambda pem: pem.replace("\n", " "), lambda pem: "\ufeff" + pem, base64_of],
)
def test_each_pem_value_is_normalized(save: Callable[[str], str]) -> None:
    saved = {field: save(pem) for field, pem in PEMS.items()}

    assert parse_etcd_tls(NAME, json.dumps(saved)) == parse_etcd_tls(NAME, TEXT)


def test_client_certificate_is_moved_to_the_front_of_the_bundle() -> None:
    other = issue_ca("another authority").certificate
    tls = parse_etcd_tls(NAME, json.dumps(PEMS | {"cert": other + PEMS["ca"] + PEMS["cert"]}))

    assert tls.cert.get_secret_value() == PEMS["cert"] + PEMS["ca"]


def test_issuers_with_the_same_name_are_all_kept() -> None:
    """An issuer that is renewed with a new key keeps its name, and only the server knows which one it trusts."""
    old, new = (AUTHORITY.issue_member("issuer") for _ in range(2))
    key = serialization.load_pem_private_key(new.key.encode(), password=None)
    assert isinstance(key, ec.EllipticCurvePrivateKey)
    client = CertificateAuthority(new.certificate, key).issue_client()
    bundle = client.certificate + old.certificate + new.certificate + PEMS["ca"]
    tls = parse_etcd_tls(NAME, json.dumps({"ca": PEMS["ca"], "cert": bundle, "key": client.key}))

    assert tls.cert.get_secret_value() == bundle


def test_token_that_only_looks_base64_encoded_is_unchanged() -> None:
    text = json.dumps({"server": "https://10.0.0.1:6443", "ca": PEMS["ca"], "token": "ZXlKabcde"})

    assert parse_kubernetes_access(NAME, text).token.get_secret_value() == "ZXlKabcde"  # type: ignore[union-attr]


def cause(read: Callable[[str, str], object], text: str) -> str:
    with pytest.raises(PermanentError) as caught:
        read(NAME, text)
    assert caught.value.hint
    assert caught.value.__context__ is None
    return f"{caught.value.code}: {caught.value.message}"


ENCRYPTED_KEY = "-----BEGIN ENCRYPTED PRIVATE KEY-----\nbm8=\n-----END ENCRYPTED PRIVATE KEY-----\n"


@pytest.mark.parametrize(
    ("text", "reason"),
    [
        ("", "it is empty"),
        (PEMS["ca"] + PEMS["key"], "bare PEM"),
        ('{\n  "ca": "x"\n  "cert": "y"}', "line 3, column 3"),
        (f"// a note\n{TEXT}", "invalid JSON at line 1, column 1"),
        ("ca: |\n  a\n\tcert: b", "invalid YAML at line 3, column 1"),
        ("{ca:-----BEGIN CERTIFICATE-----,cert:x}", "the shell stripped"),
        (json.dumps(PEMS | {"key": ENCRYPTED_KEY}), '"key" is encrypted'),
        (json.dumps(PEMS | {"key": ENCRYPTED_KEY}), "openssl pkey"),
        (json.dumps(PEMS | {"key": an_ssh_key()}), "ssh-keygen -p"),
        (json.dumps(PEMS | {"key": "/etc/etcd/client.key"}), '"key" is a file path'),
        (json.dumps(PEMS | {"key": issue_ca().issue_client().key}), '"key" does not belong'),
        (json.dumps(PEMS | {"ca": PEMS["cert"], "cert": PEMS["ca"]}), 'the one in "ca"'),
        (json.dumps({"ca": PEMS["ca"], "cert": PEMS["cert"]}), '"key": Field required'),
    ],
)
def test_invalid_etcd_credentials_report_the_cause(text: str, reason: str) -> None:
    assert reason in cause(parse_etcd_tls, text)


@pytest.mark.parametrize(
    "text",
    [
        "\ufeff" + KUBECONFIG,
        base64_of(KUBECONFIG),
        json.dumps(a_kubernetes_secret(value=KUBECONFIG)),
        json.dumps({"kubeconfig": yaml.safe_dump(json.loads(KUBECONFIG))}),
        json.dumps({"server": " https://api.example:6443\n", "ca": PEMS["ca"], "token": "t"}),
        KUBECONFIG.replace(base64_of(PEMS["ca"]), base64_of("# Prüfstelle\r\n" + PEMS["ca"])),
    ],
)
def test_kubernetes_access_is_the_same_however_it_was_saved(text: str) -> None:
    assert parse_kubernetes_access(NAME, text) == parse_kubernetes_access(NAME, KUBECONFIG)


def test_token_copied_from_a_service_account_secret_is_decoded() -> None:
    token = "eyJhbGciOiJSUzI1NiJ9.eyJpc3MiOiJrIn0.c2ln"
    access = parse_kubernetes_access(NAME, json.dumps({"server": "https://api.example", "token": base64_of(token)}))

    assert access.token is not None
    assert access.token.get_secret_value() == token


@pytest.mark.parametrize("redacted", ["REDACTED", "DATA+OMITTED"])
@pytest.mark.parametrize("field", ["token", "client-key-data"])
def test_a_redacted_kubeconfig_is_refused(field: str, redacted: str) -> None:
    assert "--flatten --raw" in cause(parse_kubernetes_access, a_kubeconfig({}, {field: redacted}))
    text = a_kubeconfig({"certificate-authority-data": redacted}, {"token": "t"})
    assert "redacted" in cause(parse_kubernetes_access, text)


def test_expired_client_certificate_in_a_kubeconfig_is_reported() -> None:
    old = AUTHORITY.issue_client(days=-3)
    user: dict[str, object] = {
        "client-certificate-data": base64_of(old.certificate),
        "client-key-data": base64_of(old.key),
    }

    assert "secret_expired: the client certificate in" in cause(parse_kubernetes_access, a_kubeconfig({}, user))


def test_ssh_key_is_the_same_however_it_was_saved() -> None:
    pem = an_ssh_key()
    clean = parse_ssh_key(NAME, json.dumps({"private_key": pem}))

    for saved in (pem.replace("\n", "\r\n"), pem.strip(), "\ufeff" + pem, pem.replace("\n", " "), base64_of(pem)):
        assert parse_ssh_key(NAME, json.dumps({"private_key": saved})) == clean


def test_passphrase_loses_its_line_ending_but_keeps_trailing_spaces() -> None:
    key = parse_ssh_key(NAME, json.dumps({"private_key": an_ssh_key("horse "), "passphrase": "horse \r\n"}))

    assert key.passphrase is not None
    assert key.passphrase.get_secret_value() == "horse "


def test_secret_may_be_a_bare_ssh_key_file() -> None:
    expected = parse_ssh_key(NAME, json.dumps({"private_key": an_ssh_key()}))

    for text in (an_ssh_key(), an_ssh_key().replace("\n", "\r\n"), base64_of(an_ssh_key())):
        assert parse_ssh_key(NAME, text) == expected
    assert parse_ssh_key(NAME, json.dumps(a_kubernetes_secret(**{"ssh-privatekey": an_ssh_key()}))) == expected


@pytest.mark.parametrize(
    ("key", "reason"),
    [
        ("PuTTY-User-Key-File-3: ssh-ed25519\r\nEncryption: none\r\nComment: me\r\n", "puttygen"),
        ("ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAI me@host\n", "public key"),
    ],
)
def test_wrong_kind_of_ssh_key_is_refused_with_an_explanation(key: str, reason: str) -> None:
    assert reason in cause(parse_ssh_key, key)
    assert reason in cause(parse_ssh_key, json.dumps({"private_key": key}))


@pytest.mark.parametrize(
    "text",
    [
        '{"access_key": " AKIA1\\n", "secret_key": "s3cret\\r\\n"}',
        '{"AccessKey": {"UserName": "u", "AccessKeyId": "AKIA1", "SecretAccessKey": "s3cret", "Status": "Active"}}',
        '{"url": "http://127.0.0.1:9000", "accessKey": "AKIA1", "secretKey": "s3cret", "api": "s3v4", "path": "auto"}',
    ],
)
def test_store_keys_are_read_in_the_formats_of_other_tools(text: str) -> None:
    keys = parse_store_keys(NAME, text)

    assert (keys.access_key, keys.secret_key.get_secret_value()) == ("AKIA1", "s3cret")


def test_webhook_url_is_trimmed_but_its_key_is_not() -> None:
    """The receiver may read the same secret to verify signatures, so its key includes the newline too."""
    webhook = parse_webhook(NAME, json.dumps({"url": "\ufeff https://hooks.example/a \n", "key": "a key that signs\n"}))

    assert webhook.url.get_secret_value() == "https://hooks.example/a"
    assert webhook.key is not None
    assert webhook.key.get_secret_value() == "a key that signs\n"


def test_short_webhook_key_is_rejected() -> None:
    text = json.dumps({"url": "https://hooks.example/a", "key": "short"})

    assert '"key" has fewer than 16 characters' in cause(parse_webhook, text)
