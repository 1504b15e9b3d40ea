"""The client against a Rancher double over real TLS: pagination, conflicts, and responses from other services."""

from collections.abc import Iterator

import pytest
from pydantic import SecretStr

from doubles.rancher.api import rancher_api
from doubles.rancher.clusters import MANAGED, PROVISIONED, add_cluster
from doubles.rancher.rke1 import Provisioner, add_backup
from doubles.rancher.state import TOKEN, RancherServer
from holdfast.adapters.rancher.client import PAGE_SIZE, RancherClient
from holdfast.adapters.transports.kubernetes.client import KubernetesApi
from holdfast.errors import HoldfastError
from holdfast_emulator.pki import issue_ca


@pytest.fixture
def rancher() -> Iterator[RancherServer]:
    with rancher_api() as server:
        add_cluster(server, "c-m-1", "prod-1", settings={})
        yield server


def code_of(rancher: RancherServer, **changed: object) -> tuple[str, str]:
    client = RancherClient(rancher.access.model_copy(update=changed))
    with pytest.raises(HoldfastError) as caught:
        client.objects(MANAGED)
    assert TOKEN not in f"{caught.value} {caught.value.hint}"
    assert caught.value.hint
    return caught.value.family, caught.value.code


def test_all_pages_are_read(rancher: RancherServer) -> None:
    for number in range(2, 2 * PAGE_SIZE + 6):
        rancher.put(MANAGED, f"c-{number}", {"spec": {}})

    found = RancherClient(rancher.access).objects(MANAGED)

    assert len({each["id"] for each in found}) == 2 * PAGE_SIZE + 5
    assert len([each for each in rancher.requests if MANAGED in each]) == 3


def test_endless_pagination_is_stopped(rancher: RancherServer, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("holdfast.adapters.rancher.client.MAX_PAGES", 3)
    rancher.max_page_size = 0  # so that each page names the next one

    assert code_of(rancher) == ("permanent", "rancher_refused")


def test_invalid_or_expired_token_is_reported(rancher: RancherServer) -> None:
    assert code_of(rancher, token=SecretStr("token-old:expired")) == ("permanent", "rancher_unauthorized")


def test_sign_in_page_is_recognized(rancher: RancherServer) -> None:
    rancher.html_page = "<!doctype html><title>Sign in</title>"

    assert code_of(rancher) == ("permanent", "rancher_unreadable")


def test_untrusted_ca_is_distinguished_from_an_unreachable_server(rancher: RancherServer) -> None:
    assert code_of(rancher, ca=None) == ("permanent", "rancher_untrusted")
    assert code_of(rancher, ca=SecretStr(issue_ca().certificate)) == ("permanent", "rancher_untrusted")
    rancher.down = True
    assert code_of(rancher) == ("transient", "rancher_unavailable")
    assert code_of(rancher, server="https://127.0.0.1:1") == ("transient", "rancher_unavailable")


def test_concurrent_change_is_not_overwritten(rancher: RancherServer) -> None:
    client = RancherClient(rancher.access)
    mine, theirs = (client.get(PROVISIONED, "fleet-default/prod-1") for _ in range(2))
    assert mine is not None
    assert theirs is not None
    theirs["spec"]["note"] = "theirs"
    client.update(PROVISIONED, "fleet-default/prod-1", theirs)

    with pytest.raises(HoldfastError) as caught:
        client.update(PROVISIONED, "fleet-default/prod-1", mine)

    assert (caught.value.family, caught.value.code) == ("transient", "rancher_conflict")
    stored = client.get(PROVISIONED, "fleet-default/prod-1")
    assert stored is not None
    assert stored["spec"]["note"] == "theirs"


def test_missing_object_returns_none_and_missing_kind_is_unknown(rancher: RancherServer) -> None:
    client = RancherClient(rancher.access)

    assert client.get(PROVISIONED, "fleet-default/other") is None
    assert client.knows(PROVISIONED)
    assert not client.knows("operation.cattle.io.etcdsnapshotrestores")


def test_token_expiry_is_returned_if_rancher_reports_it(rancher: RancherServer) -> None:
    client = RancherClient(rancher.access)
    assert client.token_expires() is None
    rancher.tokens[TOKEN] = "2027-03-01T10:00:00Z"
    expiry = client.token_expires()
    assert expiry is not None
    assert expiry.isoformat() == "2027-03-01T10:00:00+00:00"


@pytest.mark.parametrize(("status", "message"), [(404, "disconnected"), (503, "disconnected"), (0, "No cluster")])
def test_error_from_ranchers_proxy_is_not_mistaken_for_the_clusters_response(
    rancher: RancherServer, status: int, message: str
) -> None:
    """Otherwise a pod would count as deleted whenever its cluster's agent is disconnected."""
    if status:
        rancher.disconnected["c-m-1"] = status
    with KubernetesApi(RancherClient(rancher.access).access("c-m-1")) as api:
        for call in (
            lambda: api.pod("kube-system", "x"),
            lambda: api.nodes(labels=""),
            lambda: api.delete_pod("a", "x"),
        ):
            with pytest.raises(HoldfastError, match=message) as caught:
                call()
            assert (caught.value.family, caught.value.code) == ("transient", "kubernetes_unreachable")


def test_v3_pagination_uses_only_the_marker_of_the_next_url(rancher: RancherServer) -> None:
    Provisioner(rancher)
    for number in range(5):
        add_backup(rancher, "c-m-1", f"c-m-1-rl-{number}")
    rancher.max_page_size = 2
    found = RancherClient(rancher.access).v3_objects("etcdbackups", clusterId="c-m-1")
    assert [each["id"] for each in found] == [f"c-m-1:c-m-1-rl-{number}" for number in range(5)]
    assert len([each for each in rancher.requests if "marker=" in each]) == 2


def test_action_accepts_an_empty_response_but_not_a_sign_in_page(rancher: RancherServer) -> None:
    client = RancherClient(rancher.access)
    rancher.v3 = lambda *_: (201, None)
    assert client.v3_act("clusters", "c-m-1", "restoreFromEtcdBackup", {}) == {}
    rancher.html_page = "<!doctype html><title>Sign in</title>"
    with pytest.raises(HoldfastError) as caught:
        client.v3_act("clusters", "c-m-1", "restoreFromEtcdBackup", {})
    assert caught.value.code == "rancher_unreadable"
