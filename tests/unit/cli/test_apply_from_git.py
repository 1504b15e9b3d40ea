"""`holdfast cluster apply` with a repository's files, and options that are repeated."""

from pathlib import Path
from typing import Any

import pytest
import yaml

from builders.audit_fleet import empty_fleet
from builders.command_line import CliResult, holdfast
from builders.services import MemoryServices
from builders.specs import cluster_spec
from holdfast.cli.commands import all_commands
from holdfast.errors import PermanentError, TransientError

TRANSPORT = cluster_spec().transport.model_dump(mode="json", exclude_defaults=True) | {"kind": "etcd"}
EXAMPLES = Path(__file__).parents[3] / "docs" / "examples"


def text_of(cluster: str, **fields: Any) -> str:
    spec = {"id": cluster, "driver": "kubeadm", "transport": TRANSPORT, "schedule": {"cron": "0 2 * * *"}}
    return str(yaml.safe_dump(spec | fields, sort_keys=False))


def write(folder: Path, cluster: str, **fields: Any) -> Path:
    (path := folder / f"{cluster}.yaml").write_text(text_of(cluster, **fields))
    return path


def apply(services: MemoryServices, *arguments: object) -> CliResult:
    return holdfast("cluster", "apply", *map(str, arguments), services=services)


def registered(services: MemoryServices) -> list[str]:
    return sorted(each.id for each in services.clusters.list())


@pytest.mark.parametrize("form", ["repeated", "glob", "folder", "documents", "twice"])
def test_every_way_to_name_several_clusters_registers_all(tmp_path: Path, form: str) -> None:
    services, a, b = empty_fleet(), write(tmp_path, "a-1"), write(tmp_path, "b-1")
    both = tmp_path / ".both"
    both.write_text(
        f"# fleet\n---\n{a.read_text()}--- # second\n{b.read_text()}---\n", newline="\r\n", encoding="utf-16"
    )
    arguments = {
        "repeated": ("-f", a, "-f", b),
        "glob": ("-f", a, b),
        "folder": ("-f", tmp_path),
        "documents": ("-f", both),
        "twice": ("-f", tmp_path, "-f", a),
    }
    assert apply(services, *arguments[form]).code == 0
    assert registered(services) == ["a-1", "b-1"]


def test_one_invalid_file_stops_all_and_every_error_has_its_line(tmp_path: Path) -> None:
    services, first = empty_fleet(), text_of("b-1")
    write(tmp_path, "a-1")
    (tmp_path / "b.yaml").write_text(f"{first}---\n{text_of('c-1', driver='kubeadn')}")
    (tmp_path / "d.yml").write_text(text_of("a-1"))
    result = apply(services, "-f", tmp_path)
    assert (result.code, registered(services)) == (2, [])
    assert f"b.yaml:{first.count('\n') + 3}:" in result.stderr
    assert "a-1 is already defined in" in result.stderr


def test_a_file_that_the_registry_refuses_stops_all(tmp_path: Path) -> None:
    services = empty_fleet()
    apply(services, "-f", write(tmp_path, "b-1"))
    write(tmp_path, "a-1")
    write(tmp_path, "b-1", driver="openshift")
    result = apply(services, "-f", tmp_path, "-o", "json")
    assert (result.error["code"], registered(services)) == ("cluster_exists", ["b-1"])


def test_a_failure_partway_says_what_is_left_and_a_second_run_finishes(tmp_path: Path) -> None:
    services = empty_fleet()
    write(tmp_path, "a-1", schedule=None)
    write(tmp_path, "b-1")
    services.schedules.fail("apply", TransientError("scheduler_unavailable", "throttled"))
    result = apply(services, "-f", tmp_path)
    assert (result.code, registered(services)) == (1, ["a-1"])
    assert "Applied so far: a-1" in " ".join(result.stderr.split())
    assert (apply(services, "-f", tmp_path).code, registered(services)) == (0, ["a-1", "b-1"])


def test_a_groups_schedule_can_move_to_another_cluster_in_one_commit(tmp_path: Path) -> None:
    services, leads = empty_fleet(), {"cron": "0 2 * * *", "group": True}
    for schedules in ((None, leads), (leads, None)):
        for cluster, schedule in zip(("a-1", "b-1"), schedules, strict=True):
            write(tmp_path, cluster, group="shops", schedule=schedule)
        assert apply(services, "-f", tmp_path).code == 0
    assert (bool(services.schedules.get("a-1")), services.schedules.get("b-1")) == (True, None)
    write(tmp_path, "b-1", group="shops", schedule=leads)
    assert apply(services, "-f", tmp_path, "--validate", "-o", "json").error["code"] == "group_scheduled"


def test_a_folder_names_what_it_does_not_cover_and_removes_nothing(tmp_path: Path) -> None:
    services = empty_fleet()
    (tmp_path / "old").mkdir()
    apply(services, "-f", write(tmp_path / "old", "retired-1"))
    write(tmp_path, "a-1")
    result = apply(services, "-f", tmp_path, "-o", "json")
    assert (result.value["without_file"], registered(services)) == (["retired-1"], ["a-1", "retired-1"])
    assert "old was not read" in result.stderr


def test_validation_needs_no_aws(tmp_path: Path) -> None:
    result = holdfast("cluster", "apply", "-f", str(write(tmp_path, "a-1")), "--validate")
    assert (result.code, result.stdout) == (0, "cluster a-1 is valid\n")


def test_a_dry_run_shows_drift_and_the_apply_repairs_it(tmp_path: Path) -> None:
    services, file = empty_fleet(), write(tmp_path, "a-1")
    apply(services, "-f", file)
    wanted = services.schedules.get("a-1")
    assert wanted is not None
    services.schedules.apply(wanted.model_copy(update={"enabled": False}))
    assert "changed in EventBridge: enabled" in apply(services, "-f", file, "--dry-run").stdout
    services.schedules.remove("a-1")
    assert "would be repaired" in apply(services, "-f", file, "--dry-run").stdout
    assert "a-1 repaired" in apply(services, "-f", file).stdout
    assert (services.schedules.get("a-1"), "unchanged" in apply(services, "-f", file).stdout) == (wanted, True)


@pytest.mark.parametrize("output", ["yaml", "json"])
@pytest.mark.parametrize(
    "example", [each for each in sorted(EXAMPLES.glob("*.yaml")) if "\ndriver:" in each.read_text()]
)
def test_what_show_prints_can_be_applied(tmp_path: Path, example: Path, output: str) -> None:
    services = empty_fleet()
    for method in ("ssh_key", "kubernetes", "etcd_tls", "store_keys"):  # like a pipeline, which may read no secret
        setattr(services.credentials, method, deny)
    first = apply(services, "-f", example, "-o", "json")
    cluster = first.value["applied"]["cluster_id"]
    (shown := tmp_path / "shown").write_text(
        holdfast("cluster", "show", cluster, "-o", output, services=services).stdout
    )
    assert apply(services, "-f", shown, "-o", "json").value["applied"]["change"] == "unchanged"


def deny(_name: str) -> None:
    raise PermanentError("secret_access_denied", "denied")


def test_repeated_groups_add_up_and_other_options_warn(tmp_path: Path) -> None:
    services = empty_fleet()
    apply(services, "-f", *(write(tmp_path, f"{group}-1", group=group) for group in "abc"))
    result = holdfast("status", "--group", "a", "--group=b", "-o", "yaml", "-o", "json", services=services)
    assert [each["cluster_id"] for each in result.value["clusters"]] == ["a-1", "b-1"]
    assert result.stderr == "warning: --output takes one value, but was given 2; using the last\n"


def test_no_command_drops_a_repeated_option_silently(capsys: pytest.CaptureFixture[str]) -> None:
    for name, command in all_commands().items():
        context = command.context_class(command)
        for option in (each for each in command.params if each.param_type_name == "option" and not each.is_flag):
            values, _, _ = command.make_parser(context).parse_args([option.opts[0], "a", option.opts[0], "b"])
            is_warned = "warning" in capsys.readouterr().err
            assert (values[option.name], is_warned) in ((["a", "b"], False), ("a,b", False), ("b", True)), name
