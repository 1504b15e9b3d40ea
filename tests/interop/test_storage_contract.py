"""The storage contract of tests/contract, run against Ceph RADOS Gateway and MinIO."""

import pytest

from builders.sites import Site
from contract.test_storage_contract import *  # noqa: F403 - the tests
from holdfast.adapters.storage.s3 import S3Bucket


@pytest.fixture(params=[False, True], ids=["plain", "versioned"])  # type: ignore[no-redef] # overrides the suite's
def bucket(request: pytest.FixtureRequest, site: Site) -> S3Bucket:
    return site.bucket(versioned=request.param)
