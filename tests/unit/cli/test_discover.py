"""`holdfast cluster discover` with Rancher: which clusters it shows, registers, skips and refuses."""

import sys
from collections.abc import Iterator
from io import BytesIO, TextIOWrapper
from pathlib import Path
from typing import Any

import pytest

from builders.command_line import holdfast
from builders.messages import mentions
from builders.rancher_scene import SETTINGS, RancherScene, rancher_scene
from builders.specs import cluster_spec
from doubles.rancher.clusters import MANAGED
from doubles.rancher.rke1 import rke_settings
from doubles.rancher.state import TOKEN
from holdfast.cli.clusters.rancher_sign_in import TOKEN_VARIABLE as VARIABLE
from holdfast.cli.files.spec_file import load_cluster_spec
from holdfast.errors import PermanentError, TransientError


@pytest.fixture
def scene(tmp_path: Path) -> Iterator[RancherScene]:
    with rancher_scene(tmp_path) as made:
        yield made


def by_name(value: Any) -> dict[str, Any]:
    return {each["name"]: each for each in value["clusters"]}


def states(value: Any) -> list[tuple[str, str, str]]:
    return [(each["state"], each["name"], each["cluster_id"]) for each in value["clusters"]]


def test_all_rancher_clusters_are_registered_and_a_second_run_changes_nothing(scene: RancherScene) -> None:
    scene.add("c-m-1", "prod-1", settings=SETTINGS)
    scene.add("c-m-2", "Prod Köln 2", provider="k3s", version="v1.33.4+k3s1")
    scene.add("local", "local", provider="k3s", version="v1.33.4+k3s1")

    for options in (("--dry-run",), ("--dry-run", "--yes")):
        assert "Nothing was changed" in scene.discover(*options, on_prompt=pytest.fail).stdout
    assert not scene.services.clusters.list()
    assert not scene.writer.exists("holdfast/prod-1/kubernetes")

    result = scene.discover("--yes", "-o", "json")

    assert result.code == 0, result.stderr
    assert set(result.value) == {"rancher", "change", "clusters"}
    assert result.value["change"] == "done"
    assert states(result.value) == [
        ("created", "Prod Köln 2", "prod-koln-2"),
        ("created", "local", "local"),
        ("created", "prod-1", "prod-1"),
    ]
    spec = scene.services.clusters.get("prod-1")
    assert (spec.driver, spec.transport.kind, getattr(spec.transport, "via", "")) == ("rke2", "kubernetes", "pod")
    access = scene.services.credentials.kubernetes("holdfast/prod-1/kubernetes")
    assert access.server == f"{scene.rancher.url}/k8s/clusters/c-m-1"
    assert access.token is not None
    assert access.token.get_secret_value() == TOKEN
    schedule = scene.services.schedules.get("prod-1")
    assert schedule is not None
    assert schedule.expression == "cron(0 0/6 * * ? *)"
    assert TOKEN.partition(":")[2] not in result.stdout + result.stderr

    again = scene.discover("--yes", "-o", "json")

    assert (again.value["change"], {each["state"] for each in again.value["clusters"]}) == ("none", {"registered"})


def test_unsupported_clusters_are_listed_first_with_their_reasons(scene: RancherScene) -> None:
    scene.add("c-1", "on-amazon", provider="eks", version="v1.33.1-eks-1")
    scene.add("c-2", "cut-off", conditions={"Connected": ("False", "Cluster agent is not connected")})
    scene.add("c-3", "new-one", conditions={"Connected": ("", ""), "Ready": ("Unknown", "")})
    scene.add("c-5", "by-hand", provider="", version="v1.33.4")
    scene.add("c-6", "gone-in-between")
    scene.rancher.disconnected["c-6"] = 503
    scene.add("c-7", "good")

    result = scene.discover()

    assert result.code == 0, result.stderr
    lines = result.stdout.splitlines()
    assert [line.split()[1:3] for line in lines[1:6]] == [["left", "out"]] * 5
    assert lines[6].split()[:2] == ["good", "new"]
    for name, why in {
        "on-amazon": "Amazon manages its etcd",
        "cut-off": "Cluster agent is not connected",
        "new-one": "still being set up",
        "by-hand": "cluster file",
        "gone-in-between": "cluster agent disconnected",
    }.items():
        assert any(name in line and why in line for line in lines), (name, result.stdout)
    assert "nothing was changed" in lines[-1]
    assert scene.services.clusters.list() == []
    assert scene.writer.secrets == {}


def test_rke1_clusters_are_registered_too(scene: RancherScene) -> None:
    scene.add("c-abcde", "old-one", provider="rke", version="v1.30.14", driver="rancherKubernetesEngine")
    s3 = {"bucketName": "rke", "folder": "prod", "endpoint": "s3.example.com"}
    scene.rancher.objects[MANAGED]["c-abcde"]["spec"]["rancherKubernetesEngineConfig"] = rke_settings(s3=s3)
    scene.add("c-fghij", "made-by-rke", provider="rke", version="v1.30.14")
    result = scene.discover("--yes", "-o", "json")
    assert {each["state"] for each in result.value["clusters"]} == {"created"}, result.stderr
    assert "every 12 h; keeps 6, s3://rke/prod at s3.example.com" in scene.discover().stdout
    spec = scene.services.clusters.get("old-one")
    assert (spec.driver, spec.transport.kind, getattr(spec.transport, "via", "")) == ("rke1", "kubernetes", "pod")


def test_cluster_without_its_own_etcd_is_skipped(scene: RancherScene) -> None:
    scene.add("c-1", "lab", provider="k3s")
    scene.api.labels = {"node-role.kubernetes.io/control-plane": "true"}

    found = by_name(scene.discover("--yes", "-o", "json").value)

    assert found["lab"]["state"] == "left out"
    assert "SQLite" in found["lab"]["why"]


def test_clusters_own_snapshots_can_be_adopted(scene: RancherScene) -> None:
    scene.add("c-m-1", "prod-1", settings=SETTINGS)
    scene.add("c-m-2", "lab", settings={"etcd": {"disableSnapshots": True}})
    result = scene.discover("--adopt", "--yes")
    assert "adopts snapshots, 0 */6 * * * UTC" in result.stdout
    schedules = {each.id: each.schedule for each in scene.services.clusters.list()}
    assert {name: found and found.adopt for name, found in schedules.items()} == {"prod-1": True, "lab": False}


def test_any_answer_but_yes_changes_nothing(scene: RancherScene) -> None:
    scene.add("c-m-1", "prod-1", settings=SETTINGS)
    prompts: list[str] = []

    def person(question: str) -> str:
        prompts.append(question)
        return "no" if len(prompts) == 1 else "yes"

    refused = scene.discover(on_prompt=person)
    assert (refused.code, scene.services.clusters.list()) == (3, [])
    assert "discover_declined" in refused.stderr
    assert "0 */5 * * *; keeps 7, s3://rancher-snapshots/prod at s3.example.com" in refused.stderr
    (prompt,) = prompts
    assert scene.rancher.url in prompt
    assert "register 1 cluster" in prompt

    result = scene.discover(on_prompt=person)
    assert result.stdout == "1 cluster registered; to check one:\n  holdfast cluster check prod-1\n"
    assert [each.id for each in scene.services.clusters.list()] == ["prod-1"]


def test_clusters_with_the_same_name_get_distinct_stable_ids(scene: RancherScene) -> None:
    scene.add("c-m-1", "prod")
    scene.add("c-m-2", "Prod")
    long = "a-very-long-name-that-goes-on-and-on-until-nobody-reads-it"
    scene.add("c-m-3", long)

    found = states(scene.discover("--yes", "-o", "json").value)

    ids = {"prod-c-m-1", "prod-c-m-2", long[:48].strip("-")}
    assert {each for _, _, each in found} == ids
    scene.add("c-m-4", "prod")
    assert ("created", "prod", "prod-c-m-4") in states(scene.discover("--yes", "-o", "json").value)
    assert {each.id for each in scene.services.clusters.list()} == ids | {"prod-c-m-4"}


def test_id_of_a_cluster_with_another_transport_is_not_reused(scene: RancherScene) -> None:
    scene.services.clusters.put(cluster_spec("prod-1"), replace=True)
    scene.add("c-m-1", "prod-1")

    found = by_name(scene.discover("--yes", "-o", "json").value)

    assert found["prod-1"]["state"] == "left out"
    assert mentions(found["prod-1"]["why"], "already registered", "etcd")
    assert scene.services.clusters.get("prod-1") == cluster_spec("prod-1")


def test_cluster_registered_by_a_newer_release_is_not_overwritten(scene: RancherScene) -> None:
    scene.services.clusters.unreadable["prod-1"] = PermanentError("cluster_unreadable", "a field of tomorrow")
    scene.add("c-m-1", "prod-1")
    (found,) = scene.discover("--yes", "-o", "json").value["clusters"]
    assert (found["state"], "by a newer Holdfast" in found["why"]) == ("left out", True)
    assert scene.writer.secrets == {}


def test_manual_changes_are_kept_and_removed_clusters_are_shown(scene: RancherScene) -> None:
    scene.add("c-m-1", "prod-1")
    scene.add("c-m-2", "prod-2")
    scene.discover("--yes")
    changed = scene.services.clusters.get("prod-1").model_copy(update={"description": "ours", "schedule": None})
    scene.services.clusters.put(changed, replace=True)
    scene.rancher.objects[MANAGED]["c-m-1"]["spec"]["displayName"] = "renamed"
    del scene.rancher.objects[MANAGED]["c-m-2"]
    scene.add("c-m-3", "prod-3")

    result = scene.discover("--yes", "-o", "json")

    assert states(result.value) == [
        ("vanished", "prod-2", "prod-2"),
        ("created", "prod-3", "prod-3"),
        ("registered", "renamed", "prod-1"),
    ]
    assert scene.services.clusters.get("prod-1") == changed


def test_renew_token_updates_all_clusters(scene: RancherScene) -> None:
    scene.add("c-m-1", "prod-1")
    scene.discover("--yes")
    new = "token-other:bmV3"
    scene.rancher.tokens = {new: "2027-03-01T10:00:00Z"}

    reported = scene.discover("--yes", token=new)
    assert "its secret contains a different token" in reported.stdout
    assert "The token expires on 2027-03-01 10:00:00Z" in reported.stdout
    assert TOKEN in scene.writer.secrets["holdfast/prod-1/kubernetes"]

    assert scene.discover("--yes", "--renew-token", token=new).code == 0
    assert new in scene.writer.secrets["holdfast/prod-1/kubernetes"]
    assert "different token" not in scene.discover(token=new).stdout


def test_rancher_at_a_new_address_is_recognized_and_the_address_can_be_stored(scene: RancherScene) -> None:
    """Otherwise every cluster would be registered twice."""
    scene.add("c-m-7gq2x9zw", "prod-1")
    scene.add("c-abcde", "old-style")
    scene.add("local", "local")
    scene.discover("--yes")
    elsewhere = scene.rancher.url.replace("127.0.0.1", "localhost")

    seen = scene.discover("--rancher", elsewhere, "--yes", "-o", "json").value
    assert {(each["state"], each["key"]) for each in seen["clusters"]} == {("registered", "other")}

    assert scene.discover("--rancher", elsewhere, "--yes", "--renew-token").code == 0
    access = scene.services.credentials.kubernetes("holdfast/local/kubernetes")
    assert access.server == f"{elsewhere}/k8s/clusters/local"


def test_failed_registration_blocks_no_other_and_is_retried_next_time(scene: RancherScene) -> None:
    scene.add("c-m-1", "prod-1")
    scene.add("c-m-2", "prod-2")
    scene.services.schedules.fail("apply", TransientError("schedules_unavailable", "throttled"))

    result = scene.discover("--yes", "-o", "json")

    assert result.code == 1
    assert states(result.value) == [("failed", "prod-1", "prod-1"), ("created", "prod-2", "prod-2")]
    assert states(scene.discover("--yes", "-o", "json").value)[0] == ("created", "prod-1", "prod-1")


def test_cluster_files_can_be_written_for_git(scene: RancherScene, tmp_path: Path) -> None:
    scene.add("c-m-1", "prod-1", settings=SETTINGS)
    folder = tmp_path / "clusters"

    result = scene.discover("--write", str(folder), "--yes", "--image", "registry.example/busybox:1.36")

    assert result.code == 0, result.stderr
    assert scene.services.clusters.list() == []
    spec = load_cluster_spec(folder / "prod-1.yaml")
    assert getattr(spec.transport, "image", "") == "registry.example/busybox:1.36"
    assert holdfast("cluster", "apply", "-f", str(folder / "prod-1.yaml"), services=scene.services).code == 0
    text = (folder / "prod-1.yaml").read_text()
    (folder / "prod-1.yaml").write_text(f"# ours\n{text}")
    assert (
        by_name(scene.discover("--write", str(folder), "--yes", "-o", "json").value)["prod-1"]["state"] == "registered"
    )
    assert (folder / "prod-1.yaml").read_text() == f"# ours\n{text}"


def test_registered_cluster_keeps_its_id_and_fields_in_a_new_directory(scene: RancherScene, tmp_path: Path) -> None:
    scene.add("c-m-1", "prod-1")
    scene.discover("--yes", "--schedule", "15 3 * * *")
    scene.rancher.objects[MANAGED]["c-m-1"]["spec"]["displayName"] = "renamed"
    secrets = dict(scene.writer.secrets)

    assert scene.discover("--write", str(tmp_path / "new"), "--yes").code == 0

    assert load_cluster_spec(tmp_path / "new/prod-1.yaml") == scene.services.clusters.get("prod-1")
    assert scene.writer.secrets == secrets


@pytest.mark.parametrize(
    ("arguments", "code"),
    [
        (("--schedule", "every now and then"), "cron_invalid"),
        (("--image", "--privileged"), "usage"),
        (("--ca", "/nowhere.pem"), "rancher_ca_invalid"),
        (("--ca", __file__), "rancher_ca_invalid"),
        (("--credentials", "holdfast/rancher"), "secret_not_found"),
        (("--rancher", "http://rancher.example.com"), "rancher_url_invalid"),
    ],
)
def test_invalid_options_are_reported_before_contacting_rancher(
    scene: RancherScene, arguments: tuple[str, ...], code: str
) -> None:
    result = scene.discover(*arguments, "-o", "json")
    assert result.error["code"] == code
    assert scene.rancher.requests == []


def test_token_and_ca_can_come_from_a_secret(scene: RancherScene) -> None:
    scene.add("c-m-1", "prod-1")
    text = f'{{"token": "{TOKEN}", "ca": {scene.rancher.authority.certificate!r}}}'.replace("'", '"')
    scene.services.credentials.put("holdfast/rancher", text)

    result = scene.run("cluster", "discover", "--rancher", scene.rancher.url, "--credentials", "holdfast/rancher")

    assert result.code == 0, result.stderr
    assert "prod-1" in result.stdout


@pytest.mark.parametrize(
    ("text", "code"),
    [
        (f"\ufeffAuthorization: Bearer {TOKEN}\r\n", ""),
        (f"Access Key: token-x7k2p\nSecret Key: c2V\nBearer Token: {TOKEN}\n", ""),
        ("", "rancher_token_missing"),
        ("token-x7k2p", "secret_malformed"),
    ],
)
def test_pasted_token_can_be_piped_in(
    scene: RancherScene, monkeypatch: pytest.MonkeyPatch, text: str, code: str
) -> None:
    scene.add("c-m-1", "prod-1")
    monkeypatch.delenv(VARIABLE, raising=False)
    monkeypatch.setattr(sys, "stdin", TextIOWrapper(BytesIO(text.encode())))
    where = ("--rancher", scene.rancher.url, "--ca", str(scene.ca))

    result = holdfast("cluster", "discover", *where, "-o", "json", services=scene.services)

    assert (result.error["code"] if result.code else "") == code
    assert "c2V" not in result.stderr


def test_token_is_prompted_for_on_a_terminal(scene: RancherScene, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delenv(VARIABLE, raising=False)
    where = ("--rancher", scene.rancher.url, "--ca", str(scene.ca))

    result = holdfast(
        "cluster", "discover", *where, services=scene.services, on_prompt=lambda _: "yes", hidden_input=TOKEN
    )

    assert (result.code, "no Rancher clusters" in result.stdout) == (0, True)
