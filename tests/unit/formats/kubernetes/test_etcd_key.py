"""A key is parsed alike below every --etcd-prefix."""

import pytest

from builders.real_etcd import real_snapshot
from holdfast.formats.kubernetes.etcd_key import is_volatile, parse_etcd_key
from holdfast.formats.snapshot.live import live_keys
from holdfast.formats.snapshot.source import BytesSource

PREFIXES = ["", "/tenant-a", "/clusters/blue/registry", "/registry/blue", "/k8s.example", "/kubernetes.io"]


@pytest.mark.parametrize("prefix", PREFIXES)
def test_the_keys_of_a_real_cluster_parse_alike_below_any_prefix(prefix: str) -> None:
    keys = [each.key for each in live_keys(BytesSource(real_snapshot("134-d")[:-32])) if each.key.startswith(b"/")]
    assert len(keys) > 500
    for key in keys:
        moved = prefix.encode() + key.removeprefix(b"/registry")
        assert parse_etcd_key(key) is not None
        assert (parse_etcd_key(moved), is_volatile(moved)) == (parse_etcd_key(key), is_volatile(key)), moved


@pytest.mark.parametrize(
    ("key", "place"),
    [
        ("/openshift.io/oauth/clients/sso", ("oauthclients", "", "sso")),
        ("/openshift.io/oauth/accesstokens/sha256~x", ("oauthaccesstokens", "", "sha256~x")),
        ("/openshift.io/useridentities/github:ops", ("identities", "", "github:ops")),
        ("/openshift.io/registry/egressnetworkpolicy/shop/out", ("egressnetworkpolicies", "shop", "out")),
        ("/openshift.io/routes/namespaces/web", ("routes", "namespaces", "web")),
        ("/openshift.io/images/sha256:0a", ("images", "", "sha256:0a")),
        ("/tenant-a/pods/secrets/web", ("pods", "secrets", "web")),
        ("/tenant-a/pods/namespaces/web", ("pods", "namespaces", "web")),
        ("/tenant-a/batch.example/jobs/shop/sum", ("jobs.batch.example", "shop", "sum")),
        ("/registry/bus.example/namespaces/orders", ("namespaces.bus.example", "", "orders")),
        ("/registry/serving.example/services/specs/web", ("services.serving.example", "specs", "web")),
        ("/registry/wardle.example/wardle.example/flunders/shop/a", ("flunders.wardle.example", "shop", "a")),
        ("/registry/notyetinvented/shop/a", ("notyetinvented", "shop", "a")),
        ("/coreos.com/network/subnets/192.0.2.0-24", None),
        ("/calico/ipam/v2/handle/a", None),
        ("/registry/health", None),
        ("/", None),
    ],
)
def test_nested_and_ambiguous_keys(key: str, place: tuple[str, str, str] | None) -> None:
    assert parse_etcd_key(key.encode()) == place
