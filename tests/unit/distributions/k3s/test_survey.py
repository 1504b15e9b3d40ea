"""Surveys of K3s and RKE2 nodes, and how their etcd is queried. scenario/test_k3s_backup.py uses real servers."""

import json
import subprocess
from datetime import UTC, datetime
from pathlib import Path

import pytest

from builders.frames import framed_output, parse_outcome
from holdfast.adapters.transports.steps import assignments
from holdfast.common import node_scripts as node
from holdfast.distributions import distribution_of
from holdfast.distributions.k3s.survey import FORMAT, join_port, moved_data_problem, product_data_dir, server_unit
from holdfast.models.command import CommandResult
from holdfast.models.node import NodeSurvey

DRIVER = distribution_of("k3s")
DATA = "/var/lib/rancher/k3s"
ABOUT = {
    "now": "1766000000",
    "uid": "0",
    "data": DATA,
    "release": "k3s version v1.31.3+k3s1 (6e6af988)",
    "server": "runs",
}
CONFIGURATION = "name: s1-4f1c2a9b\nadvertise-client-urls: https://10.0.0.1:2379\n"
DISKS = "work /dev/sda1 9000000 1000000 8000000 12% /\n"


def survey(configuration: str = CONFIGURATION, **about: str) -> NodeSurvey:
    about_text = "".join(f"{name}={value}\n" for name, value in (ABOUT | about).items())
    sections = {"about": about_text, "etcd-config": configuration, "disks": DISKS, "paths": f"f {DATA}/server/token\n"}
    return read(framed_output(FORMAT, sections))


def read(result: CommandResult) -> NodeSurvey:
    now = datetime.fromtimestamp(1766000000, UTC)
    return DRIVER.read_survey("s1", result, asked_at=now, read_at=now)


def test_server_has_a_member_and_bundle_paths() -> None:
    found = survey(datastore="etcd")
    assert found.etcd is not None
    assert (found.topology, found.etcd.name, found.kubernetes_version) == ("stacked", "s1-4f1c2a9b", "v1.31.3+k3s1")
    assert found.bundle_paths == (f"{DATA}/server/token",)


@pytest.mark.parametrize(
    ("store", "release", "advice"),
    [
        ("other", "v1.31.3+k3s1", "external database: use `driver: kubernetes`"),
        ("sqlite", "v1.31.3+rke2r1", "only on K3s"),
        ("sqlite", "v1.21.2+k3s1", "too old"),
    ],
)
def test_server_without_etcd_reports_its_datastore(store: str, release: str, advice: str) -> None:
    found = survey(datastore=store, release=release)
    assert (found.etcd, found.topology) == (None, "control-plane")
    assert advice in found.etcd_problem
    assert advice in DRIVER.why_unusable(found, 0)


@pytest.mark.parametrize(
    ("own", "shown"),
    [
        ({"kept": "5", "newest": "1766000000"}, "0 */12 * * *; 5 on s1; newest 2025-12-17 19:33 UTC on s1"),
        ({"kept": "0", "newest": ""}, "none found"),
        ({"kept": "x", "newest": "99999999999999999999"}, "none found"),
        ({"schedule": "off"}, "not scheduled"),
    ],
)
def test_cluster_check_shows_the_servers_own_snapshots(own: dict[str, str], shown: str) -> None:
    found = survey(datastore="etcd", **{"schedule": "0 */12 * * *", "token": "set"} | own)
    rows = dict(DRIVER.extra_rows((found,)))
    assert shown in rows["own snapshots"]
    assert rows["server token"].startswith("set at installation")


def test_agent_has_nothing_to_back_up() -> None:
    found = survey(datastore="", server="")
    assert (found.topology, found.etcd_problem, found.bundle_paths, found.own) == ("none", "", (), {})
    assert list(DRIVER.extra_rows((found,))) == []


@pytest.mark.parametrize("text", ["", "[", "name: [a]", "advertise-client-urls: https://x"])
def test_invalid_etcd_configuration_is_reported_without_crashing(text: str) -> None:
    result = parse_outcome(lambda given: survey(given, datastore="etcd"), text)
    assert result == "node_output_unreadable" or survey(text, datastore="etcd").etcd_problem


@pytest.mark.parametrize(
    ("configuration", "url"),
    [
        ("listen-client-urls: https://127.0.0.1:2379,https://10.0.0.1:2379", "https://127.0.0.1:2379"),
        (
            'listen-client-urls: https://127.0.0.1:2379\nlisten-client-http-urls: "https://127.0.0.1:2382"',
            "https://127.0.0.1:2382",
        ),
        ("listen-client-urls: 'https://10.0.0.1:2379/'", "https://10.0.0.1:2379"),
        ("listen-client-urls: https://[::1]:2379", "https://[::1]:2379"),
        ("", ""),
    ],
)
def test_etcd_url_is_the_one_that_serves_http(tmp_path: Path, configuration: str, url: str) -> None:
    folder = tmp_path / "server/db/etcd"
    folder.mkdir(parents=True)
    (folder / "config").write_text(f"{configuration}\n")
    script = f"data={tmp_path} product=k3s\n{node.script('k3s/functions/k3s')}\netcd_url"
    done = subprocess.run(["sh", "-c", script], capture_output=True, text=True, check=False)
    assert done.stdout.strip() == url


@pytest.mark.parametrize("process", [True, False])
def test_rancher_server_reports_agent_state_and_rancher_url(tmp_path: Path, process: bool) -> None:
    connection = {
        "kubeConfig": "clusters:\n- cluster:\n    server: https://rancher.example.com:8443/k8s/clusters/local\n"
    }
    files = {
        "etc/rancher/rke2/config.yaml.d/50-rancher.yaml": "cluster-init: true\n",
        "var/lib/rancher/agent/rancher2_connection_info.json": json.dumps(connection | {"token": "kept-secret"}),
    } | (
        {"proc/77/comm": "rancher-system-\n", "proc/77/cmdline": "rancher-system-agent\0sentinel\0"} if process else {}
    )
    for path, text in files.items():
        (tmp_path / path).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / path).write_text(text)
    functions = node.script("k3s/k3s_survey").partition("\nserver=$(")[0]
    script = f"product=rke2 root={tmp_path}\n{node.script('frames')}{functions}\nrancher_agent; rancher_url"
    done = subprocess.run(["sh", "-c", script], capture_output=True, text=True, check=False)
    assert done.stdout.split() == ["runs" if process else "stopped", "https://rancher.example.com:8443"], done.stderr

    own = {"datastore": "etcd", "rancher": done.stdout.split()[0], "rancher-url": done.stdout.split()[1]}
    assert dict(DRIVER.extra_rows((survey(**own),)))["made by"].startswith(
        "Rancher at https://rancher.example.com:8443;"
    )


def run_survey(root: Path, number: int, files: dict[str, str]) -> NodeSurvey:
    """Run the complete survey script on a stopped server that has these files."""
    etcd = f"name: s{number}-4f1c2a9b\nadvertise-client-urls: https://192.0.2.{number}:2379\n"
    data = "/data/k3s" if any("/data/k3s" in text for text in files.values()) else DATA
    files |= {f"{data}/server/db/etcd/config": etcd, f"{data}/server/db/etcd/member/kept": "", "/var/lib/kept": ""}
    for name, text in files.items():
        path = root / f"s{number}" / name.lstrip("/")
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text)
    command = DRIVER.survey()
    script = f"root={root}/s{number}\n{assignments(command.values)}{command.script}"
    done = subprocess.run(["sh", "-c", script], capture_output=True, text=True, check=False)
    return read(CommandResult(done.returncode, done.stdout, done.stderr))


UNIT = "/etc/systemd/system/k3s.service"
ARGUMENTS = "[Service]\nExecStart=/usr/local/bin/k3s \\\n    server \\\n"


def test_installer_arguments_show_joining_and_token_origin(tmp_path: Path) -> None:
    first = run_survey(tmp_path, 1, {UNIT: f"{ARGUMENTS}\t'--cluster-init' \\\n"})
    joined = f"{ARGUMENTS}\t'--server' \\\n\t'https://192.0.2.1:6443' \\\n\t'--etcd-snapshot-dir=/srv/snaps' \\\n"
    second = run_survey(tmp_path, 2, {UNIT: joined, "/srv/snaps/etcd-snapshot-s2-1766484000": "a snapshot"})
    assert [each.own["joins"] for each in (first, second)] == ["no", "yes"]
    assert [each.name for each in second.own_snapshots] == ["etcd-snapshot-s2-1766484000"]
    assert UNIT in second.bundle_paths
    assert dict(DRIVER.extra_rows((first, second)))["server token"].startswith("generated")
    assert dict(DRIVER.extra_rows((second,)))["server token"].startswith("set at installation, not in config.yaml;")


def test_data_directory_of_a_stopped_server_comes_from_its_arguments(tmp_path: Path) -> None:
    found = run_survey(tmp_path, 1, {UNIT: f"{ARGUMENTS}\t'--data-dir=/data/k3s' \\\n"})
    assert found.etcd
    assert found.etcd.data_dir == "/data/k3s/server/db/etcd"


def test_api_only_server_has_no_database_to_back_up(tmp_path: Path) -> None:
    files = {"/etc/rancher/k3s/config.yaml": "server: https://192.0.2.1:6443\ndisable-etcd: true\n"}
    found = run_survey(tmp_path, 4, files)
    assert (found.etcd, found.etcd_problem, found.topology) == (None, "", "control-plane")


@pytest.mark.parametrize(
    ("release", "supported"),
    [
        *(("v1.21.14+k3s1", False), ("v1.22.5+rke2r2", False), ("v1.23.1+k3s2", False), ("v1.20.0", False)),
        *(("v1.22.6+k3s1", True), ("v1.23.2+k3s1", True), ("v1.24.0+rke2r1", True), ("v2.0.0+k3s1", True), ("", True)),
    ],
)
def test_unsupported_release_is_reported(release: str, supported: bool) -> None:
    found = survey(datastore="etcd", release=f"k3s version {release} (6e6af988)")
    assert (found.etcd is not None) == supported
    assert supported or release in found.etcd_problem


def test_bundle_includes_api_server_policies(tmp_path: Path) -> None:
    """The K3s hardening guide puts them next to the token, and the API server does not start without them."""
    policy = f"{DATA}/server/audit.yaml"
    found = run_survey(tmp_path, 1, {UNIT: ARGUMENTS, policy: "kind: Policy\n", f"{DATA}/server/db/state": ""})
    assert policy in found.bundle_paths
    assert not [path for path in found.bundle_paths if "/db/" in path]


@pytest.mark.parametrize(
    ("urls", "expected"),
    [
        ("https://127.0.0.1:2382", "https://127.0.0.1:2382"),
        ("https://0.0.0.0:2381", "https://10.0.0.1:2381"),
        ("https://[::]:2381/", "https://10.0.0.1:2381"),
        ("http://127.0.0.1:1,https://[::1]:2382", "https://[::1]:2382"),
        ("https://$(reboot):1", "https://10.0.0.1:2379"),
    ],
)
def test_the_survey_has_the_url_of_etcds_http_api(urls: str, expected: str) -> None:
    assert survey(f"{CONFIGURATION}listen-client-http-urls: {urls}\n", datastore="etcd").etcd_http_url == expected


@pytest.mark.parametrize(
    ("settings", "data", "wal"),
    [
        (f"wal-dir: {DATA}/server/db/etcd/member/wal/", f"{DATA}/server/db/etcd", None),
        ("wal-dir: /ssd/wal", f"{DATA}/server/db/etcd", "/ssd/wal"),
        ("data-dir: /ssd/data\nwal-dir: /ssd/wal", "/ssd/data", "/ssd/wal"),
    ],
)
def test_etcds_folders_come_from_its_own_configuration(settings: str, data: str, wal: str | None) -> None:
    found = survey(f"{CONFIGURATION}{settings}\n", datastore="etcd")
    assert found.etcd
    assert (found.etcd.host_data_dir, found.etcd.wal_dir, product_data_dir(found.etcd)) == (data, wal, DATA)
    assert bool(moved_data_problem(found)) == data.startswith("/ssd")


def test_survey_finds_the_unit_and_port_of_a_stopped_server(tmp_path: Path) -> None:
    def unit(*words: str) -> str:
        return "[Service]\nExecStart=/usr/local/bin/k3s \\\n" + "".join(f"    {word} \\\n" for word in words) + "\n"

    files = {
        "/etc/systemd/system/k3s-agent.service": unit("agent"),
        "/etc/systemd/system/k3s-prod.service": unit("server", "'--https-listen-port=7443'"),
    }
    found = run_survey(tmp_path, 1, files)
    assert (server_unit("k3s", found), join_port("k3s", found.own)) == ("k3s-prod", "7443")
    assert DRIVER.controls(found).stop_etcd == "systemctl stop k3s-prod"


def test_the_streams_script_has_the_functions_that_its_check_of_the_token_calls() -> None:
    command = DRIVER.stream_snapshot(survey(datastore="etcd"))
    assert command
    assert all(f"{name}() {{" in command.script for name in ("check_token", "etcd_http", "output_of"))
