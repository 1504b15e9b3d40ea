"""Runbook text for K3s and RKE2."""

from collections.abc import Iterable

from holdfast.common import node_scripts as node
from holdfast.distributions.k3s.sqlite_restore import restores_sqlite
from holdfast.models.restore import ChangePhase, RestorePlan
from holdfast.restore.runbooks.rules.runbook import RunbookText
from holdfast.restore.runbooks.rules.runbook_blocks import blocks

_PUT_FILES = "k3s/put_files"
# Keep the new data too: the operator may still need either copy.
_SWAP_ETCD_BACK = """keep_dir
if [ -d "$keep/old" ]; then
    not_in_use
    [ ! -e "$keep/restored" ] || give_up restore_data_in_the_way "$keep/restored already has data"
    [ ! -e "$data_dir" ] || move "$data_dir" "$keep/restored"
    move "$keep/old" "$data_dir"
fi
"""
_SWAP_SQLITE_BACK = """keep_dir
if [ -d "$keep/old" ]; then
    need_closed_database
    if [ ! -f "$keep/going-back" ]; then
        # Before install-db, these may be files that an interrupted put-aside left, such as the old WAL.
        if [ -f "$keep/installed" ]; then aside=restored; else aside=old; fi
        move_database "$data_dir" "$keep/$aside"
    elif [ -e "$keep/old/state.db" ] && [ -e "$data_dir/state.db" ]; then
        move_database "$data_dir" "$keep/restored" # K3s created a database after this block was interrupted
    fi
    : >"$keep/going-back"
    move_database "$keep/old" "$data_dir"
    rmdir "$keep/old"
fi
rm -f "$keep/going-back" "$keep/installed"
[ ! -f "$keep/old-token" ] || move "$keep/old-token" "$data/server/token"
"""
_SWAP_KEYS_BACK = """for each in tls cred; do
    if [ -e "$(copy_of $each)" ]; then
        [ ! -e "$data/server/$each" ] || move "$data/server/$each" "$(copy_of $each).restored"
        move "$(copy_of $each)" "$data/server/$each"
    fi
done
sync
result "{\\"back\\":true}"
"""
_RENAME_KEPT_DATA = """keep_dir
for each in "$keep/old" "$keep/restored" "$keep/reset.done" "$keep/installed" "$keep/old-files" "$keep/old-token" \\
    "$(copy_of tls)" "$(copy_of cred)"; do
    [ ! -e "$each" ] || move "$each" "$each.until-$(date +%Y%m%d%H%M%S)"
done
result "{\\"aside\\":true}"
"""

AGENT_RESTART_HINT = (
    "restart K3s on every agent (systemctl restart k3s-agent): the database's revision went back, so their watches may "
    "miss changes"
)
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


def _new_machine(plan: RestorePlan) -> Iterable[str]:
    yield "## On a new machine"
    if not plan.bundle_keys:
        yield "Use another backup: this one has no server token."
        return
    release = plan.step("check-server").commands[0].values["release"]
    yield (
        f"Give the machine the old name and address, and install K3s {release} without starting it "
        "(`INSTALL_K3S_SKIP_START=true`). Then follow this page from the top."
    )
    if plan.mode != "new-hosts":
        yield "Between the steps put-aside and install-db, also install the configuration and the service files:"
        yield from blocks(plan.step("put-aside").commands, node.runbook_call(_PUT_FILES))


class K3sRunbookText(RunbookText):
    old_data = "`*.holdfast-*` under `server` and `server/db`"
    extra_scripts = (_PUT_FILES,)

    def opening(self, plan: RestorePlan) -> Iterable[str]:
        if plan.driver == "rke2":
            yield "**All pods on the servers are killed** when their services stop. Pods on agents keep running."
        if restores_sqlite(plan):
            yield (
                "The snapshot is an SQLite database, followed by its SHA-256. If the server was lost, read *On a new "
                f"machine* first. After the restore, {AGENT_RESTART_HINT}."
            )

    def manual_backup(self, plan: RestorePlan) -> str:
        if restores_sqlite(plan):
            return "You need no backup of the current state: step put-aside keeps all of `server/db`."
        return super().manual_backup(plan)

    def phase_introduction(self, plan: RestorePlan, phase: ChangePhase) -> str:
        if restores_sqlite(plan) and phase == "RestartCluster":
            return "Start K3s on the restored database."
        return super().phase_introduction(plan, phase)

    def after_no_return(self, plan: RestorePlan) -> Iterable[str]:
        is_sqlite = restores_sqlite(plan)
        if is_sqlite:
            yield from _new_machine(plan)
        yield "## After step put-aside"
        yield (
            "Fix the problem and continue: every block is safe to repeat. If the new data turns out to be wrong, put "
            "the old data back on all servers as follows:"
        )
        yield f"1. Run steps stop-servers and {'db-closed' if is_sqlite else 'etcd-gone'} again on all servers."
        yield "2. Swap the data back on every server that had data:"
        swap_back = _SWAP_SQLITE_BACK if is_sqlite else _SWAP_ETCD_BACK
        yield from blocks(plan.step("put-aside").commands, swap_back + _SWAP_KEYS_BACK)
        units = {command.values["unit"] for command in plan.step("stop-servers").commands}
        yield f"3. On all servers at once: `systemctl start {' '.join(sorted(units))}`."

    def restoring_again(self, plan: RestorePlan) -> Iterable[str]:
        yield "## Restoring again"
        yield (
            "Use this section only if you have used this runbook before. On every server, rename the data that the "
            "earlier restore kept:"
        )
        yield from blocks(plan.step("put-aside").commands, _RENAME_KEPT_DATA)
