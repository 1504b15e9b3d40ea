"""What is left to do after a restore under keys that the workers and pods do not trust."""

from holdfast.models.advice import Task, Urgency
from holdfast.models.restore import RestorePlan
from holdfast.restore.plan.rules.checks.key_findings import KEYS_DIFFER

# cluster-info still publishes the old authority, and `kubeadm join` trusts nothing else.
_PUBLISH = "kubeadm init phase bootstrap-token >/dev/null 2>&1; kubeadm token create --print-join-command"
# Unlike `kubeadm reset`, this leaves the worker's pods running.
_FORGET = (
    "systemctl stop kubelet && "
    "rm -f /etc/kubernetes/kubelet.conf /etc/kubernetes/pki/ca.crt /var/lib/kubelet/pki/kubelet-client-*"
)
_RESTART = "renew the tokens and restart kube-system. Do the same for other pods that call the API"
# The controller manager signs a new token for a Secret that has none.
_RENEW = (
    "export KUBECONFIG=/etc/kubernetes/admin.conf; kubectl get secrets -A --no-headers "
    "--field-selector type=kubernetes.io/service-account-token | while read -r namespace name _; do "
    """kubectl patch secret -n "$namespace" "$name" -p '{"data":{"token":null}}'; done; """
    "kubectl -n kube-system rollout restart daemonsets,deployments"
)


def rejoin_actions(plan: RestorePlan) -> tuple[str, ...]:
    if not any(each.code == KEYS_DIFFER for each in plan.findings):
        return ()
    node = plan.step("write-watch").commands[0].node
    return (
        Task(f"get a join command; as root, run: {_PUBLISH}", node, Urgency.RECONNECT),
        Task(
            f"as root, run this, and that join command once the Node is NotReady: {_FORGET}",
            "each worker",
            Urgency.RECONNECT,
        ),
        Task(f"{_RESTART}; as root, run: {_RENEW}", node, Urgency.RECONNECT),
    )
