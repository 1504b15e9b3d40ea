"""One list of changes supplies the timeline's incidents, and the point and the selection that undo each."""

import json
import re
import shlex
from typing import Any

import pytest

from builders.command_line import holdfast
from builders.continuous_log import CLUSTER
from builders.live_cluster import live_cluster
from builders.logged_objects import ENCRYPTED, TERMINATING, LoggedObjects, logged_objects
from builders.object_restores import stored_object
from holdfast.formats.kubernetes.etcd_key import ParsedKey
from holdfast.objects.rules.key_patterns import key_patterns, matches_key

RELEASE = {"annotations": {"meta.helm.sh/release-name": "web", "meta.helm.sh/release-namespace": "shop"}}


@pytest.fixture
def log() -> LoggedObjects:
    """The live cluster serves the kinds of these tests, but has none of their objects."""
    made = logged_objects()
    samples = (stored_object("v1", kind, "sample") for kind in ("ConfigMap", "Secret", "Deployment", "Pod"))
    live_cluster(made.cluster.services, (*samples, stored_object("v1", "Namespace", "shop", namespace="")))
    return made


def pause(log: LoggedObjects) -> None:
    log.cluster.capture()
    log.cluster.capture()


def incidents(log: LoggedObjects, *options: str) -> list[Any]:
    log.cluster.capture()
    result = holdfast("timeline", CLUSTER, *options, "-o", "json", services=log.cluster.services)
    assert "b2xk" not in result.stdout  # the Secret's value
    return list(result.value["changes"]["incidents"])


def dry_run(log: LoggedObjects, advice: str) -> tuple[set[str], dict[str, str]]:
    """Return the names of the objects that an advised restore creates, and its findings by code."""
    log.cluster.capture()
    log.wait(-30)  # a dry run waits for a capture that is newer than itself
    words = shlex.split(re.findall("holdfast (object restore .*) --wait", advice)[0])
    result = holdfast(*words, "--dry-run", "-o", "json", services=log.cluster.services)
    assert result.stdout, result.stderr
    plan = result.value["plan"]
    created = {each["name"] for each in plan["objects"]["items"] if each["action"] == "create"}
    return created, {each["code"]: f"{each['text']} {each['hint']}" for each in plan["findings"]}


def owned(kind: str, uid: str) -> dict[str, Any]:
    return {"ownerReferences": [{"apiVersion": "v1", "kind": kind, "name": "web", "uid": uid, "controller": True}]}


def work(log: LoggedObjects, minute: int, *, is_encrypted: bool) -> None:
    """Write a minute of a rollout, a CronJob, and a Helm upgrade that replaces a ConfigMap and prunes its history."""

    def record(status: str) -> None:
        path = f"secrets/shop/sh.helm.release.v1.web.v{minute}"
        if is_encrypted:
            log.cluster.put(f"/registry/{path}", ENCRYPTED)
        else:
            log.put(path, "Secret", {"labels": {"name": "web", "status": status}})

    if minute > 3:
        log.delete(f"secrets/shop/sh.helm.release.v1.web.v{minute - 3}")
    record("pending-upgrade")
    log.put("deployments/shop/web", "Deployment", RELEASE, by="helm", spec={"replicas": 1, "image": f"web:{minute}"})
    log.put("configmaps/shop/version", "ConfigMap", RELEASE, by="helm", data={"version": str(minute)})
    for folder, kind, meta in (
        ("configmaps", "ConfigMap", RELEASE),
        ("replicasets", "ReplicaSet", owned("Deployment", "a")),
        ("jobs", "Job", owned("CronJob", "b")),
        ("pods", "Pod", owned("Job", "c")),
        ("persistentvolumeclaims", "PersistentVolumeClaim", owned("Pod", "d")),
    ):
        log.put(f"{folder}/shop/web-{minute}", kind, meta)
        if minute > 1:
            log.delete(f"{folder}/shop/web-{minute - 1}")
    record("deployed")
    log.cluster.capture()


@pytest.mark.parametrize("is_encrypted", [False, pytest.param(True, marks=pytest.mark.exhaustive)])
def test_an_hour_of_routine_work_does_not_bury_an_accident(log: LoggedObjects, is_encrypted: bool) -> None:
    for minute in range(1, 61):
        work(log, minute, is_encrypted=is_encrypted)
        if minute == 20:
            log.delete("secrets/shop/login")
    (found,) = incidents(log)
    assert found["summary"] == "secret/login in shop"
    assert dry_run(log, found["command"])[0] == {"login"}


def test_an_incident_includes_late_dependents_and_bare_pods_but_no_other_deletion(log: LoggedObjects) -> None:
    log.put("configmaps/shop/web", "ConfigMap", {"uid": "owner"})
    log.put("secrets/shop/owned", "Secret", owned("ConfigMap", "owner"))
    log.put("pods/shop/bare", "Pod", {"uid": "bare"})
    log.delete("configmaps/shop/web")
    log.delete("pods/shop/bare")
    pause(log)
    log.delete("secrets/shop/owned")
    pause(log)
    log.delete("secrets/shop/login")
    assert [dry_run(log, each["command"])[0] for each in incidents(log)] == [{"login"}, {"web", "owned", "bare"}]


def test_data_is_listed_even_if_it_went_with_an_object_of_a_controller(log: LoggedObjects) -> None:
    log.put("deployments/shop/db", "Deployment", {"uid": "db"} | owned("Database", "operator"))
    log.put("secrets/shop/db", "Secret", owned("Deployment", "db"))
    log.delete("deployments/shop/db")
    log.delete("secrets/shop/db")
    assert [each["summary"] for each in incidents(log)] == ["secret/db in shop"]


def test_a_selection_keeps_its_meaning_and_the_plan_names_what_it_leaves_out(log: LoggedObjects) -> None:
    log.delete("secrets/shop/login")
    log.delete("deployments/shop/web")
    created, findings = dry_run(
        log, f"holdfast object restore {CLUSTER} --before-deletion deploy/web deploy/web --wait"
    )
    assert (created, "secret/login" in findings["deletions_left_out"]) == ({"web"}, True)
    assert dry_run(log, findings["deletions_left_out"])[0] == {"web", "login"}


@pytest.mark.parametrize(
    ("minutes", "code", "names"), [(2, "earlier_deletions", {"login", "web"}), (90, "backup_has_more", {"login"})]
)
def test_the_plan_leads_to_what_an_earlier_step_deleted(
    log: LoggedObjects, minutes: int, code: str, names: set[str]
) -> None:
    log.delete("secrets/shop/login")
    pause(log)
    log.wait(60 * minutes)
    pause(log)
    log.put("namespaces/shop", "Namespace", TERMINATING)
    newest = incidents(log)[0]
    created, findings = dry_run(log, newest["command"])
    assert (created, newest["terminating"]) == ({"web"}, 1)
    assert dry_run(log, findings[code])[0] == names


def test_each_of_several_accidents_in_one_place_is_whole(log: LoggedObjects) -> None:
    for _ in range(3):
        for name in "ab":
            log.put(f"configmaps/shop/{name}", "ConfigMap")
        for name in "ab":
            log.delete(f"configmaps/shop/{name}")
        pause(log)
    commands = [each["command"] for each in incidents(log)]
    assert [dry_run(log, each)[0] for each in set(commands)] == [{"a", "b"}] * 3


def test_edits_do_not_displace_an_older_loss(log: LoggedObjects) -> None:
    emptied = log.put("secrets/shop/login", "Secret", data={})
    for namespace in "abcde":
        for value in "12":
            log.put(f"configmaps/{namespace}/settings", "ConfigMap", data={"a": value})
    edit, loss = incidents(log, "--limit=2")
    assert edit["summary"] == "configmap/settings in e"
    assert f"--revision {emptied - 1} secret/login -n shop --overwrite" in loss["command"]


def test_the_timeline_leads_to_an_accident_before_its_default_window(log: LoggedObjects) -> None:
    log.delete("secrets/shop/login")
    pause(log)
    log.wait(8 * 3600)
    assert incidents(log) == []
    note, _unseen = holdfast("timeline", CLUSTER, "-o", "json", services=log.cluster.services).value["changes"]["notes"]
    assert [each["summary"] for each in incidents(log, *shlex.split(note)[-2:])] == ["secret/login in shop"]


def test_the_timeline_notes_an_edit_that_the_undo_of_a_deletion_loses(log: LoggedObjects) -> None:
    log.put("configmaps/shop/prices", "ConfigMap", data={})
    log.delete("secrets/shop/login")
    log.put("configmaps/shop/prices", "ConfigMap", data={"key": "wanted"})
    log.delete("configmaps/shop/prices")
    pause(log)
    note, _unseen = holdfast("timeline", CLUSTER, "-o", "json", services=log.cluster.services).value["changes"]["notes"]
    assert "loses edits made during that incident to configmap/prices" in note


def test_too_many_names_are_widened_without_losing_an_object() -> None:
    keys = [ParsedKey("secrets", "shop", "one"), *(ParsedKey("configmaps", "shop", f"item-{n}") for n in range(5000))]
    patterns, is_widened = key_patterns(keys)
    assert (is_widened, len(json.dumps(patterns)) < 30_000) == (True, True)
    assert all(matches_key(patterns, each) for each in keys)
    assert not matches_key(patterns, ParsedKey("secrets", "shop", "other"))


def test_a_command_that_selects_whole_namespaces_says_so(log: LoggedObjects) -> None:
    paths = ("configmaps/shop/prices", "configmaps/blog/theme")
    for _ in range(2):
        for path in paths:
            log.put(path, "ConfigMap")
        pause(log)
        for path in paths:
            log.delete(path)
        pause(log)
    assert "selects whole namespaces" in holdfast("timeline", CLUSTER, services=log.cluster.services).stdout
