"""The scripts on a kubeadm cluster's nodes, run on the simulated hosts. They follow node_scripts/restore/."""

import base64
import hashlib
import json
from collections import Counter
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import replace
from functools import cache
from typing import Any

from builders.fake_nodes import ETCD as ETCD_FRAME
from builders.fake_nodes import SURVEY, FakeNodes, failure
from builders.frames import framed_output
from builders.health_reports import PASSED_PROOFS
from builders.services import MemoryServices
from builders.snapshot_stream import node_stream
from builders.wal_writer import uploaded_log
from doubles.memory_transports import MemoryTransport
from holdfast.adapters.transports.base import Running
from holdfast.adapters.transports.remote_files import command_failed
from holdfast.common import node_scripts as scripts
from holdfast.errors import TransientError
from holdfast.formats.node_output.sections import sections
from holdfast.models.command import Command, CommandResult
from holdfast.models.restore_reports import SHARED_REPORTS
from simulation.model import FLIPPED, decompress
from simulation.world.cluster import API, ETCD, PODS, Cluster, Host, RunFolder
from simulation.world.etcd import Etcd, resource_of
from simulation.world.keys import bundle_of, read_bundle

type Report = dict[str, Any]
type Values = Mapping[str, str]

# How many polls a script keeps running. Other things happen only while an execution waits.
_POLLS = {"fetch": 2, "stop_pods": 1}
_SLOW_POLLS = _POLLS | {"facts": 4, "snapshot": 1, "swap": 5, "etcd_ready": 5}
# Optional parts of a survey that take long to parse.
_SLOW_SECTIONS = ("kubelet-config", "kubeadm-config")
_OLD_KEY = "/registry/configmaps/kube-system/kubeadm-config"
_CONTENTS = {"keys": "/", "secrets": "/registry/secrets/", "namespace": "/registry/namespaces/kube-system"}
_CONSTANT_REPORTS: dict[str, Report] = {
    "restart_kubelet": {"active": True},
    "start_kubelet": {"active": True},
    "node_ready": {"ready": True, "renewed": True},
    "serving": {},
    "write_watch": {"wrote": True, "seen": True},
}


class ScriptError(Exception):
    """A script gives up with an error code."""


@cache
def _restore_scripts() -> dict[str, str]:
    return {scripts.restore_script(name): name for name in SHARED_REPORTS}


def script_name(command: Command) -> str:
    if "plan_url" in command.secrets:
        return "snapshot"
    return _restore_scripts().get(command.script) or (
        "bundle" if "bundle_url" in command.secrets else "survey" if "tool_names" in command.values else "etcd"
    )


class Nodes(MemoryTransport):
    """`notify(moment, **facts)` reports destructive steps. `must_fail(script, node)` injects failures."""

    def __init__(
        self,
        cluster: Cluster,
        services: Callable[[], MemoryServices],
        notify: Callable[..., None],
        must_fail: Callable[[str, str], bool],
        *,
        bumps: bool,
        slow: bool,
    ) -> None:
        super().__init__(tuple(cluster.hosts), self._run_script)
        self.cluster, self.bumps, self.clock_offset_s = cluster, bumps, 0
        self._services, self._notify, self._must_fail = services, notify, must_fail
        self._polls = _SLOW_POLLS if slow else _POLLS
        self._version = "3.5.16" if bumps else "3.5.1"
        self._upgrades = 0
        self.readable_files: set[str] = set()  # the hosts whose database file survives a crash
        self.readable_logs: set[str] = set()  # the same for the write-ahead log
        self.damaged_files: set[str] = set()  # those of `readable_files` whose file is there, but damaged
        self.full_disks: set[str] = set()  # the hosts that have no room for a copy of their data
        self.corrupt: dict[tuple[str, Etcd], Etcd] = {}  # what a host's member of an etcd has in its database instead
        self.flipped: set[int] = set()  # the ids of the members in whose database a value has changed
        self.raises_alarms = False  # whether etcd notices that
        self.has_etcd_tool = True
        self._rebuilt: dict[str, Etcd] = {}
        self._surveys: dict[str, dict[str, str]] = {}
        self._surveyed_files: dict[str, tuple[object, ...]] = {}

    def database_of(self, host: Host) -> Etcd:
        assert host.data
        etcd = self.corrupt.get((host.name, host.data), host.data)
        if etcd.member_id(host.name) in self.flipped:
            etcd = etcd.fork()
            value = etcd.keys[_OLD_KEY]
            etcd.keys[_OLD_KEY] = replace(value, data=value.data.replace(b'"write"', b'"%b"' % FLIPPED), record=None)
        return etcd

    def has_flipped_value(self, cluster: Cluster) -> bool:
        hosts = cluster.hosts.values() if cluster is self.cluster else ()
        return any(host.data and host.data.member_id(host.name) in self.flipped for host in hosts)

    def upgrade(self) -> None:
        """Install the next patch releases. An etcd that cannot raise its revision stays as it is."""
        self._upgrades += 1
        self._version = f"3.5.{16 + self._upgrades}" if self.bumps else self._version
        self._surveys.clear()

    def run(self, node: str, key: str, command: Command, handle: str = "") -> Running | CommandResult:
        self.polls = self._polls.get(script_name(command), 0)
        return super().run(node, key, command, handle)

    @contextmanager
    def stream(self, node: str, argv: tuple[str, ...]) -> Iterator[Iterator[bytes]]:
        """Follow node_scripts/stream.sh. A fault cuts the stream before the snapshot's hash, without an error."""
        self._check_call("stream", node)
        host = self.cluster.hosts[node]
        if node in self.unreachable:
            raise TransientError("node_unreachable", f"{node}: no route to host")
        if host.data is None or not host.runs(ETCD):
            raise command_failed(node, argv[0], 1, b"Status: curl: (7) Failed to connect")
        file = self.database_of(host).snapshot()
        yield iter([node_stream(file[:-32] if self._must_fail("snapshot", node) else file, host.data.member_id(node))])

    def cancel(self, node: str, key: str) -> None:
        super().cancel(node, key)
        run, _, step = key.partition(".")
        if not step or ".prepare." in step:
            self.cluster.hosts[node].prepared.pop(run, None)

    def _run_script(self, node: str, command: Command) -> CommandResult:
        name, host = script_name(command), self.cluster.hosts[node]
        if self._must_fail(name, node):
            return failure("upload_denied" if name in ("snapshot", "bundle") else "restore_tool_failed")
        if name in _CONSTANT_REPORTS:
            return CommandResult(0, json.dumps(_CONSTANT_REPORTS[name]))
        values = {**command.values, **{key: value.get_secret_value() for key, value in command.secrets.items()}}
        try:
            result = self._snapshot(host, command) if name == "snapshot" else getattr(self, f"_{name}")(host, values)
        except ScriptError as error:
            return failure(str(error))
        return result if isinstance(result, CommandResult) else CommandResult(0, json.dumps(result))

    # --- Backups ---

    def _survey(self, host: Host, _: Values) -> CommandResult:
        if host.name not in self._surveys:
            versions = {"3.4.23": self._version, "v1.20.2": f"v1.20.{2 + self._upgrades}"}
            captured = FakeNodes(self._services(), replacements=versions)
            output = captured.program(host.name, Command("", {"tool_names": ""}))
            self._surveys[host.name] = dict(sections(host.name, SURVEY, output))
        self._surveyed_files[host.name] = self._files_of(host)
        absent = [*_SLOW_SECTIONS] if host.runs(ETCD) else [*_SLOW_SECTIONS, "etcd 0"]
        absent += [f"manifest /etc/kubernetes/manifests/{pod}.yaml" for pod in host.aside]
        survey = {name: text for name, text in self._surveys[host.name].items() if not name.startswith(tuple(absent))}
        now = f"now={int(self._services().clock().timestamp()) + self.clock_offset_s}\n"
        survey["about"] = "".join(now if each[:4] == "now=" else each for each in survey["about"].splitlines(True))
        if host.keys:
            survey["inventory"] = "".join(f"{pod[:15]}\n" for pod in PODS) + host.keys.inventory
        return framed_output(SURVEY, survey)

    def _files_of(self, host: Host) -> tuple[object, ...]:
        return self._upgrades, set(host.aside), host.keys

    def _etcd(self, host: Host, values: Values) -> CommandResult:
        if "surveyed_at" in values and self._surveyed_files.get(host.name) != self._files_of(host):
            return CommandResult(3, "")  # node_scripts/unchanged.sh
        if "hash_revision" in values:
            return self._hash(host, int(values["hash_revision"]))
        etcd, answers = host.data, {"version": f"etcdctl version: {self._version}\nAPI version: 3.5\n"}
        if etcd and host.runs(ETCD):
            header = {"cluster_id": etcd.cluster_id, "member_id": etcd.member_id(host.name), "raft_term": 2}
            status = {
                "header": header | {"revision": self.database_of(host).revision},
                "version": self._version,
                "dbSize": 24_576,
            }
            index = etcd.revision - etcd.started_at + 4  # a restore starts a new raft log
            status |= {"leader": self._leader(etcd), "raftIndex": index, "raftTerm": 2, "raftAppliedIndex": index}
            members = [
                {"ID": etcd.member_id(name), "name": name}
                | {"peerURLs": [_url(name, 2380)], "clientURLs": [_url(name, 2379)]}
                for name in etcd.members
            ]
            answers["status"] = json.dumps([{"Endpoint": _url(host.name, 2379), "Status": status}])
            answers |= {"members": json.dumps({"header": header, "members": members}), "alarms": self._alarms(etcd)}
            if values.get("contents"):
                answers |= {query: _range(etcd, prefix, header) for query, prefix in _CONTENTS.items()}
        output: dict[str, str] = {}
        for query in ("status", "members", "alarms", "version", *(_CONTENTS if values.get("contents") else ())):
            code, error = ("0\n", "") if query in answers else ("1\n", "Error: context deadline exceeded\n")
            output |= {f"{query} code": code, f"{query} out": answers.get(query, ""), f"{query} err": error}
        return framed_output(ETCD_FRAME, output)

    def _hash(self, host: Host, revision: int) -> CommandResult:
        """Every write is compacted at once here, so only the present revision has a hash."""
        if not host.runs(ETCD) or self.database_of(host).revision != revision:
            return framed_output(ETCD_FRAME, {"hash code": "1", "hash err": "Error: context deadline exceeded\n"})
        hashed = {"revision": revision, "hash": self.database_of(host).hash_kv(), "compact_revision": revision}
        return framed_output(ETCD_FRAME, {"hash code": "0", "hash out": json.dumps([{"HashKV": hashed}])})

    def _alarms(self, etcd: Etcd) -> str:
        alarms = [{"memberID": etcd.member_id(name), "alarm": 2} for name, data in self.corrupt if data is etcd]
        return json.dumps({"alarms": alarms} if alarms and self.raises_alarms else {})

    def _leader(self, etcd: Etcd) -> int:
        voters = [name for name, host in self.cluster.hosts.items() if host.data is etcd and host.runs(ETCD)]
        return etcd.member_id(voters[0]) if 2 * len(voters) > len(etcd.members) else 0

    def _snapshot(self, host: Host, command: Command) -> CommandResult:
        if host.data is None or not (host.runs(ETCD) or "database_file" in command.values):
            raise ScriptError("etcd_unreachable")
        if host.name in self.full_disks:
            raise ScriptError("node_disk_short")
        command = replace(command, values={"member_id": "0", **command.values})
        member = {"member_id": f"{host.data.member_id(host.name):x}"}
        is_log = command.values.get("database_file", "").endswith("/wal")
        damaged = self.damaged_files | (self.readable_logs - self.readable_files)
        if "database_file" in command.values and not is_log and host.name in damaged:
            raise ScriptError("node_snapshot_damaged")
        file = uploaded_log(host.data.write_ahead_log(host.name)) if is_log else self.database_of(host).snapshot()
        uploader = FakeNodes(self._services(), snapshot_file=file, edit=lambda report: report | member)
        return uploader.program(host.name, command)

    def _bundle(self, host: Host, values: Values) -> Report:
        body = bundle_of(host.encryption_keys, host.keys)
        for name, content in (("bundle_url", body), ("certificates_url", b"# /etc/kubernetes/pki/ca.crt\n")):
            if self._services().secrets_grants.receive(values[name], content).status != 200:
                raise ScriptError("upload_denied")
        digest, keys = hashlib.sha256(body).hexdigest(), _key_names(host)
        return {"compression": "zstd", "size": len(body), "object_sha256": digest, "files": 7, "encryption_keys": keys}

    # --- Restores ---

    def _facts(self, host: Host, _: Values) -> Report:
        pods = [pod for pod in PODS if pod not in host.aside]
        return {
            "pods": [{"container": pod, "path": f"/etc/kubernetes/manifests/{pod}.yaml"} for pod in pods],
            "data_exists": host.data is not None,
            "db_size": 24_576 if host.data and host.name in self.readable_files else 0,
            "wal_size": 64_000_000 if host.data and host.name in self.readable_logs else 0,
            "data_free": 100 * 1024**3,
            "etcd_tool": self._version if self.has_etcd_tool else "",
            "tool_bumps": self.bumps,
            "tools": ["curl", "zstd", "gzip", "openssl", "tar", "systemctl", "crictl", "ctr", "flock"],
            "encryption_keys": _key_names(host),
            "unfinished": sorted(set(host.aside.values())),
            "kubelet": host.has_kubelet,
            "health": self._health(host),
        }

    def _health(self, host: Host) -> Report:
        is_ready = host.data is self.cluster.etcd and host.runs(ETCD)
        api = "down" if not host.runs(API) else "up" if is_ready else "unready"
        report: Report = {"service": "up" if host.has_kubelet else "down", "runtime": "up", "api": api}
        if api == "up":
            report["proofs"] = PASSED_PROOFS
        if host.data is None or host.runs(ETCD):
            return report
        if host.crashed:
            report["etcd_log"] = "failed to recover v3 backend from snapshot"
        if host.name in self.readable_files - self.damaged_files:
            return report | {"data": "sound", "revision": self.database_of(host).revision}
        return report | ({"data": "damaged"} if host.crashed else {})

    def _prepare(self, host: Host, values: Values) -> Report:
        run, folder = _run_of(values), RunFolder(self._download(values))
        if run in host.work:
            raise ScriptError("restore_data_in_the_way")
        report = self._build(folder, values)
        host.prepared[run] = folder
        return report

    def _fetch(self, host: Host, values: Values) -> Report:
        run = _run_of(values)
        prepared = host.prepared.pop(run, None)
        if prepared and run not in host.work and _is_snapshot(prepared.snapshot, values):
            host.work[run] = prepared
            self._notify("prepared files are used", cluster=self.cluster, run=run)
            return {"bytes": len(prepared.snapshot), "prepared": True}
        snapshot = _folder(host, values).snapshot = self._download(values)
        return {"bytes": len(snapshot)}

    def _download(self, values: Values) -> bytes:
        response = self._services().grants.receive(values["snapshot_url"], method="GET")
        if response.status != 200:
            raise ScriptError("download_gone")
        snapshot = decompress(response.body)
        if not _is_snapshot(snapshot, values):
            raise ScriptError("restore_snapshot_differs")
        return snapshot

    def _fetch_bundle(self, host: Host, values: Values) -> Report:
        response = self._services().secrets_grants.receive(values["bundle_url"], method="GET")
        if response.status != 200:
            raise ScriptError("download_gone")
        model = self.cluster.model
        key = next(key for key in model.bundles if key in values["bundle_url"])
        self._notify("bundle download", model=model, key=key)
        if hashlib.sha256(response.body).hexdigest() != values["bundle_sha256"]:
            model.bad_bundles.add(key)
            raise ScriptError("restore_bundle_differs")
        folder = _folder(host, values)
        folder.bundle_keys, folder.bundle_pki = read_bundle(response.body)
        return {"files": 7}

    def _rebuild(self, host: Host, values: Values) -> Report:
        return self._build(_folder(host, values), values)

    def _build(self, folder: RunFolder, values: Values) -> Report:
        token, bump = values["token"], int(values["bump"] or 0)
        if not folder.snapshot:
            raise ScriptError("restore_snapshot_differs")
        members = tuple(each.partition("=")[0] for each in values["initial_cluster"].split(","))
        asked = tuple(values[name] for name in ("sha256", "name", "peer_urls", "initial_cluster", "token", "bump"))
        if folder.new is None or folder.built_with != asked:
            etcd = Etcd.restored(folder.snapshot, members, token, bump)
            folder.new, folder.built_with = (
                self._rebuilt.setdefault(f"{token} {etcd.revision} {values['sha256']}", etcd),
                asked,
            )
        ids = sorted(f"{folder.new.member_id(name):x}" for name in members)
        return {"members": ids, "tool": "etcdutl", "bumped": bump, "owner": "0:0", "mode": "700"}

    def _forget_new(self, host: Host, values: Values) -> Report:
        folder = _folder(host, values)
        self.cluster.model.restore(_run_of(values)).is_rolled_back = True
        folder.snapshot, folder.new, folder.bundle_keys = b"", None, None
        return {"removed": True}

    def _stop_pods(self, host: Host, values: Values) -> Report:
        if values.get("needs_kubelet") and not host.has_kubelet:
            raise ScriptError("kubelet_not_active")
        self._report("stop_pods", values)
        host.aside = dict.fromkeys(_pods(values), _run_of(values)) | host.aside
        return {"stopped": _pods(values)}

    def _start_pods(self, host: Host, values: Values) -> Report:
        pods = _pods(values)
        host.aside = {pod: run for pod, run in host.aside.items() if pod not in pods or run != _run_of(values)}
        return {"started": pods}

    def _put_pods_back(self, host: Host, values: Values) -> Report:
        pods = self._start_pods(host, values)["started"]
        return {"back": pods, "down": [pod for pod in pods if not host.runs(pod)]}

    def _swap_files(self, host: Host, values: Values) -> Report:
        folder = _folder(host, values)
        if folder.bundle_keys is None:
            raise ScriptError("restore_bundle_missing")
        self._report("swap_files", values)
        if values.get("only_missing") and (host.encryption_keys or host.keys):
            return {"files": 7, "kept": 0}
        folder.old_keys, host.encryption_keys = folder.old_keys or host.encryption_keys, folder.bundle_keys
        folder.old_pki, host.keys = folder.old_pki or host.keys, folder.bundle_pki
        return {"files": 7, "kept": 7}

    def _put_files_back(self, host: Host, values: Values) -> Report:
        folder = _folder(host, values)
        host.encryption_keys, folder.old_keys = folder.old_keys or host.encryption_keys, None
        host.keys, folder.old_pki = folder.old_pki or host.keys, None
        return {"files": 7}

    def _swap(self, host: Host, values: Values) -> Report:
        folder = _folder(host, values)
        if folder.new is None:
            raise ScriptError("restore_nothing_rebuilt")
        if not folder.swapped:
            if host.runs(ETCD):
                raise ScriptError("restore_etcd_still_runs")
            self._report("swap", values)
            self.cluster.model.mixed(folder.new)
            self._notify("swap", cluster=self.cluster, run=_run_of(values), old=host.data, new=folder.new)
            self.cluster.model.restored(folder.new, self._services().clock(), run=_run_of(values))
            host.data, host.crashed, folder.swapped = folder.new, False, True
        return {"kept": f"{values['keep']}/old/member"}

    def _etcd_ready(self, host: Host, values: Values) -> Report:
        etcd = self._ready_etcd(host, values)
        return {
            "member_id": f"{etcd.member_id(host.name):x}",
            "cluster_id": f"{etcd.cluster_id:x}",
            "leader": f"{self._leader(etcd):x}",
            "version": self._version,
            "voters": len(etcd.members),
            "learners": 0,
            "revision": etcd.revision,
            "alike": len(etcd.members),
            "hash": etcd.hash_kv(),
            "compact_revision": etcd.started_at,
        }

    def _count_keys(self, host: Host, values: Values) -> Report:
        etcd = self._ready_etcd(host, values)
        return {"revision": etcd.revision, "keys": len(etcd.keys), "resources": Counter(map(resource_of, etcd.keys))}

    def _ready_etcd(self, host: Host, values: Values) -> Etcd:
        etcd = self.cluster.etcd
        if etcd is None or host.data is not etcd or len(etcd.members) != int(values.get("voters", len(etcd.members))):
            raise ScriptError("etcd_not_ready")
        return etcd

    def _start_api(self, host: Host, values: Values) -> Report:
        self._start_pods(host, values)
        if not host.runs(API) or self.cluster.etcd is None:
            raise ScriptError("restore_api_not_ready")
        self.cluster.model.served(self.cluster.etcd)
        return {"ready": True}

    def _update_nodes(self, host: Host, values: Values) -> Report:
        """Only workers have Node objects here, and an exact restore leaves those as the backup has them."""
        self._ready_etcd(host, values)
        return {"warnings": []}

    def _report(self, script: str, values: Values) -> None:
        self._notify("destructive step", cluster=self.cluster, run=_run_of(values), script=script)

    # --- Member replacements ---

    def _remove_member(self, host: Host, _: Values) -> Report:
        self._ready_etcd(host, {})
        return {"removed": True}

    def _put_aside(self, host: Host, values: Values) -> Report:
        self._report("put_aside", values)
        host.data = None
        return {"kept": f"{values['keep']}/old/member"}

    def _add_learner(self, host: Host, values: Values) -> Report:
        etcd = self._ready_etcd(host, {})
        etcd.replaced.append(values["name"])
        return {"member_id": f"{etcd.member_id(values['name']):x}"}

    def _join_files(self, host: Host, _: Values) -> Report:
        host.data, host.crashed = self.cluster.etcd, False
        if host.data and host.name not in host.data.members:
            host.data.members += (host.name,)
        return {"changed": True}

    def _promote(self, host: Host, _: Values) -> Report:
        self._ready_etcd(host, {})
        return {"promoted": True}


def _range(etcd: Etcd, prefix: str, header: Report) -> str:
    """Return what `etcdctl get --prefix --limit 1 -w json` prints."""
    found = [value.data for key, value in sorted(etcd.keys.items()) if key.startswith(prefix)]
    first = [{"value": base64.b64encode(data).decode()} for data in found[:1]]
    return json.dumps({"header": header, "kvs": first, "count": len(found)})


def _is_snapshot(snapshot: bytes, values: Values) -> bool:
    return hashlib.sha256(snapshot[:-32]).hexdigest() == values["sha256"]


def _url(node: str, port: int) -> str:
    return f"https://10.78.0.1{node[1:]}:{port}"


def _key_names(host: Host) -> list[str]:
    return [f"aescbc:{name}" for name in host.encryption_keys]


def _pods(values: Values) -> list[str]:
    return [line.split()[0] for line in values["pods"].splitlines()]


def _run_of(values: Values) -> str:
    return (values.get("keep") or values["aside"]).partition("holdfast-")[2]


def _folder(host: Host, values: Values) -> RunFolder:
    return host.work.setdefault(_run_of(values), RunFolder())
