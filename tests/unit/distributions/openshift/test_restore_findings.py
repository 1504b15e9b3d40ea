"""The checks before an OpenShift restore or quorum restore, including the known pitfalls of the vendor's scripts."""

from dataclasses import replace
from typing import Any

import pytest

from builders import openshift_shapes as shapes
from builders.openshift_shapes import MIDDLE, NEWEST, OLDEST, RELEASES, SINGLE, ClusterRelease
from builders.restore_shapes import GIB, NOW
from holdfast.catalogue.rules.chosen_backup import ChosenBackup
from holdfast.distributions import planner_of
from holdfast.models.openshift import OpenShiftView
from holdfast.models.plan import Finding
from holdfast.models.restore import ChangeRequest, RestoreFacts
from holdfast.restore.inspection.rules.observed_cluster import ObservedCluster


def findings(
    era: ClusterRelease,
    before: ObservedCluster | None = None,
    backup: ChosenBackup | None = None,
    request: ChangeRequest | None = None,
) -> tuple[Finding, ...]:
    change = request or shapes.request()
    chosen = None if change.quorum else backup or shapes.backup(era)
    return planner_of("openshift").findings(
        shapes.spec(era), before or shapes.observed_cluster(era), chosen, change, NOW
    )


def refused(era: ClusterRelease, *arguments: Any, **named: Any) -> list[str]:
    return [finding.code for finding in findings(era, *arguments, **named) if finding.level == "refuse"]


def empty(era: ClusterRelease) -> ObservedCluster:
    """Return a cluster in which no member has data, so that only a backup can restore it."""
    return shapes.observed_cluster(era, **_without_data(era))


def with_survey(before: ObservedCluster, node: str, **changes: Any) -> ObservedCluster:
    surveys = (each.model_copy(update=changes) if each.node == node else each for each in before.surveys)
    return replace(before, surveys=tuple(surveys))


def backup_from(era: ClusterRelease, version: str) -> ChosenBackup:
    chosen = shapes.backup(era)
    return shapes.backup(era, source=chosen.manifest.source.model_copy(update={"platform_version": version}))


@pytest.mark.parametrize("era", [*RELEASES, SINGLE], ids=lambda era: era.version)
def test_good_backup_of_a_lost_cluster_is_not_refused(era: ClusterRelease) -> None:
    assert [(each.level, each.code) for each in findings(era, empty(era))] == [("info", "recovery_host")]


@pytest.mark.parametrize("mode", ["full", "one-first", "new-hosts"])
def test_only_mode_etcd_is_supported(mode: str) -> None:
    assert refused(NEWEST, empty(NEWEST), request=shapes.request(mode=mode)) == ["mode_unsupported"]


def test_all_hosts_must_be_reachable_before_anything_stops() -> None:
    assert refused(
        NEWEST,
        shapes.observed_cluster(NEWEST, without=("m2",)),
        request=shapes.request(allow=["quorum_restore_instead"]),
    ) == ["node_unreachable"]
    silent = replace(empty(NEWEST), facts={node: RestoreFacts() for node in ("m1", "m3")})
    assert refused(NEWEST, silent) == ["node_unreachable"]


@pytest.mark.parametrize("name", ["lost+found", "snapshot.db", "member.bak", "etcd_perf1/", "revision.json.tmp"])
def test_stray_file_on_the_recovery_host_is_refused(name: str) -> None:
    stray = shapes.host(NEWEST, data_entries=(name,))
    found = [
        each
        for each in findings(NEWEST, shapes.observed_cluster(NEWEST, m1=stray, m2=stray, m3=stray))
        if each.level == "refuse"
    ]
    assert [each.code for each in found] == ["openshift_data_stray"]
    assert name in found[0].text
    # Stray files on other hosts do not matter: a host that rejoined keeps an archive of its former member.
    elsewhere = shapes.observed_cluster(NEWEST, m2=stray, m3=stray)
    assert refused(NEWEST, elsewhere) == refused(NEWEST, shapes.observed_cluster(NEWEST))
    fine = shapes.host(NEWEST, data_entries=("revision.json", "etcd_perf.0"))
    assert refused(NEWEST, shapes.observed_cluster(NEWEST, m1=fine, m2=fine, m3=fine)) == []


def test_from_4_23_on_stray_files_are_only_a_warning() -> None:
    stray = shapes.host(NEWEST, data_entries=("lost+found",), moves_strays=True)
    found = findings(NEWEST, shapes.observed_cluster(NEWEST, m1=stray, m2=stray, m3=stray))
    (finding,) = [each for each in found if each.code == "openshift_data_stray"]
    assert (finding.level, "/var/lib/etcd-backup/extra-data-dir-contents" in finding.text) == ("warn", True)


def test_backup_must_be_from_the_same_z_stream() -> None:
    observed = replace(
        empty(NEWEST), surveys=shapes.observed_cluster(NEWEST, api=True, **_without_data(NEWEST)).surveys
    )
    assert refused(NEWEST, observed) == []
    for version in ("4.18.11", "4.17.12", "4.18.12-rc.1"):
        assert refused(NEWEST, observed, backup_from(NEWEST, version)) == ["openshift_version_differs"]
    allowed = shapes.request(allow=["openshift_version_unknown"])
    assert refused(NEWEST, observed, backup_from(NEWEST, "4.18.11"), allowed) == ["openshift_version_differs"]


def upgrading(era: ClusterRelease, version: str, **changes: Any) -> ObservedCluster:
    """Return a cluster whose API reports the upgrade's target version, whatever the hosts currently run."""
    observed = shapes.observed_cluster(era, api=True)
    view = OpenShiftView(
        host=shapes.host(era, data_entries=(), **changes),
        cluster=shapes.cluster(era, version=version, progressing="True"),
    )
    return replace(observed, surveys=tuple(each.model_copy(update={"openshift": view}) for each in observed.surveys))


def test_during_an_upgrade_the_images_determine_the_release() -> None:
    just_started = upgrading(NEWEST, "4.18.13")
    assert refused(NEWEST, just_started) == [], "the hosts still run the backup's release"
    reverted = upgrading(NEWEST, NEWEST.version, etcd_image=f"quay.example/ocp@sha256:{'c' * 64}")
    assert refused(NEWEST, reverted) == ["openshift_version_unknown"]
    found = next(each for each in findings(NEWEST, reverted) if each.code == "openshift_version_unknown")
    assert f"upgrading to {NEWEST.version}" in found.text


def test_mixed_images_do_not_confirm_a_release() -> None:
    newer = shapes.host(NEWEST, data_entries=(), etcd_image=f"quay.example/ocp@sha256:{'c' * 64}")
    mixed = shapes.observed_cluster(NEWEST, **{**_without_data(NEWEST), "m2": newer})
    unversioned = backup_from(NEWEST, "")
    assert unversioned.plan
    last_merged_backup = replace(unversioned, plan=unversioned.plan.model_copy(update={"surveys": mixed.surveys}))
    assert refused(NEWEST, mixed, last_merged_backup) == ["openshift_version_unknown"]


def _without_data(era: ClusterRelease) -> dict[str, Any]:
    return {node: shapes.host(era, data_entries=()) for node in era.nodes}


def test_without_api_only_equal_images_confirm_the_release() -> None:
    other: dict[str, Any] = {}
    newer = f"quay.example/ocp@sha256:{'c' * 64}"
    for changes in ({"etcd_image": newer}, {"apiserver_image": newer}, {"etcd_image": ""}, {"etcd_image": "etcd:v1"}):
        other = {node: shapes.host(NEWEST, data_entries=(), **changes) for node in NEWEST.nodes}
        assert refused(NEWEST, shapes.observed_cluster(NEWEST, **other)) == ["openshift_version_unknown"]
    overridden = findings(
        NEWEST, shapes.observed_cluster(NEWEST, **other), request=shapes.request(allow=["openshift_version_unknown"])
    )
    assert next((each.level, each.code) for each in overridden) == ("warn", "openshift_version_unknown")


def test_backup_without_a_version_is_matched_by_its_images() -> None:
    assert refused(NEWEST, empty(NEWEST), backup_from(NEWEST, "")) == []
    bare = replace(backup_from(NEWEST, ""), plan=None)
    assert refused(NEWEST, empty(NEWEST), bare) == ["openshift_version_unknown"]


def test_backup_of_another_cluster_with_the_same_name_is_refused() -> None:
    observed = shapes.observed_cluster(NEWEST, api=True, **_without_data(NEWEST))
    view = OpenShiftView(
        host=shapes.host(NEWEST, data_entries=()), cluster=shapes.cluster(NEWEST, infrastructure="prod-9zz9z")
    )
    other = replace(observed, surveys=tuple(each.model_copy(update={"openshift": view}) for each in observed.surveys))
    assert refused(NEWEST, other) == ["backup_of_other_cluster"]


@pytest.mark.parametrize("topology", ["External", "SomethingNew", "DualReplica"])
@pytest.mark.parametrize("change", [shapes.request(), shapes.quorum_request()], ids=["backup", "quorum"])
def test_unsupported_topology_is_refused(topology: str, change: ChangeRequest) -> None:
    era = replace(NEWEST, topology=topology)
    assert refused(era, shapes.observed_cluster(era, api=True), request=change) == ["topology_unsupported"]


@pytest.mark.parametrize("change", [shapes.request(), shapes.quorum_request()], ids=["backup", "quorum"])
def test_two_nodes_with_fencing_are_detected_without_the_api(change: ChangeRequest) -> None:
    """The scripts have the usual names. Pacemaker's files in the data directory must not be reported as stray."""
    era = replace(NEWEST, hosts=2)
    fenced = shapes.host(era, pacemaker=True, data_entries=("member", "config.yaml", "pod.yaml", "certs.hash"))
    (found,) = [
        each
        for each in findings(era, shapes.observed_cluster(era, m2=fenced), request=change)
        if each.level == "refuse"
    ]
    assert (found.code, "m2" in found.text) == ("topology_unsupported", True)


def test_topology_falls_back_to_the_backup() -> None:
    era = replace(NEWEST, hosts=2, topology="DualReplica")
    assert refused(era, shapes.observed_cluster(era)) == ["topology_unsupported"]
    assert "topology_unsupported" not in refused(era, shapes.observed_cluster(era), shapes.backup(era, with_api=False))


def test_hosts_with_different_releases_are_refused() -> None:
    mixed = shapes.observed_cluster(NEWEST, m2=shapes.host(MIDDLE))
    assert "openshift_hosts_differ" in refused(NEWEST, mixed)


@pytest.mark.parametrize("lost", ["cluster-restore.sh", "disable-etcd.sh"])
def test_missing_vendor_script_is_refused(lost: str) -> None:
    scripts = tuple(each for each in NEWEST.scripts if each != lost)
    assert "openshift_script_missing" in refused(
        NEWEST, shapes.observed_cluster(NEWEST, m3=shapes.host(NEWEST, scripts=scripts))
    )
    assert refused(MIDDLE, empty(MIDDLE)) == []


def test_forced_backup_needs_an_override() -> None:
    dirty = shapes.backup(NEWEST, state="sealed", possibly_dirty=True)
    assert refused(NEWEST, empty(NEWEST), dirty) == ["backup_not_verified", "backup_possibly_dirty"]
    allowed = shapes.request(allow=["backup_not_verified", "backup_possibly_dirty"])
    assert refused(NEWEST, empty(NEWEST), dirty, allowed) == []


def test_backup_without_archive_is_refused() -> None:
    assert refused(NEWEST, empty(NEWEST), shapes.backup(NEWEST, bundles=())) == ["bundle_missing"]


def test_cluster_with_quorum_is_refused_unless_overridden() -> None:
    assert refused(NEWEST, shapes.observed_cluster(NEWEST, 1, 2)) == ["cluster_healthy"]
    assert (
        refused(NEWEST, shapes.observed_cluster(NEWEST, 1, 2), request=shapes.request(allow=["cluster_healthy"])) == []
    )


def test_quorum_restore_is_suggested_if_data_survives() -> None:
    found = next(each for each in findings(NEWEST, shapes.observed_cluster(NEWEST, 2)) if each.level == "refuse")
    assert found.code == "quorum_restore_instead"
    assert "holdfast restore plan prod-1 --quorum" in found.hint
    assert (
        refused(NEWEST, shapes.observed_cluster(NEWEST, 2), request=shapes.request(allow=["quorum_restore_instead"]))
        == []
    )


@pytest.mark.parametrize("era", [OLDEST, MIDDLE, SINGLE], ids=["4.4", "4.11", "single"])
def test_quorum_restore_is_not_suggested_before_4_18_or_for_one_host(era: ClusterRelease) -> None:
    assert refused(era, shapes.observed_cluster(era)) == []


def test_recovery_host_needs_tools_and_disk_space() -> None:
    observed = empty(NEWEST)
    assert refused(NEWEST, with_survey(observed, "m1", data_free=100)) == ["restore_disk_short"]
    assert refused(NEWEST, with_survey(observed, "m2", data_free=100)) == []
    bare = {name: version for name, version in observed.surveys[0].tools.items() if name != "zstd"}
    assert refused(NEWEST, with_survey(observed, "m1", tools=bare)) == ["tool_missing"]
    assert refused(NEWEST, with_survey(observed, "m2", tools={})) == ["tool_missing"]
    no_oc = shapes.host(NEWEST, data_entries=(), has_oc=False)
    assert refused(NEWEST, shapes.observed_cluster(NEWEST, **{**_without_data(NEWEST), "m1": no_oc})) == [
        "tool_missing"
    ]
    assert observed.surveys[0].data_free == 10 * GIB


def test_recovery_host_other_than_the_backup_host_is_named() -> None:
    without_m1 = with_survey(empty(NEWEST), "m1", openshift=None)
    found = {each.code: each for each in findings(NEWEST, without_m1)}
    assert (found["recovery_host"].level, "m1" in found["recovery_host"].text) == ("info", True)


@pytest.mark.parametrize("era", [MIDDLE, NEWEST], ids=["from the archive", "from the hosts"])
def test_encryption_keys_must_be_available_after_the_restore(era: ClusterRelease) -> None:
    """Before 4.18, API servers start from the archive. From 4.18 on, they keep the hosts' own configuration."""
    chosen = shapes.backup(era)
    assert chosen.verified is not None
    summary = chosen.verified.database.model_copy(update={"encryption_keys": ("aescbc:v1:7",)})
    encrypted = replace(chosen, verified=chosen.verified.model_copy(update={"database": summary}))
    assert refused(era, empty(era), encrypted) == ["encryption_key_missing"]
    bundle = shapes.bundle(encryption_keys=("aescbc:7",))
    key_in_archive = replace(encrypted, manifest=encrypted.manifest.model_copy(update={"bundles": (bundle,)}))
    key_on_hosts = replace(empty(era), facts={node: RestoreFacts(encryption_keys=("aescbc:7",)) for node in era.nodes})
    assert refused(era, empty(era), key_in_archive) == ([] if era is MIDDLE else ["encryption_key_missing"])
    assert refused(era, key_on_hosts, encrypted) == ([] if era is NEWEST else ["encryption_key_missing"])


def test_quorum_restore_needs_only_one_surviving_member() -> None:
    alone = shapes.observed_cluster(NEWEST, 2, without=("m1", "m3"))
    found = findings(NEWEST, alone, request=shapes.quorum_request())
    assert [(each.level, each.code) for each in found] == [("info", "recovery_host")]
    assert "m2" in found[0].text


def test_quorum_restore_is_refused_without_data_script_or_quorum_loss() -> None:
    assert refused(NEWEST, empty(NEWEST), request=shapes.quorum_request()) == ["quorum_no_data"]
    assert refused(MIDDLE, shapes.observed_cluster(MIDDLE, 1), request=shapes.quorum_request()) == ["quorum_no_data"]
    assert refused(NEWEST, shapes.observed_cluster(NEWEST, 1, 2), request=shapes.quorum_request()) == [
        "cluster_healthy"
    ]
    # The other members would keep running as the old cluster, next to the new one.
    allowed = shapes.quorum_request(allow=["cluster_healthy"])
    assert refused(NEWEST, shapes.observed_cluster(NEWEST, 1, 2), request=allowed) == ["cluster_healthy"]


def test_quorum_restore_ignores_stray_files() -> None:
    stray = shapes.host(NEWEST, data_entries=("member", "lost+found"))
    only_m1 = shapes.observed_cluster(NEWEST, without=("m2", "m3"), m1=stray)
    assert refused(NEWEST, only_m1, request=shapes.quorum_request()) == []


def test_unfinished_restore_and_missing_root_access_are_refused() -> None:
    observed = replace(empty(NEWEST), facts={**empty(NEWEST).facts, "m2": RestoreFacts(unfinished=("prod-1-old",))})
    assert refused(NEWEST, observed) == ["unfinished_restore"]
    assert refused(NEWEST, with_survey(empty(NEWEST), "m2", root=False)) == ["node_not_root"]
