"""Parse the output of node_scripts/survey.sh, and check the surveys before a backup.

Before each run, Holdfast reads the flags of kubelet, etcd and the API server on every node, from their manifests, units
and running processes. `holdfast cluster check` shows the result. It ignores etcd in ordinary pods, such as a virtual
cluster's. If a host has several, it takes the one in the API server's `--etcd-servers`. A second etcd for events is not
backed up. On new machines it starts empty, with the initial cluster in its manifest.
"""

import json
import re
from collections.abc import Iterator, Mapping
from datetime import datetime
from pathlib import PurePosixPath

from holdfast.backup.rules import node_findings as checks
from holdfast.distributions.kubeadm.member import MemberLookup, cluster_pods, find_member, read_processes
from holdfast.distributions.kubeadm.settings import read_node_settings
from holdfast.distributions.kubeadm.values import API, CONTROLLERS
from holdfast.errors import PermanentError
from holdfast.formats.node_output.host_files import NodeFiles, read_disks, read_paths, reported_node_name
from holdfast.formats.node_output.host_survey import host_fields, topology
from holdfast.formats.node_output.kubelet import kubelet_version, static_pod_path
from holdfast.formats.node_output.process import flags
from holdfast.formats.node_output.redacted import RedactedFile, embedded_yaml
from holdfast.formats.node_output.sections import pairs, sections
from holdfast.formats.node_output.static_pod import StaticPod, read_static_pod
from holdfast.formats.node_output.units import read_services
from holdfast.formats.node_output.unreadable import build_model, unreadable
from holdfast.formats.node_output.yaml_text import MAX_YAML_CHARS, mapping, read_yaml, text_of
from holdfast.models.command import CommandResult
from holdfast.models.etcd import EtcdFacts
from holdfast.models.node import ApiServerLayout, NodeSurvey
from holdfast.models.plan import Finding, warn
from holdfast.runs.rules.etcdctl import CONTAINER

FORMAT = "holdfast-survey-1"
_MANIFEST_PREFIX = "manifest "
# kubeadm's default. kubeadm's ConfigMap may name another folder.
_DEFAULT_CERTIFICATES_DIR = "/etc/kubernetes/pki"
# The files that hold kubelet's flags. instance-config.yaml holds the container runtime's socket, which kubeadm 1.34 and
# later need to upgrade the node.
_KUBELET_FILES = (
    "/var/lib/kubelet/kubeadm-flags.env",
    "/var/lib/kubelet/instance-config.yaml",
    "/etc/default/kubelet",
    "/etc/sysconfig/kubelet",
)
# Kubespray runs kubeadm with this file.
_KUBEADM_CONFIG = "/etc/kubernetes/kubeadm-config.yaml"
# Control-plane flags that name output files.
_OUTPUT_FLAGS = {"audit-log-path", "log-file", "log-dir"}
_KEY_FLAG = re.compile(r".*(kubeconfig|(ca|cert|key)-?file|client-certificate|client-key)")
_PLAIN_PATH = re.compile(r"/[\w./-]+", re.ASCII)  # the survey reports on no others


def read_survey(node: str, result: CommandResult, *, asked_at: datetime, read_at: datetime) -> NodeSurvey:
    """Parse a survey. Raises the same errors as `sections` in formats/node_output/sections.py."""
    return survey_in(node, sections(f"{node}: survey", FORMAT, result), asked_at=asked_at, read_at=read_at)


def survey_in(node: str, output: Mapping[str, str], *, asked_at: datetime, read_at: datetime) -> NodeSurvey:
    """Parse a survey's sections."""
    about = pairs(output.get("about", ""))
    paths = read_paths(output.get("paths", ""))
    disks = read_disks(f"{node}: survey", output.get("disks", ""))
    apiserver = next(iter(_pods(output, "kube-apiserver")), None)
    etcd_pods = cluster_pods(_pods(output, CONTAINER), apiserver)
    processes = read_processes(node, output)
    services = read_services(output)
    member = find_member(node, etcd_pods, processes, apiserver, paths, services)
    if member == MemberLookup() and any(process.pod for process in processes):
        member = MemberLookup(problem=_unreadable_manifest(output))
    configuration = RedactedFile.read(output.get("kubeadm-config", "")).text
    certificates_dir = read_certificates_dir(f"{node}: the ConfigMap kubeadm-config", configuration)
    layout = api_layout(node, apiserver) if apiserver else None
    data_disk = disks.of(member.layout.host_data_dir) if member.layout else disks.work
    static_pod_folder = _static_pod_folder(node, about, output)
    kubelet_files = tuple(path for path in output.get("kubelet-client", "").splitlines() if path.startswith("/"))
    other_files = (
        *kubelet_files,
        *(services["kubelet.service"].files if "kubelet.service" in services else ()),
        *(path for name in CONTROLLERS for pod in _pods(output, name) for path in _files_in_flags(pod, paths)),
    )
    pods = [*etcd_pods, *(pod for name in (API, *CONTROLLERS) for pod in _pods(output, name))]
    needed = (*_api_files(layout), *kubelet_files, *(path for pod in pods for path in _key_files(pod)))
    survey = build_model(
        f"{node}: survey",
        NodeSurvey,
        node=node,
        **host_fields(node, output, disks, data_disk, asked_at, read_at, pods),
        node_name=reported_node_name(output),
        topology=topology(has_member=bool(member.layout or member.problem), has_apiserver=apiserver is not None),
        etcd=member.layout,
        etcd_problem=member.problem,
        data_outside_volumes=member.data_outside_volumes,
        etcd_unit=member.unit,
        events_unit=member.events_unit,
        apiserver=layout,
        admin_problem=output.get("api-rejection", "").strip(),
        static_pod_path=static_pod_folder if static_pod_folder in paths.folders else None,
        kubernetes_version=(apiserver.version if apiserver else "")
        or kubelet_version(about.get("kubelet_version", "")),
        bundle_paths=paths.existing((*_bundle_paths(about, certificates_dir, apiserver, member, paths), *other_files)),
        missing=tuple(sorted({path for path in needed if path not in paths.files})),
        kubelet_files=kubelet_files,
        has_cloud_provider=flags(output.get("kubelet", "").splitlines()).get("cloud-provider") == "external",
        boot_units=tuple(about.get("boot_units", "").split()),
        own={**pairs(output.get("more", "")), **member.own},
    )
    return survey.model_copy(update={"settings": read_node_settings(output, survey, services)})


def _static_pod_folder(node: str, about: Mapping[str, str], output: Mapping[str, str]) -> str:
    """Return the static pod folder. The survey script extracts it with sed, so confirm it with a real YAML parser.

    The check is skipped with --config-dir, whose drop-ins may override the folder.
    """
    reported = about.get("static_pod_path", "")
    kubelet_flags = flags(output.get("kubelet", "").splitlines())
    section = output.get(f"kubelet {about.get('kubelet_config')}", output.get("kubelet-config", ""))
    try:
        configured = static_pod_path(kubelet_flags, f"{node}: kubelet's configuration", RedactedFile.read(section).text)
    except PermanentError:
        if _pods(output, API) or _pods(output, CONTAINER):  # a damaged file must not hide the node from a diagnosis
            return reported
        raise
    if configured and configured.rstrip("/") != reported and "config-dir" not in kubelet_flags:
        raise unreadable(f"{node}: survey", "kubelet is configured with a different static pod folder than detected")
    return reported


def _pods(output: Mapping[str, str], container: str) -> tuple[StaticPod, ...]:
    """Return the manifests that have this container, skipping invalid ones as kubelet does."""
    pods: list[StaticPod] = []
    for name, text in output.items():
        if not name.startswith(_MANIFEST_PREFIX):
            continue
        try:
            pod = read_static_pod(name.removeprefix(_MANIFEST_PREFIX), RedactedFile.read(text).text, container)
        except PermanentError:
            continue
        pods += [pod] if pod else []
    return tuple(pods)


def _unreadable_manifest(output: Mapping[str, str]) -> str:
    """Describe an unreadable manifest that may be etcd's.

    Returns "" if all manifests are readable: the running etcd pod is then an ordinary workload, not a static pod.
    """
    for name, text in output.items():
        if name.startswith(_MANIFEST_PREFIX):
            try:
                read_static_pod(name, RedactedFile.read(text).text, "etcd")
            except PermanentError:
                return f"etcd runs in a pod, but {name} is unreadable"
    return ""


def api_layout(node: str, apiserver: StaticPod) -> ApiServerLayout:
    """Read the API server's layout, mapping its container paths to host paths.

    A path that is not mounted from the host is left unchanged, and later counts as missing.
    """
    api_flags = flags(apiserver.arguments)

    def on_host(flag: str) -> str | None:
        path = api_flags.get(flag)
        return (apiserver.on_node(path) or path) if path else None

    return build_model(
        f"{node}: the API server's flags",
        ApiServerLayout,
        etcd_servers=tuple(url for url in api_flags.get("etcd-servers", "").split(",") if url),
        url=_api_url(api_flags),
        ca=on_host("client-ca-file"),
        client_cert=on_host("kubelet-client-certificate"),
        client_key=on_host("kubelet-client-key"),
        encryption_config=on_host("encryption-provider-config") or on_host("experimental-encryption-provider-config"),
        audit_policy=on_host("audit-policy-file"),
        stored_elsewhere=tuple(_stored_elsewhere(api_flags)),
        version=apiserver.version,
    )


def _stored_elsewhere(api_flags: Mapping[str, str]) -> Iterator[str]:
    """Read --etcd-servers-overrides=GROUP/RESOURCE#URL;URL,GROUP/RESOURCE#URL."""
    servers = set(api_flags.get("etcd-servers", "").split(","))
    for override in api_flags.get("etcd-servers-overrides", "").split(","):
        resource, _, urls = override.partition("#")
        if re.fullmatch(r"[a-z0-9.-]*/[a-z0-9-]+", resource) and servers.isdisjoint(urls.split(";")):
            yield resource


def _api_url(api_flags: Mapping[str, str]) -> str:
    """Return the advertised URL, or "" if the flags have no valid address."""
    address, port = api_flags.get("advertise-address", ""), api_flags.get("secure-port", "6443")
    if not re.fullmatch(r"[0-9a-fA-F.:]{2,45}", address) or not re.fullmatch(r"[0-9]{1,5}", port):
        return ""
    return f"https://[{address}]:{port}" if ":" in address else f"https://{address}:{port}"


def _api_files(layout: ApiServerLayout | None) -> Iterator[str]:
    return filter(None, (layout.encryption_config, layout.audit_policy) if layout else ())


def _key_files(pod: StaticPod) -> Iterator[str]:
    """Yield the host paths of the certificates, keys and kubeconfigs without which the pod does not start."""
    for flag, value in flags(pod.arguments).items():
        if _KEY_FLAG.fullmatch(flag) and _PLAIN_PATH.fullmatch(value) and (path := pod.on_node(value)):
            yield path


def _bundle_paths(
    about: Mapping[str, str],
    certificates_dir: str,
    apiserver: StaticPod | None,
    member: MemberLookup,
    paths: NodeFiles,
) -> Iterator[str]:
    """Yield the paths that a restore needs besides the database. The caller drops those that do not exist."""
    for folder in {_DEFAULT_CERTIFICATES_DIR, certificates_dir}:
        if folder.count("/") < 2:
            continue
        yield folder
        parent = PurePosixPath(folder).parent
        yield from (path for path in paths.files if path.endswith(".conf") and PurePosixPath(path).parent == parent)
    if apiserver or member.layout:
        yield about.get("static_pod_path", "")
    if apiserver:
        yield from _files_in_flags(apiserver, paths)
        yield _KUBEADM_CONFIG
    yield from member.files
    yield about.get("kubelet_config", "")
    drop_ins = about.get("kubelet_drop_ins", "")
    if drop_ins.count("/") > 1:
        yield drop_ins
    yield from _KUBELET_FILES


def _files_in_flags(pod: StaticPod, paths: NodeFiles) -> Iterator[str]:
    """Yield the host paths of the existing input files that the pod's flags name."""
    for flag, value in flags(pod.arguments).items():
        if value.startswith("/") and flag not in _OUTPUT_FLAGS and (path := pod.on_node(value) or "") in paths.files:
            yield path


def read_certificates_dir(source: str, text: str) -> str:
    """Return `certificatesDir` from the ConfigMap's JSON.

    Returns "" if it is unset, or if `text` is empty because the API was unreachable. Raises PermanentError
    `node_output_unreadable`.
    """
    if not text.strip():
        return ""
    if len(text) > MAX_YAML_CHARS:
        raise unreadable(source, f"it has more than {MAX_YAML_CHARS} characters")
    try:
        config_map = json.loads(text)
    except ValueError, RecursionError:
        raise unreadable(source, "it is not valid JSON") from None
    configuration = text_of(mapping(mapping(config_map).get("data")).get("ClusterConfiguration"))
    if not configuration:
        raise unreadable(source, "it is not a ConfigMap with a ClusterConfiguration")
    return text_of(read_yaml(source, embedded_yaml(configuration)).get("certificatesDir"))


def node_findings(surveys: tuple[NodeSurvey, ...], facts: EtcdFacts) -> tuple[Finding, ...]:
    """Check the surveys, and sort the findings by level. A problem is only a warning if another node is usable."""
    findings = (
        *checks.check_root(surveys),
        *checks.check_disks(surveys, facts),
        *checks.check_tools(surveys),
        *checks.check_etcd_tools(surveys),
        *checks.check_queryable(surveys),
        *checks.check_api_permissions(surveys),
        *checks.check_clocks(surveys),
        *checks.check_unsurveyed_members(surveys, facts),
        *_topologies(surveys),
        *_other_stores(surveys),
        *_encryption(surveys),
        *checks.check_kms(surveys),
        *checks.check_compressors(surveys),
    )
    return checks.sort_findings(findings)


def _topologies(surveys: tuple[NodeSurvey, ...]) -> Iterator[Finding]:
    """Warn about a mix of static pods and host processes, which indicates an unfinished migration."""
    pods = [survey.node for survey in surveys if survey.etcd and survey.etcd.container]
    hosts = [survey.node for survey in surveys if survey.etcd and not survey.etcd.container]
    if pods and hosts:
        yield warn(
            "topology_mixed",
            f"etcd runs in static pods on {', '.join(pods)} and as a process on {', '.join(hosts)}",
            "Finish the migration, or list the nodes of only one cluster: the two setups are restored differently.",
        )


def _other_stores(surveys: tuple[NodeSurvey, ...]) -> Iterator[Finding]:
    """Warn about resources in another etcd, except events, which expire within an hour anyway."""
    resources = {name for survey in surveys if survey.apiserver for name in survey.apiserver.stored_elsewhere}
    if names := sorted(name.lstrip("/") for name in resources if not name.endswith("/events")):
        yield warn(
            "resources_elsewhere",
            f"the API server stores {', '.join(names)[:300]} in another etcd, which is neither backed up nor restored",
            "Register that etcd as a second cluster, with transport etcd and driver other.",
        )


def _encryption(surveys: tuple[NodeSurvey, ...]) -> Iterator[Finding]:
    for survey in surveys:
        path = survey.apiserver.encryption_config if survey.apiserver else None
        if path and path in survey.missing:
            yield warn(
                "encryption_config_missing",
                f"{survey.node}: the API server's flags refer to {path}, which does not exist",
                "Keep a copy of that file elsewhere: the snapshot's Secrets cannot be decrypted without it.",
            )
