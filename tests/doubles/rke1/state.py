"""A cluster's state as the rke program writes it: the state file, and the Secret that holds a copy."""

import base64
import json
from collections.abc import Sequence
from typing import Any

from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric import ec

from holdfast.runtime.workstation.etcd_binaries import etcd_version
from holdfast_emulator.pki import CertificateAuthority

STATE_SECRET_KEY = "/registry/secrets/kube-system/full-cluster-state"


def etcd_image() -> str:
    return f"rancher/mirrored-coreos-etcd:v{etcd_version()}"


def rke_state(authority: CertificateAuthority, addresses: Sequence[str]) -> dict[str, Any]:
    """Return the state of a cluster whose hosts have all roles.

    The settings include every kind of name that cluster.yml spells differently.
    """
    roles = ["controlplane", "worker", "etcd"]
    nodes = [
        {"nodeName": "", "address": each, "port": "22", "role": roles, "hostnameOverride": f"r{number}", "user": "core"}
        for number, each in enumerate(addresses, 1)
    ]
    more = {"sshKeyPath": "~/.ssh/id_rsa", "labels": {"myTeam": "a"}, "taints": None}
    etcd = {
        "image": etcd_image(),
        "extraArgs": {"election-timeout": "5000", "myArg": "kept"},
        "backupConfig": {
            "enabled": False,
            "intervalHours": 12,
            "s3BackupConfig": {"bucketName": "rke"},
            "timeout": 300,
        },
    }
    settings = {
        "nodes": [each | {"internalAddress": each["address"]} | more for each in nodes],
        "services": {
            "etcd": etcd,
            "kubeApi": {"serviceClusterIpRange": "10.43.0.0/16", "secretsEncryptionConfig": {"enabled": True}},
            "kubeController": {"clusterCidr": "10.42.0.0/16"},
        },
        "network": {"plugin": "canal", "options": {"canal_iface": "eth1"}, "updateStrategy": {"rollingUpdate": {}}},
        "systemImages": {"canalFlexVol": "rancher/mirrored-calico-pod2daemon-flexvol:v3.22.5"},
        "kubernetesVersion": "v1.26.8-rancher1-1",
        "clusterName": "",
        "restore": {"restore": True, "snapshotName": "old"},
        "rotateCertificates": None,
    }
    bundle = {"kube-ca": {"certificatePEM": authority.certificate, "keyPEM": _key(authority), "name": "kube-ca"}}
    admin = authority.issue_client("kube-admin", group="system:masters")
    bundle["kube-admin"] = {"certificatePEM": admin.certificate, "keyPEM": admin.key, "name": "kube-admin"}
    state = {"rkeConfig": settings, "certificatesBundle": bundle, "encryptionConfig": "kind: EncryptionConfiguration\n"}
    return {"desiredState": state, "currentState": state}


def _key(authority: CertificateAuthority) -> str:
    plain = serialization.NoEncryption()
    form = serialization.PrivateFormat.TraditionalOpenSSL
    return authority.private_key.private_bytes(serialization.Encoding.PEM, form, plain).decode()


def load_authority(state: dict[str, Any]) -> CertificateAuthority:
    ca = state["desiredState"]["certificatesBundle"]["kube-ca"]
    key = serialization.load_pem_private_key(ca["keyPEM"].encode(), None)
    assert isinstance(key, ec.EllipticCurvePrivateKey)
    return CertificateAuthority(ca["certificatePEM"], key)


def as_secret(state: dict[str, Any]) -> bytes:
    data = {"full-cluster-state": base64.b64encode(json.dumps(state).encode()).decode()}
    metadata = {"name": "full-cluster-state", "namespace": "kube-system"}
    return json.dumps({"apiVersion": "v1", "kind": "Secret", "metadata": metadata, "data": data}).encode()
