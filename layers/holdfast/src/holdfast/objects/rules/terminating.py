"""Advise on objects whose deletion has not finished. Letting it finish can destroy disks, so those come first."""

import json
import shlex
from collections.abc import Iterator, Sequence

from holdfast.common.text.name_lists import summarize
from holdfast.errors import none_on
from holdfast.models.object_restore import ObjectEntry
from holdfast.objects.rules.manifest import Object, dig
from holdfast.objects.rules.safeguards import Neighbours

TERMINATING = "object_terminating"
_RETAIN = json.dumps({"spec": {"persistentVolumeReclaimPolicy": "Retain"}}, separators=(",", ":"))
_NO_FINALIZERS = json.dumps({"metadata": {"finalizers": None}}, separators=(",", ":"))


def volumes_at_risk(terminating: Sequence[ObjectEntry], neighbours: Neighbours) -> list[str] | None:
    """Return the volumes whose disks may go when these deletions finish, or None if the user may not find out."""
    if not terminating:
        return []
    return none_on("kubernetes_forbidden", lambda: sorted(_at_risk(terminating, neighbours)))


def _at_risk(terminating: Sequence[ObjectEntry], neighbours: Neighbours) -> Iterator[str]:
    emptied = {each.name for each in terminating if each.kind == "Namespace"}
    # A claim can go with its owner, and with a custom resource, whose operator may delete anything.
    touched = {each.namespace for each in terminating if each.kind not in ("Namespace", "PersistentVolumeClaim")}
    named = {(each.kind, each.namespace, each.name) for each in terminating}
    for volume in neighbours("v1", "PersistentVolume", "", ""):
        name, claim = volume["metadata"]["name"], dig(volume, "spec", "claimRef")
        if not claim or dig(volume, "spec", "persistentVolumeReclaimPolicy") in (None, "Retain"):
            continue
        namespace, claim_name = claim.get("namespace", ""), claim.get("name", "")
        is_named = named & {("PersistentVolume", "", name), ("PersistentVolumeClaim", namespace, claim_name)}
        if is_named or namespace in emptied | touched:
            yield name
        elif "" in touched or any(each.namespace == namespace for each in terminating):
            # The pod that holds one claim may hold others too.
            claims = neighbours("v1", "PersistentVolumeClaim", namespace, claim_name)
            yield from (name for each in claims if _may_go(each))


def _may_go(claim: Object) -> bool:
    return bool(claim["metadata"].get("deletionTimestamp") or claim["metadata"].get("ownerReferences"))


def finish_deletion_hint(terminating: Sequence[ObjectEntry], volumes: Sequence[str] | None) -> str:
    """Return how to let deletions finish without losing a disk. `volumes` is the result of `volumes_at_risk`."""
    if not terminating:
        return ""
    first = next((each for each in terminating if each.kind == "Namespace"), terminating[0])
    subject = shlex.join((f"{first.kind.lower()}/{first.name}", *(("-n", first.namespace) if first.namespace else ())))
    finish = (
        f"If the deletion is stuck, see why: kubectl describe {subject}. "
        f"Wait until it has finished, and then restore again: kubectl wait --for=delete {subject}"
    )
    if all(each.kind == "PersistentVolume" for each in terminating):
        finish = (
            "A bound volume stays Terminating while its claim exists. Keep the claim, remove the volume's finalizers, "
            "and restore again at once, because no new pod can mount it meanwhile: "
            + shlex.join(("kubectl", "patch", "pv", *(each.name for each in terminating), "-p", _NO_FINALIZERS))
        )
    if volumes is None:
        risk = "Retain the volumes of any deleted claims first, which Holdfast could not check: kubectl get pv"
        return f"{risk}: kubectl patch pv NAME -p '{_RETAIN}'\n{finish}"
    if volumes:
        risk = f"Retain {summarize(volumes)} first, or Kubernetes may destroy the data when the deletion finishes"
        return f"{risk}: kubectl patch pv {shlex.join(volumes)} -p '{_RETAIN}'\n{finish}"
    return finish
