"""Locate a node's etcd member and client credentials, using the member's manifest, process and files.

etcd's manifest is recognized by its content, not its file name. If its flags differ from those of the running process,
the process takes precedence, because that is what Holdfast connects to.
"""

import re
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass, field, replace
from pathlib import PurePosixPath

from holdfast.distributions.kubeadm.host_etcd import HostEtcd, split_by_role, with_services
from holdfast.formats.node_output.etcd_config import http_url_fact, quota_bytes, read_etcd_config, separate_wal_dir
from holdfast.formats.node_output.host_files import NodeFiles
from holdfast.formats.node_output.process import etcd_settings, flags
from holdfast.formats.node_output.sections import pairs
from holdfast.formats.node_output.static_pod import StaticPod
from holdfast.formats.node_output.units import Service
from holdfast.formats.node_output.unreadable import build_model
from holdfast.models.node import EtcdLayout, EtcdUnit


@dataclass(frozen=True)
class EtcdProcess:
    """A running etcd.

    `pod` means that kubelet runs it, and `container` means that it runs in a container of any kind. `settings` are
    keyed by flag name.
    """

    pod: bool
    container: bool
    cwd: str
    settings: Mapping[str, str]
    unit: str = ""  # the systemd unit in its cgroup

    @property
    def data_dir(self) -> str:
        """The data directory, by default <name>.etcd in the working directory."""
        path = self.settings.get("data-dir") or f"{self.settings.get('name', 'default')}.etcd"
        return str(PurePosixPath(self.cwd or "/") / path)


def read_processes(context: str, output: Mapping[str, str]) -> tuple[EtcdProcess, ...]:
    """Parse the etcd processes. Raises PermanentError `node_output_unreadable` for an invalid config file."""
    processes = []
    for number in range(len(output)):
        section = f"etcd {number}"
        if section not in output:
            break
        about = pairs(output[section])
        text = output.get(f"{section} config")
        file = None if text is None else read_etcd_config(f"{context}: etcd's configuration file", text)
        arguments = output.get(f"{section} argv", "").splitlines()[1:]
        processes.append(
            EtcdProcess(
                pod=about.get("pod") == "yes",
                container=bool(about.get("container")),
                cwd=about.get("cwd", ""),
                settings=etcd_settings(arguments, pairs(output.get(f"{section} env", "")), file),
                unit=about.get("unit", ""),
            )
        )
    return tuple(processes)


_CLIENT_URL = re.compile(r"https://[A-Za-z0-9\[][A-Za-z0-9.:_\]-]{0,260}/?", re.ASCII)
_PEER_URL = re.compile(r"https?://[A-Za-z0-9\[][A-Za-z0-9.:_\]-]{0,260}/?", re.ASCII)
# etcd's default for --advertise-client-urls.
_DEFAULT_URL = "http://localhost:2379"
_TLS_FLAGS = tuple(f"{side}{kind}-file" for side in ("", "peer-") for kind in ("cert", "key", "trusted-ca"))


@dataclass(frozen=True)
class MemberLookup:
    """The result of `find_member`.

    `layout` is None if there is no member, or if it cannot be queried; in the second case, `problem` says why.
    `files` are the host paths of the member's certificates, keys and settings. `unit` and `events_unit` are the systemd
    units of the member and of a second etcd for events.
    """

    layout: EtcdLayout | None = None
    problem: str = ""
    files: tuple[str, ...] = ()
    unit: EtcdUnit | None = None
    events_unit: EtcdUnit | None = None
    data_outside_volumes: bool = False
    own: Mapping[str, str] = field(default_factory=dict)  # for `NodeSurvey.own`


def find_member(
    context: str,
    pods: tuple[StaticPod, ...],
    processes: tuple[EtcdProcess, ...],
    apiserver: StaticPod | None,
    node_files: NodeFiles,
    services: Mapping[str, Service] | None = None,
) -> MemberLookup:
    """Find the node's member. Raises PermanentError `node_output_unreadable` for invalid paths or names."""
    in_pods = [each for each in processes if each.pod]
    if pods:
        return _find_pod_member(context, pods, in_pods, apiserver, node_files)
    on_host = [each for each in processes if not each.pod and not each.container]
    if not on_host and any(each.container and not each.pod for each in processes):
        return MemberLookup(problem="etcd runs in a container that is not a static pod, so its files cannot be located")
    running = [(HostEtcd(each.settings, each.data_dir, None), each.unit) for each in on_host]
    return _find_host_member(context, with_services(context, running, services or {}), apiserver, node_files)


def cluster_pods(pods: tuple[StaticPod, ...], apiserver: StaticPod | None) -> tuple[StaticPod, ...]:
    """Return the etcd pods that may be the cluster's. A copy of etcd.yaml for events has the same container name."""
    etcds = {pod: HostEtcd(etcd_settings(pod.arguments, {}), pod.manifest, None) for pod in pods}
    candidates, _ = split_by_role(list(etcds.values()), flags(apiserver.arguments) if apiserver else {})
    chosen = [pod for pod, etcd in etcds.items() if etcd in candidates]
    return tuple([pod for pod in chosen if "event" not in PurePosixPath(pod.manifest).name] or chosen)


def _find_host_member(
    context: str, etcds: list[HostEtcd], apiserver: StaticPod | None, node_files: NodeFiles
) -> MemberLookup:
    candidates, events = split_by_role(etcds, flags(apiserver.arguments) if apiserver else {})
    if len(candidates) > 1:
        return MemberLookup(
            problem=f"{len(candidates)} etcd processes are running; cannot determine which one is the cluster's"
        )
    if not candidates:
        return MemberLookup()
    (etcd,) = candidates
    member = _MemberBuilder(context, etcd.settings, etcd.data_dir, lambda path: path, apiserver, node_files).build()
    files = [path for each in (etcd, events) if each for path in _host_files(each)]
    return replace(
        member,
        files=(*member.files, *files),
        unit=_unit_of(context, etcd, node_files),
        events_unit=_unit_of(context, events, node_files) if events else None,
    )


def _host_files(etcd: HostEtcd) -> Iterator[str]:
    """Yield the paths that may hold the certificates and settings of an etcd on the host.

    Installers need more than etcd does: without the CA's key, Kubespray generates a new CA. So take the whole
    certificate folder if it is etcd's own, as opposed to a shared one such as /etc/ssl/certs.
    """
    yield from etcd.service.files if etcd.service else ()
    for path in filter(None, (etcd.settings.get(flag, "") for flag in _TLS_FLAGS)):
        stem, folder = path.rpartition(".")[0], PurePosixPath(path).parent
        yield from (path, f"{stem}.key", f"{stem}-key.pem")
        if "etcd" in str(folder) and not PurePosixPath(etcd.data_dir).is_relative_to(folder):
            yield str(folder)


def _unit_of(context: str, etcd: HostEtcd, node_files: NodeFiles) -> EtcdUnit | None:
    if etcd.service is None:
        return None
    return build_model(
        f"{context}: etcd's systemd unit",
        EtcdUnit,
        name=etcd.service.name,
        data_dir=etcd.data_dir,
        peer_urls=_peer_urls(etcd.settings),
        files=tuple(path for path in etcd.service.files if path in node_files.files),
        settings_file=next(reversed(etcd.service.peer_files), None),
    )


def _peer_urls(settings: Mapping[str, str]) -> tuple[str, ...]:
    """Return the advertised peer URLs, ignoring etcd's default of localhost."""
    advertised = settings.get("initial-advertise-peer-urls", "")
    return tuple(url for url in advertised.split(",") if _PEER_URL.fullmatch(url))


def _find_pod_member(
    context: str,
    pods: tuple[StaticPod, ...],
    processes: list[EtcdProcess],
    apiserver: StaticPod | None,
    node_files: NodeFiles,
) -> MemberLookup:
    """Match manifests to processes by name and data directory, to skip other etcd pods, such as a virtual cluster's."""
    for pod in pods:
        declared = etcd_settings(pod.arguments, {})
        for process in processes:
            if _is_same_member(declared, process.settings):
                return _MemberBuilder(
                    context, process.settings, process.data_dir, pod.on_node, apiserver, node_files
                ).build(pod)
    pod = pods[0]
    declared = etcd_settings(pod.arguments, {})
    if len(processes) == 1 and len(pods) == 1 and declared.get("name") == processes[0].settings.get("name"):
        return MemberLookup(
            problem=(
                f"the running etcd has its data in {processes[0].data_dir}, but {pod.manifest} specifies "
                f"{declared.get('data-dir', 'nothing')}: kubelet has not applied the manifest"
            )
        )
    data_dir = declared.get("data-dir", f"/{declared.get('name', 'default')}.etcd")
    return _MemberBuilder(context, declared, data_dir, pod.on_node, apiserver, node_files).build(pod)


def _is_same_member(declared: Mapping[str, str], running: Mapping[str, str]) -> bool:
    return all(
        "$(" in declared.get(name, "") or declared.get(name) == running.get(name) for name in ("name", "data-dir")
    )


@dataclass(frozen=True)
class _MemberBuilder:
    """Builds a member from etcd's settings. `host_path` maps etcd's paths to host paths (None if not on the host)."""

    context: str
    settings: Mapping[str, str]
    data_dir: str
    host_path: Callable[[str], str | None]
    apiserver: StaticPod | None
    node_files: NodeFiles

    def build(self, pod: StaticPod | None = None) -> MemberLookup:
        files = self._files()
        advertised = self.settings.get("advertise-client-urls", _DEFAULT_URL)
        urls = tuple(url for url in advertised.split(",") if _CLIENT_URL.fullmatch(url))
        host_data = self.host_path(self.data_dir)
        ca, pair = self._ca_file(), self._client_pair()
        if not urls:
            return MemberLookup(problem=f"it advertises no https client URL ({advertised[:200]})", files=files)
        if host_data is None:
            return MemberLookup(
                problem=f"its data directory {self.data_dir[:200]} is not on the host",
                files=files,
                data_outside_volumes=True,
            )
        if not ca or not pair:
            missing = "client certificate" if ca else "CA (--trusted-ca-file)"
            return MemberLookup(problem=f"no {missing} found for connecting to it", files=files)
        layout = build_model(
            f"{self.context}: etcd's flags",
            EtcdLayout,
            name=self.settings.get("name", "default"),
            data_dir=self.data_dir,
            host_data_dir=host_data,
            client_urls=urls,
            ca=ca,
            cert=pair[0],
            key=pair[1],
            container=pod is not None,
            image=pod.image if pod else "",
            peer_urls=_peer_urls(self.settings),
            runs_as=pod.runs_as if pod else "",
            own_certificates=() if pod else self._own_certificates(),
            quota_bytes=quota_bytes(self.settings),
            wal_dir=separate_wal_dir(self.settings, self.data_dir, self.host_path),
        )
        return MemberLookup(layout=layout, files=files, own=http_url_fact(self.settings, urls[0]))

    def _own_certificates(self) -> tuple[str, ...]:
        paths = {self.settings.get(flag, "") for flag in ("cert-file", "peer-cert-file")}
        return tuple(sorted(filter(self._exists, paths)))

    def _exists(self, path: str) -> bool:
        return bool(path) and self.host_path(path) in self.node_files.files

    def _ca_file(self) -> str:
        """Return the CA file.

        The CA in --trusted-ca-file is meant for verifying clients, but usually signs the server certificate too.
        """
        candidates = (self.settings.get("trusted-ca-file", ""), self._apiserver_flag("etcd-cafile"))
        return next((path for path in candidates if self._exists(path)), "")

    def _client_pair(self) -> tuple[str, str] | None:
        """Choose a client certificate and key.

        In order of preference: kubeadm's health check client, the API server's etcd client, the peer certificate if
        peers and clients share a CA, and the server certificate. The last two work because etcd itself uses them as
        client certificates.
        """
        server = self.settings.get("cert-file", "")
        healthcheck = str(PurePosixPath(server).parent / "healthcheck-client")
        pairs = [
            (f"{healthcheck}.crt", f"{healthcheck}.key"),
            (self._apiserver_flag("etcd-certfile"), self._apiserver_flag("etcd-keyfile")),
        ]
        if self.settings.get("peer-trusted-ca-file") == self.settings.get("trusted-ca-file"):
            pairs.append((self.settings.get("peer-cert-file", ""), self.settings.get("peer-key-file", "")))
        pairs.append((server, self.settings.get("key-file", "")))
        return next(((cert, key) for cert, key in pairs if self._exists(cert) and self._exists(key)), None)

    def _apiserver_flag(self, flag: str) -> str:
        """Return a path from the API server's flags. etcd's container mounts the certificates at the same path."""
        return etcd_settings(self.apiserver.arguments, {}).get(flag, "") if self.apiserver else ""

    def _files(self) -> tuple[str, ...]:
        configured = [self.settings.get(flag, "") for flag in _TLS_FLAGS]
        pair = self._client_pair() or ()
        return tuple(host for path in (*configured, *pair) if path and (host := self.host_path(path)))
