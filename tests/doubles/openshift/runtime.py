"""A host's container runtime. Each container is a record file and a process with its own mounts.

/run/containers/ID.json    a container: its pod, its labels, its process
/run/crictl.fault          may hold "down" (the runtime is unreachable) or "silent" (exec succeeds but does nothing)
/run/kubelet/hold.NAME     while it exists, no container of that name is stopped
/run/kubelet/crash.NAME    while it exists, every container of that name exits as soon as it starts
"""

import json
import os
import subprocess
import uuid
from dataclasses import asdict, dataclass
from functools import cache
from pathlib import Path
from typing import Any

from doubles.openshift.processes import PATH, is_alive

RECORDS = Path("/run/containers")
KNOBS = Path("/run/kubelet")
LOGS = Path("/var/log/containers")
_POD_LOGS = Path("/var/log/pods")
_SLEEP = "exec sleep infinity"
_START = Path(__file__).with_name("scripts") / "container.sh"


@dataclass(frozen=True)
class Container:
    """A container. `pid` is its first process, `env` also applies to exec, and `mounts` are (host, container) paths."""

    id: str
    name: str
    pod: str
    namespace: str
    uid: str
    image: str
    attempt: int
    pid: int
    argv: tuple[str, ...]
    env: dict[str, str]
    mounts: tuple[tuple[str, str], ...]

    @property
    def is_running(self) -> bool:
        """Whether the container's process exists and is not a zombie."""
        return is_alive(self.pid)


def start_container(container: Container) -> tuple[Container, "subprocess.Popen[bytes]"]:
    """Start the container and return it with its process, which outlives the caller."""
    argv, env = list(container.argv), [f"{name}={value}" for name, value in container.env.items()]
    if (KNOBS / f"crash.{container.name}").exists():
        argv = ["/bin/sh", "-c", "exit 1"]
    mounts = [path for pair in container.mounts for path in pair]
    root = f"/run/rootfs/{container.id}"
    LOGS.mkdir(parents=True, exist_ok=True)
    file = LOGS / f"{container.pod}_{container.namespace}_{container.name}.log"
    folder = _POD_LOGS / f"{container.namespace}_{container.pod}_{container.uid}" / container.name
    if not folder.exists():
        folder.mkdir(parents=True)
        (folder / "0.log").symlink_to(file)
    with file.open("ab") as log:
        command = ["unshare", "--mount", "--propagation", "private", "/bin/sh", "-eu", str(_START)]
        command += [root, container.namespace, *mounts, "--", f"PATH={PATH}", *env, *argv]
        if argv[-1].startswith(_SLEEP) and container.name != "etcdctl":
            command = argv  # nothing execs into it, so skip the slow mounts
        process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log, start_new_session=True)
    launched = Container(**{**asdict(container), "pid": process.pid})
    write_record(launched)
    return launched, process


def write_record(container: Container) -> None:
    RECORDS.mkdir(parents=True, exist_ok=True)
    path = RECORDS / f"{container.id}.json"
    path.with_suffix(".new").write_text(json.dumps(asdict(container)))
    path.with_suffix(".new").rename(path)
    identity = (container.id, container.name, container.pod, container.namespace, container.uid)
    line = (*identity, str(container.attempt), str(container.pid), container.image)
    path.with_suffix(".new").write_text("\t".join(line))
    path.with_suffix(".new").rename(path.with_suffix(".line"))


def remove_record(container: Container) -> None:
    for suffix in ("line", "json"):
        (RECORDS / f"{container.id}.{suffix}").unlink(missing_ok=True)


def new_id() -> str:
    return uuid.uuid4().hex + uuid.uuid4().hex


def containers() -> list[Container]:
    """Return all containers, including exited ones until their pod is removed or they are restarted."""
    found = []
    for path in RECORDS.glob("*.json"):
        try:
            found.append(_read_record(path))
        except FileNotFoundError:
            continue
    return sorted(found, key=lambda each: each.id)


@cache
def _read_record(path: Path) -> Container:
    """Read a container's record, which never changes."""
    record: dict[str, Any] = json.loads(path.read_text())
    pairs = tuple((str(source), str(target)) for source, target in record["mounts"])
    return Container(**{**record, "argv": tuple(record["argv"]), "mounts": pairs})


def send_signal(container: Container, signal_number: int) -> None:
    """Send a signal to all of the container's processes."""
    try:
        os.killpg(container.pid, signal_number)
    except ProcessLookupError:
        return
