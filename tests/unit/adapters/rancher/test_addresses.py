"""Rancher URLs in the forms in which users paste them."""

import pytest

from holdfast.adapters.rancher.addresses import proxy_url, rancher_url, split_proxy_url
from holdfast.errors import InvalidInputError


@pytest.mark.parametrize(
    "text",
    [
        "https://rancher.example.com",
        "rancher.example.com",
        " https://rancher.example.com/ \r\n",
        "https://Rancher.Example.com:443/dashboard/c/_/manager/provisioning.cattle.io.cluster?x=1#here",
        '"https://rancher.example.com/v3"',
        "<https://rancher.example.com/k8s/clusters/c-m-abc>",
    ],
)
def test_pasted_variants_normalize_to_the_same_url(text: str) -> None:
    assert rancher_url(text) == "https://rancher.example.com"


def test_port_and_ip_address_are_kept() -> None:
    assert rancher_url("10.0.0.5:8443/dashboard") == "https://10.0.0.5:8443"
    assert rancher_url("https://[FD00::1]:8443/") == "https://[fd00::1]:8443"


@pytest.mark.parametrize(
    ("text", "reason"),
    [
        ("http://rancher.example.com", "unencrypted"),
        ("https://token-x:secret@rancher.example.com", "user name or token"),
        ("ftp://rancher.example.com", "host name"),
        ("https://", "host name"),
        ("", "host name"),
        ("https://rancher.example.com:port/", "host name"),
        ("https://[::1", "host name"),
        ("https://a b/", "host name"),
    ],
)
def test_invalid_url_is_rejected_without_being_quoted(text: str, reason: str) -> None:
    with pytest.raises(InvalidInputError, match=reason) as caught:
        rancher_url(text)
    assert caught.value.code == "rancher_url_invalid"
    assert "secret" not in str(caught.value)


def test_proxied_server_url_splits_into_rancher_url_and_cluster_id() -> None:
    url = "https://rancher.example.com"
    assert split_proxy_url(proxy_url(url, "c-m-abc")) == (url, "c-m-abc")
    assert split_proxy_url("https://RANCHER.example.com:443/k8s/clusters/local/") == (url, "local")
    assert split_proxy_url("https://10.0.0.1:6443") is None
    assert split_proxy_url(f"{url}/k8s/clusters/a/b") is None
    assert split_proxy_url("") is None
