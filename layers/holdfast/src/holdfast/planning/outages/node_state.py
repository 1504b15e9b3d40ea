"""What a node's reports say about it. chain.py turns these facts into faults."""

from dataclasses import dataclass
from datetime import datetime
from functools import cached_property
from ipaddress import ip_address
from typing import Literal
from urllib.parse import urlsplit

from holdfast.facts.etcd_log import shows_damaged_data, shows_damaged_sqlite, shows_full_disk, shows_lost_address
from holdfast.facts.inventory import flag_mark
from holdfast.models.etcd import EndpointFailure, Member, MemberStatus
from holdfast.models.health import HealthProbe
from holdfast.models.node import EtcdLayout, NodeSurvey
from holdfast.models.restore import RestoreFacts
from holdfast.models.restore_source import OwnHistory
from holdfast.planning.backups.corruption import diverged_members, has_unattributed_corruption, has_unequal_members
from holdfast.planning.outages.changes import Change, changes_since, is_network_file, is_within
from holdfast.planning.outages.controls import PEER_CERTIFICATE, NodeControls, has_api_server, is_loopback
from holdfast.planning.restores.checks.replace_findings import forecast_quorum
from holdfast.planning.restores.checks.restore_node_checks import WAL_BYTES
from holdfast.planning.restores.hosts.host_identity import is_blank
from holdfast.planning.restores.inspection.membership import UnseenMember, host_of
from holdfast.planning.restores.inspection.observed_cluster import ChosenBackup, ObservedCluster
from holdfast.planning.restores.plan.restore_scope import has_lost_files
from holdfast.planning.restores.source.source_choice import history_problem

ETCD, API = "etcd", "kube-apiserver"
CONTROLLERS = ("kube-controller-manager", "kube-scheduler")
COMPONENTS = (ETCD, API, *CONTROLLERS)
CONDITIONS = ("DiskPressure", "MemoryPressure", "PIDPressure", "NetworkUnavailable")
# A process that is younger may be about to crash again.
_SETTLED_S = 30
# A node answers with these if it cannot store a step.
DISK_CODES = ("node_disk_full", "node_work_dir")
# Holdfast could not query the member, which may well be running.
_QUERY_CODES = ("etcd_tool_missing", "etcd_permission_denied", "node_output_unreadable", "node_output_truncated")

type _NodeData = Literal["intact", "unchecked", "stale", "empty", "damaged", "none", "unknown", "absent"]


def has_responded(failure: EndpointFailure) -> bool:
    """Return whether a node that has sent no usable survey is nevertheless reachable."""
    return failure.code in (*DISK_CODES, "node_output_unreadable")


def is_read_by_kubelet(path: str) -> bool:
    return "/kubelet" in path or path.endswith("/pki/ca.crt")


@dataclass(frozen=True, eq=False)
class NodeState:
    """`files` is the last healthy backup that has the nodes' files."""

    name: str
    observed: ObservedCluster
    files: ChosenBackup | None
    controls: NodeControls
    history: OwnHistory
    now: datetime

    @cached_property
    def survey(self) -> NodeSurvey | None:
        return next((each for each in self.observed.reported_surveys if each.node == self.name), None)

    @cached_property
    def before(self) -> NodeSurvey | None:
        return self.files.survey_of(self.name) if self.files else None

    @property
    def layout(self) -> EtcdLayout | None:
        return next((each.etcd for each in (self.survey, self.before) if each and each.etcd), None)

    @property
    def facts(self) -> RestoreFacts | None:
        return self.observed.facts.get(self.name)

    @property
    def probe(self) -> HealthProbe:
        return (self.facts and self.facts.health) or HealthProbe()

    @cached_property
    def status(self) -> MemberStatus | None:
        return next((each.status for each in self.observed.etcds if each.node == self.name), None)

    @cached_property
    def failure(self) -> EndpointFailure | None:
        return next((each for each in self.observed.failures if each.endpoint == self.name), None)

    @cached_property
    def member(self) -> Member | None:
        forecast = forecast_quorum(self.observed, self.name, self.files)
        if forecast and forecast.outgoing:
            return forecast.outgoing
        return next((each for each in self.observed.member_list() if self._is_host_of(each)), None)

    def _is_host_of(self, member: Member) -> bool:
        names = (self.name, self.survey.hostname) if self.survey else (self.name,)
        return member.name in names or any(map(self._has_url, member.peer_urls))

    def _has_url(self, url: str) -> bool:
        if self.layout and self.layout.peer_urls:
            return url in (*self.layout.peer_urls, *self.layout.client_urls)
        return host_of(url) in (self.name, *(self.survey.addresses if self.survey else ()))

    @cached_property
    def as_peer(self) -> UnseenMember | None:
        """How the nodes see its member, if that has not reported."""
        unseen = self.observed.unseen_members()
        if self.member:
            return next((each for each in unseen if each.member == self.member), None)
        return next((each for each in unseen if self._has_url(each.url)), None)

    @property
    def is_blank(self) -> bool:
        """Whether it has neither etcd's data nor any of a cluster's credentials, as a new machine."""
        if self.survey is None or self.facts is None or self.facts.data_exists:
            return False
        return is_blank(self.survey) and not (self.before and self.before.topology == "none")

    @property
    def has_lost_wal(self) -> bool:
        """Without its write-ahead log, etcd counts from 1 again, and skips entries that its database seems to have."""
        return self.status is not None and 0 < self.status.raft_index < self.probe.start_index

    @property
    def is_worker(self) -> bool:
        known = [each.topology for each in (self.survey, self.before) if each]
        return set(known) == {"none"} and self.member is None and not self._unrecorded_manifests

    @property
    def _unrecorded_manifests(self) -> tuple[str, ...]:
        """Without a backup, only etcd's data, member list or clients show that a node has lost its manifests."""
        survey = self.survey
        if self.before or not (survey and self.facts) or survey.etcd_problem or self.is_blank:
            return ()
        servers = survey.apiserver.etcd_servers if survey.apiserver else ()
        if not (self.facts.data_exists or (survey.etcd is None and (self.member or any(map(is_loopback, servers))))):
            return ()
        if self.controls.service != "kubelet" or self.controls.manifest_copies or survey.etcd_unit or self.facts.unread:
            return ()
        is_control_plane = any(path.endswith("/scheduler.conf") for path in survey.bundle_paths)
        folder = survey.static_pod_path or "/etc/kubernetes/manifests"
        needed: tuple[str, ...] = COMPONENTS if is_control_plane else (ETCD,)
        if survey.etcd:
            needed = needed[1:]
        return tuple(f"{folder}/{name}.yaml" for name in needed if not self.manifests(name))

    @property
    def should_run_etcd(self) -> bool:
        if any(path.endswith(f"/{ETCD}.yaml") for path in self._unrecorded_manifests):
            return True
        return self.layout is not None or self.member is not None or not (self.survey or self.before)

    @cached_property
    def alarms(self) -> tuple[str, ...]:
        alarms = self.observed.etcd.alarms if self.observed.etcd else ()
        member_id = self.status.member_id if self.status else self.member.member_id if self.member else ""
        # NOSPACE makes every member reject writes, whichever raised it.
        return tuple(sorted({each.kind for each in alarms if each.member_id == member_id or each.kind == "NOSPACE"}))

    @cached_property
    def changes(self) -> tuple[Change, ...] | None:
        """What differs from the last healthy backup, or None if no backup can tell."""
        good = self.before
        found = changes_since(good, self.survey, self.probe.absent or ()) if good and self.survey else None
        # An import knows the flags and images, but not whether a file has changed.
        return (found or None) if self.files and self.files.manifest.imported else found

    def changes_of(self, component: str) -> list[Change]:
        """Return the changes to a program's manifest and files. `component` is a key of HealthProbe.programs."""
        changes = self.changes or ()
        if component == "service":
            return [each for each in changes if is_read_by_kubelet(each.path) or is_network_file(each.path)]
        if component not in COMPONENTS:
            return []
        return [each for each in changes if each.component == component or self.flags_naming(component, each.path)]

    def flag_marks(self, component: str) -> list[str]:
        inventory = self.survey.inventory if self.survey else None
        return inventory.flags.get(component, "").split() if inventory else []

    def flags_naming(self, component: str, path: str) -> set[str]:
        """Return the component's flags whose value has the checksum of this path."""
        marks = self.flag_marks(component)
        names = (mark.partition("=")[0] for mark in marks)
        return {name for name in names if path and flag_mark(name, path) in marks}

    @cached_property
    def missing_files(self) -> tuple[str, ...]:
        """The files and folders that the control plane needs, and that are gone."""
        now, before, absent = self.survey, self.before, self.probe.absent
        if now is None or self.is_worker:
            return ()
        if before is None:
            return (*now.missing, *self._unrecorded_manifests)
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

    def manifests(self, component: str) -> list[str]:
        """Return the files that define the component's static pod."""
        paths = {pod.path for pod in (self.facts.pods if self.facts else ()) if pod.container == component}
        if self.survey and self.survey.inventory and component in self.survey.inventory.manifests:
            paths.add(self.survey.inventory.manifests[component])
        return sorted(paths)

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
        if now is None or before is None or component in now.manifests:
            return ""
        path = before.manifests.get(component, "")
        return path if path in now.files else ""

    def missing_images(self, component: str = "") -> list[str]:
        """Return what the runtime lacks of the sandbox image, which every pod needs, and of the component's own."""
        images = self.survey.inventory.images if self.survey and self.survey.inventory else {}
        others = set(images.values()) - {images.get(component)}
        return [image for image in self.probe.missing_images if image not in others]

    def has_stopped(self, component: str) -> bool:
        """Return whether a component that should run here does not, or has only just restarted after a crash."""
        program = self.probe.program(component)
        if self.responds(component) or not (self.manifests(component) or (component == ETCD and self.layout)):
            return False
        return program.state == "stopped" or (program.is_fatal and program.age_s < _SETTLED_S)

    def is_running(self, component: str) -> bool:
        return self.probe.program(component).state in ("running", "frozen") and not self.has_stopped(component)

    def responds(self, component: str) -> bool:
        return (component == ETCD and self.status is not None) or (component == API and self.probe.api == "up")

    def has_program(self, name: str) -> bool:
        return name not in self.probe.missing_programs

    @property
    def reported(self) -> str:
        """The error of Holdfast's own query."""
        return self.failure.message.removeprefix(f"{self.name}: ") if self.failure else ""

    @property
    def is_reachable(self) -> bool:
        return self.survey is not None or (self.failure is not None and has_responded(self.failure))

    @property
    def free_bytes(self) -> int:
        source = self.facts or self.survey
        return source.data_free if source else 0

    @property
    def is_disk_full(self) -> bool:
        if self.failure and self.failure.code in DISK_CODES:
            return True
        if self.survey is None or self.layout is None:
            return False
        if self.probe.no_inodes:
            return True
        free = self.free_bytes
        # A running etcd has already allocated its next log file, so it fails only later.
        is_low = free < WAL_BYTES and (self.status is None or free == 0)
        return is_low and (free < WAL_BYTES // 2 or shows_full_disk(self.probe.etcd_log))

    @property
    def is_etcd_hidden(self) -> bool:
        """Whether Holdfast had no way to query a member, which may well be running."""
        if self.status:
            return False
        if self.survey is None:
            return self.should_run_etcd
        if self.as_peer and self.as_peer.state == "working":
            return True
        if self.survey.etcd_problem and not self.missing_files:
            return not self.has_stopped(ETCD)
        has_no_tool = self.failure is not None and self.failure.code in _QUERY_CODES and not self.has_stopped(ETCD)
        return self.should_run_etcd and (has_no_tool or self.is_runtime_down)

    @property
    def is_etcd_silent(self) -> bool:
        """Whether the member was queried in vain. It may still run: without a quorum, a starting etcd serves nobody."""
        return self.should_run_etcd and self.status is None and not self.is_etcd_hidden

    @property
    def is_damaged(self) -> bool:
        return self.data == "damaged" or (self.is_etcd_silent and shows_damaged_data(self.probe.etcd_log))

    @property
    def has_diverged(self) -> bool:
        return self.status is not None and self.status.member_id in diverged_members(self.observed.etcd)

    @property
    def has_bad_data(self) -> bool:
        """Whether there is evidence against the member's data or membership. Nothing else justifies replacing it."""
        is_useless = self.data in ("none", "empty") or self.is_unlisted or self.has_former_members_data
        return self.is_damaged or (self.is_etcd_silent and is_useless)

    @property
    def has_former_members_data(self) -> bool:
        """Whether its member was added, but exits before it has ever joined, although the node has a database."""
        return self.member is not None and not self.member.name and self.data == "intact" and not self.is_running(ETCD)

    @property
    def api(self) -> Literal["up", "unready", "down", "unknown", "absent"]:
        known = [each for each in (self.survey, self.before) if each]
        if known and not any(map(has_api_server, known)):
            return "absent"
        is_removed = self.survey is not None and not has_api_server(self.survey)
        if self.probe.api == "unknown" and (is_removed or self.has_stopped(API)):
            return "down"
        return self.probe.api

    @property
    def peer_addresses(self) -> list[str]:
        """The IP addresses in the other members' peer URLs."""
        others = (each.etcd for each in self.observed.surveys if each.etcd and each.node != self.name)
        return sorted({address_in(url) for each in others for url in each.peer_urls} - {""})

    @cached_property
    def lost_address(self) -> str:
        """The address in etcd's URLs that the host had, but no longer has. Behind NAT, a host never has it."""
        urls = (*self.layout.peer_urls, *self.layout.client_urls) if self.layout else ()
        if self.status:  # K3s and RKE2 start etcd at the new address, and wait because the member list has the old one
            listed = (each for each in self.observed.member_list() if each.member_id == self.status.member_id)
            urls = tuple(url for each in listed for url in each.peer_urls if url not in urls and self.api != "up")
        elif self.controls.restore_readdresses and self.member:
            urls += self.member.peer_urls
        own = self.survey.addresses if self.survey else ()
        for address in filter(None, map(address_in, urls)):
            had_it = self.before is not None and address in self.before.addresses
            if own and address not in own and (had_it or shows_lost_address(self.probe.etcd_log)):
                return address
        return ""

    @cached_property
    def expired(self) -> tuple[tuple[str, int], ...]:
        certificates = self.facts.certificates if self.facts else ()
        return tuple(
            sorted((each for each in certificates if each[1] <= self.now.timestamp()), key=lambda each: each[1])
        )

    @property
    def foreign_certificates(self) -> tuple[str, ...]:
        """etcd's certificates for another address, if they can explain why its member does not work."""
        paths, is_working = self.probe.foreign_certificates, self.status and self.status.leader_id != "0"
        if is_working or self.lost_address or self.has_bad_data:
            return ()
        return paths if any(each.endswith(f"/{PEER_CERTIFICATE}") for each in paths) else ()

    @property
    def is_runtime_down(self) -> bool:
        return self.probe.runtime == "down" and self.status is None

    @property
    def is_unlisted(self) -> bool:
        """Whether etcd's member list is known, and has no member for this node."""
        return self.member is None and bool(self.observed.member_list())

    @property
    def is_left_behind(self) -> bool:
        """Whether etcd went on without this member, whose database may have writes that the others lack.

        A member that was removed looks like one that `--force-new-cluster` dropped. Their revisions prove nothing,
        because the others soon overtake it.
        """
        return self.is_unlisted and self.status is None and self.data in ("intact", "unchecked", "stale")

    @cached_property
    def data(self) -> _NodeData:
        probe, status = self.probe, self.status
        if "CORRUPT" in self.alarms or self.has_diverged or self.sqlite_damage:
            return "damaged"
        if status and self.observed.lost_data:
            return "empty"
        if status and (has_unattributed_corruption(self.observed.etcd) or has_unequal_members(self.observed.etcd)):
            return "unchecked"
        if status and status.is_sqlite and not status.is_leader and not self._was_read_in_full:
            return "unchecked"
        if status:
            has_kept_up = status.leader_id != "0" and self.name in self.observed.nodes.values()
            return "intact" if has_kept_up else self._data_at(status.revision)
        if not self.should_run_etcd:
            return "absent"
        is_in_use = self.as_peer is not None and self.as_peer.state == "working"
        if self.facts is None or is_in_use or (self.layout and self.layout.is_sqlite):
            return "unknown"
        # etcd replaces a file of zero bytes with an empty database, and then finds that it does not match its log.
        if probe.data == "sound" and not (probe.revision <= 1 and shows_damaged_data(probe.etcd_log)):
            return self._data_at(probe.revision)
        if probe.data == "damaged" or shows_damaged_data(probe.etcd_log):
            return "damaged"
        if self.facts.db_size:
            return "unchecked"
        is_folder_known = self.layout is not None or self.is_blank
        return "none" if is_folder_known and not self.facts.data_exists else "unknown"

    @property
    def sqlite_damage(self) -> str:
        """The error that shows an SQLite database to be damaged, or "". The log counts only without a full check."""
        if not (self.status and self.status.is_sqlite) or self._was_read_in_full:
            return ""
        return next(filter(shows_damaged_sqlite, (*self.status.errors, self.probe.service_log)), "")

    @property
    def _was_read_in_full(self) -> bool:
        return not any(each.notes or each.status.errors for each in self.observed.etcds if each.node == self.name)

    def _data_at(self, revision: int) -> _NodeData:
        if not history_problem(self.name, revision, self.history):
            return "intact"
        return "stale" if revision > 1 else "empty"


def address_in(url: str) -> str:
    """Return the URL's host if it is an IP address that a network interface must have, or ""."""
    try:
        address = ip_address(urlsplit(url).hostname or "")
    except ValueError:
        return ""
    return str(address)
