"""The table of the kinds that record facts: what runs, where data lies and who leads.

It has only what no owner reference can tell: operated.py keeps what an operator made. All else goes back, apart from an
autoscaler's replica count and what running pods rely on: addresses.py, permissions.py and trust.py.
settled.py keeps finished Jobs and revocations.
"""

from enum import Enum, auto


class Role(Enum):
    NODE = auto()
    POD = auto()
    REVISION = auto()  # lets a workload's controller roll its kept pods back
    ENDPOINTS = auto()
    OF_NODE = auto()  # named after its Node
    MACHINE = auto()  # named after its Node too, but people configure it, so only a later Node's stays
    ATTACHMENT = auto()
    OF_POD = auto()  # named after its pod
    ALLOCATION = auto()  # one record may cover many pods, so the whole kind is kept
    IDENTITY = auto()  # a running pod names it by its UID
    VOLUME = auto()
    CLAIM = auto()
    OF_VOLUME = auto()  # a storage driver's own record, named after its volume or that volume's handle
    LOCK = auto()  # may name the pod that leads; Endpoints can too


# Calico has these kinds in its internal group and, with its native v3 definitions, in the public one.
_CALICO = ("crd.projectcalico.org", "projectcalico.org")

KINDS: dict[str, Role] = {
    "nodes": Role.NODE,
    "pods": Role.POD,
    "replicasets": Role.REVISION,
    "controllerrevisions": Role.REVISION,
    "endpointslices": Role.ENDPOINTS,
    "endpoints": Role.ENDPOINTS,
    "leases": Role.LOCK,
    "configmaps": Role.LOCK,
    "serviceaccounts": Role.IDENTITY,
    "resourceclaims": Role.IDENTITY,
    "persistentvolumes": Role.VOLUME,
    "persistentvolumeclaims": Role.CLAIM,
    "volumes.longhorn.io": Role.OF_VOLUME,
    "lvmvolumes.local.openebs.io": Role.OF_VOLUME,
    "zfsvolumes.zfs.openebs.io": Role.OF_VOLUME,
    "logicalvolumes.topolvm.io": Role.OF_VOLUME,
    "csinodes": Role.OF_NODE,
    "volumeattachments": Role.ATTACHMENT,
    "nodes.longhorn.io": Role.MACHINE,
    "ciliumnodes.cilium.io": Role.OF_NODE,
    "ciliumendpoints.cilium.io": Role.OF_POD,
    "ciliumendpointslices.cilium.io": Role.ALLOCATION,
    "ciliumidentities.cilium.io": Role.ALLOCATION,
    **{
        f"{kind}.{group}": Role.ALLOCATION
        for kind in ("ipamblocks", "ipamhandles", "blockaffinities")
        for group in _CALICO
    },
    "ippools.whereabouts.cni.cncf.io": Role.ALLOCATION,
    "nodeslicepools.whereabouts.cni.cncf.io": Role.ALLOCATION,
    "overlappingrangeipreservations.whereabouts.cni.cncf.io": Role.ALLOCATION,
}
# A Secret in kube-system named NODE.node-password.PRODUCT has the hash of the password that an agent logs in with.
NODE_PASSWORD = ".node-password."  # noqa: S105 - part of a name
# The ranges from which those allocators take addresses. People define them, so they are restored.
POOLS = (*(f"ippools.{group}" for group in _CALICO), "ciliumpodippools.cilium.io")


def kinds_with(*roles: Role) -> list[str]:
    return [resource for resource, role in KINDS.items() if role in roles]
