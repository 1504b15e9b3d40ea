"""Renew the expired certificates of a secrets bundle with the certificate authorities in that bundle.

Expired certificates in a bundle are renewed for a year, on the node and before anything stops. That needs `openssl`,
and the authority's key in the bundle. An authority that has expired cannot be renewed.
"""

from collections.abc import Iterator, Mapping
from datetime import datetime, timedelta

from holdfast.backup.rules.preflight import CONTROL_PLANE_WARNING_PERIOD
from holdfast.catalogue.rules.chosen_backup import ChosenBackup
from holdfast.common.timeouts import TIMEOUT_MARGIN_S
from holdfast.models.backup import SecretsBundle
from holdfast.models.plan import Finding, refuse, warn
from holdfast.models.restore import ChangePhase, RestoreFacts, RestoreStep
from holdfast.restore.execution.rules.data_steps import Nodes, data_paths, node_command, unless_empty
from holdfast.restore.execution.rules.restore_task import MemberRestorer, Renewal

# Certificates that expire within this time would take the restored control plane down again.
MIN_CERTIFICATE_VALIDITY = timedelta(days=1)
_ADMIN_KUBECONFIG = "/etc/kubernetes/admin.conf"  # the run's last steps call the API server with it
_VALID_DAYS = 365  # as kubeadm issues them


def renewal_for(
    driver: MemberRestorer, backup: ChosenBackup, bundle: SecretsBundle | None, now: datetime
) -> Renewal | None:
    """Return what to renew, or None if the control plane and the restore can run on the bundle's certificates.

    Once one has to be renewed, so are those that would soon follow it, and those in the administrators' kubeconfigs.
    """
    survey = backup.survey_of(bundle.node) if bundle else None
    if bundle is None or survey is None:
        return None
    used = {*driver.certificates(survey), _ADMIN_KUBECONFIG}
    leaves = [each for each in bundle.certificates if not each.is_ca]
    if not any(each.path in used and each.not_after <= now + MIN_CERTIFICATE_VALIDITY for each in leaves):
        return None
    due = (each.path for each in leaves if each.not_after <= now + CONTROL_PLANE_WARNING_PERIOD)
    return Renewal(
        paths=tuple(sorted({path for path in due if path in used or path.endswith(".conf")})),
        authorities=tuple(sorted({each.path for each in bundle.certificates if each.is_ca})),
    )


def check_renewals(renewals: Mapping[str, Renewal], facts: Mapping[str, RestoreFacts]) -> Iterator[Finding]:
    """Announce the renewals, by node. Whether a bundle has its authorities' keys shows on the node, before any stop."""
    if without_tool := [node for node in renewals if node in facts and "openssl" not in facts[node].tools]:
        text = f"no openssl on {', '.join(without_tool)} to renew the backup's expired certificates"
        yield refuse("tool_missing", text, "Install openssl on the node.")
    elif renewals:
        yield warn(
            "certificate_expires",
            f"the backup's certificates for {', '.join(renewals)} have expired, or are about to; the run renews "
            f"them for {_VALID_DAYS} days with the backup's certificate authorities",
            "Afterwards, copy the renewed admin.conf, and give workers whose certificates have expired new ones.",
        )


def renew_certificates(run_id: str, nodes: Nodes, *, phase: ChangePhase = "Restore") -> RestoreStep | None:
    """Return the step. It works on the unpacked bundle, so it changes nothing on the node if it fails."""
    commands = []
    for node in nodes:
        if node.renewal:
            files = {"paths": "\n".join(node.renewal.paths), "authorities": "\n".join(node.renewal.authorities)}
            commands.append(node_command(node, data_paths(run_id, node), files, {"days": str(_VALID_DAYS)}))
    return unless_empty(
        RestoreStep(
            name="renew-certificates",
            phase=phase,
            title="Renew the expired certificates in the downloaded files, with their certificate authorities",
            script="renew_certificates",
            commands=tuple(commands),
            timeout_s=2 * TIMEOUT_MARGIN_S,
            done_when="each renewed certificate verifies against its authority",
            undo="forget_new",
        )
    )
