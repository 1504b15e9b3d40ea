"""The backup machine and the only control-plane machine of a real kubeadm are both lost.

On a new machine, the operator has the wheel and the manual, and pastes what Holdfast prints.
"""

import json
import re
import shlex
import shutil
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path

import pytest
import yaml

from builders.embedded import PROJECT
from builders.minio import minio_site, why_no_minio
from builders.moving_cluster import MovingCluster
from builders.s3_server import new_bucket
from builders.terminal_user import TerminalUser, commands_in
from builders.waiting import wait_for
from builders.wheel import install_wheel
from lab.cluster import Site, why_no_kubernetes

RESTIC = PROJECT / ".tools" / "restic" / "restic"
pytestmark = [
    pytest.mark.exhaustive,
    pytest.mark.builds,
    pytest.mark.timeout(1800),
    pytest.mark.skipif(bool(why_no_kubernetes()), reason=why_no_kubernetes()),
]


def manual_line(words: str) -> str:
    manual = (PROJECT / "docs/how-to/without-aws.md").read_text()
    (line,) = re.findall(rf"^    (.*{words}.*)$", manual, re.MULTILINE)
    return str(line)


class Scene:
    """`old` is the operator on the backup machine, and `new` the same person on the machine that replaces it."""

    def __init__(self, site: Site, folder: Path, programs: Path) -> None:
        self.site, self.cluster = site, MovingCluster(site)
        lost, self.blank = site.machines("n1", "m2")
        self.cluster.create(lost)
        restic = {"RESTIC_REPOSITORY": str(folder / "repository"), "RESTIC_PASSWORD_FILE": str(folder / "password")}
        (folder / "password").write_text("swordfish")
        self.old, self.new = (
            TerminalUser(home, (lost, self.blank), programs, {"HOLDFAST_DATA": str(home / "data"), **restic})
            for home in (folder / "old", folder / "new")
        )
        for each in (self.old, self.new):
            (each.folder / "bin/restic").symlink_to(RESTIC)
        self.old.type("holdfast cluster init prod-1 --ssh n1")

    def edit_cluster(self, **fields: object) -> None:
        file = self.old.folder / "prod-1.yaml"
        file.write_text(yaml.safe_dump(yaml.safe_load(file.read_text()) | fields))
        self.old.type("holdfast cluster apply -f prod-1.yaml")

    def lose_both_machines(self) -> None:
        shutil.rmtree(self.old.folder)
        self.site.lose(*self.cluster.nodes)
        self.cluster.nodes = (self.blank,)

    def paste(self, commands: list[str]) -> str:
        """Put the blank machine in place of the lost one. Return what the last command has printed."""
        screens = [self.new.type(re.sub(r"--ssh .*", "--ssh m2", line), approves="prod-1") for line in commands]
        return screens[-1]

    @property
    def typed(self) -> list[str]:
        return re.findall(r"^\$ (.*)", self.new.transcript.read_text(), re.MULTILINE)


@pytest.fixture(scope="module")
def programs(tmp_path_factory: pytest.TempPathFactory) -> Path:
    return install_wheel(tmp_path_factory.mktemp("wheel"))


@pytest.fixture
def scene(tmp_path: Path, programs: Path) -> Iterator[Scene]:
    with ExitStack() as stack:
        yield Scene(Site(stack, tmp_path), tmp_path, programs)


@pytest.mark.skipif(bool(why_no_minio()), reason=why_no_minio())
def test_minios_address_and_keys_bring_the_cluster_back(scene: Scene, tmp_path: Path) -> None:
    with minio_site(tmp_path / "minio") as minio:
        secrets = {"credentials": "holdfast-store/lab", "secrets_credentials": "holdfast-store-secrets/lab"}
        for name in secrets.values():
            (scene.old.folder / "data/credentials" / name.replace("/", "%2F")).write_text(minio.keys)
        buckets = {name: new_bucket(minio.client(), versioned=True) for name in ("bucket", "secrets_bucket")}
        scene.edit_cluster(storage=minio.storage(**buckets, **secrets))
        scene.old.type("holdfast backup run prod-1 --wait")
        shutil.move(scene.old.folder / "holdfast-recovery-key.txt", scene.new.folder)
        scene.lose_both_machines()

        keys = json.loads(minio.keys)
        profile = (
            "[profile store]",
            f"aws_access_key_id={keys['access_key']}",
            f"aws_secret_access_key={keys['secret_key']}",
            f"ca_bundle={minio.ca_file}",
        )
        scene.new.type(f"mkdir .aws && printf '%s\\n' {shlex.join(profile)} >.aws/config")
        recover = manual_line("holdfast recover --from SNAPSHOTS").replace("SNAPSHOTS-BUCKET", buckets["bucket"])
        recovered = scene.new.type(recover.replace("https://s3.example", minio.url), approves="yes")
        scene.paste(commands_in(recovered)[-3:])

    scene.cluster.assert_works()
    assert len(scene.typed) <= 6, scene.typed


@pytest.mark.skipif(not RESTIC.exists(), reason="run `.ci/restic.sh .tools/restic`")
def test_a_restic_repository_that_was_written_beside_the_scheduler_brings_it_back(scene: Scene) -> None:
    scene.edit_cluster(schedule={"cron": "* * * * *"}, drill=False)
    scene.old.type("restic init")
    snapshots = scene.old.folder / "data/snapshots/prod-1"
    with scene.old.start("holdfast scheduler") as scheduler, ExitStack() as cleanup:
        cleanup.callback(scheduler.kill)
        wait_for(lambda: any(snapshots.glob("runs/*/report.json")), "the first backup", 300)
        runs = set(snapshots.glob("runs/*"))
        wait_for(lambda: set(snapshots.glob("runs/*")) - runs, "the start of another", max_poll_s=0.1)
        scene.old.type(f"{manual_line('restic backup')} || [ $? = 3 ]")
        assert scheduler.poll() is None
    scene.lose_both_machines()

    scene.new.type('restic restore latest --target "$HOLDFAST_DATA"')
    scene.paste(commands_in(scene.new.type("holdfast member status prod-1", fails=True)))

    scene.cluster.assert_works()
    assert len(scene.typed) <= 6, scene.typed
