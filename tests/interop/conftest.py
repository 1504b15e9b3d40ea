"""The stores, started once for all tests: Ceph RADOS Gateway and MinIO, each with a private CA, and LocalStack."""

import base64
from collections.abc import Iterator

import pytest

from builders.ceph import CephGateway, ceph_gateway, why_no_ceph
from builders.embedded import bare_localstack
from builders.minio import minio_site, why_no_minio
from builders.real_etcd import real_snapshot
from builders.sites import Site, ceph_site, localstack_site
from builders.stored_backups import StackResources, StoredCluster, create_stack_resources, register_cluster
from holdfast_emulator.etcd_cluster import LocalEtcd

pytest.register_assert_rewrite(*(f"contract.test_{each}_contract" for each in ("storage", "grants", "locks")))


# 32-byte encryption keys, taken from the configuration instead of a vault.
_KEYS = " ".join(f"testkey-{number}={base64.b64encode(bytes([number]) * 32).decode()}" for number in (1, 2))
ENCRYPTION = f"rgw crypt s3 kms backend=testing\nrgw crypt s3 kms encryption keys={_KEYS}"


@pytest.fixture(scope="package")
def gateway(tmp_path_factory: pytest.TempPathFactory) -> Iterator[CephGateway]:
    if reason := why_no_ceph():
        pytest.skip(reason)
    with ceph_gateway(tmp_path_factory.mktemp("ceph") / "c", options=ENCRYPTION) as gateway:
        yield gateway


@pytest.fixture(scope="package")
def ceph(gateway: CephGateway) -> Site:
    return ceph_site(gateway, gateway.new_user("holdfast"))


@pytest.fixture(scope="package")
def localstack(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Site]:
    with bare_localstack(tmp_path_factory.mktemp("localstack") / "l") as url:
        yield localstack_site(url)


@pytest.fixture(scope="package")
def minio(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Site]:
    if reason := why_no_minio():
        pytest.skip(reason)
    with minio_site(tmp_path_factory.mktemp("minio") / "m") as site:
        yield site


@pytest.fixture(params=["ceph", "minio"])
def site(request: pytest.FixtureRequest) -> Site:
    found: Site = request.getfixturevalue(request.param)
    return found


@pytest.fixture(scope="package")
def controlled(localstack: Site, tmp_path_factory: pytest.TempPathFactory) -> Iterator[StackResources]:
    """With a tiny etcd, because these tests take many backups and their content does not matter."""
    with LocalEtcd.start(tmp_path_factory.mktemp("etcd"), members=1) as etcd:
        etcd.writer().put_many([(b"/registry/configmaps/default/a", b"a")])
        yield create_stack_resources(etcd, localstack.url)


@pytest.fixture(scope="package")
def real(controlled: StackResources, tmp_path_factory: pytest.TempPathFactory) -> Iterator[StackResources]:
    """The same stack, with an etcd that holds the data of a real cluster."""
    folder = tmp_path_factory.mktemp("real")
    snapshot = folder / "source.db"
    snapshot.write_bytes(real_snapshot("a"))
    with LocalEtcd.start(folder / "e", members=1, snapshot=snapshot) as etcd:
        yield controlled.with_etcd(etcd, "holdfast/interop/real")


@pytest.fixture
def keep(controlled: StackResources, site: Site) -> StoredCluster:
    """A cluster that has no backup yet."""
    return register_cluster(controlled, site)
