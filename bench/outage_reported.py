"""Twelve outages, most of them from users' bug reports, and four states that are no outage."""

import base64
import os
import re
import threading
import time
from dataclasses import replace

from bench.outage_cases import dead_webhook, expired_copy, zero_pages
from bench.outage_generator import edit_file
from bench.outage_lab import WRITES
from bench.outage_site import DATA, DISK, WEBHOOKS, Site, eventually, signal_containers
from bench.outage_trials import Trial
from holdfast_emulator.machines.kubeadm_files import ENCRYPTION, KUBELET_CLIENT, MANIFESTS, encryption_config
from lab.network import SUBNET

_API = f"{MANIFESTS}/kube-apiserver.yaml"
_BLOCK, _UNBLOCK = "ip rule add pref 10 ipproto 6", "ip rule del pref 10"
_LOAD_S, _LOAD_CLIENTS = 35, 8
_NOTHING = "(?!)"


def _expire_controllers(site: Site) -> None:
    for node in site.nodes:
        for name in ("scheduler", "controller-manager"):
            path = node.path(f"/etc/kubernetes/{name}.conf")
            (valid,) = re.findall(rb"client-certificate-data: (\S+)", path.read_bytes())
            expired = base64.b64encode(expired_copy(node, "ca", base64.b64decode(valid)))
            path.write_bytes(path.read_bytes().replace(valid, expired))
    site.run(site.nodes, signal_containers("KILL", "kube-scheduler", "kube-controller-manager"))
    site.run(site.nodes, "systemctl restart kubelet; sleep 5")
    eventually(site.is_whole, 15)
    site.run(site.nodes, "kubeadm certs renew scheduler.conf; kubeadm certs renew controller-manager.conf")


def _expire_kubelets(site: Site) -> None:
    for node in site.nodes:
        pair = node.run("cat", KUBELET_CLIENT)
        key = pair.partition("-----END CERTIFICATE-----\n")[2]
        node.run("tee", KUBELET_CLIENT, text=expired_copy(node, "ca", pair.encode()).decode() + key)
    site.run(site.nodes, "systemctl restart kubelet")


def _replace_key(site: Site) -> None:
    config = encryption_config(os.urandom(32))
    for node in site.nodes:
        node.write(ENCRYPTION, config, mode=0o600)
    site.run(site.nodes, f"{signal_containers('KILL', 'kube-apiserver')}; systemctl restart kubelet")


def _roll_back(site: Site) -> None:
    last = site.nodes[2:]
    pause, resume, kill = (signal_containers(each, "etcd") for each in ("STOP", "CONT", "KILL"))
    site.run(last, f"{pause}; cp -a {DATA}/member /srv/earlier; {resume}")
    site.writer.wait_for_writes(5)
    site.run(last, f"systemctl stop kubelet; {kill}; rm -r {DATA}/member; mv /srv/earlier {DATA}/member")
    site.run(last, "systemctl start kubelet")


def _lag_and_damage(site: Site) -> None:
    site.nodes[2].stop()
    site.writer.wait_for_writes(25)
    for node in site.nodes[:2]:
        node.stop()
        zero_pages(node.path(f"{DISK}/member/snap/db"))
    site.reboot(site.nodes)


def _load(site: Site) -> None:
    end = time.monotonic() + _LOAD_S

    def write(name: str) -> None:
        site.api.call("POST", WRITES, {"metadata": {"name": name}})
        while time.monotonic() < end:
            site.api.call("PUT", f"{WRITES}/{name}", {"metadata": {"name": name}, "data": {"at": str(time.time())}})
            site.api.call("GET", "/api/v1/pods")

    for number in range(_LOAD_CLIENTS):
        threading.Thread(target=write, args=(f"load-{number}",), daemon=True).start()


_KUBECTL = "kubectl --kubeconfig /etc/kubernetes/admin.conf"
_POLICY = f"{_KUBECTL} label namespace default pod-security.kubernetes.io/enforce"
HARMLESS = (
    Trial("load", _NOTHING, _load),
    Trial("Pod Security enforced", _NOTHING, f"{_POLICY}=restricted", nodes=("n1",), fix=f"{_POLICY}-"),
    Trial("a cordoned node", _NOTHING, f"{_KUBECTL} cordon n2", nodes=("n1",), fix=f"{_KUBECTL} uncordon n2"),
    Trial(
        "a harmless flag",
        "--profiling",
        edit_file(f"{MANIFESTS}/kube-scheduler.yaml", r"s/^( *- )kube-scheduler$/&\n\1--profiling=false/"),
    ),
)
_OUTAGES = (
    Trial(
        "endpoint blocked", "address that clients use", f"{_BLOCK} to {SUBNET}.1 dport 6443 unreachable", fix=_UNBLOCK
    ),
    Trial(
        "dead webhook for pods", "policy.example", lambda site: site.api.call("POST", WEBHOOKS, dead_webhook("pods"))
    ),
    Trial("controllers' certificates renewed without a restart", "kube-(controller|scheduler)", _expire_controllers),
    Trial("kubelet's certificate expired", "kubelet-client", _expire_kubelets),
    Trial("peer port blocked", "port 2380", f"{_BLOCK} dport 2380 prohibit", reboots=True, fix=_UNBLOCK),
    Trial(
        "pause image removed",
        "pause:1",
        "ctr -n k8s.io images rm images.example/pause:1",
        reboots=True,
        fix="ctr -n k8s.io images tag kept.images.example/pause:1 images.example/pause:1",
    ),
    Trial("disk not mounted", "not mounted", "touch /etc/skip-mounts", reboots=True, moves_data=True),
    Trial(
        "a manifest's backup copy",
        r"yaml\.bak",
        edit_file(_API, r"s/^( *- )kube-apiserver$/&\n\1--insecure-port=0/")
        + f"; sleep 5; sed -i.bak /--insecure-port/d {_API}",
    ),
    Trial(
        "encryption key replaced", "decrypt|encryption", _replace_key, fix=f"cp -p /srv/good{ENCRYPTION} {ENCRYPTION}"
    ),
    Trial(
        "CRI plugin disabled",
        "CRI|containerd",
        """sed -i '1a disabled_plugins = ["io.containerd.grpc.v1.cri"]' /etc/containerd/config.toml""",
        reboots=True,
        fix="sed -i /disabled_plugins/d /etc/containerd/config.toml; systemctl restart containerd; ctr version",
    ),
    Trial("one member's data rolled back", "its files on n3|damaged on n3", _roll_back, damages_data=True),
    Trial("one member lags, two are damaged", "damaged on n1 and n2", _lag_and_damage, damages_data=True),
)
REPORTED = tuple(replace(each, is_curable=True) for each in _OUTAGES)
