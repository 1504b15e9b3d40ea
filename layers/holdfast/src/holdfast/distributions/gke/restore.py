"""Check and plan restores of advanced clusters.

`gkectl restore` resets the control-plane machines that existed at the time of the backup, and restores onto them. Use
it when the control plane has failed completely but its machines still run. If one of three nodes works, `gkectl` can
rebuild the others without a backup.
"""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Unpack

from holdfast.catalogue.rules.chosen_backup import ChosenBackup
from holdfast.common.naming import parse_backup_id
from holdfast.common.timeouts import TIMEOUT_MARGIN_S, snapshot_timeout_s
from holdfast.distributions.gke.releases import MIN_RELEASE, read_release
from holdfast.distributions.gke.runbook import quorum_restore_command
from holdfast.models.backup import SecretsBundle
from holdfast.models.cluster import ClusterSpec, GkectlSpec
from holdfast.models.node import NodeSurvey
from holdfast.models.plan import Finding, refuse, warn
from holdfast.models.restore import ChangeRequest, NodeCommand, RestorePlan, RestoreStep
from holdfast.restore.execution.rules.restore_plan import plan_from_backup
from holdfast.restore.execution.rules.restore_task import report_step
from holdfast.restore.inspection.rules.observed_cluster import ObservedCluster
from holdfast.restore.plan.rules.checks.safeguards import FROM_A_WORKSTATION
from holdfast.restore.plan.rules.planner import RunDetails, no_plan_error, refusal_error
from holdfast.restore.plan.rules.restore_only_planner import RestoreOnlyPlanner

# Keys in a workstation's NodeSurvey.own: gkectl's version, the kubeconfig's path, and whether that file is readable.
GKECTL_VERSION, KUBECONFIG, READABLE = "gkectl", "kubeconfig", "readable"
ARCHIVE_LIFETIME = timedelta(days=365)
_DIAGNOSE_S, _RESTORE_S, _HEALTHY_S = 900, 7200, 3600
_MANUAL_FETCH = """make_keep
mkdir -p "$keep/files"
gzip -c /root/holdfast/bundle.tar >"$keep/files/backup.tar.gz" || give_up restore_disk_full "cannot write to $keep"
result "{\\"bytes\\":$(wc -c <"$keep/files/backup.tar.gz")}"
"""


def gkectl_problem(survey: NodeSurvey) -> str:
    """Return why gkectl cannot run on this machine, or "" if it can."""
    if not survey.own.get(GKECTL_VERSION):
        return "gkectl is not installed"
    if _is_outdated(survey):
        return f"it has {survey.own[GKECTL_VERSION]}"
    if survey.own.get(READABLE) != "yes":
        return f"{survey.own.get(KUBECONFIG)} is missing or unreadable"
    return ""


def _is_outdated(survey: NodeSurvey) -> bool:
    release = read_release(survey.own.get(GKECTL_VERSION, ""))
    return release is not None and release < MIN_RELEASE


def gkectl_findings(surveys: tuple[NodeSurvey, ...]) -> Iterator[Finding]:
    reasons = {survey.node: gkectl_problem(survey) for survey in surveys}
    if not reasons or not all(reasons.values()):
        return
    details = "; ".join(f"{node}: {reason}" for node, reason in reasons.items())
    if any(_is_outdated(survey) for survey in surveys):
        yield refuse(
            "gkectl_outdated",
            f"{details}. Backups and restores of advanced clusters need gkectl 1.32 or newer",
            "Upgrade the admin workstation: gkeadm upgrade admin-workstation. Non-advanced clusters need a different "
            "driver: docs/distributions/gke-onprem.md.",
        )
    else:
        yield refuse(
            "gkectl_missing",
            details,
            "In the cluster file, list the admin workstation under transport.nodes, and its file paths under `gkectl`.",
        )


def _quorum_restore_command(spec: ClusterSpec) -> str:
    gkectl = spec.gkectl
    return quorum_restore_command(gkectl.kubeconfig, gkectl.user_cluster or "", gkectl.config or "") if gkectl else ""


@dataclass(frozen=True)
class GkectlPlanner(RestoreOnlyPlanner):
    modes = ("etcd",)  # no other mode is needed: gkectl restores the files too
    nodes_are_hosts = False
    disaster_codes = ("gkectl_archive_expired",)

    @property
    def exemptions(self) -> Mapping[str, str]:
        return FROM_A_WORKSTATION

    def unsupported(self, spec: ClusterSpec, request: ChangeRequest) -> Finding:
        if request.quorum:
            text = "Holdfast does not restore the quorum of an advanced cluster; gkectl does, without a backup"
            hint = (
                f"Run this on the admin workstation, with the working node's address: {_quorum_restore_command(spec)}"
            )
            return refuse("mode_unsupported", text, hint)
        return refuse(
            "mode_unsupported",
            f"gkectl does not support {f'restore in mode {request.mode}' if request.restores_data else request.job}",
            "To replace a single failed node, set autoRepair.enabled in the cluster's configuration file. If two of "
            f"three have failed: {_quorum_restore_command(spec)}",
        )

    def check_restore(
        self, spec: ClusterSpec, observed: ObservedCluster, backup: ChosenBackup, request: ChangeRequest, now: datetime
    ) -> Iterator[Finding]:
        del request
        yield from gkectl_findings(observed.surveys)
        if _archive(backup) is None:
            yield refuse(
                "bundle_missing",
                "the backup does not have gkectl's archive",
                "Choose a backup that has it: holdfast backup list.",
            )
        if now - parse_backup_id(backup.manifest.backup_id)[0] > ARCHIVE_LIFETIME:
            yield refuse(
                "gkectl_archive_expired",
                "the archive is more than a year old, so gkectl cannot restore it",
                "Choose a newer backup. You can still read this backup's database with holdfast snapshot.",
            )
        if spec.gkectl is not None and spec.gkectl.user_cluster is None and spec.gkectl.config is None:
            yield refuse(
                "gkectl_config_missing",
                "gkectl needs the admin cluster's configuration file, but the cluster file does not specify it",
                "Set gkectl.config to the path of admin-cluster.yaml on the workstation.",
            )
        yield from _check_gkectl_version(observed, backup)
        yield warn(
            "quorum_restore_instead",
            "if one of three control-plane nodes still works, gkectl can rebuild the others from it without data loss",
            f"Try that first, on the admin workstation: {_quorum_restore_command(spec)}",
        )
        yield warn(
            "gkectl_resets_nodes",
            f"gkectl restore resets the control-plane machines that the backup lists{_machines(backup)}; all of "
            "them must be running and reachable by SSH",
            "Do not delete or recreate these VMs. The SSH key and service-account keys from the time of the backup "
            "must be valid: if the SSH key was rotated, add the old one back first.",
        )

    def build_plan(
        self,
        spec: ClusterSpec,
        observed: ObservedCluster,
        backup: ChosenBackup,
        request: ChangeRequest,
        **run: Unpack[RunDetails],
    ) -> RestorePlan:
        """Build the plan. Raises the first refusal if no machine can run gkectl."""
        if spec.gkectl is None:
            raise refusal_error(self.unsupported(spec, request))
        workstation = next((survey.node for survey in observed.surveys if not gkectl_problem(survey)), "")
        archive = _archive(backup)
        if not workstation or archive is None:
            raise no_plan_error(run["findings"], "gkectl_missing", "no machine can run gkectl")
        return plan_from_backup(
            spec,
            backup,
            request,
            **run,
            bundle_keys={workstation: archive.key},
            steps=_steps(
                spec.gkectl, workstation, run["run_id"], archive, allow_healthy="cluster_healthy" in request.allow
            ),
            backup_after=True,
        )


def _archive(backup: ChosenBackup) -> SecretsBundle | None:
    """Return gkectl's archive, regardless of which workstation made it."""
    return next(iter(backup.manifest.bundles), None)


def _machines(backup: ChosenBackup) -> str:
    """Return the backup's etcd member names as a message suffix, such as " (a, b, c)", or "" if there are none."""
    names = backup.manifest.database.members
    return f" ({', '.join(names)})" if names else ""


def _check_gkectl_version(observed: ObservedCluster, backup: ChosenBackup) -> Iterator[Finding]:
    at_backup = {survey.own.get(GKECTL_VERSION) for survey in (backup.plan.surveys if backup.plan else ())} - {None, ""}
    current = {survey.own.get(GKECTL_VERSION) for survey in observed.surveys} - {None, ""}
    if at_backup and current and not at_backup & current:
        yield warn(
            "gkectl_version_differs",
            f"the archive was made by {next(iter(at_backup))}, but the workstation has {next(iter(current))}",
            "Check that gkectl matches the cluster's version: gkectl version.",
        )


def _steps(
    gkectl: GkectlSpec, node: str, run_id: str, archive: SecretsBundle, *, allow_healthy: bool
) -> tuple[RestoreStep, ...]:
    folders = {"keep": f"/var/lib/holdfast-old/{run_id}", "data_dir": ""}
    access = folders | {"kubeconfig": gkectl.kubeconfig, "user_cluster": gkectl.user_cluster or ""}

    def commands(values: dict[str, str], **extra: str) -> tuple[NodeCommand, ...]:
        return (NodeCommand(node=node, values=values | extra),)

    return (
        RestoreStep(
            name="fetch-bundle",
            phase="Shutdown",
            title="Download gkectl's archive",
            script="gke/fetch_archive",
            commands=commands(folders, bundle_sha256=archive.object_sha256, compression=archive.compression),
            grant="bundle",
            timeout_s=snapshot_timeout_s(0),
            done_when="its hash matches the manifest",
            undo="forget_new",
            by_hand=_MANUAL_FETCH,
        ),
        RestoreStep(
            name="check-lost",
            phase="Shutdown",
            title="Check that the control plane has failed",
            script="gke/check_lost",
            commands=commands(access, gkectl_s=str(_DIAGNOSE_S), allowed="1" if allow_healthy else ""),
            timeout_s=_DIAGNOSE_S + TIMEOUT_MARGIN_S,
            done_when="gkectl diagnose does not report a healthy cluster, or this check was overridden",
        ),
        RestoreStep(
            name="restore",
            phase="Restore",
            title="Reset the control-plane machines and restore the archive with gkectl",
            script="gke/restore_cluster",
            commands=commands(access, gkectl_s=str(_RESTORE_S), config=gkectl.config or ""),
            timeout_s=_RESTORE_S + TIMEOUT_MARGIN_S,
            done_when="gkectl restore has succeeded",
            no_return=True,
        ),
        RestoreStep(
            name="healthy",
            phase="RestartCluster",
            title="Wait until gkectl reports a healthy cluster",
            script="gke/wait_healthy",
            commands=commands(access, gkectl_s=str(_DIAGNOSE_S), limit_s=str(_HEALTHY_S), every_s="30"),
            timeout_s=_HEALTHY_S + _DIAGNOSE_S + TIMEOUT_MARGIN_S,
            done_when="gkectl diagnose reports a healthy cluster",
        ),
        RestoreStep(
            name="tidy",
            phase="Finished",
            title="Remove the archive, which contains keys, from the workstation",
            script="forget_new",
            commands=commands(folders),
            timeout_s=2 * TIMEOUT_MARGIN_S,
            done_when="the archive is gone; gkectl's log and other output are kept",
        ),
        report_step(),
    )
