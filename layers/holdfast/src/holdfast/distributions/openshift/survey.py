"""Parse the output of scripts/openshift_survey.sh, and work out how to reach the host's etcd."""

import json
import re
from collections.abc import Mapping
from dataclasses import dataclass
from datetime import datetime

from holdfast.distributions.openshift.api import api_error, read_cluster
from holdfast.errors import PermanentError
from holdfast.formats.node_output.etcd_config import http_url_fact, quota_bytes, separate_wal_dir
from holdfast.formats.node_output.host_files import NodeFiles, read_disks, read_paths, reported_node_name
from holdfast.formats.node_output.host_survey import host_fields, topology
from holdfast.formats.node_output.kubelet import kubelet_version
from holdfast.formats.node_output.process import etcd_settings
from holdfast.formats.node_output.redacted import RedactedFile
from holdfast.formats.node_output.sections import pairs, sections
from holdfast.formats.node_output.static_pod import StaticPod, read_static_pod
from holdfast.formats.node_output.unreadable import build_model
from holdfast.models.command import CommandResult
from holdfast.models.node import ApiServerLayout, EtcdLayout, NodeSurvey
from holdfast.models.openshift import Generation, OpenShiftHost, OpenShiftView
from holdfast.runs.rules import etcdctl

MANIFESTS = "/etc/kubernetes/manifests"
RESOURCES = "/etc/kubernetes/static-pod-resources"
DATA_DIR = "/var/lib/etcd"
# Where etcd's certificates and scripts are: in the pod, and on the host.
_POD_CERTS_DIR, _HOST_CERTS_DIR = "/etc/kubernetes/static-pod-certs/", f"{RESOURCES}/etcd-certs/"
_VARIABLE = re.compile(r'(?:export )?([A-Za-z_][A-Za-z0-9_]{0,200})=(?:"([^"]*)"|(\S*))')
_MAX_RAFT_INDEX = (1 << 63) - 1


def read_host(output: Mapping[str, str]) -> OpenShiftHost:
    marks = _marks(output)
    etcd, apiserver = pod_of(output, "etcd"), pod_of(output, "kube-apiserver")
    return OpenShiftHost(
        generation=detect_generation(marks),
        scripts=tuple(sorted(each.removeprefix("script=") for each in marks if each.startswith("script="))),
        can_force="mark=force" in marks,
        has_oc="mark=oc" in marks,
        pacemaker="mark=pacemaker" in marks,
        moves_strays="mark=moves-strays" in marks,
        etcd_image=etcd.image if etcd else read_etcd_env(output.get("etcd-env", "")).get("ETCD_IMAGE", ""),
        apiserver_image=apiserver.image if apiserver else "",
        data_entries=tuple(output.get("data", "").splitlines()),
        saved_before="member" in output.get("saved", "").splitlines(),
        raft_index=raft_index(output.get("revision", "")),
        manifests=tuple(sorted(output.get("manifests", "").splitlines())),
    )


def _marks(output: Mapping[str, str]) -> frozenset[str]:
    return frozenset(output.get("scripts", "").splitlines())


def detect_generation(marks: frozenset[str]) -> Generation | None:
    """Identify the scripts' generation by the features that each one introduced.

    4.18 added disable-etcd.sh, 4.11 added etcdutl and etcd-readyz, 4.9 added a certificate fallback on the host, and
    4.6 added --force (source: cluster-etcd-operator, bindata/etcd). The findings cross-check the result against the
    release.
    """
    if "script=cluster-backup.sh" not in marks:
        return None
    if "script=disable-etcd.sh" in marks:
        return "4.18"
    if "mark=etcdutl" in marks:
        return "4.11"
    if "mark=fallback" in marks:
        return "4.9"
    return "4.6" if "mark=force" in marks else "4.4"


def read_etcd_env(text: str) -> dict[str, str]:
    """Parse the assignments in etcd.env, which may be exported or quoted. Other lines are skipped."""
    lines = (_VARIABLE.fullmatch(line.strip()) for line in text.splitlines())
    return {line[1]: line[2] if line[2] is not None else line[3] for line in lines if line}


def on_host(path: str) -> str:
    """Map a pod path from etcd.env to the host. Other paths are assumed to be host paths."""
    return _HOST_CERTS_DIR + path.removeprefix(_POD_CERTS_DIR) if path.startswith(_POD_CERTS_DIR) else path


def raft_index(text: str) -> int:
    """Return maxRaftIndex from revision.json, or 0. From 4.18 on, the file is written every ten seconds."""
    try:
        parsed = json.loads(text)
    except ValueError, RecursionError:
        return 0
    index = parsed.get("maxRaftIndex") if isinstance(parsed, dict) else None
    return index if isinstance(index, int) and not isinstance(index, bool) and 0 < index <= _MAX_RAFT_INDEX else 0


def pod_of(output: Mapping[str, str], component: str) -> StaticPod | None:
    """Return the component's container from its live manifest, or None if that is missing or invalid."""
    path = f"{MANIFESTS}/{component}-pod.yaml"
    text = RedactedFile.read(output.get(f"manifest {path}", "")).text
    try:
        return read_static_pod(path, text, component) if text else None
    except PermanentError:
        return None


# The namespace of the etcd pods, which is unique to OpenShift.
NAMESPACE = "openshift-etcd"


def access(layout: EtcdLayout) -> dict[str, str]:
    return etcdctl.connection_variables(layout) | {"how": "openshift", "pod_namespace": layout.namespace}


def argv(layout: EtcdLayout, *arguments: str) -> tuple[str, ...]:
    """Pass the endpoint in the environment: the pod sets ETCDCTL_* variables, and etcdctl rejects conflicting flags."""
    return ("env", f"ETCDCTL_ENDPOINTS={layout.client_urls[0]}", "etcdctl", *arguments)


FORMAT = "holdfast-openshift-survey-1"
_URL = re.compile(r"https://[A-Za-z0-9\[][A-Za-z0-9.:_\]-]{0,260}", re.ASCII)
_PEER_CERTIFICATE = re.compile(r"/etcd-peer-([a-z0-9](?:[a-z0-9.-]{0,251}[a-z0-9])?)\.crt")
_COMPONENT = re.compile(r"/(?:etcd|kube-apiserver|kube-controller-manager|kube-scheduler)-pod-\d+")
_ENCRYPTION_CONFIG = "/secrets/encryption-config/encryption-config"
_API_PORT = 6443


@dataclass(frozen=True)
class _Member:
    """A member's name and the host part of its URLs. `host` is "" if etcd.env has no address for the node."""

    name: str
    host: str

    def url(self, port: int) -> str:
        return f"https://{self.host}:{port}" if self.host else ""


def read_survey(node: str, result: CommandResult, *, asked_at: datetime, read_at: datetime) -> NodeSurvey:
    """Parse a survey. Raises the same errors as `sections` in formats/node_output/sections.py."""
    source = f"{node}: survey"
    output = sections(source, FORMAT, result)
    about = pairs(output.get("about", ""))
    paths = read_paths(output.get("paths", ""))
    disks = read_disks(source, output.get("disks", ""))
    environment = read_etcd_env(output.get("etcd-env", ""))
    name = _node_name(output, environment, about.get("hostname", ""))
    member = _member(environment, name)
    host = read_host(output)
    runs_etcd, runs_api = (f"{each}-pod.yaml" in host.manifests for each in ("etcd", "kube-apiserver"))
    problem = _problem(environment, member) if runs_etcd else ""
    data_disk = disks.of(DATA_DIR)
    settings = etcd_settings(output.get("etcd-flags", "").splitlines(), environment)
    etcd = _layout(source, member, environment, host.etcd_image, settings) if runs_etcd and not problem else None
    return build_model(
        source,
        NodeSurvey,
        node=node,
        **host_fields(node, output, disks, data_disk, asked_at, read_at),
        node_name=name,
        topology=topology(has_member=runs_etcd, has_apiserver=runs_api),
        etcd=etcd,
        etcd_problem=problem,
        apiserver=_apiserver(source, output, member, environment, paths) if runs_api else None,
        static_pod_path=MANIFESTS if MANIFESTS in paths.folders else None,
        kubernetes_version=kubelet_version(about.get("kubelet_version", "")),
        bundle_paths=tuple(sorted(path for path in paths.folders if _COMPONENT.search(path))),
        openshift=OpenShiftView(host=host, cluster=read_cluster(output), silence=api_error(output)),
        own=http_url_fact(settings, etcd.client_urls[0]) if etcd else {},
    )


def _node_name(output: Mapping[str, str], environment: Mapping[str, str], hostname: str) -> str:
    """Take the node name from kubelet's certificate, etcd's certificate file name, or the hostname."""
    peer = _PEER_CERTIFICATE.search(environment.get("ETCDCTL_CERT", ""))
    return reported_node_name(output) or (peer[1] if peer else "") or hostname.lower()


def _member(environment: Mapping[str, str], node: str) -> _Member:
    """Read the node's variables from etcd.env. Their names contain the node name, with - and . replaced by _."""
    prefix = f"NODE_{node.replace('-', '_').replace('.', '_')}"
    address = environment.get(f"{prefix}_IP", "")
    host = environment.get(f"{prefix}_ETCD_URL_HOST", "") or (f"[{address}]" if ":" in address else address)
    member = _Member(name=environment.get(f"{prefix}_ETCD_NAME", "") or node, host=host)
    return member if _URL.fullmatch(member.url(2379)) else _Member(name=member.name, host="")


def _problem(environment: Mapping[str, str], member: _Member) -> str:
    if not environment:
        return "there is no etcd.env in static-pod-resources/etcd-certs/configmaps/etcd-scripts"
    missing = [name for name in ("ETCDCTL_CACERT", "ETCDCTL_CERT", "ETCDCTL_KEY") if not environment.get(name)]
    if missing:
        return f"etcd.env does not set {', '.join(missing)}"
    return "" if member.host else f"etcd.env has no address for {member.name}"


def _layout(
    source: str, member: _Member, environment: Mapping[str, str], image: str, settings: Mapping[str, str]
) -> EtcdLayout:
    """Build the layout with host paths. etcdctl runs in the pod, and gets its paths from the pod's variables."""
    return build_model(
        f"{source}: etcd.env",
        EtcdLayout,
        name=member.name,
        data_dir=DATA_DIR,
        host_data_dir=DATA_DIR,
        client_urls=(member.url(2379),),
        peer_urls=(member.url(2380),),
        quota_bytes=quota_bytes(etcd_settings((), environment)) if "ETCD_QUOTA_BACKEND_BYTES" in environment else 0,
        ca=on_host(environment["ETCDCTL_CACERT"]),
        cert=on_host(environment["ETCDCTL_CERT"]),
        key=on_host(environment["ETCDCTL_KEY"]),
        container=True,
        image=image,
        namespace=NAMESPACE,
        wal_dir=separate_wal_dir(settings, DATA_DIR),
    )


def _apiserver(
    source: str, output: Mapping[str, str], member: _Member, environment: Mapping[str, str], paths: NodeFiles
) -> ApiServerLayout:
    """Build the API server's layout from the vendor's standard paths, because its flags are in a config file.

    No client certificate is needed: `oc` uses the host's kubeconfig.
    """
    pod = pod_of(output, "kube-apiserver")
    encryption_configs = (
        path for path in paths.files if path.endswith(_ENCRYPTION_CONFIG) and "/kube-apiserver-pod-" in path
    )
    return build_model(
        f"{source}: the API server",
        ApiServerLayout,
        etcd_servers=tuple(url for url in environment.get("ALL_ETCD_ENDPOINTS", "").split(",") if url),
        url=member.url(_API_PORT),
        encryption_config=next(iter(sorted(encryption_configs)), None),
        version=pod.version if pod else "",
    )
