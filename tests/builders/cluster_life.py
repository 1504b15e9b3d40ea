"""One cluster of the simulation, driven step by step with the default retention. It is backed up daily at 02:00."""

import json
import re
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from datetime import timedelta
from itertools import repeat
from pathlib import Path
from typing import Any

from builders.command_line import CliResult, holdfast
from holdfast.models.run import Outcome
from simulation.events.commands import _log_spec, _spec
from simulation.model import File
from simulation.story import Setup
from simulation.world.determinism import deterministic
from simulation.world.world import World

CLUSTER = "prod-1"


class _UnjudgedWorld(World):
    def observe(self, moment: str, **facts: Any) -> None:
        """Check no rules: the test judges for itself."""


class ClusterLife:
    def __init__(self, world: World) -> None:
        self.world, self.cluster = world, world.clusters[CLUSTER]

    def run(self, *words: str) -> CliResult:
        self.wait(seconds=5)
        result = holdfast(*words, services=self.world.services, while_waiting=repeat(lambda: self.world.sleep(1)))
        self.world.scheduler.settle()
        return result

    def text(self, *words: str) -> str:
        result = self.run(*words)
        return " ".join(f"{result.stdout} {result.stderr}".split())

    def wait(self, **duration: float) -> None:
        self.world.logs.catch_up()
        self.world.scheduler.pass_time(timedelta(**duration))
        self.world.scheduler.settle()

    def create(self, folder: str, count: int) -> list[str]:
        keys = [f"/registry/{folder}/item-{number}" for number in range(count)]
        self.cluster.write(keys)
        return keys

    def delete(self, keys: Sequence[str]) -> None:
        self.cluster.write(deletions=keys)

    def has(self, keys: Sequence[str]) -> bool:
        return self.cluster.etcd is not None and set(keys) <= self.cluster.etcd.keys.keys()

    def wipe(self) -> None:
        self.cluster.install(["n1"], "etcd-cluster", new_keys=False)

    def backups(self) -> list[dict[str, Any]]:
        """Return the listing, newest first."""
        return list(self.run("backup", "list", CLUSTER, "-o", "json").value["backups"])

    def back_up(self) -> str:
        self.run("backup", "run", CLUSTER)
        return str(self.backups()[0]["backup_id"])

    def latest(self) -> str:
        return str(self.run("restore", "plan", CLUSTER, "latest", "-o", "json").value["plan"]["backup_id"])

    def has_alarm(self) -> bool:
        self.world.check()
        return bool(self.world.alarms[CLUSTER])

    def request(self, *words: str) -> str:
        """Start a restore, and return its run id."""
        result = self.run("restore", "run", CLUSTER, *words, "-o", "json")
        assert result.code == 0, result
        return str(result.value["started"]["run_id"])

    def approve(self, run: str) -> Outcome:
        self.run("restore", "approve", run, "--confirm", CLUSTER)
        return self.outcome(run)

    def outcome(self, run: str) -> Outcome:
        outcome = self.world.services.runs.get(CLUSTER, run).outcome
        assert outcome, f"{run} has not ended"
        return outcome

    def restore(self, *words: str) -> Outcome:
        outcome = self.approve(self.request(*words))
        assert outcome.status == "succeeded", outcome.error
        return outcome

    def follow(self, advice: str) -> Outcome:
        """Run the first restore that a text recommends."""
        command = re.search(rf"holdfast restore run {CLUSTER}(.*?) --wait", advice)
        assert command, advice
        return self.restore(*command[1].split())


@contextmanager
def cluster_life(folder: Path, *, hosts: int = 1, log: bool = False, **settings: Any) -> Iterator[ClusterLife]:
    world = _UnjudgedWorld(Setup(hosts=hosts, log=log), folder)
    life, path = ClusterLife(world), folder / "cluster.yaml"
    spec = _spec(life.cluster, File(1)) | (_log_spec(life.cluster, File(1)) if log else {})
    path.write_text(json.dumps(spec | {"retention": {}} | settings))
    with deterministic(world.sleep):
        try:
            assert life.run("cluster", "apply", "-f", str(path)).code == 0
            yield life
        finally:
            world.scheduler.cancel_tasks()
