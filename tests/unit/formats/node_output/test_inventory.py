"""An inventory shows that something has changed, and nothing about a secret."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from holdfast.formats.node_output.inventory import read_inventory
from holdfast.formats.node_output.static_pod import StaticPod
from holdfast.models.node import Inventory


def inventory(*arguments: str, output: str = "") -> Inventory:
    return read_inventory(output, "/", [StaticPod("/m/api.yaml", "kube-apiserver", "api:1", arguments, ())])


@pytest.mark.parametrize("flag", ["--token={}", "--oidc-client-secret={}", "--etcd-servers=https://me:{}@db.example"])
def test_a_secret_leaves_no_trace(flag: str) -> None:
    assert inventory(flag.format("hunter2")) == inventory(flag.format("swordfish"))


def test_another_value_of_an_ordinary_flag_is_noticed() -> None:
    assert inventory("--token-auth-file=/a") != inventory("--token-auth-file=/b")


def test_a_stopped_pod_is_noticed_even_if_its_manifest_is_gone() -> None:
    running = "kubelet\nkube-apiserver\nkube-controller\n"
    assert inventory(output=running).has_stopped_pods
    assert not inventory(output=f"{running}kube-scheduler\n").has_stopped_pods


@given(st.lists(st.text()), st.lists(st.text()))
def test_any_output_gives_printable_names(paths: list[str], flags: list[str]) -> None:
    found = inventory(*(f"--{each}" for each in flags), output="\n".join(f"1:2 /{each}" for each in paths))
    assert all(text.isprintable() for text in (*found.files, *found.flags.values()))
