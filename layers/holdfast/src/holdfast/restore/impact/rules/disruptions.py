"""Changes whose undoing leaves something behind or breaks it, and what a backup shows without a comparison."""

import base64
from collections.abc import Iterator
from datetime import datetime

from holdfast.common.text.figures import plural
from holdfast.objects.rules.manifest import Object, dig
from holdfast.objects.rules.workloads import entries
from holdfast.restore.impact.rules.changes import (
    Changes,
    Effect,
    ObjectChange,
    distinct,
    images_of,
    is_terminating,
    time_at,
)
from holdfast.restore.impact.rules.dangers import claim_of, disk_of, is_unfinished, next_run

TLS_TYPE = "kubernetes.io/tls"


def volume_forgotten(change: ObjectChange, changes: Changes) -> Iterator[Effect]:
    if not change.before:
        claim = f" of claim {name}" if (name := claim_of(change.after)) else ""
        to_do = f"To use the disk again: {change.restore_command(changes.present)}"
        yield Effect("volume_forgotten", f"{change.name}{claim} ({disk_of(change.after)})", to_do, missing=change.key)


def secret_reverts(change: ObjectChange, changes: Changes) -> Iterator[Effect]:
    if change.before and change.after and change.before.get("data") != change.after.get("data"):
        expiry = _expiry(change.before)
        verb = "expired" if expiry and expiry <= changes.now else "expires"
        subject = f"{change.name} (its certificate {verb} {expiry:%Y-%m-%d})" if expiry else change.name
        to_do = f"To get the new value back: {change.restore_command(changes.present, '--overwrite')}"
        yield Effect("secret_reverts", subject, to_do, missing=change.key)


def image_reverts(change: ObjectChange, _: Changes) -> Iterator[Effect]:
    before, after = images_of(change.before), images_of(change.after)
    pairs = [_image_change(after[name], image) for name, image in before.items() if after.get(name, image) != image]
    if pairs:
        code = "stateful_image_reverts" if change.key.resource == "statefulsets" else "image_reverts"
        yield Effect(code, f"{change.name} ({'; '.join(distinct(pairs))})")


def definition_reverts(change: ObjectChange, changes: Changes) -> Iterator[Effect]:
    count = changes.created[change.key.name]
    objects = [plural(count, "object")] if count else []
    if not change.before:
        yield Effect("definition_reverts", " with ".join((f"{change.name} disappears", *objects)))
    elif lost := sorted(_versions(change.after) - _versions(change.before)):
        yield Effect("definition_reverts", f"{change.name} loses {' and '.join((*lost, *objects))}")
    elif change.after and (stored := _storage_version(change.before)) != _storage_version(change.after):
        yield Effect("definition_reverts", f"{change.name} is stored as {stored} again")


def address_changes(change: ObjectChange, _: Changes) -> Iterator[Effect]:
    before, after = (_address(change, each) for each in (change.before, change.after))
    if after is not None and (before is None or (before and before != after)):
        yield Effect("address_changes", f"{change.label} leaves {after or 'its load balancer'} orphaned")
    elif before is not None and after is None:
        yield Effect("address_changes", f"{change.label} may get a new address" + (before and f" (was {before})"))


def policy_changes(change: ObjectChange, changes: Changes) -> Iterator[Effect]:
    if (change.before and change.after) or change.key.namespace in changes.deleted_namespaces:
        return
    obj = change.before or change.after
    parts = (*entries(obj, "webhooks"), obj.get("spec"))
    policies = distinct(str(policy) for each in parts if (policy := dig(each, "failurePolicy")))
    suffix = f" (failure policy {', '.join(policies)})" if policies else ""
    to_do = f"If it blocks requests: {change.kubectl('delete')}" if change.before else ""
    yield Effect("policy_changes", f"{change.label} {'returns' if change.before else 'disappears'}{suffix}", to_do)


def node_changes(change: ObjectChange, _: Changes) -> Iterator[Effect]:
    if not change.before:
        yield Effect("node_changes", f"restart the kubelet on {change.name}", node=change.name, missing=change.key)
    elif not change.after:
        yield Effect("node_changes", f"delete {change.name}", change.kubectl("delete"), node=change.name)


def machine_forgotten(change: ObjectChange, changes: Changes) -> Iterator[Effect]:
    """Karpenter terminates its instances that have no record, without draining them. The others launch new ones."""
    if not change.before and not is_terminating(change.after):
        subject = f"{change.label} disappears, so its controller may terminate or abandon the running machine"
        to_do = f"To keep it, stop that controller, then: {change.restore_command(changes.present)}"
        yield Effect("machine_forgotten", subject, to_do, missing=change.key)


def workload_stops(change: ObjectChange, _: Changes) -> Iterator[Effect]:
    """The subject is the namespace, so that equal effects can be counted."""
    if not change.before:
        is_namespace = change.key.resource == "namespaces"
        yield Effect("namespace_vanishes", change.name) if is_namespace else Effect("pods_stop", change.key.namespace)


def in_backup(change: ObjectChange, now: datetime) -> Iterator[Effect]:
    """Yield what will happen to an object of the backup, whatever has happened to it since."""
    obj, resource = change.before, change.key.resource
    if is_terminating(obj):
        yield Effect("deletion_pending", change.label)
    elif resource == "jobs" and is_unfinished(obj):
        yield Effect("job_unfinished", change.name)
    elif resource == "cronjobs" and not dig(obj, "spec", "suspend"):
        since = time_at(obj, "status", "lastScheduleTime") or time_at(obj, "metadata", "creationTimestamp") or now
        if (next_run(obj, since) or now) <= now:
            yield Effect("cronjob_due", change.name)
    elif resource == "secrets" and (expiry := _expiry(obj)) and expiry <= now:
        yield Effect("certificate_expired", f"{change.name} ({expiry:%Y-%m-%d})")


def _expiry(secret: Object) -> datetime | None:
    """Return when the first of a Secret's certificates expires."""
    if not (pem := dig(secret, "data", "tls.crt")):
        return None
    # Imported here because it loads cryptography, which would slow down every command that shows a plan.
    from holdfast.formats.node_output.certificates import read_certificates

    certificates = read_certificates(f"# tls.crt\n{base64.b64decode(pem).decode(errors='replace')}")
    return min((each.not_after for each in certificates), default=None)


def _image_change(now: str, then: str) -> str:
    now, then = (each.rpartition("/")[2] for each in (now, then)) if _folder(now) == _folder(then) else (now, then)
    return f"{_short_digest(now)} back to {_short_digest(then)}"


def _folder(image: str) -> str:
    return image.rpartition("/")[0]


def _short_digest(image: str) -> str:
    name, marker, digest = image.partition("@sha256:")
    return f"{name}{marker}{digest[:12]}"


def _versions(definition: Object) -> set[str]:
    return {str(each.get("name")) for each in entries(definition, "spec", "versions")}


def _storage_version(definition: Object) -> str:
    return next((str(each.get("name")) for each in entries(definition, "spec", "versions") if each.get("storage")), "")


def _address(change: ObjectChange, obj: Object) -> str | None:
    """Return the addresses of the object's load balancer, or None if it has no load balancer."""
    if not obj or (change.key.resource == "services" and dig(obj, "spec", "type") != "LoadBalancer"):
        return None
    points = entries(obj, "status", "loadBalancer", "ingress")
    return " ".join(sorted(str(each.get("ip") or each.get("hostname")) for each in points))
