"""Each safeguard against each distribution: its plan reports the danger, or its planner says why there is none."""

import re
from collections.abc import Callable
from dataclasses import replace
from datetime import timedelta
from pathlib import Path
from typing import Any

import pytest

from builders import restore_shapes as shapes
from builders.etcd_facts import etcd_facts, member, status
from builders.restore_shapes import NOW, Shape
from contract.test_cluster_differences import FROM_A_WORKSTATION, HANDLED, Situation, situation
from holdfast.catalogue.rules.chosen_backup import ChosenBackup, KeyComparison
from holdfast.distributions import ALL, planner_of
from holdfast.formats.node_output.settings_files import read_settings_file
from holdfast.models.etcd import EndpointFailure
from holdfast.models.restore_options import RestoreMode
from holdfast.models.settings import NodeSettings
from holdfast.restore.inspection.rules.observed_cluster import ObservedCluster, Workers
from holdfast.restore.plan.rules.checks.safeguards import SAFEGUARDS
from holdfast.restore.stages.node_plan import findings_of
from unit.restore.plan.rules.test_named_files import machine, pod

DRIVERS = sorted({*HANDLED, *FROM_A_WORKSTATION})
PAGE = Path(__file__).parents[2] / "contributing/add-a-distribution.md"
type Danger = tuple[Situation, ObservedCluster, RestoreMode]


def on_last(**changes: Any) -> Callable[[Situation], Danger]:
    return lambda before: (changed := before.with_last(**changes), changed.observed, "etcd")


def in_facts(**changes: Any) -> Callable[[Situation], Danger]:
    def provoke(before: Situation) -> Danger:
        facts = {node: found.model_copy(update=changes) for node, found in before.observed.facts.items()}
        return before, replace(before.observed, facts=facts), "etcd"

    return provoke


def in_backup(change: Callable[[ChosenBackup], ChosenBackup]) -> Callable[[Situation], Danger]:
    return lambda before: (replace(before, backup=change(before.backup)), before.observed, "etcd")


def observing(**changes: Any) -> Callable[[Situation], Danger]:
    return lambda before: (before, replace(before.observed, **changes), "etcd")


def in_layout(**changes: Any) -> Callable[[Situation], Danger]:
    def provoke(before: Situation) -> Danger:
        assert before.surveys[-1].etcd
        return on_last(etcd=before.surveys[-1].etcd.model_copy(update=changes))(before)

    return provoke


def file_mode(before: Situation) -> RestoreMode:
    return "new-hosts" if "new-hosts" in planner_of(before.driver).modes else "etcd"


def unreachable(before: Situation) -> Danger:
    return before, replace(before, surveys=before.surveys[:-1]).observed, "etcd"


def worker_in_its_place(before: Situation) -> Danger:
    """The last entry of the cluster file now leads to a worker, which the inspection gives the recorded layout."""
    last = before.surveys[-1]
    worker = shapes.survey(Shape(workers=1), "w1").model_copy(update={"node": last.node, "node_name": "w1"})
    observed = replace(before.observed, reported=(*before.surveys[:-1], worker))
    return replace(before, backup=with_workers(before.backup)), observed, file_mode(before)


def with_workers(backup: ChosenBackup) -> ChosenBackup:
    assert backup.verified
    database = backup.verified.database.model_copy(update={"workers": {"w1": "10.0.0.50"}})
    return replace(backup, verified=backup.verified.model_copy(update={"database": database}))


def surplus_machine(before: Situation) -> Danger:
    blank = shapes.survey(Shape(workers=9), "w9", bundle_paths=())
    changed = replace(before, surveys=(*before.surveys, blank))
    return changed, changed.observed, "etcd"


def recording(before: Situation, surveys: Any) -> Situation:
    assert before.backup.plan
    return replace(
        before, backup=replace(before.backup, plan=before.backup.plan.model_copy(update={"surveys": tuple(surveys)}))
    )


def missing_file(before: Situation) -> Danger:
    settings = machine(pod("haproxy", ("FileOrCreate", "/etc/haproxy/haproxy.cfg"))).settings
    changed = recording(before, (survey.model_copy(update={"settings": settings}) for survey in before.surveys))
    return changed, in_facts(absent=("/etc/haproxy/haproxy.cfg",))(before)[1], "full"


def moved_api(before: Situation) -> Danger:
    admin = read_settings_file(
        "/etc/kubernetes/admin.conf", "kubeconfig", "clusters:\n- cluster:\n    server: https://10.0.0.3:6443\n"
    )
    settings = NodeSettings(files=(admin,))
    changed = recording(before, (survey.model_copy(update={"settings": settings}) for survey in before.surveys))
    changed = changed.with_last(addresses=("192.0.2.77",))
    return changed, replace(changed.observed, workers=Workers({"w1": "10.0.0.50"})), "new-hosts"


def needing_a_key(backup: ChosenBackup) -> ChosenBackup:
    assert backup.verified
    database = backup.verified.database.model_copy(update={"encryption_keys": {"aescbc:v1:lost": 1}})
    return replace(backup, verified=backup.verified.model_copy(update={"database": database}))


def with_manifest(part: str, **changes: Any) -> Callable[[Situation], Danger]:
    def change(backup: ChosenBackup) -> ChosenBackup:
        changed = getattr(backup.manifest, part).model_copy(update=changes)
        return replace(backup, manifest=backup.manifest.model_copy(update={part: changed}))

    return in_backup(change)


HEALTHY = etcd_facts(*map(status, (1, 2, 3)), members=tuple(map(member, (1, 2, 3))))
EXPIRED = (("/etc/kubernetes/pki/apiserver.crt", int((NOW - timedelta(days=1)).timestamp())),)
OWNER = EndpointFailure(endpoint="n1", code="etcd_data_owner", message="n1: owned by root")
# For each safeguard: how to provoke it, and what its finding has in its code and text.
DANGERS: dict[str, tuple[Callable[[Situation], Danger], str]] = {
    "backup_state": (in_backup(lambda backup: replace(backup, state="damaged")), "backup_damaged"),
    "signature": (in_backup(lambda backup: replace(backup, signature="missing")), "manifest_unsigned"),
    "reachability": (unreachable, "node_unreachable"),
    "data_owner": (observing(failures=(OWNER,)), "etcd_data_owner"),
    "root": (on_last(root=False), "root"),
    "api_permissions": (on_last(admin_problem="missing"), "api_forbidden"),
    "unfinished_restore": (in_facts(unfinished=("an-old-run",)), "unfinished_restore"),
    "cluster_keys": (
        in_backup(lambda backup: replace(backup, keys=KeyComparison("foreign", ("n1",)))),
        "cluster_keys_differ",
    ),
    "workers": (worker_in_its_place, "layout_unknown n3 has joined as the worker w1|nodes_unused .* as a worker: n3"),
    "named_files": (missing_file, "bundle_missing.*haproxy.cfg"),
    "layout": (in_layout(wal_dir="/ssd/wal"), "layout_unknown.*/ssd/wal"),
    "pinned_folders": (on_last(pinned_data_dir="/ssd/etcd"), "node_needs_repair.*/ssd/etcd"),
    "etcd_versions": (with_manifest("source", etcd_version="3.7.0"), "version_differs"),
    "tools": (in_facts(etcd_tool=""), "tool_missing"),
    "encryption_keys": (in_backup(needing_a_key), "encryption_key_missing"),
    "certificates": (in_facts(certificates=EXPIRED), "certificate.*apiserver.crt"),
    "disk_space": (in_facts(data_free=1), "restore_disk_short"),
    "cluster_health": (observing(etcd=HEALTHY), "cluster_healthy"),
    "member_names": (with_manifest("database", members=("other",)), "members_renamed"),
    "unlisted_members": (observing(members=(member(9, name="stranger"),)), "nodes_missing.*stranger"),
    "unused_machines": (surplus_machine, "nodes_unused.*w9"),
    "workers_left_behind": (moved_api, "workers_left_behind.*w1"),
    "kubernetes_versions": (on_last(kubernetes_version="v1.31.0"), "kubernetes_version_differs"),
    "revisions": (in_facts(tool_bumps=False), "revisions_repeat"),
}


def reported(danger: Danger, pattern: str) -> bool:
    changed, observed, mode = danger
    spec = replace(changed, driver="kubeadm").spec.model_copy(update={"driver": changed.driver})  # without `gkectl`
    findings = findings_of(spec, observed, changed.backup, shapes.request(mode), None, NOW)
    return any(re.search(pattern, f"{finding.code} {finding.text}") for finding in findings)


def test_every_safeguard_and_every_distribution_that_restores_is_covered() -> None:
    assert tuple(DANGERS) == SAFEGUARDS
    assert sorted(driver.name for driver in ALL if driver.planner.modes) == DRIVERS


@pytest.mark.parametrize("driver", DRIVERS)
@pytest.mark.parametrize("safeguard", SAFEGUARDS)
def test_a_plan_reports_the_danger_or_its_planner_says_why_there_is_none(driver: str, safeguard: str) -> None:
    exemptions, (provoke, pattern) = planner_of(driver).exemptions, DANGERS[safeguard]
    assert set(exemptions) <= set(SAFEGUARDS)
    if safeguard in exemptions:
        assert len(exemptions[safeguard].split()) > 3, "give a reason"
        return
    before = situation(driver)
    assert reported(provoke(before), pattern)
    assert not reported(in_facts(tool_bumps=True)(before), pattern)


def test_the_guide_shows_the_table() -> None:
    rows = dict(re.findall(r"(?m)^\| `(\w+)` \|[^|]*\| ?([^|]*?) ?\|$", PAGE.read_text()))
    exempt = {
        name: [driver for driver in sorted(HANDLED) if name in planner_of(driver).exemptions] for name in SAFEGUARDS
    }
    assert rows == {name: ", ".join(drivers) for name, drivers in exempt.items()}
