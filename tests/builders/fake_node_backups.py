"""Backup runs through three in-memory nodes, and a check for what they leave behind."""

from datetime import timedelta

from builders.fake_nodes import FakeNodes, nodes_spec
from builders.machine import BackupMachine
from builders.services import START, MemoryServices, services_with
from doubles.memory_transports import MemoryTransport
from holdfast.catalogue.catalog import find_backup, load_manifest, read_catalog, scan_objects
from holdfast.common.naming import scheduled_run_id
from holdfast.errors import PermanentError
from holdfast.models.backup import Manifest
from holdfast.models.run import Outcome

CLUSTER = "prod-1"
RUN = scheduled_run_id(CLUSTER, START)


def attach_transport(nodes: FakeNodes, *, polls: int = 1) -> MemoryTransport:
    transport = nodes.transport(polls=polls)
    nodes.services.transport = transport
    return transport


def three_node_cluster(**changes: object) -> tuple[MemoryServices, FakeNodes]:
    services = services_with(nodes_spec())
    nodes = FakeNodes(services, **changes)  # type: ignore[arg-type]
    attach_transport(nodes)
    return services, nodes


def run(services: MemoryServices, **options: object) -> Outcome:
    machine = BackupMachine(services, **options)  # type: ignore[arg-type]
    return with_advancing_clock(machine).execute(CLUSTER, START)


def with_advancing_clock(machine: BackupMachine) -> BackupMachine:
    """Make the clock advance whenever the machine waits."""
    original_on_wait = machine.on_wait

    def wait(seconds: int) -> None:
        original_on_wait(seconds)
        machine.services.clock.advance(timedelta(seconds=seconds))  # type: ignore[attr-defined]

    machine.on_wait = wait
    return machine


def manifest_of(services: MemoryServices, outcome: Outcome) -> Manifest:
    assert outcome.status == "succeeded", outcome.error
    assert outcome.backup_id
    return load_manifest(services.bucket, CLUSTER, outcome.backup_id)[0]


def leftovers(services: MemoryServices) -> list[str]:
    """Return leftovers: unfinished uploads, objects and secrets without a sealed backup, and lists of URLs."""
    leftovers = [f"upload of {upload.key}" for upload in services.bucket.unfinished]
    for bucket in (services.bucket, services.secrets):
        for key, stored in bucket.objects.items():
            cluster, backup, *_ = key.split("/")
            if backup == "catalog":
                listed = read_catalog(services.bucket, cluster).entries
                known = {entry.backup_id for entry in scan_objects(services.bucket, cluster)}
                leftovers += [key] if not {entry.backup_id for entry in listed} <= known else []
            elif backup == "runs":
                leftovers += [key] if key.endswith("upload.txt") and stored.body else []
            elif backup == "recovery":
                continue
            elif (entry := find_backup(services.bucket, cluster, backup)) is None or entry.state == "unsealed":
                leftovers.append(f"{bucket.name}: {key}")
    return leftovers


def run_failing_at_seal(services: MemoryServices) -> Outcome:
    def fail(phase: str) -> None:
        if phase == "Seal":
            raise PermanentError("storage_access_denied", "no more")

    return run(services, on_phase=fail)


def state_json(machine: BackupMachine) -> str:
    return machine.state.model_dump_json() if machine.state else ""
