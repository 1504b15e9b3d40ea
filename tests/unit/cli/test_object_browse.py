"""`holdfast object list`, `get` and `diff`."""

import base64
import json
import random
from typing import Any

import pytest
import yaml

from builders.bolt_writer import put
from builders.command_line import holdfast
from builders.live_cluster import MemoryApiServer, live_cluster
from builders.object_backups import (
    ENCRYPTION_CONFIG,
    RestrictedBucket,
    add_bundles,
    back_up,
    backups_of,
    config_map,
    reveal_records,
    snapshot_of,
)
from builders.services import MemoryServices, services_with
from builders.single_backup import convert_to_gzip, tamper_with_manifest
from builders.stored_objects import DATA, api_objects
from holdfast.adapters.transports.cluster_api import ApiResponse, Body, Method
from holdfast.catalogue.catalog import load_manifest
from holdfast.catalogue.damage import load_damage
from holdfast.common.naming import bundle_key
from holdfast.errors import DamagedError, RefusedError
from holdfast.objects.encryption_keys import keyring_from_bundles
from holdfast.objects.stored_backup import open_backup

OLD, NEW = (str(DATA / f"kubeadm-134-{name}.db.zst") for name in "ab")
SECRET = next(each for each in api_objects().values() if each["metadata"]["name"] == "door-code")
CONFIG = ENCRYPTION_CONFIG.read_bytes()


def run(services: MemoryServices, command: str, *arguments: str) -> Any:
    """Return the JSON result, or the error's code."""
    result = holdfast("object", command, "prod-1", *arguments, "-o", "json", services=services)
    assert not (result.code and result.stdout)
    return result.error["code"] if result.code else result.value


def test_a_backup_reads_like_its_snapshot_file() -> None:
    services, (old, new) = backups_of("a", "b")
    convert_to_gzip(services, old)
    for selection in ((), ("-n", "harbour", "-l", "tier"), ("--kind", "moorings", "--count")):
        assert run(services, "list", old, *selection) == holdfast("snapshot", "list", OLD, *selection, "-ojson").value
    assert run(services, "diff", old, new) == holdfast("snapshot", "diff", OLD, NEW, "-ojson").value
    terminating = run(services, "get", old, "ns/old-jetty", "--show-managed-fields")
    assert terminating == api_objects()[terminating["metadata"]["resourceVersion"]]
    assert "Namespace/old-jetty" in holdfast("object", "list", "prod-1", old, "--kind", "ns", services=services).stdout


def test_only_the_frame_with_the_object_is_fetched() -> None:
    services, chance = services_with(), random.Random(28)
    filler = [put(number, b"/filler/%d" % number, chance.randbytes(1 << 20)) for number in range(3, 15)]
    backup = back_up(services, snapshot_of(config_map(2, "web"), *filler))
    bucket = RestrictedBucket.install(services)
    assert run(services, "diff", backup, backup)["changes"] == []
    assert bucket.fetched.total() < 20_000
    assert run(services, "get", backup, "cm/web")["metadata"]["name"] == "web"
    assert bucket.fetched.total() < 5 << 20


def test_damaged_and_foreign_values_are_reported_and_stop_nothing() -> None:
    services = services_with()
    damaged, foreign = put(3, b"/registry/pods/shop/cut", b"k8s\0\x0a\x7f"), put(4, b"/bootstrap/1", b"\xff")
    backup = back_up(services, snapshot_of(config_map(2, "web"), damaged, foreign))
    found = run(services, "list", backup)
    assert (found["counts"], found["other_keys"]) == ({"ConfigMap": 1}, ["/bootstrap/1"])
    assert [each["key"] for each in found["unreadable"]] == ["/registry/pods/shop/cut"]
    assert run(services, "get", backup, "pod/cut") == "object_damaged"
    assert load_damage(services.reader, "prod-1", backup) is None


def test_a_forged_manifest_is_refused() -> None:
    services, (backup,) = backups_of("a")
    tamper_with_manifest(services, backup, warnings=["forged"])
    assert run(services, "list", backup) == "manifest_signature_invalid"


def test_a_secret_is_revealed_only_with_a_record() -> None:
    services, (backup,) = backups_of("a")
    bucket = RestrictedBucket.install(services, denied="/reveals/")
    assert set(run(services, "get", backup, "secret/door-code")["data"].values()) == {"***"}
    assert run(services, "get", backup, "secret/door-code", "--reveal") == "reveal_denied"
    bucket.denied = ""
    assert run(services, "get", backup, "secret/door-code", "--reveal")["data"] == SECRET["data"]
    (record,) = reveal_records(services)
    assert (record["by"], record["subject"]) == (services.identity.caller(), "/registry/secrets/harbour/door-code")


@pytest.mark.parametrize(
    "path",
    [
        "etc/kubernetes/enc/enc.yaml",
        "var/lib/rancher/k3s/server/cred/encryption-config.json",
        "static-pod-resources/kube-apiserver-pod-9/secrets/encryption-config/encryption-config",
    ],
)
def test_the_keys_in_any_bundle_decrypt_on_request(path: str) -> None:
    services, (backup,) = backups_of("d")
    config = CONFIG if path.endswith(".yaml") else json.dumps(yaml.safe_load(CONFIG)).encode()
    add_bundles(services, backup, n1={"notes": b"see the EncryptionConfiguration"}, n2={path: config})
    assert run(services, "get", backup, "secret/door-code") == "object_encrypted"
    assert reveal_records(services) == []
    assert set(run(services, "get", backup, "secret/door-code", "--decrypt")["data"].values()) == {"***"}
    assert [each["action"] for each in reveal_records(services)] == ["decrypt"]
    assert run(services, "get", backup, "secret/door-code", "--reveal")["data"] == SECRET["data"]


def test_the_keys_of_a_control_plane_in_pods_are_found_in_its_secrets() -> None:
    services, (backup,) = backups_of("d")
    secrets = {"kind": "List", "items": [{"kind": "Secret", "data": {"config": base64.b64encode(CONFIG).decode()}}]}
    add_bundles(services, backup, admin={"secrets.yaml": yaml.safe_dump(secrets).encode()})
    assert run(services, "get", backup, "secret/door-code", "--reveal")["data"] == SECRET["data"]


def test_a_key_that_is_not_in_the_bundle_affects_only_its_objects() -> None:
    services, (backup,) = backups_of("d")
    add_bundles(services, backup, n1={"enc.yaml": CONFIG.replace(b"chain-1", b"chain-2")})
    listed = run(services, "list", backup, "--kind", "secret", "--decrypt")["objects"]
    assert {each["encryption"] for each in listed} == {None, "aesgcm:chain-1"}
    assert run(services, "get", backup, "mooring/east-1", "--decrypt") == "object_key_missing"
    found = run(services, "get", backup, "mooring/east-1", "--encryption-config", str(ENCRYPTION_CONFIG))
    assert found["spec"]["ropes"] == 3


def test_an_altered_or_forbidden_bundle_is_refused() -> None:
    services, (backup,) = backups_of("d")
    add_bundles(services, backup, n1={"enc.yaml": CONFIG})
    services.secrets_writer.put(bundle_key("prod-1", backup, "n1"), b"other")
    assert run(services, "list", backup, "--decrypt") == "object_sha256_mismatch"
    with pytest.raises(RefusedError, match="encryption_keys_denied"):
        keyring_from_bundles(RestrictedBucket("bundle"), load_manifest(services.reader, "prod-1", backup)[0])


def test_the_running_cluster_compares_like_a_backup_of_it() -> None:
    services, (same, other) = backups_of("a", "b")
    live_cluster(services, api_objects().values())
    unchanged = run(services, "diff", same, "live")
    assert (unchanged["changes"], unchanged["unreadable"], unchanged["complete"]) == ([], [], True)
    for selection in (
        (),
        ("-n", "lighthouse", "--kind", "secret"),
        ("-l", "tier"),
        ("-n", "ferry", "--kind", "ns"),
        ("-n", "lighthouse", "-n", "harbour", "--kind", "all,secret"),
        ("-n", "*r*", "--exclude-namespace", "ferry", "--exclude-kind", "pod"),
    ):
        found = run(services, "diff", other, "live", *selection)
        assert found["changes"]
        assert found == run(services, "diff", other, same, *selection) | {"identical": 0}


class WithoutSecrets(MemoryApiServer):
    def request(self, method: Method, path: str, body: Body | None = None) -> ApiResponse:
        return ApiResponse(403, {}) if "/secrets" in path else super().request(method, path, body)


def test_encrypted_objects_and_forbidden_kinds_are_not_reported_as_removed() -> None:
    services, (backup,) = backups_of("d")
    live_cluster(services, api_objects().values())
    arguments = (backup, "live", "-n", "harbour", "--kind", "secret")
    changes = run(services, "diff", *arguments)["changes"]
    assert {(each["change"], each["fields"]) for each in changes} == {("changed", None)}
    services.api_server = WithoutSecrets(api_objects().values())
    found = run(services, "diff", *arguments)
    assert (found["changes"], [each["key"] for each in found["unreadable"]]) == ([], ["/api/v1/secrets"])


def test_a_selector_does_not_hide_that_an_encrypted_object_was_removed() -> None:
    services, key = services_with(), "/registry/secrets/shop/login"
    old = back_up(services, snapshot_of(config_map(2, "web"), put(3, key.encode(), b"k8s:enc:aescbc:v1:key1:x")))
    new = back_up(services, snapshot_of(config_map(4, "web")))
    live_cluster(services, api_objects().values())
    for other in (new, "live"):
        found = run(services, "diff", old, other, "-n", "shop", "-l", "tier")
        assert [each["key"] for each in found["unreadable"]] == [key]


def test_a_live_object_that_is_damaged_in_the_backup_is_not_reported_as_added() -> None:
    services, key = services_with(), "/registry/secrets/harbour/door-code"
    backup = back_up(services, snapshot_of(put(2, key.encode(), b"k8s\0\x0a\x7f")))
    live_cluster(services, api_objects().values())
    found = run(services, "diff", backup, "live", "-n", "harbour", "--kind", "secret")
    assert [each["key"] for each in found["unreadable"]] == [key]
    assert "door-code" not in [each["name"] for each in found["changes"]]


def test_keys_that_the_api_server_does_not_serve_are_not_reported_as_removed() -> None:
    policy = {"apiVersion": "projectcalico.org/v3", "kind": "IPPool", "metadata": {"name": "pool"}}
    keys = ["/calico/ipam/v2/host/n1/ipv4/block/192.0.2.0-26", "/calico/resources/v3/projectcalico.org/ippools/pool"]
    services = services_with()
    records = put(2, keys[0].encode(), b"{}"), put(3, keys[1].encode(), json.dumps(policy).encode())
    backup = back_up(services, snapshot_of(*records))
    live_cluster(services, [])
    found = run(services, "diff", backup, "live")
    assert (found["changes"], found["other_keys"], found["complete"]) == ([], keys, False)


def test_a_secret_with_a_damaged_kind_stays_masked() -> None:
    services, value = services_with(), json.dumps(SECRET | {"kind": "Secrdt"}).encode()
    backup = back_up(services, snapshot_of(put(2, b"/registry/secrets/harbour/door-code", value)))
    assert set(run(services, "get", backup, "secret/door-code")["data"].values()) == {"***"}


def test_list_reports_a_namespace_that_the_backup_lacks() -> None:
    services = services_with()
    backup = back_up(services, snapshot_of(config_map(2, "web")))
    assert run(services, "list", backup, "-n", "shop,shpo")["missing_namespaces"] == ["shpo"]
    shown = holdfast("object", "list", "prod-1", backup, "-n", "shop,shpo", services=services).stdout
    assert "warning: no namespace matches shpo" in shown


def test_a_corrupt_frame_marks_its_backup_and_later_commands_warn() -> None:
    services = services_with()
    old, new = (back_up(services, snapshot_of(config_map(2, "web"))) for _ in range(2))
    key = load_manifest(services.reader, "prod-1", new)[0].snapshot.key
    stored = bytearray(services.bucket.read(key))
    stored[len(stored) // 2] ^= 1
    services.bucket.put(key, bytes(stored))
    assert holdfast("object", "list", "prod-1", new, services=services).code
    assert [bool(load_damage(services.reader, "prod-1", each)) for each in (old, new)] == [False, True]
    found = run(services, "diff", old, new)
    assert (found["complete"], found["damaged_backups"]) == (False, [new])
    for command in (("diff", "prod-1", old, new), ("list", "prod-1", new), ("get", "prod-1", new, "cm/web")):
        assert f"backup {new} is marked as damaged" in holdfast("object", *command, services=services).stderr


def test_a_wrong_position_in_the_index_does_not_mark_the_backup() -> None:
    services = services_with()
    backup = back_up(services, snapshot_of(config_map(2, "web")))
    with open_backup(services, "prod-1", backup, report_frames=True) as snapshot, pytest.raises(DamagedError):
        snapshot.source.read(snapshot.source.size, 1)
    assert load_damage(services.reader, "prod-1", backup) is None


class Failing(MemoryApiServer):
    paths: tuple[str, ...] = ("/configmaps",)

    def request(self, method: Method, path: str, body: Body | None = None) -> ApiResponse:
        return ApiResponse(500, {}) if any(each in path for each in self.paths) else super().request(method, path, body)


def test_a_kind_that_the_server_fails_to_list_is_unreadable_unless_the_server_is_down() -> None:
    services = services_with()
    backup = back_up(services, snapshot_of(config_map(2, "web")))
    live_cluster(services, api_objects().values())
    services.api_server = server = Failing(api_objects().values())
    arguments = (backup, "live", "-n", "shop", "--kind", "cm")
    found = run(services, "diff", *arguments)
    assert (found["changes"], [each["key"] for each in found["unreadable"]]) == ([], ["/api/v1/configmaps"])
    server.paths = ("/namespaces",)
    assert run(services, "diff", *arguments) == "kubernetes_unreachable"
