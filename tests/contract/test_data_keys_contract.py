"""Contract for data keys: in memory, KMS, and a data folder."""

from collections.abc import Iterator

import pytest

from builders.data_folders import data_folder
from builders.moto_aws import moto_aws
from doubles.memory_credentials import MemoryDataKeys
from holdfast.adapters.credentials.base import DataKeys
from holdfast.adapters.credentials.kms import KmsDataKeys
from holdfast.errors import PermanentError


@pytest.fixture(params=["memory", "kms", "folder"])
def keys(request: pytest.FixtureRequest) -> Iterator[DataKeys]:
    if request.param == "memory":
        yield MemoryDataKeys()
        return
    if request.param == "folder":
        with data_folder() as folder:
            yield folder.services.data_keys
        return
    with moto_aws() as client:
        kms = client("kms")
        yield KmsDataKeys(kms, kms.create_key()["KeyMetadata"]["Arn"])


def test_a_key_is_new_and_can_be_unwrapped_only_for_its_owner(keys: DataKeys) -> None:
    (key, wrapped), (other, _) = keys.generate("prod-1/first"), keys.generate("prod-1/first")
    assert (len(key), key == other, key in wrapped) == (32, False, False)
    assert keys.unwrap(wrapped, "prod-1/first") == key
    with pytest.raises(PermanentError, match="secrets_refused"):
        keys.unwrap(wrapped, "prod-1/second")
