"""The choice of the server that is restored first. The others join it as configured."""

from types import SimpleNamespace
from typing import Any

import pytest

from builders import restore_shapes as shapes
from holdfast.catalogue.rules.chosen_backup import ChosenBackup
from holdfast.distributions.k3s.roles import Roles
from holdfast.models.node import EtcdLayout, NodeSurvey
from holdfast.models.restore import ChangeRequest

BACKUP = shapes.backup(shapes.Shape(3))


def server(number: int, **own: str) -> NodeSurvey:
    layout = EtcdLayout(
        name=f"n{number}",
        data_dir="/d",
        host_data_dir="/d",
        client_urls=(f"https://192.0.2.{number}:2379",),
        ca="/ca",
        cert="/cert",
        key="/key",
        container=False,
    )
    return shapes.survey(shapes.Shape(3), f"n{number}").model_copy(update={"etcd": layout, "own": own})


def roles_of(*servers: NodeSurvey, mode: str = "etcd", backup: ChosenBackup = BACKUP) -> Roles:
    request = ChangeRequest.model_validate({"cluster": "prod-1", "backup": shapes.BACKUP, "mode": mode})
    return Roles.of(servers, backup, request)


def joining(url: str, **extra: str) -> dict[str, str]:
    return {"joins": "yes", "joined": url} | extra


@pytest.mark.parametrize(
    ("own", "first"),
    [
        ([joining("https://n2:6443"), {"joins": "no"}, joining("https://n2:6443")], "n2"),
        ([joining("https://lb.example.com:6443")] * 3, "n1"),
        ([joining("https://lb:6443"), joining("https://lb:6443", **{"cluster-init": "true"}), joining("")], "n2"),
        ([joining("https://192.0.2.3:6443")] * 3, "n3"),
    ],
    ids=["one does not join", "a load balancer", "cluster-init", "all join the same server"],
)
def test_first_server_is_the_one_that_the_others_can_join(own: list[dict[str, str]], first: str) -> None:
    roles = roles_of(*(server(number, **each) for number, each in enumerate(own, start=1)))
    assert roles.first
    assert (roles.first.node, roles.guessed) == (first, False)


def old_backup(*own: dict[str, str]) -> ChosenBackup:
    """Return a backup from release 2c2b2a0, whose surveys missed a quoted --server argument."""
    surveys = tuple(server(number, **each) for number, each in enumerate(own, start=1))
    plan: Any = SimpleNamespace(surveys=surveys)
    return ChosenBackup(BACKUP.state, BACKUP.manifest, BACKUP.verified, plan)


def test_backup_with_a_wrong_survey_can_be_restored_on_new_servers() -> None:
    new = tuple(server(number) for number in (1, 2, 3))
    misread = {"joins": "no", "token": "set"}
    roles = roles_of(*new, mode="new-hosts", backup=old_backup(misread, misread, misread))
    assert roles.first
    assert (roles.first.node, roles.guessed) == ("n1", True)
    generated = old_backup(misread, misread | {"token": "generated"}, misread)
    roles = roles_of(*new, mode="new-hosts", backup=generated)
    assert roles.first
    assert roles.first.node == "n2"
