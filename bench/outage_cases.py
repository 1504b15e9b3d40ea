"""The outages of `bench.outages`: how each is caused, and the part of its cure that no command can give."""

import time
from collections.abc import Callable
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric.rsa import RSAPrivateKey

from bench.outage_lab import TIMEOUT_S, WRITES, OutageLab
from holdfast.models.health import Cause
from holdfast_emulator.machines.kubeadm_files import ENCRYPTION, PKI
from lab.node import KubernetesNode

type Action = Callable[[OutageLab], object]

_KILL = "pkill -KILL -x 'etcd|kube-apiserver' || :\n"
_FLAGS = "/var/lib/kubelet/kubeadm-flags.env"
_EMPTY_MACHINE = (
    "rm -rf /etc/kubernetes /var/lib/etcd /var/lib/kubelet/pki /var/lib/kubelet/*.yaml /var/lib/kubelet/*.env"
)
_QUOTA_BYTES = 32 * 1024**2
_CERTIFICATES = {
    "etcd/ca": ("etcd/server", "etcd/peer", "etcd/healthcheck-client", "apiserver-etcd-client"),
    "ca": ("apiserver", "apiserver-kubelet-client"),
    "front-proxy-ca": ("front-proxy-client",),
}


def _nothing(_: OutageLab) -> None:
    """Leave the lab as it is."""


@dataclass(frozen=True)
class Outage:
    """`prepare` runs before the backup. `fix` does what the advice describes in words, before its commands run.

    `after` follows the hints of the restore's outcome. `is_logged` turns continuous backup on.
    """

    title: str
    expected: Cause
    cause: Action
    prepare: Action = _nothing
    fix: Action = _nothing
    after: Action = _nothing
    is_logged: bool = False


def _wipe(lab: OutageLab) -> None:
    lab.on_all("systemctl stop kubelet")
    lab.on_all(_KILL)
    lab.on_all("rm -rf /var/lib/etcd/member")
    lab.on_all("systemctl start kubelet")
    lab.wait_until_serving(1)


def _reset(lab: OutageLab) -> None:
    lab.node("n3").run("kubeadm", "reset", "--force", timeout_s=TIMEOUT_S)


def _lose_two_machines(lab: OutageLab) -> None:
    for node in lab.nodes[1:]:
        node.stop()


def _rebuild_two_machines(lab: OutageLab) -> None:
    for node in lab.nodes[1:]:
        for folder in ("/etc/kubernetes", "/var/lib/etcd"):  # so that the old member does not start
            node.path(folder).rename(node.path(f"/root/{folder.rpartition('/')[2]}"))
        node.start()
        node.run("sh", "-c", _EMPTY_MACHINE)
        lab.run_and_approve(f"member replace {lab.cluster_id} {node.name}")


def _expire_certificates(lab: OutageLab) -> None:
    for node in lab.nodes:
        for authority, names in _CERTIFICATES.items():
            for name in names:
                path = node.path(f"{PKI}/{name}.crt")
                path.write_bytes(expired_copy(node, authority, path.read_bytes()))
    lab.on_all(_KILL)


def expired_copy(node: KubernetesNode, authority: str, certificate: bytes) -> bytes:
    old, now = x509.load_pem_x509_certificate(certificate), datetime.now(UTC)
    key = serialization.load_pem_private_key(node.path(f"{PKI}/{authority}.key").read_bytes(), None)
    assert isinstance(key, RSAPrivateKey)  # noqa: S101 - kubeadm's default
    validity = (now - timedelta(days=365), now - timedelta(minutes=1))
    builder = x509.CertificateBuilder(
        old.issuer, old.subject, old.public_key(), old.serial_number, *validity, list(old.extensions)
    )
    return builder.sign(key, hashes.SHA256()).public_bytes(serialization.Encoding.PEM)


def _delete_files(lab: OutageLab) -> None:
    lab.on_all("rm -r /etc/kubernetes/manifests/*")
    lab.on_all("rm -r /etc/kubernetes")


def _reboot(lab: OutageLab) -> None:
    for node in lab.nodes:
        node.stop()
    for node in lab.nodes:
        node.start()


def _break_kubelet(lab: OutageLab) -> None:
    lab.on_all(f"sed -i 's/ARGS=\"/&--no-such-flag /' {_FLAGS}")
    _reboot(lab)


def _lower_quota(lab: OutageLab) -> None:
    lab.edit_manifest(
        "etcd", lambda pod: pod["containers"][0]["command"].append(f"--quota-backend-bytes={_QUOTA_BYTES}")
    )


def _churn(lab: OutageLab) -> None:
    """Rewrite one large ConfigMap until that fails for good, as a misbehaving controller would."""
    body: dict[str, Any] = {"metadata": {"name": "churn"}}
    lab.api.call("POST", WRITES, body)
    number = failures = 0
    while failures < 5:
        number += 1
        is_written = lab.api.call("PUT", f"{WRITES}/churn", body | {"data": {"state": f"{number:8}" * 100_000}})
        failures = 0 if is_written else failures + 1


def dead_webhook(resource: str) -> dict[str, Any]:
    webhook = {
        "name": "validation.policy.example",
        "clientConfig": {"service": {"namespace": "default", "name": "policy"}},
        "rules": [
            {"operations": ["CREATE", "UPDATE"], "apiGroups": ["*"], "apiVersions": ["*"], "resources": [resource]}
        ],
        "sideEffects": "None",
        "admissionReviewVersions": ["v1"],
    }
    return {"metadata": {"name": "policy"}, "webhooks": [webhook]}


def _add_dead_webhook(lab: OutageLab) -> None:
    path = "/apis/admissionregistration.k8s.io/v1/validatingwebhookconfigurations"
    lab.api.call("POST", path, dead_webhook("*"))


def zero_pages(database: Path) -> None:
    """Overwrite all but the meta pages."""
    data = database.read_bytes()
    database.write_bytes(data[: 2 * 4096].ljust(len(data), b"\0"))


def _corrupt(nodes: tuple[KubernetesNode, ...]) -> None:
    """Cut the power, and overwrite pages of the database."""
    for node in nodes:
        node.stop()
    for node in nodes:
        zero_pages(node.path("/var/lib/etcd/member/snap/db"))
        node.start()
    time.sleep(15)
    for node in nodes:  # systemd would restart a kubelet that came up before containerd, but its stand-in does not
        node.run("systemctl", "start", "kubelet")


def _change_addresses(lab: OutageLab) -> None:
    for node in lab.nodes:
        network, _, host = node.ip.rpartition(".")
        script = f"ip address flush dev eth0\nip address add {network}.1{host}/24 dev eth0\n"
        node.run("sh", "-eu", text=f"{script}ip route add default via {network}.1\n{_KILL}")


def _use_small_disks(lab: OutageLab) -> None:
    """Move each member's data to a file system of its own, one node at a time."""
    script = """systemctl stop kubelet
pkill -x etcd
while pgrep -x etcd >/dev/null; do sleep 0.2; done
mv /var/lib/etcd /var/lib/etcd.old
mkdir /var/lib/etcd
mount -t tmpfs -o size=400m,mode=700 disk /var/lib/etcd
cp -a /var/lib/etcd.old/member /var/lib/etcd
systemctl start kubelet
until pgrep -x etcd >/dev/null; do sleep 0.2; done
"""
    for node in lab.nodes:
        node.run("sh", "-eu", text=script, timeout_s=TIMEOUT_S)
        time.sleep(5)
        lab.wait_until_serving()


def _fill_disks(lab: OutageLab) -> None:
    lab.on_all("cat /dev/zero >/var/lib/etcd/core.1234 || :")
    _churn(lab)


OUTAGES = {
    "wipe": Outage("all data wiped, with continuous backup", "data_lost", _wipe, is_logged=True),
    "reset": Outage("`kubeadm reset` on one node", "files_missing", _reset),
    "machines": Outage("two machines gone", "node_unreachable", _lose_two_machines, after=_rebuild_two_machines),
    "certificates": Outage("certificates expired", "certificates_expired", _expire_certificates),
    "files": Outage("`/etc/kubernetes` deleted", "files_missing", _delete_files),
    "kubelet": Outage(
        "kubelet fails after a reboot",
        "service_down",
        _break_kubelet,
        fix=lambda lab: lab.on_all(f"sed -i 's/--no-such-flag //' {_FLAGS}"),
    ),
    "quota": Outage("quota exceeded", "quota_exceeded", _churn, prepare=_lower_quota),
    "webhook": Outage("a dead admission webhook", "webhook_down", _add_dead_webhook),
    "corrupt": Outage("one database corrupt", "data_damaged", lambda lab: _corrupt(lab.nodes[2:])),
    "power": Outage("power cut, all databases corrupt", "data_damaged", lambda lab: _corrupt(lab.nodes)),
    "address": Outage("addresses changed", "address_changed", _change_addresses),
    "disk": Outage(
        "disks full",
        "disk_full",
        _fill_disks,
        prepare=_use_small_disks,
        fix=lambda lab: lab.on_all("rm /var/lib/etcd/core.1234"),
    ),
    "encryption": Outage(
        "encryption configuration lost",
        "files_missing",
        lambda lab: lab.on_all(f"rm {ENCRYPTION}\npkill -KILL -x kube-apiserver"),
    ),
}
