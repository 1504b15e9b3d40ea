"""A month of a data folder's ordinary life, on a virtual clock, fires no alert."""

import os
from datetime import timedelta
from itertools import repeat
from pathlib import Path
from time import sleep

import pytest

from builders.alert_rules import firing_in, needs_promtool
from builders.command_line import CliResult, holdfast
from builders.embedded import PROJECT
from builders.folder_user import FolderUser
from builders.kubeadm_node import kubeadm_cluster
from builders.shifted_clock import ShiftedClock
from holdfast.runtime.workstation.etcd_binaries import ENV_VAR

pytestmark = [pytest.mark.exhaustive, pytest.mark.timeout(1800), needs_promtool]
DAYS = 31
# An older release has known flaws, whose warning rightly fires a rule.
NEWEST_ETCD = PROJECT / ".tools" / "etcd"


@pytest.mark.skipif(not NEWEST_ETCD.exists(), reason="run `.ci/newest_etcd.sh .tools/etcd`")
def test_a_month_of_ordinary_life_fires_no_rule(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Cron runs every hour. There are writes, manual backups, and a reboot that costs a round every week."""

    def run(line: str) -> CliResult:
        result = holdfast(*line.split(), "--data", str(user.data), while_waiting=repeat(lambda: sleep(0.05)))
        assert result.code == 0, f"{clock.now()}: {line}\n{result.stdout}{result.stderr}"
        return result

    monkeypatch.setenv("PATH", f"{NEWEST_ETCD}:{os.environ['PATH']}")
    monkeypatch.setenv(ENV_VAR, str(NEWEST_ETCD))
    clock, hours = ShiftedClock(tmp_path / "clock"), []
    clock.move(-timedelta(days=DAYS + 1))  # so that no backup is dated after its files
    with kubeadm_cluster(tmp_path / "nodes", members=1, api=True) as cluster:
        user = FolderUser(tmp_path / "user", cluster.nodes)
        user.follow_clock(clock)
        user.shell("holdfast cluster init prod-1 -F config --ssh n1 --transport etcd")
        user.shell("holdfast cluster apply -f prod-1.yaml && holdfast backup run prod-1 --wait")
        writer = cluster.writer()
        with clock.in_this_process():
            for hour in range(1, DAYS * 24 + 1):
                clock.move(timedelta(hours=1))
                writer.put(b"/registry/configmaps/default/counter", b'{"kind": "ConfigMap", "apiVersion": "v1"}')
                if hour % (7 * 24):
                    run("scheduler --once")
                if hour % 100 == 0:
                    run("backup run prod-1 --wait")
                hours.append(run("status -o prometheus").stdout)
            drills = run("drill list prod-1 -o json").value["drills"]

    assert firing_in(hours, tmp_path) == set()
    assert {each["result"] for each in drills} == {"passed"}
    assert len(list(user.data.glob("snapshots/prod-1/runs/*/report.json"))) >= DAYS * 4
