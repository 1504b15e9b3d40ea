"""OpenShift's own kinds in a backup: they can be shown, compared, extracted and restored, with credentials masked."""

from pathlib import Path

import pytest
import yaml

from builders.bolt_writer import put
from builders.command_line import CliResult, holdfast
from builders.http_api import ANNA, HttpApi
from builders.object_backups import back_up, config_map, reveal_records, snapshot_of
from builders.object_restores import scene_with, stored_object
from builders.services import services_with
from builders.stored_objects import openshift_objects
from holdfast.models.access import AccessSpec

CANARY = "canary"  # every credential in the samples starts with it
ROUTE = "/openshift.io/routes/shop/web"
TOKENS = "/openshift.io/oauth/accesstokens"


class Scene:
    """Two backups. In the later one, a Route has a new key and the other objects are gone."""

    def __init__(self) -> None:
        values = {key: value for key, (value, _) in openshift_objects().items()}
        values |= {f"{TOKENS}/canary-damaged": b"garbage", f"{TOKENS}/canary-encrypted": b"k8s:enc:aescbc:v1:1:\x01"}
        records = [put(revision, key.encode(), value) for revision, (key, value) in enumerate(values.items(), 3)]
        rotated = put(99, ROUTE.encode(), values[ROUTE].replace(b"canary-route", b"canary-other"))
        self.services = services_with()
        self.old = back_up(self.services, snapshot_of(config_map(2, "a"), *records))
        self.new = back_up(self.services, snapshot_of(config_map(2, "a"), rotated))

    def run(self, command: str, *arguments: str) -> CliResult:
        return holdfast("object", command, "prod-1", *arguments, services=self.services)


@pytest.fixture(scope="module")
def scene() -> Scene:
    return Scene()


@pytest.mark.parametrize("key", openshift_objects())
def test_get_shows_no_credential(scene: Scene, key: str) -> None:
    obj = openshift_objects()[key][1]
    result = scene.run("get", scene.old, f"{obj['kind']}/{obj['metadata']['name']}", "-o", "json")
    assert result.value.keys() == obj.keys()
    assert CANARY not in result.stdout
    assert ("--reveal" in result.stderr) is (CANARY in str(obj))


def test_list_diff_and_find_show_no_token(scene: Scene) -> None:
    listed = scene.run("list", scene.old, "-o", "json")
    compared = scene.run("diff", scene.old, scene.new, "-o", "json")
    found = scene.run("find", "*", "-o", "json")
    assert len({each["name"] for each in listed.value["objects"] if each["kind"] == "OAuthAccessToken"}) == 2
    assert [each["fields"] for each in compared.value["changes"] if each["change"] == "changed"] == [["spec.tls.key"]]
    assert "OAuthClient" in found.stdout
    assert not any(CANARY in each.stdout + each.stderr for each in (listed, compared, found))


def test_extract_keeps_the_difference_between_empty_and_absent(scene: Scene, tmp_path: Path) -> None:
    """Without `triggers`, OpenShift adds a trigger; without `nodeSelector`, it applies the cluster's default."""
    result = scene.run("extract", scene.old, "dc/manual", "bc/web", "-n", "shop", "--reveal", "-o", str(tmp_path))
    assert result.code == 0, result.stdout + result.stderr
    specs = {each["kind"]: each.get("spec") for each in map(yaml.safe_load, map(Path.read_text, tmp_path.iterdir()))}
    assert (specs["DeploymentConfig"]["triggers"], specs["BuildConfig"]["nodeSelector"]) == ([], {})


def test_an_admin_can_reveal_any_kind_over_http() -> None:
    scene = Scene()
    scene.services.access.put(AccessSpec.model_validate({"people": [{"name": "a", "roles": ["admin"], "iam": [ANNA]}]}))
    api, backup = HttpApi(scene.services), f"/clusters/prod-1/backups/{scene.old}"
    client = {"kind": "oauthclient", "name": "console"}
    assert api.get(f"{backup}/object", **client).value["object"]["secret"] == "***"
    assert api.post(f"{backup}/reveals", client).value["object"]["secret"] == "canary-client"
    assert [each["subject"] for each in reveal_records(scene.services)] == ["/openshift.io/oauth/clients/console"]


@pytest.mark.parametrize("key", [ROUTE, "/openshift.io/templates/shop/web", "/openshift.io/groups/ops"])
def test_a_restore_recreates_the_object_with_its_credentials(key: str) -> None:
    value, obj = openshift_objects()[key]
    kind, namespace, name = obj["kind"], obj["metadata"].get("namespace", ""), obj["metadata"]["name"]
    served_kind = stored_object(obj["apiVersion"], kind, "other", namespace=namespace)
    cluster = scene_with(served_kind, values={key: value})
    assert cluster.restore(names=(f"{kind}/{name}",)).status == "succeeded"
    restored = cluster.api.objects[kind, namespace, name]
    assert all(restored[field] == obj[field] for field in obj.keys() - {"metadata", "status"})
