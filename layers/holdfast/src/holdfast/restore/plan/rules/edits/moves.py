"""The edits that give a kubeadm machine's files the names and addresses of a move.

A file's settings are not on record if the backup is from release 0.6 or earlier, or if a file changed while it was
taken. The same holds if the node lacks `gzip` or `base64`, or has too many files for one report. Scripts on the node
then search for the settings. They need each value on the line of its name, and the plan cannot list the changes.
"""

import re
from collections.abc import Iterator
from dataclasses import dataclass
from functools import cached_property

from holdfast.formats.node_output.settings_files import INITIAL_CLUSTER, OWN_HOSTS, PEER_URLS
from holdfast.models.addresses import host_of
from holdfast.models.hosts import LOCAL_HOSTS
from holdfast.models.settings import HIDDEN, NodeSettings, Setting, SettingsFile
from holdfast.restore.plan.rules.edits.addresses import current_server, with_hosts
from holdfast.restore.plan.rules.edits.members import Files, member_files
from holdfast.restore.plan.rules.edits.splices import FileEdit, combined
from holdfast.restore.plan.rules.hosts.differences import kubernetes_name
from holdfast.restore.plan.rules.hosts.host_identity import HostMove, url_hosts
from holdfast.restore.plan.rules.hosts.host_moves import Relocation

_KUBELET = "kubelet.conf"
# These may point to the machine's own API server.
_LOCAL_CLIENTS = (_KUBELET, "scheduler.conf", "controller-manager.conf")
_REMOTE_CLIENTS = (_KUBELET, "bootstrap-kubelet.conf", "admin.conf", "super-admin.conf")
KUBECONFIGS = frozenset((*_LOCAL_CLIENTS, *_REMOTE_CLIENTS))
_KUBERNETES = {"kube-apiserver", "kube-controller-manager", "kube-scheduler"}
_ROTATED = "kubelet-client-current.pem"
_MACHINE_LABEL = re.compile(r"[^=]*(topology|failure-domain|instance|(zone|region|hostname|rack)=)")
_ANY_HOST = (*LOCAL_HOSTS, "0.0.0.0", "::")  # noqa: S104


def is_control_plane(file: SettingsFile) -> bool:
    return file.kind == "etcd" or bool(file.named(PEER_URLS) or _KUBERNETES.intersection(file.containers))


def pointing_to_api(settings: NodeSettings, relocation: Relocation) -> tuple[FileEdit, ...]:
    """Return the edits for a machine that keeps its files."""
    edits = []
    for file in filter(None, map(settings.kubeconfig, _REMOTE_CLIENTS)):
        server = current_server(file.value("server"), relocation.successors, relocation.api_address)
        edits.append(FileEdit(file, dict.fromkeys(file.named("server"), server)))
    return combined(edits)


@dataclass(frozen=True)
class MovedFiles:
    """The files that a machine gets from a backup."""

    relocation: Relocation
    move: HostMove
    settings: NodeSettings
    initial_cluster: str = ""

    @cached_property
    def edits(self) -> tuple[FileEdit, ...]:
        edits = [*self._kubelet_edits()] if self.move.is_moved else []
        kubeconfigs = self.settings.of_kind("kubeconfig")
        edits += (FileEdit(each, dict.fromkeys(each.named("server"), self._server(each))) for each in kubeconfigs)
        for file in self._control_plane:
            present = (each for each in file.settings if each.value is not None)
            edits.append(FileEdit(file, {each: self._control_plane_value(file, each) for each in present}))
        return combined(edits)

    def problems(self) -> Iterator[str]:
        """Yield what keeps the files from fitting the machine."""
        for edit in self.edits:
            hidden = (each.name for each, value in edit.values.items() if HIDDEN in value)
            yield from (f"{name} in {edit.file.path} has a password, a query or a special character" for name in hidden)
        if not self.move.is_moved:
            return
        if (kubelet := self.settings.kubeconfig(_KUBELET)) and kubelet.is_unreadable:
            yield f"{kubelet.path} cannot be parsed"
        etcd, server = self.move.after.etcd, self.move.after.apiserver
        required = {"name": etcd.name, PEER_URLS: ",".join(etcd.peer_urls)} if etcd else {}
        required |= {"advertise-address": host_of(server.url)} if server else {}
        for name, value in required.items():
            found = (self._control_plane_value(file, each) for file in self._control_plane for each in file.named(name))
            if value not in LOCAL_HOSTS and value not in found:
                yield f"{name} cannot be set to {value}, because no file has it as a literal value"

    def notes(self) -> Iterator[str]:
        """Yield what is left for the operator."""
        for edit in self.edits:
            if any(each.name == "provider-id" and not value for each, value in edit.values.items()):
                yield f"the old provider id was cleared in {edit.file.path}. Set this machine's, and restart kubelet"

    def certificates(self) -> Iterator[tuple[str, str, str]]:
        """Yield the certificates to issue again, each with its key and with a further host to name, or ""."""
        admin = self.settings.kubeconfig("admin.conf")
        endpoint = self._server(admin) if admin else ""
        if self.relocation.api_address:
            endpoint = f"https://{self.relocation.api_address}"
        names = [("cert-file", "key-file", ""), ("peer-cert-file", "peer-key-file", "")] if self.move.is_moved else []
        for files in self._programs():
            is_api = any(each.named("etcd-servers") for each in files)
            if is_api and not (self.move.is_moved or self.relocation.api_address):
                continue
            for certificate, key, host in [("tls-cert-file", "tls-private-key-file", endpoint)] if is_api else names:
                if _path(files, certificate) and _path(files, key):
                    yield _path(files, certificate), _path(files, key), host_of(host)

    @property
    def kubelet_certificate(self) -> str:
        """The file with kubelet's old certificate, or "" if that is embedded."""
        file = self.settings.kubeconfig(_KUBELET)
        return file.value("client-certificate") if file else ""

    @property
    def kubelet_folder(self) -> str:
        """Where kubelet gets a new certificate, or "" if it needs none."""
        if not (self.move.is_moved and self.settings.kubeconfig(_KUBELET)):
            return ""
        folder, _, name = self.kubelet_certificate.rpartition("/")
        return folder if name == _ROTATED else "/var/lib/kubelet/pki"

    @cached_property
    def _control_plane(self) -> Files:
        return tuple(filter(is_control_plane, self.settings.files))

    def _programs(self) -> Iterator[Files]:
        yield from ((each,) for each in self._control_plane if each.kind == "pod")
        for unit in filter(None, (self.move.template.etcd_unit, self.move.template.events_unit)):
            yield tuple(each for each in self._control_plane if each.path in unit.files)

    def _server(self, file: SettingsFile) -> str:
        url, move, successors = file.value("server"), self.move, self.relocation.successors
        if file.name in _LOCAL_CLIENTS:
            stays_local = not move.is_moved and move.after.apiserver and url == move.after.apiserver.url
            if stays_local or host_of(url) in move.replacements:
                return current_server(url, move.replacements)
        elif not file.name.endswith("admin.conf"):  # it may be a webhook's
            return current_server(url, successors)
        return current_server(url, successors, self.relocation.api_address)

    def _control_plane_value(self, file: SettingsFile, setting: Setting) -> str:
        name, value = setting.name, setting.value or ""
        old, new = self.move.template, self.move.after
        if OWN_HOSTS.fullmatch(name):
            return with_hosts(value, self.move.replacements)
        # The members of an etcd for events keep their names.
        if old.etcd and new.etcd and file in member_files(self.settings, old.etcd, old.etcd_unit):
            if (name, value) == ("name", old.etcd.name):
                return new.etcd.name
            if name == INITIAL_CLUSTER:
                return self.initial_cluster
        if name in (INITIAL_CLUSTER, "etcd-servers-overrides"):
            return with_hosts(value, self.relocation.successors)
        if name == "etcd-servers":
            return ",".join(self.relocation.etcd_servers(self.move)) or value
        return value

    def _kubelet_edits(self) -> Iterator[FileEdit]:
        files, name = self.settings.of_kind("kubelet"), kubernetes_name(self.move.after)
        needs_name = name != self.move.now.hostname.lower() and not any(
            each.value("hostname-override") for each in files
        )
        for file in files:
            yield FileEdit(file, {each: self._kubelet_value(each) for each in file.settings if each.value})
            if needs_name:
                yield FileEdit(file, {each: name for each in file.settings if each.name == "hostname-override"})
        if kubeconfig := self.settings.kubeconfig(_KUBELET):
            old, new = (f"system:node:{each}" for each in (kubernetes_name(self.move.template), name))
            yield FileEdit(
                kubeconfig, {each: (each.value or "").replace(old, new) for each in kubeconfig.named("user")}
            )
            pair = (*kubeconfig.named("client-certificate"), *kubeconfig.named("client-key"))
            yield FileEdit(kubeconfig, dict.fromkeys(pair, f"{self.kubelet_folder}/{_ROTATED}"))

    def _kubelet_value(self, setting: Setting) -> str:
        items = (setting.value or "").split(",")
        if setting.name == "hostname-override":
            return kubernetes_name(self.move.after)
        if setting.name == "provider-id":
            own = (each.value(setting.name) for each in (self.move.now.settings or NodeSettings()).of_kind("kubelet"))
            return next((each for each in own if each not in ("", setting.value)), "")  # the disk may be a clone
        if setting.name == "node-labels":
            return ",".join(each for each in items if not _MACHINE_LABEL.match(each))
        return ",".join(filter(None, map(self._own_address, items)))

    def _own_address(self, old: str) -> str:
        """Return the machine's address in the same IP family, or "" if it has none."""
        if old in self.move.replacements:
            return self.move.replacements[old]
        if old in _ANY_HOST or not re.fullmatch(r"[0-9a-fA-F:.]+", old):
            return old
        addresses = (*url_hosts(self.move.after), *self.move.after.addresses)
        return next((each for each in addresses if (":" in each) == (":" in old)), "")


def _path(files: Files, name: str) -> str:
    """A unit may pass a variable, which its environment file sets."""
    return next((each.value(name) for each in reversed(files) if each.value(name).startswith("/")), "")
