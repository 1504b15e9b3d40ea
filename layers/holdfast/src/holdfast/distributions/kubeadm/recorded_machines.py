"""Rebuild the settings of a lost control plane from what its snapshot records.

kubelet publishes each static pod as a mirror pod, so a snapshot has the manifests as they ran, manual edits included.
kubeadm keeps its own and kubelet's configuration in ConfigMaps. An etcd outside a static pod leaves no such record.
"""

import re
from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass
from functools import cached_property
from pathlib import PurePosixPath
from typing import Any

import yaml

from holdfast.distributions.imports import Files
from holdfast.distributions.kubeadm.values import API, CONTROLLERS
from holdfast.errors import PermanentError
from holdfast.formats.kubernetes.stored import StoredObject
from holdfast.formats.node_output.process import flags
from holdfast.formats.node_output.static_pod import StaticPod, read_static_pod
from holdfast.formats.node_output.yaml_text import items, mapping, read_yaml, text_of
from holdfast.models.hosts import url_host
from holdfast.objects.rules.manifest import Object, dig
from holdfast.restore.plan.rules.edits.named_files import is_mounted_file
from holdfast.runs.rules.etcd_versions import is_newer
from holdfast.runs.rules.etcdctl import CONTAINER

RECORDED_KEY = re.compile(
    rb".*/(pods/kube-system/[^/]+|minions/[^/]+|"
    rb"clusterrolebindings/kubeadm:(cluster-admins|apiserver-kubelet-client)|"
    rb"configmaps/kube-(system/(kubeadm-config|kubelet-config[^/]*)|public/cluster-info))"
)
PKI, MANIFESTS, KUBELET = "/etc/kubernetes/pki", "/etc/kubernetes/manifests", "/var/lib/kubelet"
CONTROL_PLANE = (CONTAINER, API, *CONTROLLERS)
_SOCKETS = {"cri-o": "unix:///var/run/crio/crio.sock", "docker": "unix:///var/run/cri-dockerd.sock"}
_CONTAINERD = "unix:///var/run/containerd/containerd.sock"
_NODE_NAME = re.compile(r"[a-z0-9]([a-z0-9.-]{0,251}[a-z0-9])?")
_ENCRYPTION = "--encryption-provider-config"
# kubelet and the API server add these to a mirror pod.
_ADDED_TO_SPEC = ("nodeName", "tolerations", "preemptionPolicy", "imagePullSecrets")


@dataclass(frozen=True)
class RecordedMachine:
    """A control-plane machine. If it `has_own_copy`, the user's copy of /etc/kubernetes is from this machine."""

    name: str
    node: Object
    manifests: Files
    has_own_copy: bool = False
    replaced: tuple[str, ...] = ()  # the manifests in that copy that did not run at the time of the snapshot

    @cached_property
    def pods(self) -> dict[str, StaticPod]:
        """The control plane's pods. A manifest with kubeadm's name for it comes before others, as for events."""
        ordered = sorted(self.manifests, key=lambda path: (PurePosixPath(path).stem in CONTROL_PLANE, path))
        found = (_pod_in(path, self.manifests[path], name) for path in ordered for name in CONTROL_PLANE)
        return {each.container: each for each in found if each}

    def flag(self, pod: str, name: str) -> str:
        return flags(self.pods[pod].arguments).get(name, "")

    @property
    def address(self) -> str:
        return self.flag(API, "advertise-address")

    @property
    def api_url(self) -> str:
        return f"https://{url_host(self.address)}:{self.flag(API, 'secure-port') or 6443}"

    @property
    def pki(self) -> str:
        authority = self.pods[API].on_node(self.flag(API, "client-ca-file") or f"{PKI}/ca.crt")
        return str(PurePosixPath(authority).parent) if authority else PKI

    def addresses(self, kind: str) -> list[str]:
        listed = map(mapping, items(dig(self.node, "status", "addresses")))
        return [text_of(each.get("address")) for each in listed if each.get("type") == kind]

    def node_info(self, name: str) -> str:
        return text_of(dig(self.node, "status", "nodeInfo", name))


class RecordedCluster:
    """The objects whose keys match RECORDED_KEY. Those that are encrypted or damaged count as missing."""

    def __init__(self, objects: Iterable[StoredObject], *, is_encrypted: bool = False) -> None:
        self._is_encrypted = is_encrypted
        self._stored = {each.parsed_key: each for each in objects if each.parsed_key}

    def _object(self, *key: str) -> Object:
        stored = self._stored.get(key)  # type: ignore[call-overload]
        with suppress(PermanentError):
            return dict(stored.decoded()[0]) if stored else {}
        return {}

    def _setting(self, namespace: str, name: str, entry: str) -> Object:
        text = text_of(dig(self._object("configmaps", namespace, name), "data", entry))
        with suppress(PermanentError, yaml.YAMLError, ValueError):
            # kubelet needs the scalars' types. `read_yaml` drops them, but refuses a document that would expand.
            return mapping(yaml.safe_load(text)) if text and read_yaml(name, text) else {}
        return {}

    @cached_property
    def configuration(self) -> Object:
        """kubeadm's ClusterConfiguration."""
        return self._setting("kube-system", "kubeadm-config", "ClusterConfiguration")

    @cached_property
    def kubelet_configuration(self) -> Object:
        """Up to Kubernetes 1.23, each minor release had its own ConfigMap."""
        release = ".".join(text_of(self.configuration.get("kubernetesVersion")).lstrip("v").split(".")[:2])
        names = (f"kubelet-config-{release}", "kubelet-config")
        return next(filter(None, (self._setting("kube-system", each, "kubelet") for each in names)), {})

    @cached_property
    def endpoint(self) -> str:
        """The URL that the cluster gives to joining nodes, or ""."""
        clusters = items(self._setting("kube-public", "cluster-info", "kubeconfig").get("clusters"))
        return next((text_of(dig(each, "cluster", "server")) for each in clusters), "")

    @property
    def admin_group(self) -> str:
        """Since 1.29, kubeadm binds a group of its own to cluster-admin."""
        group = "kubeadm:cluster-admins"
        return group if ("clusterrolebindings", "", group) in self._stored else "system:masters"

    @property
    def kubelet_client_group(self) -> str:
        """Newer releases of kubeadm authorize the API server's user directly, and give it no group."""
        is_bound = ("clusterrolebindings", "", "kubeadm:apiserver-kubelet-client") in self._stored
        return "" if is_bound else self.admin_group

    def machines(self, given: Files) -> list[RecordedMachine]:
        """Return the machines, or none unless each of them had a whole control plane with its own etcd."""
        copied = _by_pod_name({path: text for path, text in given.items() if path.startswith(f"{MANIFESTS}/")})
        own = RecordedMachine("", {}, dict(copied.values()))
        mirrors = self._mirror_pods()
        machines = [self._machine(name, pods, {}) for name, pods in sorted(mirrors.items()) if API in pods]
        if own.pods.keys() >= {API, CONTAINER}:
            name = next((each.name for each in machines if API in each.pods and each.address == own.address), "")
            name = name or own.flag(CONTAINER, "name")
            if name in mirrors or self._object("nodes", "", name) or not machines:
                others = (each for each in machines if each.name != name)
                machines = [self._machine(name, mirrors.get(name, {}), copied), *others]
        is_complete = all(
            each.pods.keys() >= set(CONTROL_PLANE) and each.address and _NODE_NAME.fullmatch(each.name)
            for each in machines
        )
        return machines if is_complete and self.kubelet_configuration else []

    def _machine(
        self, name: str, mirrors: Mapping[str, Object], copied: Mapping[str, tuple[str, bytes]]
    ) -> RecordedMachine:
        """A copy of /etc/kubernetes may be from before an upgrade, so the snapshot decides."""
        manifests, replaced = dict(copied.values()), []
        for pod, mirror in mirrors.items():
            path, text = copied.get(pod, (f"{MANIFESTS}/{pod}.yaml", b""))
            own = _document(path, text)
            # A mirror pod lags behind its manifest. Without this flag, the API server could not read the data.
            is_behind = self._is_encrypted and _ENCRYPTION in str(_programs(own)) and _ENCRYPTION not in str(mirror)
            if _programs(own) != _programs(mirror) and not is_behind:
                manifests[path] = _as_yaml(_as_manifest(pod, mirror))
                replaced += [path] if text else []
        return RecordedMachine(name, self._object("nodes", "", name), manifests, bool(copied), tuple(replaced))

    def _mirror_pods(self) -> dict[str, dict[str, Object]]:
        """Return the static pods by node and by their name in the manifest."""
        found: dict[str, dict[str, Object]] = {}
        for key, stored in self._stored.items():
            if key.resource == "pods" and b"kubernetes.io/config.mirror" in stored.value:
                pod = self._object(*key)
                node = text_of(dig(pod, "spec", "nodeName"))
                if node and _NODE_NAME.fullmatch(key.name):
                    found.setdefault(node, {})[key.name.removesuffix(f"-{node}")] = pod
        return found

    def kubelet_files(self, machine: RecordedMachine) -> dict[str, bytes]:
        """Return what `kubeadm init` writes for kubelet. The machine's own further flags are not recorded."""
        annotations = mapping(dig(machine.node, "metadata", "annotations"))
        socket = text_of(annotations.get("kubeadm.alpha.kubernetes.io/cri-socket"))
        socket = socket or _SOCKETS.get(machine.node_info("containerRuntimeVersion").partition(":")[0], _CONTAINERD)
        socket = f"unix://{socket}" if socket.startswith("/") else socket
        release, files = machine.pods[API].version, {}
        configuration, arguments = {**self.kubelet_configuration, "staticPodPath": MANIFESTS}, []
        if not is_newer("v1.34.0", release):
            configuration["containerRuntimeEndpoint"] = socket
            files["instance-config.yaml"] = _as_yaml({"containerRuntimeEndpoint": socket})
        elif socket.endswith("/dockershim.sock"):
            arguments.append("--network-plugin=cni")
        else:
            arguments += ["--container-runtime=remote"] if is_newer("v1.24.0", release) else []
            arguments.append(f"--container-runtime-endpoint={socket}")
        if machine.address in (addresses := machine.addresses("InternalIP")):
            second = [each for each in addresses if (":" in each) != (":" in machine.address)]
            arguments.append(f"--node-ip={','.join((machine.address, *second[:1]))}")
        arguments.append(f"--hostname-override={machine.name}")
        line = " ".join(each for each in arguments if re.fullmatch(r"[\w=:/.,-]+", each))
        files |= {
            "config.yaml": _as_yaml(configuration),
            "kubeadm-flags.env": f'KUBELET_KUBEADM_ARGS="{line}"\n'.encode(),
        }
        return {f"{KUBELET}/{name}": text for name, text in files.items()}


def _document(path: str, text: bytes) -> Object:
    with suppress(PermanentError):
        return read_yaml(path, text.decode(errors="replace"))
    return {}


def _pod_in(path: str, text: bytes, container: str) -> StaticPod | None:
    with suppress(PermanentError):
        return read_static_pod(path, text.decode(errors="replace"), container)
    return None


def _by_pod_name(manifests: Files) -> dict[str, tuple[str, bytes]]:
    """Of several manifests for one pod, such as etcd.yaml and etcd.yaml.bak, keep the one with the shortest name."""
    ordered = sorted(manifests.items(), key=lambda each: -len(each[0]))
    visible = ((path, text) for path, text in ordered if re.fullmatch(rf"{MANIFESTS}/[^./][^/]*", path))
    named = {text_of(dig(_document(path, text), "metadata", "name")): (path, text) for path, text in visible}
    return {name: file for name, file in named.items() if name}


def _programs(pod: Object) -> list[Any]:
    """Return what decides whether two manifests run the same. A webhook may have changed a mirror pod's registry."""
    containers = map(mapping, items(dig(pod, "spec", "containers")))
    return [
        (text_of(each.get("image")).rpartition("/")[2], each.get("command"), each.get("args")) for each in containers
    ]


def _as_manifest(name: str, mirror: Object) -> Object:
    annotations = mapping(dig(mirror, "metadata", "annotations"))
    metadata = {
        "annotations": {
            key: value for key, value in annotations.items() if not key.startswith("kubernetes.io/config.")
        },
        "labels": mapping(dig(mirror, "metadata", "labels")),
        "name": name,
        "namespace": "kube-system",
    }
    spec = {key: value for key, value in mapping(mirror.get("spec")).items() if key not in _ADDED_TO_SPEC}
    return {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec}


def _as_yaml(document: Object) -> bytes:
    return yaml.safe_dump(document, width=10_000).encode()


def mounted_files(machine: RecordedMachine) -> set[str]:
    """Return the files that any of the machine's static pods mounts."""
    specs = (dig(_document(path, text), "spec") for path, text in machine.manifests.items())
    volumes = (mapping(each) for spec in specs for each in items(mapping(spec).get("volumes")))
    mounts = ((text_of(dig(each, "hostPath", "type")), text_of(dig(each, "hostPath", "path"))) for each in volumes)
    return {path for kind, path in mounts if is_mounted_file(kind or "-", path) and "/../" not in path}


def input_files(machine: RecordedMachine) -> Iterator[tuple[StaticPod, str]]:
    """Yield the host paths of the files that the control plane's flags name, except logs and the system's own."""
    for pod in machine.pods.values():
        for flag, value in flags(pod.arguments).items():
            is_input = re.fullmatch(r".*(file|config|configuration|certificate|key)", flag) and flag != "log-file"
            path = pod.on_node(value) if is_input and re.fullmatch(r"/[\w./-]+", value, re.ASCII) else None
            if path and not path.startswith(("/etc/ssl/", "/etc/pki/", "/usr/", "/etc/ca-certificates/")):
                yield pod, path
