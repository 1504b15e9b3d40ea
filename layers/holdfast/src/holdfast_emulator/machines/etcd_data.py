"""Create the machines' etcd data directories from one snapshot."""

import subprocess
import uuid
from collections.abc import Sequence
from pathlib import Path
from typing import NamedTuple

from holdfast.runtime.workstation.etcd_binaries import etcd_binary


class NewMember(NamedTuple):
    name: str
    peer_url: str
    data: Path


def restore_members(folder: Path, snapshot: bytes, members: Sequence[NewMember]) -> str:
    """Save the raw `snapshot` in `folder`, restore each member from it, and return the --initial-cluster value."""
    source = folder / "source.db"
    source.write_bytes(snapshot)
    initial_cluster = ",".join(f"{member.name}={member.peer_url}" for member in members)
    token = uuid.uuid4().hex
    for member in members:
        command = [str(etcd_binary("etcdutl")), "snapshot", "restore", str(source), f"--data-dir={member.data}"]
        command += [f"--name={member.name}", f"--initial-cluster={initial_cluster}"]
        command += [f"--initial-cluster-token={token}", f"--initial-advertise-peer-urls={member.peer_url}"]
        subprocess.run(command, capture_output=True, check=True, timeout=60)  # noqa: S603 - our own arguments
        member.data.chmod(0o700)
    return initial_cluster
