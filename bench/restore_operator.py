"""One checkout's embedded stack, used through that checkout's own command line, as an operator would."""

import json
import os
import pty
import re
import subprocess
import time
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from datetime import datetime
from itertools import pairwise
from pathlib import Path
from typing import Any
from urllib.parse import quote

from bench.outage_lab import TIMEOUT_S
from bench.problem import BenchError
from bench.restore_lab import CLUSTER, KEY
from builders.node_services import spec_over_ssh
from builders.product import client_on
from builders.ssh_keys import CLIENT
from holdfast.runtime.data_folder.folder import DataFolder
from holdfast.runtime.workstation import home
from holdfast_emulator import nodes, stack
from holdfast_emulator.demo.shell import shell_environment
from holdfast_emulator.etcd_member import free_port
from holdfast_emulator.machines.waiting import wait_for
from lab.cluster import KubernetesCluster

_PROMPT = b"Type the cluster id to approve"


@dataclass(frozen=True)
class Operator:
    checkout: Path
    folder: Path
    info: stack.StackInfo

    def _start(self, line: str, **streams: Any) -> subprocess.Popen[bytes]:
        environment = shell_environment(os.environ, self.info, self.folder) | {"AWS_EC2_METADATA_DISABLED": "true"}
        return subprocess.Popen([self.checkout / ".venv/bin/holdfast", *line.split()], env=environment, **streams)

    def holdfast(self, line: str) -> Any:
        """Run a command, and return its JSON. Raises BenchError if it fails."""
        with self._start(f"{line} -o json", stdout=subprocess.PIPE, stderr=subprocess.PIPE) as process:
            output, errors = process.communicate()
        if process.returncode:
            raise BenchError(f"holdfast {line}: {(output + errors).decode()[-3000:]}")
        return json.loads(output)

    def store_ssh_key(self) -> None:
        """Store the key that the lab's machines admit."""
        secret = json.dumps({"private_key": CLIENT.private})
        client_on(self.info, "secretsmanager").create_secret(Name=KEY, SecretString=secret)

    def register(self, cluster: KubernetesCluster, transport: str, **settings: Any) -> None:
        """`settings` are further fields of the cluster file."""
        reach = spec_over_ssh("kubeadm", cluster.nodes, credentials=KEY).transport.model_dump(mode="json")
        if transport == "ssm":
            reach = {"kind": "ssm", "nodes": []}
            for node in cluster.nodes:
                instance = f"mi-{node.ssh_port:017x}"
                nodes.register(home.find(self.checkout, self.folder), instance, node.enter())
                reach["nodes"].append({"name": node.name, "instance": instance})
        file = self.folder / "cluster.json"
        file.write_text(json.dumps({"id": CLUSTER, "driver": "kubeadm", "transport": reach, **settings}))
        self.holdfast(f"cluster apply --replace -f {file}")

    def restore(self, options: str = "", *, command: str = "restore run") -> str:
        """Type `restore run --wait` at a terminal, and answer its prompt at once. Return the run's id."""
        keyboard, terminal = pty.openpty()
        screen, is_approved = b"", False
        with self._start(
            f"{command} {CLUSTER} {options} --wait", stdin=terminal, stdout=terminal, stderr=terminal
        ) as process:
            os.close(terminal)
            while chunk := _read_terminal(keyboard):
                screen += chunk
                if not is_approved and _PROMPT in screen:
                    os.write(keyboard, f"{CLUSTER}\n".encode())
                    is_approved = True
        os.close(keyboard)
        if process.returncode:
            raise BenchError(f"the restore failed: {screen[-3000:].decode(errors='replace')}")
        return self._newest_restore()

    def _newest_restore(self) -> str:
        machine = self.info.outputs["RestoreMachineArn"]
        restores = (each for each in self._executions() if each["stateMachineArn"] == machine)
        return str(max(restores, key=lambda each: each["startDate"])["name"])

    def wait_until_idle(self) -> None:
        """Wait for the backup that follows a restore."""

        def is_idle() -> bool:
            time.sleep(1)
            return all(each["status"] != "RUNNING" for each in self._executions())

        wait_for(is_idle, "the stack's executions", TIMEOUT_S)

    def _executions(self) -> Iterator[dict[str, Any]]:
        states = client_on(self.info, "stepfunctions")
        for machine in states.list_state_machines()["stateMachines"]:
            for page in states.get_paginator("list_executions").paginate(stateMachineArn=machine["stateMachineArn"]):
                yield from page["executions"]

    def costs(self, since: datetime, until: datetime) -> dict[str, float]:
        """Count what would also take time on AWS. Each different function can cost a cold start."""
        histories = client_on(self.info, "stepfunctions").get_paginator("get_execution_history")
        functions, waited_s = [], 0.0
        for execution in (each for each in self._executions() if since <= each["startDate"] <= until):
            events = histories.paginate(executionArn=execution["executionArn"]).search("events")
            for event, following in pairwise(events):
                if event["timestamp"] > until:
                    break
                if event["type"] == "WaitStateEntered":
                    waited_s += (following["timestamp"] - event["timestamp"]).total_seconds()
                task = event.get("taskScheduledEventDetails", {})
                if task.get("resourceType") == "lambda":
                    functions.append(json.loads(task["parameters"])["FunctionName"])
        return {"calls": len(functions), "functions": len(set(functions)), "wait_states_s": waited_s}

    def peak_memory_mb(self) -> float:
        """Return the highest peak of the functions' processes, which stay for minutes after their last call."""
        command = ["pgrep", "--parent", str(self.info.pid), "--full", "bootstrap.py"]
        pids = subprocess.run(command, capture_output=True, text=True, check=True).stdout.split()
        statuses = "".join(Path(f"/proc/{pid}/status").read_text() for pid in pids)
        return max(map(int, re.findall(r"VmHWM:\s*(\d+)", statuses))) / 1024


@dataclass(frozen=True)
class FolderOperator(Operator):
    """Uses a data folder, and not the stack. A command returns only when all of its runs have ended."""

    def _start(self, line: str, **streams: Any) -> subprocess.Popen[bytes]:
        environment = os.environ | {"HOLDFAST_DATA": str(self.folder / "data"), "AWS_EC2_METADATA_DISABLED": "true"}
        return subprocess.Popen([self.checkout / ".venv/bin/holdfast", *line.split()], env=environment, **streams)

    def store_ssh_key(self) -> None:
        DataFolder(self.folder / "data", lambda _: None).close()
        file = self.folder / "data/credentials" / quote(KEY, safe="")
        file.touch(mode=0o600)
        file.write_text(CLIENT.private)

    def _newest_restore(self) -> str:
        approvals = self.folder.glob(f"data/snapshots/{CLUSTER}/runs/*/approval.json")
        return max(approvals, key=lambda each: each.stat().st_mtime).parent.name


def _read_terminal(keyboard: int) -> bytes:
    try:
        return os.read(keyboard, 65536)
    except OSError:  # Linux reports the end of a terminal as EIO
        return b""


@contextmanager
def operator_of(checkout: Path, folder: Path) -> Iterator[Operator]:
    """Deploy a checkout, in which `make setup` has run, with IAM enforced."""
    program, stack_home = checkout / ".venv/bin/holdfast", home.find(checkout, folder)
    if not program.exists():
        raise BenchError(f"{program} does not exist: run make setup in {checkout}")
    settings = {"HOME": folder, "ENVS": checkout / ".local/env", "IAM": "enforce"}
    environment = os.environ | {f"HOLDFAST_LOCAL_{name}": str(value) for name, value in settings.items()}
    command = [str(program), "local", "up", "--port", str(free_port())]
    try:
        result = subprocess.run(command, cwd=checkout, env=environment, capture_output=True, text=True, check=False)
        info = stack.status(stack_home)
        if info is None:
            raise BenchError(f"the stack of {checkout} did not start: {result.stderr}")
        yield Operator(checkout, folder, info)
    finally:
        stack.down(stack_home)
