"""A store's CA, proxy and header settings reach exactly the scripts that are given one of its URLs."""

import json
from typing import Any

import pytest

from builders.changes import NODES, restore_plan, step
from builders.fake_node_backups import attach_transport, manifest_of, run, three_node_cluster
from builders.phases import phase_scene
from doubles.memory_transports import MemoryTransport
from holdfast.adapters.storage.base import UrlSettings
from holdfast.models.command import Command, CommandResult

SNAPSHOTS = UrlSettings(ca="CA of the snapshots", proxy="http://proxy:3128", put_headers=("x-amz-a: b",))
SECRETS = UrlSettings(ca="CA of the secrets", put_headers=("x-amz-server-side-encryption: aws:kms", "x-amz-c: d"))
SNAPSHOTS_SETTINGS = {"store_ca": SNAPSHOTS.ca, "store_proxy": SNAPSHOTS.proxy, "put_headers": "x-amz-a: b"}
SECRETS_SETTINGS = {"store_ca": SECRETS.ca, "put_headers": "x-amz-server-side-encryption: aws:kms\nx-amz-c: d"}


def store_settings(command: Command) -> dict[str, str]:
    return {name: value for name, value in command.values.items() if name in ("store_ca", "store_proxy", "put_headers")}


def test_backup_scripts_get_the_settings_of_the_store_they_use() -> None:
    services, nodes = three_node_cluster()
    services.grants.settings, services.secrets_grants.settings = SNAPSHOTS, SECRETS
    commands: list[Command] = []
    nodes.on_command = lambda _node, command: commands.append(command)
    attach_transport(nodes)
    manifest_of(services, run(services))
    settings_by_url = {
        name: [store_settings(each) for each in commands if name in each.secrets] for name in ("plan_url", "bundle_url")
    }
    assert settings_by_url == {"plan_url": [SNAPSHOTS_SETTINGS], "bundle_url": [SECRETS_SETTINGS] * 3}
    others = [each for each in commands if not each.secrets]
    assert others
    assert not any(store_settings(each) for each in others)


def test_scripts_get_no_store_settings_by_default() -> None:
    services, nodes = three_node_cluster()
    commands: list[Command] = []
    nodes.on_command = lambda _node, command: commands.append(command)
    attach_transport(nodes)
    manifest_of(services, run(services))
    assert not any(store_settings(each) for each in commands)


@pytest.mark.parametrize(("grant", "wanted"), [("snapshot", SNAPSHOTS_SETTINGS), ("bundle", SECRETS_SETTINGS)])
def test_restore_scripts_get_store_settings_that_are_not_in_the_plan(grant: Any, wanted: dict[str, str]) -> None:
    script = "fetch" if grant == "snapshot" else "fetch_bundle"
    steps = (step("fetch", "Restore", script, undo="forget_new", grant=grant),)
    bundles = {name: f"prod-1/20261120T120000Z-r-1a2b3c/{name}/bundle.tar" for name in NODES}
    scene = phase_scene(restore_plan(steps=steps, bundle_keys=bundles))
    scene.services.grants.settings, scene.services.secrets_grants.settings = SNAPSHOTS, SECRETS
    commands: list[Command] = []

    def program(_where: str, command: Command) -> CommandResult:
        commands.append(command)
        return CommandResult(0, json.dumps({"bytes": 544} if grant == "snapshot" else {"files": 1, "kept": 0}))

    scene.services.transport = MemoryTransport(NODES, program, polls=0)
    scene.run_phase("Restore")
    assert [store_settings(each) for each in commands] == [wanted] * len(NODES)
    assert "store_ca" not in scene.plan.model_dump_json()
