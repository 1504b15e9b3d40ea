"""How a distribution runs the control plane on a node: what to probe, and what a repair has to type."""

import re
import shlex
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from pathlib import PurePosixPath
from urllib.parse import urlsplit

from holdfast.formats.node_output.program_logs import LOG_MARKS
from holdfast.models.node import HTTP_URL, EtcdLayout, NodeSurvey
from holdfast.models.run import Pending
from holdfast.restore.diagnosis.rules.member_hashes import digest_variables
from holdfast.runs.rules.node_facts import main_etcd

# etcd's images have their own etcdctl. This path reaches it whatever the container runtime and its client.
ETCDCTL_OF_CONTAINER = "/proc/$(pgrep -xo etcd)/root/usr/local/bin/etcdctl"
_URL = re.compile(r"https?://([\w.:\[\]-]+:[0-9]+)/?", re.ASCII)
PEER_CERTIFICATE = "peer.crt"
_ADDRESS = re.compile(r"[0-9.]+|[0-9a-f]*:[0-9a-f:.]+")
_LOOPBACK = re.compile(r"https?://(127\.0\.0\.1|localhost|\[::1\]):")


@dataclass(frozen=True)
class NodeControls:
    """The programs on one node.

    Attributes:
        service: The systemd unit that keeps the control plane running, or "" if there is none.
        service_is_etcd: etcd runs in that unit, so the unit also fails if the data is damaged. A restore starts it.
        restore_readdresses: A restore gives the member the address that its host has now.
        runtime: The unit of the container runtime, if etcd or the API server needs one that the host's clients reach.
        etcd_log: Where etcd logs: "pod NAME", "docker NAME" or "unit NAME".
        api_log: The same for the API server.
        kubectl: The command line of an administrator's kubectl on the node, or "" if the node has none.
        etcdctl: The command line of an etcdctl that reaches the node's member, or "" if the node has none.
        stop_etcd: The command that stops etcd, unless it is a static pod.
        restart: The command that starts what is down, without waiting for a back-off.
        renewal: The commands that renew the node's certificates, if there are any.
        renewal_hint: How to renew them otherwise.
        etcd_service: etcd's own unit, if `service` is another.
        clients_config: A kubeconfig with the address that the cluster's clients use, if the node has one.
        scheduler_namespace: The namespace of the scheduler's Lease.
        pod_namespace: The namespace of a static pod, in which `{}` stands for its name.
        manifest_copies: A pattern of the folders in which the node keeps copies of its manifests. If it is set, the
            secrets bundle is the vendor's archive, from which no single file can be put back.
        etcd_client: The usual authority, certificate and key of a client of etcd, for a node whose member is unknown.
        etcd_config: Ignored. The survey has the URL of etcd's HTTP API.
        etcd_peer: The authority, certificate and key for etcd's peer port, if it does not accept a client's.
    """

    service: str = ""
    service_is_etcd: bool = False
    restore_readdresses: bool = False
    runtime: str = ""
    etcd_log: str = ""
    api_log: str = ""
    kubectl: str = ""
    etcdctl: str = ""
    stop_etcd: str = ""
    restart: str = ""
    renewal: tuple[str, ...] = ()
    renewal_hint: str = "Renew them with the distribution's own tool."
    etcd_service: str = ""
    clients_config: str = ""
    scheduler_namespace: str = "kube-system"
    pod_namespace: str = "kube-system"
    manifest_copies: str = ""
    etcd_client: tuple[str, str, str] = ("", "", "")
    etcd_config: str = ""
    etcd_peer: tuple[str, str, str] | None = None


def etcdctl_line(program: str, layout: EtcdLayout | None) -> str:
    """Return a command line that connects to the member. `program` is shell text."""
    if layout is None:
        return program
    options = {"endpoints": layout.client_urls[0], "cacert": layout.ca, "cert": layout.cert, "key": layout.key}
    return " ".join((program, *(f"--{name}={shlex.quote(value)}" for name, value in options.items())))


def probe_variables(
    controls: NodeControls,
    survey: NodeSurvey,
    etcd_responds: bool,
    others: Sequence[NodeSurvey] = (),
    before: NodeSurvey | None = None,
) -> dict[str, str]:
    """Return the variables of node_scripts/health.sh. It prefers curl, because a node may have no kubectl.

    `others` are the surveys that the cluster's nodes have reported, and `before` is the node's survey in a backup.
    """
    server = survey.apiserver
    paths = (server.url, server.ca, server.client_cert, server.client_key) if server else ()
    access = [each or "" for each in paths] if paths and all(paths) else [""] * 4
    return dict(zip(("api_url", "api_ca", "api_cert", "api_key"), access, strict=True)) | {
        "probes_health": "1",
        "log_marks": LOG_MARKS,
        "service": controls.service,
        "service_is_etcd": "1" if controls.service_is_etcd else "",
        "uses_runtime": "1" if controls.runtime else "",
        "etcd_responds": "1" if etcd_responds else "",
        "etcd_log": controls.etcd_log,
        "api_log": controls.api_log,
        "kubectl": controls.kubectl if has_api_server(survey) and not any(access) else "",
        "runtime_unit": controls.runtime,
        "etcd_service": controls.etcd_service,
        "clients_config": controls.clients_config,
        "scheduler_namespace": controls.scheduler_namespace,
        "node_name": survey.node_name or survey.hostname.lower(),
        "ports": "\n".join(needed_ports(survey, others)),
        "images": "\n".join(survey.inventory.images.values() if survey.inventory else ()),
        "recorded_files": "\n".join(recorded_files(before) if before else ()),
        "own_certificates": "\n".join(_own_certificates(survey.etcd) if survey.etcd and len(others) > 1 else ()),
        "own_url": next(iter(survey.etcd.peer_urls), "") if survey.etcd else "",
        "cached_etcd": _cached_etcd(survey),
    }


def _cached_etcd(survey: NodeSurvey) -> str:
    """Return the URL of the etcd from which the node's API server fills its cache of Pods, or ""."""
    server = survey.apiserver
    if server is None or survey.uses_sqlite or "/pods" in server.stored_elsewhere:
        return ""
    return survey.etcd_http_url or next(iter(server.etcd_servers), "")


def _own_certificates(layout: EtcdLayout) -> Iterator[str]:
    """Yield "ADDRESS PATH" for the certificates that peers and clients check, under kubeadm's names."""
    folder = PurePosixPath(layout.ca).parent
    for urls, name in ((layout.peer_urls, PEER_CERTIFICATE), (layout.client_urls, "server.crt")):
        if len(urls) == 1 and _ADDRESS.fullmatch(host := urlsplit(urls[0]).hostname or ""):
            yield f"{host} {folder / name}"


def peer_variables(
    controls: NodeControls, survey: NodeSurvey, surveyed: Pending, recorded: Sequence[NodeSurvey]
) -> dict[str, str]:
    """Return the variables of node_scripts/health_peers.sh. `recorded` are the surveys in a backup.

    A list of one member is in doubt, because a member that was wiped or restored alone has forgotten its peers.
    """
    if survey.uses_sqlite:
        return {}
    members = max((each.members for each in main_etcd(surveyed.etcds)), key=len, default=())
    ids, nodes = {each.status.member_id for each in surveyed.etcds}, {each.node for each in surveyed.etcds}
    urls = [(*each.peer_urls[:1], *each.client_urls[:1]) for each in members if each.member_id not in ids]
    if len(members) < 2:
        layouts = [each.etcd for each in (*surveyed.surveys, *recorded) if each.etcd and each.etcd.peer_urls]
        urls += [(each.peer_urls[0], each.client_urls[0]) for each in layouts]
    if survey.apiserver and not (survey.etcd or members):
        urls += [(url, url) for url in survey.apiserver.etcd_servers if not is_loopback(url)]
    seen = (each.etcd for each in surveyed.surveys if each.etcd and each.node in nodes and members)
    client = (survey.etcd.ca, survey.etcd.cert, survey.etcd.key) if survey.etcd else controls.etcd_client
    return dict(zip(("etcd_ca", "etcd_cert", "etcd_key"), client, strict=True)) | {
        "peers": "\n".join(dict.fromkeys(" ".join(url for url in each if not is_loopback(url)) for each in urls)),
        "seen_peers": " ".join(url for each in seen for url in each.peer_urls),
        "finds_peers": "1" if len(members) < 2 else "",
        "http_port": survey.own.get(HTTP_URL, "").rpartition(":")[2],
        **digest_variables(controls.etcd_peer, survey, surveyed),
    }


def is_loopback(url: str) -> bool:
    return _LOOPBACK.match(url) is not None


def needed_ports(survey: NodeSurvey, surveys: Sequence[NodeSurvey]) -> dict[str, str]:
    """Map each HOST:PORT to which the node has to connect to the node that listens there."""
    ports: dict[str, str] = {}
    for each in surveys:
        urls: tuple[str, ...] = ()
        if each.node == survey.node:
            urls = (*(each.etcd.client_urls if each.etcd else ()), each.apiserver.url if each.apiserver else "")
        elif survey.etcd and each.etcd:
            urls = each.etcd.peer_urls
        ports |= {match[1]: each.node for match in map(_URL.fullmatch, urls) if match}
    return ports


def recorded_files(survey: NodeSurvey) -> list[str]:
    """Return the files and folders that a node had at a survey."""
    return sorted({*survey.bundle_paths, *(survey.inventory.files if survey.inventory else ())})


def has_api_server(survey: NodeSurvey) -> bool:
    return survey.apiserver is not None or survey.topology == "control-plane"
