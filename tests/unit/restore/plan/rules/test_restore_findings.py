"""Each guardrail of a restore, and which of them an operator can override."""

from dataclasses import replace
from datetime import timedelta
from typing import Any

import pytest

from builders.etcd_facts import etcd_facts, member, status
from builders.restore_shapes import (
    KUBEADM,
    NOW,
    PKI,
    RAW_SIZE,
    VERSION,
    Shape,
    backup,
    bundle,
    facts,
    layout,
    observed_cluster,
    request,
    spec,
    survey,
)
from holdfast.catalogue.rules.chosen_backup import ChosenBackup
from holdfast.models.etcd import EndpointFailure
from holdfast.models.node import Certificate
from holdfast.models.restore_options import RestoreMode
from holdfast.restore.execution.rules.restore_quota import check_quota
from holdfast.restore.inspection.rules.observed_cluster import ObservedCluster
from holdfast.restore.plan.rules.checks.restore_findings import OVERRIDABLE, emergency_findings, restore_findings
from holdfast.restore.plan.rules.checks.restore_node_checks import WAL_BYTES, check_cluster_health

SHAPE = Shape()
HEALTHY = etcd_facts(*(status(number, version=VERSION) for number in (1, 2, 3)))
DAY = timedelta(days=1)


def codes(
    before: ObservedCluster | None = None,
    chosen: ChosenBackup | None = None,
    mode: RestoreMode = "etcd",
    shape: Shape = SHAPE,
    allow: tuple[str, ...] = (),
) -> list[tuple[str, str]]:
    return [
        (finding.level, finding.code)
        for finding in restore_findings(
            KUBEADM,
            spec(shape),
            before or observed_cluster(shape),
            chosen or backup(shape),
            request(mode, allow=allow),
            NOW,
        )
    ]


def with_facts(node: str = "n2", shape: Shape = SHAPE, **changes: Any) -> ObservedCluster:
    before = observed_cluster(shape)
    return replace(before, facts={**before.facts, node: facts(survey(shape, node), **changes)})


def with_survey(node: str = "n2", shape: Shape = SHAPE, **changes: Any) -> ObservedCluster:
    before = observed_cluster(shape)
    surveys = tuple(each.model_copy(update=changes) if each.node == node else each for each in before.surveys)
    return replace(before, surveys=surveys)


def verified_with(**changes: Any) -> ChosenBackup:
    chosen = backup(SHAPE)
    assert chosen.verified is not None
    summary = chosen.verified.database.model_copy(update=changes)
    return replace(chosen, verified=chosen.verified.model_copy(update={"database": summary}))


def bundles(**changes: Any) -> dict[str, Any]:
    return {"bundles": [bundle(node, **changes).model_dump() for node in SHAPE.nodes]}


@pytest.mark.parametrize("shape", [Shape(), Shape(members=1), Shape(external=True), Shape(workers=2)], ids=str)
@pytest.mark.parametrize("mode", ["etcd", "full"])
def test_intact_backup_of_a_dead_cluster_has_no_findings(shape: Shape, mode: RestoreMode) -> None:
    assert codes(shape=shape, mode=mode) == []


REFUSALS = [
    pytest.param(None, backup(SHAPE, state="damaged"), "backup_damaged", id="damaged"),
    pytest.param(None, backup(SHAPE, state="sealed"), "backup_not_verified", id="not verified"),
    pytest.param(None, replace(backup(SHAPE), signature="missing"), "manifest_unsigned", id="not signed"),
    pytest.param(observed_cluster(SHAPE, without=("n3",)), None, "node_unreachable", id="unreachable node"),
    pytest.param(
        replace(observed_cluster(SHAPE), facts={"n1": facts(survey(SHAPE, "n1"))}),
        None,
        "node_unreachable",
        id="facts missing",
    ),
    pytest.param(with_survey(root=False), None, "node_not_root", id="not root"),
    pytest.param(with_facts(unfinished=("run-7",)), None, "unfinished_restore", id="manifests of another run"),
    pytest.param(with_survey(etcd=None, etcd_problem="not found"), None, "layout_unknown", id="no member found"),
    pytest.param(with_facts(pods=()), None, "layout_unknown", id="no manifest of etcd"),
    pytest.param(with_facts(wal_dir="/wal"), None, "layout_unknown", id="separate WAL directory"),
    pytest.param(
        with_facts(unread=("/etc/kubernetes/manifests/api.json",)), None, "layout_unknown", id="unreadable manifest"
    ),
    pytest.param(with_facts(etcd_tool=""), None, "tool_missing", id="no restore tool"),
    pytest.param(with_survey(tools={"curl": ""}), None, "tool_missing", id="no tools"),
    pytest.param(with_facts(etcd_tool="3.4.23"), None, "version_differs", id="a tool of an older minor"),
    pytest.param(with_facts(etcd_tool="3.6.14"), None, "version_differs", id="a tool newer than the server"),
    pytest.param(
        None,
        backup(
            SHAPE,
            source=backup(SHAPE).manifest.source.model_dump() | {"etcd_version": "3.6.1"},
            database=backup(SHAPE).manifest.database.model_dump() | {"cluster_version": "3.6.0"},
        ),
        "version_differs",
        id="a backup of a newer minor",
    ),
    pytest.param(None, verified_with(encryption_keys=("aescbc:v1:key1",)), "encryption_key_missing", id="no key"),
    pytest.param(
        with_facts(certificates=((f"{PKI}/apiserver.crt", int((NOW + DAY).timestamp())),)),
        None,
        "certificate_expires",
        id="a certificate that expires tomorrow",
    ),
    pytest.param(with_facts(data_free=3 * RAW_SIZE + WAL_BYTES - 1), None, "restore_disk_short", id="disk"),
    pytest.param(observed_cluster(SHAPE, etcd=HEALTHY), None, "cluster_healthy", id="healthy"),
]


@pytest.mark.parametrize(("before", "chosen", "code"), REFUSALS)
def test_each_condition_refuses_with_its_code(
    before: ObservedCluster | None, chosen: ChosenBackup | None, code: str
) -> None:
    assert codes(before, chosen) == [("refuse", code)]


@pytest.mark.parametrize(("before", "chosen", "code"), REFUSALS)
def test_only_listed_guardrails_can_be_overridden(
    before: ObservedCluster | None, chosen: ChosenBackup | None, code: str
) -> None:
    overridden = codes(before, chosen, allow=tuple(OVERRIDABLE))
    assert overridden == [("warn" if code in OVERRIDABLE else "refuse", code)]


def test_every_refusal_says_what_to_do() -> None:
    for case in REFUSALS:
        before, chosen, _ = case.values
        known = (before or observed_cluster(SHAPE), chosen or backup(SHAPE))
        for finding in restore_findings(KUBEADM, spec(SHAPE), *known, request(), NOW):  # type: ignore[arg-type]
            assert finding.hint
            assert finding.text


def backup_from(version: str, cluster_version: str = "") -> ChosenBackup:
    manifest = backup(SHAPE).manifest
    return backup(
        SHAPE,
        source=manifest.source.model_dump() | {"etcd_version": version},
        database=manifest.database.model_dump() | {"cluster_version": cluster_version},
    )


def on_etcd(version: str, image: str = "registry.k8s.io/etcd:{}-0") -> ObservedCluster:
    """Return nodes whose restore tool and etcd image have this version."""
    before = observed_cluster(SHAPE)
    surveys = tuple(
        each.model_copy(update={"etcd": each.etcd and each.etcd.model_copy(update={"image": image.format(version)})})
        for each in before.surveys
    )
    known = {node: each.model_copy(update={"etcd_tool": version}) for node, each in before.facts.items()}
    return replace(before, surveys=surveys, facts=known)


@pytest.mark.parametrize(
    ("made", "now", "expected"),
    [
        ("3.5.30", "3.5.1", []),
        ("3.4.23", "3.5.1", [("info", "version_newer")]),
        ("3.5.30", "3.6.14", [("info", "version_newer")]),
        ("3.5.30", "3.7.1", [("info", "version_newer")]),
        ("3.6.14", "3.7.1", [("info", "version_newer")]),
        ("3.4.23", "3.6.14", [("refuse", "version_differs")]),
        ("3.6.14", "3.5.30", [("refuse", "version_differs")]),
        ("3.7.1", "3.6.14", [("refuse", "version_differs")]),
    ],
)
def test_newer_etcd_accepts_a_backup_and_older_etcd_does_not(
    made: str, now: str, expected: list[tuple[str, str]]
) -> None:
    assert codes(on_etcd(now), backup_from(made)) == expected


def test_backup_during_a_rolling_upgrade_fits_the_older_etcd() -> None:
    assert codes(on_etcd("3.6.14"), backup_from("3.7.1", cluster_version="3.6.0")) == []
    assert codes(on_etcd("3.6.14"), backup_from("3.7.1", cluster_version="3.7.0")) == [("refuse", "version_differs")]
    assert codes(on_etcd("3.7.1"), backup_from("3.7.1", cluster_version="3.0.0")) == []  # a cluster that is forming


def test_failed_upgrade_is_rolled_back_with_the_image_from_the_backup() -> None:
    """The restore uses the tool in the backup's image, not the one in the current image."""
    upgraded, chosen = on_etcd("3.6.14"), backup_from("3.5.30")
    assert chosen.plan is not None
    with_files = replace(chosen, plan=chosen.plan.model_copy(update={"surveys": on_etcd("3.5.30").surveys}))
    assert codes(upgraded, with_files, mode="full") == [("warn", "etcd_image_brought")]
    assert codes(upgraded, with_files) == [("info", "version_newer")]


def test_flags_that_a_newer_etcd_rejects_cause_a_warning() -> None:
    """The image in the backup's manifests has no version tag, so the node starts whichever version it has now."""
    newer, chosen = on_etcd("3.7.1", "registry.local/etcd:stable"), backup_from("3.5.30")
    assert chosen.plan is not None
    with_files = replace(chosen, plan=chosen.plan.model_copy(update={"surveys": newer.surveys}))
    assert ("warn", "etcd_flags_removed") in codes(newer, with_files, mode="full")
    assert codes(newer, with_files) == [("info", "version_newer")]


def test_restoring_files_needs_a_bundle_for_every_node() -> None:
    short = backup(SHAPE, bundles=[bundle("n1").model_dump(), bundle("n3").model_dump()])
    assert codes(chosen=short, mode="full") == [("refuse", "bundle_missing")]
    assert codes(chosen=short) == []


def test_worker_needs_no_bundle_and_may_be_unreachable() -> None:
    shape = Shape(workers=1)
    assert codes(shape=shape, mode="full") == []
    assert codes(observed_cluster(shape, without=("w1",)), shape=shape) == []


def test_encryption_keys_can_come_from_the_nodes_or_the_bundles() -> None:
    encrypted = verified_with(encryption_keys=("aescbc:v1:key1", "kms:v2:vault:a"))
    keys = ("aescbc:key1", "kms:vault:a")
    before = observed_cluster(SHAPE)
    known = {node: each.model_copy(update={"encryption_keys": keys}) for node, each in before.facts.items()}
    assert codes(replace(before, facts=known), encrypted) == []
    with_files = replace(encrypted, manifest=backup(SHAPE, **bundles(encryption_keys=keys)).manifest)
    assert codes(chosen=with_files, mode="full") == []
    assert codes(chosen=with_files) == [("refuse", "encryption_key_missing")]


@pytest.mark.parametrize(
    ("label", "listed", "is_complete", "levels"),
    [
        ("key-2021-12-10T22:54:38Z", "key-2021-12-10T22:54:38Z", True, []),
        ("key-2021-12-10T22", "key-2021-12-10T22:54:38Z", True, []),
        ("a", "a:b", True, []),
        ("a", "ab", True, ["refuse"]),
        ("key-2021-12-10T22:54:38Z", "key", True, ["refuse"]),
        ("key-2021-12-10T22", "key", False, ["warn"]),
        ("old key", "oldkey", False, ["warn"]),
        ("key2", "key", False, ["refuse"]),
    ],
)
def test_any_key_name_is_matched_and_an_older_backup_is_not_refused_for_it(
    label: str, listed: str, levels: list[str], *, is_complete: bool
) -> None:
    manifest = backup(SHAPE, **bundles(encryption_keys=(f"aescbc:{listed}",), lists_all_keys=is_complete)).manifest
    chosen = replace(verified_with(encryption_keys=(f"aescbc:v1:{label}",)), manifest=manifest)
    assert codes(chosen=chosen, mode="full") == [(level, "encryption_key_missing") for level in levels]


def test_bundle_certificates_are_checked_only_if_they_are_restored() -> None:
    old = tuple(Certificate(path=f"{PKI}/{name}", subject="x", not_after=NOW) for name in ("apiserver.crt", "old.crt"))
    expiring = backup(SHAPE, **bundles(certificates=[each.model_dump() for each in old]))
    assert codes(chosen=expiring, mode="full") == [("refuse", "certificate_expires")]
    assert codes(chosen=expiring) == []
    leftover = backup(SHAPE, **bundles(certificates=[old[1].model_dump()]))
    assert codes(chosen=leftover, mode="full") == []
    expired = with_facts(certificates=((f"{PKI}/apiserver.crt", 0),))
    assert codes(expired, mode="full") == []


@pytest.mark.parametrize("path", [f"{PKI}/apiserver.crt", "/etc/kubernetes/admin.conf"])
def test_expired_bundle_with_its_authority_is_renewed_if_the_node_has_openssl(path: str) -> None:
    certificates = [
        Certificate(path=path, subject="kube-apiserver", not_after=NOW),
        Certificate(path=f"{PKI}/ca.crt", subject="kubernetes", not_after=NOW + 3000 * DAY, is_ca=True),
    ]
    expired = backup(SHAPE, **bundles(certificates=[each.model_dump() for each in certificates]))
    before = observed_cluster(SHAPE)
    equipped = {
        name: each.model_copy(update={"tools": (*each.tools, "openssl")}) for name, each in before.facts.items()
    }
    assert codes(replace(before, facts=equipped), expired, mode="full") == [("warn", "certificate_expires")]
    assert codes(before, expired, mode="full") == [("refuse", "tool_missing")]


@pytest.mark.parametrize(
    ("quota", "live_bytes", "alarms", "reclaims", "level"),
    [
        pytest.param(2 * RAW_SIZE, RAW_SIZE, 0, True, None, id="plenty of room"),
        pytest.param(2 * RAW_SIZE, RAW_SIZE, 1, True, "warn", id="an alarm that the restore clears"),
        pytest.param(2 * RAW_SIZE, RAW_SIZE, 1, False, "refuse", id="an alarm that the restore brings back"),
        pytest.param(RAW_SIZE, RAW_SIZE // 4, 1, True, "warn", id="full of old revisions"),
        pytest.param(RAW_SIZE, RAW_SIZE // 4, 0, False, "refuse", id="full of old revisions that stay"),
        pytest.param(RAW_SIZE, RAW_SIZE - 1, 1, True, "refuse", id="full of live data"),
    ],
)
def test_backup_is_restored_only_if_the_cluster_will_accept_writes(
    quota: int, live_bytes: int, alarms: int, reclaims: bool, level: str | None
) -> None:
    observed = with_survey(etcd=layout(2).model_copy(update={"quota_bytes": quota}))
    findings = check_quota(observed, verified_with(live_bytes=live_bytes, alarms=alarms), "etcd", reclaims=reclaims)
    assert [(each.level, each.code) for each in findings] == ([(level, "backup_over_quota")] if level else [])


def test_certificate_valid_for_more_than_a_day_is_accepted() -> None:
    end = int((NOW + DAY).timestamp()) + 1
    assert codes(with_facts(certificates=((f"{PKI}/apiserver.crt", end),))) == []


def test_new_hosts_get_their_layout_from_the_backup() -> None:
    bare = tuple(survey(SHAPE, node, topology="none", etcd=None, apiserver=None) for node in SHAPE.nodes)
    known = {each.node: facts(each, pods=(), etcd_tool=VERSION) for each in bare}
    before = ObservedCluster(surveys=bare, facts=known)
    assert codes(before, mode="new-hosts") == [("info", "addresses_must_match")]
    assert ("refuse", "layout_unknown") in codes(before, backup(SHAPE, with_plan=False), mode="new-hosts")
    assert ("refuse", "layout_unknown") in codes(before)


def test_one_first_requires_static_pods() -> None:
    assert codes(shape=Shape(external=True), mode="one-first") == [("refuse", "mode_unsupported")]
    assert codes(shape=Shape(members=1), mode="one-first") == [("info", "one_member")]


def test_etcd_on_the_host_needs_a_systemd_unit() -> None:
    shape = Shape(external=True)
    assert codes(with_facts("e2", shape, unit=""), shape=shape) == [("refuse", "layout_unknown")]


@pytest.mark.parametrize("shape", [Shape(), Shape(external=True)], ids=str)
def test_api_server_that_cannot_be_stopped_refuses_the_restore(shape: Shape) -> None:
    """The survey can parse its manifest, but the shell script that would move the manifest cannot."""
    node_facts = facts(survey(shape, "n2"))
    others = tuple(pod for pod in node_facts.pods if pod.container != "kube-apiserver")
    left = with_facts("n2", shape, pods=others)
    assert codes(left, shape=shape) == [("refuse", "layout_unknown")]
    unread = with_facts("n2", shape, pods=others, unread=("/etc/kubernetes/manifests/api.json",))
    for mode in ("etcd", "full"):
        assert codes(unread, shape=shape, mode=mode) == [("refuse", "layout_unknown")]


def test_tool_version_on_a_node_without_a_member_is_ignored() -> None:
    shape = Shape(external=True, workers=1)
    before = observed_cluster(shape)
    other = {node: before.facts[node].model_copy(update={"etcd_tool": "3.3.25"}) for node in ("n1", "w1")}
    assert codes(replace(before, facts={**before.facts, **other}), shape=shape) == []


def test_kubelet_files_must_be_in_the_bundle_or_on_the_node() -> None:
    client = "/var/lib/kubelet/pki/kubelet-client-current.pem"
    chosen = backup(SHAPE)
    assert chosen.plan is not None

    def made(**changes: Any) -> ChosenBackup:
        surveys = tuple(survey(SHAPE, node, **changes) for node in SHAPE.nodes)
        return replace(chosen, plan=chosen.plan.model_copy(update={"surveys": surveys}))  # type: ignore[union-attr]

    assert codes(chosen=made(kubelet_files=(client,)), mode="full") == []
    lacking = made(kubelet_files=(client,), missing=(client,))
    assert codes(chosen=lacking, mode="full") == [("refuse", "bundle_missing")]
    assert codes(chosen=lacking) == []
    on_nodes = observed_cluster(SHAPE)
    on_nodes = replace(on_nodes, surveys=tuple(survey(SHAPE, node, kubelet_files=(client,)) for node in SHAPE.nodes))
    assert codes(on_nodes, lacking, mode="full") == []


def test_etcd_hosts_without_an_api_server_are_refused() -> None:
    shape = Shape(external=True)
    only = observed_cluster(shape)
    alone = replace(only, surveys=tuple(each for each in only.surveys if each.etcd))
    assert ("refuse", "layout_unknown") in codes(alone, backup(shape), shape=shape)


def test_lost_quorum_does_not_block_a_restore() -> None:
    alone = etcd_facts(status(1, leader=0, version=VERSION), members=(member(1), member(2), member(3)))
    assert codes(observed_cluster(SHAPE, etcd=alone)) == []


def test_minor_problems_are_warnings() -> None:
    other = backup(SHAPE, database=backup(SHAPE).manifest.database.model_dump() | {"members": ["x"]})
    assert codes(chosen=other) == [("warn", "members_renamed")]
    assert codes(with_survey(kubernetes_version="v1.29.1")) == [("warn", "kubernetes_version_differs")]
    assert codes(with_facts(tool_bumps=False)) == [("warn", "revisions_repeat")]
    assert codes(observed_cluster(SHAPE, members=(member(9),))) == [("warn", "nodes_missing")]


def test_emergency_backup_is_required_only_if_a_member_responds() -> None:
    alive = observed_cluster(SHAPE, etcd=HEALTHY)
    failed = EndpointFailure(endpoint="n1", code="node_disk_short", message="full")
    assert emergency_findings(alive, "20261121T150000Z-m-000000", None, ()) == ()
    (finding,) = emergency_findings(alive, None, failed, ())
    assert (finding.level, finding.code) == ("refuse", "no_emergency_snapshot")
    (allowed,) = emergency_findings(alive, None, failed, ("no_emergency_snapshot",))
    assert allowed.level == "warn"
    (no_member,) = emergency_findings(observed_cluster(SHAPE), None, None, ())
    assert no_member.level == "info"


def test_the_command_that_replaces_a_member_has_its_arguments() -> None:
    (finding,) = check_cluster_health(observed_cluster(SHAPE, etcd=HEALTHY), "prod-1")
    assert "holdfast member replace prod-1 NODE." in finding.hint
