"""A real kubeadm whose nodes can reach only each other, backed up and restored by an ordinary user with the wheel."""

import os
import shlex
import tempfile
from collections.abc import Iterator, Sequence
from contextlib import ExitStack
from pathlib import Path

import pytest
import yaml

from builders.minio import minio_site, why_no_minio
from builders.moving_cluster import MovingCluster
from builders.s3_server import new_bucket
from builders.stranger import POWER_CUT, Stranger
from builders.wheel import install_wheel, why_no_other_users
from holdfast_emulator.machines.machine import Machine
from lab.cluster import Site, why_no_kubernetes

NOBODY = 65534
_WHY_NOT = why_no_kubernetes() or why_no_minio() or why_no_other_users()

pytestmark = [
    pytest.mark.exhaustive,
    pytest.mark.builds,
    pytest.mark.timeout(1800),
    pytest.mark.skipif(bool(_WHY_NOT), reason=_WHY_NOT),
]


class OrdinaryUser(Stranger):
    """`nobody`, with a data folder in their home."""

    def __init__(self, folder: Path, nodes: Sequence[Machine], programs: Path) -> None:
        super().__init__(folder, nodes, programs)
        for each in (folder, *folder.iterdir()):
            os.chown(each, NOBODY, NOBODY)

    def run(self, line: str) -> str:
        line = f"unset AWS_PROFILE; export HOLDFAST_DATA=$HOME/data; {line}"
        return self.shell(f"setpriv --reuid={NOBODY} --regid={NOBODY} --clear-groups sh -c {shlex.quote(line)}", 900)

    def restore(self, options: str = "") -> None:
        """The approval needs a terminal."""
        self.run(f"echo prod-1 | script -qec 'holdfast restore run prod-1 {options} --wait' /dev/null")


@pytest.fixture(scope="module")
def public() -> Iterator[Path]:
    """A folder that every user can enter, unlike pytest's."""
    with tempfile.TemporaryDirectory(prefix="holdfast-users-") as name:
        Path(name).chmod(0o755)
        yield Path(name)


@pytest.fixture(scope="module")
def programs(public: Path) -> Path:
    return install_wheel(public)


def forbid_forwarding(node: Machine) -> None:
    node.write("/etc/ssh/sshd_config", "DisableForwarding yes\n" + node.path("/etc/ssh/sshd_config").read_text())


def use_minio(cleanup: ExitStack, folder: Path, user: OrdinaryUser) -> None:
    minio = cleanup.enter_context(minio_site(folder))
    secrets = {"credentials": "holdfast-store/lab", "secrets_credentials": "holdfast-store-secrets/lab"}
    for name in secrets.values():
        user.run(f"umask 077; echo {shlex.quote(minio.keys)} >data/credentials/{name.replace('/', '%2F')}")
    buckets = {name: new_bucket(minio.client(), versioned=True) for name in ("bucket", "secrets_bucket")}
    file = user.folder / "prod-1.yaml"
    file.write_text(yaml.safe_dump(yaml.safe_load(file.read_text()) | {"storage": minio.storage(**buckets, **secrets)}))


@pytest.mark.parametrize("store", ["folder", "minio"])
def test_a_cluster_survives_a_power_cut_and_the_loss_of_all_machines(
    tmp_path: Path, public: Path, programs: Path, store: str
) -> None:
    with ExitStack() as cleanup:
        site = Site(cleanup, tmp_path)  # it passes no port of this machine to the nodes
        site.before_boot = forbid_forwarding
        cluster = MovingCluster(site)
        cluster.create(*site.machines("n1", "n2", "n3"))
        first = OrdinaryUser(public / f"first-{store}", cluster.nodes, programs)
        first.run("holdfast cluster init prod-1 -F config --ssh n1 n2 n3")
        assert "\nrestrict " in cluster.nodes[0].path("/home/core/.ssh/authorized_keys").read_text()
        if store == "minio":
            use_minio(cleanup, tmp_path / "minio", first)
        first.run("holdfast cluster apply -f prod-1.yaml")
        assert "could not be checked from" not in first.run("holdfast cluster check prod-1")
        first.run("holdfast backup run prod-1 --wait")
        data = first.folder / "data"
        assert len(list(data.glob("snapshots/prod-1/*/snapshot.db.zst"))) == (store == "folder")

        cluster.kubectl("create", "configmap", "after-the-backup")
        for node in cluster.nodes:
            node.run("sh", "-c", POWER_CUT)
        first.restore()
        cluster.assert_works()
        cluster.kubectl("get", "configmap", "after-the-backup")
        first.run("holdfast backup run prod-1 --wait")
        assert [each for each in (data, *data.rglob("*")) if each.stat().st_mode & 0o077] == []

        site.lose(*cluster.nodes)
        cluster.nodes = site.machines("m4", "m5", "m6")
        second = OrdinaryUser(public / f"second-{store}", cluster.nodes, programs)
        second.run(f"cp -r {data} data && rm -r {data}")
        second.run("holdfast cluster init prod-1 --update -F config --ssh m4 m5 m6")
        second.run("holdfast cluster apply --replace -f prod-1.yaml")
        second.restore("--new-hosts")
        cluster.assert_works()
        cluster.kubectl("get", "configmap", "after-the-backup")
