"""Backups and restores of K3s on SQLite: a real sshd and real SQLite, with real etcd as the judge of the conversion.

unit/distributions/k3s/test_sqlite.py fails every step in memory.
"""

import base64
import re
import time
import uuid
from collections.abc import Iterator
from pathlib import Path

import pytest
import zstandard

from builders.command_line import holdfast
from builders.comparison import run_comparison
from builders.control_plane import PROGRAMS, require_programs
from builders.k3s_restore_scene import ServerRunbookReader
from builders.k3s_sqlite import DATA, DB, SqliteScene, sqlite_scene
from builders.member_contents import member_contents
from builders.node_services import CLUSTER
from builders.real_etcd import DATA as TEST_DATA
from builders.real_etcd import real_snapshot, restore, running_etcd
from builders.restore_faults import Fault
from holdfast.backup.download import download
from holdfast.backup.preflight.check import check_cluster
from holdfast.catalogue.catalog import load_manifest
from holdfast.catalogue.rules.drill_record_key import new_drill_id
from holdfast.common.naming import RUNBOOK, RUNBOOK_FUNCTIONS, backup_key
from holdfast.distributions.k3s.distribution import token_key
from holdfast.fleet.drills.drill import Runner, run_drill
from holdfast.formats.snapshot.live import live_keys
from holdfast.formats.snapshot.source import BytesSource
from holdfast.models.continuous_spec import ContinuousSpec
from holdfast.models.drill import DrillRecord, DrillRequest
from holdfast.restore.records.run_state import load_plan, run_of
from holdfast.runtime.workstation.etcd_binaries import etcd_binary
from holdfast_emulator.machines.k3s import PASSWORD
from holdfast_emulator.machines.kine import KeyValue


@pytest.fixture(scope="module")
def k3s(tmp_path_factory: pytest.TempPathFactory) -> Iterator[SqliteScene]:
    with sqlite_scene(tmp_path_factory.mktemp("k3s")) as made:
        yield made


def test_backup_under_a_busy_writer_has_exactly_the_keys_of_one_revision(k3s: SqliteScene, tmp_path: Path) -> None:
    path, signed = download(k3s.services, CLUSTER, k3s.backup, tmp_path / "download")
    assert [bundle.node for bundle in signed.manifest.bundles] == ["s1"]
    assert list(k3s.cluster.path("/var/lib/holdfast").rglob("snapshot.db*")) == []
    assert restore(path.with_name("converted.db"), tmp_path / "etcd").returncode == 0
    with running_etcd(tmp_path / "etcd") as etcd:
        served = {
            base64.b64decode(each["key"]).decode(): KeyValue(
                base64.b64decode(each["value"]), each["create_revision"], each["mod_revision"], each.get("lease", 0)
            )
            for each in etcd.etcdctl("get", "", "--prefix")["kvs"]
        }
        assert etcd.etcdctl("lease", "timetolive", f"{3660:x}")["granted-ttl"] == 3660
    assert served == k3s.backed_up


def drill(k3s: SqliteScene, folder: Path, *tools: Path) -> DrillRecord:
    runner = Runner(name="test", work_dir=folder, search_path=(etcd_binary("etcd").parent, *tools), timeout_s=600)
    request = DrillRequest(cluster=CLUSTER, backup=k3s.backup)
    return run_drill(k3s.services, request, new_drill_id(k3s.services.clock(), uuid.uuid4().hex), runner)


def test_drills_and_object_commands_read_the_converted_database(k3s: SqliteScene, tmp_path: Path) -> None:
    record = drill(k3s, tmp_path)
    assert (record.result, record.level) == ("passed", "restored"), record.error
    assert list(tmp_path.iterdir()) == []
    result = holdfast(
        "object", "extract", CLUSTER, k3s.backup, "-n", "kept", "-o", str(tmp_path), services=k3s.services
    )
    assert sum(path.read_text().count("kind: ConfigMap") for path in tmp_path.rglob("*.yaml")) == 3, result.stderr


@pytest.mark.exhaustive
def test_real_api_server_serves_the_encrypted_secrets_of_a_backup(tmp_path: Path) -> None:
    require_programs("kube-apiserver")
    stored = live_keys(BytesSource(real_snapshot("134-d")[:-32]))
    values = {each.key: each.value for each in stored if not re.search(b"/apiservices/|webhookconf|^compact", each.key)}
    with sqlite_scene(tmp_path, values, (TEST_DATA / "kubeadm-134-d.encryption.yaml").read_text()) as k3s:
        record = drill(k3s, tmp_path, PROGRAMS)
    assert (record.result, record.level) == ("passed", "served"), record.error
    assert {"decryption", "lists", "secret"} <= {check.name for check in record.checks if check.status == "passed"}


def test_server_reports_its_keys_its_secrets_and_its_identity(k3s: SqliteScene) -> None:
    uid = "11111111-1111-4111-8111-111111111111"
    added = {"/registry/namespaces/kube-system": f"k8s\0*${uid}2\0".encode(), "/registry/secrets/a/kept": b"1"}
    with k3s.kine() as kine:
        for key, value in (added | {"/registry/secrets/a/gone": b"1"}).items():
            kine.put(key, value)
        kine.delete("/registry/secrets/a/gone")
        (contents,) = member_contents(k3s)
        assert (contents.secrets, contents.cluster_uid) == (len(kine.items("/registry/secrets/")), uid)
        assert contents.keys - len(kine.items()) in (0, 1)  # kine's health key
        for key in added:
            kine.delete(key)


def test_check_reports_that_continuous_backup_needs_etcd(k3s: SqliteScene) -> None:
    spec = k3s.services.clusters.get(CLUSTER).model_copy(update={"continuous": ContinuousSpec()})
    found = check_cluster(k3s.services, spec, "a-check", wait=lambda _look: time.sleep(0.2))
    assert not found.refused
    assert "continuous_needs_etcd" in {each.code for each in found.findings}


def test_restore_moves_all_old_files_aside_and_resumes_after_a_failure(k3s: SqliteScene) -> None:
    """The keys were rotated after the backup, and K3s does not start with key files newer than its database."""
    server = k3s.cluster
    k3s.change()
    server.write(server.encryption_file, "rotated keys\n")
    server.write(f"{DB}/etcd/member/wal/0.wal", "a leftover, which K3s would prefer to SQLite")
    outcome = k3s.restore(Fault("fails", "install-db", late_node="s1"))
    assert outcome.error
    assert f"holdfast restore resume {outcome.run_id}" in outcome.error.hint
    resumed = k3s.resume_or_abort(outcome.run_id, 2, "resume")
    assert resumed.status == "succeeded", resumed.error
    assert k3s.state() == "backed up"
    assert "systemctl restart k3s-agent" in resumed.model_dump_json()
    assert server.path(server.encryption_file).read_text() == "the first keys\n"
    old = server.path(f"{DB}.holdfast-{outcome.run_id}/old")
    assert {each.name for each in old.iterdir()} == {"state.db", "state.db-wal", "state.db-shm", "etcd"}
    assert server.path(f"{DATA}/server/cred.holdfast-{outcome.run_id}/encryption-config.json").exists()


@pytest.mark.exhaustive
def test_emergency_backup_undoes_a_restore(k3s: SqliteScene) -> None:
    k3s.change()
    outcome = k3s.restore()
    assert k3s.state() == "backed up"
    emergency = load_plan(k3s.services, run_of(k3s.services.runs.get(CLUSTER, outcome.run_id))).emergency
    request = k3s.request(backup=emergency, allow=("cluster_healthy", "backup_not_verified"))
    undone = k3s.machine().execute(k3s.next_run_name(), request)
    assert undone.status == "succeeded", undone.error
    assert k3s.state() == "changed"


@pytest.mark.exhaustive
def test_lost_machine_is_restored_from_the_bucket_alone(k3s: SqliteScene) -> None:
    k3s.replace_machine()
    outcome = k3s.machine().execute(k3s.next_run_name(), k3s.request(mode="new-hosts", allow=()))
    assert outcome.status == "succeeded", outcome.error
    assert k3s.state() == "backed up"
    assert k3s.cluster.token().strip().endswith(PASSWORD)
    assert "cluster-cidr=10.52.0.0/16" in k3s.cluster.path("/run/server.settings").read_text()


def runbook_reader(k3s: SqliteScene, folder: Path) -> ServerRunbookReader:
    """Copy what *Prepare* fetches to the server, with the snapshot from `backup download`."""
    page = k3s.services.reader.read(backup_key(CLUSTER, k3s.backup, RUNBOOK)).decode()
    path, signed = download(k3s.services, CLUSTER, k3s.backup, folder)
    bundle = zstandard.ZstdDecompressor().stream_reader(
        k3s.services.secrets_reader.read(signed.manifest.bundles[0].key)
    )
    functions = k3s.services.reader.read(backup_key(CLUSTER, k3s.backup, RUNBOOK_FUNCTIONS)).decode()
    copies = k3s.cluster.write("/root/holdfast/functions.sh", functions).parent
    (copies / "snapshot.db").write_bytes(path.read_bytes())
    (copies / "bundle.tar").write_bytes(bundle.read())
    return ServerRunbookReader(page, folder, folder, {}, {"s1": k3s.cluster})


def paste(k3s: SqliteScene, text: str) -> None:
    (block,) = re.findall(r"^```sh\n(.*?)^```$", text, re.DOTALL | re.MULTILINE)
    k3s.cluster.run("sh", text=block)


def test_runbook_restores_and_rolls_back_a_database_on_its_own_disk(k3s: SqliteScene, tmp_path: Path) -> None:
    server = k3s.cluster
    server.run("mount", "--bind", DB, DB)
    k3s.change()
    reader = runbook_reader(k3s, tmp_path)
    assert "etcdctl" not in reader.page.partition("## Prepare")[0]
    reader.steps()
    assert k3s.state() == "backed up"
    server.run("systemctl", "stop", "k3s")
    for _ in range(2):
        paste(k3s, reader.text_between("## After step put-aside", "## Restoring again"))
    server.run("umount", DB)
    server.run("systemctl", "start", "k3s")
    assert k3s.state() == "changed"


@pytest.mark.exhaustive
def test_runbook_restores_a_new_machine(k3s: SqliteScene, tmp_path: Path) -> None:
    k3s.replace_machine()
    reader = runbook_reader(k3s, tmp_path)
    extra = reader.text_between("## On a new machine", "## After step put-aside")
    page = re.sub(r"(?=### \d+\. install-db)", lambda _: f"### 0. put-files\n{extra}\n", reader.page)
    ServerRunbookReader(page, tmp_path, tmp_path, {}, reader.servers).steps()
    assert k3s.state() == "backed up"
    assert "cluster-cidr=10.52.0.0/16" in k3s.cluster.path("/run/server.settings").read_text()


@pytest.mark.exhaustive
@pytest.mark.parametrize(
    ("step", "action"),
    [
        *((step, "") for step in ("fetch", "fetch-bundle", "check-server", "prepare-db", "stop-servers", "db-closed")),
        *((step, "resume") for step in ("put-aside", "start-server", "api-ready", "tidy")),
    ],
)
def test_failed_step_is_rolled_back_or_resumed_after_a_reboot(k3s: SqliteScene, step: str, action: str) -> None:
    k3s.change()
    outcome = k3s.restore(Fault("fails", step, late_node="s1"))
    assert outcome.error
    assert k3s.services.leases.holder(CLUSTER) is None
    if action:
        k3s.cluster.run("systemctl", "enable", "k3s")
        k3s.services.ssh_nodes.disconnect()
        k3s.cluster.reboot()
        k3s.repair()
        resumed = k3s.resume_or_abort(outcome.run_id, 2, action)
        assert resumed.status == "succeeded", resumed.error
    assert k3s.state() == ("backed up" if action else "changed")
    assert k3s.cluster.path(f"{DB}.holdfast-{outcome.run_id}").exists() == bool(action)


@pytest.mark.exhaustive
def test_stopped_server_is_backed_up_with_a_warning_unless_its_token_was_rotated(k3s: SqliteScene) -> None:
    k3s.cluster.run("systemctl", "stop", "k3s")
    try:
        outcome = k3s.run_backup()
        manifest, _ = load_manifest(k3s.services.reader, CLUSTER, outcome.backup_id or "")
        assert "K3s is not running" in manifest.warnings[0]
        assert run_comparison(k3s.services, outcome).comparison is None
        with k3s.kine() as kine:
            keys = kine.items(token_key(PASSWORD))[token_key(PASSWORD)].value
            kine.delete(token_key(PASSWORD))
            refused = k3s.run_backup()
            kine.put(token_key(PASSWORD), keys)
    finally:
        k3s.cluster.run("systemctl", "start", "k3s")
    assert refused.error
    assert refused.error.code == "server_token_unfit"
