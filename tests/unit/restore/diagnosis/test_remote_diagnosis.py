"""The stack's own diagnosis, for an operator's laptop, for Slack and for the message about a failed backup."""

import json
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from builders.chat_site import ANNA, chat_site
from builders.cluster_life import CLUSTER, ClusterLife, cluster_life
from builders.command_line import holdfast
from builders.role_checks import RoleServices
from doubles.memory_executions import MemoryFunction
from holdfast.adapters.notify.message import body
from holdfast.errors import PermanentError, TransientError
from holdfast.models.access import AccessSpec
from holdfast.restore.diagnosis.members import inspect_registered

VERDICT = "kubelet is not running on n1"


@pytest.fixture
def life(tmp_path: Path) -> Iterator[ClusterLife]:
    """A cluster whose kubelet has stopped, and a function that runs with its own role."""
    with cluster_life(tmp_path) as made:
        role: Any = RoleServices(made.world.services, "DiagnoseFunction")

        def diagnose(payload: str) -> str:
            return inspect_registered(role, json.loads(payload)["cluster"], wait=lambda _: None).model_dump_json()

        made.back_up()
        made.world.services.diagnoses = MemoryFunction(diagnose)
        made.cluster.hosts["n1"].has_kubelet = False
        yield made
        assert role.denied == set()


def test_an_operator_who_may_read_nothing_gets_the_same_output(life: ClusterLife) -> None:
    class Laptop:
        diagnosis_function = life.world.services.diagnosis_function

        def __getattr__(self, name: str) -> Any:
            raise PermanentError("state_access_denied", f"OperatorPolicy does not cover {name}")

    laptop: Any = Laptop()
    shown = holdfast("member", "status", "prod", services=laptop)
    assert VERDICT in shown.stdout
    assert shown.stdout == life.run("member", "status", CLUSTER).stdout


@pytest.mark.parametrize("allowed", [CLUSTER, "test-1"])
def test_slack_shows_the_verdict_within_the_roles_limits(life: ClusterLife, allowed: str) -> None:
    person = {
        "name": "anna",
        "slack": ["T0HOME/U0ANNA"],
        "limited_roles": [{"roles": ["viewer"], "clusters": [allowed]}],
    }
    with chat_site(life.world.services) as chat:
        life.world.services.access.put(AccessSpec.model_validate({"people": [person]}))
        reply = chat.type_command(ANNA, f"member status {CLUSTER}")
    assert (VERDICT in reply) == ("systemctl restart kubelet" in reply) == (allowed == CLUSTER)


def test_the_first_message_about_failing_backups_has_the_verdict(life: ClusterLife) -> None:
    life.wait(days=2)
    first, second = (body(each) for each in life.world.services.notifier.outcomes if each.error)
    assert f"Diagnosis: {VERDICT}" in first
    assert "First command, as root on n1: " in first
    assert "Diagnosis" not in second


def test_the_message_is_sent_if_the_diagnosis_times_out(life: ClusterLife) -> None:
    assert life.world.services.diagnoses
    life.world.services.diagnoses.fail("call", TransientError("functions_unavailable", "read timeout"))
    life.wait(days=1)
    last = life.world.services.notifier.outcomes[-1]
    assert (last.status, last.summary) == ("failed", ())
