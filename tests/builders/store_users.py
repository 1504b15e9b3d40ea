"""Data folders in this process that back up one test node into the same S3 store."""

import json
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from itertools import repeat
from pathlib import Path

import pytest
import yaml

from builders.command_line import CliResult, holdfast
from builders.data_folders import data_folder
from builders.kubeadm_node import kubeadm_cluster
from builders.s3_server import new_bucket
from builders.sites import REGION, Site
from builders.stranger import Stranger
from holdfast.continuous.capture import capture_once
from holdfast.runs.services import Services
from holdfast_emulator.machines.kubeadm import KubeadmCluster

CLUSTER = "prod-1"
WITH_KEY = "--recovery-key holdfast-recovery-key.txt"


@dataclass(frozen=True)
class StoreScene:
    """A folder is named by its path below the current directory. The AWS variables have the store's keys."""

    cluster: KubeadmCluster
    site: Site
    bucket: str

    def run(self, folder: str, line: str, answer: str | None = None) -> CliResult:
        on_prompt = None if answer is None else lambda _: answer
        waits = repeat(lambda: time.sleep(0.1))
        return holdfast(*line.split(), "--data", folder, while_waiting=waits, on_prompt=on_prompt, columns=300)

    def must(self, folder: str, line: str, answer: str | None = None) -> CliResult:
        result = self.run(folder, line, answer)
        assert result.code == 0, f"{line}\n{result.stdout}{result.stderr}"
        return result

    def register(self, folder: str, options: str = "", **fields: object) -> None:
        """Write the shortest file for one bucket, with these top-level fields, and apply it."""
        self.must(folder, f"cluster init {CLUSTER} -F config --ssh n1 {options}")
        storage = {"endpoint": self.site.url, "region": REGION, "bucket": self.bucket}
        storage |= {"ca": self.site.ca_file.read_text()} if self.site.ca_file else {}
        self.edit(folder, storage=storage, drill=False, **fields)

    def edit(self, folder: str, **fields: object) -> CliResult:
        file = Path(f"{CLUSTER}.yaml")
        file.write_text(yaml.safe_dump(yaml.safe_load(file.read_text()) | fields))
        return self.must(folder, f"cluster apply -f {file}")

    def recover(self, folder: str, options: str = "") -> CliResult:
        return self.must(folder, f"recover --from {self.bucket} --from-endpoint {self.site.url} --yes {options}")

    def replace_folder(self, folder: str) -> None:
        """Recover into a new folder, and give the intact node its key."""
        self.recover(folder, WITH_KEY)
        self.must(folder, f"cluster init {CLUSTER} --update -F config --ssh n1")
        self.must(folder, f"cluster apply -f {CLUSTER}.yaml")

    def back_up(self, folder: str) -> str:
        return str(self.must(folder, f"backup run {CLUSTER} --wait -o json").value["run"]["backup_id"])

    def as_scheduler[T](self, folder: str, job: Callable[[Services], T]) -> T:
        with data_folder(Path(folder).absolute()) as opened:
            result = job(opened.services)
            opened.runner.wait()
        return result

    def capture(self, folder: str) -> int:
        return self.as_scheduler(folder, lambda services: capture_once(services, CLUSTER, start_backup=False)).revision

    def write(self, name: str) -> int:
        return self.cluster.writer().put(f"/registry/configmaps/default/{name}".encode(), name.encode())

    def objects(self) -> dict[str, str]:
        """Return the ETag of every object in the bucket."""
        pages = self.site.client().get_paginator("list_objects_v2").paginate(Bucket=self.bucket)
        return {entry["Key"]: entry["ETag"] for page in pages for entry in page.get("Contents", ())}

    def remove(self, prefix: str) -> None:
        for key in self.objects():
            if key.startswith(prefix):
                self.site.client().delete_object(Bucket=self.bucket, Key=key)

    def findings(self, folder: str) -> dict[str, str]:
        """Return the text and the hint of each finding about the folder itself."""
        findings = self.run(folder, "status -o json").value["findings"]
        return {finding["code"]: f"{finding['text']}\n{finding['hint']}" for finding in findings}


@contextmanager
def store_scene(site: Site, folder: Path) -> Iterator[StoreScene]:
    """Work in `folder`, whose file `config` reaches the node n1."""
    keys = json.loads(site.keys)
    with pytest.MonkeyPatch.context() as patch, kubeadm_cluster(folder / "nodes", members=1, api=True) as cluster:
        patch.chdir(folder)
        patch.setenv("HOME", str(folder))  # for the recovery key
        for name in ("AWS_CA_BUNDLE", "REQUESTS_CA_BUNDLE", "AWS_ENDPOINT_URL", "AWS_PROFILE", "AWS_SESSION_TOKEN"):
            patch.delenv(name, raising=False)
        patch.setenv("AWS_ACCESS_KEY_ID", keys["access_key"])
        patch.setenv("AWS_SECRET_ACCESS_KEY", keys["secret_key"])
        if site.ca_file:
            patch.setenv("AWS_CA_BUNDLE", str(site.ca_file))
        Stranger(folder, cluster.nodes)
        yield StoreScene(cluster, site, new_bucket(site.client()))
