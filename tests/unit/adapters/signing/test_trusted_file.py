"""The keys that a data folder trusts besides its own."""

from pathlib import Path

from builders.data_folders import data_folder
from doubles.memory_signing import MemorySigningKey


def test_a_second_recovery_keeps_the_key_of_the_first(tmp_path: Path) -> None:
    keys = (MemorySigningKey().public_key(), MemorySigningKey().public_key())
    for key in (*keys, keys[1]):
        with data_folder(tmp_path) as folder:
            folder.services.trusted_keys_file.add([key])

    with data_folder(tmp_path) as folder:
        assert folder.services.signing.trusted == keys
