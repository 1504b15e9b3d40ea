"""What identifies a control-plane machine, and the identity that another machine gets in its place.

Where each part of a new machine's identity comes from:

- Node name: the old one, with the new machine's instance id, address or host name, and its region. A name without any
  of these stays if the entry in the cluster file is the same, and is otherwise the host name; with an external cloud
  provider, the plan warns of that.
- address: its own interfaces: the address that is closest to the old one, in the same IP family.
- keys: the machine itself, for the API server, etcd and kubelet. Their certificates are valid for a year.
- labels and taints: its predecessor, except those that describe a machine, such as the zone. An added machine gets only
  the role.
- pod CIDR, provider id: the cluster's controllers, or a `--provider-id` that kubelet already has on the new machine.
"""

from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass, field
from ipaddress import ip_address

from holdfast.models.addresses import HOST_IN_URL, host_of
from holdfast.models.hosts import LOCAL_HOSTS, url_host
from holdfast.models.node import NodeSurvey
from holdfast.restore.plan.rules.hosts.cloud_names import is_private_dns_name, substituted_name
from holdfast.restore.plan.rules.hosts.differences import kubernetes_name
from holdfast.restore.plan.rules.hosts.host_pairs import HostPair, advertised_addresses, short_name, successor_address


@dataclass(frozen=True)
class HostMove:
    """A machine that gets its files from a backup.

    Attributes:
        now: The machine as it is.
        before: The machine whose place it takes, which may be itself. None if it is added.
        template: The machine whose files it gets.
        after: The machine as it will be.
        replacements: The address that replaces each of the template's names and addresses; "" if it has none that fits.
        inherited: The same for the names and addresses of `before`.
    """

    now: NodeSurvey
    before: NodeSurvey | None
    template: NodeSurvey
    after: NodeSurvey
    replacements: Mapping[str, str] = field(default_factory=dict)
    inherited: Mapping[str, str] = field(default_factory=dict)

    @property
    def is_moved(self) -> bool:
        return bool(self.replacements)


def is_other_machine(pair: HostPair) -> bool:
    """Return whether the backup's files would not fit the machine."""
    return _has_other_address(pair) or _node_name(pair, is_successor=True) != kubernetes_name(pair.before)


def _has_other_address(pair: HostPair) -> bool:
    """A host behind NAT advertises none of its addresses. Under its old name, assume the old public one."""
    if pair.moved_addresses:
        return True
    has_old_address = not {*pair.before.addresses, *url_hosts(pair.before)}.isdisjoint(pair.now.addresses)
    return not has_old_address and short_name(pair.before) != short_name(pair.now) and not _is_named_apart(pair)


def _is_named_apart(pair: HostPair) -> bool:
    """Return whether the same entry of the cluster file has a node name that does not depend on its host name."""
    is_chosen = kubernetes_name(pair.before).partition(".")[0] != short_name(pair.before)
    return is_chosen and pair.before.node == pair.now.node


def move_host(
    now: NodeSurvey,
    before: NodeSurvey | None,
    template: NodeSurvey,
    *,
    virtual: Collection[str] = (),
    shared: Collection[str] = (),
) -> HostMove:
    """Give a machine its identity.

    `virtual` addresses belong to no single old machine, and stay. `shared` ones are on several new machines, and are
    not used.
    """
    name = _node_name(HostPair(before or template, now), is_successor=before is not None)
    if before and not _has_other_address(HostPair(before, now)):
        available = list(url_hosts(before))
    else:
        usable = [each for each in now.addresses or advertised_addresses(now) if each not in shared]
        available = [each for each in usable if each in advertised_addresses(now)] or usable

    def replacements(old: NodeSurvey) -> dict[str, str]:
        own = [each for each in url_hosts(old) if each not in virtual]
        main = next(filter(_is_address, (*own, *old.addresses)), "")
        found = {each: _successor(each if _is_address(each) else main, available) for each in own}
        names = (each for each in _names(old) if each not in (name, now.hostname.lower(), short_name(now)))
        return dict.fromkeys(names, _successor(main, available)) | found

    member = name
    if before and before.etcd and before.etcd.name.lower() not in _names(before):
        member = before.etcd.name  # such as Kubespray's etcd1
    hosts = replacements(template)
    own_fields = {"node": now.node, "hostname": now.hostname, "addresses": now.addresses}
    after = with_identity(template, name, member, hosts).model_copy(update=own_fields)
    return HostMove(now, before, template, after, hosts, replacements(before) if before else {})


def with_identity(survey: NodeSurvey, name: str, member: str, hosts: Mapping[str, str]) -> NodeSurvey:
    """Return the layout with another node name, member name, and hosts in its URLs."""

    def moved(urls: tuple[str, ...]) -> tuple[str, ...]:
        return tuple(HOST_IN_URL.sub(url_host(hosts.get(host_of(url)) or host_of(url)), url, count=1) for url in urls)

    etcd, server = survey.etcd, survey.apiserver
    if etcd:
        urls = {"client_urls": moved(etcd.client_urls), "peer_urls": moved(etcd.peer_urls)}
        etcd = etcd.model_copy(update={"name": member, **urls})
    if server:
        server = server.model_copy(update={"url": moved((server.url,))[0], "etcd_servers": moved(server.etcd_servers)})
    missing = tuple(path for path in survey.missing if path not in survey.kubelet_files)  # kubelet gets new ones
    return survey.model_copy(update={"node_name": name, "etcd": etcd, "apiserver": server, "missing": missing})


def _node_name(pair: HostPair, *, is_successor: bool) -> str:
    """Derive the node name in the way that the old machine did."""
    before, now = pair.before, pair.now
    old = kubernetes_name(before)
    is_host_name = old == before.hostname.lower() and not (before.has_cloud_provider and is_private_dns_name(old))
    has_own_domain = "." in now.hostname and old.startswith(f"{short_name(before)}.") and not is_private_dns_name(old)
    if not (now.node_name or is_host_name or has_own_domain) and (name := substituted_name(pair)):
        return name
    if is_successor and (short_name(before) == short_name(now) or _is_named_apart(pair)):
        return old
    if now.node_name not in ("", old):
        return now.node_name
    first, dot, domain = old.partition(".")
    if old == before.hostname.lower() or first != short_name(before):
        return now.hostname.lower()
    return now.hostname.lower() if dot and "." in now.hostname else f"{short_name(now)}{dot}{domain}"


def _successor(old: str, available: list[str]) -> str:
    if not old or not all(map(_is_address, available)):
        return next(iter(available), "")
    return successor_address(old, available)


def _is_address(host: str) -> bool:
    try:
        ip_address(host)
    except ValueError:
        return False
    return True


def service_urls(survey: NodeSurvey) -> tuple[str, ...]:
    """Return the URLs at which other machines reach the machine's API server and member."""
    urls = [survey.apiserver.url] if survey.apiserver else []
    urls += [*survey.etcd.peer_urls, *survey.etcd.client_urls] if survey.etcd else []
    return tuple(url for url in urls if host_of(url) not in LOCAL_HOSTS)


def url_hosts(survey: NodeSurvey) -> tuple[str, ...]:
    return tuple(dict.fromkeys(map(host_of, service_urls(survey))))


def hosts_of(survey: NodeSurvey) -> tuple[str, ...]:
    """Return the addresses and names by which files may refer to the machine."""
    return tuple(dict.fromkeys((*url_hosts(survey), *_names(survey))))


def former_hosts(before: Iterable[NodeSurvey], after: Iterable[NodeSurvey]) -> tuple[str, ...]:
    """Return the names and addresses that the control plane had, and that no machine has afterwards."""
    had = {host for each in before if each.topology != "none" for host in hosts_of(each)}
    return tuple(sorted(had - {host for each in after for host in hosts_of(each)}))


def _names(survey: NodeSurvey) -> tuple[str, ...]:
    names = (kubernetes_name(survey), survey.hostname.lower(), short_name(survey))
    return tuple(each for each in names if each not in LOCAL_HOSTS)


def authorities_of(survey: NodeSurvey) -> tuple[str, ...]:
    """Return the files of the certificate authorities that vouch for the machine's API server and member."""
    return tuple(each.ca for each in (survey.apiserver, survey.etcd) if each and each.ca)


def key_files(certificate: str) -> tuple[str, str]:
    """Return where kubeadm and Kubespray keep a certificate's key."""
    stem = certificate.rpartition(".")[0]
    return f"{stem}.key", f"{stem}-key.pem"


def missing_ca_keys(survey: NodeSurvey) -> tuple[str, ...]:
    """Return the authorities whose keys the machine is known to have lacked. Older backups do not record that."""
    files = survey.inventory.files if survey.inventory else {}
    listed = list(files)[:-1]  # a long list may have been cut between a certificate and its key
    return tuple(ca for ca in authorities_of(survey) if ca in listed and files.keys().isdisjoint(key_files(ca)))
