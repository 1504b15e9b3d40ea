"""The programs on a kubeadm node, for a diagnosis."""

from holdfast.models.node import NodeSurvey
from holdfast.restore.diagnosis.rules.controls import ETCDCTL_OF_CONTAINER, NodeControls, etcdctl_line

_PKI = "/etc/kubernetes/pki"


def node_controls(survey: NodeSurvey, kubeconfig: str, renewal: tuple[str, ...], renewal_hint: str) -> NodeControls:
    """kubeadm renews only its own certificates, so there are no commands for a node whose etcd systemd runs."""
    etcd = survey.etcd
    if etcd is None or etcd.container:
        return NodeControls(
            service="kubelet",
            runtime="containerd",
            etcd_log="pod etcd",
            api_log="pod kube-apiserver",
            kubectl=f"kubectl --kubeconfig {kubeconfig}",
            etcdctl=etcdctl_line(ETCDCTL_OF_CONTAINER, etcd),
            restart="systemctl restart kubelet",
            clients_config=kubeconfig,
            etcd_client=(
                f"{_PKI}/etcd/ca.crt",
                f"{_PKI}/apiserver-etcd-client.crt",
                f"{_PKI}/apiserver-etcd-client.key",
            ),
            renewal=renewal,
            renewal_hint=renewal_hint,
        )
    unit, has_pods = survey.etcd_unit.name if survey.etcd_unit else "etcd.service", survey.apiserver is not None
    return NodeControls(
        service="kubelet" if has_pods else unit,
        service_is_etcd=not has_pods,
        runtime="containerd" if has_pods else "",
        etcd_log=f"unit {unit}",
        api_log="pod kube-apiserver",
        kubectl=f"kubectl --kubeconfig {kubeconfig}",
        etcdctl=etcdctl_line("etcdctl", etcd),
        etcd_service=unit if has_pods else "",
        clients_config=kubeconfig,
        stop_etcd=f"systemctl stop {unit}",
        restart=f"systemctl start --no-block {unit}" + ("; systemctl restart kubelet" if has_pods else ""),
        renewal_hint=f"Renew etcd's certificates with the tool that installed it. For the others: {renewal_hint}",
    )
