"""K3s and RKE2 test servers. Each has a real etcd member at the usual paths, and a stand-in binary (programs/k3s.sh).
A K3s server without `cluster-init` runs on a real SQLite database instead (kine.py).

Not simulated: Kubernetes itself, the supervisor port, S3 and the encryption of bootstrap data. Bootstrap data is stored
in plain text under its real etcd key. That key is derived from the token, so a wrong token does not find the data.
"""

import hashlib
import json
import random
import shutil
import sys
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Literal

import yaml

from holdfast.models.credentials import EtcdTls
from holdfast.models.etcd import EtcdFacts
from holdfast_emulator.machines.etcd_data import NewMember, restore_members
from holdfast_emulator.machines.kubeadm import program
from holdfast_emulator.machines.machine import Machine
from holdfast_emulator.machines.members import EtcdAccessMixin
from holdfast_emulator.pki import CertificateAuthority, issue_ca

Product = Literal["k3s", "rke2"]
# How a server is configured:
#   file         a plain config.yaml
#   quoted       a config.yaml with quoted keys and values, as kube-hetzner writes it
#   rancher      Rancher's JSON in config.yaml.d
#   unit         arguments in the systemd unit and an environment file, as get.k3s.io writes them
#   shared       like "unit", but all servers join through one name, as with a load balancer
#   environment  a file of environment variables
ConfigStyle = Literal["file", "quoted", "rancher", "unit", "shared", "environment"]
PASSWORD = "7d1f-the-password-of-the-servers"  # noqa: S105 - test value
# Files that the settings name, outside the usual folders.
AGENT_TOKEN_FILE, AUDIT_POLICY = "/etc/secrets/agent-token", "/etc/kubernetes/audit-policy.yaml"
_PROXY = "HTTPS_PROXY=http://127.0.0.1:1\nNO_PROXY=127.0.0.0/8\n"
_INSTALLATION = "/etc/k3s-stand-in"  # the stand-in's own files
_SHARED_NAME = "api.cluster.example"  # the load balancer's name
_ENCRYPTION = (
    '{"kind":"EncryptionConfiguration","resources":[{"providers":[{"aescbc":{"keys":[{"name":"aescbckey"}]}}]}]}'
)
# The settings that go in environment files, each with its variable's suffix (URL for K3S_URL). K3s and RKE2 accept
# more variables than these.
_VARIABLES = {"server": "URL", "token": "TOKEN"}
_SERVICE = """[Unit]
Description={product} server
After=network-online.target

[Install]
WantedBy=multi-user.target

[Service]
Type=notify
EnvironmentFile=-/etc/default/%N
EnvironmentFile=-/etc/sysconfig/%N
EnvironmentFile=-/etc/systemd/system/%N.service.env
KillMode=process
Restart=always
ExecStart=/usr/local/bin/{product} \\
    server{arguments}
"""
_BOOT = """#!/bin/sh
for unit in /etc/systemd/system/multi-user.target.wants/*.service; do
	[ ! -e "$unit" ] || systemctl start "$(basename "$unit" .service)"
done
"""


class Server(Machine):
    """A server with the data directory `data`. On a new server, the program is installed but has never run."""

    def __init__(self, folder: Path, name: str, address: str, product: Product, data: str, public_key: str) -> None:
        super().__init__(folder, name, public_key, address=address)
        self.product, self.data = product, data
        self.unit = "k3s" if product == "k3s" else "rke2-server"
        self.member = f"{name}-4f1c2a9b"

    @property
    def etcd(self) -> str:
        return f"{self.data}/server/db/etcd"

    @property
    def endpoint(self) -> str:
        return f"https://{self.address}:2379"

    @property
    def peer_url(self) -> str:
        return f"https://{self.address}:2380"

    @property
    def encryption_file(self) -> str:
        return f"{self.data}/server/cred/encryption-config.json"

    @property
    def service_file(self) -> str:
        """The unit file's path. On RKE2, the package installs this file."""
        folder = "/etc/systemd/system" if self.product == "k3s" else "/opt/systemd/system"
        return f"{folder}/{self.unit}.service"

    def point_load_balancer_at(self, first: str) -> None:
        """Point the load balancer's name at `first`, the only server that is up when the others join."""
        self.write("/etc/hosts", f"127.0.0.1 localhost {self.name}\n{first} {_SHARED_NAME}\n")

    def install(self, authority: CertificateAuthority, release: str = "") -> None:
        """Install the program, its systemd unit and etcd's certificates.

        A real server would issue these certificates itself, from the CAs in the database.
        K3s's installer enables the service at boot; RKE2's does not.
        """
        server, client = authority.issue_member(self.name, address=self.address), authority.issue_client()
        files = {f"{_INSTALLATION}/tls/{side}-ca.crt": authority.certificate for side in ("server", "peer")}
        for name, pair in {"server-client": server, "peer-server-client": server, "client": client}.items():
            files |= {
                f"{_INSTALLATION}/tls/{name}.crt": pair.certificate,
                f"{_INSTALLATION}/tls/{name}.key": pair.key,
            }
        files |= {
            f"{_INSTALLATION}/release": release or f"v1.31.3+{self.product}1",
            f"{_INSTALLATION}/etcd": self._etcd_configuration("/@data@/server/tls/etcd"),
        }
        for path, text in files.items():
            self.write(path, text, mode=0o600)
        parts = ("k3s_settings", "k3s_snapshots", "k3s")
        programs = {self.product: "".join(map(program, parts))} | {
            name: program(name) for name in ("systemctl", "journalctl")
        }
        if self.product == "rke2":
            programs["rke2-killall.sh"] = program("rke2-killall")
            self.write(f"{self.data}/bin/kubectl", '#!/bin/sh\nexec rke2 kubectl "$@"\n', mode=0o755)
        for name, text in programs.items():
            self.write(f"/usr/local/bin/{name}", text, mode=0o755)
        for folder in ("without-etcd", "on-sqlite"):
            self.path(f"/opt/k3s-stand-in/{folder}").mkdir(parents=True)
        for name, target in {
            "k3s-server": "/opt/etcd/etcd",
            "without-etcd/k3s-server": "/usr/bin/tail",
            "on-sqlite/k3s-server": "/opt/python/bin/python{}.{}".format(*sys.version_info),
            "kube-apiserver": "/usr/bin/tail",
        }.items():
            self.path(f"/opt/k3s-stand-in/{name}").symlink_to(target)
        self.write("/etc/boot.d/enabled-units", _BOOT, mode=0o755)
        self.write_service()

    def write_service(self, *arguments: str) -> None:
        """Write the unit with each argument quoted on its own line, as get.k3s.io does."""
        text = "".join(f" \\\n\t'{each}'" for each in arguments)
        self.write(self.service_file, _SERVICE.format(product=self.product, arguments=text))

    def enable(self) -> None:
        """Start the service at boot."""
        link = self.path(f"/etc/systemd/system/multi-user.target.wants/{self.unit}.service")
        link.parent.mkdir(parents=True, exist_ok=True)
        link.symlink_to(self.service_file)

    def configure(self, join_address: str, initial_cluster: str, form: ConfigStyle = "file") -> None:
        """Configure the server as an installer would. `join_address` is the address of the server to join."""
        port, token = 6443 if self.product == "k3s" else 9345, f"K10{0:064}::server:{PASSWORD}"
        settings = {"cluster-cidr": "10.52.0.0/16", "token": token}
        settings |= {"agent-token-file": AGENT_TOKEN_FILE, "kube-apiserver-arg": f"audit-policy-file={AUDIT_POLICY}"}
        if self.data != f"/var/lib/rancher/{self.product}":
            settings["data-dir"] = self.data
        if form == "shared":
            settings["server"] = f"https://{_SHARED_NAME}:{port}"
        elif join_address != self.address:
            settings["server"] = f"https://{join_address}:{port}"
        else:
            settings["cluster-init"] = "true"
            if form in ("file", "quoted"):
                settings.pop("token")  # the server generated its own
        files = {
            f"{self.data}/server/token": f"{token}\n",
            self.encryption_file: _ENCRYPTION,
            AGENT_TOKEN_FILE: "the-password-of-the-agents\n",
            AUDIT_POLICY: "kind: Policy\n",
            "/etc/rancher/node/password": f"the password of {self.name}\n",
            f"{_INSTALLATION}/initial": initial_cluster,
        }
        for path, text in (files | self._settings_files(settings, form)).items():
            self.write(path, text, mode=0o600)

    def _settings_files(self, settings: dict[str, str], form: ConfigStyle) -> dict[str, str]:
        """Return the files that hold `settings`, in the configuration style `form`."""
        folder = f"/etc/rancher/{self.product}"
        if form == "rancher":
            return {f"{folder}/config.yaml.d/50-rancher.yaml": json.dumps(settings, indent=2)}
        if form in ("unit", "shared", "environment"):
            names = tuple(_VARIABLES) if form == "environment" else ("token",)
            variables = _PROXY + "".join(
                f"{self.product.upper()}_{_VARIABLES[name]}='{settings.pop(name)}'\n"
                for name in names
                if name in settings
            )
            if form == "environment":
                return {
                    # Only the unit names the environment file. Neither systemd nor a survey reads /opt/systemd.
                    f"/etc/systemd/system/{self.unit}.service": self.path(self.service_file).read_text(),
                    f"/etc/default/{self.unit}": variables,
                    f"{folder}/config.yaml": yaml.safe_dump(settings),
                }
            settings.pop("cluster-init", None)
            flags = ["--cluster-init"] if "server" not in settings else []
            settings["node-ip"] = self.address  # the program would pick a different address
            self.write_service(*flags, *(part for name, value in settings.items() for part in (f"--{name}", value)))
            return {f"/etc/systemd/system/{self.unit}.service.env": variables}
        quote = '"' if form == "quoted" else ""
        lines = (f"{quote}{name}{quote}: {quote}{value}{quote}\n" for name, value in settings.items())
        return {f"{folder}/config.yaml": "".join(lines)}

    def break_program(self, how: str) -> None:
        """Inject a fault (see programs/k3s.sh); "" clears it."""
        self.write("/run/server.fault", how)

    def processes(self, name: str) -> list[str]:
        """Return the PIDs, inside the machine, of processes with this name."""
        output = self.run("sh", "-c", 'grep -lx "$0" /proc/[0-9]*/comm || true', name)
        return [line.split("/")[2] for line in output.splitlines()]

    def token(self) -> str:
        """The server token, or "" if it is missing."""
        path = self.path(f"{self.data}/server/token")
        return path.read_text() if path.exists() else ""

    def snapshots(self) -> list[str]:
        folder = self.path(f"{self.data}/server/db/snapshots")
        return sorted(path.name for path in folder.glob("*"))

    def move_etcd(self, *, wal: str, data: str = "") -> None:
        """Give a stopped server's etcd other folders with `etcd-arg`, which K3s merges into etcd's configuration."""
        settings = {"wal-dir": wal} | ({"data-dir": data} if data else {})
        self.path(wal).parent.mkdir(parents=True, exist_ok=True)
        shutil.move(self.path(f"{self.etcd}/member/wal"), self.path(wal))
        if data:
            self.path(data).mkdir(mode=0o700, parents=True)
            shutil.move(self.path(f"{self.etcd}/member"), self.path(f"{data}/member"))
        arguments = {"etcd-arg": [f"{name}={value}" for name, value in settings.items()]}
        self.write(f"/etc/rancher/{self.product}/config.yaml.d/etcd.yaml", yaml.safe_dump(arguments))
        installed = self.path(f"{_INSTALLATION}/etcd")
        installed.write_text(yaml.safe_dump(yaml.safe_load(installed.read_text()) | settings))

    def install_agent(self, server_address: str) -> None:
        """Make it an agent that has joined. RKE2's packages install both units, and K3s's installer only one."""
        unit = f"/etc/systemd/system/{self.product}-agent.service"
        self.write(unit, f"[Service]\nEnvironmentFile=-{unit}.env\nExecStart=/usr/bin/sleep infinity\n")
        if self.product == "k3s":
            self.path(self.service_file).unlink()
            self.write(f"{unit}.env", f"K3S_URL='https://{server_address}:6443'\n", mode=0o600)
        else:
            self.write("/etc/rancher/rke2/config.yaml", f"server: https://{server_address}:9345\n", mode=0o600)
        self.write(f"{self.data}/agent/kubelet.kubeconfig", "apiVersion: v1\nkind: Config\n", mode=0o600)

    def _etcd_configuration(self, tls: str) -> str:
        """Return etcd's configuration, with the fields that K3s writes."""
        trust = {
            "cert-file": f"{tls}/server-client.crt",
            "key-file": f"{tls}/server-client.key",
            "client-cert-auth": True,
            "trusted-ca-file": f"{tls}/server-ca.crt",
        }
        return yaml.safe_dump(
            {
                "name": self.member,
                "data-dir": "/@data@/server/db/etcd",
                "listen-client-urls": self.endpoint,
                # K3s listens on 127.0.0.1 here, which the test servers would have to share.
                "listen-client-http-urls": f"https://{self.address}:2382",
                "advertise-client-urls": self.endpoint,
                "listen-peer-urls": self.peer_url,
                "initial-advertise-peer-urls": self.peer_url,
                "client-transport-security": trust,
                "peer-transport-security": dict(trust),  # a copy, or YAML would emit an alias
                "logger": "zap",
            }
        )


@dataclass
class ServerCluster(EtcdAccessMixin):
    nodes: tuple[Server, ...]
    authority: CertificateAuthority
    tls: EtcdTls
    folder: Path
    public_key: str

    def is_healthy(self, facts: EtcdFacts) -> bool:
        voters = [member for member in facts.members if not member.is_learner]
        return super().is_healthy(facts) and len(voters) == len(self.nodes)

    def write_keys(self, encryption: str) -> None:
        """Write the encryption keys to the database, as a server does when it creates or rotates them."""
        key = f"/bootstrap/{hashlib.sha256(PASSWORD.encode()).hexdigest()[:12]}"
        self.writer().put_many([(key.encode(), f"{int(time.time())}\n{encryption}".encode())])

    def rotate_keys(self) -> str:
        """Simulate `secrets-encrypt rotate-keys` in the database and on every server. Return the old configuration."""
        rotated = _ENCRYPTION.replace("aescbckey", "aescbckey-of-today")
        self.write_keys(rotated)
        for node in self.nodes:
            node.write(node.encryption_file, rotated, mode=0o600)
        return _ENCRYPTION

    def destroy(self) -> None:
        """Destroy every machine and its files."""
        for node in self.nodes:
            node.stop()
            shutil.rmtree(node.folder)

    def replace(self, release: str = "", only: str = "") -> None:
        """Create new machines with the old names and addresses, with the program installed but never started."""
        self.nodes = tuple(
            Server(self.folder, node.name, node.address, node.product, node.data, self.public_key)
            if only in ("", node.name)
            else node
            for node in self.nodes
        )
        for node in (each for each in self.nodes if only in ("", each.name)):
            node.install(self.authority, release)
            node.point_load_balancer_at(self.nodes[0].address)
            node.start()
            if node.product == "k3s":
                node.run("systemctl", "enable", node.unit)
                node.run("systemctl", "daemon-reload")

    def stop(self) -> None:
        for node in self.nodes:
            node.stop()


@contextmanager
def server_cluster(
    folder: Path,
    snapshot: bytes,
    public_key: str,
    members: int = 3,
    *,
    product: Product = "k3s",
    data: str = "",
    form: ConfigStyle = "file",
    release: str = "",
) -> Iterator[ServerCluster]:
    """Start the servers s1, s2, ... from the raw database `snapshot`."""
    authority = issue_ca("etcd-server-ca")
    network = f"127.{random.randint(16, 250)}.{random.randint(0, 255)}"  # noqa: S311 - not a secret
    nodes = tuple(
        Server(folder, f"s{each}", f"{network}.{each}", product, data or f"/var/lib/rancher/{product}", public_key)
        for each in range(1, members + 1)
    )
    new_members = [NewMember(node.member, node.peer_url, node.path(node.etcd)) for node in nodes]
    initial_cluster = restore_members(folder, snapshot, new_members)
    for node in nodes:
        node.install(authority, release)
        node.configure(nodes[0].address, initial_cluster, form)
        node.point_load_balancer_at(nodes[0].address)
        node.enable()
    client = authority.issue_client()
    tls = EtcdTls.model_validate({"ca": authority.certificate, "cert": client.certificate, "key": client.key})
    cluster = ServerCluster(nodes, authority, tls, folder, public_key)
    with ExitStack() as cleanup:
        cleanup.callback(cluster.stop)
        for node in nodes:
            node.launch()
        for node in nodes:
            node.wait_until_up()
        cluster.wait_until_healthy()
        cluster.write_keys(_ENCRYPTION)
        yield cluster
