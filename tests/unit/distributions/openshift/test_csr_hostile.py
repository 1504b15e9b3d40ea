"""Hostile certificate requests that try to impersonate a node. Only a genuine kubelet request is approved."""

import base64
import json
from itertools import product
from typing import Any

import pytest
from cryptography import x509
from hypothesis import given, settings
from hypothesis import strategies as st

from builders.csrs import NODE_GROUPS, W1, W2, client, cluster_state, encode_page, pem, renewal, serving, subject_of
from holdfast.distributions.openshift.csr import BOOTSTRAPPER, BOOTSTRAPPER_GROUPS, judge
from holdfast.distributions.openshift.csr_request import read_contents, read_requests
from holdfast.errors import PermanentError
from holdfast.models.csr import CLIENT_SIGNER, SERVING_SIGNER

USERS = (BOOTSTRAPPER, "system:node:worker-1", "system:node:worker-2", "system:node:ghost", "system:admin", "")
GROUPS = (tuple(BOOTSTRAPPER_GROUPS), NODE_GROUPS, (*NODE_GROUPS, "system:masters"), ("system:nodes",), ())
USAGES = (
    ("digital signature", "client auth"),
    ("digital signature", "key encipherment", "server auth"),
    ("client auth", "server auth", "digital signature"),
    ("any",),
)
SIGNERS = (CLIENT_SIGNER, SERVING_SIGNER, "kubernetes.io/kube-apiserver-client", "")
REQUESTS = {
    (node, names): read_contents(base64.b64encode(pem(subject_of(node), *_)).decode())
    for node in ("worker-1", "worker-2", "ghost")
    for names, _ in {
        "none": (),
        "of worker-1": (["worker-1"], ["192.0.2.11"]),
        "of worker-2": (["worker-2"], ["192.0.2.12"]),
        "of both": (["worker-1", "worker-2"],),
    }.items()
}
# The only combinations that may be approved. worker-1 is not Ready, worker-2 is Ready, and ghost does not exist.
CLIENTS = {(BOOTSTRAPPER, "worker-1"), ("system:node:worker-1", "worker-1"), ("system:node:worker-2", "worker-2")}
SERVERS = {("system:node:worker-1", "worker-1", "of worker-1"), ("system:node:worker-2", "worker-2", "of worker-2")}


def test_only_combinations_that_real_kubelets_send_are_approved() -> None:
    (one,) = read_requests(encode_page(client()))
    approved, checked = set(), 0
    for user, groups, usages, signer, (about, request) in product(USERS, GROUPS, USAGES, SIGNERS, REQUESTS.items()):
        fields = {"username": user, "groups": groups, "usages": usages, "signer": signer, "asked": request}
        (found,) = judge([one.model_copy(update=fields)], cluster_state())
        checked += 1
        if found.action == "approve":
            approved.add((user, groups, usages, signer, about))
    expected = {
        (user, GROUPS[0] if user == BOOTSTRAPPER else NODE_GROUPS, USAGES[0], signer, (node, "none"))
        for user, node in CLIENTS
        for signer in (CLIENT_SIGNER, "")
    } | {
        (user, NODE_GROUPS, USAGES[1], signer, (node, names))
        for user, node, names in SERVERS
        for signer in (SERVING_SIGNER, "")
    }
    assert approved == expected
    assert checked == 5760


@given(st.binary(max_size=400))
def test_random_bytes_are_flagged_without_raising(noise: bytes) -> None:
    for text in (noise.decode("latin-1"), base64.b64encode(noise).decode(), base64.b64encode(_block(noise)).decode()):
        assert read_contents(text).flaw


def _block(body: bytes) -> bytes:
    text = base64.b64encode(body)
    return b"-----BEGIN CERTIFICATE REQUEST-----\n" + text + b"\n-----END CERTIFICATE REQUEST-----\n"


_DER = base64.b64decode(b"".join(pem(subject_of("worker-1")).splitlines()[1:-1]))
# This byte holds the number of unused bits at the end of the signature. It is not signed.
_UNUSED_BITS_OFFSET = len(_DER) - len(x509.load_der_x509_csr(_DER).signature) - 1


@given(
    st.integers(min_value=0, max_value=len(_DER) - 1).filter(lambda at: at != _UNUSED_BITS_OFFSET),
    st.integers(min_value=1, max_value=255),
)
@settings(max_examples=400)
def test_changing_one_byte_of_a_signed_request_gets_it_refused(at: int, mask: int) -> None:
    changed = bytearray(_DER)
    changed[at] ^= mask
    found = judge(read_requests(encode_page(client(request=_block(bytes(changed))))), cluster_state())
    assert [each.action for each in found] == ["refuse"]


_JSON = st.recursive(
    st.none() | st.booleans() | st.integers() | st.text(max_size=20),
    lambda inner: st.lists(inner, max_size=3) | st.dictionaries(st.text(max_size=10), inner, max_size=3),
    max_leaves=8,
)


@given(field=st.sampled_from(["name", "uid", "creationTimestamp"]), value=_JSON)
def test_invalid_metadata_is_unreadable_or_refused(field: str, value: Any) -> None:
    request = client()
    request["metadata"][field] = value
    _assert_approved_only_if_valid(request)


@given(field=st.sampled_from(["request", "username", "groups", "usages", "signerName"]), value=_JSON)
def test_invalid_spec_is_never_approved(field: str, value: Any) -> None:
    for request in (client(), renewal(), serving()):
        changed = json.loads(json.dumps(request))
        changed["spec"][field] = value
        if field == "signerName" and not value:  # the usages decide then, as on an API without signers
            continue
        assert _verdict(changed) != "approve"


@given(st.text(max_size=40), st.lists(st.text(max_size=20), max_size=3))
def test_only_the_node_or_the_bootstrapper_gets_a_certificate(user: str, groups: list[str]) -> None:
    for request in (client(username=user, groups=groups), serving(username=user, groups=groups)):
        assert _verdict(request) == "refuse"


@given(
    st.lists(st.sampled_from([*W1.addresses, *W2.addresses, "x.example.net", "203.0.113.9"]), min_size=1, unique=True)
)
def test_serving_certificate_is_approved_only_for_own_names(names: list[str]) -> None:
    dns = [each for each in names if not each[0].isdigit()]
    ips = [each for each in names if each[0].isdigit()]
    request = serving(request=pem(subject_of("worker-1"), dns, ips))
    assert (_verdict(request) == "approve") == (set(names) <= set(W1.addresses))


@given(st.binary(max_size=200))
def test_output_that_is_not_api_json_is_unreadable(noise: bytes) -> None:
    with pytest.raises(PermanentError) as caught:
        read_requests(base64.b64encode(noise or b"x").decode())
    assert caught.value.code == "node_output_unreadable"


def _assert_approved_only_if_valid(request: dict[str, Any]) -> None:
    metadata = request["metadata"]
    if _verdict(request) == "approve":
        assert metadata["name"].strip() == metadata["name"]
        assert metadata["uid"]


def _verdict(request: dict[str, Any]) -> str:
    """Return the verdict's action, or the error code if the API could not have produced the request."""
    try:
        (found,) = judge(read_requests(encode_page(request)), cluster_state())
    except PermanentError as error:
        return error.code
    return found.action
