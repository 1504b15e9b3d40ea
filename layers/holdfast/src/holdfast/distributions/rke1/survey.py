"""Parse the output of scripts/rke1_survey.sh, and check the surveys before a backup.

While the API is down, Holdfast uses the newest state file among the snapshots in `/opt/rke/etcd-snapshots`, and warns
if there is none. To take it from an adopted snapshot, the node needs `unzip`.

The hosts have no administrator's kubeconfig. Holdfast calls the API server with `kube-node.pem`. If that is forbidden,
as the diagnosis's test write is, the node reads `kube-admin`'s certificate from `full-cluster-state` and keeps no copy.
"""

import re
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from datetime import datetime
from pathlib import PurePosixPath
from urllib.parse import urlsplit

from holdfast.backup.rules import node_findings as checks
from holdfast.backup.rules.oldest_release import check_outdated
from holdfast.formats.node_output.etcd_config import http_url_fact, quota_bytes, separate_wal_dir
from holdfast.formats.node_output.host_files import NodeFiles, read_disks, read_paths, reported_node_name
from holdfast.formats.node_output.host_survey import host_fields, topology
from holdfast.formats.node_output.process import etcd_settings, flags
from holdfast.formats.node_output.sections import pairs, sections
from holdfast.formats.node_output.unreadable import build_model
from holdfast.models.command import CommandResult
from holdfast.models.etcd import EtcdFacts
from holdfast.models.node import ApiServerLayout, EtcdLayout, NodeSurvey
from holdfast.models.plan import Finding, info

FORMAT = "holdfast-rke1-survey-1"
RANCHER = "rancher"  # key in NodeSurvey.own: "runs" if Rancher's agent is running
WAL_DIR = "wal_dir"  # key in NodeSurvey.own: etcd's WAL directory, if one is set
API_PORT = 6443  # fixed in RKE1 (rancher/rke: services/services.go)
END_OF_LIFE = info(
    "distribution_ended",
    "RKE1 and its Kubernetes releases reached end of life on 31 July 2025",
    "Keep the rke binary that created the cluster: a restore onto new hosts needs it. Plan a move to RKE2.",
)
_RELEASE = re.compile(r"v\d+\.\d+\.\d+", re.ASCII)


@dataclass(frozen=True)
class Container:
    """A Docker container. `mounts` are (host path, container path) pairs."""

    running: bool = False
    image: str = ""
    mounts: tuple[tuple[str, str], ...] = ()
    arguments: tuple[str, ...] = ()

    def host_path(self, path: str) -> str | None:
        """Map a container path to the host, or return None if it is not mounted."""
        inside = PurePosixPath(path)
        for source, destination in sorted(self.mounts, key=lambda each: -len(each[1])):
            if inside.is_relative_to(destination):
                return str(PurePosixPath(source) / inside.relative_to(destination))
        return None


def read_container(text: str) -> Container | None:
    """Parse the lines "running=", "image=", "mount=SOURCE:DESTINATION" and "argument=", if there are any."""
    fields = [line.partition("=") for line in text.splitlines() if "=" in line]
    if not fields:
        return None
    mounts = (value.rpartition(":") for name, _, value in fields if name == "mount")
    return Container(
        running=any((name, value) == ("running", "true") for name, _, value in fields),
        image=next((value for name, _, value in fields if name == "image"), ""),
        mounts=tuple((source, destination) for source, _, destination in mounts if source and destination),
        arguments=tuple(value for name, _, value in fields if name == "argument"),
    )


def read_survey(node: str, result: CommandResult, *, asked_at: datetime, read_at: datetime) -> NodeSurvey:
    """Parse a survey. Raises the same errors as `sections` in formats/node_output/sections.py."""
    context = f"{node}: survey"
    by_section = sections(context, FORMAT, result)
    about = pairs(by_section.get("about", ""))
    paths = read_paths(by_section.get("paths", ""))
    disks = read_disks(context, by_section.get("disks", ""))
    member = read_container(by_section.get("etcd", ""))
    apiserver = read_container(by_section.get("kube-apiserver", ""))
    etcd, problem = _etcd_layout(context, member)
    settings = etcd_settings(member.arguments, {}) if member else {}
    data_disk = disks.of(etcd.host_data_dir) if etcd else disks.work
    kubernetes_dir = about.get("kubernetes", "")
    release = _RELEASE.search(apiserver.image) if apiserver else None
    own = {WAL_DIR: settings.get("wal-dir", ""), RANCHER: about.get("rancher", "")}
    own |= http_url_fact(settings, etcd.client_urls[0]) if etcd else {}
    return build_model(
        context,
        NodeSurvey,
        node=node,
        **host_fields(node, by_section, disks, data_disk, asked_at, read_at),
        # RKE1 names a member after its node.
        node_name=reported_node_name(by_section) or settings.get("name", "").removeprefix("etcd-"),
        topology=topology(has_member=member is not None, has_apiserver=apiserver is not None),
        etcd=etcd,
        etcd_problem=problem,
        apiserver=_apiserver_layout(apiserver, etcd, f"{kubernetes_dir}/ssl") if apiserver else None,
        kubernetes_version=release[0] if release else "",
        bundle_paths=paths.existing(_bundle_paths(kubernetes_dir, paths)),
        own={name: value for name, value in own.items() if value},
    )


def find_ssl_dir(bundle_paths: Iterable[str]) -> str:
    """Return the host's certificate folder, or ""."""
    return next((path for path in bundle_paths if path.endswith("/ssl")), "")


def _etcd_layout(context: str, container: Container | None) -> tuple[EtcdLayout | None, str]:
    """Return the member's layout (even if the member is down), or the reason why it cannot be queried.

    The server certificate doubles as the client certificate, as it does for RKE1 itself.
    """
    if container is None:
        return None, ""
    settings = etcd_settings(container.arguments, {})
    data = settings.get("data-dir", "")
    host_data = container.host_path(data) if data else None
    urls = tuple(url for url in settings.get("advertise-client-urls", "").split(",") if url.startswith("https://"))
    if host_data is None or not urls:
        return None, "its arguments lack a data directory on the host or an https client URL"
    layout = build_model(
        f"{context}: etcd's arguments",
        EtcdLayout,
        name=settings.get("name", "default"),
        data_dir=str(PurePosixPath(data)),
        host_data_dir=host_data,
        client_urls=urls,
        ca=settings.get("trusted-ca-file", ""),
        cert=settings.get("cert-file", ""),
        key=settings.get("key-file", ""),
        container=True,
        image=container.image,
        peer_urls=tuple(url for url in settings.get("initial-advertise-peer-urls", "").split(",") if url),
        quota_bytes=quota_bytes(settings),
        wal_dir=separate_wal_dir(settings, data, container.host_path),
    )
    return layout, ""


def _apiserver_layout(container: Container, etcd: EtcdLayout | None, ssl: str) -> ApiServerLayout:
    """Return the API server's layout.

    The server listens on all addresses, and its certificate covers etcd's advertised address and 127.0.0.1. The hosts
    have no admin certificate, so Holdfast uses kubelet's. For what that may not do, node_scripts/api.sh reads the
    administrator's from the cluster.
    """
    path = flags(container.arguments).get("encryption-provider-config", "")
    host = urlsplit(etcd.client_urls[0]).netloc.rpartition(":")[0] if etcd else "127.0.0.1"
    return ApiServerLayout(
        etcd_servers=(),
        url=f"https://{host}:{API_PORT}",
        ca=f"{ssl}/kube-ca.pem",
        client_cert=f"{ssl}/kube-node.pem",
        client_key=f"{ssl}/kube-node-key.pem",
        encryption_config=container.host_path(path) if path else None,
    )


def _bundle_paths(kubernetes_dir: str, paths: NodeFiles) -> Iterator[str]:
    """Yield certificates, keys, kubeconfigs and the files next to them, such as the audit policy."""
    yield f"{kubernetes_dir}/ssl"
    yield from (path for path in paths.files if str(PurePosixPath(path).parent) == kubernetes_dir)


def node_findings(surveys: tuple[NodeSurvey, ...], facts: EtcdFacts) -> tuple[Finding, ...]:
    """Check the surveys, and return the findings in the order refuse, warn, info."""
    findings = (
        *checks.check_root(surveys),
        *checks.check_disks(surveys, facts),
        *checks.check_tools(surveys),
        *checks.check_etcd_tools(surveys),
        *checks.check_queryable(surveys),
        *checks.check_clocks(surveys),
        *checks.check_unsurveyed_members(surveys, facts),
        *checks.check_kms(surveys),
        *checks.check_compressors(surveys),
        *check_outdated(surveys),
        END_OF_LIFE,
    )
    return checks.sort_findings(findings)
