"""Steps that query OpenShift's API and a single etcd member after a restore: rollouts, quorum guard, stability.

The API is down, slow or only partly available for most of that time.
"""

from pathlib import Path

import pytest

from builders.messages import mentions
from builders.openshift_restore_host import COMPONENTS, CONNECTION_REFUSED, OpenShiftNode
from builders.shell import Shell
from builders.waiting import wait_for

OVERRIDE = "useUnsupportedUnsafeNonHANonProductionUnstableEtcd"
GUARD_OFF = {"spec": {"unsupportedConfigOverrides": {OVERRIDE: True}}}
GUARD_ON = {"spec": {"unsupportedConfigOverrides": {OVERRIDE: None}}}
NO_OVERRIDES = {"spec": {"unsupportedConfigOverrides": None}}


@pytest.fixture(params=["dash", "busybox"])
def host(request: pytest.FixtureRequest, tmp_path: Path) -> OpenShiftNode:
    return OpenShiftNode(tmp_path / "host", request.param)


def set_rollout_status(
    host: OpenShiftNode, message: str, reason: str = "AllNodesAtLatestRevision", kind: str = "etcd"
) -> None:
    host.set_oc_response(f"{kind}.reason", reason)
    host.set_oc_response(f"{kind}.message", message)


def rolls_out_to(host: OpenShiftNode, message: str, kind: str = "etcd") -> None:
    host.set_oc_response("on-patch", f"echo '{message}' >{host.folder}/api/{kind}.message")


def test_rollout_is_requested_and_awaited_until_all_nodes_are_at_a_newer_revision(host: OpenShiftNode) -> None:
    set_rollout_status(host, "3 nodes are at revision 6")
    rolls_out_to(host, "3 nodes are at revision 7")
    assert host.run_ok("redeploy") == {"kind": "etcd", "before": 6, "revision": 7}
    assert host.patches() == [{"spec": {"forceRedeploymentReason": host.values("openshift/redeploy")["reason"]}}]


@pytest.mark.parametrize(
    ("message", "reason"),
    [
        ("3 nodes are at revision 6", "AllNodesAtLatestRevision"),
        ("1 nodes are at revision 6; 2 nodes are at revision 7", "AllNodesAtLatestRevision"),
        ("3 nodes are at revision 6; 0 nodes have achieved new revision 7", ""),
        ("2 nodes are at revision 6; 1 nodes are at revision 7", ""),
        ("3 nodes are at revision 7", ""),
        ("", "AllNodesAtLatestRevision"),
    ],
)
def test_unfinished_rollout_does_not_count(host: OpenShiftNode, message: str, reason: str) -> None:
    set_rollout_status(host, "3 nodes are at revision 6")
    host.set_oc_response(
        "on-patch", f"echo '{message}' >{host.folder}/api/etcd.message; echo '{reason}' >{host.folder}/api/etcd.reason"
    )
    result = host.run("redeploy")
    assert result.code == "openshift_rollout_stuck"
    assert "before: revision 6" in result.report["message"]


def test_an_earlier_rollout_does_not_count(host: OpenShiftNode) -> None:
    set_rollout_status(host, "1 nodes are at revision 6; 2 nodes are at revision 7", "")
    rolls_out_to(host, "3 nodes are at revision 7")
    host.set_oc_response("etcd.reason", "AllNodesAtLatestRevision")
    assert host.run("redeploy").code == "openshift_rollout_stuck"


def test_resumed_step_compares_with_the_revision_before_its_first_attempt(host: OpenShiftNode) -> None:
    set_rollout_status(host, "3 nodes are at revision 6")
    assert host.run("redeploy").code == "openshift_rollout_stuck"
    set_rollout_status(host, "3 nodes are at revision 7")
    assert host.run_ok("redeploy") == {"kind": "etcd", "before": 6, "revision": 7}
    reasons = {patch["spec"]["forceRedeploymentReason"] for patch in host.patches()}
    assert len(reasons) == 1


def test_each_component_has_its_own_revisions(host: OpenShiftNode) -> None:
    for number, kind in enumerate(("etcd", "kubeapiserver", "kubecontrollermanager", "kubescheduler"), start=3):
        set_rollout_status(host, f"3 nodes are at revision {number}", kind=kind)
        rolls_out_to(host, f"3 nodes are at revision {number + 1}", kind)
        assert host.run_ok("redeploy", kind=kind) == {"kind": kind, "before": number, "revision": number + 1}


def test_a_rollout_survives_an_api_outage(host: OpenShiftNode) -> None:
    set_rollout_status(host, "3 nodes are at revision 6")
    rolls_out_to(host, "3 nodes are at revision 7")
    host.set_oc_response("down", "")
    with host.program("redeploy", limit_s="30").start() as process:
        wait_for(lambda: (host.folder / "step.bin.0").exists(), "the step to start")
        (host.folder / "api/down").unlink()
        stdout, stderr = process.communicate(timeout=40)
    assert (process.returncode, '"revision":7' in stdout) == (0, True), stderr


def test_unreachable_api_is_reported_with_the_oc_error(host: OpenShiftNode) -> None:
    host.set_oc_response("down", "")
    for script in ("redeploy", "guard_off", "guard_on", "api_back"):
        result = host.run(script)
        assert result.code == "openshift_api_silent"
        assert CONNECTION_REFUSED[:40] in result.report["message"]


def simulate_guard(host: OpenShiftNode, *, others: str = "") -> None:
    """Make merge patches take effect: they add and remove the guard's override and keep all others."""
    state = host.folder / "api"
    host.set_oc_response("overrides", others or "{}")
    host.set_oc_response(
        "on-patch",
        f"""case "$*" in
        *'":true}}'*) echo true >{state}/override; echo '{{"{OVERRIDE}":true}}' >{state}/overrides ;;
        *'":null}}'*) rm -f {state}/override; echo '{others or "{}"}' >{state}/overrides ;;
        *'Overrides":null}}'*) rm -f {state}/override; : >{state}/overrides ;;
        esac
        """,
    )


def test_the_guard_is_turned_off_and_on_again(host: OpenShiftNode) -> None:
    simulate_guard(host)
    assert host.run_ok("guard_off") == {"guard": "off", "was": "on"}
    assert host.run_ok("guard_off") == {"guard": "off", "was": "on"}
    assert host.run_ok("guard_on") == {"guard": "on", "was": "on"}
    assert host.patches() == [GUARD_OFF, GUARD_ON, NO_OVERRIDES]


def test_unrelated_overrides_are_kept(host: OpenShiftNode) -> None:
    simulate_guard(host, others='{"other":"1"}')
    host.run_ok("guard_off")
    host.run_ok("guard_on")
    assert host.patches() == [GUARD_OFF, GUARD_ON]


def test_a_guard_that_stays_off_fails_the_step(host: OpenShiftNode) -> None:
    """Without the guard, a cluster can lose its quorum in an ordinary rollout."""
    simulate_guard(host)
    host.run_ok("guard_off")
    host.set_oc_response("on-patch", "exit 0\n")
    assert host.run("guard_on").code == "openshift_api_silent"


@pytest.mark.parametrize("was", ["on", "off"])
def test_rollback_restores_the_previous_guard_state(host: OpenShiftNode, was: str) -> None:
    simulate_guard(host)
    if was == "off":
        host.set_oc_response("override", "true")
    assert host.run_ok("guard_off")["was"] == was
    assert host.run_ok("guard_put_back") == {"guard": was, "was": was}
    assert (host.folder / "api/override").exists() is (was == "off")
    assert not host.keep.exists()


def test_a_guard_that_was_never_turned_off_is_left_on(host: OpenShiftNode) -> None:
    simulate_guard(host)
    assert host.run_ok("guard_put_back") == {"guard": "on", "was": "on"}


def operators(**states: str) -> str:
    """List the control plane's operators and others. A state is Available, Progressing and Degraded."""
    healthy = dict.fromkeys(COMPONENTS, "True False False")
    line = "{} Available={} Progressing={} Degraded={}\n"
    return "".join(line.format(name, *state.split(" ")) for name, state in (healthy | states).items())


UNHEALTHY = ["False False False", "True True False", "True False True", "Unknown False False", "  "]


def test_control_plane_is_stable_after_it_has_been_healthy_for_long_enough(host: OpenShiftNode) -> None:
    host.set_oc_response("operators", operators(dns="True False False"))
    assert host.run_ok("wait_stable", limit_s="10", stable_s="2") == {"stable": True, "by": "looking", "warnings": []}


@pytest.mark.parametrize("state", UNHEALTHY)
def test_unhealthy_operator_of_the_control_plane_fails_the_step(host: OpenShiftNode, state: str) -> None:
    host.set_oc_response("operators", operators(etcd=state))
    result = host.run("wait_stable", stable_s="0")
    assert (result.code, "etcd Available=" in result.report["message"]) == ("openshift_not_stable", True)


@pytest.mark.parametrize("state", UNHEALTHY)
def test_any_other_unhealthy_operator_is_a_warning(host: OpenShiftNode, state: str) -> None:
    host.set_oc_response("operators", operators(dns=state, insights=state))
    (warning,) = host.run_ok("wait_stable", stable_s="0")["warnings"]
    assert "not healthy yet: dns insights;" in warning


def test_missing_operator_of_the_control_plane_fails_the_step(host: OpenShiftNode) -> None:
    host.set_oc_response("operators", operators().split("\n", 1)[1])
    assert "only 3 of" in host.run("wait_stable", stable_s="0").report["message"]


def test_api_is_back_when_it_is_ready_and_one_etcd_pod_runs(host: OpenShiftNode) -> None:
    host.set_oc_response("readyz", "ok")
    assert host.run_ok("api_back") == {"ready": True}
    host.set_oc_response("pods", "etcd-m1 Running\n")
    assert host.run_ok("api_back", alone="1") == {"ready": True}


@pytest.mark.parametrize("pods", ["etcd-m1 Running\netcd-m2 Running\n", "etcd-m1 Pending\n", ""])
def test_api_is_not_back_unless_exactly_one_etcd_pod_runs(host: OpenShiftNode, pods: str) -> None:
    host.set_oc_response("readyz", "ok")
    host.set_oc_response("pods", pods)
    assert host.run("api_back", alone="1").code == "openshift_api_silent"


def test_required_nodes_must_be_ready_and_other_unready_nodes_are_reported(host: OpenShiftNode) -> None:
    host.set_oc_response("nodes", "m1 True\nm10 False\nm2 True\nw1 Unknown\n")
    assert host.run_ok("nodes_ready", node_names="m1 m2") == {"ready": ["m1", "m2"], "away": ["m10", "w1"]}
    result = host.run("nodes_ready", node_names="m1 w1")
    assert (result.code, "w1" in result.report["message"]) == ("node_not_ready", True)
    assert host.run("nodes_ready", node_names="m").code == "node_not_ready"


def test_pods_that_have_not_started_are_awaited_and_named(host: OpenShiftNode) -> None:
    host.set_oc_response("all-pods", "openshift-etcd/etcd-m1 Running \nopenshift-etcd/installer-3-m1 Succeeded \n")
    assert host.run_ok("pods_back") == {"away": 0, "warnings": []}
    host.set_oc_response(
        "all-pods", "shop/web-1 Pending ContainerCreating\nshop/web-2 Running CrashLoopBackOff\na/b Running \n"
    )
    report = host.run_ok("pods_back")
    assert report["away"] == 2
    assert report["warnings"] == [
        "the pod shop/web-1 is not running: ContainerCreating",
        "the pod shop/web-2 is not running: CrashLoopBackOff",
    ]


def test_failed_pod_is_reported_without_waiting(host: OpenShiftNode) -> None:
    host.set_oc_response("all-pods", "openshift-etcd/installer-3-m1 Failed \n")
    report = host.run_ok("pods_back", limit_s="600")
    assert report == {"away": 1, "warnings": ["the pod openshift-etcd/installer-3-m1 is not running: Failed"]}


def test_long_list_of_failed_pods_is_truncated_with_a_count(host: OpenShiftNode) -> None:
    host.set_oc_response("all-pods", "".join(f"shop/web-{number} Failed \n" for number in range(5000)))
    report = host.run_ok("pods_back")
    assert (report["away"], len(report["warnings"])) == (5000, 12)
    assert mentions(report["warnings"][-1], "4989 more", "oc get pods -A")


def test_step_fails_if_pods_cannot_be_listed(host: OpenShiftNode) -> None:
    assert host.run("pods_back").code == "openshift_api_silent"


STATUS = '[{"Status":{"header":{"cluster_id":255,"member_id":17,"revision":%s},"version":"3.5.18","leader":17}}]'


def fake_etcd(host: OpenShiftNode, *, revision: int = 9_000, members: str = "11, started, m1, p, c, false") -> None:
    (host.folder / "etcdctl").write_text(
        f"""case "$*" in
        *"endpoint health"*) echo "x is healthy" ;;
        *"endpoint status"*) echo '{STATUS % revision}' ;;
        *"member list"*) printf '{members}\\n' ;;
        esac
        """
    )


def test_single_member_reports_its_ids_version_and_revision(host: OpenShiftNode) -> None:
    fake_etcd(host)
    assert host.run_ok("etcd_alone", revision="9000", old_cluster="fe") == {
        "member_id": "11",
        "cluster_id": "ff",
        "version": "3.5.18",
        "revision": 9_000,
    }


@pytest.mark.parametrize(
    "members",
    [
        "11, started, m1, p, c, false\\n12, started, m2, p, c, false",
        "11, started, m1, p, c, false\\n12, unstarted, , p, , true",
        "",
    ],
)
def test_an_etcd_with_other_members_is_not_alone(host: OpenShiftNode, members: str) -> None:
    fake_etcd(host, members=members)
    assert host.run("etcd_alone").code == "etcd_not_ready"


def test_database_other_than_the_restored_one_is_detected(host: OpenShiftNode) -> None:
    fake_etcd(host, revision=8_999)
    assert host.run("etcd_alone", revision="9000").code == "openshift_not_restored"
    fake_etcd(host)
    result = host.run("etcd_alone", revision="9000", old_cluster="ff")
    assert (result.code, "old data" in result.report["message"]) == ("openshift_not_restored", True)


def test_stopped_etcd_is_not_ready(host: OpenShiftNode) -> None:
    fake_etcd(host)
    host.manifest().unlink()
    assert host.run("etcd_alone").code == "etcd_not_ready"


def test_only_the_local_api_server_is_queried(tmp_path: Path) -> None:
    shell: Shell = "dash"
    host = OpenShiftNode(tmp_path / "host", shell)
    host.set_oc_response("readyz", "ok")
    host.run_ok("api_back")
    requests = (host.folder / "api/asked").read_text()
    assert "node-kubeconfigs/localhost.kubeconfig --request-timeout=15s get --raw /readyz" in requests
