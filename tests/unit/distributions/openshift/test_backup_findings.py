"""The checks before an OpenShift backup."""

from datetime import timedelta
from typing import Any

import pytest

from builders.etcd_facts import member
from builders.node_facts import node_etcd, tools_without
from builders.openshift_facts import NOW, STABLE_OPERATORS, openshift_survey
from holdfast.backup.rules.backup_plan import raise_if_refused
from holdfast.distributions import distribution_of
from holdfast.distributions.openshift.backup_findings import node_findings
from holdfast.errors import HoldfastError, RefusedError, TransientError
from holdfast.models.node import NodeSurvey
from holdfast.models.openshift import ClusterNode, Encryption
from holdfast.models.plan import Finding
from holdfast.runs.rules.node_facts import merge_etcd_reports


def findings(*surveys: NodeSurvey) -> tuple[Finding, ...]:
    etcd = merge_etcd_reports(surveys, (node_etcd(1, members=0), node_etcd(2, members=0)), ())
    return node_findings(surveys, etcd.model_copy(update={"members": (member(1), member(2))}), NOW)


def levels_of(*surveys: NodeSurvey) -> dict[str, str]:
    """Return each finding's level, by code."""
    return {each.code: each.level for each in findings(*surveys)}


def levels_for_cluster(**changes: Any) -> dict[str, str]:
    return levels_of(openshift_survey(1, cluster=changes), openshift_survey(2, cluster=changes))


def with_progressing(name: str) -> tuple[Any, ...]:
    return tuple(
        each.model_copy(update={"progressing": "True"}) if each.name == name else each for each in STABLE_OPERATORS
    )


def raised(*surveys: NodeSurvey) -> HoldfastError:
    with pytest.raises(HoldfastError) as caught:
        raise_if_refused(findings(*surveys))
    return caught.value


def test_healthy_cluster_has_no_findings() -> None:
    assert levels_of(openshift_survey(1), openshift_survey(2)) == {}


@pytest.mark.parametrize(
    ("changes", "expected"),
    [
        ({"created_at": NOW - timedelta(hours=23, minutes=59)}, {"openshift_cluster_too_young": "refuse"}),
        ({"created_at": NOW - timedelta(hours=24)}, {}),
        ({"created_at": NOW + timedelta(hours=1)}, {"openshift_cluster_too_young": "refuse"}),
        ({"created_at": None}, {}),
        ({"operators": with_progressing("kube-scheduler")}, {"openshift_progressing": "refuse"}),
        ({"operators": STABLE_OPERATORS[:3]}, {"openshift_operators_unknown": "refuse"}),
        ({"topology": "External"}, {"openshift_topology_unsupported": "refuse"}),
        ({"topology": "Quantum"}, {"openshift_topology_unsupported": "refuse"}),
        ({"topology": "SingleReplica"}, {}),
        ({"topology": "DualReplica"}, {"openshift_two_nodes": "info"}),
        ({"topology": "HighlyAvailableArbiter"}, {}),
        ({"topology": "", "version": "4.18.12"}, {}),
        (
            {"encryption": (Encryption(server="openshiftapiserver", reason="EncryptionInProgress"),)},
            {"openshift_encryption_migrating": "refuse"},
        ),
        (
            {"encryption": (Encryption(server="kubeapiserver", reason="DecryptionInProgress"),)},
            {"openshift_encryption_migrating": "refuse"},
        ),
        ({"encryption": (Encryption(server="kubeapiserver", reason="EncryptionDisabled"),)}, {}),
        ({"encryption": (Encryption(server="authentication"),)}, {}),
        (
            {"encryption": (Encryption(server="kubeapiserver", reason="NewWord"),)},
            {"openshift_encryption_unclear": "warn"},
        ),
        ({"progressing": "True"}, {"openshift_upgrading": "warn"}),
        ({"members_available": "False"}, {"openshift_members_unavailable": "warn"}),
        ({"members_available": ""}, {}),
        ({"guard_off": True}, {"openshift_guard_off": "warn"}),
        ({"nodes": (ClusterNode(name="n1", ready="Unknown"),)}, {"openshift_node_not_ready": "warn"}),
        ({"nodes": (ClusterNode(name="n1", ready="True", unreachable=True),)}, {"openshift_node_not_ready": "warn"}),
        ({"unanswered": ("proxy: timeout",)}, {"openshift_unanswered": "warn"}),
        ({"proxy": True}, {"openshift_proxy": "info"}),
        ({"version": "4.11.3"}, {"openshift_scripts_differ": "warn"}),
        ({"version": "4.22.3"}, {}),
    ],
)
def test_cluster_state_maps_to_findings(changes: dict[str, Any], expected: dict[str, str]) -> None:
    assert levels_for_cluster(**changes) == expected


@pytest.mark.parametrize(
    "changes",
    [{"available": "False"}, {"degraded": "True"}],
)
def test_unhealthy_operator_is_a_warning(changes: dict[str, str]) -> None:
    operators = (STABLE_OPERATORS[0].model_copy(update=changes), *STABLE_OPERATORS[1:])
    assert levels_for_cluster(operators=operators) == {"openshift_operator_degraded": "warn"}


def test_a_rollout_is_retried_and_a_young_cluster_is_not() -> None:
    rolling = {"operators": with_progressing("etcd")}
    assert isinstance(raised(openshift_survey(1, cluster=rolling)), TransientError)
    young = {"created_at": NOW - timedelta(hours=1)}
    error = raised(openshift_survey(1, cluster=rolling | young))
    assert isinstance(error, RefusedError)
    assert error.code == "openshift_cluster_too_young"


def test_most_complete_report_is_used() -> None:
    silent = openshift_survey(1, cluster=None, silence="refused")
    partial = openshift_survey(2, cluster={"unanswered": ("etcd: timeout",), "guard_off": False})
    full = openshift_survey(3, cluster={"guard_off": True})
    assert levels_of(silent, partial, full) == {"openshift_guard_off": "warn"}
    assert levels_of(silent, partial) == {"openshift_unanswered": "warn"}


def test_backup_without_api_needs_force_from_4_6_on() -> None:
    no_api: dict[str, Any] = {"cluster": None, "silence": "The connection to the server localhost:6443 was refused"}
    newer = findings(openshift_survey(1, **no_api), openshift_survey(2, **no_api))
    assert {each.code: each.level for each in newer} == {"openshift_operators_unknown": "refuse"}
    assert "was refused" in newer[0].text
    assert "--force" in newer[0].hint
    oldest = {"generation": "4.4", "can_force": False}
    assert levels_of(openshift_survey(1, host=oldest, **no_api), openshift_survey(2, host=oldest, **no_api)) == {
        "openshift_operators_unknown": "warn"
    }


def test_hosts_with_different_releases_are_reported() -> None:
    reported = findings(openshift_survey(1, host={"generation": "4.11"}), openshift_survey(2))
    assert {each.code for each in reported} == {"openshift_generations_mixed", "openshift_scripts_differ"}
    assert "n1 has 4.11, n2 has 4.18" in reported[0].text


@pytest.mark.parametrize(
    "host",
    [
        {"generation": None, "scripts": ()},
        {"manifests": ("etcd-pod.yaml", "kube-apiserver-pod.yaml", "kube-scheduler-pod.yaml")},
    ],
)
def test_host_where_the_script_would_fail_is_not_chosen(host: dict[str, Any]) -> None:
    broken = openshift_survey(1, host=host)
    assert levels_of(broken, openshift_survey(2))["openshift_script_missing"] == "warn"
    assert levels_of(broken, openshift_survey(2, host=host))["openshift_script_missing"] == "refuse"
    assert distribution_of("openshift").why_unusable(broken, 1)
    assert distribution_of("openshift").why_unusable(openshift_survey(2), 1) == ""


def test_database_may_be_on_a_small_separate_disk() -> None:
    """The vendor's script writes to the work directory, not next to etcd's data."""
    small: dict[str, Any] = {"data_on_work_disk": False, "data_free": 1}
    assert levels_of(openshift_survey(1, **small), openshift_survey(2, **small)) == {}
    full: dict[str, Any] = {"work_free": 1}
    assert levels_of(openshift_survey(1, **full), openshift_survey(2, **full)) == {"node_disk_short": "refuse"}


def test_common_checks_also_apply_to_openshift() -> None:
    broken = openshift_survey(
        1, root=False, clock_offset_s=99.0, tools=tools_without("curl"), etcd_problem="no etcd.env"
    )
    assert levels_of(broken, openshift_survey(2)) == {
        "node_not_root": "refuse",
        "node_tool_missing": "warn",
        "member_not_asked": "warn",
        "node_clock_off": "warn",
    }
