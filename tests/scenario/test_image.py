"""The Dockerfile, built and run by a real Docker, with the commands of docs/how-to/container.md."""

import json
import shlex
import time
from collections.abc import Iterator
from pathlib import Path

import pytest
import yaml

from builders.embedded import PROJECT
from builders.image import BASE, Docker, docker_with_base, why_no_image
from builders.kubeadm_node import kubeadm_cluster
from builders.node import USER
from builders.page_reader import commands_in
from builders.stranger import POWER_CUT, Stranger
from builders.waiting import wait_for

pytestmark = [pytest.mark.exhaustive, pytest.mark.skipif(bool(why_no_image()), reason=why_no_image())]
PAGE = commands_in((PROJECT / "docs/how-to/container.md").read_text())
SERVICE = yaml.safe_load((PROJECT / "docs/examples/compose.yaml").read_text())["services"]["holdfast"]
RUN = "docker run --network host --read-only --cap-drop ALL --user 4711:4711"


@pytest.fixture(scope="module")
def docker() -> Iterator[Docker]:
    with docker_with_base() as started:
        started.shell(f".ci/image.sh --network none --build-arg BASE={BASE}")
        yield started


def test_its_scheduler_backs_up_and_stops_and_another_container_restores(docker: Docker, tmp_path: Path) -> None:
    def in_container(line: str, options: str = "", *, fails: bool = False) -> str:
        return docker.shell(f"{RUN} --rm -v holdfast:/data {options} holdfast {line}", fails=fails)

    def has_backup() -> bool:
        listed = json.loads(docker.shell("docker exec holdfast holdfast backup list prod-1 -o json"))
        return any(backup["state"] == "verified" for backup in listed["backups"])

    with kubeadm_cluster(tmp_path, 1, api=True) as cluster:
        (node,), keys = cluster.nodes, Stranger(tmp_path / "user", cluster.nodes).folder
        _, give_key, init, apply, *_ = (line.replace("docker run", RUN).replace(" -it", "") for line in PAGE)
        docker.shell(give_key.replace("~/.ssh/id_ed25519", str(keys / "key")))
        docker.shell(give_key.replace("~/.ssh/id_ed25519", str(keys / "known")).replace("id_ed25519", "known_hosts"))
        docker.shell(init.replace("root@192.0.2.11", f"{USER}@{node.address}:{node.ssh_port} --schedule '* * * * *'"))
        docker.shell(apply)
        (tmp_path / "disk").mkdir()
        (tmp_path / "disk").chmod(0o777)
        disk = f"-v {tmp_path}/disk:/copy"
        assert "would be lost" in in_container("copy /copy/holdfast --recovery-key /tmp/key", disk, fails=True)
        assert "/data/holdfast-recovery-key.txt" in in_container("copy /copy/holdfast", disk)

        docker.shell(f"{RUN} --detach --name holdfast -v holdfast:/data {disk} holdfast")
        wait_for(has_backup, "a scheduled backup", 180, max_poll_s=3)
        docker.shell(shlex.join(("docker", "exec", "holdfast", *SERVICE["healthcheck"]["test"][1:])))
        stopping = time.monotonic()
        docker.shell("docker stop holdfast")
        assert time.monotonic() - stopping < 10
        assert docker.shell("docker inspect --format '{{.State.ExitCode}}' holdfast").strip() == "143"
        docker.shell("docker rm --volumes holdfast")

        node.run("sh", text=POWER_CUT)
        restore = f"{RUN} --rm -it --hostname other -v holdfast:/data {disk} holdfast restore run prod-1 --wait"
        restored = docker.shell(f"echo prod-1 | script -qec '{restore}' /dev/null")
        assert "succeeded" in restored
        assert cluster.writer().put(b"/after", b"1")
        copy = json.loads(in_container("copy --now -o json", f"--hostname third {disk}"))
        assert (copy["copy"]["findings"], copy["round"]["took_over_from"]) == ([], "")
