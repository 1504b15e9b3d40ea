"""Parse the output of scripts/k3s_survey.sh, and check the surveys before a backup."""

import re
from collections.abc import Iterator, Mapping
from datetime import datetime
from pathlib import PurePosixPath
from typing import Literal

from holdfast.backup.rules import node_findings as checks
from holdfast.backup.rules.node_requirements import disk_space_problem
from holdfast.common.text.figures import human_bytes
from holdfast.distributions.k3s.releases import MIN_RELEASE, is_too_old
from holdfast.distributions.k3s.sqlite import DB_SUBDIR, TOOL_PROBLEM, check_sqlite, sqlite_layout
from holdfast.formats.node_output.etcd_config import http_url_fact, quota_bytes, read_etcd_config, separate_wal_dir
from holdfast.formats.node_output.host_files import NodeFiles, read_disks, read_paths, reported_node_name
from holdfast.formats.node_output.host_survey import host_fields
from holdfast.formats.node_output.sections import pairs, sections
from holdfast.formats.node_output.settings_files import read_settings
from holdfast.formats.node_output.unreadable import build_model
from holdfast.models.command import CommandResult
from holdfast.models.etcd import EtcdFacts
from holdfast.models.node import AGENT_URL, ApiServerLayout, EtcdLayout, NodeSurvey
from holdfast.models.plan import Finding, info

FORMAT = "holdfast-k3s-survey-1"
# Relative to the data directory. The server keeps etcd's configuration there, and its data unless `etcd-arg` moves it.
ETCD_SUBDIR = "/server/db/etcd"
_ETCD_CA = "/server/tls/etcd/server-ca.crt"
# Keys in NodeSurvey.own.
TOKEN_ORIGIN = "token"  # noqa: S105 - not a secret; the origin of the server token, "set" or "generated"
IN_CONFIG_FILES = "token-in-files"  # "set" if config.yaml or config.yaml.d has the token
JOINS = "joins"  # whether the server joins another one, "yes" or "no"
JOIN_URL = "joined"  # the URL of the server that it joins; in older surveys that lack this key, JOINS may be wrong
CLUSTER_INIT = "cluster-init"  # "true" on the server that is configured to initialize the cluster
# "etcd", "sqlite", "other" for an external database, "elsewhere" on an API-only server, or "none" if a running server
# has no data, as while it tries to join.
DATASTORE = "datastore"
SNAPSHOT_DIR = "folder"  # where the server keeps its snapshots
# The server's own snapshots: the cron schedule or "off", how many exist, and the newest one's Unix time.
SCHEDULE, SNAPSHOT_COUNT, NEWEST = "schedule", "kept", "newest"
# If Rancher created the cluster: the agent's state ("runs" or "stopped"), and Rancher's URL.
RANCHER, RANCHER_URL = "rancher", "rancher-url"
CONFIG_FILE = "config"
# Settings that hold an address which need not be on any of the host's interfaces; "?" for a list.
PUBLIC_ADDRESSES = ("node-external-ip", "advertise-address")
PROFILE, PROTECTS_KERNEL = "profile", "protect-kernel-defaults"
_API_PORT, _SUPERVISOR_PORT = "https-listen-port", "supervisor-port"
_OPTIONAL_FACTS = (CONFIG_FILE, *PUBLIC_ADDRESSES, PROFILE, PROTECTS_KERNEL, _API_PORT, _SUPERVISOR_PORT)
_FACT_NAMES = (
    *(TOKEN_ORIGIN, IN_CONFIG_FILES, JOINS, JOIN_URL, CLUSTER_INIT, DATASTORE, SNAPSHOT_DIR),
    *(SCHEDULE, SNAPSHOT_COUNT, NEWEST, RANCHER, RANCHER_URL),
)
UNIT = "unit"  # a key in NodeSurvey.host_settings
_RELEASE = re.compile(r"v\d+\.\d+\.\d+[0-9A-Za-z.+-]{0,40}", re.ASCII)
# The files that a new machine needs from the server's folder, besides the database.
_BUNDLED = ("token", "agent-token", "cred", "tls", "manifests")


def read_survey(node: str, result: CommandResult, *, asked_at: datetime, read_at: datetime) -> NodeSurvey:
    """Parse a survey. Raises the same errors as `sections` in formats/node_output/sections.py."""
    context = f"{node}: survey"
    output = sections(context, FORMAT, result)
    about = pairs(output.get("about", ""))
    paths = read_paths(output.get("paths", ""))
    disks = read_disks(context, output.get("disks", ""))
    datastore, data = about.get("datastore", ""), about.get("data", "")
    match = _RELEASE.search(about.get("release", ""))
    release = match[0] if match else ""
    problem = _why_no_backup(datastore, release)
    config = output.get("etcd-config", "") if datastore == "etcd" and not problem else ""
    etcd_settings = read_etcd_config(f"{context}: etcd's configuration", config) if config.strip() else {}
    etcd = _layout(context, data, etcd_settings)
    if datastore == "etcd" and not problem and etcd is None:
        problem = f"{data}{ETCD_SUBDIR}/config lacks the member name or a client URL"
    if datastore == "sqlite" and not problem:
        etcd = sqlite_layout(context, node, data)
    own = {name: about.get(name, "") for name in _FACT_NAMES} if datastore else {}
    own |= {name: about[name] for name in _OPTIONAL_FACTS if datastore and about.get(name)}
    if TOOL_PROBLEM in about:
        own[TOOL_PROBLEM] = about[TOOL_PROBLEM][:200]
    own |= http_url_fact(etcd_settings, etcd.client_urls[0]) if etcd else {}
    agent_kubeconfig = about.get("agent-kubeconfig")
    if agent_kubeconfig:
        own[AGENT_URL] = about.get(AGENT_URL, "")
    data_disk = disks.of(etcd.host_data_dir if etcd and not etcd.is_sqlite else f"{data}{ETCD_SUBDIR}")
    survey = build_model(
        context,
        NodeSurvey,
        node=node,
        **host_fields(node, output, disks, data_disk, asked_at, read_at),
        node_name=reported_node_name(output),
        topology=_topology(about, etcd),
        etcd=etcd,
        etcd_problem=problem,
        apiserver=_apiserver(data, paths) if etcd else None,
        kubernetes_version=release,
        bundle_paths=paths.existing(_bundle_paths(data, paths)) if datastore else (),
        pinned_data_dir=f"{data}{ETCD_SUBDIR}" if about.get("pinned") else None,
        kubelet_files=(agent_kubeconfig,) if agent_kubeconfig else (),
        own=own,
        host_settings=pairs(output.get("host-settings", "")),
    )
    settings = read_settings(output, lambda label, path: label if survey.is_bundled(path) else "")
    return survey.model_copy(update={"settings": settings})


def server_unit(product: str, survey: NodeSurvey) -> str:
    """Return the name of the server's systemd service, or the usual one if the survey does not record it."""
    return survey.host_settings.get(UNIT) or ("k3s" if product == "k3s" else "rke2-server")


def api_port(product: str, settings: Mapping[str, str]) -> str:
    """Return the port of the Kubernetes API. `settings` are a survey's `own`; RKE2's ports are fixed."""
    return settings.get(_API_PORT, "6443") if product == "k3s" else "6443"


def join_port(product: str, settings: Mapping[str, str]) -> str:
    """Return the port at which servers and agents join."""
    return settings.get(_SUPERVISOR_PORT, api_port(product, settings)) if product == "k3s" else "9345"


def _why_no_backup(datastore: str, release: str) -> str:
    """Return why the datastore cannot be backed up, or "" if it can be backed up on this server or another."""
    if datastore == "other" or (datastore == "sqlite" and "rke2" in release):
        where = "an external database" if datastore == "other" else "SQLite, which Holdfast supports only on K3s"
        return f"its data is in {where}: use `driver: kubernetes` (docs/distributions/managed.md)"
    if datastore in ("etcd", "sqlite") and is_too_old(release):
        return f"{release} is too old for Holdfast, which needs at least {MIN_RELEASE}"
    return ""


def product_data_dir(layout: EtcdLayout) -> str:
    """Return the product's data directory, such as "/var/lib/rancher/k3s"."""
    if layout.ca.endswith(_ETCD_CA):
        return layout.ca.removesuffix(_ETCD_CA)
    return layout.data_dir.removesuffix(DB_SUBDIR if layout.is_sqlite else ETCD_SUBDIR)


def moved_data_problem(survey: NodeSurvey) -> str:
    """Return why a server's data cannot be restored or replaced where `etcd-arg` has put it, or ""."""
    layout = survey.etcd
    if layout is None or layout.is_sqlite or not layout.ca.endswith(_ETCD_CA):
        return ""
    usual = f"{product_data_dir(layout)}{ETCD_SUBDIR}"
    return (
        "" if layout.data_dir == usual else f"etcd's data is in {layout.data_dir}, but the server resets only {usual}"
    )


def _layout(context: str, data: str, settings: Mapping[str, str]) -> EtcdLayout | None:
    """Read the member's layout from the etcd configuration that the server generates."""
    urls = tuple(url for url in settings.get("advertise-client-urls", "").split(",") if url.startswith("https://"))
    if not urls or "name" not in settings:
        return None
    certificates = f"{data}/server/tls/etcd"
    # The server runs in its own folder, so a relative path starts there.
    data_dir = str(PurePosixPath(f"{data}/server", settings.get("data-dir", "db/etcd")))
    return build_model(
        context,
        EtcdLayout,
        name=settings["name"],
        data_dir=data_dir,
        host_data_dir=data_dir,
        client_urls=urls,
        ca=f"{certificates}/server-ca.crt",
        cert=f"{certificates}/client.crt",
        key=f"{certificates}/client.key",
        container=False,
        quota_bytes=quota_bytes(settings),
        wal_dir=separate_wal_dir(settings, data_dir),
    )


def _apiserver(data: str, paths: NodeFiles) -> ApiServerLayout:
    encryption = f"{data}/server/cred/encryption-config.json"
    return ApiServerLayout(
        etcd_servers=("https://127.0.0.1:2379",), encryption_config=encryption if encryption in paths.files else None
    )


def _topology(
    about: Mapping[str, str], etcd: EtcdLayout | None
) -> Literal["stacked", "external-etcd", "control-plane", "none"]:
    if etcd:
        return "stacked"
    return "control-plane" if about.get("datastore") or about.get("server") else "none"


def _bundle_paths(data: str, paths: NodeFiles) -> Iterator[str]:
    """Yield the bundle's paths, including the service files and the configuration that they point to."""
    yield from (f"{data}/server/{name}" for name in _BUNDLED)
    # On hardened clusters, these folders hold files that the API server needs to start.
    yield f"{data}/etc"
    own_folders = (
        f"{data}/server/db",
        f"{data}/agent",
        f"{data}/data",
        *(f"{data}/server/{name}" for name in _BUNDLED),
    )
    inside = (path for path in paths.files if path.startswith(f"{data}/"))
    yield from (path for path in inside if not any(map(PurePosixPath(path).is_relative_to, own_folders)))
    yield from (path for path in paths.folders if path.startswith("/etc/"))
    yield from (path for path in paths.files if not path.startswith(f"{data}/"))


def data_disk_problem(survey: NodeSurvey, expected_bytes: int) -> str:
    """Check for free space on etcd's file system, where the server writes its snapshot."""
    if survey.uses_sqlite or survey.data_on_work_disk or survey.data_free >= expected_bytes:
        return ""
    return f"{human_bytes(survey.data_free)} are free on etcd's file system, {human_bytes(expected_bytes)} are needed"


def node_findings(surveys: tuple[NodeSurvey, ...], facts: EtcdFacts) -> tuple[Finding, ...]:
    """Check the surveys, and return the findings in the order refuse, warn, info."""
    largest = max((status.db_size for status in facts.statuses), default=0)

    def space_problem(survey: NodeSurvey) -> str:
        return disk_space_problem(survey, largest, beside_data=False) or data_disk_problem(survey, largest)

    hint = "Free up space in /var/lib: a backup temporarily needs twice the database size."
    findings = (
        *checks.check_root(surveys),
        *checks.check_member_nodes(surveys, space_problem, "node_disk_short", hint),
        *checks.check_tools(surveys),
        *check_sqlite(surveys, facts),
        *checks.check_queryable(surveys),
        *checks.check_clocks(surveys),
        *checks.check_unsurveyed_members(surveys, facts),
        *checks.check_kms(surveys),
        *checks.check_compressors(surveys),
        *_check_token(surveys),
    )
    return checks.sort_findings(findings)


def token_is_generated(surveys: tuple[NodeSurvey, ...]) -> bool:
    """Return whether the first server generated the token. Joining servers are always given one."""
    return any(each.own.get(TOKEN_ORIGIN) == "generated" for each in surveys if each.own.get(JOINS) != "yes")


def describe_rancher(surveys: tuple[NodeSurvey, ...]) -> str:
    """Return a display name for the Rancher that created the cluster, or ""."""
    managed = [survey.own for survey in surveys if survey.own.get(RANCHER)]
    return (
        " at ".join(("Rancher", *{own[RANCHER_URL]: None for own in managed if own.get(RANCHER_URL)}))
        if managed
        else ""
    )


def _check_token(surveys: tuple[NodeSurvey, ...]) -> Iterator[Finding]:
    if token_is_generated(surveys):
        yield info(
            "server_token_generated",
            "the server token was generated by the first server, so it exists only on the servers and in secrets "
            "bundles",
            "A new machine needs the token to read a snapshot. Rancher restores an imported cluster only if `token` "
            "is in config.yaml or config.yaml.d on its servers.",
        )
