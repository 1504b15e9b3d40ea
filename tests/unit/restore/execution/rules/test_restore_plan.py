"""Plans of restores and replacements: invariants across all modes and cluster shapes, then specific cases."""

from dataclasses import replace
from datetime import datetime, timedelta

import pytest

from builders.cases import for_each
from builders.etcd_facts import etcd_facts, member, status
from builders.restore_shapes import (
    BACKUP,
    KUBEADM,
    NOW,
    RUN,
    Shape,
    backup,
    bundle,
    facts,
    observed_cluster,
    one_down,
    replacement,
    request,
    spec,
    survey,
)
from holdfast.catalogue.rules.chosen_backup import ChosenBackup
from holdfast.common.node_scripts import restore_script
from holdfast.models.restore import CHANGE_PHASES, RestorePlan
from holdfast.models.restore_options import RestoreMode
from holdfast.restore.execution.rules.restore_plan import REVISIONS_PER_S, plan_restore
from holdfast.restore.inspection.rules.observed_cluster import (
    ObservedCluster,
    cluster_from_backup,
    with_restored_layout,
)
from holdfast.restore.plan.rules.replace_plan import plan_replacement
from holdfast.runs.rules.etcd_versions import MIN_REVISION_BUMP

MODES: tuple[RestoreMode, ...] = ("etcd", "full", "one-first", "new-hosts")
SHAPES = [
    Shape(members=members, external=external, workers=workers)
    for members in (1, 2, 3, 5)
    for external in (False, True)
    for workers in (0, 2)
]
# Scripts after which a member of the old cluster, or an API server, may serve.
_STARTS = {"start_pods", "start_unit", "start_api"}
# Scripts that touch the old data or files. They may run only after the control plane has stopped.
_NEEDS_STOPPED = {"swap", "swap_files", "put_aside"}


def planned(
    shape: Shape, mode: RestoreMode = "etcd", before: ObservedCluster | None = None, **options: object
) -> RestorePlan:
    chosen = options.get("chosen")
    return plan_restore(
        KUBEADM,
        spec(shape),
        before or observed_cluster(shape),
        chosen if isinstance(chosen, ChosenBackup) else backup(shape),
        request(mode),
        run_id=RUN,
        token="holdfast-t",
        emergency=None,
        findings=(),
        now=when if isinstance(when := options.get("now"), datetime) else NOW,
    )


def fresh(shape: Shape) -> ObservedCluster:
    """Return hosts that have only a container runtime and a kubelet."""
    bare = tuple(survey(shape, node, topology="none", etcd=None, apiserver=None) for node in shape.nodes)
    reported = {each.node: facts(each, pods=(), data_exists=False, unit="") for each in bare}
    return ObservedCluster(surveys=bare, facts=reported)


def every_plan() -> dict[str, RestorePlan]:
    plans = {}
    for shape in SHAPES:
        for mode in MODES:
            if shape.external and mode in ("one-first", "new-hosts"):
                continue  # refused: mode_unsupported; a bare host has no unit for etcd
            before = fresh(shape) if mode == "new-hosts" else observed_cluster(shape)
            plans[f"{shape} {mode}"] = planned(shape, mode, before)
        from_backup = cluster_from_backup(KUBEADM.assumed_facts, backup(shape))
        plans[f"{shape} beside a backup"] = planned(shape, "etcd", from_backup)
    for members in (3, 4, 5):
        shape = Shape(members=members)
        plans[f"{shape} replacement"] = replaced(shape)
        plans[f"{shape} replacement of a lost host"] = replaced(shape, lost_files=True)
    return plans


def replaced(shape: Shape, *, lost_files: bool = False) -> RestorePlan:
    before = one_down(shape)
    if lost_files:
        bare = survey(shape, "n3", topology="none", etcd=None, apiserver=None)
        others = tuple(each for each in before.surveys if each.node != "n3")
        known = {**before.facts, "n3": facts(bare, pods=())}
        before = replace(before, surveys=(*others, bare), facts=known)
    return plan_replacement(
        KUBEADM,
        spec(shape),
        before,
        "n3",
        replacement(),
        run_id=RUN,
        emergency=BACKUP,
        findings=(),
        now=NOW,
        backup=backup(shape) if lost_files else None,
    )


every = for_each(every_plan())


def index(plan: RestorePlan, name: str) -> int:
    return [step.name for step in plan.steps].index(name)


def no_return(plan: RestorePlan) -> int:
    return next(number for number, step in enumerate(plan.steps) if step.no_return)


@every
def test_steps_have_unique_names_and_ordered_phases(plan: RestorePlan) -> None:
    names = [step.name for step in plan.steps]
    assert len(set(names)) == len(names)
    phases = [CHANGE_PHASES.index(step.phase) for step in plan.steps]
    assert phases == sorted(phases)
    assert names[-1] == "report"


@every
def test_every_script_and_undo_script_exists(plan: RestorePlan) -> None:
    for step in plan.steps:
        for script in filter(None, (step.script, step.undo)):
            assert restore_script(script)
        assert bool(step.script) == bool(step.commands), step.name


@every
def test_every_step_before_the_point_of_no_return_has_an_undo(plan: RestorePlan) -> None:
    assert [step.name for step in plan.steps[: no_return(plan)] if not step.undo] == []


@every
def test_undoing_a_stop_does_not_wait_for_the_component_to_start(plan: RestorePlan) -> None:
    """In a disaster the component was already down, so it would never be seen starting."""
    undone = {step.undo for step in plan.steps if step.script in ("stop_pods", "stop_unit")}
    assert undone <= {"put_pods_back", "put_unit_back"}


@every
def test_no_step_after_the_point_of_no_return_has_an_undo(plan: RestorePlan) -> None:
    assert [step.name for step in plan.steps[no_return(plan) :] if step.undo] == []


@every
def test_point_of_no_return_is_the_swap_or_the_member_removal(plan: RestorePlan) -> None:
    first = plan.steps[no_return(plan)].name
    assert first == ("swap" if plan.job == "restore" else "remove-member")


@every
def test_old_data_is_only_moved(plan: RestorePlan) -> None:
    """The scripts that touch old data move it to a folder next to the data directory."""
    for step in plan.steps:
        for command in step.commands:
            if step.script in ("swap", "put_aside", "forget_new"):
                keep, data = command.values["keep"], command.values["data_dir"]
                assert keep.startswith(f"{data}.holdfast-")


@every
def test_api_servers_stop_before_etcd_and_etcd_before_data_is_touched(plan: RestorePlan) -> None:
    names = [step.name for step in plan.steps]
    if "stop-api" in names and "stop-etcd" in names:
        assert names.index("stop-api") < names.index("stop-etcd")
    last_stop = max((number for number, step in enumerate(plan.steps) if step.script.startswith("stop_")), default=-1)
    touching = [number for number, step in enumerate(plan.steps) if step.script in _NEEDS_STOPPED]
    starting = [number for number, step in enumerate(plan.steps) if step.script in _STARTS]
    assert last_stop < min(touching)
    assert max(number for number in touching) < min(starting)


@every
def test_restore_downloads_and_rebuilds_before_anything_stops(plan: RestorePlan) -> None:
    prepares = [bool(step.grant) or step.script == "rebuild" for step in plan.steps]
    assert plan.job != "restore" or prepares == sorted(prepares, reverse=True)


@every
def test_only_the_api_servers_of_a_restore_are_killed(plan: RestorePlan) -> None:
    """etcd stops cleanly unless it was crashing. In a replacement, an API server that still serves drains."""
    for step in plan.steps:
        for command in step.commands:
            was_crashing = command.values.get("patience_s") == "0"
            is_killed = (plan.job, step.name) == ("restore", "stop-api") or was_crashing
            assert ("drain_s" in command.values) == is_killed


@every
def test_api_servers_start_together_after_the_data_is_compared(plan: RestorePlan) -> None:
    assert not plan.step("start-api").one_by_one
    ready = [number for number, step in enumerate(plan.steps) if step.script == "etcd_ready"]
    assert max(ready) < index(plan, "start-api")
    if plan.job == "restore":
        assert index(plan, "count-keys") < index(plan, "start-api") < index(plan, "start-controllers")


@every
def test_all_new_members_get_the_same_list_token_and_file(plan: RestorePlan) -> None:
    rebuilding = [step for step in plan.steps if step.script == "rebuild"]
    assert len(rebuilding) == (1 if plan.job == "restore" else 0)
    for step in rebuilding:
        for name in ("initial_cluster", "token", "sha256", "bump"):
            assert len({command.values[name] for command in step.commands}) == 1, name
        names = [command.values["name"] for command in step.commands]
        listed = [each.partition("=")[0] for each in step.commands[0].values["initial_cluster"].split(",")]
        assert listed == names
        assert {command.node for command in step.commands} == {command.node for command in plan.step("swap").commands}


@every
def test_everything_that_is_stopped_is_started_again(plan: RestorePlan) -> None:
    def pods(scripts: set[str]) -> set[tuple[str, str]]:
        lines = [
            (command.node, line)
            for step in plan.steps
            if step.script in scripts
            for command in step.commands
            for line in command.values.get("pods", command.values.get("unit", "")).splitlines()
        ]
        assert len(set(lines)) == len(lines)
        return set(lines)

    assert pods({"stop_pods", "stop_unit"}) <= pods(_STARTS)


@every
def test_manifests_are_moved_out_of_the_static_pod_folder(plan: RestorePlan) -> None:
    for step in plan.steps:
        for command in step.commands:
            if "aside" in command.values:
                assert command.values["aside"] == f"/etc/kubernetes/holdfast-{RUN}"


@every
def test_scripts_time_out_before_their_steps(plan: RestorePlan) -> None:
    for step in plan.steps:
        for command in step.commands:
            assert int(command.values.get("limit_s", "0")) < step.timeout_s


@every
def test_downloads_are_removed_from_the_nodes(plan: RestorePlan) -> None:
    fetched = {command.node for step in plan.steps if step.grant for command in step.commands}
    assert fetched <= {command.node for command in plan.step("tidy").commands}
    for step in plan.steps:
        assert not step.grant or step.undo == "forget_new"


@every
def test_plan_contains_no_secrets(plan: RestorePlan) -> None:
    text = plan.model_dump_json()
    assert "X-Amz" not in text
    assert "PRIVATE KEY" not in text


@pytest.mark.parametrize("mode", MODES)
def test_the_steps_of_three_stacked_nodes(mode: RestoreMode) -> None:
    files = mode in ("full", "new-hosts")
    head = [] if mode == "new-hosts" else ["stop-api", "stop-etcd"]
    joined = [
        f"{name}-{number}"
        for number in (2, 3)
        for name in ("add-learner", "join-files", "start-etcd", "promote", "etcd-ready")
    ]
    shape = Shape()
    plan = planned(shape, mode, fresh(shape) if mode == "new-hosts" else None)
    assert [step.name for step in plan.steps] == [
        *("fetch", "rebuild"),
        *(["fetch-bundle"] if files else []),
        *head,
        *(["swap-files"] if files else []),
        "swap",
        *(["start-kubelet"] if files else []),
        *(["put-aside"] if mode == "one-first" else []),
        *("start-etcd", "etcd-ready"),
        *(joined if mode == "one-first" else []),
        *("count-keys", "start-api", "start-controllers", "restart-kubelet"),
        *("tidy", "node-ready", "write-watch", "report"),
    ]


def test_one_first_restores_one_and_empties_the_others() -> None:
    plan = planned(Shape(), "one-first")
    assert [command.node for command in plan.step("rebuild").commands] == ["n1"]
    assert plan.step("rebuild").commands[0].values["initial_cluster"] == "etcd-1=https://10.0.0.1:2380"
    assert [command.node for command in plan.step("put-aside").commands] == ["n2", "n3"]
    assert plan.step("join-files-2").commands[0].values["initial_cluster"].count("=") == 2
    assert plan.step("join-files-3").commands[0].values["initial_cluster"].count("=") == 3
    assert [plan.step(f"promote-{number}").commands[0].node for number in (2, 3)] == ["n1", "n1"]
    assert [plan.step(name).commands[0].values["voters"] for name in ("etcd-ready", "etcd-ready-3")] == ["1", "3"]


def test_external_etcd_stops_units_and_the_api_servers_of_other_hosts() -> None:
    plan = planned(Shape(external=True))
    assert {command.node for command in plan.step("stop-api").commands} == {"n1", "n2", "n3"}
    stop = plan.step("stop-etcd")
    assert (stop.script, stop.undo) == ("stop_unit", "put_unit_back")
    assert [command.values["unit"] for command in stop.commands] == ["etcd.service"] * 3
    assert plan.step("rebuild").commands[0].values["how"] == "host"
    assert {command.node for command in plan.step("restart-kubelet").commands} == {"n1", "n2", "n3"}


def test_workers_only_have_their_kubelet_restarted() -> None:
    shape = Shape(workers=2)
    everywhere = backup(shape, bundles=[bundle(node).model_dump() for node in shape.nodes])
    plan = planned(shape, "full", chosen=everywhere)
    steps = {step.name for step in plan.steps for command in step.commands if command.node.startswith("w")}
    assert steps == {"restart-kubelet"}
    assert set(plan.bundle_keys) == {"n1", "n2", "n3"}


def test_revision_is_bumped_on_all_nodes_or_none() -> None:
    plan = planned(Shape())
    ahead = int(NOW.timestamp()) * REVISIONS_PER_S
    assert plan.step("rebuild").commands[0].values["bump"] == str(ahead - 9_000)
    assert plan.step("etcd-ready").commands[0].values["at"] == str(ahead)
    before = observed_cluster(Shape())
    old = {**before.facts, "n2": facts(survey(Shape(), "n2"), tool_bumps=False)}
    plan = planned(Shape(), "etcd", replace(before, facts=old))
    assert {command.values["bump"] for command in plan.step("rebuild").commands} == {""}
    assert plan.step("count-keys").commands[0].values["at"] == "9000"


def restored_to(newest: int = 0, **changes: object) -> int:
    """Return the revision at which the restored cluster starts."""
    reported = status(1, leader=0).model_copy(update={"revision": newest})
    etcd = etcd_facts(reported, members=(member(1), member(2), member(3))) if newest else None
    plan = planned(Shape(), "etcd", observed_cluster(Shape(), etcd=etcd), **changes)
    return plan.revision + int(plan.step("rebuild").commands[0].values["bump"])


def test_restore_of_an_older_backup_exceeds_the_revision_of_an_earlier_restore() -> None:
    """This holds even if no member is left to report the newest revision."""
    head = backup(Shape()).manifest.database.model_dump()
    newer = backup(Shape(), database=head | {"revision": 5_000_000})
    first = restored_to(chosen=newer, now=NOW)
    written = 1_500 * 3_600
    assert restored_to(now=NOW + timedelta(hours=1)) > first + written
    far = 10**15
    assert restored_to(far) == far + MIN_REVISION_BUMP


def test_plan_has_the_hash_and_counts_of_the_backup() -> None:
    plan = planned(Shape())
    assert (plan.revision, plan.hash_kv, plan.compact_revision) == (9_000, 4242, -1)
    assert plan.counts == {"pods": 7, "secrets": 4, "other keys": 2}
    unread = planned(Shape(), chosen=backup(Shape(), state="sealed"))
    assert (unread.counts, unread.hash_kv) == ({}, None)


def test_bundle_restores_the_layout_at_the_time_of_the_backup() -> None:
    shape = Shape(members=1)
    moved = survey(shape, "n1").model_copy(update={"static_pod_path": "/srv/pods"})
    before = ObservedCluster(surveys=(moved,), facts={"n1": facts(moved)})
    plan = planned(shape, "full", before)
    assert plan.bundle_keys == {"n1": f"prod-1/{BACKUP}/n1/bundle.tar"}
    assert plan.step("swap-files").commands[0].values["manifests"] == "/etc/kubernetes/manifests"


def test_steps_get_the_node_name_if_it_differs_from_the_hostname() -> None:
    shape = Shape(external=True)
    names = {"n1": "n1.example", "n2": "N2", "n3": ""}
    named = tuple(survey(shape, node, node_name=names.get(node, "")) for node in shape.nodes)
    plan = planned(shape, "etcd", replace(observed_cluster(shape), surveys=named))
    ready = {command.node: command.values["node_name"] for command in plan.step("node-ready").commands}
    assert ready == {"n1": "n1.example", "n2": "N2", "n3": "n3"}
    stopped = {command.node: command.values.get("node_name") for command in plan.step("stop-api").commands}
    assert stopped == {"n1": "n1.example", "n2": None, "n3": None}
    assert all("node_name" not in command.values for command in plan.step("start-controllers").commands)
    before = survey(shape, "n1", node_name="n1.before", kubelet_files=("/var/lib/kubelet/pki/x.pem",))
    then = with_restored_layout(survey(shape, "n1"), before)
    assert (then.node_name, then.kubelet_files) == (before.node_name, before.kubelet_files)


def test_other_static_pods_keep_running() -> None:
    shape = Shape(members=1)
    reported = facts(survey(shape, "n1"))
    vip = reported.pods[0].model_copy(
        update={"container": "kube-vip", "path": "/etc/kubernetes/manifests/kube-vip.yaml"}
    )
    before = ObservedCluster(
        surveys=(survey(shape, "n1"),), facts={"n1": reported.model_copy(update={"pods": (*reported.pods, vip)})}
    )
    assert "kube-vip" not in planned(shape, "etcd", before).model_dump_json()


def test_replacement_uses_a_healthy_follower_and_lists_all_members() -> None:
    plan = replaced(Shape())
    remove = plan.step("remove-member").commands[0]
    assert (remove.node, remove.values["member_id"], remove.values["name"]) == ("n2", "a3", "etcd-3")
    join = plan.step("join-files").commands[0]
    assert (join.node, join.values["initial_cluster"].count("etcd-")) == ("n3", 3)
    assert "2 of 3 voters healthy, 2 needed" in plan.step("remove-member").title
    assert "2 of 2 voters healthy, 2 needed" in plan.step("add-learner").title
    assert "3 of 3 voters healthy, 2 needed" in plan.step("promote").title
    assert {command.node for command in plan.step("stop-etcd").commands} == {"n3"}
    assert {command.node for command in plan.step("etcd-ready").commands} == {"n1", "n2", "n3"}


@pytest.mark.parametrize("name", ["stop-api", "stop-etcd", "start-api", "start-controllers"])
def test_replacement_does_not_read_as_if_it_stopped_the_cluster(name: str) -> None:
    assert " on n3" in replaced(Shape()).step(name).title


def test_a_lost_host_gets_its_files_back_before_it_joins() -> None:
    plan = replaced(Shape(), lost_files=True)
    names = [step.name for step in plan.steps]
    assert names[:3] == ["fetch-bundle", "swap-files", "remove-member"]
    assert names.index("start-kubelet") < names.index("start-etcd")
    assert "etcd /etc/kubernetes/manifests/etcd.yaml" in plan.step("start-etcd").commands[0].values["pods"]


def test_restored_survey_keeps_the_current_tools_and_disks() -> None:
    shape = Shape(members=1)
    today = survey(shape, "n1", topology="none", etcd=None, data_free=5)
    assert with_restored_layout(today, survey(shape, "n1")) == survey(shape, "n1", data_free=5)
