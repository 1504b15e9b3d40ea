"""Parse the output of scripts/pods_survey.sh: the admin workstation and a user cluster's control plane pods."""

import json
import re
from collections.abc import Iterable, Iterator, Mapping
from datetime import datetime
from typing import Any, NamedTuple

from pydantic import Field

from holdfast.formats.node_output.host_files import read_disks
from holdfast.formats.node_output.host_survey import host_fields
from holdfast.formats.node_output.sections import pairs, sections
from holdfast.formats.node_output.unreadable import build_model, unreadable
from holdfast.models.base import StoredModel
from holdfast.models.cluster import GkectlSpec
from holdfast.models.command import CommandResult
from holdfast.models.node import EtcdLayout, NodePath, NodeSurvey

FORMAT = "holdfast-pods-survey-1"
# Google's workload and container names, and the certificate folder in etcd's container.
ETCD = "statefulset/kube-etcd"
API = "kube-apiserver"
CONTAINER = "kube-etcd"
_CERTIFICATES = "/etcd.local.config/certificates"
# Workloads that write to etcd, or would act on cached state that is newer than the restored data.
_CONTROL_PLANE = (API, "kube-controller-manager", "kube-scheduler", "gke-master-etcd-maintenance")
# Keys in NodeSurvey.own: the ControlPlane as JSON, and the cluster file's gkectl settings.
_PLANE, _GKECTL = "control_plane", "gkectl"
_RELEASE = re.compile(r":(v\d+\.\d+\.\d+)")


class MemberPod(StoredModel):
    """A member's pod, which may not exist. `volume` describes any problem with its volume."""

    name: str
    running: bool = False
    ready: bool = False
    volume: str = ""


class ControlPlane(StoredModel):
    """A control plane that runs as pods.

    `workloads` are those that a restore stops, with their replica counts. `template` has the settings that a restore's
    utility pods copy from etcd's pod. `changing` lists the workloads whose pods do not have the desired image yet.
    `left` lists the ids of earlier runs whose utility pods still exist.
    """

    members: tuple[MemberPod, ...]
    workloads: dict[str, int]
    image: str
    service: str
    data_dir: NodePath
    template: dict[str, Any] = Field(default_factory=dict)
    changing: tuple[str, ...] = ()
    left: tuple[str, ...] = ()


class _Object(NamedTuple):
    """A Kubernetes object from the survey's listing.

    `owner` is a workload as "kind/name". A terminating pod's `phase` has the deletion timestamp appended.
    `images` come from its containers or pod template.
    """

    kind: str
    name: str
    replicas: int
    owner: str
    phase: str
    ready: bool
    images: frozenset[str]
    run_id: str


class _Placement(NamedTuple):
    """A row for a Node (`host`, `ready`) or a PersistentVolume (its `claim`, and the `hosts` that can mount it)."""

    kind: str
    host: str
    ready: str
    claim: str
    hosts: str


def control_plane_of(survey: NodeSurvey) -> ControlPlane | None:
    """Return the control plane, or None if the workstation found none."""
    stored = survey.own.get(_PLANE)
    return ControlPlane.model_validate_json(stored) if stored else None


def gkectl_settings(survey: NodeSurvey) -> GkectlSpec | None:
    """Return the gkectl settings from a survey, for phases that do not read the cluster file."""
    stored = survey.own.get(_GKECTL)
    return GkectlSpec.model_validate_json(stored) if stored else None


def read_survey(
    node: str, result: CommandResult, gkectl: GkectlSpec | None, asked_at: datetime, read_at: datetime
) -> NodeSurvey:
    """Parse a survey. Raises the same errors as `sections` in formats/node_output/sections.py."""
    context = f"{node}: survey"
    output = sections(context, FORMAT, result)
    disks = read_disks(context, output.get("disks", ""))
    objects = tuple(_objects(output.get("objects", "")))
    plane = _control_plane(context, pairs(output.get("etcd", "")), objects, output.get("places", ""))
    servers = [" ".join(each.images) for each in objects if each.name == API]
    release = _RELEASE.search(" ".join(servers))
    own = {_GKECTL: gkectl.model_dump_json()} if gkectl else {}
    return build_model(
        context,
        NodeSurvey,
        node=node,
        **host_fields(node, output, disks, disks.work, asked_at, read_at),
        topology="stacked" if plane else "none",
        etcd=_etcd_layout(context, plane) if plane else None,
        etcd_problem="" if plane else _why_no_control_plane(output, gkectl),
        kubernetes_version=release[1] if release else "",
        bundle_paths=(f"/api/v1/namespaces/{gkectl.user_cluster}/secrets",) if plane and gkectl else (),
        own=own | ({_PLANE: plane.model_dump_json()} if plane else {}),
    )


def peer_url(plane: ControlPlane, member: str) -> str:
    """Return a member's peer URL, based on the StatefulSet's service."""
    return f"https://{member}.{plane.service}:2380"


def _why_no_control_plane(output: Mapping[str, str], gkectl: GkectlSpec | None) -> str:
    problem = output.get("problem", "").strip()[:400]
    return problem or f"the namespace {gkectl.user_cluster if gkectl else ''} of the admin cluster has no {ETCD}"


def _etcd_layout(context: str, plane: ControlPlane) -> EtcdLayout:
    """Choose the member to query: a ready one, or else a running one."""
    best = max(plane.members, key=lambda each: (each.ready, each.running))
    return build_model(
        context,
        EtcdLayout,
        name=best.name,
        data_dir=plane.data_dir,
        host_data_dir=plane.data_dir,
        client_urls=("https://127.0.0.1:2379",),
        ca=f"{_CERTIFICATES}/etcdCA.crt",
        cert=f"{_CERTIFICATES}/etcd.crt",
        key=f"{_CERTIFICATES}/etcd.key",
        container=True,
        image=plane.image,
        peer_urls=(peer_url(plane, best.name),),
    )


def _control_plane(
    context: str, etcd: Mapping[str, str], objects: tuple[_Object, ...], placement_text: str
) -> ControlPlane | None:
    """Return the control plane, or None if the listing failed or has no StatefulSet, as for a deleted cluster."""
    kinds = ("StatefulSet", "Deployment")
    workloads = {f"{each.kind.lower()}/{each.name}": each for each in objects if each.kind in kinds}
    if not etcd.get("image") or ETCD not in workloads:
        return None
    mounts = _json(context, etcd, "mounts") or []
    mount = next((each for each in mounts if isinstance(each, dict) and each.get("name") == "data"), None)
    if mount is None:
        raise unreadable(context, f"the container {CONTAINER} has no volume named data")
    claims = {each.name: each.phase for each in objects if each.kind == "PersistentVolumeClaim"}
    pods = [each for each in objects if each.kind == "Pod"]
    count = _number(etcd.get("replicas", "")) or sum(name.startswith(f"data-{CONTAINER}-") for name in claims)
    if not count:
        raise unreadable(context, f"{ETCD} has neither replicas nor claims")
    # The workloads may already be scaled to zero, as during a restore. If so, assume one API server per member.
    defaults = {API: count, CONTAINER: count}
    to_stop = {name: each for name, each in workloads.items() if name == ETCD or each.name in _CONTROL_PLANE}
    changing = {each.owner for each in pods if each.owner in to_stop and to_stop[each.owner].images - each.images}
    names = [f"{CONTAINER}-{number}" for number in range(count)]
    return build_model(
        context,
        ControlPlane,
        members=tuple(_member_pod(name, pods, _volume_problem(name, claims, placement_text)) for name in names),
        workloads={name: each.replicas or defaults.get(each.name, 1) for name, each in to_stop.items()},
        image=etcd["image"],
        service=etcd.get("service") or CONTAINER,
        data_dir=etcd.get("data") or mount.get("mountPath"),
        template={
            "mount": mount,
            "user": _json(context, etcd, "user"),
            "securityContext": _json(context, etcd, "security"),
            "tolerations": _json(context, etcd, "tolerations"),
            "nodeSelector": _json(context, etcd, "selector"),
            "nodeAffinity": _json(context, etcd, "affinity"),
            "imagePullSecrets": _json(context, etcd, "pull"),
        },
        changing=tuple(sorted(changing)),
        left=tuple(sorted({each.run_id for each in pods if each.run_id and each.phase.isalpha()})),
    )


def _member_pod(name: str, pods: Iterable[_Object], volume_problem: str) -> MemberPod:
    pod = next((each for each in pods if each.name == name), None)
    running = pod is not None and pod.phase == "Running"
    return MemberPod(name=name, running=running, ready=pod is not None and pod.ready, volume=volume_problem)


def _volume_problem(member: str, claims: Mapping[str, str], placement_text: str) -> str:
    claim = f"data-{member}"
    if claims.get(claim) != "Bound":
        return f"the claim {claim} is {claims.get(claim) or 'missing'}"
    placements = [_Placement(*row) for row in _rows(placement_text, 5)]
    ready = {each.host for each in placements if each.kind == "Node" and each.ready == "True"}
    hosts = next((each.hosts.split() for each in placements if each.claim.endswith(f"/{claim}")), [])
    if not hosts or ready & set(hosts):
        return ""
    return f"the volume of {claim} is on {', '.join(hosts)}, which is not a ready node"


def _objects(text: str) -> Iterator[_Object]:
    for kind, name, replicas, owner, phase, ready, images, run_id in _rows(text, 8):
        yield _Object(
            kind, name, _number(replicas), _workload(owner), phase, ready == "True", frozenset(images.split()), run_id
        )


def _workload(owner: str) -> str:
    """Convert an owner such as "StatefulSet/kube-etcd" to kubectl's notation, and a ReplicaSet to its Deployment."""
    kind, _, name = owner.partition("/")
    return f"deployment/{name.rpartition('-')[0]}" if kind == "ReplicaSet" else f"{kind.lower()}/{name}"


def _rows(text: str, columns: int) -> list[list[str]]:
    """Return the lines that have the given number of columns. This filters out kubectl's warnings."""
    rows = (line.split("|") for line in text.splitlines())
    return [row for row in rows if len(row) == columns]


def _number(text: str) -> int:
    return int(text) if text.isdecimal() and len(text) < 4 else 0


def _json(context: str, values: Mapping[str, str], name: str) -> Any:
    """Parse a JSON value, or return None if it is unset."""
    text = values.get(name, "").strip()
    try:
        return json.loads(text) if text else None
    except ValueError, RecursionError:
        raise unreadable(context, f"{name} of {ETCD} is not valid JSON") from None
