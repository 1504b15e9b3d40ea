"""Merging the API reports of OpenShift hosts on which different queries failed."""

from typing import Any

import pytest

from builders.openshift_facts import STABLE_OPERATORS, openshift_survey
from builders.openshift_shapes import NEWEST, backup, observed_cluster, request, spec
from builders.restore_shapes import NOW
from holdfast.distributions import planner_of
from holdfast.distributions.openshift.api import reported_cluster
from holdfast.distributions.openshift.hosts import cluster_of, cluster_state
from holdfast.models.openshift import Encryption, OpenShiftCluster
from holdfast.restore.inspection.rules.observed_cluster import ObservedCluster

# On one host only the version query failed. On the other, two less important queries failed.
NO_VERSION: dict[str, Any] = {"version": "", "progressing": "", "created_at": None, "unanswered": ("version: timeout",)}
NO_DETAILS: dict[str, Any] = {"unanswered": ("proxy: timeout", "machine-set: timeout")}


def merged(*clusters: dict[str, Any] | None) -> OpenShiftCluster | None:
    return reported_cluster(tuple(openshift_survey(number, cluster=each) for number, each in enumerate(clusters, 1)))


def test_backups_restores_and_replacements_see_the_same_cluster() -> None:
    surveys = (openshift_survey(1, cluster=NO_VERSION), openshift_survey(2, cluster=NO_DETAILS))
    found = reported_cluster(surveys)
    assert found
    assert (found.version, found.progressing, found.unanswered) == ("4.18.12", "False", ())
    assert found == cluster_of(surveys) == cluster_state(ObservedCluster(surveys=surveys, facts={}))


def test_backup_of_another_cluster_is_detected_from_partial_reports() -> None:
    observed = observed_cluster(NEWEST, api=True)
    parts: tuple[dict[str, Any], ...] = (
        {"infrastructure": "prod-9zz9z", "version": "", "progressing": "", "unanswered": ("version: timeout",)},
        {"infrastructure": "", "topology": "", "unanswered": ("infrastructure: timeout", "proxy: timeout")},
        {"infrastructure": "", "topology": "", "unanswered": ("infrastructure: timeout", "proxy: timeout")},
    )
    surveys = []
    for survey, changes in zip(observed.surveys, parts, strict=True):
        assert survey.openshift
        assert survey.openshift.cluster
        view = survey.openshift.model_copy(update={"cluster": survey.openshift.cluster.model_copy(update=changes)})
        surveys.append(survey.model_copy(update={"openshift": view}))
    partial = ObservedCluster(surveys=tuple(surveys), facts=observed.facts)
    found = planner_of("openshift").findings(spec(NEWEST), partial, backup(NEWEST), request(), NOW)
    assert "backup_of_other_cluster" in [finding.code for finding in found]


@pytest.mark.parametrize("first", [0, 1])
def test_reports_of_several_servers_are_merged(first: int) -> None:
    halves: list[dict[str, Any]] = [
        {"operators": (), "encryption": (Encryption(server="kubeapiserver", reason="EncryptionInProgress"),)},
        {"topology": "", "encryption": (Encryption(server="authentication", reason="EncryptionCompleted"),)},
    ]
    found = merged(halves[first], halves[1 - first])
    assert found
    assert (found.topology, found.operators) == ("HighlyAvailable", STABLE_OPERATORS)
    assert {each.server for each in found.encryption} == {"kubeapiserver", "authentication"}


def test_query_counts_as_failed_only_if_it_failed_on_every_server() -> None:
    found = merged(
        {"unanswered": ("etcd: timeout", "nodes: timeout")}, {"unanswered": ("etcd: refused", "proxy: refused")}
    )
    assert found
    assert found.unanswered == ("etcd: timeout",)


def test_unreachable_servers_contribute_nothing() -> None:
    assert merged() is None
    assert merged(None, None) is None
    assert merged(None, {}) == merged({})
