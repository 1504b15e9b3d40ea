"""Every command has help, an example and stable JSON keys, and the docs name only commands that exist."""

import json
import re
from datetime import timedelta
from pathlib import Path
from typing import Any

import pytest
import typer

from builders import changes
from builders.command_line import holdfast
from builders.csr_nodes import csr_services
from builders.drill_scene import AMD64, sha256
from builders.drills import drill_record
from builders.fake_node_restores import restorable_cluster
from builders.logged_objects import logged_objects
from builders.machine import BackupMachine
from builders.object_backups import backups_of
from builders.object_restores import scene_with, stored_object
from builders.real_etcd import real_snapshot
from builders.services import START, MemoryServices, services_with
from builders.specs import cluster_spec
from builders.ssh_keys import CLIENT
from holdfast.catalogue.drill_records import write_record
from holdfast.cli.commands import GROUPS, all_commands
from holdfast.cli.files.spec_file import load_cluster_spec
from holdfast.cli.main import app
from holdfast.cli.usage.examples import EXAMPLES
from holdfast.cli.usage.reference import page
from holdfast.common.naming import RUNBOOK, backup_key

ROOT = Path(__file__).resolve().parents[3]
# The top-level keys of `-o json`. Scripts depend on them: keys may be added, but never removed.
KEYS = {
    "cluster init": {"cluster", "file", "secret"},
    "cluster apply": {"applied"},
    "cluster discover": {"rancher", "change", "clusters"},
    "cluster list": {"clusters"},
    "cluster show": {"cluster", "schedule", "watch"},
    "cluster check": {"check"},
    "cluster remove": {"removed"},
    "access apply": {"access"},
    "access show": {"access"},
    "context add": {"context"},
    "context use": {"in_use"},
    "context list": {"contexts", "in_use", "file"},
    "context remove": {"removed"},
    "credentials etcd": {"stored"},
    "credentials script": {"script"},
    "credentials put": {"stored"},
    "credentials kubeconfig": {"stored"},
    "deploy": {"deployment", "changes", "outputs"},
    "outputs": {"outputs"},
    "doctor": {"doctor"},
    "scheduler": {"failures"},
    "copy": {"copy", "round"},
    "recover": {"plan", "applied", "findings"},
    "backup run": {"started"},
    "backup all": {"fleet"},
    "backup adopt": {"started"},
    "backup import": {"started", "backup_id", "upload", "kept", "left_out"},
    "backup list": {"backups", "notes"},
    "backup recent": {"backups", "notes"},
    "backup index": {"written", "gone", "unreadable", "objects"},
    "backup show": {
        "manifest",
        "signature",
        "copy",
        "verification",
        "damage",
        "failed_drill",
        "doubts",
        "hold",
        "locks",
    },
    "backup hold": {"held", "objects", "without_object_lock"},
    "backup unhold": {"released", "objects", "without_object_lock"},
    "backup verify": {"verification", "failed_drill", "lost_bundles", "unchecked_bundles"},
    "backup download": {"path", "manifest", "signature", "files", "commands"},
    "backup signing-key": {"signing_key"},
    "status": {"checked_at", "clusters"},
    "freshness": {"checked_at", "clusters"},
    "evidence sign-off": {"evidence"},
    "evidence verify": {"signature"},
    "evidence accept": {"exception"},
    "evidence sample": {"sample", "unreadable"},
    "report": {"page"},
    "restore plan": {"plan", "digest", "refused", "scripts"},
    "restore run": {"started"},
    "restore status": {"status"},
    "restore approve": {"approval", "next"},
    "restore abort": {"aborted"},
    "restore resume": {"started"},
    "drill run": {"drill"},
    "drill list": {"drills"},
    "drill show": {"drill"},
    "drill tools add": {"tool"},
    "drill tools list": {"tools", "missing"},
    "retention plan": {"plan", "digest", "freed"},
    "retention apply": {"applied"},
    "retention accept": {"accepted"},
    "member status": {"members"},
    "member replace": {"started"},
    "rancher snapshots": {"cluster", "snapshots"},
    "rancher restore": {"cluster", "work", "progress"},
    "rancher save": {"cluster", "work", "progress"},
    "rancher watch": {"cluster", "work", "progress"},
    "csr list": {"csrs"},
    "csr approve": {"started"},
    "runbook": {"runbook"},
    "run list": {"runs"},
    "run show": {"run"},
    "run watch": {"run"},
    "explain": {"explained"},
    "snapshot inspect": {"file", "verdict", "reason", "database"},
    "snapshot salvage": {"file", "salvage"},
    "snapshot diff": {
        "changes",
        "unreadable",
        "other_keys",
        "undecrypted",
        "missing_namespaces",
        "unmatched",
        "damaged_backups",
        "compared",
        "identical",
        "matched",
        "complete",
    },
    "snapshot get": {"apiVersion", "kind", "metadata"},
    "snapshot list": {
        "objects",
        "counts",
        "unreadable",
        "other_keys",
        "hidden",
        "undecrypted",
        "missing_namespaces",
        "unmatched",
        "damaged_backups",
    },
    "object find": {
        "objects",
        "truncated",
        "searched",
        "unindexed",
        "future_dated",
        "other_keys",
        "unlisted",
        "unmatched",
    },
    "object list": {
        "objects",
        "counts",
        "unreadable",
        "other_keys",
        "hidden",
        "undecrypted",
        "missing_namespaces",
        "unmatched",
        "damaged_backups",
    },
    "object history": {"kind", "namespace", "name", "versions", "truncated", "notes"},
    "timeline": {"changes", "cluster_id", "ranges", "gaps", "enabled", "captured_until", "lag_s", "findings"},
    "object get": {"apiVersion", "kind", "metadata"},
    "object extract": {"directory", "objects", "warnings"},
    "object restore": {"started"},
    "object undo": {"started"},
    "object diff": {
        "changes",
        "unreadable",
        "other_keys",
        "undecrypted",
        "missing_namespaces",
        "unmatched",
        "damaged_backups",
        "compared",
        "identical",
        "matched",
        "complete",
    },
    "local up": {"stack"},
    "local down": {"stopped"},
    "local status": {"stack"},
    "demo": {"demo", "page", "kept"},
}
CONTEXTS = {"context add", "context use", "context list", "context remove"}  # tests/unit/cli/test_contexts.py
LOCAL = {"local up", "local down", "local status", "demo", "scheduler", "copy", *CONTEXTS}
# These need AWS APIs that Services lacks, or a Rancher server. Their own tests check their keys.
NEED_AWS = {
    "cluster init",
    "outputs",
    "deploy",
    "doctor",
    "credentials etcd",
    "credentials put",
    "credentials kubeconfig",
    "cluster discover",
}
NEED_RANCHER = {"rancher snapshots", "rancher restore", "rancher save", "rancher watch"}


def options(parameters: list[Any]) -> set[str]:
    return {name for parameter in parameters for name in parameter.opts if name.startswith("--") and name != "--help"}


COMMANDS = all_commands()
GLOBAL = options(typer.main.get_command(app).params)


def test_every_command_has_an_example_with_valid_options() -> None:
    assert set(EXAMPLES) == set(COMMANDS)
    for path, example in EXAMPLES.items():
        assert example.startswith(f"holdfast {path}")
        assert set(re.findall(r" (--[a-z-]+)", example)) <= options(COMMANDS[path].params) | GLOBAL, path


def test_the_command_reference_is_up_to_date() -> None:
    assert (ROOT / "docs" / "reference" / "commands.md").read_text() == page(), "run: make commands-page"


def test_the_command_reference_has_every_command_with_its_options() -> None:
    sections = dict(re.findall(r"^#+ holdfast ([a-z -]+)\n(.*?)(?=^#|\Z)", page(), re.MULTILINE | re.DOTALL))
    for path, command in COMMANDS.items():
        assert options(command.params) <= set(re.findall(r"--[a-z0-9-]+", sections[path])), path


def test_the_summaries_of_help_name_every_command_once() -> None:
    listed = [entry.name for entries in GROUPS.values() for entry in entries]
    assert sorted(listed) == sorted({path.split()[0] for path in COMMANDS})


def test_json_keys_are_recorded_for_every_command() -> None:
    assert set(KEYS) == set(COMMANDS)


def test_every_command_and_option_has_help() -> None:
    for path, command in COMMANDS.items():
        assert command.help, path
        assert [each.opts for each in command.params if options([each]) and not each.help] == [], path


def test_every_command_that_a_hint_or_a_page_names_exists() -> None:
    groups = {command.split()[0] for command in COMMANDS if " " in command}
    pages = [*ROOT.glob("docs/**/*.md"), *ROOT.glob("contributing/*.md"), ROOT / "README.md", ROOT / "template.yaml"]
    sources = [*(ROOT / "layers" / "holdfast" / "src").rglob("*.py"), *pages]
    named = {
        (f"{group} {command}", path.name)
        for path in sources
        for group, command in re.findall(r"(?<!/)\bholdfast ([a-z]+) ([a-z][a-z-]+)\b", path.read_text())
        if group in groups
    }
    assert len(named) > 40
    known = {" ".join(command.split()[:2]) for command in COMMANDS}
    assert {(command, place) for command, place in named if command not in known} == set()


def a_run_and_a_backup() -> tuple[MemoryServices, dict[str, str]]:
    services = services_with()
    outcome = BackupMachine(services).execute("prod-1", START + timedelta(hours=1))
    assert outcome.backup_id
    return services, {"RUN": outcome.run_id, "BACKUP": outcome.backup_id}


def a_restore(command: str) -> tuple[MemoryServices, dict[str, str]]:
    """Return a run in the state that the command needs: waiting for approval, or failed."""
    services, _, backup = restorable_cluster()
    services.bucket.put(backup_key("prod-1", backup, RUNBOOK), b"# By hand\n")
    if command.startswith("restore"):
        changes.begin(services)
        if command == "restore resume":
            changes.end(services, code="restore_disk_short", phase="Restore")
        else:
            changes.wait_for_approval(services)
    return services, {"RUN": changes.RUN, "BACKUP": backup}


ARGUMENTS = {
    "explain": ["stack_missing"],
    "access apply": ["-f", str(ROOT / "docs" / "examples" / "access.yaml")],
    "access show": [],
    "cluster apply": ["-f", str(ROOT / "docs" / "examples" / "cluster.yaml"), "--replace"],
    "cluster list": [],
    "cluster show": ["prod-1"],
    "cluster check": ["prod-1"],
    "cluster remove": ["prod-1"],
    "credentials script": [],
    "backup run": ["prod-1"],
    "backup adopt": ["prod-1"],
    "backup import": ["prod-1", str(ROOT / "tests" / "data" / "kubeadm-b.db.zst"), "--taken-at", "1h ago", "--force"],
    "backup all": [],
    "backup list": ["prod-1"],
    "backup recent": [],
    "backup index": ["prod-1"],
    "backup hold": ["prod-1", "BACKUP", "--reason", "before the move"],
    "backup unhold": ["prod-1", "BACKUP"],
    "backup show": ["prod-1", "BACKUP"],
    "backup verify": ["prod-1", "latest"],
    "backup download": ["prod-1", "BACKUP", "DIR"],
    "backup signing-key": [],
    "restore plan": ["prod-1", "BACKUP", "--allow", "cluster_healthy"],
    "restore run": ["prod-1", "latest"],
    "restore status": ["RUN"],
    "restore approve": ["RUN", "--cluster-id", "prod-1"],
    "restore abort": ["RUN"],
    "restore resume": ["RUN"],
    "drill run": ["prod-1"],
    "drill list": [],
    "drill show": ["prod-1"],
    "drill tools add": ["kube-apiserver", "1.34.3", "--file", "FILE", "--sha256", sha256(AMD64)],
    "drill tools list": [],
    "evidence accept": ["prod-1", "--from", "2026-11", "--to", "2026-11", "--reason", "move"],
    "evidence sample": ["--from", "2026-11", "--to", "2026-11", "--seed", "1"],
    "evidence sign-off": ["FILE", "--reviewer", "Audit", "--html", "FILE"],
    "evidence verify": ["FILE"],
    "retention plan": ["prod-1"],
    "retention apply": ["prod-1", "--yes"],
    "retention accept": ["prod-1", "latest"],
    "member status": ["prod-1"],
    "member replace": ["prod-1", "n3"],
    "csr list": ["prod-1"],
    "csr approve": ["prod-1"],
    "runbook": ["prod-1", "BACKUP"],
    "status": [],
    "recover": [],
    "report": ["--html", "FILE"],
    "freshness": [],
    "run list": ["prod-1"],
    "run show": ["RUN"],
    "run watch": ["RUN"],
    "object diff": ["prod-1", "latest", "latest"],
    "object extract": ["prod-1", "latest", "-n", "ferry", "-o", "DIR"],
    "object restore": ["prod-1", "latest", "-n", "ferry"],
    "object undo": ["RUN", "--cluster", "prod-1"],
    "object find": ["prod-1", "ns/harbour"],
    "object history": ["prod-1", "deploy/web"],
    "timeline": ["prod-1"],
    "object get": ["prod-1", "latest", "sa/default", "-n", "harbour"],
    "object list": ["prod-1", "latest"],
    "snapshot diff": [str(ROOT / "tests" / "data" / f"kubeadm-134-{name}.db.zst") for name in "ab"],
    "snapshot get": [str(ROOT / "tests" / "data" / "kubeadm-134-a.db.zst"), "sa/default", "-n", "harbour"],
    "snapshot list": [str(ROOT / "tests" / "data" / "kubeadm-b.db.zst")],
    "snapshot inspect": [str(ROOT / "tests" / "data" / "kubeadm-b.db.zst")],
    "snapshot salvage": ["DIR", "--out", "FILE"],
}


@pytest.mark.parametrize(
    "command",
    sorted(set(KEYS) - LOCAL - NEED_AWS - NEED_RANCHER),
)
def test_json_output_has_the_recorded_keys(command: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("time.sleep", lambda _: None)
    restores = command.split()[0] in ("restore", "member", "runbook")
    services, names = a_restore(command) if restores else a_run_and_a_backup()
    if command.startswith("csr"):
        services = csr_services()
    if command.startswith("object"):
        services = logged_objects().cluster.services if command == "object history" else backups_of("a")[0]
    if command == "object undo":
        scene = scene_with(stored_object("v1", "ConfigMap", "settings"))
        services, names = scene.services, {"RUN": scene.restore(namespace="shop").run_id}
    if command == "backup adopt":
        place = {"bucket": "rancher", "credentials": "holdfast-store/rancher"}
        services.clusters.put(cluster_spec(own_snapshots=place), replace=True)
    if command == "cluster apply":
        spec = load_cluster_spec(ROOT / "docs" / "examples" / "cluster.yaml")
        assert spec.transport.kind == "ssh"
        services.credentials.put(spec.transport.credentials, json.dumps({"private_key": CLIENT.private}))
    if command in ("freshness", "status"):
        services.clock.advance(timedelta(hours=2))
    names |= {"DIR": str(tmp_path), "FILE": str(tmp_path / "fleet.html")}
    if command.startswith("drill"):
        write_record(services.writer, drill_record("prod-1", names["BACKUP"], START))
        Path(names["FILE"]).write_bytes(AMD64)
    if command == "snapshot salvage":
        (tmp_path / "db").write_bytes(real_snapshot("a")[:-32])
    if command.startswith("evidence"):
        holdfast("evidence", "--from", "2026-11", "--to", "2026-11", "--html", names["FILE"], services=services)
    arguments = [names.get(argument, argument) for argument in ARGUMENTS[command]]
    ended = holdfast(*command.split(), *arguments, "-o", "json", services=services)
    assert ended.code == 0, ended.stderr
    assert set(ended.value) == KEYS[command]
