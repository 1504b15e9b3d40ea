"""`holdfast cluster` on in-memory services."""

from pathlib import Path
from typing import Any

import pytest

from builders.changes import RUN, begin, end, record_approval, record_step, wait_for_approval
from builders.command_line import holdfast
from builders.messages import mentions
from builders.services import services_with
from builders.specs import cluster_spec
from builders.stores import storage

FILE = """\
id: prod-1
driver: kubeadm
transport:
  kind: etcd
  endpoints: [{endpoint}]
  credentials: holdfast/prod-1/etcd
schedule: {{rate: 6 hours}}
"""


def cluster_file(folder: Path, endpoint: str = "https://10.0.0.1:2379") -> str:
    path = folder / "cluster.yaml"
    path.write_text(FILE.format(endpoint=endpoint))
    return str(path)


def test_apply_stores_the_cluster_and_reports_the_change(tmp_path: Path) -> None:
    services = services_with()
    services.clusters.remove("prod-1")
    result = holdfast("cluster", "apply", "-f", cluster_file(tmp_path), "-o", "json", services=services)
    assert result.code == 0
    assert result.value["applied"]["change"] == "created"
    assert result.value["applied"]["schedule"]["expression"] == "rate(6 hours)"
    assert services.clusters.get("prod-1").driver == "kubeadm"
    again = holdfast("cluster", "apply", "-f", cluster_file(tmp_path), services=services)
    assert again.stdout == "cluster prod-1 unchanged; schedule: rate(6 hours) UTC, within 15 min\n"


def test_apply_refuses_a_taken_id_without_replace(tmp_path: Path) -> None:
    services = services_with()
    file = cluster_file(tmp_path, endpoint="https://192.168.0.9:2379")
    result = holdfast("cluster", "apply", "-f", file, services=services)
    assert result.code == 3
    assert result.stderr.startswith("error[cluster_exists]")
    assert holdfast("cluster", "apply", "-f", file, "--replace", services=services).code == 0


def test_apply_reports_the_line_of_an_error_and_exits_2(tmp_path: Path) -> None:
    path = tmp_path / "cluster.yaml"
    path.write_text(FILE.format(endpoint="https://10.0.0.1:2379") + "retantion: {keep_last: 3}\n")
    result = holdfast("cluster", "apply", "-f", str(path), services=services_with())
    assert result.code == 2
    assert f"{path}:8:1: retantion" in result.stderr


def test_apply_warns_about_an_unusual_schedule_before_storing_it(tmp_path: Path) -> None:
    path = tmp_path / "cluster.yaml"
    path.write_text(FILE.format(endpoint="https://192.168.0.9:2379").replace("rate: 6 hours", 'cron: "* */5 * * *"'))
    services = services_with()
    refused = holdfast("cluster", "apply", "-f", str(path), services=services)
    warning, error, _ = refused.stderr.splitlines()
    assert mentions(warning, "warning:", "300 backups", "newest 30", "half an hour")
    assert error.startswith("error[cluster_exists]")
    stored = holdfast("cluster", "apply", "-f", str(path), "--replace", "-o", "json", services=services)
    assert stored.stderr.splitlines() == [warning]
    assert [f"warning: {each}" for each in stored.value["applied"]["warnings"]] == [warning]


def test_missing_file_exits_2() -> None:
    result = holdfast("cluster", "apply", "-f", "/nowhere.yaml", services=services_with())
    assert result.code == 2
    assert "error[cluster_file_unreadable]" in result.stderr


def test_list_shows_each_cluster_in_a_row() -> None:
    result = holdfast("cluster", "list", services=services_with())
    header, row = result.stdout.splitlines()
    assert header.split() == ["ID", "DRIVER", "TRANSPORT", "SCHEDULE", "RETENTION"]
    assert row.split() == [
        "prod-1",
        "kubeadm",
        "etcd,",
        "2",
        "0",
        "3",
        "*",
        "*",
        "*",
        "Europe/Berlin",
        "the",
        "newest",
        "30",
    ]


def test_show_includes_the_spec_and_the_active_schedule() -> None:
    result = holdfast("cluster", "show", "prod-1", "-o", "json", services=services_with())
    assert result.value["cluster"]["transport"]["credentials"] == "holdfast/prod-1/etcd"
    assert result.value["schedule"] is None


def test_remove_deletes_the_cluster() -> None:
    services = services_with()
    assert holdfast("cluster", "remove", "prod-1", "-o", "json", services=services).value == {"removed": "prod-1"}
    result = holdfast("cluster", "remove", "prod-1", services=services)
    assert result.code == 1
    assert "error[cluster_unknown]" in result.stderr


def test_remove_prompts_for_the_id_only_on_a_terminal() -> None:
    services = services_with()
    result = holdfast("cluster", "remove", "prod-1", services=services, on_prompt=lambda _: "prod-2")
    assert (result.code, result.stderr.count("error[approval_mismatch]")) == (3, 1)
    assert holdfast("cluster", "remove", "prod-1", "--cluster-id", "prod-2", services=services).code == 3
    assert services.clusters.get("prod-1")
    assert holdfast("cluster", "remove", "prod-1", services=services, on_prompt=lambda _: " prod-1\n").code == 0
    assert holdfast("cluster", "remove", "prod-1", "--cluster-id", "prod-1", services=services_with()).code == 0


def no_prompt(question: str) -> str:
    raise AssertionError(question)


def test_remove_is_refused_during_a_restore_without_prompting() -> None:
    services = services_with()
    begin(services)
    wait_for_approval(services)
    for options in ((), ("-o", "json"), ("--cluster-id", "prod-1")):
        result = holdfast("cluster", "remove", "prod-1", *options, services=services)
        assert result.code == 3
        assert f"holdfast restore approve {RUN}" in result.stderr
    assert holdfast("cluster", "remove", "prod-1", services=services, on_prompt=no_prompt).code == 3


def test_restore_can_be_abandoned_by_a_partial_id() -> None:
    services = services_with()
    begin(services)
    record_approval(services)
    record_step(services, "swap")
    end(services, code="restore_tool_failed", phase="Restore")
    assert holdfast("cluster", "remove", "prod-1", services=services).code == 3
    result = holdfast("cluster", "remove", "prod-1", "--abandon", RUN[-6:], services=services)
    assert result.code == 0, result.stderr
    assert f'"{RUN[-6:]}" resolves to run {RUN}' in result.stderr


@pytest.mark.parametrize(
    ("spec", "text"),
    [
        (None, "the installation's storage"),
        ({"folder": "team"}, "the installation's storage/team"),
        (storage(folder="team").model_dump(), "snapshots/team at http://127.0.0.1:9000"),
    ],
)
def test_show_includes_the_storage_location(spec: dict[str, Any] | None, text: str) -> None:
    services = services_with(cluster_spec(storage=spec))
    assert text in holdfast("cluster", "show", "prod-1", services=services).stdout
