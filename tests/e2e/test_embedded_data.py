"""S3 and Secrets Manager on a data folder. scenario/test_without_aws.py runs the whole product on one."""

import os
import shutil
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from datetime import UTC, datetime, timedelta
from io import BytesIO
from pathlib import Path

import pytest
from botocore.exceptions import ClientError

from builders import embedded
from builders.capabilities import small_disk
from holdfast.adapters.storage.s3 import S3Bucket
from holdfast.adapters.storage.s3_locks import S3Locks
from holdfast.errors import HoldfastError
from holdfast.runtime.workstation.data_files import SNAPSHOTS_BUCKET
from holdfast_emulator import data_folder, deploy

pytestmark = pytest.mark.exhaustive


class Stores:
    def __init__(self, url: str) -> None:
        self.s3, self.secrets = deploy.client("s3", url), deploy.client("secretsmanager", url)
        self.bucket, self.locks = S3Bucket(self.s3, SNAPSHOTS_BUCKET), S3Locks(self.s3, SNAPSHOTS_BUCKET)


@contextmanager
def stores(home: Path, data: Path) -> Iterator[Stores]:
    """Start LocalStack with only the snapshots bucket, and kill it at the end."""
    data_folder.prepare(data, embedded.home(home))
    with embedded.bare_localstack(home, data=data) as url:
        bucket = {"Type": "AWS::S3::Bucket", "Properties": {"BucketName": SNAPSHOTS_BUCKET, "ObjectLockEnabled": True}}
        deploy.deploy(url, {"Resources": {"Bucket": bucket}}, {}, {}, lambda _: None)
        yield Stores(url)


@contextmanager
def raises(code: str) -> Iterator[None]:
    with pytest.raises(HoldfastError) as caught:
        yield
    assert caught.value.code == code


def test_objects_their_times_and_their_locks_outlive_the_stack(tmp_path: Path) -> None:
    data, large = tmp_path / "data", os.urandom(9 << 20)
    with stores(tmp_path / "first", data) as first:
        first.s3.upload_fileobj(BytesIO(large), SNAPSHOTS_BUCKET, "a/in parts")
        for key in ("a/held", "a/locked", "a/released", "a/replaced", "b/removed", "b/hidden"):
            first.bucket.put(key, b"old")
        first.bucket.put("a/replaced", b"new")
        first.bucket.remove(["b/removed"])
        first.s3.delete_object(Bucket=SNAPSHOTS_BUCKET, Key="b/hidden")
        first.locks.lock("a/locked", "compliance", datetime.now(UTC) + timedelta(days=1))
        first.locks.hold("a/held")
        first.locks.hold("a/released")
        first.locks.release("a/released")
        with raises("storage_failed"):
            first.bucket.put("a/held/below", b"a file is in the way")
        with raises("stack_busy"):
            data_folder.prepare(data, embedded.home(tmp_path / "other"))

        def replace_and_read(size: int) -> bytes:
            first.bucket.put("a/raced", bytes([size]) * size)
            return first.bucket.read("a/raced")

        with ThreadPoolExecutor(4) as pool:
            assert all(len(body) == body[0] for body in pool.map(replace_and_read, range(1, 60)))
        listing = list(first.bucket.list(""))
    assert not (data / "snapshots/b").exists()

    with stores(tmp_path / "second", data) as second:
        assert list(second.bucket.list("")) == listing
        assert second.bucket.read("a/in parts") == large
        assert second.bucket.read("a/replaced", start=1, end=3) == b"ew"
        for key in ("a/held", "a/locked"):
            with raises("object_locked"):
                second.bucket.remove([key])
        assert second.bucket.remove(["a/released"]) == 1
        assert not (data / "snapshots/a/released").exists()

        shutil.copytree(data.rename(tmp_path / "unmounted"), data)
        with pytest.raises(HoldfastError, match="gone or was replaced"):
            second.bucket.put("a/new", b"")


def test_a_full_disk_fails_a_write_and_keeps_the_earlier_value(tmp_path: Path) -> None:
    with small_disk(tmp_path / "disk", "1m") as data, stores(tmp_path / "home", data) as store:
        name, file = "holdfast/ssh", data / "credentials/holdfast%2Fssh"
        store.bucket.put("kept", b"old")
        store.secrets.create_secret(Name=name, SecretString="first")
        store.secrets.put_secret_value(SecretId=name, SecretString="second")
        store.secrets.delete_secret(SecretId=name)
        assert not file.exists()
        store.secrets.restore_secret(SecretId=name)
        store.bucket.put("filler", bytes(shutil.disk_usage(data).free))

        for key in ("kept", "new"):
            with raises("storage_full"):
                store.bucket.put(key, b"new")
        with pytest.raises(ClientError, match="No space left"):
            store.secrets.update_secret(SecretId=name, SecretString="third")

        assert ([each.key for each in store.bucket.list("")], store.bucket.read("kept")) == (["filler", "kept"], b"old")
        assert store.secrets.get_secret_value(SecretId=name)["SecretString"] == file.read_text() == "second"
        store.bucket.remove(["filler"])
        store.secrets.update_secret(SecretId=name, SecretString="third")
        assert file.read_text() == "third"
