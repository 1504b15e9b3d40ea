"""What a copy holds back, who may make one, and the terms of a selection that match nothing."""

import re
from pathlib import Path
from typing import Any

import pytest

from builders.command_line import holdfast
from builders.http_api import ANNA, HttpApi
from builders.live_cluster import Object
from builders.object_restores import ObjectScene, scene_with, stored_object
from builders.single_backup import CLUSTER
from holdfast.errors import RefusedError
from holdfast.formats.kubernetes.etcd_key import ParsedKey
from holdfast.models.access import AccessSpec
from holdfast.models.continuous import RecoveryTarget
from holdfast.models.object_restore import ObjectRequest
from holdfast.models.restore import ChangeRequest
from holdfast.objects.rules.candidates import Candidate
from holdfast.objects.rules.outside import why_held_back
from holdfast.restore.objects.source_access import record_source_access, require_source_access

COPY = ("--into-namespace", "shop=copy")


def deployment(name: str, **container: Any) -> Object:
    return stored_object("apps/v1", "Deployment", name, spec={"template": {"spec": {"containers": [container]}}})


@pytest.mark.parametrize(
    ("resource", "stored", "is_held"),
    [
        ("targetgroupbindings.elbv2.k8s.aws", {}, True),
        ("nodeclaims.karpenter.sh", {}, True),
        ("nodepools.karpenter.sh", {}, False),
        ("dbinstances.rds.services.k8s.aws", {}, True),
        ("instances.rds.aws.upbound.io", {}, True),
        ("providerconfigs.aws.m.upbound.io", {}, False),
        ("buckets.s3.aws.crossplane.io", {"spec": {"forProvider": {}}}, True),
        ("databases.shop.example", {"spec": {"compositionRef": {}}}, True),
        ("databases.shop.example", {"spec": {}}, False),
        ("deployments", deployment("dns", image="registry.example/external-dns:v1"), True),
        ("deployments", deployment("dns", image="registry.example/mirror", args=["--txt-owner-id=a"]), True),
        ("deployments", deployment("web", image="registry.example/external-dns/web"), False),
    ],
)
def test_what_acts_outside_the_cluster_is_held_back_from_a_copy_only(
    resource: str, stored: Object, is_held: bool
) -> None:
    candidate = Candidate(ParsedKey(resource, "", "a"), "Any", stored=stored)
    assert bool(why_held_back(candidate, ObjectRequest(all_namespaces=True, from_cluster=CLUSTER))) is is_held
    assert not why_held_back(candidate, ObjectRequest(all_namespaces=True))


@pytest.fixture(scope="module")
def shop() -> ObjectScene:
    return scene_with(
        stored_object("v1", "ConfigMap", "web", metadata={"labels": {"tier": "web"}}),
        stored_object("v1", "Secret", "login"),
        stored_object("cloud.example/v1", "Bucket", "images", spec={"forProvider": {}}),
        *(stored_object("shop.example/v1", f"Widget{letter}", "a") for letter in "ABCDEFGHIJ"),
    )


def plan(scene: ObjectScene, *arguments: str) -> tuple[dict[str, str], list[tuple[str, str]]]:
    command = ("object", "restore", CLUSTER, "latest", *arguments, "--dry-run", "-o", "json")
    found = holdfast(*command, services=scene.services).value["plan"]
    actions = {each["kind"]: each["action"] for each in found["objects"]["items"]}
    return actions, [(each["code"], each["text"]) for each in found["findings"]]


def test_a_copy_holds_a_cloud_resource_back_until_it_is_named_or_the_source_is_gone(shop: ObjectScene) -> None:
    actions, findings = plan(shop, *COPY)
    assert (actions["Bucket"], "1 Bucket.cloud.example" in dict(findings)["held_back"]) == ("skip", True)
    assert [plan(shop, *COPY, each)[0]["Bucket"] for each in ("bucket/images", "--source-gone")] == ["create"] * 2
    assert shop.results(shop.restore(into_namespace={"shop": "rehearsal"}))["Bucket/images"].result == "skipped"


def test_the_plan_of_a_copy_lists_every_custom_kind_that_it_writes(shop: ObjectScene) -> None:
    text = dict(plan(shop, *COPY)[1])["copy_is_active"]
    assert [letter for letter in "ABCDEFGHIJ" if f"1 Widget{letter}.shop.example" not in text] == []


def test_a_finished_pipeline_runs_again_only_if_it_is_named() -> None:
    finished = stored_object("ci.example/v1", "Pipeline", "old", status={"completionTime": "2025-01-01T00:00:00Z"})
    scene = scene_with(finished, stored_object("ci.example/v1", "Pipeline", "new", status={}))
    planned = scene.plan(into_namespace={"shop": "copy"}, source_gone=True)
    assert [planned[f"Pipeline/{each}"].action for each in ("old", "new")] == ["skip", "create"]
    assert scene.plan(names=("pipeline/old",))["Pipeline/old"].action == "create"


@pytest.mark.parametrize(("role", "status", "records"), [("restorer", 403, 0), ("admin", 202, 1)])
def test_a_copy_into_a_namespace_needs_the_permission_to_reveal_secrets(role: str, status: int, records: int) -> None:
    scene = scene_with(stored_object("v1", "Secret", "login"))
    scene.services.access.put(AccessSpec.model_validate({"people": [{"name": "anna", "roles": [role], "iam": [ANNA]}]}))
    body = {"backup": scene.backup, "objects": {"into_namespace": {"shop": "sandbox"}}}
    assert HttpApi(scene.services).post(f"/clusters/{CLUSTER}/restores", body).status == status
    assert len(list(scene.services.bucket.list(f"{CLUSTER}/reveals/"))) == records
    from_console = scene.execute(ChangeRequest.model_validate(body | {"cluster": CLUSTER}))
    assert (from_console.error and from_console.error.code, scene.api.writes) == ("reveal_denied", [])


def test_the_record_for_a_copy_from_the_log_still_counts_once_the_point_is_merged(shop: ObjectScene) -> None:
    objects = ObjectRequest(into_namespace={"shop": "copy"})
    request = ChangeRequest(cluster=CLUSTER, target=RecoveryTarget(newest=True), objects=objects)
    merged = request.model_copy(update={"backup": shop.backup})
    with pytest.raises(RefusedError, match="reveal_denied"):
        require_source_access(shop.services, merged, "from-log")
    record_source_access(shop.services, request, "from-log")
    require_source_access(shop.services, merged, "from-log")


@pytest.mark.parametrize(
    "command",
    [
        "restore prod-1 latest -A --dry-run",
        "extract prod-1 latest -A -o FOLDER",
        "list prod-1 latest",
        "diff prod-1 latest latest",
        "diff prod-1 latest live",
        "find prod-1 web",
    ],
)
def test_every_command_reports_the_terms_that_match_nothing(shop: ObjectScene, tmp_path: Path, command: str) -> None:
    terms = "--exclude-namespace Shop,kube-* --exclude-kind secret,job --kind cm,deploy"
    words = f"{command} {terms}".replace("FOLDER", str(tmp_path)).split()
    lines = holdfast("object", *words, services=shop.services, columns=300).stdout.splitlines()
    reported = [line.partition(" matches nothing")[0].split()[-2:] for line in lines if "matches nothing" in line]
    assert sorted(reported) == [["--exclude-kind", "job"], ["--exclude-namespace", "Shop"], ["--kind", "deploy"]]


@pytest.mark.parametrize("command", ["restore prod-1 latest -A --dry-run", "list prod-1 latest"])
def test_a_label_that_no_object_has_is_reported_even_if_it_is_excluded(shop: ObjectScene, command: str) -> None:
    shown = holdfast("object", *command.split(), "-l", "!canry,tier notin (web,bd)", services=shop.services).stdout
    assert re.findall(r"label (\S+) matches nothing", shown) == ["canry", "tier=bd"]


def test_a_namespace_that_matches_nothing_is_reported_next_to_a_named_object(shop: ObjectScene) -> None:
    assert "--namespace shpo" in dict(plan(shop, "cm/web", "-n", "shop,shpo")[1])["selection_unmatched"]


def test_the_api_reports_an_exclusion_that_matches_nothing(shop: ObjectScene) -> None:
    path = f"/clusters/{CLUSTER}/backups/{shop.backup}"
    for each in (f"{path}/objects", f"{path}/changes/{shop.backup}"):
        assert HttpApi(shop.services).get(each, exclude_namespace="shpo").value["unmatched"] == [
            "--exclude-namespace shpo"
        ]
