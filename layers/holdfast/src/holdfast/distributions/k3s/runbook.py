"""Runbook text for K3s and RKE2."""

from collections.abc import Iterable

from holdfast.models.restore import RestorePlan
from holdfast.planning.runbooks.runbook import RunbookText
from holdfast.planning.runbooks.runbook_blocks import blocks

# Keep the new data too: the operator may still need either copy.
_SWAP_BACK = """keep_dir
if [ -d "$keep/old" ]; then
    not_in_use
    [ ! -e "$keep/restored" ] || give_up restore_data_in_the_way "$keep/restored already has data"
    [ ! -e "$data_dir" ] || move "$data_dir" "$keep/restored"
    move "$keep/old" "$data_dir"
fi
for each in tls cred; do
    if [ -e "$(copy_of $each)" ]; then
        [ ! -e "$data/server/$each" ] || move "$data/server/$each" "$(copy_of $each).restored"
        move "$(copy_of $each)" "$data/server/$each"
    fi
done
sync
result "{\\"back\\":true}"
"""
_RENAME_KEPT_DATA = """keep_dir
for each in "$keep/old" "$keep/restored" "$keep/reset.done" "$keep/old-files" "$(copy_of tls)" "$(copy_of cred)"; do
    [ ! -e "$each" ] || move "$each" "$each.until-$(date +%Y%m%d%H%M%S)"
done
result "{\\"aside\\":true}"
"""


# The pods that Rancher deletes after a restore: CoreDNS and, on RKE2, the network plugin.
_DELETE_PODS = {
    "k3s": "kubectl delete pods -n kube-system -l k8s-app=kube-dns",
    "rke2": "kubectl delete pods -n kube-system -l 'k8s-app in (kube-dns, canal, cilium)'; with Calico, also delete "
    "the pods in the namespace calico-system",
}


def pod_restart_hint(product: str) -> str:
    return (
        "if pods cannot resolve names or reach each other, restart the DNS and network pods, which may still use "
        f"data from before the restore: {_DELETE_PODS[product]}"
    )


class K3sRunbookText(RunbookText):
    old_data = "`*.holdfast-*` under `server` and `server/db`"

    def opening(self, plan: RestorePlan) -> Iterable[str]:
        if plan.driver == "rke2":
            yield "**All pods on the servers are killed** when their services stop. Pods on agents keep running."

    def after_no_return(self, plan: RestorePlan) -> Iterable[str]:
        yield "## After step put-aside"
        yield (
            "Fix the problem and continue: every block is safe to repeat. If the new data turns out to be wrong, put "
            "the old data back on all servers as follows:"
        )
        yield "1. Run steps stop-servers and etcd-gone again on all servers."
        yield "2. Swap the data back on every server that had data:"
        yield from blocks(plan.step("put-aside").commands, _SWAP_BACK)
        units = {command.values["unit"] for command in plan.step("stop-servers").commands}
        yield f"3. On all servers at once: `systemctl start {' '.join(sorted(units))}`."

    def restoring_again(self, plan: RestorePlan) -> Iterable[str]:
        yield "## Restoring again"
        yield (
            "Use this section only if you have used this runbook before. On every server, rename the data that the "
            "earlier restore kept:"
        )
        yield from blocks(plan.step("put-aside").commands, _RENAME_KEPT_DATA)
