"""Calls written for the first release still work, with positional and keyword arguments."""

import json
import warnings
from collections.abc import Callable
from importlib import import_module
from typing import Any

import pytest

from builders import openshift_facts
from builders.node_facts import survey as kubeadm_survey
from builders.restore_shapes import (
    KUBEADM,
    NOW,
    Shape,
    backup,
    facts,
    observed_cluster,
    one_down,
    replacement,
    request,
    spec,
)
from builders.services import services_with
from holdfast.distributions import distribution_of
from holdfast.errors import RefusedError
from holdfast.moved.calls import CALLS
from holdfast.moved.renamed import RENAMED
from holdfast.planning.runbooks.runbook import Buckets

OPENSHIFT = distribution_of("openshift")
SHAPE = Shape()
CLUSTER, SEEN, LOST, BACKUP = spec(SHAPE), observed_cluster(SHAPE), one_down(SHAPE), backup(SHAPE)
RUN = {"run_id": "run-1", "emergency": None, "findings": (), "now": NOW}
HOST = openshift_facts.openshift_survey(1)
LAYOUT = openshift_facts.openshift_layout(1)
NODE = kubeadm_survey(1)


def resolve(location: str) -> Any:
    """Import `module:name`, ignoring the warning for a former location."""
    module, _, name = location.partition(":")
    with warnings.catch_warnings():
        warnings.simplefilter("ignore")
        return getattr(import_module(f"holdfast.{module}"), name)


def plan() -> Any:
    return resolve("planning.restore_plan:plan_restore")(KUBEADM, CLUSTER, SEEN, BACKUP, request(), token="t", **RUN)


# The function, its former arguments and its current arguments.
type Case = tuple[str, tuple[Any, ...], dict[str, Any], tuple[Any, ...], dict[str, Any]]
FILES = request("full")
CASES: list[Case] = [
    ("planning.runbook:runbook", (plan(), Buckets("a", "b")), {}, (plan(), KUBEADM.runbook, Buckets("a", "b")), {}),
    ("planning.runbook:runbook", (plan(),), {}, (plan(), KUBEADM.runbook), {}),
    (
        "planning.restore_plan:plan_restore",
        (CLUSTER, SEEN, BACKUP, FILES),
        {"token": "t", **RUN},
        (KUBEADM, CLUSTER, SEEN, BACKUP, FILES),
        {"token": "t", **RUN},
    ),
    (
        "planning.restore_findings:restore_findings",
        (CLUSTER, SEEN, BACKUP, FILES, NOW),
        {},
        (KUBEADM, CLUSTER, SEEN, BACKUP, FILES, NOW),
        {},
    ),
    (
        "planning.replace_plan:replacement_findings",
        (CLUSTER, LOST, "n3", replacement(), NOW),
        {"backup": BACKUP},
        (KUBEADM, CLUSTER, LOST, "n3", replacement(), NOW),
        {"backup": BACKUP},
    ),
    (
        "planning.replace_plan:plan_replacement",
        (CLUSTER, LOST, "n3", replacement()),
        RUN,
        (KUBEADM, CLUSTER, LOST, "n3", replacement()),
        RUN,
    ),
    ("planning.members:member_report", (CLUSTER, LOST, NOW), {}, (KUBEADM.planner, CLUSTER, LOST, NOW), {}),
    ("planning.members:member_report", (CLUSTER, LOST, NOW, {}), {}, (KUBEADM.planner, CLUSTER, LOST, NOW, {}), {}),
    (
        "planning.restore_backup_checks:bundles",
        (CLUSTER, SEEN, BACKUP, FILES),
        {},
        (KUBEADM, CLUSTER, SEEN, BACKUP, FILES),
        {},
    ),
    (
        "planning.restore_backup_checks:certificates",
        (CLUSTER, SEEN, BACKUP, FILES, NOW),
        {},
        (KUBEADM, SEEN, BACKUP, FILES, NOW),
        {},
    ),
    ("planning.restore_backup_checks:expiring", ({"x": 0.0}, NOW), {}, ({"x": 0.0}, NOW, KUBEADM.renewal_hint), {}),
    ("planning.version_watch:judge", ((HOST,), None), {}, (OPENSHIFT.releases((HOST,)), None), {}),
    ("planning.version_watch:told_release", ((HOST,),), {}, (OPENSHIFT.releases((HOST,)),), {}),
    ("planning.node_facts:unusable_nodes", ((NODE,), 2**60), {}, ((NODE,), 2**60, KUBEADM.why_unusable), {}),
    ("planning.backup_plan:forced", ((),), {}, ((), OPENSHIFT.forceable_codes), {}),
    ("planning.four_eyes:person", (), {"arn": "arn:aws:iam::1:user/Ops"}, ("arn:aws:iam::1:user/Ops",), {}),
    ("planning.restore_seen:seen_in_backup", (KUBEADM, BACKUP), {}, (KUBEADM.assumed_facts, BACKUP), {}),
    ("planning.restore_nodes:task_node", (KUBEADM, NODE, facts(NODE), None), {}, (NODE, facts(NODE)), {}),
    ("engine.restore.phase:past_no_return", (plan(),), {"journal": ()}, (plan(), ()), {}),
    ("drivers.registry:driver_of", (), {"name": "kubeadm"}, ("kubeadm",), {}),
    ("drivers.etcdctl:facts_command", (LAYOUT,), {}, (OPENSHIFT.access(LAYOUT),), {}),
    ("node:by_hand_functions", (), {"driver": "openshift"}, ("openshift",), {}),
    ("node:script", ("restore/openshift/check_host",), {}, ("openshift/restore/check_host",), {}),
    ("node:script", (), {"name": "openshift_restore"}, ("openshift/functions/openshift_restore",), {}),
]


def result(call: Callable[[], Any]) -> Any:
    value = call()
    return tuple(value) if hasattr(value, "__next__") else value


@pytest.mark.parametrize("case", CASES, ids=lambda case: case[0])
def test_former_call_gives_the_same_result_as_the_current_one(case: Case) -> None:
    location, former, former_names, current, current_names = case
    function = resolve(location)
    with pytest.warns(DeprecationWarning, match=" takes "):
        before = result(lambda: function(*former, **former_names))
    with warnings.catch_warnings():
        warnings.simplefilter("error")
        assert result(lambda: function(*current, **current_names)) == before


def test_plan_restore_accepts_its_former_keyword_arguments() -> None:
    plan_restore = resolve("planning.restore_plan:plan_restore")
    named = {"spec": CLUSTER, "seen": SEEN, "backup": BACKUP, "request": request(), "token": "t", **RUN}
    with pytest.warns(DeprecationWarning, match="seen is observed"), pytest.warns(DeprecationWarning, match=" takes "):
        assert plan_restore(**named) == plan()


def test_openshift_scripts_keep_their_former_names() -> None:
    node = import_module("holdfast.node")
    with pytest.warns(DeprecationWarning, match=" now takes "):
        assert node.survey("openshift_survey") == OPENSHIFT.survey().script
    with pytest.warns(DeprecationWarning, match=" now takes "):
        assert node.program("openshift_backup").endswith(node.script("openshift/openshift_backup"))


def test_openshift_host_without_the_vendors_script_is_unusable() -> None:
    host = openshift_facts.openshift_survey(1, host={"generation": None})
    why_unusable = resolve("drivers.needs:why_unusable")
    assert why_unusable(HOST, 1) == ""
    assert why_unusable(host, 1) == "it has no /usr/local/bin/cluster-backup.sh"
    assert why_unusable(NODE, 1) == ""
    with pytest.warns(DeprecationWarning, match=" now takes "):
        assert list(resolve("planning.node_facts:unusable_nodes")((host, kubeadm_survey(2)), 1)) == [host.node]


def test_openshift_driver_behaves_as_before() -> None:
    driver = resolve("drivers.openshift.driver:OpenShiftDriver")()
    assert LAYOUT.ca in driver.certificates(HOST)
    with pytest.raises(RefusedError, match="driver_unsupported"):
        driver.restore_steps(type("Task", (), {"nodes": ()}))


def test_seen_still_computes_its_unusable_nodes() -> None:
    seen_class, etcd = resolve("engine.looking:Seen"), LOST.etcd
    host = openshift_facts.openshift_survey(1, host={"generation": None})
    with pytest.warns(DeprecationWarning, match=" now takes "):
        found = seen_class(etcd=etcd, findings=(), surveys=(host,), nodes={})
    assert list(found.unusable) == [host.node]


def test_member_planner_still_behaves_like_kubeadms() -> None:
    with pytest.warns(DeprecationWarning, match=" now takes "):
        planner = resolve("planning.member_planner:MemberPlanner")()
    assert planner.findings(CLUSTER, SEEN, BACKUP, FILES, NOW) == KUBEADM.planner.findings(
        CLUSTER, SEEN, BACKUP, FILES, NOW
    )


def test_a_run_is_opened_with_the_registered_spec() -> None:
    services = services_with()
    run = resolve("models.run:BackupRun")(
        run_id="run-1", cluster_id="prod-1", backup_id=BACKUP.manifest.backup_id, kind="manual", started_at=NOW
    )
    with pytest.warns(DeprecationWarning, match=" now takes "):
        resolve("engine.backup:open_run")(services, run)
    assert json.loads(services.runs.get("prod-1", "run-1").spec)["id"] == "prod-1"


def test_a_wrong_call_is_still_a_type_error() -> None:
    with pytest.raises(TypeError, match="driver"):
        resolve("planning.restore_plan:plan_restore")()
    with pytest.warns(DeprecationWarning, match=" now takes "), pytest.raises(TypeError, match="colour"):
        resolve("planning.restore_findings:restore_findings")(CLUSTER, SEEN, BACKUP, FILES, NOW, colour="blue")


def test_former_calls_are_listed_under_their_current_names() -> None:
    """With a former name, the new one would not be wrapped, and importing its module would warn."""
    stale = [(module, name) for module, calls in CALLS.items() for name in calls if name in RENAMED.get(module, {})]
    assert stale == []
