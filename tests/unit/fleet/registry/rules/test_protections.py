"""A changed cluster file names each protection that it weakens, and no other."""

from typing import Any

import pytest

from builders.services import START
from builders.spec_fields import spec_fields
from builders.specs import cluster_spec
from holdfast.fleet.registry.rules.protections import weakened_protections
from holdfast.models.cluster import ClusterSpec
from holdfast.models.retention import RetentionRule

type Fields = dict[str, Any]

NODES = [{"name": f"cp-{each}", "host": f"192.0.2.{each}"} for each in (1, 2)]
SSH = {"kind": "ssh", "user": "core", "credentials": "holdfast/prod-1/ssh", "nodes": NODES}
ETCD = {"kind": "etcd", "endpoints": ["https://192.0.2.1:2379"], "credentials": "holdfast/prod-1/etcd"}
POD = {"kind": "kubernetes", "credentials": "holdfast/prod-1/api", "via": "pod"}
OPENSHIFT = {"driver": "openshift", "transport": SSH}
GKE = {"driver": "gke-onprem-advanced", "transport": SSH}
GKECTL = {"kubeconfig": "/kubeconfig"}
LOCK = {"mode": "compliance", "days": 30}
DAILY = {"rate": "1 day"}
LEADER = {"group": "site", "schedule": DAILY | {"group": True}}
MEMBER = {"group": "site", "schedule": None}
KEYS = {"credentials": "holdfast-store/a", "secrets_credentials": "holdfast-store-secrets/a"}
OWN = {"bucket": "aaa", "secrets_bucket": "bbb", **KEYS}
ALL_RULES = dict.fromkeys(RetentionRule.model_fields, 5)


def change(section: str, old: Fields, new: Fields, **rest: Any) -> tuple[Fields, Fields]:
    return {section: old, **rest}, {section: old | new, **rest}


# For each field that can weaken a protection: the stronger file, the weaker one, and the field that is named.
WEAKER: dict[str, tuple[Fields, Fields, str]] = {
    "driver": ({}, {"driver": "kubernetes", "transport": {"kind": "api", "credentials": "holdfast/a"}}, "driver"),
    "group": (MEMBER | {"group": "other"}, {"schedule": None}, "schedule"),
    "transport.kind": ({"transport": SSH}, {"transport": POD}, "transport"),
    "transport.via": (
        *change("transport", POD, {"via": "port-forward", "etcd_credentials": "holdfast/a"}),
        "transport",
    ),
    "transport.nodes": (*change("transport", SSH, {"nodes": NODES[:1]}), "transport.nodes"),
    "transport.endpoints": ({}, {"transport": ETCD}, "transport.endpoints"),
    "schedule": ({}, {"schedule": None}, "schedule"),
    "schedule.cron": ({}, {"schedule": {"cron": "0 3 * * 1-5"}}, "schedule"),
    "schedule.rate": ({}, {"schedule": {"rate": "2 days"}}, "schedule"),
    "schedule.paused": (*change("schedule", DAILY, {"paused": True}), "schedule.paused"),
    "schedule.adopt": (*change("schedule", DAILY, {"adopt": True}, driver="k3s", transport=SSH), "schedule.adopt"),
    "schedule.group": (LEADER, LEADER | {"schedule": DAILY}, "schedule.group"),
    "version_watch.every": (*change("version_watch", {}, {"every": "2 hours"}, **OPENSHIFT), "version_watch.every"),
    "version_watch.paused": (*change("version_watch", {}, {"paused": True}, **OPENSHIFT), "version_watch"),
    **{
        f"retention.{name}": (*change("retention", ALL_RULES, {name: 1}), f"retention.{name}")
        for name in (*ALL_RULES, "keep_at_least", "unverified_days")
    },
    **{
        f"retention.manual.{name}": (
            *change("retention", ALL_RULES, {"manual": ALL_RULES | {name: 1}}),
            f"retention.manual.{name}",
        )
        for name in ALL_RULES
    },
    "retention.manual": ({"retention": {"manual": {"keep_last": 99}}}, {}, "retention.manual.keep_last"),
    "lock": ({"lock": LOCK}, {}, "lock"),
    "lock.days": (*change("lock", LOCK, {"days": 7}), "lock.days"),
    "lock.mode": (*change("lock", LOCK, {"mode": "governance"}), "lock.mode"),
    "storage.bucket": ({}, {"storage": OWN}, "storage.bucket"),
    "storage.secrets_bucket": (*change("storage", OWN, {"secrets_bucket": "ccc"}), "storage"),
    "storage.endpoint": (*change("storage", OWN, {"endpoint": "https://s3.example"}), "storage"),
    "storage.folder": (*change("storage", {}, {"folder": "a"}), "storage"),
    "storage.checksums": (*change("storage", {}, {"checksums": "none"}), "storage.checksums"),
    "storage.object_lock": (*change("storage", {}, {"object_lock": False}), "storage.object_lock"),
    "storage.conditional_puts": (*change("storage", {}, {"conditional_puts": False}), "storage.conditional_puts"),
    "storage.allow_http": (*change("storage", {}, {"allow_http": True}), "storage.allow_http"),
    "storage.encryption.kind": ({"storage": {"encryption": {"kind": "s3"}}}, {}, "storage.encryption.kind"),
    "gkectl.config": (*change("gkectl", GKECTL | {"config": "/a"}, {"config": None}, **GKE), "gkectl.config"),
    "gkectl.user_cluster": (*change("gkectl", GKECTL, {"user_cluster": "a"}, **GKE), "gkectl.user_cluster"),
    "compare_members": ({}, {"compare_members": False}, "compare_members"),
    "drill.paused": ({}, {"drill": False}, "drill.paused"),
    "drill.older": ({}, {"drill": {"older": False}}, "drill.older"),
    "drill.target_seconds": ({"drill": {"target_seconds": 60}}, {}, "drill.target_seconds"),
    "continuous": ({"continuous": True}, {}, "continuous"),
    "continuous.every": (*change("continuous", {}, {"every": "2m"}), "continuous.every"),
    "continuous.keep": (*change("continuous", {}, {"keep": "1d"}), "continuous.keep"),
    "continuous.paused": (*change("continuous", {}, {"paused": True}), "continuous.paused"),
    **{
        f"continuous.notice_deletions{field}": (
            *change("continuous", {"notice_deletions": True}, {"notice_deletions": weaker}),
            f"continuous.notice_deletions{field}",
        )
        for field, weaker in {"": False, ".objects": {"objects": 500}, ".within": {"within": "1m"}}.items()
    },
}
_CONNECTION = "region addressing ca proxy connect_timeout_s read_timeout_s attempts credentials"
_ROLE = "role.arn role.external_id role.session_name"
_HOST = "host port host_keys"
# The fields that name, time or reach something. A wrong value fails loudly, but weakens nothing.
NEUTRAL = {
    "": "id description schedule.timezone schedule.flexible_minutes drill.hour gkectl.kubeconfig gkectl.etcd_image",
    "transport.": "credentials server_name user etcd_credentials image namespace etcd_namespace restore_credentials"
    f" tags region {_ROLE} own_ssh ssh_config identity",
    "transport.nodes.": f"name instance alias {_HOST}",
    "transport.workers.": f"name alias {_HOST}",
    "transport.jump.": f"user credentials {_HOST}",
    "transport.eks.": "arn endpoint ca",
    "storage.": f"{_CONNECTION} {_ROLE} secrets_credentials encryption.key encryption.secrets_key",
    "storage.secrets_": _ROLE,
    "own_snapshots.": f"{_CONNECTION} {_ROLE} endpoint allow_http checksums bucket folder",
}
OTHERS = [cluster_spec("user-1", **MEMBER), cluster_spec("admin-2", **LEADER | {"group": "other"})]


def weakened(before: ClusterSpec, after: ClusterSpec) -> dict[str, str]:
    return {each.field: each.text for each in weakened_protections(before, after, OTHERS, now=START)}


def test_every_field_of_a_cluster_file_is_classified() -> None:
    neutral = {prefix + name for prefix, names in NEUTRAL.items() for name in names.split()}
    # capture_transport only chooses the connection for continuous backup.
    fields = [each for each in spec_fields() if not each.name.startswith("capture_transport")]
    assert {each.name for each in fields if not each.is_section} <= neutral | WEAKER.keys(), (
        "if the new field can weaken a protection, report that in fleet/registry/rules/protections.py and add a case"
        " to WEAKER; otherwise add it to `neutral`"
    )
    assert neutral | WEAKER.keys() <= {each.name for each in fields}


@pytest.mark.parametrize("field", WEAKER)
def test_a_weaker_setting_is_named_and_a_stronger_one_is_not(field: str) -> None:
    stronger, weaker, named = cluster_spec(**WEAKER[field][0]), cluster_spec(**WEAKER[field][1]), WEAKER[field][2]
    assert named in weakened(stronger, weaker)
    assert not weakened(weaker, weaker)
    if named not in ("storage", "gkectl.user_cluster"):  # these leave something behind in both directions
        assert named not in weakened(weaker, stronger)


@pytest.mark.parametrize(
    ("old", "new", "reach"),
    [
        (DAILY, {"rate": "1 hour"}, "30 hours instead of 30 days"),
        ({"cron": "0 3 * * 0"}, {"cron": "0 3 * * *"}, "30 days instead of 210 days"),
    ],
)
def test_more_frequent_backups_do_not_reach_as_far_back(old: Fields, new: Fields, reach: str) -> None:
    assert reach in weakened(cluster_spec(schedule=old), cluster_spec(schedule=new))["retention"]
    by_age = {"keep_days": 365}
    assert not weakened(cluster_spec(schedule=old, retention=by_age), cluster_spec(schedule=new, retention=by_age))


@pytest.mark.parametrize(
    "new", [{"schedule": {"cron": "30 4 * * *"}}, {"schedule": DAILY}, MEMBER | {"group": "other"}]
)
def test_an_equivalent_schedule_weakens_nothing(new: Fields) -> None:
    assert not weakened(cluster_spec(), cluster_spec(**new))
