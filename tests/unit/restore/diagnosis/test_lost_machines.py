"""If no machine responds, each command says what is unknown, what can be recovered, and how."""

from dataclasses import replace

import pytest

from builders.command_line import holdfast
from builders.fake_node_backups import CLUSTER, attach_transport
from builders.fake_nodes import nodes_spec
from builders.gated_cluster import ALL_NODES, GatedCluster, gated_cluster
from builders.moves import backup_of, recorded
from builders.restore_shapes import Shape
from holdfast.fleet.registry.lost_clusters import find_lost_clusters
from holdfast.models.cluster import SshNode
from holdfast.models.health import Diagnosis
from holdfast.restore.diagnosis.rules.lost_machines import onto_blank_machines
from holdfast.restore.diagnosis.silence import lost_cluster
from unit.restore.outcomes.rules.test_moved_workers import OLD, RECORDED, calling

COMMANDS = [
    "holdfast cluster init prod-1 --update --ssh NEW",
    "holdfast cluster apply --replace -f prod-1.yaml",
    "holdfast restore run prod-1 --new-hosts --wait",
]


@pytest.fixture
def lost() -> GatedCluster:
    cluster = gated_cluster()
    attach_transport(cluster.nodes).unreachable = ALL_NODES
    return cluster


@pytest.mark.parametrize("command", ["member status", "restore plan", "restore run"])
def test_silence_is_a_diagnosis_with_the_commands_for_new_machines(lost: GatedCluster, command: str) -> None:
    if command == "restore run":
        failure = lost.execute(backup=None).error
        assert failure
        error = failure.model_dump()
    else:
        waits = [lambda: lost.wait(seconds=5)] * 50
        result = holdfast(*command.split(), CLUSTER, "-o", "json", services=lost.services, while_waiting=waits)
        error = result.error
    assert error["code"] == "node_unreachable"
    assert "unknown whether the cluster is lost" in error["message"]
    assert f"newest recoverable point is backup {lost.backup}" in error["message"]
    assert "n1: no route to host" in error["message"]
    assert [line.strip() for line in error["hint"].splitlines() if line.strip() in COMMANDS] == COMMANDS


def test_a_machine_that_responds_with_an_error_is_not_called_lost() -> None:
    cluster = gated_cluster()
    cluster.nodes.unreachable = ALL_NODES  # each script fails
    error = cluster.execute(backup=None).error
    assert error
    assert "--new-hosts" not in error.hint


def test_blank_machines_get_the_commands_only_for_a_cluster_whose_own_do_not_respond(lost: GatedCluster) -> None:
    verdict = Diagnosis(cause="files_missing", summary="blank", data="lost", cure="restore_backup")
    advised = onto_blank_machines(verdict, find_lost_clusters(lost.services, "kubeadm"), ["m2"], ["-F", "my config"])
    first = "holdfast cluster init prod-1 --update -F 'my config' --ssh m2"
    assert [each.line for each in advised.commands] == [first, *COMMANDS[1:]]
    assert find_lost_clusters(lost.services, "k3s") == []
    attach_transport(lost.nodes, polls=0)
    assert find_lost_clusters(lost.services, "kubeadm") == []


@pytest.mark.parametrize(
    ("endpoint", "listed", "expected"),
    [
        (OLD, (), " core@192.0.2.10 core@192.0.2.11"),
        (OLD, ("w10",), " core@192.0.2.11"),
        ("https://api.example", (), ""),
    ],
)
def test_the_command_lists_the_workers_that_would_lose_the_api(
    lost: GatedCluster, endpoint: str, listed: tuple[str, ...], expected: str
) -> None:
    backup = backup_of(Shape(1), recorded(Shape(1), "n1", settings=calling("admin.conf", endpoint)))
    assert backup.verified
    database = backup.verified.database.model_copy(update={"workers": RECORDED})
    backup = replace(backup, verified=backup.verified.model_copy(update={"database": database}))
    spec = nodes_spec()
    workers = tuple(SshNode(name=name, host=f"{name}.example") for name in listed)
    spec = spec.model_copy(update={"transport": spec.transport.model_copy(update={"workers": workers})})
    assert lost_cluster(lost.services, spec, backup).commands(["NEW"])[0] == COMMANDS[0] + expected
