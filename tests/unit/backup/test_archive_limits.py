"""The limits of an archive that `backup import` reads."""

import tarfile
from pathlib import Path

import pytest
import zstandard

from holdfast.backup.named_files import named_files
from holdfast.errors import InvalidInputError


def test_a_terabyte_of_zeros_is_refused_long_before_its_end(tmp_path: Path) -> None:
    entry = tarfile.TarInfo("big")
    entry.size = 1 << 40
    zeros = zstandard.compress(bytes(64 << 20), 1) * 32  # the archive is cut off after 2 GiB
    (path := tmp_path / "backup.tar.zst").write_bytes(zstandard.compress(entry.tobuf(tarfile.GNU_FORMAT)) + zeros)
    with pytest.raises(InvalidInputError) as raised:
        named_files(path)
    assert raised.value.code == "snapshot_archive_too_large"


def test_thousands_of_empty_files_in_a_row_are_no_damage(tmp_path: Path) -> None:
    with tarfile.open(path := tmp_path / "backup.tar", "w") as archive:
        for number in range(9000):
            archive.addfile(tarfile.TarInfo(f"empty-{number}"))
    assert len(named_files(path).others) == 9000
