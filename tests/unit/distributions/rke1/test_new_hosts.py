"""The files and commands for restoring RKE1 onto new hosts, after all the original hosts are lost."""

import json
import re
import subprocess
from collections.abc import Mapping
from pathlib import Path

import pytest
import yaml

from builders import restore_shapes as shapes
from builders.specs import cluster_spec
from doubles.rke1.state import rke_state
from holdfast.distributions import distribution_of, planner_of
from holdfast.distributions.rke1.cluster_file import cluster_file
from holdfast.distributions.rke1.new_hosts import SNAPSHOTS_DIR, rke_restore_commands
from holdfast.errors import PermanentError, RefusedError
from holdfast_emulator.pki import issue_ca

SETTINGS = Path(__file__).with_name("settings.txt")
STATE = rke_state(issue_ca("kube-ca"), ["10.0.0.1"])


def test_state_file_is_converted_to_cluster_yml() -> None:
    settings = yaml.safe_load(cluster_file(json.dumps(STATE).encode()))
    assert settings == {
        "nodes": [
            {
                "address": "10.0.0.1",
                "port": "22",
                "role": ["controlplane", "worker", "etcd"],
                "hostname_override": "r1",
                "user": "core",
                "ssh_key_path": "~/.ssh/id_rsa",
                "labels": {"myTeam": "a"},
            }
        ],
        "services": {
            "etcd": {
                "image": "rancher/mirrored-coreos-etcd:v3.5.1",
                "extra_args": {"election-timeout": "5000", "myArg": "kept"},
                "backup_config": {
                    "enabled": False,
                    "interval_hours": 12,
                    "timeout": 300,
                },
            },
            "kube-api": {
                "service_cluster_ip_range": "10.43.0.0/16",
                "secrets_encryption_config": {"enabled": True},
            },
            "kube-controller": {"cluster_cidr": "10.42.0.0/16"},
        },
        "network": {
            "plugin": "canal",
            "options": {"canal_iface": "eth1"},
            "update_strategy": {"rollingUpdate": {}},
        },
        "system_images": {"canal_flexvol": "rancher/mirrored-calico-pod2daemon-flexvol:v3.22.5"},
        "kubernetes_version": "v1.26.8-rancher1-1",
    }


def uncommented(settings: Mapping[str, object]) -> str:
    """Return cluster.yml after the user has uncommented the bucket."""
    text = cluster_file(json.dumps({"desiredState": {"rkeConfig": settings}}).encode()).decode()
    return re.sub(r"(?m)^( +)# (?=s3backupconfig| )", r"\1", text)


def test_bucket_is_commented_out_and_can_be_put_back() -> None:
    bucket = {"bucketName": "rke", "customCa": "-----BEGIN\nMIIB\n\n-----END\n"}
    settings = {"services": {"etcd": {"backupConfig": {"s3BackupConfig": bucket, "timeout": 300}}}}
    as_written = cluster_file(json.dumps({"desiredState": {"rkeConfig": settings}}).encode())
    assert yaml.safe_load(as_written)["services"]["etcd"]["backup_config"] == {"timeout": 300}
    restored = yaml.safe_load(uncommented(settings))["services"]["etcd"]["backup_config"]["s3backupconfig"]
    assert restored == {"bucket_name": "rke", "custom_ca": bucket["customCa"]}


def test_internal_address_is_kept_only_if_it_differs_from_the_address() -> None:
    nodes = [{"address": "192.0.2.1", "internalAddress": each} for each in ("192.0.2.1", "192.0.2.101")]
    converted = yaml.safe_load(uncommented({"nodes": nodes}))
    assert [each.get("internal_address") for each in converted["nodes"]] == [None, "192.0.2.101"]


def test_every_setting_has_the_name_that_rke_reads() -> None:
    """Each setting is converted on its own, under its parent. Objects that rke reads as JSON are not converted."""
    rows = (line.split() for line in SETTINGS.read_text().splitlines() if not line.startswith("#"))
    wrong = {}
    for name, expected in rows:
        parent, _, key = name.rpartition(".")
        settings = {parent: {key: "set"}} if parent else {key: "set"}
        converted = yaml.safe_load(uncommented(settings))
        (found,) = next(iter(converted.values())) if parent else converted
        if found != expected:
            wrong[name] = found
    assert wrong == {}


def test_values_that_rke_reads_as_json_are_unchanged() -> None:
    limits = {"Limits": [{"Type": "Server", "QPS": 6000, "Burst": 30000, "CacheSize": 4096}]}
    aci = {"nodeSnatRedirectExclude": [{"nodeGroup": "a"}]}
    settings = {
        "services": {"kubeApi": {"eventRateLimit": {"enabled": True, "configuration": limits}}},
        "network": {"aciNetworkProvider": aci},
    }
    converted = yaml.safe_load(cluster_file(json.dumps({"desiredState": {"rkeConfig": settings}}).encode()))
    assert converted["services"]["kube-api"]["event_rate_limit"]["configuration"] == limits
    assert converted["network"]["aci_network_provider"] == {"node_snat_redirect_exclude": [{"nodeGroup": "a"}]}


def test_current_state_is_used_if_desired_state_is_empty() -> None:
    """rke empties half of the state during a restore, and an interrupted restore leaves it empty."""
    interrupted = {"desiredState": {}, "currentState": STATE["desiredState"]}
    assert cluster_file(json.dumps(interrupted).encode()) == cluster_file(json.dumps(STATE).encode())


@pytest.mark.parametrize("text", ["", "null", "{}", "[]", '{"desiredState": {"rkeConfig": 1}}', "[" * 99_999])
def test_state_file_without_configuration_is_rejected(text: str) -> None:
    with pytest.raises(PermanentError, match="state_file_unreadable"):
        cluster_file(text.encode())


def test_commands_are_shown_without_contacting_a_host() -> None:
    spec = cluster_spec(driver="rke1", transport=shapes.spec(shapes.Shape(3)).transport)
    with pytest.raises(RefusedError) as refused:
        planner_of("rke1").precheck(spec, shapes.request(mode="new-hosts"))
    first, *commands = refused.value.hint.splitlines()
    assert "docs/distributions/rke1.md" in first
    assert commands == [
        f"holdfast backup download prod-1 {shapes.BACKUP} prod-1 --new-hosts",
        *distribution_of("rke1").new_host_commands(spec, "prod-1"),
    ]
    planner_of("rke1").precheck(spec, shapes.request())


@pytest.mark.parametrize("user", ["root", "core"])
def test_snapshot_is_uploaded_readable_only_by_root(tmp_path: Path, user: str) -> None:
    """Runs the printed command, with fakes of ssh and sudo."""
    spec = cluster_spec(driver="rke1", transport=shapes.spec(shapes.Shape(1)).transport)
    spec = spec.model_copy(update={"transport": spec.transport.model_copy(update={"user": user})})
    folder = tmp_path / "it's here"
    folder.mkdir()
    (folder / "snapshot.db").write_bytes(b"a database")
    (tmp_path / "ssh").write_text('#!/bin/sh\n[ "$1" = "$WANTED" ] || exit 9\nexec sh -c "$2"\n')
    (tmp_path / "sudo").write_text('#!/bin/sh\n[ "$WANTED" != root@n1.example ] || exit 9\nexec "$@"\n')
    for each in ("ssh", "sudo"):
        (tmp_path / each).chmod(0o755)
    command = rke_restore_commands(spec, str(folder))[1].replace(SNAPSHOTS_DIR, f"{tmp_path}/snapshots")
    environment = {"PATH": f"{tmp_path}:/usr/bin:/bin", "WANTED": f"{user}@n1.example"}
    subprocess.run(["sh", "-c", command], env=environment, check=True, timeout=30)
    uploaded = tmp_path / "snapshots/holdfast"
    assert (uploaded.read_bytes(), uploaded.stat().st_mode & 0o777) == (b"a database", 0o600)
