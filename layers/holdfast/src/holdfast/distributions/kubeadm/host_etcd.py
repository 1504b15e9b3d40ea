"""Choose the cluster's etcd among those that run directly on a host, and identify its systemd unit.

Mode `one-first` and member replacement edit the initial cluster and its state in the file that sets etcd's peer URL.
The original is kept in `/var/lib/etcd.holdfast-RUN/settings`.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from holdfast.formats.node_output.etcd_config import read_etcd_config
from holdfast.formats.node_output.process import etcd_settings
from holdfast.formats.node_output.units import Service

DEFAULT_UNIT = "etcd.service"
# Without these, a stopped unit does not describe a member.
_REQUIRED_SETTINGS = ("name", "data-dir", "advertise-client-urls", "initial-advertise-peer-urls")


@dataclass(frozen=True)
class HostEtcd:
    """A running etcd, or an enabled unit that would run one. `settings` are keyed by flag name."""

    settings: Mapping[str, str]
    data_dir: str
    service: Service | None

    @property
    def client_urls(self) -> set[str]:
        return _urls(",".join(self.settings.get(f"{kind}-client-urls", "") for kind in ("advertise", "listen")))


def with_services(
    context: str, running: Sequence[tuple[HostEtcd, str]], services: Mapping[str, Service]
) -> list[HostEtcd]:
    """Add the service of each running etcd, then the etcds that are stopped.

    `running` pairs each process with the unit in its cgroup. That may be unrelated, such as sshd's if a user started
    etcd. Raises PermanentError `node_output_unreadable` for an invalid configuration file.
    """
    declared = [each for service in services.values() if (each := _declared_etcd(context, service))]
    by_data_dir = {each.data_dir: each.service for each in declared}
    etcds = []
    for process, unit in running:
        service = services.get(unit)
        if not (service and (service.arguments or "etcd" in unit)):
            service = by_data_dir.get(process.data_dir)
        etcds.append(HostEtcd(process.settings, process.data_dir, service))
    stopped = [
        each
        for each in declared
        if each.service and each.service.enabled
        if not any(each.service == other.service or each.data_dir == other.data_dir for other in etcds)
    ]
    return etcds + stopped


def _declared_etcd(context: str, service: Service) -> HostEtcd | None:
    """Return the etcd that the service starts, or None if its settings are incomplete or use systemd's specifiers."""
    if not service.arguments:
        return None
    file = None if service.config is None else read_etcd_config(f"{context}: etcd's configuration file", service.config)
    settings = etcd_settings(service.arguments[1:], service.environment, file)
    values = [settings.get(name, "") for name in _REQUIRED_SETTINGS]
    if not all(values) or any("%" in value or "$" in value for value in values):
        return None
    data_dir = settings["data-dir"].rstrip("/")
    return HostEtcd(settings, data_dir, service) if data_dir.startswith("/") else None


def split_by_role(etcds: Sequence[HostEtcd], api_flags: Mapping[str, str]) -> tuple[list[HostEtcd], HostEtcd | None]:
    """Return the etcds that may be the cluster's, and the one for events.

    The API server's flags decide. A host without an API server has only the names to go by.
    """
    servers = _urls(api_flags.get("etcd-servers", ""))
    # --etcd-servers-overrides=GROUP/RESOURCE#URL;URL,GROUP/RESOURCE#URL
    overrides = _urls(api_flags.get("etcd-servers-overrides", "").replace("#", ",").replace(";", ","))
    used = [each for each in etcds if each.client_urls & servers]
    events = [each for each in etcds if each not in used and (each.client_urls & overrides or _named_for_events(each))]
    others = [each for each in etcds if each not in events]
    default = [each for each in others if each.service and each.service.name == DEFAULT_UNIT]
    return used or default or others, next(iter(events), None)


def _named_for_events(etcd: HostEtcd) -> bool:
    """Recognize Kubespray's names: member etcd1-events, in etcd-events.service."""
    unit = etcd.service.name.removesuffix(".service") if etcd.service else ""
    return any(name.endswith("-events") for name in (unit, etcd.settings.get("name", "")))


def _urls(text: str) -> set[str]:
    return {url.rstrip("/") for url in text.split(",") if url}
