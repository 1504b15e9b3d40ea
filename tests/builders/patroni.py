"""Debian's Patroni and PostgreSQL in two pods of a real kubeadm, and a client that remembers its commits."""

import json
import subprocess
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from builders.embedded import PROJECT
from builders.undoes import RBAC, Object, obj
from holdfast.errors import HoldfastError
from holdfast_emulator.machines.waiting import wait_for
from lab.cluster import Site
from lab.node import REGISTRY, KubernetesNode
from lab.pod_network import PYTHON, PodNetwork
from lab.release import SHELL

PATRONI = PROJECT / ".tools/patroni"
_TIMEOUT_S, _USER = 400, 999
_LIBRARIES = "/opt/patroni/usr/lib/x86_64-linux-gnu"
_LABELS = {"application": "patroni", "cluster-name": "pg"}
_WRITER = """cd /root; rm -f stop stopped; touch acknowledged
while [ ! -e stop ]; do
	id=$(date +%s%N)
	if {psql} -c "insert into commits values ($id)"; then echo "$id" >>acknowledged; fi
	sleep 0.3
done
touch stopped
"""


def why_no_patroni() -> str:
    return "" if (PATRONI / "usr/bin/patroni").exists() else "NOT TESTED without Patroni: `make test-all` fetches it"


class PatroniCluster:
    """The control plane is on n1, the client on w10, pg-0 on w11 and pg-1 on w12. pg-0 leads at first."""

    def __init__(self, site: Site, folder: Path, *, has_failsafe_mode: bool = True, **configuration: Any) -> None:
        """`configuration` overrides fields of kubeadm's ClusterConfiguration."""
        self.site, self.network = site, PodNetwork(site, folder)
        self.lab = self.network.create_cluster(self.network.machine("n1"), **configuration)
        self.client, *self.workers = (self._join(f"w{number}") for number in (10, 11, 12))
        self._programs = f"/opt/patroni/{next(PATRONI.glob('usr/lib/postgresql/*/bin')).relative_to(PATRONI)}"
        volumes = [_volume(number, node) for number, node in enumerate(self.workers)]
        items = [*volumes, *_access(), *_members(self._programs, has_failsafe_mode)]
        self.lab.nodes[0].write("/root/pg.json", json.dumps({"apiVersion": "v1", "kind": "List", "items": items}))
        self.kubectl("create -f /root/pg.json")
        self.address = self.kubectl("get service pg -o jsonpath={.spec.clusterIP}")
        self.wait_for_replica()
        self.sql("create table commits (id bigint)")

    def _join(self, name: str) -> KubernetesNode:
        node = self.network.join(self.lab, name)
        subprocess.run(["cp", "-a", PATRONI.resolve(), node.path("/opt/patroni")], check=True)
        node.write("/opt/patroni/passwd", f"postgres:x:{_USER}:{_USER}::/tmp:/bin/sh\n", mode=0o644)
        node.write("/usr/local/bin/crictl", (PROJECT / "tests/lab/crictl.sh").read_text(), mode=0o755)
        node.run("install", "-d", f"--owner={_USER}", "/disk")
        return node

    def kubectl(self, line: str) -> str:
        return self.lab.kubectl(*line.split())

    def _psql(self) -> str:
        environment = f"LD_LIBRARY_PATH={_LIBRARIES} PGCONNECT_TIMEOUT=3"
        return f"env {environment} {self._programs}/psql -qAt -U postgres -h {self.address}"

    def sql(self, statement: str) -> str:
        """Run a statement on the primary, through its Service."""
        return self.client.run(*self._psql().split(), "-c", statement).strip()

    def pod_address(self, name: str) -> str:
        return self.kubectl(f"get pod {name} -o jsonpath={{.status.podIP}}")

    def primary(self) -> str:
        """Return the pod that accepts writes through the Service, or ""."""
        try:
            return self.sql("select current_setting('lab.pod') where not pg_is_in_recovery()")
        except HoldfastError:
            return ""

    def timeline(self) -> str:
        return self.sql("select substr(pg_walfile_name(pg_current_wal_lsn()), 1, 8)")

    def wait_for_primary(self) -> str:
        def is_up() -> bool:
            time.sleep(1)
            return bool(self.primary())

        wait_for(is_up, "a primary", _TIMEOUT_S)
        return self.primary()

    def wait_for_replica(self) -> None:
        def is_streaming() -> bool:
            time.sleep(1)
            return bool(self.primary()) and self.sql("select state from pg_stat_replication") == "streaming"

        wait_for(is_streaming, "a streaming replica", _TIMEOUT_S)

    def switch_over(self) -> None:
        """Make pg-1 the primary."""
        url, body = f"http://{self.pod_address('pg-0')}:8008/switchover", '{"leader": "pg-0", "candidate": "pg-1"}'

        def has_switched() -> bool:  # Patroni refuses until the replica has reported its position
            self.client.run("curl", "--silent", "--max-time", "40", "--data", body, url)
            time.sleep(1)
            return self.primary() == "pg-1"

        wait_for(has_switched, "the switchover", _TIMEOUT_S)
        self.wait_for_replica()

    def stop_replication(self) -> None:
        """Keep pg-0 from reaching PostgreSQL on pg-1. The other direction, which pg_rewind needs, stays open."""
        rule = f"ip saddr {self.pod_address('pg-0')} tcp dport 5432 reject"
        chain = f"chain lag {{ type filter hook forward priority -10; {rule}; }}"
        self.workers[0].run("nft", "-f", "-", text=f"table ip lag {{\n{chain}\n}}\n")
        self.sql("select pg_terminate_backend(pid) from pg_stat_replication")

    def resume_replication(self) -> None:
        self.workers[0].run("nft", "delete", "table", "ip", "lag")

    @contextmanager
    def writing(self) -> Iterator[None]:
        """Commit a row three times a second, from some time before the block until its end."""
        self.client.write("/root/writer.sh", _WRITER.format(psql=self._psql()))
        self.client.run("sh", "-c", "setsid sh /root/writer.sh </dev/null >/root/writer.log 2>&1 &")
        try:
            wait_for(lambda: len(self.acknowledged()) >= 10, "the first commits", _TIMEOUT_S)
            yield
        finally:
            self.client.write("/root/stop", "")
        wait_for(self.client.path("/root/stopped").exists, "the last commit", _TIMEOUT_S)

    def acknowledged(self) -> set[str]:
        file = self.client.path("/root/acknowledged")
        return set(file.read_text().split()) if file.exists() else set()

    def lost_commits(self) -> int:
        return len(self.acknowledged().difference(self.sql("select id from commits").split()))


def _volume(number: int, node: KubernetesNode) -> Object:
    term = {"matchExpressions": [{"key": "kubernetes.io/hostname", "operator": "In", "values": [node.name]}]}
    spec = {
        "capacity": {"storage": "1Gi"},
        "accessModes": ["ReadWriteOnce"],
        "hostPath": {"path": "/disk"},
        "claimRef": {"namespace": "default", "name": f"data-pg-{number}"},
        "nodeAffinity": {"required": {"nodeSelectorTerms": [term]}},
    }
    return obj("PersistentVolume", f"disk-{number}", spec=spec)


def _access() -> list[Object]:
    rule = {"apiGroups": [""], "resources": ["pods", "endpoints", "services"], "verbs": ["*"]}
    role, account = {"apiGroup": RBAC, "kind": "Role", "name": "pg"}, {"kind": "ServiceAccount", "name": "pg"}
    return [
        obj("ServiceAccount", "default/pg"),
        obj("Role", "default/pg", rules=[rule]),
        obj("RoleBinding", "default/pg", roleRef=role, subjects=[account | {"namespace": "default"}]),
    ]


def _members(programs: str, has_failsafe_mode: bool) -> list[Object]:
    """The shape is that of Patroni's own example: the Service has no selector, and its Endpoints are the lock."""
    rules = ["local all all trust", "host all all 0.0.0.0/0 trust", "host replication all 0.0.0.0/0 trust"]
    settings = {"ttl": 30, "loop_wait": 2, "retry_timeout": 10, "failsafe_mode": has_failsafe_mode}
    settings_of_postgresql = {"use_pg_rewind": True, "pg_hba": rules}
    configuration = {
        "scope": "pg",
        "name": "$(NAME)",
        "kubernetes": {"namespace": "default", "labels": _LABELS, "use_endpoints": True, "pod_ip": "$(ADDRESS)"},
        "restapi": {"listen": "0.0.0.0:8008", "connect_address": "$(ADDRESS):8008"},
        "bootstrap": {
            "dcs": settings | {"postgresql": settings_of_postgresql},
            "initdb": ["data-checksums", "no-sync"],
        },
        "postgresql": {
            "listen": "0.0.0.0:5432",
            "connect_address": "$(ADDRESS):5432",
            "data_dir": "/data/pg",
            "bin_dir": programs,
            "pgpass": "/tmp/pgpass",
            "parameters": {"unix_socket_directories": "/tmp", "jit": "off", "lab.pod": "$(NAME)"},
            "authentication": {"superuser": {"username": "postgres"}, "replication": {"username": "replicator"}},
        },
    }
    fields = {"NAME": "metadata.name", "ADDRESS": "status.podIP"}
    values = {
        "PATRONI_CONFIGURATION": json.dumps(configuration),
        "PYTHONPATH": "/opt/patroni/usr/lib/python3/dist-packages",
        "LD_LIBRARY_PATH": _LIBRARIES,
    }
    mounts = {
        "usr": ("/usr", "/usr"),
        "opt": ("/opt/patroni", "/opt/patroni"),
        "users": ("/opt/patroni/passwd", "/etc/passwd"),
    }
    container = {
        "name": "patroni",
        "image": f"{REGISTRY}/{SHELL}",
        "command": [str(PYTHON), "/opt/patroni/usr/bin/patroni"],
        "env": [
            *({"name": name, "valueFrom": {"fieldRef": {"fieldPath": path}}} for name, path in fields.items()),
            *({"name": name, "value": value} for name, value in values.items()),
        ],
        "readinessProbe": {"httpGet": {"path": "/readiness", "port": 8008}, "periodSeconds": 2, "timeoutSeconds": 5},
        "volumeMounts": [
            {"name": "data", "mountPath": "/data"},
            *({"name": name, "mountPath": target, "readOnly": True} for name, (_, target) in mounts.items()),
        ],
    }
    pod = {
        "serviceAccountName": "pg",
        "securityContext": {"runAsUser": _USER, "runAsGroup": _USER},
        "containers": [container],
        "volumes": [{"name": name, "hostPath": {"path": source}} for name, (source, _) in mounts.items()],
    }
    claim = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}
    spec = {
        "replicas": 2,
        "selector": {"matchLabels": _LABELS},
        "template": {"metadata": {"labels": _LABELS}, "spec": pod},
        "updateStrategy": {"type": "OnDelete"},
        "volumeClaimTemplates": [{"metadata": {"name": "data"}, "spec": claim}],
    }
    return [
        obj("StatefulSet", "default/pg", spec=spec),
        obj("Service", "default/pg", {"labels": _LABELS}, spec={"ports": [{"port": 5432}]}),
    ]
