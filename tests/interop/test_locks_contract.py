"""The contract for Object Lock, run against Ceph RADOS Gateway and MinIO."""

from typing import Any

import pytest

from builders.s3_server import LOCKED_ERROR, new_bucket
from builders.sites import Site
from contract.test_locks_contract import *  # noqa: F403 - the tests
from contract.test_locks_contract import KEY, Place, in_days, seconds
from holdfast.adapters.storage.base import LockState
from holdfast.adapters.storage.s3 import S3Bucket
from holdfast.adapters.storage.s3_locks import S3Locks
from holdfast.errors import HoldfastError, RefusedError


def new_place(site: Site, *, locks: bool) -> tuple[Place, Any, str]:
    client = site.client()
    name = new_bucket(client, locks=locks)
    return Place(S3Bucket(client, name, checksums=site.checksums), S3Locks(client, name)), client, name


@pytest.fixture  # type: ignore[no-redef] # overrides the suite's
def place(site: Site) -> Place:
    return new_place(site, locks=True)[0]


@pytest.fixture  # type: ignore[no-redef] # overrides the suite's
def plain(site: Site) -> Place:
    return new_place(site, locks=False)[0]


def test_a_lock_becomes_stricter_where_the_store_allows_it(site: Site) -> None:
    place, _, _ = new_place(site, locks=True)
    until = in_days(1)
    place.put().locks.lock(KEY, "governance", until)
    if code := {"ceph": "storage_access_denied", "minio": "object_locked"}.get(site.name):
        with pytest.raises(HoldfastError) as refused:
            place.locks.lock(KEY, "compliance", until)
        assert refused.value.code == code
        return
    place.locks.lock(KEY, "compliance", until)
    assert place.locks.lock_state(KEY) == LockState("compliance", seconds(until))


def test_externally_shortened_lock_is_reported_with_its_new_expiry(site: Site) -> None:
    place, client, name = new_place(site, locks=True)
    place.put().locks.lock(KEY, "governance", in_days(9))
    sooner = seconds(in_days(1))
    retention = {"Mode": "GOVERNANCE", "RetainUntilDate": sooner}
    client.put_object_retention(Bucket=name, Key=KEY, Retention=retention, BypassGovernanceRetention=True)
    assert place.locks.lock_state(KEY) == LockState("governance", sooner)


def test_compliance_lock_cannot_be_shortened(site: Site) -> None:
    place, client, name = new_place(site, locks=True)
    until = in_days(9)
    place.put().locks.lock(KEY, "compliance", until)
    retention = {"Mode": "COMPLIANCE", "RetainUntilDate": seconds(in_days(1))}
    with pytest.raises(client.exceptions.ClientError, match=LOCKED_ERROR):
        client.put_object_retention(Bucket=name, Key=KEY, Retention=retention, BypassGovernanceRetention=True)
    assert place.locks.lock_state(KEY) == LockState("compliance", seconds(until))


def test_locked_older_version_blocks_removal(site: Site) -> None:
    place, _, _ = new_place(site, locks=True)
    place.put().locks.lock(KEY, "compliance", in_days(1))
    place.put()
    with pytest.raises(RefusedError) as refused:
        place.store.remove([KEY])
    assert refused.value.code == "object_locked"
