"""The commands that read objects take kubectl's arguments."""

import pytest

from builders.command_line import holdfast
from builders.object_backups import back_up, config_map, snapshot_of
from builders.services import MemoryServices, services_with
from builders.stored_objects import SNAPSHOT


@pytest.fixture(scope="module")
def services() -> MemoryServices:
    services = services_with()
    back_up(services, snapshot_of(config_map(2, "a", "team-a"), config_map(3, "b", "team-b"), config_map(4, "c")))
    return services


@pytest.mark.parametrize(
    ("arguments", "names"),
    [
        ("list prod-1 latest -n team-a -n shop", "a c"),
        ("list prod-1 latest -n shop -A --kind secret --kind cm", "a b c"),
        ("list prod-1 latest -n team-* --exclude-namespace team-a", "b"),
        ("list prod-1 latest --exclude-kind cm", ""),
        ("get prod-1 latest cm a b -n team-*", "a b"),
        ("get prod-1 latest cm/a cm/c -n other -A", "a c"),
        ("find prod-1 cm,secret ? -n team-a,shop", "a c"),
        ("find prod-1 * --kind cm --exclude-namespace team-*", "c"),
    ],
)
def test_output_name_prints_the_selected_objects(services: MemoryServices, arguments: str, names: str) -> None:
    result = holdfast("object", *arguments.split(), "-o", "name", services=services)
    assert (result.code, sorted(result.stdout.split())) == (0, [f"configmap/{each}" for each in names.split()])


def test_several_objects_are_a_list_and_cluster_scoped_ones_ignore_the_namespace() -> None:
    arguments = ("snapshot", "get", str(SNAPSHOT), "deploy/pilot-desk", "ns/harbour", "-n", "harbour", "-o")
    printed = holdfast(*arguments, "json").value
    assert [printed["kind"], *(each["kind"] for each in printed["items"])] == ["List", "Deployment", "Namespace"]
    assert holdfast(*arguments, "name").stdout == "deployment.apps/pilot-desk\nnamespace/harbour\n"


def test_other_commands_refuse_output_name(services: MemoryServices) -> None:
    result = holdfast("backup", "list", "prod-1", "-o", "name", services=services)
    assert (result.code, result.stdout) == (2, "")
