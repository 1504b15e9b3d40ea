"""`latest`, listings, plans, retention, drills and recovery agree on which backups count."""

import re
from dataclasses import dataclass
from datetime import timedelta
from typing import Any

import pytest

from builders.backup_store import backup_store
from builders.bolt_writer import etcd_database, put, with_checksum
from builders.command_line import CliResult, holdfast
from builders.drills import drill_record
from builders.fake_node_backups import attach_transport, with_advancing_clock
from builders.fake_node_restores import RestorableNodes, run_started_state
from builders.fake_nodes import failure, nodes_spec
from builders.http_api import HttpApi
from builders.listed_cluster import back_up, listed_services, listing_server, reply
from builders.machine import BackupMachine
from builders.messages import mentions
from builders.object_backups import back_up as back_up_objects
from builders.object_backups import config_map, snapshot_of
from builders.object_restores import scene_with, stored_object
from builders.services import START, MemoryServices, services_with
from holdfast.catalogue.assessment import assessment_findings, find_latest, read_assessments
from holdfast.catalogue.assessment_facts import MAX_DESCRIBED
from holdfast.catalogue.catalog import list_backups, load_manifest, stored_backup_ids
from holdfast.catalogue.catalog_index import mark_sealed
from holdfast.catalogue.drill_history import failed_drill_of
from holdfast.catalogue.drill_records import sign_record, write_record
from holdfast.catalogue.rules.catalog_key import catalog_prefix
from holdfast.catalogue.suspicion import accept_backup
from holdfast.common.naming import SNAPSHOT, backup_key
from holdfast.fleet.drills.rules.schedule import slot_minute
from holdfast.fleet.drills.scheduler import schedule_drills
from holdfast.fleet.recovery.execution import recover
from holdfast.fleet.recovery.plan import plan_recovery
from holdfast.fleet.recovery.source import Source
from holdfast.models.drill import DrillRequest
from holdfast.models.evidence import InstallationFacts
from holdfast.models.retention import RetentionSpec
from holdfast.restore.approvals.impact import estimate_impact
from holdfast.runs.audit.recording import reconcile

CLUSTER = "prod-1"
HOUR = timedelta(hours=1)


@dataclass
class Site:
    services: MemoryServices
    nodes: RestorableNodes

    def back_up(self, keys: int = 20) -> str:
        records = [put(n + 2, f"/registry/configmaps/shop/c{n}".encode(), b"x") for n in range(keys)]
        records[:1] = [put(2, b"/registry/namespaces/kube-system", b"x")]
        self.nodes.snapshot_file = with_checksum(etcd_database(records))
        self.services.clock.advance(HOUR)
        return str(with_advancing_clock(BackupMachine(self.services)).execute(CLUSTER, self.services.clock()).backup_id)

    def run(self, *arguments: str) -> CliResult:
        return holdfast(*arguments, services=self.services, while_waiting=[lambda: None] * 50)

    def plan(self, backup: str) -> CliResult:
        return self.run("restore", "plan", CLUSTER, backup, "--allow", "cluster_healthy")

    def doubts(self, *options: str) -> list[list[str]]:
        backups = self.run("backup", "list", CLUSTER, *options, "-o", "json").value["backups"]
        return [[doubt["code"] for doubt in each.get("doubts", ())] for each in backups]


def site(**changes: Any) -> Site:
    services = services_with(nodes_spec(schedule={"rate": "1 hour"}, **changes))
    nodes = RestorableNodes(services)
    attach_transport(nodes)
    return Site(services, nodes)


def latest(services: MemoryServices) -> str:
    chosen = find_latest(services.reader, CLUSTER, services.clock()).chosen
    return chosen.backup_id if chosen else ""


def lose_catalogue(services: MemoryServices) -> None:
    services.bucket.remove([each.key for each in services.bucket.list(catalog_prefix(CLUSTER))])


def row(result: CliResult, label: str) -> list[str]:
    """Return the lines of one row of a plan's summary."""
    found = re.search(rf"^{label}  .*(?:\n .*)*", result.stdout, re.MULTILINE)
    assert found, result.stdout + result.stderr
    return found[0].splitlines()


def test_latest_passes_over_an_emptied_cluster_and_the_plan_says_so_first() -> None:
    prod = site()
    good, emptied, still_empty = prod.back_up(), prod.back_up(2), prod.back_up(3)
    result = prod.plan("latest")
    assert (result.code, f"prod-1 from {good}" in row(result, "restores")[0]) == (0, True)
    assert mentions(row(result, "passed over")[0], still_empty, "3 of the usual 20")
    assert mentions(row(result, "passed over")[1], emptied, "2 of the usual 20")
    assert prod.doubts() == [["data_loss"], ["data_loss"], []]
    assert "verified, data loss" in prod.run("backup", "list", CLUSTER).stdout
    assert mentions(prod.run("backup", "show", CLUSTER, "latest").stderr, "passes over", still_empty, "1 more")


def test_a_doubted_backup_is_restored_by_its_id_with_the_doubt_in_the_summary() -> None:
    prod = site()
    _, emptied = prod.back_up(), prod.back_up(2)
    result = prod.plan(emptied)
    assert result.code == 0
    assert mentions(row(result, "doubt")[0], emptied, "loss of data")
    assert mentions(prod.run("backup", "show", CLUSTER, emptied).stdout, "doubt", "2 of the usual 20")


def test_a_plan_counts_the_backups_that_it_has_no_room_to_name() -> None:
    store = backup_store(nodes_spec())
    good = store.put(CLUSTER, START - 20 * HOUR)
    *_, oldest = (store.put(CLUSTER, START - hours * HOUR, keys=1) for hours in range(1, 14))
    *named, rest = assessment_findings(store.services.reader, CLUSTER, good, START)
    assert (len(named), mentions(rest.text, "3 more backups", oldest, "loss of data")) == (10, True)


def test_the_plan_that_awaits_approval_has_what_latest_passed_over() -> None:
    prod = site()
    good, emptied = prod.back_up(), prod.back_up(2)
    plan = run_started_state(prod.services, backup=good, allow=["cluster_healthy"])
    label, text = next(estimate_impact(plan))
    assert (label, text.split()[0]) == ("passed over", emptied)


def test_an_object_restore_names_what_latest_passed_over() -> None:
    scene = scene_with(*(stored_object("v1", "ConfigMap", f"c{n}") for n in range(9)))
    emptied = back_up_objects(scene.services, snapshot_of(config_map(2, "last")))
    result = holdfast("object", "restore", CLUSTER, "latest", "-n", "shop", "--dry-run", services=scene.services)
    assert mentions(row(result, "passed over")[0], emptied, "loss of data")
    assert f"from {scene.backup}" in result.stdout


def test_the_api_restores_the_last_good_backup_and_lists_doubts() -> None:
    prod = site()
    good, _ = prod.back_up(), prod.back_up(2)
    api = HttpApi(prod.services)
    api.post(f"/clusters/{CLUSTER}/restores", {"backup": "latest"})
    (execution,) = prod.services.restore_executions.payloads.values()
    assert good in execution
    assert api.get(f"/clusters/{CLUSTER}/backups").value["backups"][0]["doubts"][0]["code"] == "data_loss"


def test_verify_and_accept_mean_the_newest_backup_and_accepting_makes_it_latest() -> None:
    prod = site()
    _, smaller = prod.back_up(), prod.back_up(2)
    assert smaller in prod.run("backup", "verify", CLUSTER, "latest").stdout
    assert f"{smaller} was accepted" in prod.run("retention", "accept", CLUSTER, "latest", "--confirm", CLUSTER).stdout
    assert (latest(prod.services), prod.doubts()) == (smaller, [[], []])


def test_a_truncated_snapshot_is_damaged_everywhere() -> None:
    prod = site()
    intact, cut = prod.back_up(), prod.back_up()
    key = backup_key(CLUSTER, cut, SNAPSHOT)
    prod.services.bucket.put(key, prod.services.bucket.read(key)[:50])
    assert (latest(prod.services), prod.doubts()) == (intact, [["damaged"], []])
    assert prod.plan(cut).stdout.startswith("refused: backup_damaged")
    lose_catalogue(prod.services)
    assert latest(prod.services) == intact


def test_latest_is_doubted_if_every_backup_is_and_says_so() -> None:
    prod = site()
    good, emptied = prod.back_up(), prod.back_up(2)
    prod.services.bucket.remove([backup_key(CLUSTER, good, SNAPSHOT)])
    result = prod.plan("latest")
    assert mentions(result.stderr, "no backup is good", emptied)
    assert mentions(row(result, "doubt")[0], emptied, "loss of data")


def test_status_names_the_same_backup_as_latest() -> None:
    prod = site()
    older, good, _ = prod.back_up(), prod.back_up(), prod.back_up(2)
    for expected in (good, older):
        (status,) = prod.run("status", "-o", "json").value["clusters"]
        assert status["last_good"]["backup_id"] == latest(prod.services) == expected
        prod.services.bucket.remove([backup_key(CLUSTER, expected, SNAPSHOT)])


def test_a_future_dated_backup_is_neither_latest_nor_the_one_to_accept() -> None:
    store = backup_store(nodes_spec())
    store.put(CLUSTER, START + timedelta(days=365), stored_at=START - 2 * HOUR)
    newest = store.put(CLUSTER, START - HOUR)
    assert latest(store.services) == newest
    assert newest in holdfast("retention", "accept", CLUSTER, "latest", services=store.services).stdout


def test_the_failed_drill_of_a_future_dated_backup_is_found() -> None:
    store = backup_store(nodes_spec())
    backup = store.put(CLUSTER, START + timedelta(days=365), stored_at=START - 2 * HOUR)
    drill = drill_record(CLUSTER, backup, START - HOUR, "failed")
    write_record(store.services.writer, drill)
    assert failed_drill_of(store.services.reader, CLUSTER, backup, START) == drill.drill_id


def test_a_backup_whose_verification_was_not_catalogued_still_shows_a_loss_of_data() -> None:
    prod = site()
    good = prod.back_up()
    bucket = prod.services.bucket
    bucket.remove([key for key in bucket.objects if key.startswith(f"{catalog_prefix(CLUSTER)}{good}.v.")])
    mark_sealed(prod.services.writer, load_manifest(bucket, CLUSTER, good)[0])
    prod.back_up(2)
    assert latest(prod.services) == good


def test_a_loss_of_data_shows_without_the_catalogue() -> None:
    prod = site()
    good, _ = prod.back_up(), prod.back_up(2)
    lose_catalogue(prod.services)
    assert (latest(prod.services), prod.doubts("--objects")) == (good, [["data_loss"], []])


def test_uncatalogued_backups_that_were_not_read_are_unknown() -> None:
    store = backup_store(nodes_spec())
    backups = [store.put(CLUSTER, START - hours * HOUR) for hours in range(1, MAX_DESCRIBED + 3)]
    lose_catalogue(store.services)
    ranked = read_assessments(store.services.reader, CLUSTER, START)
    assert [each.backup_id for each in ranked if each.has("unknown")] == backups[-2:]


def test_latest_is_found_behind_any_number_of_deleted_backups() -> None:
    store = backup_store(nodes_spec())
    *deleted, intact = (store.put(CLUSTER, START - hours * HOUR) for hours in range(1, 100))
    store.services.bucket.remove([backup_key(CLUSTER, backup, SNAPSHOT) for backup in deleted])
    assert latest(store.services) == intact


def test_backups_whose_bundles_failed_do_not_displace_the_keys() -> None:
    prod = site(retention={"keep_last": 1, "keep_at_least": 1})
    whole = prod.back_up()
    prod.nodes.bundle_results = {"n2": [failure("upload_denied")] * 100}
    _, partial = prod.back_up(), prod.back_up()
    assert stored_backup_ids(prod.services.reader, CLUSTER) == {whole, partial}
    assert prod.doubts() == [["missing_bundle"], []]
    assert mentions(" ".join(row(prod.plan("latest"), "doubt")), partial, "secrets bundle")


def test_a_backup_whose_bundles_are_gone_does_not_displace_the_keys() -> None:
    prod = site(retention={"keep_last": 2, "keep_at_least": 1})
    oldest, stripped = prod.back_up(), prod.back_up()
    prod.services.secrets.remove([key for key in prod.services.secrets.objects if stripped in key])
    prod.back_up()
    assert oldest in stored_backup_ids(prod.services.reader, CLUSTER)


def test_accepting_a_backup_after_the_catalogue_was_lost_keeps_the_complete_ones() -> None:
    server = listing_server()
    services = listed_services(server)
    retention = RetentionSpec(keep_last=1, keep_at_least=1)
    services.clusters.put(services.clusters.get(CLUSTER).model_copy(update={"retention": retention}), replace=True)
    complete = back_up(services).backup_id
    server.intercept = lambda name, _: reply(403) if name == "carts" else None
    back_up(services)
    lose_catalogue(services)
    accept_backup(services, CLUSTER, str(back_up(services).backup_id), accepted_by="operator")
    back_up(services)
    assert complete in stored_backup_ids(services.reader, CLUSTER)


def test_the_nightly_drill_tests_the_backup_that_a_restore_would_use() -> None:
    prod = site()
    good, _ = prod.back_up(), prod.back_up(2)
    schedule_drills(prod.services, prod.services.clock().replace(minute=slot_minute(CLUSTER)) + HOUR)
    (execution,) = prod.services.drills.payloads.values()
    assert DrillRequest.model_validate_json(execution).backup == good


@pytest.mark.parametrize("fault", ["loss of data", "restore drill"])
def test_recovering_the_newest_backup_also_brings_the_last_good_one(fault: str) -> None:
    prod = site()
    old, new = prod.services, MemoryServices()
    old.audit_trail = old.bucket
    reconcile(old, InstallationFacts())
    _, good, bad = prod.back_up(), prod.back_up(), prod.back_up(2 if fault == "loss of data" else 20)
    if fault == "restore drill":
        write_record(old.writer, sign_record(old.signing, drill_record(CLUSTER, bad, old.clock(), "failed")))
    new.clock.now, new.credentials = old.clock.now, old.credentials
    assert old.signing.key
    source = Source("s3://old", old.bucket, old.secrets, trusted=(old.signing.key.public_key(),))
    plan = plan_recovery(new, source, newest=1)
    recover(new, plan, source)
    assert [each.backup_id for each in list_backups(new.reader, CLUSTER)] == [bad, good]
    (warning,) = (each for each in plan.findings if each.code == "backup_doubted")
    assert mentions(warning.text, bad, fault, good)
