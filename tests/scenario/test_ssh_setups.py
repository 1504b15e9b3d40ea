"""If `ssh` works, the README's lines take a backup: twelve set-ups, with the real ssh, ssh-agent, sshd and sudo."""

import shlex
import shutil
import subprocess
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path

import pytest
import yaml

from builders.folder_user import FolderUser
from builders.kubeadm_node import kubeadm_cluster
from builders.node import Node
from builders.waiting import wait_for
from holdfast_emulator.machines.machine import Machine

AUTHORIZED_KEYS = "/home/core/.ssh/authorized_keys"
BACKUP = "holdfast backup run prod-1 --wait"


@dataclass
class Site:
    """`ssh -F config n1` works. Each set-up changes how."""

    node: Machine
    user: FolderUser
    cleanup: ExitStack
    exports: str = ""

    def shell(self, line: str) -> str:
        return self.user.shell(f"{self.exports}{line} 2>&1")

    def configure(self, lines: str) -> None:
        config = self.user.folder / "config"
        config.write_text(f"{lines}\n{config.read_text()}")

    def configure_sshd(self, lines: str) -> None:
        self.node.write("/etc/ssh/sshd_config", f"{lines}\n{self.node.path('/etc/ssh/sshd_config').read_text()}")
        self.node.reboot()

    def jump_host(self, name: str) -> str:
        jump = self.cleanup.enter_context(Node(self.user.folder.parent, name, forwarding=True, sudo="none"))
        self.configure(f"Host {name}\n  HostName {jump.address}\n  Port {jump.ssh_port}")
        with (self.user.folder / "known").open("a") as known:
            known.write(f"[{jump.address}]:{jump.ssh_port} {jump.host_keys[0].public}\n")
        return name

    def start_agent(self) -> None:
        socket = self.user.folder / "agent"
        agent = subprocess.Popen(["ssh-agent", "-D", "-a", socket], stdout=subprocess.DEVNULL)
        self.cleanup.callback(self.cleanup.enter_context(agent).terminate)
        wait_for(socket.exists, "the agent")
        self.exports = f"export SSH_AUTH_SOCK={socket}; "

    def register(self, options: str = "") -> str:
        self.shell("ssh -F config -o BatchMode=yes n1 true")
        output = self.shell(f"holdfast cluster init prod-1 -F config --ssh n1 {options}")
        self.shell("holdfast cluster apply -f prod-1.yaml")
        return output

    @property
    def uses_own_ssh(self) -> bool:
        return "own_ssh" in yaml.safe_load((self.user.folder / "prod-1.yaml").read_text())["transport"]

    @property
    def logins(self) -> int:
        return self.node.path("/var/log/sshd.log").read_text().count("Accepted publickey")


@pytest.fixture
def site(tmp_path: Path) -> Iterator[Site]:
    with kubeadm_cluster(tmp_path / "nodes", members=1, api=True) as cluster, ExitStack() as cleanup:
        yield Site(cluster.nodes[0], FolderUser(tmp_path / "user", cluster.nodes), cleanup)


def agent(site: Site) -> None:
    site.start_agent()
    site.shell("ssh-add key && rm key")


def agent_with_many_keys(site: Site) -> None:
    site.start_agent()
    site.shell("for n in 1 2 3 4 5 6 7 8; do ssh-keygen -qt ed25519 -N '' -f other$n && ssh-add other$n; done")
    site.configure("IdentitiesOnly yes")


def passphrase(site: Site) -> None:
    site.start_agent()
    site.shell("ssh-add key && ssh-keygen -p -N swordfish -f key")


def included_jump_host(site: Site) -> None:
    (site.user.folder / "included").write_text(f"Host n1\n  ProxyJump {site.jump_host('bastion')}\n")
    site.configure(f"Include {site.user.folder}/included")


def forwarding_command(site: Site) -> None:
    site.configure(f"Host n1\n  ProxyCommand ssh -F {site.user.folder}/config -W %h:%p {site.jump_host('bastion')}")


def certificate(site: Site, more: str = "") -> None:
    site.shell(
        "ssh-keygen -qt ed25519 -N '' -f ca && ssh-keygen -yf key >key.pub && ssh-keygen -s ca -I me -n core key.pub"
    )
    site.node.write("/etc/ssh/users.pub", (site.user.folder / "ca.pub").read_text())
    site.node.path(AUTHORIZED_KEYS).write_text("")
    site.configure_sshd(f"TrustedUserCAKeys /etc/ssh/users.pub\n{more}")


def only_certificates(site: Site) -> None:
    certificate(site, "AuthorizedKeysFile none")


def central_keys(site: Site) -> None:
    site.node.write("/etc/ssh/keys/core", site.node.path(AUTHORIZED_KEYS).read_text())
    site.configure_sshd("AuthorizedKeysFile /etc/ssh/keys/%u")


def proxy_command(site: Site) -> None:
    site.configure(f"Host n1\n  ProxyCommand {shutil.which('busybox')} nc %h %p")


def tunnel_by_name(site: Site) -> None:
    """As with Teleport or a cloud's tunnel, only the proxy knows the machine's name."""
    tunnel = shlex.join((str(shutil.which("busybox")), "nc", site.node.address, str(site.node.ssh_port)))
    site.configure(f"Host n1\n  HostName i-0123456789abcdef0\n  HostKeyAlias n1\n  ProxyCommand {tunnel}")
    with (site.user.folder / "known").open("a") as known:
        known.write(f"n1 {site.node.host_keys[0].public}\n")


def two_jump_hosts(site: Site) -> None:
    site.configure(f"Host n1\n  ProxyJump {site.jump_host('outer')},{site.jump_host('inner')}")


WITH_A_KEY = (agent, agent_with_many_keys, passphrase, included_jump_host, forwarding_command, certificate)
WITH_OWN_SSH = (only_certificates, central_keys, proxy_command, tunnel_by_name, two_jump_hosts)
_ALWAYS = (included_jump_host, central_keys)


@pytest.mark.parametrize(
    "set_up",
    [
        pytest.param(each, marks=() if each in _ALWAYS else pytest.mark.exhaustive, id=each.__name__)
        for each in (*WITH_A_KEY, *WITH_OWN_SSH)
    ],
)
def test_the_first_lines_take_a_backup_with_one_login(site: Site, set_up: Callable[[Site], None]) -> None:
    set_up(site)
    output = site.register()
    has_key = "holdfast-prod-1" in site.node.path(AUTHORIZED_KEYS).read_text()
    assert (has_key, "added the key holdfast-prod-1 (SHA256:" in output) == (set_up in WITH_A_KEY,) * 2
    assert (site.uses_own_ssh, "your own ssh, because" in output) == (set_up in WITH_OWN_SSH,) * 2
    assert "agent" not in output
    before, site.exports = site.logins, ""  # as a scheduler, which has no agent

    site.shell(BACKUP)

    assert (site.logins - before, len(site.user.verified_backups())) == (1, 1)


def test_sudo_with_a_password_gets_the_line_for_sudoers(site: Site) -> None:
    site.node.set_sudo("password")
    output = site.shell("! holdfast cluster init prod-1 -F config --ssh n1")
    (line,) = (each for each in output.splitlines() if "NOPASSWD" in each)
    site.node.write("/etc/sudoers", f"{site.node.path('/etc/sudoers').read_text()}{line}\n", mode=0o440)
    site.register()
    assert not site.uses_own_ssh


def test_own_ssh_installs_nothing_and_warns_if_it_needs_the_agent(site: Site) -> None:
    passphrase(site)
    keys = site.node.path(AUTHORIZED_KEYS).read_text()
    assert "only with your agent" in site.register("--own-ssh")
    assert (site.node.path(AUTHORIZED_KEYS).read_text(), list((site.user.data / "credentials").iterdir())) == (keys, [])
    site.exports = ""
    output = site.shell(f"! {BACKUP}")
    assert ("node_access_denied" in output, "may not see your agent" in output) == (True, True)


@pytest.mark.exhaustive
def test_a_cluster_is_restored_through_a_proxy(site: Site) -> None:
    tunnel_by_name(site)
    site.register()
    site.shell(BACKUP)
    site.shell("holdfast restore run prod-1 latest --allow cluster_healthy")
    assert "succeeded" in site.shell("holdfast restore approve latest --confirm prod-1")


@pytest.mark.exhaustive
@pytest.mark.parametrize("options", ["", "--own-ssh"])
def test_a_host_that_allows_one_session_for_each_connection_is_backed_up(site: Site, options: str) -> None:
    site.configure_sshd("MaxSessions 1")
    site.register(options)
    site.shell(BACKUP)
    assert len(site.user.verified_backups()) == 1


@pytest.mark.exhaustive
def test_the_key_survives_a_rebuild_of_authorized_keys_as_on_flatcar(site: Site) -> None:
    site.node.write(f"{AUTHORIZED_KEYS}.d/ignition", site.node.path(AUTHORIZED_KEYS).read_text())
    site.register()
    site.node.run("sh", "-c", f"cat {AUTHORIZED_KEYS}.d/* >{AUTHORIZED_KEYS}")
    assert "succeeded" in site.shell(BACKUP)
