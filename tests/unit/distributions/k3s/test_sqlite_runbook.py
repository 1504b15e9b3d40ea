"""The runbook's blocks for K3s on SQLite, on a real database in a folder, when they are interrupted or repeated."""

import re
import shutil
import subprocess
from collections.abc import Iterable
from contextlib import closing
from dataclasses import replace
from pathlib import Path

import pytest

from builders import restore_shapes as shapes
from builders.changes import RUN
from builders.k3s_sqlite import DATA, kine_file
from builders.shell import Shell, toolbox
from builders.specs import cluster_spec
from holdfast.distributions import planner_of
from holdfast.distributions.k3s.runbook import K3sRunbookText
from holdfast.distributions.k3s.sqlite import sqlite_layout
from holdfast.models.database import SqliteDatabase
from holdfast.models.restore import ChangeRequest, RestorePlan
from holdfast.restore.inspection.rules.observed_cluster import ObservedCluster
from holdfast.restore.runbooks.rules.runbook import runbook
from holdfast.restore.runbooks.rules.runbook_blocks import MANUAL_DIR, blocks_of
from holdfast_emulator.machines.kine import Kine

# Moves the files that precede $STOP_AT and then fails, as if the machine had lost power.
INTERRUPTED_MV = f"""for target; do :; done
while [ $# -gt 1 ]; do
    [ "${{1##*/}}" != "$STOP_AT" ] && {shutil.which("mv")} "$1" "$target" || exit 1
    shift
done
"""


def sqlite_plan() -> RestorePlan:
    one = shapes.Shape(1)
    survey = shapes.survey(one, "n1").model_copy(
        update={"etcd": sqlite_layout("", "n1", DATA), "own": {"datastore": "sqlite"}}
    )
    backup = shapes.backup(one)
    snapshot = backup.manifest.snapshot.model_copy(update={"sqlite": SqliteDatabase(revision=9, compact_revision=0)})
    return planner_of("k3s").plan(
        cluster_spec(driver="k3s", transport=shapes.spec(one).transport),
        ObservedCluster(surveys=(survey,), facts={"n1": shapes.facts(survey)}, etcd=None),
        replace(backup, manifest=backup.manifest.model_copy(update={"snapshot": snapshot})),
        ChangeRequest(cluster="prod-1", backup=shapes.BACKUP),
        run_id=RUN,
        emergency=None,
        findings=(),
        now=shapes.NOW,
    )


class Server:
    """A stopped server. The key "/state" of its database is "changed", but only in the WAL."""

    def __init__(self, folder: Path, shell: Shell = "dash") -> None:
        self.folder, self.plan, self.db = folder, sqlite_plan(), folder / "server/db"
        stubs = {"mv": INTERRUPTED_MV, "systemctl": "", "sync": "", "touch": "", "ls": ""}
        self.path = toolbox(folder / "bin", shell, stubs=stubs)
        (folder / "functions.sh").write_text(runbook(self.plan, K3sRunbookText()).functions)
        self.snapshot = kine_file(folder / "backup.db", {b"/state": b"backed up"}).read_bytes() + bytes(32)
        with closing(Kine(kine_file(folder / "live/state.db", {b"/state": b"stale"}))) as kine:
            kine.put("/state", b"changed")
            shutil.copytree(folder / "live", self.db)
        (self.db / "etcd").mkdir()

    def paste(self, texts: Iterable[str], stop_at: str = "") -> str:
        """Run the only block in these paragraphs, and return its error message."""
        (block,) = re.findall(r"^```sh\n(.*?)^```$", "\n".join(texts), re.DOTALL | re.MULTILINE)
        script = block.replace(DATA, str(self.folder)).replace(MANUAL_DIR, str(self.folder))
        environment = {"PATH": self.path, "STOP_AT": stop_at}
        done = subprocess.run(
            [f"{self.path}/sh"], input=script, env=environment, capture_output=True, text=True, check=False, timeout=120
        )
        assert bool(done.returncode) == bool(done.stderr), done
        return str(done.stderr)

    def step(self, name: str, stop_at: str = "") -> str:
        if name == "prepare-db":
            (keep := Path(f"{self.db}.holdfast-{RUN}")).mkdir(exist_ok=True)
            (keep / "snapshot.db").write_bytes(self.snapshot)
        return self.paste(blocks_of(self.plan.step(name)), stop_at)

    def restore(self) -> str:
        """Run the steps that replace the database, and return the first error."""
        return self.step("prepare-db") or self.step("put-aside") or self.step("install-db")

    def roll_back(self, stop_at: str = "") -> str:
        paragraphs = list(K3sRunbookText().after_no_return(self.plan))
        return self.paste(paragraphs[paragraphs.index("## After step put-aside") :], stop_at)

    def write(self, state: str) -> None:
        """Act as K3s, which creates a database if it finds none."""
        kine_file(self.db / "state.db", {b"/state": state.encode()})

    def state(self) -> str:
        with closing(Kine(self.db / "state.db")) as kine:
            return kine.items("/state")["/state"].value.decode()


@pytest.mark.parametrize("shell", ["dash", "busybox"])
def test_restore_survives_reboots_and_is_rolled_back_with_the_wal(tmp_path: Path, shell: Shell) -> None:
    server = Server(tmp_path, shell)
    assert server.step("prepare-db") == ""
    for step in ("put-aside", "put-aside", "install-db"):
        assert server.step(step) == ""
        if step == "put-aside":
            server.write("empty")
    assert (server.step("put-aside"), server.step("install-db"), server.state()) == ("", "", "backed up")
    assert (server.roll_back(), server.roll_back(), server.state()) == ("", "", "changed")


@pytest.mark.parametrize("file", ["state.db", "state.db-wal"])
def test_rollback_reunites_the_files_of_an_interrupted_put_aside(tmp_path: Path, file: str) -> None:
    server = Server(tmp_path)
    assert server.step("prepare-db") == ""
    assert "restore_tool_failed" in server.step("put-aside", stop_at=file)
    assert (server.roll_back(), server.state()) == ("", "changed")


@pytest.mark.parametrize("file", ["etcd", "state.db", "state.db-wal"])
def test_interrupted_rollback_can_be_repeated(tmp_path: Path, file: str) -> None:
    server = Server(tmp_path)
    assert server.restore() == ""
    assert "restore_tool_failed" in server.roll_back(stop_at=file)
    if not (server.db / "state.db").exists():
        server.write("empty")
    assert (server.roll_back(), server.state()) == ("", "changed")


def test_second_restore_with_the_same_runbook_is_rolled_back_to_the_data_that_it_replaced(tmp_path: Path) -> None:
    server = Server(tmp_path)
    assert server.restore() == ""
    server.write("a month later")
    assert "Restoring again" in server.restore()
    assert (server.step("install-db"), server.state()) == ("", "a month later")
    assert server.paste(K3sRunbookText().restoring_again(server.plan)) == ""
    assert (server.restore(), server.state()) == ("", "backed up")
    assert (server.roll_back(), server.state()) == ("", "a month later")
