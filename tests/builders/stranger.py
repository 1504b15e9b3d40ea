"""Someone with only `holdfast` and `ssh`, who follows the advice of `member status --ssh`."""

import json
import os
import subprocess
import sys
from collections.abc import Sequence
from pathlib import Path

from builders.node import USER
from builders.ssh_keys import CLIENT
from builders.waiting import wait_for
from holdfast.models.health import Diagnosis
from holdfast_emulator.machines.machine import Machine

PROGRAMS = Path(sys.executable).parent
WORKS = "the control plane works"
# A power cut leaves a page that was never written: here both meta pages.
POWER_CUT = """systemctl stop kubelet
for id in $(ctr -n k8s.io tasks list -q); do ctr -n k8s.io tasks kill --signal SIGKILL $id; done
while pgrep -x etcd; do sleep 1; done
dd if=/dev/zero of=/var/lib/etcd/member/snap/db bs=4096 count=2 conv=notrunc
systemctl start kubelet"""


class Stranger:
    """`programs` is the folder with `holdfast`. Any lookup of AWS credentials would fail on the unknown profile."""

    def __init__(self, folder: Path, nodes: Sequence[Machine], programs: Path = PROGRAMS) -> None:
        self.folder, self.nodes = folder, {each.name: each for each in nodes}
        self._environment = {
            "PATH": f"{programs}:{os.defpath}",
            "HOME": str(folder),
            "AWS_PROFILE": "unknown",
            "AWS_EC2_METADATA_DISABLED": "true",
        }
        folder.mkdir(exist_ok=True)
        (folder / "key").touch(mode=0o600)
        (folder / "key").write_text(CLIENT.private)
        hosts = (f"Host {each.name}\n  HostName {each.address}\n  Port {each.ssh_port}\n" for each in nodes)
        shared = f"Host *\n  User {USER}\n  IdentityFile {folder}/key\n  UserKnownHostsFile {folder}/known\n"
        (folder / "config").write_text("".join((*hosts, shared)))
        (folder / "known").write_text(
            "".join(f"[{each.address}]:{each.ssh_port} {each.host_keys[0].public}\n" for each in nodes)
        )

    def shell(self, line: str, timeout_s: float = 300) -> str:
        result = subprocess.run(
            ["sh", "-c", line],
            cwd=self.folder,
            env=self._environment,
            input="",
            capture_output=True,
            text=True,
            timeout=timeout_s,
            check=False,
        )
        assert result.returncode == 0, f"{line}\n{result.stdout}{result.stderr}"
        return result.stdout

    def diagnose(self) -> Diagnosis:
        output = self.shell(f"holdfast member status -F config --ssh {' '.join(self.nodes)} -o json")
        return Diagnosis.model_validate(json.loads(output)["members"]["verdict"])

    def wait_for(self, words: str, timeout_s: float = 180) -> Diagnosis:
        """Repeat the command until its summary has these words: an election or a restart may be under way."""
        seen: list[Diagnosis] = []

        def is_reported() -> bool:
            seen.append(self.diagnose())
            return words in seen[-1].summary

        try:
            wait_for(is_reported, words, timeout_s)
        except Exception as error:
            error.add_note(f"the last verdict: {seen[-1:]}")
            raise
        return seen[-1]

    def follow(self, verdict: Diagnosis) -> None:
        """Run the commands, except the last, which checks again."""
        for command in verdict.commands[:-1]:
            for name in command.nodes:
                self.nodes[name].run("sh", "-c", command.line, timeout_s=300)
            if not command.nodes:
                self.shell(command.line)
