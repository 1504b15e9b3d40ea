"""Contract for every SecretWriter, followed by tests that are specific to Secrets Manager."""

from collections.abc import Callable, Iterator
from typing import Any

import pytest
from pydantic import SecretStr

from builders.data_folders import data_folder
from builders.moto_aws import FailingClient, moto_aws
from doubles.memory_credentials import MemorySecretWriter
from holdfast.adapters.credentials.secretsmanager import SecretsManagerCredentials
from holdfast.adapters.credentials.secretsmanager_writer import SecretsManagerWriter
from holdfast.adapters.credentials.writer import SecretWriter
from holdfast.errors import HoldfastError, RefusedError
from holdfast.runtime.data_folder.folder import DataFolder

NAME = "holdfast/prod-1/etcd"
KEY = "alias/holdfast-secrets"

Read = Callable[[], str]


@pytest.fixture(scope="module")
def secrets_manager() -> Iterator[Any]:
    with moto_aws() as client:
        yield client("secretsmanager")


@pytest.fixture
def folder() -> Iterator[DataFolder]:
    with data_folder() as opened:
        yield opened


@pytest.fixture(params=["memory", "secretsmanager", "folder"])
def store(request: pytest.FixtureRequest) -> tuple[SecretWriter, Read]:
    if request.param == "memory":
        memory = MemorySecretWriter()
        return memory, lambda: memory.secrets[NAME]
    if request.param == "folder":
        services = request.getfixturevalue("folder").services
        return services.secret_writer, services.secret_path(NAME).read_text
    client = request.getfixturevalue("secrets_manager")
    for item in client.list_secrets()["SecretList"]:
        client.delete_secret(SecretId=item["Name"], ForceDeleteWithoutRecovery=True)
    return SecretsManagerWriter(client, KEY), lambda: str(client.get_secret_value(SecretId=NAME)["SecretString"])


def test_existing_secret_is_replaced_only_on_request(store: tuple[SecretWriter, Read]) -> None:
    writer, read = store
    assert not writer.exists(NAME)
    assert writer.put(NAME, SecretStr("first"), replace=False)
    assert writer.exists(NAME)
    with pytest.raises(RefusedError, match="secret_exists") as refused:
        writer.put(NAME, SecretStr("second"), replace=False)
    assert "--replace" in refused.value.hint
    assert read() == "first"
    assert not writer.put(NAME, SecretStr("second"), replace=True)
    assert read() == "second"


def test_replacing_a_missing_secret_creates_it(store: tuple[SecretWriter, Read]) -> None:
    writer, read = store
    assert writer.put(NAME, SecretStr("new"), replace=True)
    assert read() == "new"


def test_new_secret_is_encrypted_with_the_key_that_the_functions_can_use(secrets_manager: Any) -> None:
    SecretsManagerWriter(secrets_manager, KEY).put("holdfast/keyed", SecretStr("x"), replace=False)
    assert secrets_manager.describe_secret(SecretId="holdfast/keyed")["KmsKeyId"] == KEY


def test_replaced_secret_gets_the_key_of_the_new_stack(secrets_manager: Any) -> None:
    secrets_manager.create_secret(Name="holdfast/kept", SecretString="old", KmsKeyId="alias/deleted-stack-secrets")
    SecretsManagerWriter(secrets_manager, KEY).put("holdfast/kept", SecretStr("new"), replace=True)
    assert secrets_manager.describe_secret(SecretId="holdfast/kept")["KmsKeyId"] == KEY


def test_secret_scheduled_for_deletion_is_reported_with_the_restore_command(secrets_manager: Any) -> None:
    """The messages are those of AWS. moto would create or replace such a secret like any other."""
    creating = "You can't create this secret because a secret with this name is already scheduled for deletion."
    replacing = "You can't perform this operation on the secret because it was marked for deletion."
    for message, replace in ((creating, False), (replacing, True)):
        client = FailingClient(secrets_manager, "InvalidRequestException", message=message)
        with pytest.raises(RefusedError, match="secret_exists") as refused:
            SecretsManagerWriter(client, KEY).put("holdfast/going", SecretStr("y"), replace=replace)
        assert "restore-secret --secret-id holdfast/going" in refused.value.hint


@pytest.mark.parametrize(
    ("aws_code", "code"),
    [
        ("AccessDeniedException", "secret_access_denied"),
        ("InternalServiceError", "secrets_unavailable"),
        ("LimitExceededException", "secrets_refused"),
    ],
)
def test_aws_errors_are_classified_without_leaking_the_secret(secrets_manager: Any, aws_code: str, code: str) -> None:
    writer = SecretsManagerWriter(FailingClient(secrets_manager, aws_code), KEY)
    with pytest.raises(HoldfastError) as raised:
        writer.put(NAME, SecretStr("very-secret"), replace=True)
    assert raised.value.code == code
    assert "very-secret" not in f"{raised.value}{raised.value.hint}"


def test_denied_existence_check_does_not_block_storing_a_secret(secrets_manager: Any) -> None:
    assert not SecretsManagerWriter(FailingClient(secrets_manager, "AccessDeniedException"), KEY).exists(NAME)


def test_stored_secret_is_read_by_the_credentials_adapter(secrets_manager: Any) -> None:
    SecretsManagerWriter(secrets_manager, KEY).put("holdfast/ssh", SecretStr('{"private_key": "x"}'), replace=False)
    with pytest.raises(HoldfastError, match='"private_key"'):
        SecretsManagerCredentials(secrets_manager).ssh_key("holdfast/ssh")
