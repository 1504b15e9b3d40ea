"""The steps that restore a control plane running as pods, all through `kubectl` on the admin workstation.

Only a pod can access a member's volume. While etcd is stopped, each volume is therefore mounted in a utility pod, which
has the same user and scheduling constraints as etcd's pod. Google's manual procedure does the same.

- Members are rebuilt during the outage, because their volumes are in use until etcd stops.
- The cluster keeps its current number of members, even if it had more or fewer at the time of the backup.
"""

import json
from dataclasses import dataclass, replace
from typing import Any

from holdfast.common.timeouts import API_READY_S, DRAIN_S, ETCD_READY_S, PODS_S, TIMEOUT_MARGIN_S, snapshot_timeout_s
from holdfast.distributions.gke.kubeception_survey import API, CONTAINER, ETCD, ControlPlane
from holdfast.models.cluster import GkectlSpec
from holdfast.models.node import NodeSurvey
from holdfast.models.restore import NodeCommand, RestoreFacts, RestoreStep
from holdfast.restore.execution.rules import data_steps
from holdfast.restore.execution.rules.restore_task import RestoreTask, report_step
from holdfast.runs.rules import etcdctl

# The timeout for a volume to detach from one node and attach to another.
_VOLUME_S = 600


def kubectl_access(gkectl: GkectlSpec | None) -> dict[str, str]:
    """Return the script variables that tell `kubectl` how to reach the control plane's pods."""
    values = {"clients": "kubectl", "pod_container": CONTAINER, "kubeconfig": "", "pod_namespace": ""}
    return values | ({"kubeconfig": gkectl.kubeconfig, "pod_namespace": gkectl.user_cluster or ""} if gkectl else {})


@dataclass(frozen=True)
class PodsRestorer:
    """A MemberRestorer for pods. `image` is the utility pods' image; `urls` are the members' peer URLs."""

    gkectl: GkectlSpec
    plane: ControlPlane
    image: str
    urls: dict[str, str]

    renewal_hint = ""

    def certificates(self, survey: NodeSurvey) -> tuple[str, ...]:
        """Return no certificates: the admin cluster keeps them in Secrets and renews them."""
        del survey
        return ()

    def assumed_facts(self, survey: NodeSurvey, etcd_version: str) -> RestoreFacts:
        del survey
        return RestoreFacts(etcd_tool=etcd_version, kubelet=False)

    def restore_steps(self, task: RestoreTask) -> tuple[RestoreStep, ...]:
        # The snapshot is downloaded to the workstation, which has no etcd data directory.
        workstation = replace(task.nodes[0], data_dir=f"/var/lib/holdfast-old/{self.gkectl.user_cluster}")
        steps = (
            data_steps.fetch(task, [workstation], phase="Shutdown"),
            *_Steps(self, task, data_steps.data_paths(task.run_id, workstation)["keep"]).build(),
            data_steps.tidy(task.run_id, [workstation]),
            report_step(),
        )
        return tuple(step for step in steps if step is not None)


@dataclass(frozen=True)
class _Steps:
    restorer: PodsRestorer
    task: RestoreTask
    work_dir: str

    def build(self) -> tuple[RestoreStep, ...]:
        plane, revision = self.restorer.plane, self.task.revision + self.task.bump
        etcd = {ETCD: plane.workloads[ETCD]}
        api = {name: count for name, count in plane.workloads.items() if is_api(name)}
        others = {name: count for name, count in plane.workloads.items() if name not in (*api, ETCD)}
        return (
            self._stop(
                "stop-api",
                "Stop the API servers and their controllers, so that nothing writes",
                api | others,
                drain_s=str(DRAIN_S),
            ),
            self._stop("stop-etcd", "Stop all etcd members", etcd),
            self._rebuild(),
            self._swap(),
            self._start("start-etcd", "Start all etcd members at once: they need a quorum", etcd),
            self._etcd_ready(revision),
            self._count_keys(revision),
            self._start("start-api", "Start the API servers, and wait until they are ready", api, ready=True),
            *([self._start("start-controllers", "Start the remaining workloads", others)] if others else []),
        )

    def _commands(self, **extra: str) -> tuple[NodeCommand, ...]:
        return (NodeCommand(node=self.task.nodes[0].node, values=kubectl_access(self.restorer.gkectl) | extra),)

    @property
    def _volume_values(self) -> dict[str, str]:
        """The variables for steps that access the volumes, once the workloads have released them."""
        volume = self.restorer.plane.data_dir
        return {
            "workloads": _format_workloads(self.restorer.plane.workloads),
            "pod": json.dumps(
                _utility_pod(self.restorer.plane, self.restorer.image, self.task.run_id), separators=(",", ":")
            ),
            "volume": volume,
            "aside": f"{volume}/.holdfast-{self.task.run_id}",
            "initial_cluster": self._initial_cluster,
            "limit_s": str(_VOLUME_S),
        }

    @property
    def _initial_cluster(self) -> str:
        return ",".join(f"{name}={url}" for name, url in self.restorer.urls.items())

    def _stop(self, name: str, title: str, workloads: dict[str, int], **more: str) -> RestoreStep:
        return RestoreStep(
            name=name,
            phase="Shutdown",
            title=title,
            script="gke/stop_workloads",
            commands=self._commands(workloads=_format_workloads(workloads), limit_s=str(PODS_S), **more),
            timeout_s=PODS_S + 2 * TIMEOUT_MARGIN_S,
            done_when="their pods are gone",
            undo="gke/put_workloads_back",
        )

    def _start(self, name: str, title: str, workloads: dict[str, int], *, ready: bool = False) -> RestoreStep:
        limit = _VOLUME_S + (API_READY_S if ready else 0)
        return RestoreStep(
            name=name,
            phase="RestartCluster",
            title=title,
            script="gke/start_workloads",
            commands=self._commands(
                workloads=_format_workloads(workloads), ready="1" if ready else "", limit_s=str(limit)
            ),
            timeout_s=limit + 2 * TIMEOUT_MARGIN_S,
            done_when=f"there are as many pods as before, and all are {'ready' if ready else 'running'}",
        )

    def _rebuild(self) -> RestoreStep:
        task, count = self.task, len(self.restorer.urls)
        new = {"sha256": task.sha256, "token": task.token, "bump": str(task.bump) if task.bump else ""}
        return RestoreStep(
            name="rebuild",
            phase="Restore",
            title="In each member's volume, rebuild its data from the snapshot with a new cluster token",
            script="gke/rebuild_members",
            commands=self._commands(**self._volume_values, keep=self.work_dir, **new),
            timeout_s=count * (_VOLUME_S + snapshot_timeout_s(task.raw_size)),
            done_when="every volume has the new data next to the old, with the same owner and mode",
            undo="gke/forget_members",
            agree=("same-members",),
        )

    def _swap(self) -> RestoreStep:
        return RestoreStep(
            name="swap",
            phase="Restore",
            title="In each volume, move the old data aside and the new data into place",
            script="gke/swap_members",
            commands=self._commands(**self._volume_values),
            timeout_s=(len(self.restorer.urls) + 2) * _VOLUME_S,
            done_when="every volume has the new data in place, and the old data is kept next to it",
            no_return=True,
        )

    def _etcd_ready(self, revision: int) -> RestoreStep:
        return RestoreStep(
            name="etcd-ready",
            phase="RestartCluster",
            title=f"Wait until all members ({len(self.restorer.urls)}) are healthy, and compare their data",
            script="gke/members_ready",
            commands=self._etcdctl_commands(revision, initial_cluster=self._initial_cluster, limit_s=str(ETCD_READY_S)),
            timeout_s=ETCD_READY_S + TIMEOUT_MARGIN_S,
            done_when="every member is healthy, follows the same leader, and has the same HashKV",
            agree=("one-leader", "same-hash"),
        )

    def _count_keys(self, revision: int) -> RestoreStep:
        return RestoreStep(
            name="count-keys",
            phase="RestartCluster",
            title="Count the objects of each resource",
            script="count_keys",
            commands=self._etcdctl_commands(revision, etcd_name=next(iter(self.restorer.urls))),
            timeout_s=snapshot_timeout_s(self.task.raw_size),
            done_when="the counts match the backup",
            agree=("same-counts",),
        )

    def _etcdctl_commands(self, revision: int, **extra: str) -> tuple[NodeCommand, ...]:
        """Return commands that run etcdctl in the members' pods."""
        member = self.task.nodes[0].member
        return self._commands(**(etcdctl.connection_variables(member) if member else {}) | extra, at=str(revision))


def is_api(workload: str) -> bool:
    return workload.partition("/")[2] == API


def _format_workloads(workloads: dict[str, int]) -> str:
    return " ".join(f"{name}={count}" for name, count in workloads.items())


def _utility_pod(plane: ControlPlane, image: str, run_id: str) -> dict[str, Any]:
    """Return the manifest of an idle pod that mounts a member's volume.

    The scripts replace the placeholder MEMBER with the member's name. Fields absent from etcd's pod are left out.
    """
    template = plane.template
    container = {
        "name": "volume",
        "image": image,
        "command": ["sleep", "86400"],
        "volumeMounts": [template.get("mount")],
    }
    shared = {
        name: template.get(name) for name in ("securityContext", "tolerations", "nodeSelector", "imagePullSecrets")
    }
    spec = {
        "containers": [_without_none(container | {"securityContext": template.get("user")})],
        "volumes": [{"name": "data", "persistentVolumeClaim": {"claimName": "data-MEMBER"}}],
        "affinity": {"nodeAffinity": template["nodeAffinity"]} if template.get("nodeAffinity") else None,
        "terminationGracePeriodSeconds": 1,
        "automountServiceAccountToken": False,
        "enableServiceLinks": False,
    }
    metadata = {
        "name": "holdfast-MEMBER",
        "labels": {"app.kubernetes.io/managed-by": "holdfast"},
        "annotations": {"holdfast-run": run_id},
    }
    return {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": _without_none(spec | shared)}


def _without_none(values: dict[str, Any]) -> dict[str, Any]:
    return {name: value for name, value in values.items() if value is not None}
