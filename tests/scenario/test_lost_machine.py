"""The only control-plane machine of a real kubeadm is lost, and a blank one with another address replaces it.

The operator has the installed wheel, starts at `member status`, and pastes what it prints. A client of the Services and
a real Patroni judge the result.
"""

import json
import os
import shutil
import time
from collections.abc import Iterator, Mapping
from contextlib import ExitStack, contextmanager
from datetime import UTC, datetime
from pathlib import Path

import pytest
import yaml
import zstandard
from bench.restore_operator import operator_of

from builders.embedded import PROJECT
from builders.patroni import PatroniCluster, why_no_patroni
from builders.s3_server import new_bucket
from builders.s3_servers import garage_site, why_no_server
from builders.serving_cluster import ServingCluster
from builders.tcp_proxy import tcp_proxy
from builders.terminal_user import TerminalUser, commands_in
from builders.undoes import Object, obj
from builders.waiting import wait_for
from builders.wheel import install_wheel
from holdfast_emulator.demo.shell import shell_environment
from lab.client import call, failed_seconds
from lab.cluster import KubernetesCluster, Site
from lab.pod_network import why_no_pod_network
from lab.release import RELEASE

_WHY_NOT = why_no_pod_network() or why_no_patroni()
pytestmark = [
    pytest.mark.exhaustive,
    pytest.mark.builds,
    pytest.mark.timeout(1800),
    pytest.mark.skipif(bool(_WHY_NOT), reason=_WHY_NOT),
]
# Longer than the controllers wait for a silent Node, and than Patroni's lock lives.
_AFTERMATH_S = 60
_TIMEOUT_S = 400


@pytest.fixture(scope="module")
def programs(tmp_path_factory: pytest.TempPathFactory) -> Path:
    return install_wheel(tmp_path_factory.mktemp("wheel"))


class Scene:
    """`shop` never changes, `web` gets a rollout, `login` a new Secret, and `ledger` is new, with a claim."""

    def __init__(
        self,
        site: Site,
        folder: Path,
        programs: Path,
        environment: Mapping[str, str],
        *,
        has_failsafe_mode: bool = True,
        spares: tuple[str, ...] = (),
    ) -> None:
        self.database = database = PatroniCluster(
            site, folder, has_failsafe_mode=has_failsafe_mode, controlPlaneEndpoint=""
        )
        (self.old,), self.new = database.lab.nodes, database.network.machine("m2")
        self.spares = [database.network.machine(name) for name in spares]
        machines = (self.old, self.new, *self.spares, database.client, *database.workers)
        self.user = TerminalUser(folder / "user", machines, programs, environment)
        (self.user.folder / "bin/kubectl").symlink_to(RELEASE.kubernetes / "kubectl")
        (self.user.folder / ".kube").mkdir()
        shutil.copy(self.old.path("/etc/kubernetes/admin.conf"), self.user.folder / ".kube/config")
        self.addresses: dict[str, str] = {}
        database.kubectl("label node w11 w12 pool=apps")
        self._apply(obj("Secret", "default/login", stringData={"SETTING": "old"}))
        self._deploy("shop", replicas=2)
        self._deploy("web", replicas=2)
        self._deploy("login", envFrom=[{"secretRef": {"name": "login"}}])
        self._wait_for(shop="shop", web="web", login="login old")

    def _apply(self, *objects: Object) -> None:
        self.old.write("/root/list.json", json.dumps({"apiVersion": "v1", "kind": "List", "items": objects}))
        self.database.kubectl("apply -f /root/list.json")

    def _deploy(self, name: str, replicas: int = 1, claim: str = "", **container: object) -> None:
        workload, service = ServingCluster.manifests(name, replicas=replicas)
        pod = workload["spec"]["template"]["spec"]
        pod["containers"][0] |= container
        if claim:
            pod["volumes"].append({"name": "data", "persistentVolumeClaim": {"claimName": claim}})
            pod["containers"][0]["volumeMounts"].append({"name": "data", "mountPath": "/data"})
            pod["nodeName"] = self.database.workers[0].name
        self._apply(workload, service)
        self.addresses[name] = self.database.kubectl(f"get service {name} -o jsonpath={{.spec.clusterIP}}")

    def _wait_for(self, **answers: str) -> None:
        for name in answers:
            self.database.lab.kubectl(
                "rollout", "status", f"deploy/{name}", "--request-timeout=0", timeout_s=_TIMEOUT_S
            )

        def is_served() -> bool:
            time.sleep(1)
            return all(call(self.database.client, self.addresses[name]) == each for name, each in answers.items())

        wait_for(is_served, f"the answers {answers}", _TIMEOUT_S)

    def register_and_back_up(self) -> None:
        self.user.type("holdfast cluster init prod-1 --ssh n1")
        self.user.type("holdfast cluster apply -f prod-1.yaml")
        self.user.type("holdfast backup run prod-1 --wait")

    def change(self) -> None:
        database, size = self.database, {"storage": "1Gi"}
        database.workers[0].write("/ledger/label", "first-disk")
        volume = {
            "capacity": size,
            "hostPath": {"path": "/ledger"},
            "claimRef": {"namespace": "default", "name": "ledger"},
        }
        access = {"accessModes": ["ReadWriteOnce"]}
        self._apply(
            obj("Secret", "default/login", stringData={"SETTING": "new"}),
            obj("PersistentVolume", "ledger", spec=volume | access),
            obj("PersistentVolumeClaim", "default/ledger", spec={"resources": {"requests": size}} | access),
        )
        self._deploy("ledger", claim="ledger")
        database.kubectl("set env deploy/web ANSWER=web-2")
        database.kubectl("rollout restart deploy/login")
        database.switch_over()
        self._wait_for(web="web-2", login="login new", ledger="ledger first-disk")

    def wait_for_capture(self) -> None:
        revision = self.database.lab.etcdctl("get", "none")["header"]["revision"]

        def is_captured() -> bool:
            time.sleep(5)
            ranges = json.loads(self.user.shell("holdfast timeline prod-1 --limit 0 -o json"))["ranges"]
            return any(each["last_revision"] >= revision for each in ranges)

        wait_for(is_captured, "the continuous log", _TIMEOUT_S)

    @contextmanager
    def loss(self, *services: str) -> Iterator[None]:
        """Lose the machine. The block restores it, and neither a request to these Services nor a commit may be lost."""
        database = self.database
        watched = {name: self.addresses[name] for name in services}
        with database.writing(), failed_seconds(database.client, watched) as failed:
            database.site.lose(self.old)
            database.lab = KubernetesCluster((self.new,), database.site.api_port, database.site)
            yield
            time.sleep(_AFTERMATH_S)
            primary = database.wait_for_primary()
        assert (failed, primary, database.lost_commits()) == (dict.fromkeys(services, 0), "pg-1", 0)

    def paste(
        self, screen: str, placeholders: Mapping[str, str] | None = None, cluster: str = "prod-1"
    ) -> tuple[int, str]:
        """Paste a screen's commands. Return their number, and what the last one has printed."""
        commands = commands_in(screen)
        for line in commands:
            words = ((placeholders or {}).get(word, word) for word in line.split(" "))
            screen = self.user.type(" ".join(words), approves=cluster)
        return len(commands), screen

    def finish(self, outcome: str) -> None:
        """The outcome leaves only the operator's own kubeconfig to update, and perhaps the scheduler to start."""
        command, *others = commands_in(outcome.rpartition("To do:")[2].partition("\n\n")[0])
        if "Services without a ready endpoint: default/pg. " in outcome:  # Patroni has not taken its lock again yet
            others.remove("kubectl get endpointslices -n default")
        assert others in ([], ["holdfast scheduler"])
        self.user.type(command)
        assert self.new.ip in self.user.type("kubectl config view --minify")


@pytest.fixture
def site(tmp_path: Path) -> Iterator[Site]:
    with ExitStack() as stack:
        yield Site(stack, tmp_path)


def _data_folder(tmp_path: Path) -> dict[str, str]:
    return {"HOLDFAST_DATA": str(tmp_path / "data")}


def _restore_the_older_backup(scene: Scene) -> None:
    scene.register_and_back_up()
    scene.change()
    scene.database.stop_replication()

    with scene.loss("shop"):
        count, outcome = scene.paste(scene.user.type("holdfast member status prod-1", fails=True), {"NEW": "m2"})
        scene.finish(outcome)

    assert count == 3


def test_with_a_folders_defaults_and_its_scheduler_the_applications_never_notice(
    site: Site, tmp_path: Path, programs: Path
) -> None:
    scene = Scene(site, tmp_path, programs, _data_folder(tmp_path))
    scene.register_and_back_up()
    with scene.user.start("holdfast scheduler") as scheduler, ExitStack() as cleanup:
        cleanup.callback(scheduler.terminate)
        scene.change()
        scene.wait_for_capture()

        with scene.loss("shop", "web", "login", "ledger"):
            diagnosis = scene.user.type("holdfast member status prod-1", fails=True)
            assert "continuous log" in " ".join(diagnosis.split())
            count, outcome = scene.paste(scene.user.type("holdfast member status --ssh m2"))
            scene.finish(outcome)

    assert count == 3
    assert scene.database.kubectl("get pvc ledger -o jsonpath={.status.phase},{.spec.volumeName}") == "Bound,ledger"
    assert call(scene.database.client, scene.addresses["ledger"]) == "ledger first-disk"


@pytest.mark.skipif(bool(why_no_server("garage")), reason=why_no_server("garage"))
def test_an_encrypted_copy_is_enough_if_the_backup_machine_is_lost_too(
    site: Site, tmp_path: Path, programs: Path
) -> None:
    with garage_site(tmp_path / "garage") as garage:
        client, keys = garage.client(), json.loads(garage.keys)
        bucket = new_bucket(client)
        store = {"AWS_ACCESS_KEY_ID": keys["access_key"], "AWS_SECRET_ACCESS_KEY": keys["secret_key"]}
        scene = Scene(site, tmp_path, programs, _data_folder(tmp_path) | store)
        scene.database.kubectl("create secret generic canary --from-literal=password=swordfish-canary")
        scene.register_and_back_up()
        set_up = scene.user.type(f"holdfast copy s3://{bucket} --to-endpoint {garage.url}")
        with scene.user.start("holdfast scheduler") as scheduler, ExitStack() as cleanup:
            cleanup.callback(scheduler.kill)
            scene.change()
            scene.wait_for_capture()
            captured_at = datetime.now(UTC)

            def is_copied() -> bool:
                copy = json.loads(scene.user.shell("holdfast copy -o json"))["copy"]
                return not copy["waiting"] or datetime.fromisoformat(copy["copied_at"]) > captured_at

            wait_for(is_copied, "the copy of the capture", 60)
        credentials = [path.read_bytes().strip()[-60:] for path in (tmp_path / "data/credentials").iterdir()]
        (tmp_path / "data").rename(tmp_path / "lost")  # a failure's report needs its logs
        (scene.user.folder / "prod-1.yaml").unlink()

        with scene.loss("shop", "web", "login", "ledger"):
            first, recovered = scene.paste(set_up)
            second, outcome = scene.paste(recovered, {"NEW": "m2"})
            scene.finish(outcome)

        pages = client.get_paginator("list_objects_v2").paginate(Bucket=bucket)
        for key in (item["Key"] for page in pages for item in page["Contents"]):
            body = client.get_object(Bucket=bucket, Key=key)["Body"].read()
            if key.startswith("index/"):
                body = zstandard.decompress(body.partition(b"\n")[2] if ".head." in key else body)
            else:
                assert body.startswith(b"age-encryption.org/v1\n") or key.startswith("owners/"), key
            assert not any(secret in body for secret in (b"swordfish-canary", b"PRIVATE KEY", *credentials)), key

    assert first + second <= 4
    assert call(scene.database.client, scene.addresses["ledger"]) == "ledger first-disk"


def _paste_everything(user: TerminalUser, home: Path, first: list[str]) -> dict[str, str]:
    """On the machine in `home`, run these commands and each one that is printed, and approve every plan."""
    placeholders = {
        "NEW": "m3",
        "KEY-FILE": f"{user.folder}/holdfast-recovery-key.txt",
        "scheduler": "scheduler --once",
    }
    screens, waiting = dict[str, str](), list(first)
    while waiting:
        if (line := waiting.pop(0)) not in screens:
            typed = " ".join(placeholders.get(word, word) for word in line.split(" "))
            screens[line] = user.type(f"cd {home}; export HOLDFAST_DATA={home}/data; {typed}; true", approves="prod-1")
            waiting += commands_in(screens[line])
    return screens


@pytest.mark.skipif(bool(why_no_server("garage")), reason=why_no_server("garage"))
def test_nothing_that_the_old_backup_machine_prints_changes_production(
    site: Site, tmp_path: Path, programs: Path
) -> None:
    with garage_site(tmp_path / "garage") as garage, tcp_proxy(int(garage.url.rpartition(":")[2])) as old_route:
        client, keys = garage.client(), json.loads(garage.keys)
        bucket = new_bucket(client)
        store = {"AWS_ACCESS_KEY_ID": keys["access_key"], "AWS_SECRET_ACCESS_KEY": keys["secret_key"]}
        scene = Scene(site, tmp_path, programs, _data_folder(tmp_path) | store, spares=("m3",))
        user, database, old_home = scene.user, scene.database, tmp_path / "old"
        scene.register_and_back_up()
        user.type(f"holdfast copy s3://{bucket} --to-endpoint http://127.0.0.1:{old_route.port}")
        old_home.mkdir()
        for path in (tmp_path / "data", user.folder / "prod-1.yaml"):
            path.rename(old_home / path.name)
        database.site.lose(scene.old)
        database.lab = KubernetesCluster((scene.new,), database.site.api_port, database.site)
        source = f"--from s3://{bucket} --from-endpoint {garage.url} --recovery-key holdfast-recovery-key.txt"
        _, outcome = scene.paste(user.type(f"holdfast recover {source}"), {"NEW": "m2"})
        scene.finish(outcome)
        assert commands_in(outcome.rpartition("To do:")[2])[-1] == "holdfast scheduler"
        assert "without a Node" not in user.type("holdfast member status prod-1")
        database.wait_for_primary()

        def production() -> object:
            kubelets = [
                worker.run("sh", "-c", "pgrep -x kubelet; cat /etc/kubernetes/kubelet.conf")
                for worker in database.workers
            ]
            objects = database.kubectl("get nodes,deployments -o jsonpath={..metadata.uid}")
            has_control_plane = scene.spares[0].path("/etc/kubernetes/manifests/etcd.yaml").exists()
            return kubelets, objects, has_control_plane, client.list_objects_v2(Bucket=bucket)["Contents"]

        before, restore = production(), "holdfast restore run prod-1 --new-hosts --wait"
        first = ["holdfast member status prod-1", "holdfast status"]
        with database.writing(), failed_seconds(database.client, scene.addresses) as failed:
            old_route.is_down = True
            unaware = _paste_everything(user, old_home, first)
            assert "running on other machines" in " ".join(unaware[restore].split())
            assert production() == before

            old_route.is_down = False
            aware = _paste_everything(user, old_home, [first[0], restore, first[1]])
            assert aware[first[0]].startswith("warning: this folder was replaced")
            assert "folder_copy_taken" in aware[restore]
            assert any(line.startswith("holdfast recover") for line in aware)
            _paste_everything(user, old_home, first)  # it has now been told to take the copy back
        assert production() == before
        assert (set(failed.values()), database.lost_commits()) == ({0}, 0)


@pytest.mark.parametrize("has_failsafe_mode", [True, False])
def test_with_only_the_older_backup_no_commit_is_lost_and_unchanged_services_keep_serving(
    site: Site, tmp_path: Path, programs: Path, has_failsafe_mode: bool
) -> None:
    _restore_the_older_backup(
        Scene(site, tmp_path, programs, _data_folder(tmp_path), has_failsafe_mode=has_failsafe_mode)
    )


def test_the_same_holds_on_the_embedded_stack(tmp_path: Path, programs: Path) -> None:
    with operator_of(PROJECT, tmp_path / "stack") as operator, ExitStack() as stack:
        site = Site(stack, tmp_path, (operator.info.port,))
        environment = shell_environment({"PATH": os.defpath}, operator.info, operator.folder)
        _restore_the_older_backup(Scene(site, tmp_path, programs, environment))


def test_a_snapshot_file_and_the_pki_folder_are_enough(site: Site, tmp_path: Path, programs: Path) -> None:
    scene = Scene(site, tmp_path, programs, _data_folder(tmp_path))
    pki = "/etc/kubernetes/pki"
    tls = (f"--cacert={pki}/etcd/ca.crt", f"--cert={pki}/etcd/peer.crt", f"--key={pki}/etcd/peer.key")
    scene.old.run("/opt/etcd/etcdctl", *tls, "snapshot", "save", "/root/snapshot.db")
    shutil.copy(scene.old.path("/root/snapshot.db"), scene.user.folder)
    shutil.copytree(scene.old.path(pki), scene.user.folder / "pki")
    scene.change()
    scene.database.stop_replication()

    with scene.loss("shop"):
        diagnosis = scene.user.type("holdfast member status --ssh m2")
        first, imported = scene.paste(diagnosis, {"SNAPSHOT": "snapshot.db", "FOLDER": "pki"})
        second, outcome = scene.paste(imported.rpartition("\nmy-cluster: ")[2], cluster="my-cluster")
        scene.finish(outcome)

    assert first + second <= 6


@pytest.mark.skipif(bool(why_no_server("garage")), reason=why_no_server("garage"))
def test_a_bucket_and_the_key_are_enough_if_the_backup_machine_is_lost_too_and_then_returns(
    tmp_path: Path, programs: Path
) -> None:
    with garage_site(tmp_path / "garage") as garage, ExitStack() as stack:
        keys, bucket, client = json.loads(garage.keys), new_bucket(garage.client()), garage.client()
        variables = {"AWS_ACCESS_KEY_ID": keys["access_key"], "AWS_SECRET_ACCESS_KEY": keys["secret_key"]}
        site = Site(stack, tmp_path, (int(garage.url.rpartition(":")[2]),))
        scene = Scene(site, tmp_path, programs, _data_folder(tmp_path) | variables)
        user, file = scene.user, scene.user.folder / "prod-1.yaml"
        user.type("holdfast cluster init prod-1 --ssh n1")
        file.write_text(f"{file.read_text()}storage: {{endpoint: '{garage.url}', bucket: {bucket}}}\n")
        user.type("holdfast cluster apply -f prod-1.yaml")
        user.type("holdfast backup run prod-1 --wait")
        with user.start("holdfast scheduler") as scheduler, ExitStack() as cleanup:
            cleanup.callback(scheduler.kill)
            scene.change()
            scene.wait_for_capture()
        old_machine = tmp_path / "old"
        old_machine.mkdir()
        for path in (tmp_path / "data", file):
            path.rename(old_machine / path.name)

        with scene.loss("shop", "web", "login", "ledger"):
            source = f"--from {bucket} --from-endpoint {garage.url} --recovery-key holdfast-recovery-key.txt"
            recovered = user.type(f"holdfast recover {source}", approves="yes")
            count, outcome = scene.paste(recovered.rpartition("If the machines are lost")[2], {"NEW": "m2"})
            scene.finish(outcome)

        assert count == 3
        assert call(scene.database.client, scene.addresses["ledger"]) == "ledger first-disk"
        before = client.list_objects_v2(Bucket=bucket)["Contents"]
        old_file = old_machine / "prod-1.yaml"
        shorter = {"retention": {"keep_last": 1, "keep_at_least": 1}, "schedule": {"cron": "* * * * *"}}
        old_file.write_text(yaml.safe_dump(yaml.safe_load(old_file.read_text()) | shorter))
        on_old_machine = f"HOLDFAST_DATA={old_machine}/data holdfast"
        user.type(f"{on_old_machine} cluster apply -f {old_file}")
        user.type(f"sleep 61; {on_old_machine} scheduler --once", fails=True)
        user.type(f"{on_old_machine} backup run prod-1 --wait", fails=True)
        assert "store_owned" in user.type(f"{on_old_machine} status", fails=True)
        assert client.list_objects_v2(Bucket=bucket)["Contents"] == before
