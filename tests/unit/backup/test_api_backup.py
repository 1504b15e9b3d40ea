"""Backups through the Kubernetes API: its faults, the Secrets, and what the commands make of a gap."""

import base64
import errno
import json
import os
import re
from collections.abc import Iterator
from datetime import timedelta
from pathlib import Path
from typing import Any

import pytest

from builders.command_line import CliResult, holdfast
from builders.drill_scene import DrillScene
from builders.listed_cluster import ListingServer, back_up, listed_services, listing_server, reply
from builders.messages import mentions
from builders.services import START, Clock, MemoryServices
from builders.single_backup import CLUSTER
from builders.specs import cluster_spec
from holdfast.adapters.transports.cluster_api import ApiStream
from holdfast.backup.api.client import PacedClient
from holdfast.catalogue.catalog import list_backups, load_manifest
from holdfast.common.text.listing import describe_gaps, gap_warnings
from holdfast.errors import TransientError
from holdfast.fleet.drills.drill import Runner
from holdfast.fleet.evidence.report import build_report
from holdfast.fleet.evidence.rules.summary import summary
from holdfast.models.evidence import Period
from holdfast.models.listing import ApiListing
from holdfast.models.retention import RetentionSpec
from holdfast.objects.find import recent_deletions
from holdfast.runtime.workstation.etcd_binaries import etcd_binary

PEM = f"-----BEGIN PRIVATE KEY-----\n{'A' * 64}\n-----END PRIVATE KEY-----\n"


class Scene:
    def __init__(self) -> None:
        self.server: ListingServer = listing_server()
        self.services: MemoryServices = listed_services(self.server)

    def back_up(self, *denied: str) -> str:
        if denied:
            self.server.intercept = lambda name, _: reply(403) if name in denied else None
        outcome = back_up(self.services)
        self.server.intercept = lambda *_: None
        assert outcome.status == "succeeded", outcome.error
        return str(outcome.backup_id)

    def listing(self) -> ApiListing:
        listing = load_manifest(self.services.reader, CLUSTER, self.back_up())[0].listing
        assert listing
        return listing

    def run(self, command: str) -> CliResult:
        return holdfast(*command.split(), services=self.services)

    def json(self, command: str) -> Any:
        result = self.run(f"{command} -o json")
        assert result.stdout, result.stderr
        return result.value

    def fill(self, count: int) -> None:
        for number in range(count):
            self.server.put("configmaps", f"c{number}")


@pytest.fixture
def scene() -> Scene:
    return Scene()


def test_each_stored_kind_is_listed_once_and_in_pages(scene: Scene) -> None:
    scene.fill(600)
    scene.server.put("events", "noise")
    scene.server.put("ingresses", "door")
    listing = scene.listing()
    assert (listing.objects, listing.inconsistent, listing.gaps) == (605, {}, {})
    assert [version for version, kinds in listing.consistent.items() if "ingresses" in kinds] == [
        "networking.k8s.io/v1"
    ]
    assert [query for name, query in scene.server.requests if name == "configmaps"] == [
        {"resourceVersion": "706", "resourceVersionMatch": "Exact", "limit": "500"},
        {"continue": "706:500", "limit": "500"},
    ]


def test_a_page_that_breaks_off_is_read_again_and_stored_once(scene: Scene) -> None:
    def broken() -> Iterator[bytes]:
        yield b'{"items":[{"metadata":{"name":"ghost","resourceVersion":"7"}},'
        raise TransientError("kubernetes_unreachable", "connection reset")

    faults = [ApiStream(200, broken(), 0), ApiStream(200, iter([b'{"items":[{"metadata":{"name":"ghost"}},']), 0)]
    scene.server.intercept = lambda name, _: faults.pop() if name == "carts" and faults else None
    assert (scene.listing().objects, faults) == (4, [])


@pytest.mark.parametrize(
    "rejection",
    [(504, {"message": "Timeout: Too large resource version: 104, current: 3"}), (400, {}), (410, {})],
)
def test_a_kind_in_another_store_is_listed_plainly_and_recorded(scene: Scene, rejection: tuple[int, Any]) -> None:
    scene.server.intercept = lambda name, query: (
        reply(*rejection) if name == "carts" and "resourceVersion" in query else None
    )
    scene.server.objects["carts", "first"]["metadata"]["resourceVersion"] = "900000"
    listing = scene.listing()
    assert (listing.objects, listing.inconsistent, listing.gaps) == (4, {"shop.example/v1": ("carts",)}, {})
    assert "later moment than the other kinds: carts.shop.example" in scene.run("backup show prod-1 latest").stdout


def test_a_server_that_ignores_the_version_is_not_believed(scene: Scene) -> None:
    page = {"kind": "CartList", "metadata": {"resourceVersion": "5"}, "items": [{"metadata": {"name": "plain"}}]}
    scene.server.intercept = lambda name, _: reply(200, page) if name == "carts" else None
    assert scene.listing().inconsistent == {"shop.example/v1": ("carts",)}


def test_a_listing_that_always_expires_ends_with_the_servers_newer_token(scene: Scene) -> None:
    scene.fill(600)
    expired = {"kind": "Status", "reason": "Expired", "metadata": {"continue": "999:500"}}
    scene.server.intercept = lambda _, query: reply(410, expired) if query.get("continue") == "704:500" else None
    listing = scene.listing()
    assert (listing.objects, listing.inconsistent) == (604, {"v1": ("configmaps",)})


def test_requests_are_paced_and_wait_as_long_as_the_server_asks() -> None:
    server, clock, waits = listing_server(), Clock(), list[float]()
    client = PacedClient(server, clock, timedelta(minutes=12), waits.append)
    throttled = [reply(429), reply(429, retry_after=3), reply(429, retry_after=7)]
    server.intercept = lambda *_: throttled.pop() if throttled else None
    assert client.get("/version")
    assert waits == [7, 3, 2]
    waits.clear()
    for _ in range(600):
        client.get("/version")
    assert 5 < sum(waits) < 10


@pytest.mark.parametrize(("status", "code"), [(401, "kubernetes_unauthorized"), (429, "kubernetes_unreachable")])
def test_lost_credentials_and_endless_throttling_are_no_gaps(scene: Scene, status: int, code: str) -> None:
    scene.server.intercept = lambda name, _: reply(status, retry_after=0) if name == "secrets" else None
    error = back_up(scene.services).error
    assert (error and error.code, list_backups(scene.services.reader, CLUSTER)) == (code, [])


def test_a_slow_listing_names_the_time_limit(scene: Scene) -> None:
    scene.server.intercept = lambda name, _: scene.services.clock.advance(timedelta(minutes=13 * (name == "secrets")))
    error = back_up(scene.services).error
    assert error
    assert (error.code, "12 minutes" in error.message) == ("listing_too_slow", True)


def test_a_full_disk_names_its_limit(scene: Scene, monkeypatch: pytest.MonkeyPatch) -> None:
    def full(*_: object) -> bytes:
        raise OSError(errno.ENOSPC, "No space left on device")

    monkeypatch.setattr(os, "pread", full)
    error = back_up(scene.services).error
    assert error
    assert (error.code, "the limit is" in error.message) == ("disk_short", True)


def test_secret_material_of_any_kind_needs_the_secrets_bundle(scene: Scene, tmp_path: Path) -> None:
    scene.server.put("configmaps", "pem", data={"key": PEM})
    for shift in range(3):
        kubeconfig = b" " * shift + b"client-key-data: " + base64.b64encode(PEM.encode())
        scene.server.put("configmaps", f"kubeconfig{shift}", binaryData={"a": base64.b64encode(kubeconfig).decode()})
    scene.server.put("configmaps", "helm", data={"release": "H4sI"})["metadata"]["labels"] = {"owner": "helm"}
    scene.server.put("carts", "embedded", spec={"apiVersion": "v1", "kind": "Secret", "stringData": {"a": "sesame"}})
    scene.server.put("carts", "reference", spec={"kind": "Secret", "name": "till"})
    scene.back_up()
    listed = scene.json("object list prod-1 latest")["objects"]
    assert {each["name"] for each in listed if not each["encryption"]} == {"shop", "prices", "first", "reference"}
    assert scene.json("object get prod-1 latest secret/till --reveal")["data"] == {"pin": "b3Blbi1zZXNhbWU="}
    assert "encrypted Secrets" in scene.run(f"backup download prod-1 latest {tmp_path}").stdout
    assert b"b3Blbi1zZXNhbWU" not in (tmp_path / "snapshot.db").read_bytes()


def test_a_new_key_does_not_make_a_secret_look_changed(scene: Scene) -> None:
    first, second = scene.back_up(), scene.back_up()
    scene.server.put("secrets", "till", data={"pin": "b3Blbi1zZXNhbWX="})
    third = scene.back_up()
    keys = {scene.services.secrets.read(each.key) for each in scene.services.secrets.list("")}
    same, changed = (scene.json(f"object diff prod-1 {first} {other}") for other in (second, third))
    assert (len(keys), same["changes"], same["complete"]) == (3, [], True)
    assert [(each["change"], each["name"]) for each in changed["changes"]] == [("changed", "till")]
    assert [each["backups"] for each in scene.json("object find prod-1 till")["objects"][0]["versions"]] == [2, 1]


def test_a_gap_is_visible_until_a_backup_is_complete(scene: Scene, tmp_path: Path) -> None:
    gap = "carts.shop.example (permission denied)"
    scene.back_up()
    scene.server.intercept = lambda name, _: reply(403) if name == "carts" else None
    assert gap in json.dumps(scene.json("cluster check prod-1"))
    outcome = back_up(scene.services)
    assert (outcome.status, outcome.unlisted, gap in outcome.warnings[0]) == ("succeeded", gap, True)
    for command in ("backup show prod-1 latest", "status", "runbook prod-1 latest", "object list prod-1 latest"):
        assert mentions(scene.run(command).stdout, "carts.shop.example", "permission denied"), command
    status = scene.run("status")
    assert (status.code, "are gone" in status.stdout) == (1, False)
    scene.run(f"report --html {tmp_path}/page.html")
    page = re.sub("<[^>]*>", "", (tmp_path / "page.html").read_text())
    assert mentions(page, gap, "object restore prod-1 latest -A", "objects only")
    scene.server.intercept = lambda *_: None
    scene.back_up()
    status = scene.run("status")
    assert (status.code, "Objects only: 1 cluster" in status.stdout) == (0, True)


def test_secrets_are_named_however_many_kinds_are_missing() -> None:
    missing = [*(f"kind{number}.shop.example" for number in range(20)), "secrets"]
    assert mentions(describe_gaps({"permission denied": missing}), "secrets", "13 more")
    assert "secrets" in gap_warnings(CLUSTER, missing)[0].text


def test_incomplete_backups_do_not_displace_complete_ones(scene: Scene) -> None:
    def kept() -> list[str]:
        return sorted(each.backup_id for each in list_backups(scene.services.reader, CLUSTER))

    spec = scene.services.clusters.get(CLUSTER)
    rule = RetentionSpec(keep_last=1, keep_at_least=1)
    scene.services.clusters.put(spec.model_copy(update={"retention": rule}), replace=True)
    complete, _, incomplete = scene.back_up(), scene.back_up("carts"), scene.back_up("carts")
    assert kept() == [complete, incomplete]
    for option in ("", "--objects"):
        assert scene.run(f"backup list prod-1 {option}").stdout.count("verified, incomplete") == 1
    assert [scene.back_up()] == kept()
    scene.back_up("secrets")
    assert mentions(scene.run("status").stdout, "all secrets are gone or could not be listed")


def test_a_second_gap_does_not_displace_the_backups_with_only_the_first(scene: Scene) -> None:
    spec = scene.services.clusters.get(CLUSTER)
    rule = RetentionSpec(keep_last=1, keep_at_least=1)
    scene.services.clusters.put(spec.model_copy(update={"retention": rule}), replace=True)
    with_carts = [scene.back_up("ingresses") for _ in range(2)]
    without = [scene.back_up("ingresses", "carts") for _ in range(2)]
    kept = {each.backup_id for each in list_backups(scene.services.reader, CLUSTER)}
    assert kept == {with_carts[-1], without[-1]}
    assert [scene.back_up()] == [each.backup_id for each in list_backups(scene.services.reader, CLUSTER)]


def test_custom_resources_are_found_although_some_definitions_are_not(scene: Scene) -> None:
    spec = {"group": "shop.example", "scope": "Namespaced", "versions": [{"name": "v1", "served": 1, "storage": 1}]}
    status = {
        "acceptedNames": {"plural": "bags", "kind": "Bag"},
        "conditions": [{"type": "Established", "status": "True"}],
    }
    bags = {"metadata": {"name": "bags.shop.example"}, "spec": spec, "status": status}
    pages = [reply(403), reply(200, {"kind": "List", "metadata": {"continue": "more"}, "items": [bags]})]
    scene.server.intercept = lambda name, _: pages.pop() if name == "customresourcedefinitions" else None
    assert scene.listing().consistent["shop.example/v1"] == ("bags", "carts")


def test_drills_evidence_and_extracts_name_a_gap(scene: Scene, tmp_path: Path) -> None:
    backup = scene.back_up("carts")
    runner = Runner("test", tmp_path, search_path=(etcd_binary("etcd").parent,), timeout_s=300)
    record = DrillScene(scene.services, backup, runner).run()
    (check,) = (each for each in record.checks if each.name == "kinds")
    assert (record.result, check.status, "carts.shop.example" in check.found) == ("passed", "skipped", True)
    period = Period(start=START - timedelta(days=1), end=scene.services.clock())
    assert "Backups that could not list every kind: 1" in summary(build_report(scene.services, period).facts)
    extracted = scene.run(f"object extract prod-1 latest -n shop --output-dir {tmp_path}/shop")
    assert "could not list carts.shop.example" in extracted.stdout


def test_a_gap_is_never_taken_for_a_deletion(scene: Scene, tmp_path: Path) -> None:
    def deletions() -> list[tuple[str, str, int]]:
        found = recent_deletions(scene.services.reader, CLUSTER, list_backups(scene.services.reader, CLUSTER))
        return [(each.last_backup, each.missing_from, each.objects) for each in found]

    scene.server.put("secrets", "doomed")
    complete, incomplete = scene.back_up(), scene.back_up("secrets")
    for name in (complete, incomplete):
        scene.run(f"backup download prod-1 {name} {tmp_path / name}")
    for command in (
        f"object diff prod-1 {complete} {incomplete}",
        f"object diff prod-1 {incomplete} {complete}",
        f"object diff prod-1 {incomplete} live",
        f"snapshot diff {tmp_path / complete}/snapshot.db {tmp_path / incomplete}/snapshot.db",
    ):
        diff = scene.json(command)
        assert (diff["changes"], diff["complete"], diff["other_keys"]) == ([], False, []), command
        assert [each["key"] for each in diff["unreadable"]] == ["secrets"]
    assert scene.json(f"object diff prod-1 {complete} {incomplete} --kind cm")["complete"]
    search = scene.json("object find prod-1 * --deleted")
    assert (search["objects"], search["unlisted"], search["other_keys"], deletions()) == ([], ["secrets"], 0, [])
    for command in ("get", "restore --dry-run"):
        assert "could not list secrets" in scene.run(f"object {command} prod-1 {incomplete} secret/till").stderr

    del scene.server.objects["secrets", "doomed"]
    later = scene.back_up()
    doomed, kept = scene.json("object find prod-1 secret/*")["objects"]
    assert [(each["last_backup"], each["missing_from"]) for each in doomed["versions"]] == [(complete, later)]
    assert [(each["backups"], each["missing_from"]) for each in kept["versions"]] == [(2, None)]
    assert deletions() == [(complete, later, 1)]


@pytest.mark.parametrize(
    "command", ["restore plan prod-1 latest", "member replace prod-1 n1 --dry-run", "member status prod-1"]
)
def test_commands_that_need_etcd_name_the_one_that_does_the_job(scene: Scene, command: str) -> None:
    scene.back_up()
    error = scene.run(f"{command} -o json").error
    assert error["code"] == "objects_only"
    assert mentions(error["hint"], "holdfast object restore prod-1", "-A")


def test_such_a_backup_is_refused_after_the_driver_has_changed(scene: Scene) -> None:
    scene.back_up()
    transport = {"kind": "ssm", "nodes": [{"name": "n1", "instance": "i-0123456789abcdef0"}]}
    scene.services.clusters.put(cluster_spec(transport=transport), replace=True)
    assert scene.run("restore plan prod-1 latest -o json").error["code"] == "objects_only"


@pytest.mark.parametrize(
    ("fields", "message"),
    [
        ({"continuous": True}, "continuous backup watches etcd"),
        ({"driver": "kubeadm"}, "require each other"),
        ({"driver": "EKS"}, "use driver kubernetes"),
    ],
)
def test_the_cluster_file_refuses_what_needs_etcd(fields: dict[str, Any], message: str) -> None:
    valid: dict[str, Any] = {"driver": "kubernetes", "transport": {"kind": "api", "credentials": "holdfast/a"}}
    with pytest.raises(ValueError, match=message):
        cluster_spec(**valid | fields)
