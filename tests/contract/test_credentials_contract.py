"""Contract for credential stores: in memory, and Secrets Manager (on moto). Above all, no secret may leak."""

import json
import logging
import traceback
from collections.abc import Callable, Iterator
from functools import cache

import pytest

from builders.credentials import a_kubeconfig, an_ssh_key, base64_of
from builders.data_folders import data_folder
from builders.moto_aws import FailingClient, moto_aws
from doubles.memory_credentials import MemoryCredentials
from holdfast.adapters.credentials.base import CredentialStore
from holdfast.adapters.credentials.folder import FolderCredentials
from holdfast.adapters.credentials.secretsmanager import SecretsManagerCredentials
from holdfast.errors import HoldfastError, PermanentError, TransientError
from holdfast_emulator.pki import issue_ca

NAME = "holdfast/prod-1/etcd"
MARK = "c2VjcmV0LW1hcms"

SLACK_APP = json.dumps({"signing_secret": "8f" * 16, "bot_token": "xoxb-1-2-abcdefghij"})
KINDS = ["etcd_tls", "ssh_key", "kubernetes", "store_keys", "slack_token", "signing_secrets", "webhook", "rancher"]

type Put = Callable[[str], object]
type Store = tuple[CredentialStore, Put]


@cache
def pems() -> dict[str, str]:
    authority = issue_ca()
    client = authority.issue_client()
    return {"ca": authority.certificate, "cert": client.certificate, "key": client.key}


@pytest.fixture(params=["memory", "secretsmanager", "folder"])
def store(request: pytest.FixtureRequest) -> Iterator[Store]:
    if request.param == "memory":
        memory = MemoryCredentials()
        yield memory, lambda text: memory.put(NAME, text)
        return
    if request.param == "folder":
        with data_folder() as folder:
            yield folder.services.credentials, folder.services.secret_path(NAME).write_text
        return
    with moto_aws() as client:
        manager = client("secretsmanager")
        yield (
            SecretsManagerCredentials(manager),
            lambda text: manager.create_secret(Name=NAME, SecretString=text),
        )


@cache
def kubeconfig() -> str:
    authority = issue_ca()
    client = authority.issue_client()
    return a_kubeconfig(
        {"certificate-authority-data": base64_of(authority.certificate)},
        {"client-certificate-data": base64_of(client.certificate), "client-key-data": base64_of(client.key)},
    )


def read_error(store: Store, text: str, kind: str = "etcd_tls") -> PermanentError:
    credentials, put = store
    put(text)
    with pytest.raises(PermanentError) as caught:
        getattr(credentials, kind)(NAME)
    return caught.value


def test_etcd_ca_certificate_and_key_are_returned(store: Store) -> None:
    credentials, put = store
    put(json.dumps(pems()))

    tls = credentials.etcd_tls(NAME)

    assert {field: getattr(tls, field).get_secret_value() for field in pems()} == pems()


def test_extra_field_in_a_secret_is_ignored(store: Store) -> None:
    credentials, put = store
    put(json.dumps(pems() | {"note": "renewed in November"}))

    assert credentials.etcd_tls(NAME).key.get_secret_value() == pems()["key"]


@pytest.mark.parametrize("passphrase", [None, "correct horse"])
def test_ssh_key_is_returned(store: Store, passphrase: str | None) -> None:
    credentials, put = store
    put(json.dumps({"private_key": an_ssh_key(passphrase), "passphrase": passphrase}))

    key = credentials.ssh_key(NAME)

    assert key.private_key.get_secret_value() == an_ssh_key(passphrase)
    assert (key.passphrase.get_secret_value() if key.passphrase else None) == passphrase


@pytest.mark.parametrize("token", [None, "a-session-token"])
def test_store_keys_are_returned(store: Store, token: str | None) -> None:
    credentials, put = store
    put(json.dumps({"access_key": "AKIA1", "secret_key": "c2VjcmV0", "session_token": token}))

    keys = credentials.store_keys(NAME)

    assert (keys.access_key, keys.secret_key.get_secret_value()) == ("AKIA1", "c2VjcmV0")
    assert (keys.session_token.get_secret_value() if keys.session_token else None) == token


@pytest.mark.parametrize("key", [None, "a key that signs"])
def test_webhook_is_returned(store: Store, key: str | None) -> None:
    credentials, put = store
    put(json.dumps({"url": "https://hooks.example/a?b=c", "key": key, "ca": pems()["ca"]}))

    webhook = credentials.webhook(NAME)

    assert webhook.url.get_secret_value() == "https://hooks.example/a?b=c"
    assert (webhook.key.get_secret_value() if webhook.key else None) == key
    assert "hooks.example" not in f"{webhook!r} {webhook.model_dump_json()}"


@pytest.mark.parametrize("with_ca", [True, False])
def test_rancher_token_is_returned(store: Store, with_ca: bool) -> None:
    credentials, put = store
    put(json.dumps({"token": "token-x7k2p:c2VjcmV0"} | ({"ca": pems()["ca"]} if with_ca else {})))

    key = credentials.rancher(NAME)

    assert key.token.get_secret_value() == "token-x7k2p:c2VjcmV0"
    assert (key.ca is not None) == with_ca


def test_kubeconfig_is_returned_as_server_and_credentials(store: Store) -> None:
    credentials, put = store
    put(kubeconfig())

    access = credentials.kubernetes(NAME)

    assert access.server == "https://api.example:6443"
    assert access.cert is not None
    assert access.cert.get_secret_value().startswith("-----BEGIN CERTIFICATE-----")


def test_slack_token_is_returned_if_the_secret_is_complete(store: Store) -> None:
    credentials, put = store
    put(SLACK_APP)
    token = credentials.slack_token(NAME)
    assert token.get_secret_value() == "xoxb-1-2-abcdefghij"
    assert "xoxb" not in f"{token!r}{token}"


def test_both_slack_signing_secrets_are_valid_during_rotation(store: Store) -> None:
    credentials, put = store
    put(json.dumps(json.loads(SLACK_APP) | {"previous_signing_secret": "0a" * 16}))
    found = credentials.signing_secrets(NAME)
    assert {item.get_secret_value() for item in found} == {"8f" * 16, "0a" * 16}
    assert "8f8f" not in f"{found!r}"


@pytest.mark.parametrize(
    ("kind", "field"),
    [("slack_token", "signing_secret"), ("slack_token", "bot_token"), ("signing_secrets", "signing_secret")],
)
def test_missing_slack_field_is_named(store: Store, kind: str, field: str) -> None:
    fields = json.loads(SLACK_APP)
    del fields[field]
    assert f"it has no {field}" in read_error(store, json.dumps(fields), kind).message


@pytest.mark.parametrize(
    ("kind", "expected"),
    [
        ("etcd_tls", '"cert"'),
        ("ssh_key", '"private_key"'),
        ("kubernetes", "kubeconfig"),
        ("store_keys", '"access_key"'),
        ("slack_token", '"signing_secret"'),
        ("signing_secrets", '"bot_token"'),
        ("webhook", '"url"'),
        ("rancher", '"token"'),
    ],
)
def test_missing_secret_is_reported_with_the_command_that_creates_it(store: Store, kind: str, expected: str) -> None:
    with pytest.raises(PermanentError, match=NAME) as caught:
        getattr(store[0], kind)(NAME)

    assert caught.value.code == "secret_not_found"
    assert ("install -m 600" if isinstance(store[0], FolderCredentials) else "create-secret") in caught.value.hint
    assert expected in caught.value.hint


@pytest.mark.parametrize("field", ["ca", "cert", "key"])
def test_a_missing_field_is_named(store: Store, field: str) -> None:
    error = read_error(store, json.dumps({name: text for name, text in pems().items() if name != field}))

    assert error.code == "secret_malformed"
    assert f'"{field}"' in error.message


@pytest.mark.parametrize("field", ["ca", "cert", "key"])
@pytest.mark.parametrize("value", [MARK, "", 7, None, ["-----BEGIN"]])
def test_field_that_is_not_pem_is_named(store: Store, field: str, value: object) -> None:
    error = read_error(store, json.dumps(pems() | {field: value}))

    assert error.code == "secret_malformed"
    assert f'"{field}"' in error.message


def test_a_key_of_another_certificate_is_refused(store: Store) -> None:
    error = read_error(store, json.dumps(pems() | {"key": issue_ca().issue_client().key}))

    assert error.code == "secret_malformed"
    assert "does not belong" in error.message


BROKEN = {
    "not JSON": f'{{"ca": "{MARK}',
    "a list": json.dumps([MARK]),
    "a string": json.dumps(MARK),
    "only PEM": f"-----BEGIN PRIVATE KEY-----\n{MARK}\n-----END PRIVATE KEY-----\n",
    "not PEM": json.dumps({"ca": MARK, "cert": MARK, "key": MARK}),
    "YAML": f"clusters: [{MARK}",
    "a kubeconfig with scalar values": f"clusters: {MARK}\ncurrent-context: {MARK}\n",
    "a kubeconfig with a broken key": a_kubeconfig({}, {"client-key-data": MARK + "-"}),
    "a kubeconfig with a broken authority": a_kubeconfig(
        {"certificate-authority-data": base64_of(f"-----BEGIN CERTIFICATE-----\n{MARK}\n-----END CERTIFICATE-----\n")},
        {"token": MARK},
    ),
    "an invalid server": json.dumps({"server": f"https://{MARK} /", "token": f"{MARK} {MARK}"}),
    "a broken SSH key": json.dumps(
        {"private_key": f"-----BEGIN OPENSSH PRIVATE KEY-----\n{MARK}\n-----END OPENSSH PRIVATE KEY-----\n"}
    ),
    "a needless passphrase": json.dumps({"private_key": an_ssh_key(None), "passphrase": MARK}),
    "a wrong passphrase": json.dumps({"private_key": an_ssh_key("correct horse"), "passphrase": MARK}),
    "a webhook without TLS": json.dumps({"url": f"http://{MARK}/"}),
    "a webhook with a broken authority": json.dumps(
        {"url": "https://hooks.example/", "ca": f"-----BEGIN CERTIFICATE-----\n{MARK}\n-----END CERTIFICATE-----\n"}
    ),
    "keys with spaces": json.dumps({"access_key": "AKIA1", "secret_key": f"{MARK} {MARK}"}),
    "broken PEM": json.dumps(
        {name: f"-----BEGIN {word}-----\n{MARK}\n-----END {word}-----\n" for name, word in
         (("ca", "CERTIFICATE"), ("cert", "CERTIFICATE"), ("key", "PRIVATE KEY"))}
    ),
}  # fmt: skip


@pytest.mark.parametrize("kind", KINDS)
@pytest.mark.parametrize("text", BROKEN.values(), ids=BROKEN)
def test_broken_secret_does_not_leak_into_errors_or_logs(
    store: Store, text: str, kind: str, caplog: pytest.LogCaptureFixture
) -> None:
    caplog.set_level(logging.DEBUG, logger="holdfast")
    error = read_error(store, text, kind)
    logging.getLogger("holdfast").error("read failed", exc_info=error)

    assert error.code == "secret_malformed"
    shown = [str(error), repr(error), error.hint, caplog.text, "".join(traceback.format_exception(error))]
    assert not [item for item in shown if MARK in item]
    assert all(MARK not in repr(vars(item)) + str(item) for item in exception_chain(error))


def exception_chain(error: BaseException | None) -> list[BaseException]:
    """Return the error and all chained exceptions that a log formatter can reach."""
    found: list[BaseException] = []
    while error is not None and error not in found:
        found.append(error)
        error = error.__cause__ or error.__context__
    return found


def test_valid_secret_does_not_leak_into_repr_or_dumps(store: Store) -> None:
    credentials, put = store
    put(json.dumps(pems()))
    tls = credentials.etcd_tls(NAME)
    secret_line = pems()["key"].splitlines()[1]

    shown = f"{tls!r} {tls} {tls.model_dump()} {tls.model_dump_json()}"

    assert secret_line in tls.key.get_secret_value()
    assert secret_line not in shown


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
def test_a_file_that_was_stored_as_binary_is_read_as_text(encoding: str) -> None:
    with moto_aws() as client:
        manager = client("secretsmanager")
        manager.create_secret(Name=NAME, SecretBinary=json.dumps(pems()).encode(encoding))

        tls = SecretsManagerCredentials(manager).etcd_tls(NAME)

    assert tls.key.get_secret_value() == pems()["key"]


def test_binary_secret_that_is_not_text_is_rejected() -> None:
    with moto_aws() as client:
        manager = client("secretsmanager")
        manager.create_secret(Name=NAME, SecretBinary=b"0\x82" + MARK.encode())

        with pytest.raises(PermanentError, match="binary") as caught:
            SecretsManagerCredentials(manager).etcd_tls(NAME)

    assert caught.value.code == "secret_malformed"


def test_secret_scheduled_for_deletion_counts_as_missing() -> None:
    with moto_aws() as client:
        manager = client("secretsmanager")
        manager.create_secret(Name=NAME, SecretString=json.dumps(pems()))
        manager.delete_secret(SecretId=NAME)

        with pytest.raises(PermanentError, match="delet") as caught:
            SecretsManagerCredentials(manager).etcd_tls(NAME)

    assert caught.value.code == "secret_not_found"


@pytest.mark.parametrize(
    ("aws_code", "status", "family", "code"),
    [
        ("ThrottlingException", 400, TransientError, "secrets_unavailable"),
        ("InternalServiceError", 500, TransientError, "secrets_unavailable"),
        ("AccessDeniedException", 400, PermanentError, "secret_access_denied"),
        ("InvalidParameterException", 400, PermanentError, "secrets_refused"),
    ],
)
def test_secrets_manager_errors_are_classified(
    aws_code: str, status: int, family: type[HoldfastError], code: str
) -> None:
    with moto_aws() as client, pytest.raises(family) as caught:
        SecretsManagerCredentials(FailingClient(client("secretsmanager"), aws_code, status)).etcd_tls(NAME)

    assert caught.value.code == code


@pytest.mark.parametrize("kind", KINDS)
def test_a_double_fails_on_demand(kind: str) -> None:
    texts = {
        "etcd_tls": json.dumps(pems()),
        "ssh_key": json.dumps({"private_key": an_ssh_key(None)}),
        "kubernetes": kubeconfig(),
        "store_keys": json.dumps({"access_key": "AKIA1", "secret_key": "s"}),
        "slack_token": SLACK_APP,
        "signing_secrets": SLACK_APP,
        "webhook": json.dumps({"url": "https://hooks.example/"}),
        "rancher": "token-x7k2p:c2VjcmV0",
    }
    memory = MemoryCredentials({NAME: texts[kind]})
    memory.fail(kind, TransientError("secrets_unavailable", "on demand"))

    with pytest.raises(TransientError):
        getattr(memory, kind)(NAME)
    assert getattr(memory, kind)(NAME)
