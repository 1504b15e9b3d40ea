"""Logins with the user's own ssh, against a real sshd and sudo."""

import os
import pty
import select
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from builders.kubeadm_node import DATA, KubeadmNode, kubeadm_cluster
from builders.node import Node
from builders.ssh_keys import host_key
from builders.stranger import Stranger
from holdfast.adapters.transports.own_ssh import own_ssh
from holdfast.cli.clusters.root_shell import destination, run_over_ssh, ssh_targets
from holdfast.errors import PermanentError
from holdfast.restore.diagnosis.rules.without_stack import Login, Workstation

SECRET = "correct horse"


@pytest.fixture
def node(tmp_path: Path) -> Iterator[KubeadmNode]:
    with kubeadm_cluster(tmp_path / "nodes", 1) as cluster:
        yield cluster.nodes[0]


def prepend(path: Path, text: str) -> None:
    path.write_text(f"{text}\n{path.read_text()}")


def test_hosts_and_jump_hosts_are_read_as_people_type_them() -> None:
    assert ssh_targets(["a,b:22", "u@[2001:db8::1]:22 a"]) == ["a", "ssh://b:22", "ssh://u@[2001:db8::1]:22"]
    route = destination("a", {"proxycommand": "ssh -q -i /key me@jump -W %h:%p"})
    assert (route.jump, route.jump_options) == ("me@jump", ("-i", "/key"))


@pytest.mark.exhaustive
def test_a_reinstalled_machine_gets_the_command_that_forgets_its_old_key(tmp_path: Path) -> None:
    with Node(tmp_path, "n1") as machine:
        user = Stranger(tmp_path / "laptop", [machine])
        known = user.folder / "known"
        known.write_text(known.read_text().replace(machine.host_keys[0].public, host_key("ed25519").public))
        with own_ssh(["n1"], ("-F", f"{user.folder}/config")) as ssh, pytest.raises(PermanentError) as raised:
            ssh.authenticate("n1")
    _, forget, _ = str(raised.value.hint).splitlines()
    user.shell(f"{forget} -f known")
    assert known.read_text() == ""


@pytest.mark.exhaustive
def test_an_open_connection_is_used_and_stays_open(node: KubeadmNode, tmp_path: Path) -> None:
    user = Stranger(tmp_path / "laptop", [node])
    prepend(node.path("/etc/sudoers"), "Defaults log_input")
    prepend(user.folder / "config", f"ControlMaster auto\nControlPath {tmp_path.parent}/m\nControlPersist 60")
    user.shell("ssh -F config n1 true >/dev/null 2>&1; rm key")
    assert run_over_ssh("id -u", "n1", config=user.folder / "config") == b"0\n"
    user.shell("ssh -F config -O exit n1")


@pytest.mark.exhaustive
def test_a_sudo_password_works_in_the_diagnosis_and_in_its_commands(node: KubeadmNode, tmp_path: Path) -> None:
    user = Stranger(tmp_path / "laptop", [node])
    digest = user.shell(f"openssl passwd -6 '{SECRET}'").strip()
    for file, old, new in (("shadow", "core:*", f"core:{digest}"), ("pam.d/sudo", "pam_deny", "pam_unix")):
        node.path(f"/etc/{file}").write_text(node.path(f"/etc/{file}").read_text().replace(old, new))
    node.set_sudo("password")
    options, answers = ("-F", f"{user.folder}/config"), iter(("mistyped", SECRET))
    with own_ssh(["n1"], options) as ssh:
        with pytest.raises(PermanentError, match="password is required"):
            ssh.authenticate("n1")
        ssh.authenticate("n1", ask_password=lambda _: next(answers))
        output = ssh.run_program("n1", "id -u; cat /proc/[0-9]*/cmdline")
    assert (output.startswith("0\n"), SECRET in output) == (True, False)

    node.stop_etcd()
    workstation = Workstation({"n1": Login("n1", needs_sudo=True, needs_password=True)}, options)
    pack = workstation.as_root("n1", "tar", "-czf", "-", "-C", DATA, "member")
    user.shell(
        f"password='{SECRET}'; (echo Welcome; {pack}) >n1.tar.gz && holdfast snapshot salvage n1.tar.gz --out db"
    )


@pytest.mark.exhaustive
def test_prompts_take_turns_and_hide_the_passphrase(node: KubeadmNode, tmp_path: Path) -> None:
    with Node(tmp_path, "jump", forwarding=True, sudo="none") as jump:
        user = Stranger(tmp_path / "laptop", [node, jump])
        prepend(user.folder / "config", "Host n1\n ProxyJump jump")
        user.shell(f"ssh-keygen -q -p -a 1 -P '' -N '{SECRET}' -f key")
        terminal, inner = pty.openpty()
        command = (
            Path(sys.executable).with_name("holdfast"),
            "member",
            "status",
            "-F",
            "config",
            "--ssh",
            "n1",
            "root@n1",
        )
        screen, answered = "", 0
        with subprocess.Popen(
            ("setsid", "--ctty", *command), cwd=user.folder, stdin=inner, stdout=inner, stderr=inner
        ) as process:
            while process.poll() is None:
                if select.select([terminal], [], [], 0.5)[0]:
                    screen += os.read(terminal, 65536).decode(errors="replace")
                elif screen.count("Enter passphrase") > answered:
                    os.write(terminal, f"{SECRET}\n".encode())
                    answered += 1
        os.close(terminal)
        os.close(inner)
    assert (process.returncode, answered, SECRET in screen, "cannot reach" in screen) == (0, 4, False, False)
