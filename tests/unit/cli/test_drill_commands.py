"""`holdfast drill`."""

import json
import re
from datetime import timedelta
from functools import partial
from http.server import SimpleHTTPRequestHandler
from pathlib import Path

import pytest

from builders.command_line import CliResult, holdfast
from builders.drill_scene import AMD64, ARM64, DrillScene, drill_scene, etcd_release, sha256, snapshot_of, tar_gz
from builders.drills import drill_record
from builders.https_server import https_server
from builders.object_backups import RestrictedBucket
from builders.services import START
from builders.single_backup import CLUSTER
from holdfast.catalogue.drill_records import write_record
from holdfast.catalogue.rules.drill_record_key import record_key
from holdfast.models.drill import DrillResult
from holdfast.runtime.workstation.etcd_binaries import etcd_version
from holdfast_emulator.pki import issue_ca


@pytest.fixture
def scene(tmp_path: Path) -> DrillScene:
    return drill_scene(tmp_path)


def drill(scene: DrillScene, *arguments: str) -> CliResult:
    return holdfast("drill", *arguments, "-o", "json", services=scene.services)


def add_etcd(scene: DrillScene, version: str, content: bytes, checksum: str | None = None) -> CliResult:
    file = scene.runner.work_dir / "download (1).tar.gz"
    file.write_bytes(content)
    return drill(scene, "tools", "add", "etcd", version, "--file", str(file), "--sha256", checksum or sha256(content))


def test_a_drill_on_this_machine_is_listed_and_shown(scene: DrillScene, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(scene.runner.work_dir)
    record = drill(scene, "run", CLUSTER, "--here", "--work-dir", ".").value["drill"]
    assert (record["result"], record["reason"], record["backup_id"]) == ("passed", "newest", scene.backup)
    assert record["started_by"] == scene.services.identity.caller()
    for typed in ("latest", record["drill_id"][-6:], f" {CLUSTER}-{record['drill_id'].lower()} "):
        assert drill(scene, "show", CLUSTER, typed).value["drill"] == record
    assert sha256(drill(scene, "show", CLUSTER, "--log").value["log"].encode()) == record["log_sha256"]
    assert record["drill_id"] in holdfast("drill", "list", services=scene.services).stdout
    assert "not checked: readyz" in holdfast("drill", "show", CLUSTER, services=scene.services).stdout


@pytest.mark.parametrize(("result", "code"), [("passed", 0), ("failed", 1), ("inconclusive", 3)])
def test_the_exit_code_follows_the_result(scene: DrillScene, result: DrillResult, code: int) -> None:
    def finish() -> None:
        ((name, payload),) = scene.services.drills.payloads.items()
        assert json.loads(payload)["reason"] == "named"
        drill_id = name.removeprefix(f"{CLUSTER}-")
        write_record(scene.services.writer, drill_record(CLUSTER, scene.backup, START, result, drill_id=drill_id))

    ended = holdfast("drill", "run", CLUSTER, scene.backup, "--wait", services=scene.services, while_waiting=[finish])
    assert (ended.code, result in ended.stdout) == (code, True)


def test_a_drill_without_a_record_is_running_or_aborted(scene: DrillScene) -> None:
    drill_id = drill(scene, "run", CLUSTER).value["drill"]["drill_id"]
    assert drill(scene, "show", CLUSTER, drill_id).error["code"] == "drill_running"
    scene.services.drills.stop(f"{CLUSTER}-{drill_id}", "a test")
    assert drill(scene, "show", CLUSTER, drill_id).error["code"] == "run_aborted"


@pytest.mark.parametrize(
    ("command", "code"),
    [
        ("run other", "cluster_unknown"),
        ("run prod-1 20200101T000000Z-r-000000", "backup_unknown"),
        ("run prod-1 --timeout 5", "usage"),
        ("list other", "cluster_unknown"),
        ("show prod-1", "drill_unknown"),
        ("show prod-1 ../x", "drill_unknown"),
        ("tools add etcd 3.5 --mirror not-a-url", "usage"),
        ("tools add etcd 3.5.21 --mirror not-a-url", "drill_tool_invalid"),
    ],
)
def test_invalid_input_is_reported_and_starts_nothing(scene: DrillScene, command: str, code: str) -> None:
    assert (drill(scene, *command.split()).error["code"], scene.services.drills.payloads) == (code, {})


def test_a_record_is_signed_and_cannot_be_changed(scene: DrillScene) -> None:
    record, bucket = scene.run(), scene.services.bucket
    assert re.search(r"record +signed", holdfast("drill", "show", CLUSTER, services=scene.services).stdout)
    bucket.put(record_key(record), bucket.read(record_key(record)).replace(b'"test"', b'"lambda"'))
    assert "changed after it was signed" in drill(scene, "show", CLUSTER).error["message"]


def test_an_earlier_record_is_shown_as_unsigned(scene: DrillScene) -> None:
    write_record(scene.services.writer, drill_record(CLUSTER, scene.backup, START))
    assert re.search(r"record +unsigned", holdfast("drill", "show", CLUSTER, services=scene.services).stdout)


def test_drills_are_listed_newest_first_and_a_renamed_record_is_rejected(scene: DrillScene) -> None:
    old, new = (drill_record(CLUSTER, scene.backup, START + timedelta(days=day)) for day in (0, 400))
    write_record(scene.services.writer, old)
    scene.services.bucket.put(record_key(new), old.model_dump_json().encode())
    assert [each["drill_id"] for each in drill(scene, "list", CLUSTER).value["drills"]] == [new.drill_id, old.drill_id]
    assert drill(scene, "show", CLUSTER, "20").error["code"] == "id_ambiguous"
    assert drill(scene, "show", CLUSTER).error["code"] == "drill_record_unreadable"


def test_a_data_folder_takes_the_tools_of_its_own_machine(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("platform.machine", lambda: "aarch64")
    content = tar_gz({f"etcd-v3.5.21-linux-arm64/{name}": ARM64 for name in ("etcd", "etcdutl")})
    (tmp_path / "release").write_bytes(content)
    line = f"drill tools add etcd 3.5.21 --file {tmp_path}/release --sha256 {sha256(content)} --data {tmp_path}/data"
    result = holdfast(*line.split())
    assert "for linux-arm64 added" in result.stdout, result.stderr


def test_macos_is_not_offered_programs_for_linux(scene: DrillScene, monkeypatch: pytest.MonkeyPatch) -> None:
    add_etcd(scene, etcd_version(), etcd_release(etcd_version()))
    monkeypatch.setattr("platform.system", lambda: "Darwin")
    error = scene.run(search_path=()).error
    assert error is not None
    assert (error.code, error.hint.endswith("for Darwin on PATH")) == ("drill_tool_missing", True)


def test_a_drill_refuses_an_etcd_binary_that_was_modified_in_the_bucket(scene: DrillScene) -> None:
    version, bucket = etcd_version(), scene.services.drill_tools
    assert f"tools add etcd {version}" in holdfast("drill", "tools", "list", services=scene.services).stdout
    tool = add_etcd(scene, f"v{version}", etcd_release(version)).value["tool"]
    assert drill(scene, "tools", "list").value == {"tools": [tool], "missing": []}
    assert scene.run(search_path=()).result == "passed"
    bucket.put(next(bucket.list("")).key, etcd_release(version, AMD64))
    record = drill(scene, "run", CLUSTER, "--here").value["drill"]
    assert (record["result"], record["error"]["code"]) == ("inconclusive", "drill_tool_checksum_mismatch")


@pytest.mark.parametrize(
    ("content", "checksum", "code"),
    [
        pytest.param(etcd_release("3.5.21", AMD64), "0" * 64, "drill_tool_checksum_mismatch", id="checksum"),
        pytest.param(etcd_release("3.5.21", AMD64), "abc", "drill_tool_invalid", id="short checksum"),
        pytest.param(etcd_release("3.6.1", AMD64), None, "drill_tool_invalid", id="version"),
        pytest.param(etcd_release("3.5.21", ARM64), None, "drill_tool_invalid", id="architecture"),
        pytest.param(etcd_release("3.5.21", AMD64)[:700], None, "drill_tool_invalid", id="truncated"),
        pytest.param(b"<html>", None, "drill_tool_invalid", id="web page"),
    ],
)
def test_a_wrong_file_is_not_stored(scene: DrillScene, content: bytes, checksum: str | None, code: str) -> None:
    assert add_etcd(scene, "3.5.21", content, checksum).error["code"] == code
    assert list(scene.services.drill_tools.list("")) == []


def test_releases_are_downloaded_with_their_published_checksums(
    scene: DrillScene, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    authority, archive, name = issue_ca(), etcd_release("3.5.21", AMD64), "etcd-v3.5.21-linux-amd64.tar.gz"
    files = {
        "ca.pem": authority.certificate.encode(),
        f"v3.5.21/{name}": archive,
        "v3.5.21/SHA256SUMS": f"{'0' * 64}  etcd-v3.5.21-darwin-amd64.zip\n{sha256(archive)}  {name}\n".encode(),
        "v1.34.3/bin/linux/amd64/kube-apiserver": AMD64,
        "v1.34.3/bin/linux/amd64/kube-apiserver.sha256": sha256(AMD64).encode(),
    }
    for path, content in files.items():
        (tmp_path / path).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / path).write_bytes(content)
    monkeypatch.setenv("SSL_CERT_FILE", str(tmp_path / "ca.pem"))
    monkeypatch.setenv("no_proxy", "127.0.0.1")
    with https_server(partial(SimpleHTTPRequestHandler, directory=tmp_path), authority.issue_member("mirror")) as port:
        add = partial(drill, scene, "tools", "add", "--mirror", f"https://127.0.0.1:{port}/")
        assert add("etcd", "3.5.21").value["tool"]["sha256"] == sha256(archive)
        assert add("kube-apiserver", "v1.34.3+vendor1").value["tool"]["version"] == "1.34.3"
        error = add("etcd", "3.5.99").error
        assert (error["code"], "another patch release" in error["hint"]) == ("drill_tool_download_failed", True)


@pytest.mark.parametrize(("failed_check", "result"), [("decryption", "inconclusive"), ("revision", "passed")])
def test_a_drill_without_the_keys_cannot_clear_a_failed_decryption(
    tmp_path: Path, failed_check: str, result: str
) -> None:
    scene = drill_scene(tmp_path, snapshot_of({b"/registry/secrets/a/b": b"k8s:enc:aescbc:v1:key1:x"}))
    scene.add_bundle(b"")
    scene.services.secrets = RestrictedBucket("bundle")
    checks = [{"name": failed_check, "status": "failed"}]
    write_record(scene.services.writer, drill_record(CLUSTER, scene.backup, START, "failed", checks=checks))
    record = scene.run()
    assert (record.result, record.decryption_skipped) == (result, True)
