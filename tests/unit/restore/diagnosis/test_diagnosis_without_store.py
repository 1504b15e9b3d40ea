"""`member status` while the store is unreachable."""

import json
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from builders.cluster_life import CLUSTER, ClusterLife, cluster_life
from builders.command_line import holdfast
from doubles.memory_executions import MemoryFunction
from holdfast.errors import PermanentError, TransientError
from holdfast.restore.diagnosis.members import inspect_registered


class CutOff:
    """Services whose every store is unreachable."""

    def __init__(self, services: Any) -> None:
        self._services = services

    def __getattr__(self, name: str) -> Any:
        if name.endswith(("reader", "writer", "grants")):
            raise TransientError("storage_unavailable", "s3.example refused the connection")
        return getattr(self._services, name)


@pytest.fixture
def life(tmp_path: Path) -> Iterator[ClusterLife]:
    with cluster_life(tmp_path) as made:
        made.back_up()
        yield made


def let_the_stack_diagnose(life: ClusterLife, services: Any) -> None:
    def diagnose(payload: str) -> str:
        return inspect_registered(services, json.loads(payload)["cluster"], wait=lambda _: None).model_dump_json()

    life.world.services.diagnoses = MemoryFunction(diagnose)


def status_without_store(life: ClusterLife) -> str:
    services: Any = CutOff(life.world.services)
    return " ".join(holdfast("member", "status", CLUSTER, services=services).stdout.split())


@pytest.mark.parametrize("may_call_the_stack", [True, False])
def test_a_repair_is_shown_with_what_was_not_read(life: ClusterLife, *, may_call_the_stack: bool) -> None:
    let_the_stack_diagnose(life, CutOff(life.world.services))
    if not may_call_the_stack:
        assert life.world.services.diagnoses
        life.world.services.diagnoses.fail("call", PermanentError("functions_refused", "access denied"))
    life.cluster.hosts["n1"].has_kubelet = False

    shown = status_without_store(life)

    assert "kubelet is not running on n1" in shown
    assert "systemctl restart kubelet" in shown
    assert "s3.example refused the connection (storage_unavailable)" in shown


def test_lost_data_gets_no_restore_that_ignores_the_backups(life: ClusterLife) -> None:
    let_the_stack_diagnose(life, CutOff(life.world.services))
    life.cluster.hosts["n1"].data = None

    shown = status_without_store(life)

    assert "This needs a restore" in shown
    assert "no verified backup" not in shown
    assert "holdfast restore" not in shown


def test_a_working_cluster_gets_no_command_that_needs_the_store(life: ClusterLife) -> None:
    let_the_stack_diagnose(life, CutOff(life.world.services))

    shown = status_without_store(life)

    assert "Only the store can show which files or data are missing" in shown
    assert "holdfast timeline" not in shown


def test_a_stack_that_reaches_the_store_gives_the_whole_diagnosis(life: ClusterLife) -> None:
    let_the_stack_diagnose(life, life.world.services)
    life.wipe()

    shown = status_without_store(life)

    assert "holdfast restore run" in shown
    assert "storage_unavailable" not in shown
