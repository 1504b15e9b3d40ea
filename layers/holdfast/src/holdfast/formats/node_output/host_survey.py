"""The survey fields common to all distributions, as printed by node_scripts/host.sh."""

from collections.abc import Mapping, Sequence
from datetime import UTC, datetime
from email.utils import parsedate_to_datetime
from ipaddress import ip_address
from typing import Any, Literal

from holdfast.formats.node_output.disk import FileSystem
from holdfast.formats.node_output.host_files import Disks
from holdfast.formats.node_output.inventory import read_inventory
from holdfast.formats.node_output.kubelet import kubelet_version
from holdfast.formats.node_output.own_snapshots import read_own_snapshots
from holdfast.formats.node_output.sections import pairs
from holdfast.formats.node_output.static_pod import StaticPod
from holdfast.formats.node_output.tools import tool_versions
from holdfast.formats.node_output.unreadable import unreadable

# Surveys are part of a run's state, whose size Step Functions limits.
_MAX_ADDRESSES = 16


def host_fields(
    node: str,
    sections: Mapping[str, str],
    disks: Disks,
    data: FileSystem,
    asked_at: datetime,
    read_at: datetime,
    pods: Sequence[StaticPod] = (),
) -> dict[str, Any]:
    """Return the common NodeSurvey fields.

    `data` is the file system of etcd's data. Raises PermanentError `node_output_unreadable`.
    """
    source = f"{node}: survey"
    about = pairs(sections.get("about", ""))
    return {
        "hostname": about.get("hostname", ""),
        "boot_id": about.get("boot_id", ""),
        "machine": about.get("machine", ""),
        "kubelet_version": kubelet_version(about.get("kubelet_version", "")),
        "addresses": _addresses(about.get("addresses", "")),
        "expiries": _expiries(sections.get("expiries", "")),
        "clock_offset_s": clock_offset_s(source, about.get("now", ""), asked_at, read_at),
        "tools": tool_versions(pairs(sections.get("tools", ""))),
        "work_free": disks.work.free,
        "data_free": data.free,
        "data_on_work_disk": (data.device, data.mount) == (disks.work.device, disks.work.mount),
        "inventory": read_inventory(sections["inventory"], data.mount, pods) if "inventory" in sections else None,
        "root": about.get("uid") == "0",
        "own_snapshots": read_own_snapshots(node, sections.get("own-snapshots", "")),
        "key_services": tuple(sorted({line for line in sections.get("key-service", "").splitlines() if line})),
    }


def _addresses(text: str) -> tuple[str, ...]:
    """Return all addresses or none: with a partial list, a host would seem to have lost the rest."""
    try:
        addresses = tuple(dict.fromkeys(str(ip_address(each)) for each in text.split()))
    except ValueError:
        return ()
    return addresses if len(addresses) <= _MAX_ADDRESSES else ()


def _expiries(text: str) -> tuple[tuple[str, int], ...]:
    """Parse "PATH notAfter=Nov  2 15:43:00 2027 GMT" lines, the earliest first. Other lines are skipped."""
    found = []
    for line in text.splitlines():
        path, _, date = line.partition(" notAfter=")
        try:
            found.append((path, int(parsedate_to_datetime(date).replace(tzinfo=UTC).timestamp())))
        except ValueError, OverflowError:
            continue
    return tuple(sorted(found, key=lambda each: each[1]))


def topology(*, has_member: bool, has_apiserver: bool) -> Literal["stacked", "external-etcd", "control-plane", "none"]:
    if has_member:
        return "stacked" if has_apiserver else "external-etcd"
    return "control-plane" if has_apiserver else "none"


def clock_offset_s(source: str, reported_time: str, asked_at: datetime, read_at: datetime) -> float:
    """Return the smallest clock offset, in seconds, that is consistent with the node's reported time.

    `reported_time` is the Unix time that the node reported. The node read its clock between `asked_at` and `read_at`.
    Raises PermanentError `node_output_unreadable` if `reported_time` is not a number.
    """
    if not reported_time.isdecimal() or len(reported_time) > 12:
        raise unreadable(source, "the reported time is not a number of seconds")
    earliest, latest = asked_at.timestamp(), read_at.timestamp()
    node_time = int(reported_time)
    if node_time + 1 < earliest:
        return node_time + 1 - earliest
    return max(0.0, node_time - latest)
