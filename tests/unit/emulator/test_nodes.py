"""Node registration for Run Command: private files, valid instance ids and a non-empty `enter` command."""

from pathlib import Path

import pytest

from builders import embedded
from holdfast.errors import InvalidInputError
from holdfast.runtime.workstation.home import Home
from holdfast_emulator import nodes
from holdfast_emulator.localstack_plugin.ssm_nodes import ManagedNode, managed_node

INSTANCE = "i-0123456789abcdef0"


@pytest.fixture
def home(tmp_path: Path) -> Home:
    return embedded.home(tmp_path)


def test_plugin_reads_the_registration(home: Home) -> None:
    path = nodes.register(home, INSTANCE, ["nsenter", "--target", "1"])
    assert managed_node(home.nodes, INSTANCE) == ManagedNode(
        INSTANCE, ("nsenter", "--target", "1"), online=True, tags={"holdfast": "node"}
    )
    assert path.stat().st_mode & 0o777 == 0o600
    assert home.nodes.stat().st_mode & 0o777 == 0o700


def test_registering_again_replaces(home: Home) -> None:
    nodes.register(home, INSTANCE, ["a"])
    nodes.register(home, INSTANCE, ["b"], online=False, tags={})
    assert managed_node(home.nodes, INSTANCE) == ManagedNode(INSTANCE, ("b",), online=False, tags={})
    assert [path.name for path in home.nodes.iterdir()] == [f"{INSTANCE}.json"]


def test_forget_removes_the_node_and_is_idempotent(home: Home) -> None:
    nodes.register(home, INSTANCE, ["a"])
    nodes.deregister(home, INSTANCE)
    nodes.deregister(home, INSTANCE)
    assert managed_node(home.nodes, INSTANCE) is None


@pytest.mark.parametrize("instance", ["../../etc/cron.d/x", "i-xyz", "", "i-0123456789abcdef0.json"])
def test_invalid_instance_id_creates_no_file(home: Home, instance: str) -> None:
    with pytest.raises(InvalidInputError) as error:
        nodes.register(home, instance, ["a"])
    assert error.value.code == "instance_invalid"
    assert not home.nodes.exists()


def test_empty_enter_command_is_rejected(home: Home) -> None:
    with pytest.raises(InvalidInputError) as error:
        nodes.register(home, INSTANCE, [])
    assert error.value.code == "instance_invalid"
