"""What to do with a cluster that `holdfast recover` has brought back."""

from collections.abc import Iterable, Iterator
from dataclasses import replace

from holdfast.cli.output.commands import INDENT
from holdfast.errors import HoldfastError
from holdfast.models.cluster import ClusterSpec
from holdfast.restore.diagnosis.rules.lost_machines import way_back
from holdfast.restore.diagnosis.silence import lost_cluster
from holdfast.restore.inspection.stored_state import newest_with_files
from holdfast.restore.plan.rules.hosts.workers import apply_command, update_commands
from holdfast.runs.services import Services


def ownership_lines(services: Services, spec: ClusterSpec) -> Iterator[str]:
    """Say so if this folder does not write to the cluster's store yet."""
    owner = services.folder.store_owner if services.folder else None
    try:
        is_owned_elsewhere = owner is not None and owner.refusal(spec.id) is not None
    except HoldfastError:  # the plan has reported that the store cannot be read
        return
    if is_owned_elsewhere:
        yield f"This folder only reads the store of {spec.id}. Your first backup or restore here takes it over."


def restore_lines(services: Services, spec: ClusterSpec, folder: str = "") -> Iterator[str]:
    """Yield the way back to a cluster whose machines are intact, and then the commands of `member status`.

    `folder` has the cluster's file, with its schedules as they were before the pause.
    """
    transport = spec.transport
    needs_key = _lacks_ssh_key(services, spec)
    workers = _destinations(spec, (f"{host.host}:{host.port}" for host in transport.listed_workers if needs_key))
    resume = apply_command(spec.id, folder)
    yield ""
    if needs_key:
        hosts = [*_destinations(spec, transport.addresses), *workers]
        new_key = update_commands(spec, hosts, {}, folder=folder)[0]
        yield f"If the machines of {spec.id} are intact, give them a new SSH key: {new_key}"
    elif services.folder is None:
        yield f"If the machines of {spec.id} are intact, check the route to them: holdfast cluster check {spec.id}"
    if transport.instances and services.folder is None:
        new_ids = update_commands(spec, ["NEW"], {}, folder=folder)
        yield "In another account or region, register them there, and put their new instance ids in place of NEW:"
        yield from (INDENT + command for command in new_ids)
    try:
        lost = replace(lost_cluster(services, spec, newest_with_files(services, spec)), folder=folder)
    except HoldfastError as error:
        yield f"warning: the backups of {spec.id} cannot be read: {error.message}"
        return
    yield lost.recoverable
    if transport.can_restore and "new-hosts" in lost.planner.modes:
        for line in way_back(lost, workers):
            yield INDENT + line if line.startswith("holdfast ") else line
    elif lost.unsigned:
        yield lost.unsigned.advice()
    if services.folder is None:
        yield f"Once {spec.id} is healthy, make sure that its schedules run: {resume}"


def _lacks_ssh_key(services: Services, spec: ClusterSpec) -> bool:
    try:
        for name in spec.transport.ssh_secrets[:1]:
            services.credentials.ssh_key(name)
    except HoldfastError as error:
        return error.code == "secret_not_found"
    return False


def _destinations(spec: ClusterSpec, addresses: Iterable[str]) -> list[str]:
    return [f"{spec.transport.ssh_user}@{address.removesuffix(':22')}" for address in addresses]
