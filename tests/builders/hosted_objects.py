"""Kubernetes objects that run a user cluster's control plane as pods of a real cluster, as GKE on-prem does.

etcd members find each other by DNS name. A test cluster may have no DNS, so each member gets a Service and a host alias
instead. Their volumes are folders on one node.
"""

from typing import Any

from holdfast_emulator.pki import CertificateAuthority

MEMBERS = 3
NAMESPACE = "user-1"
CERTIFICATES = "/etcd.local.config/certificates"
OWNER = 2001  # etcd's uid
FOLDER = "/var/lib/user-1"  # on the node that holds the volumes
_SERVICES = "10.96.200."  # within kubeadm's default service range
_SLEEP = ["sh", "-c", "trap exit TERM; while :; do sleep 1; done"]

type Object = dict[str, Any]


def member_names() -> list[str]:
    return [f"kube-etcd-{number}" for number in range(MEMBERS)]


def peers() -> str:
    return ",".join(f"{name}=https://{name}.kube-etcd:2380" for name in member_names())


def objects(node: str, etcd_image: str, api_image: str, sleep_image: str, authority: CertificateAuthority) -> Object:
    names = [f"{name}.kube-etcd" for name in member_names()]
    pair, client = (
        authority.issue_member("kube-etcd", names=names),
        authority.issue_client("admin", group="system:masters"),
    )
    files = {
        "etcdCA.crt": authority.certificate,
        "etcd.crt": pair.certificate,
        "etcd.key": pair.key,
        "admin.crt": client.certificate,
        "admin.key": client.key,
    }
    certificates = {"name": "certificates", "mountPath": CERTIFICATES, "readOnly": True}
    secret = {"name": "certificates", "secret": {"secretName": "kube-etcd-certs"}}
    aliases = [{"ip": f"{_SERVICES}{10 + number}", "hostnames": [name]} for number, name in enumerate(names)]
    items: list[Object] = [
        _object("v1", "Secret", "kube-etcd-certs", stringData=files),
        _etcd(etcd_image, certificates, secret, aliases),
        _workload("StatefulSet", "kube-apiserver", 1, _api(api_image, certificates), secret, aliases),
        _workload("Deployment", "gke-master-etcd-maintenance", 1, _idle_container(sleep_image), secret, aliases),
        _workload("Deployment", "kube-scheduler", 1, _idle_container(sleep_image), secret, aliases),
        _object(
            "policy/v1beta1",
            "PodDisruptionBudget",
            "kube-apiserver-pdb",
            spec={"minAvailable": 1, "selector": {"matchLabels": {"app": "kube-apiserver"}}},
        ),
    ]
    for number, name in enumerate(member_names()):
        items += [_service(number, name), _volume(number, name, node), _claim(name)]
    return {"apiVersion": "v1", "kind": "List", "items": items}


def _object(version: str, kind: str, name: str, **fields: Any) -> Object:
    scope = {} if kind == "PersistentVolume" else {"namespace": NAMESPACE}
    return {"apiVersion": version, "kind": kind, "metadata": {"name": name, **scope}, **fields}


def _workload(kind: str, name: str, count: int, container: Object, secret: Object, aliases: list[Object]) -> Object:
    labels = {"app": name}
    pod = {"containers": [container], "volumes": [secret], "hostAliases": aliases, "terminationGracePeriodSeconds": 10}
    template = {"metadata": {"labels": labels}, "spec": pod | {"automountServiceAccountToken": False}}
    spec: Object = {"replicas": count, "selector": {"matchLabels": labels}, "template": template}
    return _object("apps/v1", kind, name, spec=spec | ({"serviceName": name} if kind == "StatefulSet" else {}))


def _etcd(image: str, certificates: Object, secret: Object, aliases: list[Object]) -> Object:
    stateful_set = _workload("StatefulSet", "kube-etcd", MEMBERS, _member(image, certificates), secret, aliases)
    pod: Object = stateful_set["spec"]["template"]["spec"]
    pod["securityContext"] = {"runAsUser": OWNER, "runAsGroup": OWNER}
    pod["tolerations"] = [{"key": "node.kubernetes.io/not-ready", "operator": "Exists"}]
    claim = {"metadata": {"name": "data"}, "spec": _claim_spec()}
    stateful_set["spec"] |= {"podManagementPolicy": "Parallel", "volumeClaimTemplates": [claim]}
    return stateful_set


def _member(image: str, certificates: Object) -> Object:
    files = {"trusted-ca-file": "etcdCA.crt", "cert-file": "etcd.crt", "key-file": "etcd.key"}
    tls = [f"--{side}{flag}={CERTIFICATES}/{file}" for side in ("", "peer-") for flag, file in files.items()]
    flags = {
        "name": "$(hostname)",
        "data-dir": "/var/lib/etcd",
        "listen-client-urls": "https://0.0.0.0:2379",
        "listen-peer-urls": "https://0.0.0.0:2380",
        "advertise-client-urls": "https://$(hostname).kube-etcd:2379",
        "initial-advertise-peer-urls": "https://$(hostname).kube-etcd:2380",
        "initial-cluster": peers(),
        # Behind a Service, a peer's source address differs from the address that its name resolves to.
        "experimental-peer-skip-client-san-verification": "true",
    }
    command = " ".join(["exec etcd --client-cert-auth", *tls, *(f"--{name}={value}" for name, value in flags.items())])
    mounts = [{"name": "data", "mountPath": "/var/lib/etcd"}, certificates]
    return {"name": "kube-etcd", "image": image, "command": ["sh", "-ec", command], "volumeMounts": mounts}


def _api(image: str, certificates: Object) -> Object:
    servers = ",".join(f"https://{name}.kube-etcd:2379" for name in member_names())
    flags = {
        "etcd-servers": servers,
        "etcd-cafile": f"{CERTIFICATES}/etcdCA.crt",
        "etcd-certfile": f"{CERTIFICATES}/etcd.crt",
        "etcd-keyfile": f"{CERTIFICATES}/etcd.key",
        "client-ca-file": f"{CERTIFICATES}/etcdCA.crt",
        "authorization-mode": "RBAC",
        "service-cluster-ip-range": "10.97.0.0/16",
        "service-account-issuer": "https://kubernetes.default.svc",
        "service-account-key-file": f"{CERTIFICATES}/etcd.crt",
        "service-account-signing-key-file": f"{CERTIFICATES}/etcd.key",
        "secure-port": "6443",
    }
    command = ["kube-apiserver", *(f"--{name}={value}" for name, value in flags.items())]
    probe = {"httpGet": {"path": "/readyz", "port": 6443, "scheme": "HTTPS"}, "periodSeconds": 1}
    return {
        "name": "kube-apiserver",
        "image": image,
        "command": command,
        "volumeMounts": [certificates],
        "readinessProbe": probe,
    }


def _idle_container(image: str) -> Object:
    return {"name": "asleep", "image": image, "command": _SLEEP}


def _service(number: int, name: str) -> Object:
    ports = [{"name": f"p{port}", "port": port} for port in (2379, 2380)]
    spec = {"clusterIP": f"{_SERVICES}{10 + number}", "publishNotReadyAddresses": True, "ports": ports}
    return _object("v1", "Service", name, spec=spec | {"selector": {"statefulset.kubernetes.io/pod-name": name}})


def _volume(number: int, name: str, node: str) -> Object:
    host = [{"key": "kubernetes.io/hostname", "operator": "In", "values": [node]}]
    spec = _claim_spec() | {
        "capacity": {"storage": "1Gi"},
        "local": {"path": f"{FOLDER}/{number}"},
        "claimRef": {"namespace": NAMESPACE, "name": f"data-{name}"},
        "nodeAffinity": {"required": {"nodeSelectorTerms": [{"matchExpressions": host}]}},
    }
    spec.pop("resources")
    return _object("v1", "PersistentVolume", f"{NAMESPACE}-{name}", spec=spec)


def _claim(name: str) -> Object:
    return _object(
        "v1", "PersistentVolumeClaim", f"data-{name}", spec=_claim_spec() | {"volumeName": f"{NAMESPACE}-{name}"}
    )


def _claim_spec() -> Object:
    return {"accessModes": ["ReadWriteOnce"], "storageClassName": "", "resources": {"requests": {"storage": "1Gi"}}}
