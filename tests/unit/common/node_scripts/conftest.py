"""Shared fixtures: real etcds with incompressible data, and a real S3 server."""

import random
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import pytest

from builders.node_snapshot import PART_BYTES
from builders.real_etcd import RealEtcd, running_etcd
from builders.s3_server import client_of, new_bucket, s3_server


@contextmanager
def etcd_with(value_bytes: int, folder: Path) -> Iterator[RealEtcd]:
    source = random.Random(1)
    with running_etcd(folder / "data") as etcd:
        for number in range(24):
            etcd.put(f"/registry/configmaps/default/c{number}", source.randbytes(value_bytes))
        yield etcd


@pytest.fixture(scope="package")
def etcd(tmp_path_factory: pytest.TempPathFactory) -> Iterator[RealEtcd]:
    """A compressed snapshot of this etcd takes two or three parts of PART_BYTES, depending on etcd's page layout."""
    with etcd_with(32 * 1024, tmp_path_factory.mktemp("etcd")) as etcd:
        yield etcd


@pytest.fixture(scope="package")
def large_etcd(tmp_path_factory: pytest.TempPathFactory) -> Iterator[RealEtcd]:
    """A snapshot of this etcd takes several 4 MiB frames, and two or three parts of REAL_PART_BYTES."""
    with etcd_with(512 * 1024, tmp_path_factory.mktemp("etcd")) as etcd:
        yield etcd


@pytest.fixture(scope="package")
def s3_url() -> Iterator[str]:
    """An S3 server that accepts parts smaller than 5 MiB, so that small snapshots can have several."""
    with s3_server() as url, pytest.MonkeyPatch.context() as patch:
        patch.setattr("moto.s3.models.S3_UPLOAD_PART_MIN_SIZE", PART_BYTES)
        yield url


@pytest.fixture(scope="package")
def client(s3_url: str) -> Any:
    return client_of(s3_url)


@pytest.fixture
def bucket(client: Any) -> str:
    return new_bucket(client)
