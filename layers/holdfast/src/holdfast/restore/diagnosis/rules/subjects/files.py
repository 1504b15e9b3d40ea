"""The control plane's manifests and configuration files: which are lost or invalid, and how to get them back."""

import shlex
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from functools import cached_property
from pathlib import PurePosixPath

from holdfast.catalogue.rules.chosen_backup import ChosenBackup
from holdfast.common.naming import parse_backup_id
from holdfast.common.text.figures import minute
from holdfast.common.text.name_lists import join_first
from holdfast.models.cluster import ClusterSpec
from holdfast.models.health import CureCommand, Fault
from holdfast.models.node import NodeSurvey
from holdfast.models.storage import Buckets
from holdfast.restore.diagnosis.rules.changes import is_within
from holdfast.restore.diagnosis.rules.controls import is_loopback
from holdfast.restore.diagnosis.rules.lines import ChangeLine, chained
from holdfast.restore.diagnosis.rules.restarts import start_stopped, stop_pods
from holdfast.restore.diagnosis.rules.subjects.log_quotes import quote_program
from holdfast.restore.diagnosis.rules.subjects.repair import ONE_AT_A_TIME, Repair, RepairTable, first_in_turn, on_nodes
from holdfast.restore.diagnosis.rules.subjects.reported_node import COMPONENTS, ETCD, is_read_by_kubelet
from holdfast.restore.diagnosis.rules.subjects.running import ProcessFacts
from holdfast.restore.plan.rules.restore_scope import has_lost_files
from holdfast.restore.runbooks.rules.runbook_blocks import is_in_folder

_FORMER = "/root/former-files"
_MANIFESTS = "/etc/kubernetes/manifests"
# kubeadm's kubeconfigs end in .conf too, and kubelet's .pem files include a key.
_PLAIN_FILES = (".crt", ".pub", ".yaml", ".yml", ".json", ".env")
_UNIT_FOLDERS = ("/etc/systemd", "/etc/default", "/etc/sysconfig")


@dataclass(frozen=True, eq=False)
class FileFacts(ProcessFacts):
    @property
    def is_worker(self) -> bool:
        known = [each.topology for each in (self.survey, self.before) if each]
        return set(known) == {"none"} and self.member is None and not self._unrecorded_manifests

    @property
    def was_reset(self) -> bool:
        """Whether it is blank, and belongs to a control plane that still runs, although no backup has its files.

        A blank machine that etcd does not list may instead be meant to replace a member that is down.
        """
        if not self.is_blank or (self.before and self.before.topology != "none"):
            return False
        voters = self.observed.seen_voters()
        return self.member is not None or (voters.has_quorum and voters.healthy == voters.voters)

    @property
    def should_run_etcd(self) -> bool:
        if any(path.endswith(f"/{ETCD}.yaml") for path in self._unrecorded_manifests):
            return True
        return self.layout is not None or self.member is not None or not (self.survey or self.before)

    @property
    def _unrecorded_manifests(self) -> tuple[str, ...]:
        """Without a backup, only etcd's data, member list or clients show that a node has lost its manifests."""
        survey = self.survey
        if survey and self.was_reset:
            folder = survey.static_pod_path or _MANIFESTS
            return tuple(f"{folder}/{name}.yaml" for name in COMPONENTS) if self.controls.service == "kubelet" else ()
        if self.before or not (survey and self.facts) or survey.etcd_problem or self.is_blank:
            return ()
        servers = survey.apiserver.etcd_servers if survey.apiserver else ()
        if not (self.facts.data_exists or (survey.etcd is None and (self.member or any(map(is_loopback, servers))))):
            return ()
        if self.controls.service != "kubelet" or self.controls.manifest_copies or survey.etcd_unit or self.facts.unread:
            return ()
        is_control_plane = any(path.endswith("/scheduler.conf") for path in survey.bundle_paths)
        folder = survey.static_pod_path or _MANIFESTS
        needed: tuple[str, ...] = COMPONENTS if is_control_plane else (ETCD,)
        if survey.etcd:
            needed = needed[1:]
        return tuple(f"{folder}/{name}.yaml" for name in needed if not self.manifests(name))

    @cached_property
    def missing_files(self) -> tuple[str, ...]:
        """The files and folders that the control plane needs, and that are gone."""
        now, before, absent = self.survey, self.before, self.probe.absent
        if now is None or self.is_worker:
            return ()
        if before is None or self.was_reset:
            present = now.inventory.files if now.inventory else {}
            return (*now.missing, *(path for path in self._unrecorded_manifests if path not in present))
        named = set(now.missing) - set(before.missing)
        if absent is None or before.inventory is None:
            return self._missing_by_surveys(now, before, named)
        gone = {path for path in absent if is_within(path, before.bundle_paths)}
        if has_lost_files(now, before):
            named |= gone
        elif self.probe.service == "down" and self.controls.service == "kubelet":
            named |= set(filter(is_read_by_kubelet, gone))
        named |= {path for name, path in self._former_manifests.items() if path in absent and not self.manifests(name)}
        return tuple(sorted(path for path in named if not is_within(path, named - {path})))

    def _missing_by_surveys(self, now: NodeSurvey, before: NodeSurvey, named: set[str]) -> tuple[str, ...]:
        """Older backups do not list single manifests, so their folder stands for them."""
        if not has_lost_files(now, before):
            return ()
        if named and now.topology != "none":
            return tuple(sorted(named))
        gone = set(before.bundle_paths) - set(now.bundle_paths) - set(before.kubelet_files)
        if self.probe.absent is not None:
            gone &= set(self.probe.absent)
        return tuple(sorted({*gone, *filter(None, [before.static_pod_path])}))

    @cached_property
    def _former_manifests(self) -> dict[str, str]:
        inventory = self.before.inventory if self.before else None
        if inventory is None:
            return {}
        by_name = {name: path for name in COMPONENTS for path in inventory.files if path.endswith(f"/{name}-pod.yaml")}
        return inventory.manifests or by_name

    def manifest_copies(self, component: str) -> list[str]:
        """Return what an editor has left beside the manifest. kubelet reads every file, whatever its extension."""
        paths = self.manifests(component)
        original = self._former_manifests.get(component) or min(paths, key=len, default="")
        new = {each.path for each in self.changes or () if each.is_new}
        copies = [path for path in paths if path != original and (path.startswith(original) or path in new)]
        return copies if original in paths else []

    def unreadable_manifest(self, component: str) -> str:
        """Return the component's manifest if the file is there, but no longer defines its pod."""
        files = self.survey.settings.files if self.survey and self.survey.settings else ()
        invalid = [each.path for each in files if each.is_unreadable and component in each.containers]
        if invalid and self.has_stopped(component):
            return invalid[0]
        now, before = (each.inventory if each else None for each in (self.survey, self.before))
        if now is None or component in now.manifests:
            return ""
        usual = next((path for path in self._unrecorded_manifests if path.endswith(f"/{component}.yaml")), "")
        path = before.manifests.get(component, "") if before else usual
        return path if path in now.files else ""


def file_faults(node: FileFacts) -> Iterator[Fault]:
    if node.survey is None or not node.missing_files:
        return
    # The planners themselves refuse a node whose manifests are gone, or know how to restore it.
    is_named_by_flag = any(is_within(path, node.missing_files) for path in node.survey.missing)
    yield Fault(
        cause="files_missing",
        text="control-plane files are missing on {nodes}",
        detail=f"missing, or incomplete: {join_first(node.missing_files, 3)}",
        blocks_restore="without_files" if is_named_by_flag and node.survey.topology != "none" else "never",
    )


def manifest_faults(node: FileFacts) -> Iterator[Fault]:
    for name in COMPONENTS:
        if path := node.unreadable_manifest(name):
            text = f"{path} is not a valid manifest of {name} on {{nodes}}"
        elif node.has_stopped(name) and (copies := node.manifest_copies(name)):
            text = f"{name} is down and has a second manifest, {copies[0]}, on {{nodes}}"
        else:
            continue
        yield Fault(
            cause="manifest_broken",
            text=text,
            detail=quote_program(node, name),
            component=name,
            blocks_restore="with_own_files",
        )


def _fix_manifest(nodes: Sequence[FileFacts]) -> Repair:
    def lines(node: FileFacts) -> Iterator[str]:
        if copies := node.manifest_copies(node.fault.component):
            yield f"mv {shlex.join(copies)} /root/"
        yield start_stopped(node)

    advice = "Leave one valid manifest for each pod. kubelet reads every file in that folder, whatever its extension."
    return Repair(advice, on_nodes(nodes, lines))


def fetch_files(nodes: Sequence[FileFacts], spec: ClusterSpec, buckets: Buckets) -> Repair:
    if nodes[0].controls.manifest_copies:
        advice = "Copy a lost manifest from its newest revision on the node, and any other file from another node."
        return Repair(advice, on_nodes(nodes, _copy_manifests))
    files = nodes[0].files
    if files is None or not all(files.bundle_of(node.name) for node in nodes):
        return Repair("Found no backup with these files. Copy them from another node, or create them again.")
    if not any(map(_recoverable_files, nodes)):
        return Repair("The backup did not need these files. Correct the setting that names them, or create them.")
    first = first_in_turn(nodes) if any(map(_release_deleted_mounts, nodes)) else None
    nodes = first or nodes
    commands = [CureCommand(line=line) for line in buckets.store]
    for node in nodes:
        commands += extract(node.name, files, _recoverable_files(node), "/", spec, buckets)
    advice = (
        f"Take them from the backup of {minute(parse_backup_id(files.manifest.backup_id)[0])}. If a file has changed "
        f"since, as after a key rotation, copy it from a node that still has it instead.{who_may_read(buckets)}"
    )
    if first:
        advice += f" {ONE_AT_A_TIME}"
    return Repair(advice, (*commands, *on_nodes(nodes, _start_with_files)))


def who_may_read(buckets: Buckets) -> str:
    return "" if is_in_folder(buckets.secrets) else " On a stack, only BreakGlassRole may read the backup's files."


def _start_with_files(node: FileFacts) -> Iterator[str]:
    """The test keeps a failed download from stopping a service that still works without its files."""
    if node.controls.restart:
        start = chained(_release_deleted_mounts(node), node.controls.restart, separator="; ")
        yield ChangeLine(f"ls -d {shlex.join(node.missing_files)} >/dev/null && {{ {start}; }}", start.effects)


def _release_deleted_mounts(node: FileFacts) -> str:
    """A container goes on seeing the folder that was deleted, and not the new one of that name."""
    folders = PurePosixPath(node.layout.ca).parents if node.layout and node.layout.container else ()
    is_mounted = any(PurePosixPath(path) in folders for path in node.missing_files)
    return stop_pods(node, *COMPONENTS) if is_mounted and not node.probe.missing_images else ""


def _recoverable_files(node: FileFacts) -> list[str]:
    if node.probe.absent is None or not (node.before and node.before.inventory):
        return list(node.missing_files)
    return [path for path in node.missing_files if path in node.probe.absent]


def _copy_manifests(node: FileFacts) -> Iterator[str]:
    for path in map(PurePosixPath, node.missing_files):
        if path.name.endswith("-pod.yaml"):
            copies = f"{node.controls.manifest_copies}/{shlex.quote(path.name)}"
            yield f'cp -n "$(ls -v {copies} | tail -n 1)" {shlex.quote(str(path))}'


def with_former_files(repair: Repair, node: FileFacts, spec: ClusterSpec, buckets: Buckets) -> Repair:
    """Offer the backup's version of the changed files. It overwrites nothing, since a change may be wanted."""
    backup, bundled = node.files, node.before.bundle_paths if node.before else ()
    paths = sorted({each.path for each in node.changes or () if not each.is_new and is_within(each.path, bundled)})
    if backup is None or not paths or node.controls.manifest_copies:
        return repair
    advice, plain = repair.advice, [each for each in paths if not _may_hold_key(each, node)]
    if secret := [each for each in paths if each not in plain]:
        advice += (
            f" These files have changed too, but may hold keys, so no command extracts them: {join_first(secret, 3)}."
        )
    if not plain:
        return replace(repair, advice=advice)
    own = (node.name,)
    commands = [CureCommand(line=line) for line in buckets.store]
    commands.append(CureCommand(line=f"mkdir -p -m 700 {_FORMER}", nodes=own))
    commands += extract(node.name, backup, plain, _FORMER, spec, buckets)
    advice += f" For comparison, the download puts {node.name}'s former files into {_FORMER}.{who_may_read(buckets)}"
    removal = CureCommand(line=f"rm -r {_FORMER}  # once you have compared them", nodes=own)
    return Repair(advice, (*commands, *repair.commands, removal))


def _may_hold_key(path: str, node: FileFacts) -> bool:
    """Only the kinds of files that are known to hold none are extracted for a comparison."""
    server = node.before.apiserver if node.before else None
    if server and path == server.encryption_config:
        return True
    is_unit = is_within(path, _UNIT_FOLDERS)
    return not (is_unit or path.endswith(_PLAIN_FILES)) or "encryption" in PurePosixPath(path).name


def extract(
    node: str,
    backup: ChosenBackup,
    files: Sequence[str],
    folder: str,
    spec: ClusterSpec,
    buckets: Buckets,
    *,
    overwrites: bool = False,
) -> Iterator[CureCommand]:
    bundle = backup.bundle_of(node)
    if bundle is None or not files:
        return
    paths = shlex.join(path.lstrip("/") for path in files)
    extract = f"tar -xp --{bundle.compression} {'--overwrite' if overwrites else '--skip-old-files'} -C {folder} -f"
    download = shlex.join(("aws", "s3", "cp", f"s3://{buckets.secrets or 'SECRETS'}/{bundle.key}"))
    read = f"{download} -{buckets.to_plain}"
    if buckets.is_encrypted:
        download = f"{read} >"
    if is_in_folder(buckets.secrets):
        path = shlex.quote(f"{buckets.secrets}/{bundle.key}")
        download, read = f"cp {path}", f"cat {path}"
    if login := spec.transport.login_command(node):
        yield CureCommand(line=f"{read} | {shlex.join((*login, f'{extract} - {paths}'))}")
    else:
        yield CureCommand(line=f"{download} {node}.tar  # then copy it to {node}")
        yield CureCommand(line=f"{extract} {node}.tar {paths} && rm {node}.tar", nodes=(node,))


REPAIRS: RepairTable[FileFacts] = {
    "manifest_broken": _fix_manifest,
}
