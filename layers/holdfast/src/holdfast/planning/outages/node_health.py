"""Judge each node on its own: one check per aspect, and the faults that those checks show."""

from collections.abc import Iterator
from dataclasses import dataclass
from datetime import UTC, datetime
from functools import cached_property
from ipaddress import ip_address
from typing import Literal
from urllib.parse import urlsplit

from holdfast.facts.etcd_log import shows_damaged_data, shows_full_disk, shows_lost_address
from holdfast.models.etcd import EndpointFailure, Member, MemberStatus
from holdfast.models.health import Check, Fault, HealthProbe, NodeHealth
from holdfast.models.node import EtcdLayout, NodeSurvey
from holdfast.models.restore import RestoreFacts
from holdfast.models.restore_source import OwnHistory
from holdfast.planning.node_facts import ETCD_CLUSTERS_DIFFER
from holdfast.planning.outages.controls import NodeControls, has_api_server
from holdfast.planning.restores.observed_cluster import ChosenBackup, ObservedCluster
from holdfast.planning.restores.replace_findings import forecast_quorum
from holdfast.planning.restores.restore_node_checks import WAL_BYTES
from holdfast.planning.restores.restore_scope import has_lost_files
from holdfast.planning.restores.source_choice import history_problem
from holdfast.planning.text.figures import human_bytes, minute
from holdfast.planning.text.name_lists import join_first

_OK, _UNKNOWN, _ABSENT = (
    Check(state="ok", text="ok"),
    Check(state="unknown", text="unknown"),
    Check(state="absent", text="-"),
)
# A node answers with these if it cannot store a step.
_DISK_CODES = ("node_disk_full", "node_work_dir")
# Holdfast could not query the member, which may well be running.
_QUERY_CODES = ("etcd_tool_missing", "etcd_permission_denied", "node_output_unreadable", "node_output_truncated")

type _NodeData = Literal["intact", "unchecked", "stale", "empty", "damaged", "none", "unknown", "absent"]


def has_full_disk(failure: EndpointFailure) -> bool:
    return failure.code in _DISK_CODES


@dataclass(frozen=True, eq=False)
class InspectedNode:
    """What is known about one node. `files` is the newest backup that has the nodes' files."""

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
        return forecast.outgoing if forecast else None

    @property
    def is_worker(self) -> bool:
        known = [each.topology for each in (self.survey, self.before) if each]
        return set(known) == {"none"} and self.member is None

    @property
    def should_run_etcd(self) -> bool:
        return self.layout is not None or self.member is not None or not (self.survey or self.before)

    @cached_property
    def alarms(self) -> tuple[str, ...]:
        alarms = self.observed.etcd.alarms if self.observed.etcd else ()
        member_id = self.status.member_id if self.status else self.member.member_id if self.member else ""
        # NOSPACE makes every member reject writes, whichever raised it.
        return tuple(sorted({each.kind for each in alarms if each.member_id == member_id or each.kind == "NOSPACE"}))

    @cached_property
    def missing_files(self) -> tuple[str, ...]:
        """The files and folders that the control plane needs. A static pod's manifest is named by its folder."""
        now, before = self.survey, self.before
        if now is None or before is None or self.is_worker or not has_lost_files(now, before):
            return now.missing if now and before is None and not self.is_worker else ()
        named = set(now.missing) - set(before.missing)
        if named and now.topology != "none":
            return tuple(sorted(named))
        gone = set(before.bundle_paths) - set(now.bundle_paths) - set(before.kubelet_files)
        return tuple(sorted(gone or filter(None, [before.static_pod_path])))

    @property
    def peer_addresses(self) -> list[str]:
        """The IP addresses in the other members' peer URLs."""
        others = (each.etcd for each in self.observed.surveys if each.etcd and each.node != self.name)
        return sorted({_address_in(url) for each in others for url in each.peer_urls} - {""})

    @cached_property
    def lost_address(self) -> str:
        """The address in etcd's URLs that the host had, but no longer has. Behind NAT, a host never has it."""
        urls = (*self.layout.peer_urls, *self.layout.client_urls) if self.layout else ()
        own = self.survey.addresses if self.survey else ()
        for address in filter(None, map(_address_in, urls)):
            had_it = self.before is not None and address in self.before.addresses
            if own and address not in own and not self.status and (had_it or shows_lost_address(self.probe.etcd_log)):
                return address
        return ""

    @cached_property
    def expired(self) -> tuple[tuple[str, int], ...]:
        certificates = self.facts.certificates if self.facts else ()
        return tuple(
            sorted((each for each in certificates if each[1] <= self.now.timestamp()), key=lambda each: each[1])
        )

    @property
    def is_runtime_down(self) -> bool:
        return self.probe.runtime == "down" and self.status is None

    @property
    def is_unlisted(self) -> bool:
        """Whether etcd's member list is known, and has no member for this node."""
        return self.member is None and bool(self.observed.member_list())

    @cached_property
    def data(self) -> _NodeData:
        probe, status = self.probe, self.status
        if "CORRUPT" in self.alarms:
            return "damaged"
        if status and self.observed.lost_data:
            return "empty"
        if status:
            has_kept_up = status.leader_id != "0" and self.name in self.observed.nodes.values()
            return "intact" if has_kept_up else self._data_at(status.revision)
        if not self.should_run_etcd:
            return "absent"
        if self.facts is None or (self.layout and self.layout.is_sqlite):
            return "unknown"
        # etcd replaces a file of zero bytes with an empty database, and then finds that it does not match its log.
        if probe.data == "sound" and not (probe.revision <= 1 and shows_damaged_data(probe.etcd_log)):
            return self._data_at(probe.revision)
        if probe.data == "damaged" or shows_damaged_data(probe.etcd_log):
            return "damaged"
        if self.facts.db_size:
            return "unchecked"
        return "unknown" if self.facts.data_exists else "none"

    def _data_at(self, revision: int) -> _NodeData:
        if not history_problem(self.name, revision, self.history):
            return "intact"
        return "stale" if revision > 1 else "empty"

    @cached_property
    def health(self) -> NodeHealth:
        checks = {
            "reachable": self._reachable(),
            "service": self._service(),
            "files": self._files(),
            "certificates": self._certificates(),
            "disk": self._disk(),
            "address": self._address(),
            "etcd": self._etcd(),
            "api_server": self._api_server(),
            "data": self._data(),
        }
        health = NodeHealth(node=self.name, faults=(), **checks)
        return health if self.is_worker else health.model_copy(update={"faults": tuple(self._faults(health))})

    def _reachable(self) -> Check:
        if self.survey or (self.failure and has_full_disk(self.failure)):
            return Check(state="ok", text="yes")
        return _failed("no")

    def _service(self) -> Check:
        probe = self.probe
        if self.is_runtime_down:
            return _failed("no runtime")
        state = probe.service if self.controls.service else "up" if self.status else probe.runtime
        return {"up": Check(state="ok", text="up"), "down": _failed("down"), "unknown": _UNKNOWN}[state]

    def _files(self) -> Check:
        if self.survey is None or self.is_worker:
            return _ABSENT if self.is_worker else _UNKNOWN
        return _failed("missing") if self.missing_files else _OK

    def _certificates(self) -> Check:
        if self.expired:
            return _failed("expired")
        if not (self.facts and self.facts.certificates):
            return _ABSENT if self.is_worker else _UNKNOWN
        days = (min(expiry for _, expiry in self.facts.certificates) - self.now.timestamp()) // 86_400
        return Check(state="ok", text=f"{days:.0f} d")

    def _disk(self) -> Check:
        if self.failure and has_full_disk(self.failure):
            return _failed("full")
        if self.survey is None:
            return _UNKNOWN
        free = self.facts.data_free if self.facts else self.survey.data_free
        # A running etcd has already allocated its next log file, so it fails only later.
        is_low = free < WAL_BYTES and (self.status is None or free == 0)
        is_full = is_low and (free < WAL_BYTES // 2 or shows_full_disk(self.probe.etcd_log))
        return _failed("full") if is_full and self.layout else Check(state="ok", text=human_bytes(free))

    def _address(self) -> Check:
        if self.lost_address:
            return _failed("changed")
        if self.survey and not self.should_run_etcd:
            return _ABSENT
        return _OK if self.status or (self.survey and self.survey.addresses) else _UNKNOWN

    def _etcd(self) -> Check:
        status, code = self.status, self.failure.code if self.failure else ""
        if code == ETCD_CLUSTERS_DIFFER:
            return _failed("separate")
        if status and self.alarms:
            return _failed(", ".join(self.alarms))
        if status and status.leader_id == "0":
            return _failed("no leader")
        if status:
            return Check(
                state="ok", text="learner" if status.is_learner else "leader" if status.is_leader else "follower"
            )
        if not self.should_run_etcd:
            return _UNKNOWN if self.survey and self.survey.etcd_problem else _ABSENT
        if self.survey is None or code in _QUERY_CODES or self.is_runtime_down:
            return _UNKNOWN
        if self.survey.etcd_problem and not self.missing_files:
            return _UNKNOWN
        return _failed("no member" if self.is_unlisted else "down")

    def _api_server(self) -> Check:
        known = [each for each in (self.survey, self.before) if each]
        if known and not any(map(has_api_server, known)):
            return _ABSENT
        if self.probe.webhook:
            return _failed("webhook")
        states = {"up": Check(state="ok", text="ready"), "unready": _failed("unready"), "down": _failed("down")}
        is_removed = self.survey is not None and not has_api_server(self.survey)
        return states.get(self.probe.api, _failed("down") if is_removed else _UNKNOWN)

    def _data(self) -> Check:
        if self.data == "absent":
            return _ABSENT
        if self.data in ("unknown", "unchecked"):
            return Check(state="unknown", text=self.data)
        return Check(state="ok", text="intact") if self.data == "intact" else _failed(self.data)

    def _faults(self, health: NodeHealth) -> Iterator[Fault]:
        probe, failure = self.probe, self.failure
        reported = _without_node(failure) if failure else ""
        if health.reachable.state == "failed":
            yield Fault(cause="node_unreachable", text="Holdfast cannot reach {nodes}", detail=reported)
            return
        if health.disk.state == "failed":
            detail = reported if self.survey is None else _quoted("etcd", probe.etcd_log)
            kind = "full" if self.survey else "full or read-only"
            yield Fault(cause="disk_full", text=f"the disk is {kind} on {{nodes}}", detail=detail)
        if self.missing_files:
            detail = f"missing, or incomplete: {join_first(self.missing_files, 3)}"
            yield Fault(
                cause="files_missing",
                text="control-plane files are missing on {nodes}",
                detail=detail,
                blocks_restore=self._missing_files_block(),
            )
        if self.lost_address:
            own = ", ".join(self.survey.addresses if self.survey else ())
            detail = f"etcd needs {self.lost_address}, but the host has {own}"
            yield Fault(
                cause="address_changed",
                text="the IP address of {nodes} has changed",
                detail=detail,
                blocks_restore="never" if self.controls.restore_readdresses else "always",
            )
        if self.expired:
            paths, since = [path for path, _ in self.expired], minute(datetime.fromtimestamp(self.expired[0][1], UTC))
            detail = f"expired {since}: {join_first(paths, 2)}"
            yield Fault(cause="certificates_expired", text="certificates have expired on {nodes}", detail=detail)
        yield from self._process_faults(health, reported)

    def _missing_files_block(self) -> Literal["never", "without_files"]:
        """The planners themselves refuse a node whose manifests are gone, or know how to restore it."""
        is_named_by_flag = self.survey is not None and set(self.missing_files) <= set(self.survey.missing)
        return "without_files" if is_named_by_flag else "never"

    def _process_faults(self, health: NodeHealth, reported: str) -> Iterator[Fault]:
        probe, service = self.probe, self.controls.service
        is_down = health.etcd.state == "failed" and self.status is None
        is_damaged = self.data == "damaged" or (is_down and shows_damaged_data(probe.etcd_log))
        has_no_data = is_down and self.data in ("none", "empty")
        etcd_said = _quoted("etcd", probe.etcd_log) or reported
        if self.is_runtime_down:
            yield Fault(
                cause="service_down", text="the container runtime does not respond on {nodes}", blocks_restore="always"
            )
        elif probe.service == "down" and not (self.controls.service_is_etcd and (is_damaged or has_no_data)):
            detail = _quoted(service, probe.service_log)
            yield Fault(
                cause="service_down",
                text=f"{service} is not running on {{nodes}}",
                detail=detail,
                blocks_restore="never" if self.controls.service_is_etcd else "without_files",
            )
        if self.failure and self.failure.code == "etcd_data_owner":
            yield Fault(cause="data_owner", text="etcd's data has the wrong owner on {nodes}", detail=reported)
        elif is_damaged:
            detail = "etcd has raised a CORRUPT alarm" if "CORRUPT" in self.alarms else etcd_said
            text = "etcd's data is damaged on {nodes}"
            if self.data == "intact":
                text = "etcd cannot start from its files on {nodes}, although the database is sound"
            yield Fault(cause="data_damaged", text=text, detail=detail)
        elif is_down and self.is_unlisted:
            yield Fault(cause="member_missing", text="etcd has no member on {nodes}")
        elif has_no_data:
            yield Fault(cause="data_damaged", text="etcd has lost its data on {nodes}", detail=etcd_said)
        elif is_down:
            yield Fault(cause="unknown", text="etcd is down on {nodes}, for an unknown reason", detail=etcd_said)
        elif health.etcd.state == "unknown" and self.survey:
            detail = reported or self.survey.etcd_problem
            yield Fault(cause="unchecked", text="Holdfast cannot query etcd on {nodes}", detail=detail)
        api_said = _quoted("API server", probe.api_log)
        if probe.webhook:
            text = f"the admission webhook {probe.webhook} cannot be called, so the API server rejects writes"
            yield Fault(cause="webhook_down", text=text, detail=api_said)
        elif health.api_server.state == "failed":
            state = "not ready" if probe.api == "unready" else "down"
            yield Fault(
                cause="api_down",
                text=f"the API server is {state} on {{nodes}}",
                detail=api_said,
                blocks_restore="as_cause" if probe.api == "down" else "never",
            )


def _failed(text: str) -> Check:
    return Check(state="failed", text=text)


def _quoted(program: str, line: str) -> str:
    return f"{program}: {line}" if line else ""


def _without_node(failure: EndpointFailure) -> str:
    return failure.message.removeprefix(f"{failure.endpoint}: ")


def _address_in(url: str) -> str:
    """Return the URL's host if it is an IP address that a network interface must have, or ""."""
    try:
        address = ip_address(urlsplit(url).hostname or "")
    except ValueError:
        return ""
    return str(address)
