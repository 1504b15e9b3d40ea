"""The checks of kubeadm surveys before a backup."""

from collections.abc import Sequence
from typing import Any

import pytest

from builders.etcd_facts import member
from builders.node_facts import GIB, layout, node_etcd, survey, tools_without
from holdfast.distributions.kubeadm.survey import node_findings
from holdfast.models.node import ApiServerLayout, NodeSurvey
from holdfast.runs.rules.node_facts import merge_etcd_reports


def levels_of(*surveys: NodeSurvey, members: Sequence[int] = (1, 2)) -> dict[str, str]:
    """Return each finding's level, by code."""
    etcd = merge_etcd_reports(surveys, (node_etcd(1, members=0), node_etcd(2, members=0)), ())
    facts = etcd.model_copy(update={"members": tuple(member(each) for each in members)})
    return {finding.code: finding.level for finding in node_findings(surveys, facts)}


def test_healthy_nodes_have_no_findings() -> None:
    assert levels_of(survey(1), survey(2)) == {}


@pytest.mark.parametrize(
    ("changes", "code"),
    [
        ({"work_free": 1}, "node_disk_short"),
        ({"data_on_work_disk": False, "data_free": 1}, "node_disk_short"),
        ({"tools": tools_without("curl")}, "node_tool_missing"),
        ({"tools": tools_without("zstd", "gzip")}, "node_tool_missing"),
        ({"tools": tools_without("crictl")}, "etcd_tool_missing"),
        ({"etcd": layout(1, container=False)}, "etcd_tool_missing"),
    ],
)
def test_problem_on_one_node_warns_and_on_all_nodes_refuses(changes: dict[str, Any], code: str) -> None:
    assert levels_of(survey(1, **changes), survey(2))[code] == "warn"
    assert levels_of(survey(1, **changes), survey(2, **changes))[code] == "refuse"


def test_node_without_a_member_needs_no_space_or_tools() -> None:
    assert levels_of(survey(1), survey(2), survey(3, etcd=None, work_free=0, tools={})) == {}


def test_gzip_is_enough_without_zstd() -> None:
    assert levels_of(survey(1, tools=tools_without("zstd")), survey(2)) == {"node_no_zstd": "info"}


@pytest.mark.parametrize(("offset", "expected"), [(29.0, {}), (-29.0, {}), (600.0, {"node_clock_off": "warn"})])
def test_clock_offset_under_30_seconds_is_tolerated(offset: float, expected: dict[str, str]) -> None:
    assert levels_of(survey(1, clock_offset_s=offset), survey(2)) == expected


def test_clock_warning_reports_the_direction() -> None:
    facts = merge_etcd_reports((), (node_etcd(1),), ())
    (behind,) = node_findings((survey(1, clock_offset_s=-600.0), survey(2), survey(3)), facts)
    assert "n1 is 600 s behind" in behind.text


def test_missing_root_access_is_refused() -> None:
    assert levels_of(survey(1, root=False), survey(2)) == {"node_not_root": "refuse"}


def test_member_on_an_unlisted_node_is_reported() -> None:
    assert levels_of(survey(1), survey(2), members=(1, 2, 3)) == {"nodes_missing": "warn"}


def test_missing_encryption_configuration_is_reported() -> None:
    apiserver = ApiServerLayout(etcd_servers=(), encryption_config="/etc/enc.yaml")
    assert levels_of(survey(1, apiserver=apiserver), survey(2)) == {}
    assert levels_of(survey(1, apiserver=apiserver, missing=("/etc/enc.yaml",)), survey(2)) == {
        "encryption_config_missing": "warn"
    }


def test_kms_is_reported() -> None:
    assert levels_of(survey(1, key_services=("unix:///run/kms.sock",)), survey(2)) == {"kms_in_use": "info"}


def test_member_that_cannot_be_queried_is_reported() -> None:
    unqueryable = survey(3, etcd=None, etcd_problem="it advertises no https client URL")
    assert levels_of(survey(1), survey(2), unqueryable) == {"member_not_asked": "warn"}


def test_refusals_come_first() -> None:
    surveys = (survey(1, work_free=GIB // 100, clock_offset_s=99.0), survey(2, work_free=1, root=False))
    levels = list(levels_of(*surveys).values())
    assert levels == sorted(levels, key=("refuse", "warn", "info").index)
    assert levels[0] == "refuse"
