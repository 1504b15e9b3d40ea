"""The commands of the manual's shared pages work on a data folder. A real kubeadm judges them."""

import hashlib
import json
import re
import shlex
import shutil
import tarfile
import time
from collections.abc import Iterator
from contextlib import ExitStack
from dataclasses import dataclass
from datetime import UTC, datetime
from functools import partial
from pathlib import Path

import pytest

from builders.control_plane import TOKEN, control_plane
from builders.embedded import PROJECT
from builders.manual_samples import DOCS
from builders.page_reader import PageReader, commands_in, filled_in, holdfast_commands, shared_pages
from builders.stranger import POWER_CUT
from builders.waiting import wait_for
from lab.cluster import KubernetesCluster, kubernetes_cluster, why_no_kubernetes
from lab.node import REGISTRY, KubernetesNode
from lab.release import RELEASE, SHELL

# The shared pages whose commands other tests run. The distributions' pages need their stand-ins.
ELSEWHERE = {
    "tutorial.md": "e2e/test_tutorial.py",
    "emergency.md": "e2e/test_tutorial.py",
    "update.md": "scenario/test_scheduler_faults.py",
    "how-to/without-aws.md": "scenario/test_lost_folder.py",
}
HOSTS = "--ssh root@192.0.2.11 root@192.0.2.12 root@192.0.2.13"
CONTROLLERS = ("deployment", "replicaset", "persistentvolume-binder")
DISK = {"storageClassName": "", "accessModes": ["ReadWriteOnce"]}


@dataclass
class Scene:
    """A cluster whose namespace `shop` is in `backup`."""

    cluster: KubernetesCluster
    user: PageReader
    backup: str

    @property
    def node(self) -> KubernetesNode:
        return self.cluster.nodes[0]

    def has(self, name: str) -> bool:
        return bool(self.cluster.kubectl("get", "-n", "shop", name, "--ignore-not-found"))

    def write(self, name: str) -> None:
        self.cluster.kubectl("create", "configmap", "-n", "shop", name)

    def delete_shop(self) -> None:
        self.cluster.kubectl("delete", "namespace", "shop")

    def cut_power(self) -> None:
        self.node.run("sh", "-c", POWER_CUT)

    def download(self, name: str, backup: str = "") -> None:
        self.user.shell(f"zstd -d $HOLDFAST_DATA/snapshots/prod-1/{backup or self.backup}/snapshot.db.zst -o {name}")

    def copy(self, path: str, name: str) -> None:
        shutil.copytree(self.node.path(path), self.user.folder / name)


@pytest.fixture
def scene(tmp_path: Path) -> Iterator[Scene]:
    if reason := why_no_kubernetes():
        pytest.skip(reason)
    with kubernetes_cluster(tmp_path) as cluster:
        cluster.kubectl("create", "namespace", "shop")
        cluster.kubectl("create", "deployment", "web", "-n", "shop", f"--image={REGISTRY}/{SHELL}", "--replicas=0")
        user = PageReader(tmp_path / "user", cluster.nodes, tmp_path / "user/holdfast-data")
        user.register()
        user.shell("holdfast backup run prod-1 --wait")
        yield Scene(cluster, user, *user.verified_backups())


def test_every_shared_page_with_commands_is_followed() -> None:
    followed = {*re.findall(r'follow_page\(\s*"(.+?)"', Path(__file__).read_text()), *ELSEWHERE}
    pages = {each for each in shared_pages() if holdfast_commands(each) and not each.startswith("distributions/")}
    assert pages - followed == set()


@pytest.mark.exhaustive
def test_the_pages_on_backups(scene: Scene) -> None:
    user, month = scene.user, f"{datetime.now(UTC):%Y-%m}"
    scene.download("snapshot.db")
    scene.copy("/etc/kubernetes/pki", "pki")
    user.shell("mkdir clusters && cp prod-1.yaml cluster.yaml")
    version = scene.cluster.etcdctl("endpoint", "status")[0]["Status"]["version"]
    with tarfile.open(archive := user.folder / "etcd.tar.gz", "w:gz", compresslevel=1) as tar:
        tar.add(RELEASE.etcd, f"etcd-v{version}-linux-amd64")
    release = f"{version} --file {archive} --sha256 {hashlib.sha256(archive.read_bytes()).hexdigest()}"

    user.follow_page("reference/drills.md", {"3.5.21": release, "/var/tmp": "."})
    user.follow_page("how-to/import.md")
    assert [each["result"] for each in user.json("drill list prod-1")["drills"]] == ["passed"] * 3
    assert "unchanged" in user.follow_page("how-to/git.md")
    days = dict.fromkeys(("2026-11-07", "2026-11-08"), f"{datetime.now(UTC):%F}")
    user.follow_page("reference/evidence.md", {**days, "2026-10": month, "2026-12": month})
    user.follow_page("reference/signing.md")
    user.shell("openssl pkey -pubin -in public-key.pem")
    user.at_terminal("holdfast retention apply prod-1")
    assert "is healthy" in user.follow_page("reference/diagnosis.md")
    assert "works" in user.follow_page("how-to/diagnose-without-a-stack.md", {HOSTS: "-F config --ssh n1"})
    examples = re.findall(r"```python\n(.*?)```", (DOCS / "reference/python.md").read_text(), re.DOTALL)
    assert "snapshot.db valid" in user.shell(f"python -c {shlex.quote(''.join(examples))}")

    logins = {
        "--ssh root@192.0.2.11": "-F config --ssh n1",
        "ssh root@192.0.2.11": "ssh -F config n1 sudo",
        "--ssh core@192.0.2.12 core@192.0.2.13 core@192.0.2.14": "-F config --ssh n1",
    }
    forget = (user.data / "credentials/holdfast%2Fprod-1%2Fetcd").unlink
    user.follow_page("reference/transports.md", logins, {"credentials put": forget})


@pytest.mark.exhaustive
def test_the_pages_on_deleted_objects(scene: Scene) -> None:
    scene.write("late")
    scene.delete_shop()
    scene.download("last-night.db")
    text = (DOCS / "how-to/undo-a-deletion.md").read_text()
    on_member = [each for each in commands_in(text) if not each.startswith("holdfast ")]
    scene.node.run("sh", "-ec", "\n".join(("PATH=$PATH:/opt/etcd HOME=/home/core", *on_member)))
    (saved,) = scene.node.path("/home/core").glob("saved.*")
    shutil.copytree(saved / "wal", scene.user.folder / "wal")
    shutil.copy(saved / "now.db", scene.user.folder)

    assert "Deployment" in scene.user.follow_page("reference/objects.md", {"3f2a1c": scene.backup[-6:]})
    scene.user.follow_page("how-to/undo-a-deletion.md", {}, {"now.db": partial(scene.user.shell, "rm -r before*")})

    assert (scene.has("deploy/web"), scene.has("cm/late")) == (True, True)


@pytest.mark.exhaustive
def test_the_page_on_object_restores(scene: Scene, tmp_path: Path) -> None:
    user = scene.user

    def overwrite() -> None:
        scene.cluster.kubectl("set", "env", "-n", "shop", "deploy/web", "EDITED=yes")
        user.at_terminal(f"holdfast object restore prod-1 {scene.backup} deploy/web -n shop --overwrite --wait")
        words["RUN"] = user.json("run list prod-1")["runs"][0]["run_id"]

    with ExitStack() as stack:
        planes = {
            name: stack.enter_context(control_plane(tmp_path / name, controllers=CONTROLLERS))
            for name in ("shop-1", "shop-2")
        }
        for name, plane in planes.items():
            secret = {"server": plane.server, "ca": (plane.folder / "apiserver.crt").read_text(), "token": TOKEN}
            transport = {"kind": "api"}
            for field, purpose in {"credentials": "backup", "restore_credentials": "restore-token"}.items():
                (user.data / f"credentials/holdfast%2F{name}%2F{purpose}").write_text(json.dumps(secret))
                transport[field] = f"holdfast/{name}/{purpose}"
            (user.folder / "api.json").write_text(
                json.dumps({"id": name, "driver": "kubernetes", "transport": transport})
            )
            user.shell("holdfast cluster apply -f api.json")
        planes["shop-1"].kubectl("create", "namespace", "shop")
        planes["shop-1"].kubectl("create", "secret", "generic", "pin", "--from-literal=pin=4711")
        user.shell("holdfast backup run shop-1")

        def add_disk() -> None:
            size = {"storage": "1Gi"}
            specs = {
                "PersistentVolume": {**DISK, "capacity": size, "nfs": {"server": "nfs.example", "path": "/"}},
                "PersistentVolumeClaim": {**DISK, "resources": {"requests": size}, "volumeName": "disk"},
            }
            for kind, spec in specs.items():
                manifest = {"apiVersion": "v1", "kind": kind, "metadata": {"name": "disk"}, "spec": spec}
                (file := tmp_path / "disk.json").write_text(json.dumps(manifest))
                planes["shop-1"].kubectl("create", "-n", "shop", "-f", str(file))
            user.shell("holdfast backup run shop-1")

        scene.delete_shop()
        words = {"BACKUP": scene.backup, "NAME": "disk", "staging-1": "shop-2"}
        user.follow_page("how-to/restore-objects.md", words, {"pv/NAME": add_disk, "object undo": overwrite})

        planes["shop-2"].kubectl("get", "secret/pin")
        planes["shop-2"].kubectl("get", "-n", "shop", "deploy/web", "pvc/disk", "pv/disk")
        planes["shop-1"].kubectl("apply", "-f", str(user.folder / "manifests"))
    assert "EDITED" in scene.cluster.kubectl("get", "-n", "shop", "deploy/web", "-o", "yaml")
    assert "web" in scene.cluster.kubectl("get", "-n", "shop-last-week", "deploy")


@pytest.mark.exhaustive
@pytest.mark.timeout(1200)
def test_the_page_on_continuous_backup(scene: Scene) -> None:
    user = scene.user

    def wait_for_log(name: str) -> None:
        scene.write(name)
        history = f"sleep 3; holdfast object history prod-1 cm/{name} -n shop || true"
        wait_for(lambda: "added" in user.shell(history), f"{name} in the log", 240)

    user.edit_cluster(continuous={"every": "10s"}, schedule=None, drill=False)
    with user.start("scheduler") as scheduler:
        try:
            wait_for(
                lambda: json.loads(user.shell("sleep 3; holdfast timeline prod-1 -o json || true"))["ranges"],
                "the log",
                240,
            )
            wait_for_log("early")
            time.sleep(5)
            moment = f"{datetime.now(UTC):%FT%TZ}"
            time.sleep(5)
            wait_for_log("late")
        finally:
            scheduler.terminate()
    user.follow_page(
        "reference/continuous.md", {"10m ago": moment, "14:09:30": moment}, {"restore run": scene.cut_power}
    )

    assert (scene.has("cm/early"), scene.has("cm/late")) == (True, False)


@pytest.mark.exhaustive
@pytest.mark.timeout(1800)
def test_the_pages_on_restores(scene: Scene, tmp_path: Path) -> None:
    user, site = scene.user, scene.cluster.site
    assert site
    scene.write("late")
    scene.cut_power()
    scene.download("newest-snapshot.db")
    scene.copy("/var/lib/etcd", "n1")
    user.shell("cp -r n1 n2 && tar -czf n3.tar.gz n1")
    user.follow_page(
        "how-to/salvage-a-damaged-database.md", {}, {"--best-effort": partial(user.shell, "rm salvaged.db")}
    )
    assert scene.has("cm/late")

    scene.cut_power()
    # At a terminal, --wait would ask for the approval, which the page gives with its next command.
    user.follow_page(
        "reference/restore.md", {"--wait": "", "RUN": "latest", "BACKUP [OTHER|revision=N|live]": "latest live"}
    )
    assert scene.has("cm/late")

    site.lose(scene.node)
    machines = site.machines("m2", "m3")
    user = PageReader(tmp_path / "user", machines, user.data)
    words = {"--ssh root@192.0.2.21 root@192.0.2.22 root@192.0.2.23": "-F config --ssh m2", "NODE": "m3"}
    add = (
        "holdfast cluster init prod-1 --update -F config --ssh m2 m3 && holdfast cluster apply --replace -f prod-1.yaml"
    )
    user.follow_page("how-to/move-to-other-machines.md", words, {"member replace": partial(user.shell, add)})
    scene.cluster = KubernetesCluster(machines, 0)
    scene.cluster.wait_until_ready()
    assert scene.has("cm/late")


@pytest.mark.exhaustive
def test_the_manual_restore(scene: Scene) -> None:
    user, node = scene.user, scene.node
    private_key = (user.data / "signing-key.pem").read_bytes()
    node.write("/usr/local/bin/crictl", (PROJECT / "tests/lab/crictl.sh").read_text(), mode=0o755)
    scene.delete_shop()
    user.shell("holdfast backup run prod-1 --wait")
    wrong = max(user.verified_backups())
    scene.download(str(node.path("/home/core/snapshot.db")), wrong)
    words = {"n1=https://IP1:2380,n2=https://IP2:2380,n3=https://IP3:2380": "n1=https://IP:2380", "IP": node.ip}
    words |= {"CLUSTER": "prod-1", "BACKUP": scene.backup, "NODE": "n1", "OWNER:GROUP": "0:0", "MODE": "700"}
    words |= {"BUMP": "$(($(date +%s) * 10000))"}
    text = filled_in((DOCS / "runbooks/restore-by-hand.md").read_text(), words)
    at_home, on_node = (
        [each for each in commands_in(part) if not re.search(r"^aws |public-key\.der|\.gz|with SELinux", each)]
        for part in text.split("5. **Stop the control plane")
    )

    checks = user.shell("\n".join(("set -e", *at_home)))
    (work,) = user.folder.glob("restore.*")
    assert checks.count(json.loads((work / "manifest.json").read_text())["snapshot"]["sha256"]) == 2
    assert "Verified OK" in checks
    ca_key = "etc/kubernetes/pki/ca.key"
    assert (work / "files/n1" / ca_key).read_text() == node.path(f"/{ca_key}").read_text()
    assert not re.search(r"\baws\b", (work / "runbook.md").read_text())
    assert (user.data / "signing-key.pem").read_bytes() == private_key

    *steps, hashes = (
        re.sub(r"(.*?) +# until it prints nothing.*", r'while [ -n "$(\1)" ]; do sleep 1; done', each)
        for each in on_node
    )
    start = "mv /etc/kubernetes/stopped/* /etc/kubernetes/manifests/ && systemctl restart kubelet"
    script = "\n".join(("cd /home/core", *steps, f"until {hashes}; do sleep 1; done", start))
    for attempt, has_shop in (("1500", False), ("1530", True)):  # the first one uses the wrong snapshot
        node.run("sh", "-ec", filled_in(script, {"TIME": attempt}), timeout_s=300)
        scene.cluster.wait_until_ready()
        assert scene.has("deploy/web") == has_shop
        shutil.copy(work / "snapshot.db", node.path("/home/core"))
