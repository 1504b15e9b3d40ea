"""Runbook text for RKE1."""

import shlex
from collections.abc import Iterable

from holdfast.common.naming import bundle_key
from holdfast.distributions.rke1.new_hosts import STATE_FILE, rke_restore_commands
from holdfast.models.restore import RestorePlan
from holdfast.models.storage import Buckets
from holdfast.restore.runbooks.rules.runbook import RunbookText, nodes_of
from holdfast.restore.runbooks.rules.runbook_blocks import is_in_folder, shell_code_block


class Rke1RunbookText(RunbookText):
    def opening(self, plan: RestorePlan) -> Iterable[str]:
        return self.opening_for(plan, Buckets())

    def opening_for(self, plan: RestorePlan, buckets: Buckets) -> Iterable[str]:
        is_local = is_in_folder(buckets.secrets)
        placeholders = "HOST" if is_local else "SECRETS with the secrets bucket and HOST"
        yield (
            "**Only for hosts that still have their containers:** `docker ps -a` must show `etcd`, running or not. "
            "To restore onto new hosts, use `rke` instead. Follow *Prepare* until both snapshot hashes match. Then "
            f"run this in the same terminal, replacing {placeholders} with a new host that has the `etcd` role:"
        )
        owner = plan.point.base if plan.point else plan.backup_id or ""
        key = bundle_key(plan.cluster_id, owner, nodes_of(plan)[0])
        _, *rest = rke_restore_commands(None, ".")
        copy = f"cp {shlex.quote(buckets.secrets)}" if is_local else "aws s3 cp s3://SECRETS"
        fetch = f"{copy}/{key} {'- | decrypt >' if buckets.is_encrypted else ''}bundle.tar.packed"
        unpack = "{ zstd -dcq bundle.tar.packed || gzip -dc <bundle.tar.packed; }"
        yield shell_code_block("\n".join((fetch, f"{unpack} | tar -xOf - {STATE_FILE} >cluster.rkestate", *rest)))
        yield (
            "Before you run the last line, copy your `cluster.yml` to the current directory and update it with the "
            "new hosts' addresses. If the file is lost, its "
            "settings are in `cluster.rkestate` under `desiredState.rkeConfig`, and `holdfast backup download` with "
            "`--new-hosts` regenerates it."
        )
