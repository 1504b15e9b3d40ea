"""The K3s restore scripts on one server, with a fake k3s that records its arguments and environment."""

import hashlib
import shutil
from pathlib import Path

import pytest

from builders.bolt_writer import etcd_database, put, with_checksum
from builders.restore_node import RestoreNode, RestoreProgram
from builders.shell import ScriptResult, Shell, toolbox

SNAPSHOT_TOKEN = "the token that the snapshot needs"
BOOTSTRAP = f"/bootstrap/{hashlib.sha256(SNAPSHOT_TOKEN.encode()).hexdigest()[:12]}".encode()
SNAPSHOT = with_checksum(etcd_database([put(2, b"/registry/pods/a/b", b"x" * 900), put(3, BOOTSTRAP)]))
DONE = 'level=fatal msg="Managed etcd cluster membership has been reset, restart without --cluster-reset flag now."'
PANIC = """time="2026-12-24T11:00:00Z" level=info msg="Starting k3s"
panic: bootstrap data already found and encrypted with different token

goroutine 1 [running]:
	/go/src/github.com/rancher/k3s/pkg/cluster/cluster.go:105 +0x5a5
"""
# As get.k3s.io writes it, with an administrator's drop-in.
UNIT = r"""# /etc/systemd/system/k3s.service
[Service]
EnvironmentFile=-/etc/default/%N
EnvironmentFile=-{folder}/%N.service.env
ExecStart=/usr/local/bin/k3s \
    server \
	'--server' \
	'https://10.0.0.1:6443' \
	'--node-ip=10.0.0.2' \
	'-d' \
	'/srv/k3s' \
	'--log=/var/log/k3s.log' \
	'--kube-apiserver-arg' \
	'audit-policy-file=/etc/my policies/audit.yaml' \
	'--agent-token' \
	'secret of the agents' \
	'--etcd-s3' \
	'--etcd-s3-secret-key=secret of the bucket' \
	'--token' \
	'secret of the servers' \
	'--disable' \
	'traefik' \

# /etc/systemd/system/k3s.service.d/proxy.conf
[Service]
Environment="K3S_NODE_NAME=one" HTTPS_PROXY=http://proxy
"""


@pytest.fixture(params=["dash", "busybox", "bash"])
def shell(request: pytest.FixtureRequest) -> Shell:
    return request.param  # type: ignore[no-any-return]


class OneServer:
    def __init__(self, folder: Path, shell: Shell) -> None:
        self.folder, self.shell, self.data = folder, shell, folder / "k3s"
        self.keep = self.data / "server/db/etcd.holdfast-run"
        (self.keep / "files/tree").mkdir(parents=True)
        (self.keep / "snapshot.db").write_bytes(SNAPSHOT)
        self.set_bundle_token(SNAPSHOT_TOKEN)

    def set_bundle_token(self, token: str) -> None:
        (self.keep / "files/tree/server-token").write_text(token)

    def run(self, script: str, *, output: str = DONE, exit_code: int = 0, log: str = "", **values: str) -> ScriptResult:
        """Run a script. `output` is what the fake k3s prints, and `log` is what journalctl prints."""
        (self.folder / "said").write_text(output)
        (self.folder / "unit").write_text(UNIT.format(folder=self.folder))
        (self.folder / "k3s.service.env").write_text("# of the script\nK3S_TOKEN='of the environment'\nOTHER=1\n")
        program = f"""[ "$1" != --version ] || {{ echo "k3s version v1.31.3+k3s1 (6e6af988)"; exit; }}
for each in "$@"; do echo "$each"; done >{self.folder}/arguments
env >{self.folder}/environment
cat {self.folder}/said
exit {exit_code}
"""
        (self.folder / "log").write_text(log)
        tools = {"k3s": program, "systemctl": f'[ "$1" != cat ] || cat {self.folder}/unit\n'}
        tools["journalctl"] = f"cat {self.folder}/log\n"
        path = toolbox(self.folder / "bin", self.shell, stubs=tools)
        for name in ("xargs", "timeout", "touch"):
            target = shutil.which("busybox" if self.shell == "busybox" else name)
            assert target
            (self.folder / "bin" / name).symlink_to(target)
        fixed = {"product": "k3s", "data": str(self.data), "unit": "k3s", "keep": str(self.keep), "limit_s": "5"}
        fixed |= {"data_dir": str(self.data / "server/db/etcd"), "release": "v1.31.3+k3s1"}
        result = RestoreProgram(script, self.folder / "work", self.shell, path, fixed | values).run()
        shutil.rmtree(self.folder / "bin")
        return result


@pytest.fixture
def server(tmp_path: Path, shell: Shell) -> OneServer:
    return OneServer(tmp_path, shell)


def test_reset_uses_the_service_settings_without_secrets_in_arguments(server: OneServer) -> None:
    """Without --node-ip, the new member would get a different address than the service expects."""
    assert server.run("k3s/reset").report == {"ready": True}
    arguments = (server.folder / "arguments").read_text()
    environment = (server.folder / "environment").read_text().splitlines()
    assert arguments.splitlines() == [
        "server",
        "--node-ip=10.0.0.2",
        "--kube-apiserver-arg",
        "audit-policy-file=/etc/my policies/audit.yaml",
        "--disable",
        "traefik",
        "--cluster-reset",
        f"--cluster-reset-restore-path={server.keep}/snapshot.db",
        "--server=",
        "--etcd-s3=false",
        "--etcd-disable-snapshots=false",
        f"--data-dir={server.data}",
        f"--token-file={server.keep}/files/tree/server-token",
    ]
    assert {"K3S_NODE_NAME=one", "K3S_AGENT_TOKEN=secret of the agents"} <= set(environment)


@pytest.mark.parametrize("exit_code", [0, 1])
def test_reset_is_judged_by_its_output_not_its_exit_code(server: OneServer, exit_code: int) -> None:
    assert server.run("k3s/reset", exit_code=exit_code).report == {"ready": True}


def test_failed_reset_reports_the_panic_instead_of_its_stack_trace(server: OneServer) -> None:
    wrong_token = server.run("k3s/reset", output=PANIC, exit_code=2)
    assert wrong_token.code == "snapshot_token_unfit"
    other = server.run("k3s/reset", output=PANIC.replace("bootstrap data already", "no space").replace("token", "key"))
    assert other.code == "server_reset_failed"
    assert "panic: no space found" in other.report["message"]


def test_token_that_does_not_match_the_snapshot_is_refused(server: OneServer) -> None:
    assert server.run("k3s/check_server", new="1").report == {"ready": True}
    server.set_bundle_token("another one")
    assert server.run("k3s/check_server", new="1").code == "snapshot_token_unfit"


def test_token_left_by_a_failed_restore_is_ignored_on_a_new_server(server: OneServer) -> None:
    (server.data / "server/token").write_text("of a backup that could not be restored")
    assert server.run("k3s/check_server", new="1").report == {"ready": True}
    assert server.run("k3s/check_server").code == "server_token_unfit"


def test_server_that_fails_to_start_is_reported_with_its_log_error(server: OneServer) -> None:
    log = (
        'level=info msg="Starting"\nlevel=fatal msg="critical configuration value mismatch"\nlevel=info msg="Stopping"'
    )
    failed = server.run("k3s/start_server", log=log, voters="2", at="0", limit_s="1")
    assert failed.code == "etcd_not_ready"
    assert "critical configuration value mismatch" in failed.report["message"]


def test_data_directory_that_cannot_be_renamed_is_refused(server: OneServer) -> None:
    (server.folder / "disk/member").mkdir(parents=True)
    (server.data / "server/db/etcd").symlink_to(server.folder / "disk")
    refused = server.run("k3s/check_server")
    assert refused.code == "restore_layout_unsupported"
    assert f"{server.data}/server/db instead" in refused.report["message"]


def test_put_aside_keeps_the_old_data_and_backdates_the_keys(
    server: OneServer,
) -> None:
    """K3s refuses to start with keys that are newer than the database's. Unrelated files in their folders stay."""
    keys = server.data / "server/tls"
    for folder in (server.data / "server/db/etcd/member", keys):
        folder.mkdir(parents=True)
    (keys / "client-ca.key").write_text("rotated")
    (keys / "oidc.crt").write_text("of the operator")
    for _ in range(2):
        assert server.run("k3s/put_aside").report == {"kept": f"{server.keep}/old/member"}
        assert not (server.data / "server/db/etcd").exists()
        assert (keys / "oidc.crt").read_text() == "of the operator"
        assert (keys / "client-ca.key").stat().st_mtime < 1_000_000_000
        assert (server.data / "server/tls.holdfast-run/client-ca.key").stat().st_mtime > 1_700_000_000


@pytest.mark.parametrize(
    ("file", "text", "joins"),
    [
        ("etc/rancher/k3s/config.yaml", '"server": "https://10.0.0.1:6443"\n', True),
        ("etc/rancher/k3s/config.yaml.d/50-rancher.yaml", '{"token":"a","server":"https://10.0.0.1:6443"}', True),
        (
            "etc/systemd/system/k3s.service",
            "ExecStart=/bin/sh server \\\n\t'--server' \\\n\t'x'",
            True,
        ),
        ("etc/systemd/system/k3s.service.env", "K3S_URL='https://10.0.0.1:6443'\n", True),
        ("usr/lib/systemd/system/k3s.env", "K3S_URL=https://10.0.0.1:6443\n", True),
        ("etc/rancher/k3s/config.yaml", "cluster-init: true\ntls-san: [server.example.com]\n", False),
        ("etc/rancher/k3s/k3s.yaml", "clusters:\n- cluster:\n    server: https://127.0.0.1:6443\n", False),
    ],
)
def test_new_server_joins_only_if_its_bundled_configuration_names_a_server(
    server: OneServer, file: str, text: str, joins: bool
) -> None:
    """The script checks this itself, because an old backup's survey may be wrong."""
    path = server.keep / "files/tree" / file
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(text)
    result = server.run("k3s/check_server", new="1", joins="1")
    assert result.report == {"ready": True} if joins else result.code == "server_joins"
    assert server.run("k3s/check_server", new="1").report == {"ready": True}


def test_readdress_replaces_whole_addresses_once_even_if_repeated(server: OneServer) -> None:
    config = server.keep / "files/tree/etc/rancher/k3s/config.yaml"
    config.parent.mkdir(parents=True)
    config.write_text(
        'server: "https://s1:6443"\nnode-ip: 10.0.0.2,fd00::2\n'
        "tls-san: [10.0.0.1, 10.0.0.11, 110.0.0.1, fd00::2:1]\ncluster-cidr: 10.0.0.1/16\n"
    )
    replacements = "s1:6443 10.0.0.2:6443\n10.0.0.1 10.0.0.2\n10.0.0.2 10.0.0.1\nfd00::2 fd00::9"
    for _ in range(2):
        assert server.run("k3s/readdress", replacements=replacements).report == {"files": 1}
        assert config.read_text() == (
            'server: "https://10.0.0.2:6443"\nnode-ip: 10.0.0.1,fd00::9\n'
            "tls-san: [10.0.0.2, 10.0.0.11, 110.0.0.1, fd00::2:1]\ncluster-cidr: 10.0.0.1/16\n"
        )


@pytest.mark.parametrize(
    "setting", ["node-ip: 10.0.0.2", '{"node-ip": ["192.0.2.2", "10.0.0.2"]}', "bind-address:\n  - 10.0.0.2"]
)
def test_server_that_lacks_a_configured_address_is_refused(server: OneServer, setting: str) -> None:
    config = server.keep / "files/tree/etc/rancher/k3s/config.yaml"
    config.parent.mkdir(parents=True)
    config.write_text(f"# node-ip: 10.0.0.7\n{setting}\ntls-san: 10.0.0.8\n")
    assert server.run("k3s/check_server", new="1", addresses="192.0.2.2").report["code"] == "server_address_missing"
    assert server.run("k3s/check_server", new="1", addresses="192.0.2.2 10.0.0.2").report == {"ready": True}


@pytest.mark.parametrize(
    ("readyz", "lease", "expected"),
    [
        ("echo ok", "cat /proc/sys/kernel/random/uuid", "ready"),
        ("echo ok", "echo 2026-12-24T11:00:00Z", "warning"),
        ('echo >>"$0.calls"; [ $(($(wc -l <"$0.calls") % 2)) -eq 1 ] || echo ok', "date +%N", "api_not_ready"),
    ],
    ids=["steady", "silent kubelet", "crash loop"],
)
def test_one_answer_from_the_api_is_not_enough(tmp_path: Path, readyz: str, lease: str, expected: str) -> None:
    node = RestoreNode(tmp_path, "dash", {"k3s": f'case "$*" in *readyz*) {readyz} ;; *) {lease} ;; esac'})
    values = {"product": "k3s", "data": str(tmp_path), "unit": "k3s", "node_names": "s1 s2", "every_s": "0.1"}
    report = node.run("k3s/api_ready", limit_s="3", **values).report
    assert report.get("code", "warning" if report.get("warnings") else "ready") == expected
    assert expected != "warning" or "kubelet of s1 s2" in report["warnings"][0]


def test_reset_runs_with_the_services_umask(tmp_path: Path, shell: Shell) -> None:
    assert OneServer(tmp_path, shell).run("k3s/reset").exit_code == 0
    assert (tmp_path / "arguments").stat().st_mode & 0o777 == 0o644


def test_the_tarballs_unit_does_not_override_that_of_a_package(server: OneServer) -> None:
    unit = Path("/usr/local/lib/systemd/system/holdfast-test.service")
    bundled = server.keep / "files/tree" / unit.relative_to("/")
    bundled.parent.mkdir(parents=True)
    bundled.write_text("[Service]\nExecStart=/usr/local/bin/not-installed server\n")
    (server.keep / "files/tree/server-token").unlink()
    assert server.run("k3s/put_files").exit_code == 0
    assert not unit.exists()
