"""Unusable addresses are rejected on input, but stored specs can still be read."""

import json
from typing import Any

import pytest
from pydantic import ValidationError

from builders.specs import cluster_spec
from holdfast.models.cluster import ClusterSpec, SshHost


def endpoint(text: str) -> str:
    transport = {"kind": "etcd", "endpoints": [text], "credentials": "holdfast/prod-1/etcd"}
    return cluster_spec(transport=transport).transport.addresses[0]


@pytest.mark.parametrize(
    ("text", "normalized"),
    [
        ("https://10.0.0.1:2379 ", "https://10.0.0.1:2379"),
        ("HTTPS://ETCD-1.Example.com:2379/", "https://etcd-1.example.com:2379"),
        ("https://etcd_1:2379", "https://etcd_1:2379"),
        ("https://[FD00::1]:2379", "https://[fd00::1]:2379"),
    ],
)
def test_endpoint_is_normalized(text: str, normalized: str) -> None:
    assert endpoint(text) == normalized


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("https://$NODE:2379", "placeholder"),
        ("https://<ip>:2379", "placeholder"),
        ("https://{{ node }}:2379", "placeholder"),
        ("https://10.0.0.2 :2379", "whitespace"),
        ("https://10.0.0.3:0", "port from 1 to 65535"),
        ("https://10.0.0.3:70000", "port from 1 to 65535"),
        ("https://10.0.0.3", "the port is missing"),
        ("https://10.0.0.300:2379", "not a valid IP address"),
        ("https://10.0.0:2379", "not a valid IP address"),
        ("https://0.0.0.0:2379", "wildcard"),
        ("https://fd00::1:2379", "brackets: https://[fd00::1]:2379"),
        ("https://2001:db8::11", "brackets: https://[2001:db8::11]:2379"),
        ("https://[10.0.0.1]:2379", "invalid IPv6 address"),
        ("https://a:2379,https://b:2379", "its own line"),
        ("https://a:2379 https://b:2379", "its own line"),
        ("10.0.0.1:2379", "start with https://"),
        ("http://10.0.0.1:2379", "plain http"),
        ("https://10.0.0.1:2379/health", "without a path or user"),
        ("https://root:secret@10.0.0.1:2379", "without a path or user"),
        ("https://müller:2379", "not a valid host name"),
    ],
)
def test_invalid_endpoint_is_rejected_with_a_fix(text: str, expected: str) -> None:
    with pytest.raises(ValidationError) as caught:
        endpoint(text)
    assert expected in str(caught.value)


@pytest.mark.parametrize(
    ("text", "normalized"),
    [("10.0.0.1 ", "10.0.0.1"), ("CP-1.Example.com", "cp-1.example.com"), ("[fd00::1]", "fd00::1")],
)
def test_host_is_normalized(text: str, normalized: str) -> None:
    assert SshHost(host=text).host == normalized


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("10.0.0.1:2222", "`port: 2222`"),
        ("[fd00::1]:2222", "`port: 2222`"),
        ("ssh://10.0.0.1", "without ssh://"),
        ("core@10.0.0.1", "the user field"),
        ("$HOST", "placeholder"),
        ("-oProxyCommand=x", "not a valid host name"),
        ("", "not a valid host name"),
    ],
)
def test_invalid_host_is_rejected_with_a_fix(text: str, expected: str) -> None:
    with pytest.raises(ValidationError) as caught:
        SshHost(host=text)
    assert expected in str(caught.value)


def test_spec_stored_before_address_validation_can_still_be_read() -> None:
    """One unreachable member out of three does not prevent a backup."""
    stored: dict[str, Any] = json.loads(cluster_spec().model_dump_json())
    stored["transport"]["endpoints"] = ["https://ETCD-1:2379", "https://$NODE:2379", "https://10.0.0.3,:2379"]
    places = ClusterSpec.model_validate_json(json.dumps(stored)).transport.addresses
    assert places == ("https://etcd-1:2379", "https://$node:2379", "https://10.0.0.3,:2379")
