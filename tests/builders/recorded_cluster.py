"""What a kubeadm cluster records about its control plane, made from the test nodes' files."""

import json
from collections.abc import Mapping
from typing import Any

import yaml

from holdfast_emulator.machines import kubeadm_files
from holdfast_emulator.machines.kubeadm_files import Authorities, Member


def node_files(authorities: Authorities, member: Member, *, encryption_key: bytes | None = None) -> dict[str, str]:
    """Return a machine's /etc/kubernetes."""
    files = kubeadm_files.pki(authorities, member.name, member.address) | kubeadm_files.controller_manifests()
    files |= kubeadm_files.kubeconfigs(authorities, member.name, member.address)
    files[f"{kubeadm_files.MANIFESTS}/etcd.yaml"] = kubeadm_files.etcd_manifest(
        member, f"{member.name}={member.peer_url}"
    )
    api = kubeadm_files.apiserver_manifest(member, encryption=encryption_key is not None)
    files[f"{kubeadm_files.MANIFESTS}/kube-apiserver.yaml"] = api
    if encryption_key:
        files[kubeadm_files.ENCRYPTION] = kubeadm_files.encryption_config(encryption_key)
    return files


def records_of(member: Member, files: Mapping[str, str]) -> dict[str, bytes]:
    """Return the mirror pods, the Node and the ConfigMaps by their keys in etcd."""
    addresses = [{"type": "InternalIP", "address": member.address}, {"type": "Hostname", "address": member.name}]
    kubelet = kubeadm_files.kubelet_files()[kubeadm_files.KUBELET_CONFIG]
    objects: dict[str, dict[str, Any]] = {
        f"minions/{member.name}": {"kind": "Node", "status": {"addresses": addresses}},
        "configmaps/kube-system/kube-root-ca.crt": _config_map("ca.crt", files[f"{kubeadm_files.PKI}/ca.crt"]),
        "configmaps/kube-system/kubelet-config": _config_map("kubelet", kubelet),
        "configmaps/kube-system/kubeadm-config": _config_map(
            "ClusterConfiguration", "apiServer: {certSANs: [api.example]}"
        ),
    }
    for path in (each for each in files if each.startswith(f"{kubeadm_files.MANIFESTS}/")):
        pod = yaml.safe_load(files[path])
        annotations = pod["metadata"].get("annotations", {}) | {"kubernetes.io/config.mirror": "0"}
        mirror = pod | {"metadata": {"annotations": annotations}, "spec": pod["spec"] | {"nodeName": member.name}}
        objects[f"pods/kube-system/{pod['metadata']['name']}-{member.name}"] = mirror
    records = {}
    for key, each in objects.items():
        *place, name = key.split("/")[1:]
        metadata = each.get("metadata", {}) | {"name": name} | ({"namespace": place[0]} if place else {})
        records[f"/registry/{key}"] = json.dumps({"apiVersion": "v1"} | each | {"metadata": metadata}).encode()
    return records


def _config_map(entry: str, text: str) -> dict[str, Any]:
    return {"kind": "ConfigMap", "data": {entry: text}}
