"""A stand-in for the rke program, which restores a snapshot on hosts that have only Docker.

Based on the source of rancher/rke 1.6 (cmd/etcd.go, cluster/etcd.go, cluster/hosts.go, cluster/state.go,
cluster/validation.go). It reads cluster.yml and the state file next to it, clears the file's currentState, and issues
certificates from its CA. Unreachable hosts are skipped with a warning. It searches the hosts in turn for the snapshot,
restores a member from it on each host, and starts the containers.

etcd's URLs come from `internal_address`, and a bucket in cluster.yml is always unreachable. The clean-up after a
restore then fails on each host that lacks the snapshot as a zip (rancher/rke-tools, main.go).

Not implemented: SSH, other commands, and all settings in cluster.yml except the hosts, release and images.
"""

import json
import logging
from collections.abc import Sequence
from itertools import pairwise
from pathlib import Path

import yaml

from doubles.rke1.node import RkeNode
from doubles.rke1.state import load_authority
from holdfast_emulator.machines.etcd_data import restore_members

_LOG = logging.getLogger("rke")
SNAPSHOTS = "/opt/rke/etcd-snapshots"
# Each rke version supports the releases of its time, and defaults to the newest.
_RELEASES = ("v1.26.8-rancher1-1",)


class RkeError(Exception):
    """The program failed. The message matches the real one's."""


def rke(reachable: Sequence[RkeNode], folder: Path, arguments: Sequence[str]) -> None:
    """Run the program with `arguments`. Hosts that are not in `reachable` count as down."""
    if list(arguments[:2]) != ["etcd", "snapshot-restore"] or "--use-local-state" not in arguments:
        raise RkeError(f"this stand-in does not support: {' '.join(arguments)}")
    options = dict(pairwise(arguments))
    config = Path(options["--config"])
    settings = yaml.safe_load(config.read_text())
    state = config.with_suffix(".rkestate")
    if not state.exists():
        raise RkeError(f"[state] Can not find RKE state file: open {state}: no such file or directory")
    release, images = settings.get("kubernetes_version"), settings.get("system_images", {})
    if release not in _RELEASES and not images.get("etcd"):
        reason = "is an unsupported Kubernetes version and system images are not populated: etcd image is not populated"
        raise RkeError(f"{release} {reason}")
    saved = json.loads(state.read_text())
    state.write_text(json.dumps(saved | {"currentState": {}}))
    hosts = _reachable_hosts(reachable, [each["address"] for each in settings["nodes"] if "etcd" in each["role"]])
    authority = load_authority(saved)
    for host in hosts:
        host.install(authority)
    snapshots = [path for host in hosts if (path := host.path(f"{SNAPSHOTS}/{options['--name']}")).is_file()]
    if not snapshots:
        raise RkeError("failed to start backup server on all etcd nodes")
    initial = restore_members(folder, snapshots[0].read_bytes(), [host.member for host in hosts])
    bucket = (settings.get("services", {}).get("etcd", {}).get("backup_config") or {}).get("s3backupconfig")
    if bucket and not all(host.path(f"{SNAPSHOTS}/{options['--name']}.zip").exists() for host in hosts):
        raise RkeError("[etcd] Failed to restore etcd snapshot: failed to set s3 server")
    if any(each.get("internal_address", each["address"]) != each["address"] for each in settings["nodes"]):
        raise RkeError("[etcd] Failed to bring up Etcd Plane: etcd cluster is unhealthy")
    for host in hosts:
        host.run_containers(initial, ",".join(each.endpoint for each in hosts))


def _reachable_hosts(reachable: Sequence[RkeNode], addresses: Sequence[str]) -> list[RkeNode]:
    by_address = {host.address: host for host in reachable}
    for address in addresses:
        if address not in by_address:
            _LOG.warning("Failed to set up SSH tunneling for host [%s]: no route to host", address)
            _LOG.warning("Removing host [%s] from node lists", address)
    hosts = [by_address[address] for address in addresses if address in by_address]
    if not hosts:
        reason = f"failed to connect to the following etcd host(s) [{' '.join(addresses)}]"
        raise RkeError(f"Cluster must have at least one etcd plane host: {reason}")
    return hosts
