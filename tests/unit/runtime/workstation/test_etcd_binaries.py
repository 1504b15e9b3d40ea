"""HOLDFAST_LOCAL_ETCD selects the etcd binaries for local clusters."""

from pathlib import Path

import pytest

from holdfast.errors import PermanentError
from holdfast.runtime.workstation.etcd_binaries import ENV_VAR, etcd_binary


@pytest.fixture
def folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.setenv(ENV_VAR, str(tmp_path))
    return tmp_path


def test_binaries_come_from_the_configured_folder(folder: Path) -> None:
    for tool in ("etcd", "etcdctl", "etcdutl"):
        (folder / tool).touch(mode=0o755)
    assert [etcd_binary("etcd"), etcd_binary("etcdctl"), etcd_binary("etcdutl")] == [
        folder / "etcd",
        folder / "etcdctl",
        folder / "etcdutl",
    ]


@pytest.mark.parametrize("name", ["", "etcdutl"])
def test_missing_binary_is_an_error_without_fallback(folder: Path, name: str) -> None:
    if name:
        (folder / name).touch(mode=0o644)
    with pytest.raises(PermanentError) as refused:
        etcd_binary("etcdutl")
    assert refused.value.code == "etcd_binaries_missing"
    assert ENV_VAR in refused.value.hint


def test_without_the_setting_there_is_a_default(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv(ENV_VAR, " ")
    assert etcd_binary("etcd").name == "etcd"
