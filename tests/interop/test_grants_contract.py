"""The contract for presigned uploads, run against Ceph RADOS Gateway and MinIO."""

import pytest

from builders.presigned_urls import PresignedStore
from builders.sites import Site
from contract.test_grants_contract import *  # noqa: F403 - the tests


@pytest.fixture(params=[False, True], ids=["plain", "versioned"])  # type: ignore[no-redef] # overrides the suite's
def store(request: pytest.FixtureRequest, site: Site) -> PresignedStore:
    return site.bucket_with_grants(versioned=request.param)
