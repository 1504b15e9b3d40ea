"""The scripts that edit and enable etcd's systemd units."""

import pwd
from pathlib import Path

import pytest

from builders.restore_node import RestoreNode

MEMBERS = "a=https://192.0.2.1:2380,b=https://192.0.2.2:2380"
FLAGS = f"--initial-cluster={MEMBERS} --initial-cluster-state=existing"
PEER = "--initial-advertise-peer-urls"
SETTINGS = {
    "environment file": (
        (
            '# ETCD_INITIAL_CLUSTER=note\nETCD_INITIAL_ADVERTISE_PEER_URLS=u\nETCD_INITIAL_CLUSTER_STATE="new"\n'
            "ETCD_INITIAL_CLUSTER_TOKEN=t\nETCD_INITIAL_CLUSTER=old\n"
        ),
        (
            f"# ETCD_INITIAL_CLUSTER=note\nETCD_INITIAL_CLUSTER={MEMBERS}\nETCD_INITIAL_CLUSTER_STATE=existing\n"
            "ETCD_INITIAL_ADVERTISE_PEER_URLS=u\nETCD_INITIAL_CLUSTER_TOKEN=t\n"
        ),
    ),
    "configuration file": (
        "initial-cluster: old\ninitial-advertise-peer-urls: u\ninitial-cluster-token: t\n",
        (
            f"initial-cluster: {MEMBERS}\ninitial-cluster-state: existing\ninitial-advertise-peer-urls: u\n"
            "initial-cluster-token: t\n"
        ),
    ),
    "flags on one line": (
        f"ExecStart=/bin/etcd --initial-cluster old --initial-cluster-token t {PEER} u\n",
        f"ExecStart=/bin/etcd --initial-cluster-token t {FLAGS} {PEER} u\n",
    ),
    "one flag per line": (
        f"ExecStart=/bin/etcd \\\n  {PEER}=u \\\n  --initial-cluster=old \\\n  --initial-cluster-state=new\nUser=a\n",
        f"ExecStart=/bin/etcd \\\n  {FLAGS} {PEER}=u \\\n  \nUser=a\n",
    ),
    "flags in a variable": (
        f'ARGS="--initial-cluster-state=new {PEER}=u --initial-cluster=old"\n',
        f'ARGS="{FLAGS} {PEER}=u "\n',
    ),
    "variables in the unit": (
        'Environment="ETCD_INITIAL_CLUSTER=old"\nEnvironment="ETCD_INITIAL_ADVERTISE_PEER_URLS=u"\n',
        (
            f"Environment=ETCD_INITIAL_CLUSTER={MEMBERS} ETCD_INITIAL_CLUSTER_STATE=existing "
            '"ETCD_INITIAL_ADVERTISE_PEER_URLS=u"\n'
        ),
    ),
}


@pytest.fixture(params=["dash", "busybox"])
def node(request: pytest.FixtureRequest, tmp_path: Path) -> RestoreNode:
    systemctl = f'echo "$*" >>{tmp_path}/calls; [ "$1" != cat ] || echo User=nobody'
    return RestoreNode(tmp_path / "node", request.param, stubs={"systemctl": systemctl})


@pytest.mark.parametrize(("before", "after"), SETTINGS.values(), ids=SETTINGS)
def test_settings_are_edited_in_their_own_syntax_and_the_original_is_kept(
    node: RestoreNode, tmp_path: Path, before: str, after: str
) -> None:
    file = tmp_path / "settings"
    file.write_text(before)
    values = {"initial_cluster": MEMBERS, "settings_file": str(file), "files": str(file)}
    assert node.run_ok("join_unit", **values) == {"changed": True}
    assert file.read_text() == after
    assert node.run_ok("join_unit", **values) == {"changed": False}
    assert Path(f"{node.keep}/settings{file}").read_text() == before
    assert "daemon-reload" in (tmp_path / "calls").read_text()


def test_file_without_a_peer_url_is_reported_and_left_alone(node: RestoreNode, tmp_path: Path) -> None:
    file = tmp_path / "settings"
    file.write_text("ETCD_INITIAL_CLUSTER=old\n")
    assert node.run("join_unit", settings_file=str(file), files=str(file)).code == "restore_manifest_unreadable"
    assert file.read_text() == "ETCD_INITIAL_CLUSTER=old\n"


def test_data_goes_to_the_user_of_the_unit(node: RestoreNode) -> None:
    node.write_data()
    node.stubs |= {"id": f"echo {pwd.getpwnam('nobody').pw_uid}", "chown": f'echo "$*" >>{node.folder}/owners'}
    node.run_ok("enable_units")
    assert f"-R 65534:65534 {node.data}/member" in (node.folder / "owners").read_text()


@pytest.mark.parametrize("state", ["active", "activating", "inactive"])
def test_a_rollback_starts_only_a_unit_that_was_running(tmp_path: Path, state: str) -> None:
    file = tmp_path / "state"
    file.write_text(state)
    systemctl = f"case $1 in is-active) cat {file} ;; stop) echo inactive >{file} ;; start) echo active >{file} ;; esac"
    node = RestoreNode(tmp_path / "node", "dash", stubs={"systemctl": systemctl})
    (tmp_path / "run").mkdir()
    for script in ("stop_unit", "stop_unit", "put_unit_back"):  # a step may be repeated
        node.run_ok(script, root=str(tmp_path), run_id="run-1")
    assert file.read_text().strip() == ("inactive" if state == "inactive" else "active")
