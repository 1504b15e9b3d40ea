"""OpenShift restore plans: the vendor's two procedures, a single host, and a quorum restore without a backup."""

from dataclasses import replace
from pathlib import Path

import pytest

from builders import openshift_shapes as shapes
from builders.golden import golden_text
from builders.openshift_shapes import MIDDLE, NEWEST, OLDEST, RELEASES, SINGLE, ClusterRelease
from builders.restore_shapes import BACKUP, NOW, RUN
from holdfast.catalogue.rules.chosen_backup import ChosenBackup
from holdfast.cli.output.render import console, echo
from holdfast.cli.restores.plan_view import plan_view
from holdfast.common import node_scripts as node
from holdfast.distributions import REPORTS, distribution_of, planner_of
from holdfast.errors import RefusedError
from holdfast.models.cluster import SshTransport
from holdfast.models.openshift import OpenShiftView
from holdfast.models.restore import ChangeRequest, RestorePlan
from holdfast.restore.inspection.rules.observed_cluster import ObservedCluster

GOLDEN = Path(__file__).resolve().parents[3] / "data" / "golden"


def planned(
    era: ClusterRelease,
    before: ObservedCluster | None = None,
    request: ChangeRequest | None = None,
    backup: ChosenBackup | None = None,
) -> RestorePlan:
    """Plan as the engine does. By default, etcd and the API are unreachable."""
    planner, spec = planner_of("openshift"), shapes.spec(era)
    change, observed = (
        request or shapes.request(allow=["quorum_restore_instead"]),
        before or shapes.observed_cluster(era),
    )
    chosen = (backup or shapes.backup(era)) if change.backup else None
    findings = planner.findings(spec, observed, chosen, change, NOW)
    return planner.plan(spec, observed, chosen, change, run_id=RUN, emergency=None, findings=findings, now=NOW)


def quorum_plan(era: ClusterRelease = NEWEST, before: ObservedCluster | None = None) -> RestorePlan:
    return planned(era, before or shapes.observed_cluster(era, 2, without=("m1", "m3")), shapes.quorum_request())


PLANS = {
    **{f"{era.version}": planned(era) for era in RELEASES},
    "single": planned(SINGLE),
    "quorum": quorum_plan(),
}
for_every_plan = pytest.mark.parametrize("plan", PLANS.values(), ids=PLANS.keys())
FINISHED = ("tidy", "last-csrs-client", "last-csrs-serving", "members-settled", "nodes-ready", "pods-back", "report")


def names(plan: RestorePlan) -> list[str]:
    return [step.name for step in plan.steps]


def test_up_to_4_17_all_pods_stop_on_other_hosts_and_four_components_roll_out() -> None:
    assert names(planned(MIDDLE)) == [
        *("check-hosts", "fetch", "fetch-bundle", "save-old"),
        *("stop-etcd", "stop-api", "stop-controllers", "put-data-aside"),
        "cluster-restore",
        *("restart-kubelets", "etcd-alone", "api-back", "csrs-client", "csrs-serving", "one-etcd-pod", "guard-off"),
        *("redeploy-etcd", "redeploy-kubeapiserver", "redeploy-kubecontrollermanager", "redeploy-kubescheduler"),
        *("wait-stable", "guard-on", *FINISHED),
    ]


def test_from_4_18_on_only_etcd_stops_and_the_operator_brings_it_back() -> None:
    assert names(planned(NEWEST)) == [
        *("check-hosts", "fetch", "fetch-bundle", "save-old", "disable-etcd"),
        "cluster-restore",
        *("etcd-alone", "api-back", "csrs-client", "csrs-serving", "guard-off", "rejoin", "wait-stable", "guard-on"),
        *FINISHED,
    ]


def test_single_host_needs_no_stop_or_rollout_steps() -> None:
    assert names(planned(SINGLE)) == [
        *("check-hosts", "fetch", "fetch-bundle", "save-old", "cluster-restore"),
        *("etcd-alone", "api-back", "csrs-client", "csrs-serving", "wait-stable", *FINISHED),
    ]


def test_quorum_restore_needs_one_host_and_no_backup() -> None:
    plan = quorum_plan()
    assert names(plan) == [
        *("check-hosts", "stop-etcd", "copy-data", "quorum-restore"),
        *("etcd-alone", "api-back", "csrs-client", "csrs-serving", "nodes-ready", "pods-back", "report"),
    ]
    assert {command.node for step in plan.steps for command in step.commands} == {"m2"}
    assert (plan.job, plan.backup_id, plan.mode, plan.backup_after) == ("restore-quorum", None, None, True)


@pytest.mark.parametrize(("version", "guarded"), [("4.4.10", False), ("4.5.3", True), ("4.18.12", True)])
def test_guard_is_turned_off_if_the_release_has_one(version: str, guarded: bool) -> None:
    assert ("guard-off" in names(PLANS[version])) is guarded
    assert ("guard-on" in names(PLANS[version])) is guarded


def test_two_node_cluster_with_fencing_gets_no_plan() -> None:
    """The steps would make Pacemaker disable etcd on both nodes, even if they were run manually."""
    era = ClusterRelease("4.22.1", "4.18", "3.5.21", hosts=2, topology="DualReplica")
    with pytest.raises(RefusedError) as caught:
        planned(era, shapes.observed_cluster(era, api=True))
    assert caught.value.code == "topology_unsupported"


def test_scripts_decide_about_the_guard_if_the_version_is_unknown() -> None:
    old = shapes.backup(
        OLDEST, source=shapes.backup(OLDEST).manifest.source.model_copy(update={"platform_version": ""})
    )
    assert "guard-off" not in names(planned(OLDEST, backup=old))


@for_every_plan
def test_vendor_script_is_the_point_of_no_return(plan: RestorePlan) -> None:
    first = next(step for step in plan.steps if step.no_return)
    assert first.name == ("cluster-restore" if plan.job == "restore" else "quorum-restore")
    before, after = plan.steps[: plan.steps.index(first)], plan.steps[plan.steps.index(first) :]
    assert [step.name for step in before if not step.undo] == ["check-hosts"]
    assert [step.name for step in after if step.undo] == []
    assert [step.phase for step in before] == ["Shutdown"] * len(before)


@for_every_plan
def test_checks_and_downloads_finish_before_anything_stops(plan: RestorePlan) -> None:
    stops = [number for number, step in enumerate(plan.steps) if step.name.startswith(("stop-", "disable-"))]
    checks = [number for number, step in enumerate(plan.steps) if step.grant or step.name == "check-hosts"]
    assert max(checks) < min([*stops, len(plan.steps)])
    reached = {command.node for command in plan.step("check-hosts").commands}
    assert reached == {command.node for step in plan.steps for command in step.commands}


@for_every_plan
def test_every_script_has_a_report_and_the_variables_in_its_header(plan: RestorePlan) -> None:
    from builders.restore_node import variables

    for step in plan.steps:
        for script in filter(None, (step.script, step.undo)):
            assert script in REPORTS
            needed, secret = variables(script)
            for command in () if step.rounds else step.commands:
                lacking = {each for each in needed if each not in command.values} - {"pod_namespace"}
                assert lacking == set(), (step.name, script)
            assert set(secret) == ({f"{step.grant}_url"} if step.grant and script == step.script else set())
            assert node.restore_script(script)


@for_every_plan
def test_scripts_time_out_before_their_steps(plan: RestorePlan) -> None:
    for step in plan.steps:
        for command in step.commands:
            assert int(command.values.get("limit_s", "0")) < step.timeout_s


@for_every_plan
def test_downloads_get_their_own_directory_and_are_removed_at_the_end(plan: RestorePlan) -> None:
    if plan.job == "restore":
        values = plan.step("cluster-restore").commands[0].values
        assert values["stage"] == f"/home/core/holdfast-{RUN}"
        assert values["snapshot"] == "snapshot_2026-11-20_154300.db"
        assert values["bundle"] == "static_kuberesources_2026-11-20_154300.tar.gz"
        assert plan.step("tidy").commands[0].values["stage"] == values["stage"]
        assert plan.bundle_keys == {"m1": f"prod-1/{BACKUP}/m1/bundle.tar"}


@for_every_plan
def test_old_data_survives_a_reboot(plan: RestorePlan) -> None:
    kept = {command.values["keep"] for step in plan.steps for command in step.commands if "keep" in command.values}
    assert kept == {f"/var/lib/holdfast-old/{RUN}"}


def test_recovery_host_is_the_backup_host_or_the_next_reachable_one() -> None:
    assert planned(NEWEST).step("cluster-restore").commands[0].node == "m1"
    without_m1 = shapes.observed_cluster(NEWEST, without=("m1",))
    plan = planned(NEWEST, without_m1)
    assert plan.step("cluster-restore").commands[0].node == "m2"
    assert list(plan.bundle_keys) == ["m2"]


def test_quorum_restore_uses_the_host_with_the_newest_data() -> None:
    behind = shapes.host(NEWEST, raft_index=4_000)
    newest = shapes.host(NEWEST, raft_index=6_000)
    plan = quorum_plan(before=shapes.observed_cluster(NEWEST, m1=behind, m2=behind, m3=newest))
    assert plan.step("quorum-restore").commands[0].node == "m3"
    empty = shapes.host(NEWEST, raft_index=9_000, data_entries=())
    plan = quorum_plan(before=shapes.observed_cluster(NEWEST, m1=behind, m2=empty, m3=behind))
    assert plan.step("quorum-restore").commands[0].node == "m1"


def test_old_cluster_id_is_recorded_if_a_member_reported_it() -> None:
    plan = planned(NEWEST, shapes.observed_cluster(NEWEST, 1))
    assert plan.step("etcd-alone").commands[0].values["old_cluster"] == "c1"
    assert planned(NEWEST).step("etcd-alone").commands[0].values["old_cluster"] == ""
    older = planned(OLDEST, shapes.observed_cluster(OLDEST, 1))
    assert older.step("etcd-alone").commands[0].values["old_cluster"] == "c1"


@pytest.mark.parametrize("era", [OLDEST, NEWEST], ids=lambda era: era.version)
def test_no_plan_without_an_archive_or_a_host(era: ClusterRelease) -> None:
    with pytest.raises(RefusedError) as refused:
        planned(era, backup=shapes.backup(era, bundles=()))
    assert refused.value.code == "bundle_missing"
    bare = shapes.survey(era, "m1", openshift=OpenShiftView(host=shapes.host(era, generation=None, scripts=())))
    with pytest.raises(RefusedError) as refused:
        planned(era, ObservedCluster(surveys=(bare,), facts={}))
    assert refused.value.code == "node_unreachable"


def test_quorum_restore_is_refused_on_old_releases() -> None:
    with pytest.raises(RefusedError) as refused:
        quorum_plan(OLDEST, shapes.observed_cluster(OLDEST, 1))
    assert refused.value.code == "quorum_no_data"


def test_plan_with_commands_shows_every_function_that_a_script_calls(capsys: pytest.CaptureFixture[str]) -> None:
    screen = console()
    for part in plan_view(planned(NEWEST), commands=True):
        echo(screen, part)
    shown = capsys.readouterr().out
    for function in ("need_one_pair()", "run_vendor()", "set_guard()", "ask_oc()", "stopped_by()", "download()"):
        assert function in shown


@pytest.mark.parametrize(("era", "name"), [(OLDEST, "4.4"), (NEWEST, "4.18")], ids=["4.4", "4.18"])
def test_plan_matches_golden_file(era: ClusterRelease, name: str, capsys: pytest.CaptureFixture[str]) -> None:
    """The golden files are what `holdfast restore plan` prints for a cluster that is down.

    contributing/openshift-internals.md gives the source for each command in them.
    """
    screen = console()
    for part in plan_view(planned(era)):
        echo(screen, part)
    shown = "".join(f"{line.rstrip()}\n" for line in capsys.readouterr().out.splitlines())
    # The digest covers the plan's whole JSON, including fields that are not shown.
    shown = shown.replace(planned(era).digest, "<SHA-256 of the plan>")
    assert shown == golden_text(GOLDEN / f"restore-plan-openshift-{name}.txt", shown), "run: make golden"


def test_only_releases_that_need_it_are_told_to_reset_their_network() -> None:
    follow_up = distribution_of("openshift").follow_up_actions
    assert [("OVN" in each, "keepalived" in each) for each in follow_up(planned(MIDDLE))] == [
        (True, False),
        (False, True),
    ]
    assert follow_up(planned(NEWEST)) == ()


def test_last_host_of_three_is_no_single_node_cluster() -> None:
    """The lost hosts have been removed from the cluster file, as the manual says."""
    spec, observed = shapes.spec(NEWEST), shapes.observed_cluster(NEWEST, without=("m2", "m3"))
    assert isinstance(spec.transport, SshTransport)
    spec = spec.model_copy(update={"transport": spec.transport.model_copy(update={"nodes": spec.transport.nodes[:1]})})
    observed, backup, planner = replace(observed, failures=()), shapes.backup(NEWEST), planner_of("openshift")
    assert "quorum_restore_instead" in {
        each.code for each in planner.findings(spec, observed, backup, shapes.request(), NOW)
    }
    plan = planner.plan(spec, observed, backup, shapes.request(), run_id=RUN, emergency=None, findings=(), now=NOW)
    plan = plan.model_copy(update={"comparison": planner.compare(spec, observed, backup, "etcd")})
    assert distribution_of("openshift").follow_up_actions(plan)[0].startswith("do not reboot m1")
