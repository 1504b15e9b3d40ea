"""Restore plans for K3s on SQLite: a change of datastore, and a failure of each step."""

from dataclasses import replace
from itertools import count
from typing import Any

import pytest

from builders import restore_shapes as shapes
from builders.changes import RUN
from builders.etcd_facts import etcd_facts, status
from builders.frames import framed_output
from builders.phases import PhaseScene, failing, phase_scene
from builders.restore_shapes import NOW, Shape
from builders.services import services_with
from builders.specs import cluster_spec
from doubles.memory_transports import MemoryTransport
from holdfast.catalogue.rules.chosen_backup import ChosenBackup
from holdfast.distributions import distribution_of, planner_of
from holdfast.distributions.k3s.sqlite import FORMAT, sqlite_layout
from holdfast.errors import HoldfastError
from holdfast.models.database import SqliteDatabase
from holdfast.models.etcd import EndpointFailure, EtcdFacts
from holdfast.models.node import NodeSurvey
from holdfast.models.restore import CHANGE_PHASES, ChangeRequest, RestorePlan
from holdfast.restore.inspection.rules.observed_cluster import ObservedCluster
from holdfast.restore.records.step_states import past_no_return
from holdfast.restore.source.rules.restore_loss import written_since
from holdfast.runs.rules.node_facts import merge_etcd_reports, without_stray_sqlite

ONE = Shape(1)
DATA = "/var/lib/rancher/k3s"
SPEC = cluster_spec(driver="k3s", transport=shapes.spec(ONE).transport)
SQLITE = sqlite_layout("", "n1", DATA)
ETCD = SQLITE.model_copy(
    update=dict.fromkeys(("data_dir", "host_data_dir"), f"{DATA}/server/db/etcd")
    | {"client_urls": ("https://192.0.2.1:2379",)}
)


def server(datastore: str, own: dict[str, str] | None = None, **changes: Any) -> NodeSurvey:
    layout = ETCD if datastore == "etcd" else SQLITE
    fields = {"etcd": layout, "own": {"datastore": datastore, "joins": "no"} | (own or {})}
    return shapes.survey(ONE, "n1").model_copy(update=fields | changes)


def sqlite_facts(about: str = "size=4096\nopen=yes\nrevision=99999\n") -> EtcdFacts:
    report = distribution_of("k3s").read_etcd_facts("n1", framed_output(FORMAT, {"about": about}), SQLITE)
    return merge_etcd_reports((), (report,), ())


def seen(survey: NodeSurvey, etcd: EtcdFacts | None = None) -> ObservedCluster:
    return ObservedCluster(surveys=(survey,), facts={"n1": shapes.facts(survey)}, etcd=etcd)


def backup(datastore: str, **changes: Any) -> ChosenBackup:
    original = shapes.backup(ONE, **changes)
    assert original.plan
    sqlite = SqliteDatabase(revision=9, compact_revision=0) if datastore == "sqlite" else None
    snapshot = original.manifest.snapshot.model_copy(update={"sqlite": sqlite})
    return replace(
        original,
        manifest=original.manifest.model_copy(update={"snapshot": snapshot}),
        plan=original.plan.model_copy(update={"surveys": (server(datastore),)}),
    )


def request(mode: str) -> ChangeRequest:
    return ChangeRequest.model_validate({"cluster": "prod-1", "backup": shapes.BACKUP, "mode": mode})


def findings(observed: ObservedCluster, chosen: ChosenBackup, level: str, mode: str = "etcd") -> dict[str, str]:
    found = planner_of("k3s").findings(SPEC, observed, chosen, request(mode), NOW)
    return {each.code: each.text for each in found if each.level == level}


def planned(observed: ObservedCluster, chosen: ChosenBackup, mode: str = "etcd") -> RestorePlan:
    return planner_of("k3s").plan(
        SPEC, observed, chosen, request(mode), run_id=RUN, emergency=None, findings=(), now=NOW
    )


def test_only_the_manifest_of_an_sqlite_backup_has_the_new_field() -> None:
    assert "sqlite" not in backup("etcd").manifest.model_dump_json()
    assert '"sqlite":{"revision":9' in backup("sqlite").manifest.model_dump_json()


@pytest.mark.parametrize(
    ("about", "refusals", "lost"),
    [
        ("size=4096\nopen=yes\nrevision=99999\n", {"cluster_healthy"}, "to 99999"),
        ("size=4096\nopen=yes\n", {"cluster_healthy"}, "unknown"),  # the node has no sqlite3
        ("size=4096\nopen=yes\nerror=database disk image is malformed\n", set(), "unknown"),
        ("size=4096\nrevision=99999\n", set(), "to 99999"),
        ("size=4096\nrevision=5\n", set(), "unknown"),  # an older backup was restored since
    ],
)
def test_server_counts_as_healthy_while_it_runs_on_a_readable_database(
    about: str, refusals: set[str], lost: str
) -> None:
    observed = seen(server("sqlite"), sqlite_facts(about))
    assert findings(observed, backup("sqlite"), "refuse").keys() == refusals
    assert lost in next(written_since(observed, backup("sqlite"))).text


@pytest.mark.parametrize(
    ("observed", "reason"),
    [
        (seen(server("etcd"), etcd_facts(status(1))), "now runs on etcd"),
        (seen(server("etcd", {"cluster-init": "true"})), "configured for etcd"),
        (seen(server("sqlite", {"joins": "yes"})), "configured for etcd"),
        (seen(server("other")), "external database"),
    ],
)
@pytest.mark.parametrize("mode", ["etcd", "new-hosts"])
def test_sqlite_backup_is_refused_after_a_move_to_another_datastore(
    observed: ObservedCluster, reason: str, mode: str
) -> None:
    assert reason in findings(observed, backup("sqlite"), "refuse", mode)["datastore_differs"]


def test_stopped_server_without_cluster_init_returns_to_sqlite() -> None:
    observed = seen(server("etcd"))
    assert findings(observed, backup("sqlite"), "refuse") == {}
    assert "moved aside" in findings(observed, backup("sqlite"), "warn")["datastore_differs"]
    assert planned(observed, backup("sqlite")).step("put-aside").commands[0].values["data_dir"] == f"{DATA}/server/db"


def test_etcd_backup_moves_a_server_from_sqlite_to_etcd() -> None:
    observed = seen(server("sqlite"), sqlite_facts())
    assert findings(observed, backup("etcd"), "refuse").keys() == {"cluster_healthy"}
    assert "moves to etcd" in findings(observed, backup("etcd"), "warn")["datastore_differs"]
    assert "unknown" in next(written_since(observed, backup("etcd"))).text
    assert planned(observed, backup("etcd")).step("reset").commands[0].values["data_dir"] == ETCD.data_dir
    assert "--cluster-init" in findings(observed, replace(backup("etcd"), plan=None), "refuse")["layout_unknown"]


def test_only_a_new_machine_needs_the_bundle() -> None:
    observed, without_bundle = seen(server("sqlite")), backup("sqlite", bundles=())
    assert findings(observed, without_bundle, "refuse") == {}
    assert findings(observed, without_bundle, "refuse", "new-hosts").keys() == {"bundle_missing"}


def test_server_that_fell_back_to_sqlite_is_no_member_of_a_larger_cluster() -> None:
    stray, agent = server("sqlite"), server("", node="agent", etcd=None, topology="none")
    assert without_stray_sqlite((stray, agent), ()) == (stray, agent)
    down = EndpointFailure(endpoint="n2", code="node_unreachable", message="timed out")
    for found in (
        without_stray_sqlite((stray, server("etcd", node="n2")), ()),
        without_stray_sqlite((stray,), (down,)),
    ):
        assert found[0].etcd is None
        assert "also lists n2" in found[0].etcd_problem


REPORTS: dict[str, dict[str, Any]] = {
    **{script: {"bytes": 4_096} for script in ("fetch", "k3s/prepare_db")},
    **{script: {"files": 3} for script in ("fetch_bundle", "k3s/put_files")},
    **{
        f"k3s/{name}": {"ready": True}
        for name in ("check_server", "db_closed", "install_db", "start_on_db", "api_ready")
    },
    "forget_new": {"removed": True},
    "stop_unit": {"unit": "k3s"},
    "put_unit_back": {"back": ["k3s"]},
    "k3s/put_db_aside": {"kept": ""},
}
PLAN = planned(seen(server("sqlite")), backup("sqlite"), "new-hosts")
STEPS = [step.name for step in PLAN.steps if step.commands]


def run_all_phases(scene: PhaseScene) -> None:
    for phase in CHANGE_PHASES:
        scene.run_phase(phase)


@pytest.mark.parametrize("at", STEPS)
def test_failed_step_is_rolled_back_or_resumed(at: str) -> None:
    scene, calls = phase_scene(PLAN, services_with(SPEC)), count()
    scene.services.transport = scene.transport = MemoryTransport(ONE.nodes, scene.nodes.program)
    scene.nodes.reports = {script: (lambda _node, report=report: report) for script, report in REPORTS.items()}  # type: ignore[misc]
    script = PLAN.step(at).script
    scene.nodes.reports[script] = lambda _node: REPORTS[script] if next(calls) else failing()
    with pytest.raises(HoldfastError, match="the test says so"):
        run_all_phases(scene)
    assert past_no_return(PLAN, scene.journal) == (STEPS.index(at) >= STEPS.index("put-aside"))
    if past_no_return(PLAN, scene.journal):
        run_all_phases(scene)
        assert {each.step for each in scene.journal.records() if each.status == "done"} >= set(STEPS)
    else:
        scene.run_phase("Rollback")
        ran = {script for script, _ in scene.nodes.ran}
        assert "forget_new" in ran
        assert ("put_unit_back" in ran) == ("stop_unit" in ran)
