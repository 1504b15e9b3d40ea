"""What a restore spends before its first API server starts, in units that also cost time on AWS.

Lower a limit when you save something. Most steps of the simulated nodes end at once, so real runs need more polls.
"""

from pathlib import Path
from typing import Any

import pytest

from builders.cluster_life import CLUSTER, cluster_life
from builders.machine import BackupMachine
from builders.restore_machine import ChangeMachine
from holdfast.catalogue.rules.catalog_key import catalog_prefix

# Each different function can cost a cold start. Nodes work side by side, so the steps are those of one node.
# The catalogue is listed for the plan and at the gate, and before that if a node's data has to be added to it.
LIMITS = {
    "survivor": {"calls": 9, "functions": 6, "node steps": 16, "seconds in Wait states": 2, "catalogues": 3},
    "write-ahead log": {"calls": 13, "functions": 7, "node steps": 17, "seconds in Wait states": 3, "catalogues": 3},
    "backup": {"calls": 4, "functions": 3, "node steps": 15, "seconds in Wait states": 1, "catalogues": 2},
}


@pytest.mark.parametrize("source", LIMITS)
def test_the_path_to_a_working_api_does_not_grow(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, source: str) -> None:
    with cluster_life(tmp_path, hosts=3) as life:
        nodes, hosts = life.world.nodes, life.cluster.hosts
        life.back_up()
        work = life.create("configmaps/work", 3)
        if source == "write-ahead log":
            nodes.readable_files, nodes.damaged_files, nodes.readable_logs = set(hosts), set(hosts), set(hosts)
        for name in ("n2", "n3") if source == "survivor" else hosts:
            hosts[name].crashed = True
        nodes.started.clear()

        def calls_of(machine: type, method: str) -> list[tuple[Any, ...]]:
            original, calls = getattr(machine, method), []

            def record(self: object, *arguments: Any) -> Any:
                if not any(".start-api." in key for _, key in nodes.started):
                    calls.append(arguments)
                return original(self, *arguments)

            monkeypatch.setattr(machine, method, record)
            return calls

        own, nested = calls_of(ChangeMachine, "_invoke"), calls_of(BackupMachine, "_invoke")
        waits = calls_of(ChangeMachine, "_wait")
        listings = calls_of(type(life.world.services.snapshots), "list")
        life.restore()

        assert life.has(work) == (source != "backup")
        steps = [".start-api." in key for node, key in nodes.started if node == "n1"]
        counts = {
            "calls": len(own + nested),
            "functions": len({function for _, function, _ in own + nested}),
            "node steps": steps.index(True) + 1,
            "seconds in Wait states": sum(seconds for (seconds,) in waits),
            "catalogues": listings.count((catalog_prefix(CLUSTER),)),
        }
        assert all(counts[name] <= limit for name, limit in LIMITS[source].items()), str(counts)
