"""`holdfast object history`, `object get` at a point and `holdfast timeline`, with their HTTP routes."""

import base64
import json
import re
from datetime import timedelta
from pathlib import Path
from typing import Any

import pytest
from cryptography.hazmat.primitives.ciphers.aead import AESGCM

from builders.command_line import CliResult, holdfast
from builders.continuous_log import CLUSTER, logged_cluster
from builders.http_api import ANNA, HttpApi
from builders.logged_objects import TERMINATING, LoggedObjects, logged_objects
from builders.object_backups import RestrictedBucket, backups_of, reveal_records
from builders.stored_objects import api_objects, live_objects
from holdfast.adapters.slack.plain_text import as_text
from holdfast.api.chat.queries import run_query
from holdfast.api.chat.rules.chat_command import parse_command
from holdfast.common.access import parse_caller
from holdfast.common.log_keys import log_key
from holdfast.continuous.log import list_log
from holdfast.continuous.rollup import roll_up
from holdfast.continuous.rules.proof import proof_key
from holdfast.models.access import AccessSpec
from holdfast.models.log_status import LogProof

WEB = "deployments/shop/web"


def run(objects: LoggedObjects, command: str, *arguments: str) -> CliResult:
    clock = objects.cluster.services.clock
    waits = [lambda: clock.advance(timedelta(minutes=10))]
    return holdfast(*command.split(), CLUSTER, *arguments, services=objects.cluster.services, while_waiting=waits)


def eventful() -> LoggedObjects:
    """Change, delete and recreate the Deployment, and change it again after a gap."""
    objects = logged_objects()
    objects.put(WEB, "Deployment", by="kubectl-scale", spec={"replicas": 2})
    objects.cluster.capture()
    for ready in (1, 2):
        objects.put(WEB, "Deployment", by="controller", spec={"replicas": 2}, status={"ready": ready})
    objects.put(WEB, "Deployment", TERMINATING, spec={"replicas": 2}, status={"ready": 2})
    objects.delete(WEB)
    objects.put(WEB, "Deployment", by="helm", spec={"replicas": 3})
    objects.cluster.capture()
    objects.put(WEB, "Deployment", spec={"replicas": 4})
    objects.cluster.start_timeline("gap")
    objects.cluster.backup()
    objects.put(WEB, "Deployment", by="argocd", spec={"replicas": 4, "paused": True})
    objects.cluster.capture()
    return objects


def test_a_history_has_every_version_with_its_manager_and_fields_and_names_the_gaps() -> None:
    objects = eventful()

    history = run(objects, "object history", "deploy", "web", "-o", "json").value

    assert [(each["change"], each["managers"], each["fields"]) for each in history["versions"]] == [
        ("changed", ["argocd"], ["spec.paused"]),
        ("present", [], []),
        ("added", ["helm"], []),
        ("removed", [], []),
        ("terminating", [], ["metadata.deletionTimestamp"]),
        ("status", ["controller"], ["status.ready"]),
        ("status", ["controller"], ["status"]),
        ("changed", ["kubectl-scale"], ["spec.replicas"]),
        ("present", [], []),
    ]
    assert (history["namespace"], history["truncated"]) == ("shop", False)
    shown = run(objects, "object history", "deploy/web", "-n", "shop", "--limit", "3").stdout
    assert "are missing: etcd compacted" in shown
    assert "raise --limit" in shown
    replicas = [
        run(objects, "object get", "deploy/web", "--revision", str(each["revision"]), "-o", "json")
        for each in history["versions"]
    ]
    assert [each.error["code"] if each.code else each.value["spec"]["replicas"] for each in replicas] == [
        *(4, 4, 3, "object_unknown", 2, 2, 2, 2, 1)
    ]
    absent = run(
        objects, "object get", "deploy/web", "-n", "shop", "--revision", str(history["versions"][3]["revision"])
    )
    assert "holdfast object history prod-1 deploy/web -n shop" in absent.stderr


@pytest.mark.parametrize("limit", [1, 2, 3])
def test_the_pages_of_a_history_add_up_to_the_whole(limit: int) -> None:
    objects = eventful()
    api, query = HttpApi(objects.cluster.services), {"kind": "deploy", "name": "web", "limit": str(limit)}
    pages = [api.get(f"/clusters/{CLUSTER}/object-history", **query).value]
    while pages[-1]["next"]:
        pages.append(api.get(f"/clusters/{CLUSTER}/object-history", **query, cursor=pages[-1]["next"]).value)

    assert max(len(page["versions"]) for page in pages) == limit
    whole = run(objects, "object history", "deploy/web", "-o", "json").value
    assert [each for page in pages for each in page["versions"]] == whole["versions"]
    assert api.get(f"/clusters/{CLUSTER}/object-history", **query, cursor="WyJhIiwiYiIsImMiXQ").status == 400


def test_an_unknown_or_ambiguous_name_and_a_cluster_without_a_log_say_what_to_use() -> None:
    objects = logged_objects()
    objects.put("deployments/other/web", "Deployment")
    objects.cluster.capture()

    assert "deployment/web in other, deployment/web in shop" in run(objects, "object history", "deploy/web").stderr
    assert "holdfast object find prod-1 deploy/api" in run(objects, "object history", "deploy/api").stderr
    assert "Missing argument 'KIND/NAME'" in run(objects, "object get", "--revision", "5").stderr
    assert "either BACKUP or" in run(objects, "object get", "latest", "deploy/web", "--revision", "5").stderr
    assert (
        "holdfast object get prod-1 deploy/web --revision"
        in run(objects, "object get", "deploy/web", "--revision", "1").stderr
    )
    without = holdfast("object", "history", CLUSTER, "ns/harbour", services=backups_of("a")[0])
    assert "holdfast object find prod-1 ns/harbour" in without.stderr


def test_real_objects_read_from_the_log_as_their_api_server_served_them() -> None:
    objects = logged_objects()
    samples = {each.key.rsplit(b"/", 2)[0]: each for each in live_objects() if b"/harbour/" in each.key}
    samples = {
        folder: each for folder, each in samples.items() if not re.search(b"/(secrets|events|resourceclaim)", folder)
    }
    for each in samples.values():
        objects.cluster.put(each.key.decode(), each.value)
    for each in live_objects():
        if b"/customresourcedefinitions/" in each.key:
            objects.cluster.put(each.key.decode(), each.value)
    objects.cluster.capture()
    served = [api_objects()[str(each.revision)] for each in samples.values()]
    names = [f"{each['kind']}/{each['metadata']['name']}" for each in served]

    result = run(objects, "object get", *names, "-nharbour", "--at", "latest", "--show-managed-fields", "-ojson")

    def without_version(obj: dict[str, Any]) -> dict[str, Any]:
        return obj | {"metadata": obj["metadata"] | {"resourceVersion": ""}}

    assert len(served) > 10
    assert list(map(without_version, result.value["items"])) == list(map(without_version, served))


def test_a_history_says_that_an_object_disappeared_in_a_gap() -> None:
    objects = logged_objects()
    objects.delete(WEB)
    objects.cluster.start_timeline("gap")
    objects.cluster.backup()
    objects.cluster.capture()

    assert "no longer existed" in run(objects, "object history", "deploy/web", "-n", "shop").stdout
    assert "no longer existed" not in run(objects, "object history", "secret/login", "-n", "shop").stdout


def test_a_past_secret_is_masked_unless_it_is_revealed_and_recorded() -> None:
    objects = logged_objects()
    services = objects.cluster.services
    revision = objects.put("secrets/shop/login", "Secret", data={"password": "bmV3"})
    objects.delete("secrets/shop/login")
    objects.cluster.capture()
    api, query = HttpApi(services), {"kind": "secret", "name": "login", "before_deletion": "secret/login"}

    masked = run(objects, "object get", "--before-deletion", "secret/shop/login")
    history = run(objects, "object history", "secret/login", "-o", "json")
    served = api.get(f"/clusters/{CLUSTER}/object", **query)

    assert f"revision {revision}" in masked.stderr
    assert "data.password" in history.stdout
    assert (served.value["object"]["data"], served.value["point"]["revision"]) == ({"password": "***"}, revision)
    assert "bmV3" not in masked.stdout + history.stdout + served.text
    assert reveal_records(services) == []
    assert "bmV3" in run(objects, "object get", "secret/login", "--revision", str(revision), "--reveal").stdout
    assert [each["subject"] for each in reveal_records(services)] == [
        f"/registry/secrets/shop/login at revision {revision}"
    ]
    RestrictedBucket.install(services, "/reveals/")
    denied = run(objects, "object get", "secret/login", "--revision", str(revision), "--reveal")
    assert (denied.stdout, "reveal_denied" in denied.stderr) == ("", True)
    services.access.put(AccessSpec.model_validate({"people": [{"name": "anna", "roles": ["viewer"], "iam": [ANNA]}]}))
    assert api.get(f"/clusters/{CLUSTER}/object", **query).status == 403
    assert api.get(f"/clusters/{CLUSTER}/object-history", kind="secret", name="login").status == 200


def test_the_fields_of_an_encrypted_object_need_its_key_and_leave_a_record(tmp_path: Path) -> None:
    objects, key, secret = logged_objects(), "/registry/secrets/shop/login", bytes(range(32))
    plain = {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "login", "namespace": "shop"}, "data": {}}
    sealed = AESGCM(secret).encrypt(bytes(12), json.dumps(plain).encode(), key.encode())
    objects.cluster.put(key, b"k8s:enc:aesgcm:v1:key1:" + bytes(12) + sealed)
    objects.cluster.capture()
    provider = {"aesgcm": {"keys": [{"name": "key1", "secret": base64.b64encode(secret).decode()}]}}
    resources = [{"resources": ["secrets"], "providers": [provider]}]
    config = {"apiVersion": "apiserver.config.k8s.io/v1", "kind": "EncryptionConfiguration", "resources": resources}
    (tmp_path / "keys.yaml").write_text(json.dumps(config))

    locked = run(objects, "object history", "secret/login", "-o", "json").value
    opened = run(
        objects, "object history", "secret/login", "--encryption-config", str(tmp_path / "keys.yaml"), "-ojson"
    )

    assert locked["versions"][0]["fields"] is None
    assert "--decrypt" in " ".join(locked["notes"])
    assert opened.value["versions"][0]["fields"] == ["data.password"]
    assert [each["action"] for each in reveal_records(objects.cluster.services)] == ["decrypt"]


def findings(objects: LoggedObjects) -> list[str]:
    return [each["code"] for each in run(objects, "timeline", "-o", "json").value["findings"]]


def test_the_timeline_shows_ranges_and_gaps_without_reading_the_log_and_its_times_can_be_used() -> None:
    objects = eventful()
    services = objects.cluster.services
    RestrictedBucket.install(services, "/log/")

    rows = [line.split("  ") for line in run(objects, "timeline").stdout.splitlines()[1:4]]
    report = HttpApi(services).get(f"/clusters/{CLUSTER}/timeline").value

    assert [row[2].strip() for row in rows] == ["recoverable", "gap", "recoverable"]
    assert (len(report["ranges"]), report["gaps"][0]["reason"], report["lag_s"], report["findings"]) == (
        2,
        "gap",
        0,
        [],
    )
    assert HttpApi(services).get("/clusters/other/timeline").status == 404
    services.access.put(AccessSpec.model_validate({"people": [{"name": "anna", "roles": ["viewer"], "iam": [ANNA]}]}))
    answer = run_query(services, parse_caller(ANNA), parse_command("timeline prod"))
    assert "2 recoverable periods, 1 gap" in as_text(answer)
    RestrictedBucket.install(services)
    for time in (*rows[0][:2], *rows[2][:2]):
        assert run(objects, "object get", "ns/shop", "--at", time).code == 0


def test_the_timeline_reports_what_makes_the_log_unusable() -> None:
    assert findings(LoggedObjects(logged_cluster())) == ["log_no_range"]
    objects = eventful()
    bucket = objects.cluster.services.bucket
    last = list_log(bucket, CLUSTER)[-1]
    objects.wait(600)
    bucket.put(f"{last.key}.v2", b"?")
    bucket.put(log_key(CLUSTER, last.timeline, "mismatch", last.after, last.last, last.until), b"{}")

    assert findings(objects) == ["log_lagging", "log_interrupted", "log_mismatch", "log_file_unknown"]
    assert run(objects, "object get", "deploy/web", "--revision", str(last.last)).code == 3
    assert "continuous: true" in holdfast("timeline", CLUSTER, services=backups_of("a")[0]).stdout


def test_the_timeline_leaves_out_the_part_in_which_a_proof_found_damage() -> None:
    objects = logged_objects()
    cluster = objects.cluster
    objects.put(WEB, "Deployment")
    cluster.capture()
    backup = cluster.backup()
    cluster.capture()
    proof = LogProof(
        cluster_id=CLUSTER, backup_id=backup, taken_at=objects.now, revision=cluster.revision, result="damaged"
    )
    cluster.services.bucket.put(proof_key(CLUSTER, backup), proof.model_dump_json().encode())

    report = run(objects, "timeline", "-o", "json").value

    assert [each["first_revision"] - each["last_revision"] for each in report["ranges"]] == [0, 0]
    assert ([gap["reason"] for gap in report["gaps"]], findings(objects)) == (["damaged"], ["log_damaged"])


@pytest.mark.parametrize("offset", [-5, 20], ids=["events", "header"])
def test_a_history_skips_a_damaged_file_and_names_its_revisions(offset: int) -> None:
    objects = logged_objects()
    cluster, bucket, revisions = objects.cluster, objects.cluster.services.bucket, []
    for replicas in (2, 3, 4, 5):
        revisions.append(objects.put(WEB, "Deployment", spec={"replicas": replicas}))
        cluster.capture(timedelta(hours=2))
        roll_up(cluster.services, CLUSTER)
    damaged = next(file.key for file in list_log(bucket, CLUSTER) if (file.kind, file.last) == ("rollup", revisions[1]))
    body = bytearray(bucket.read(damaged))
    body[offset] ^= 1
    bucket.put(damaged, bytes(body))

    history = run(objects, "object history", "deploy/web", "-o", "json").value

    assert [(each["revision"], each["fields"]) for each in history["versions"]] == [
        (revisions[3], ["spec.replicas"]),
        (revisions[2], None),
        (revisions[0], ["spec.replicas"]),
        (revisions[0] - 1, []),
    ]
    assert f"revisions {revisions[1]} to {revisions[1]} are missing: {damaged}" in " ".join(history["notes"])
    assert run(objects, "object history", "deploy/api", "-o", "json").error["code"] == "log_damaged"
