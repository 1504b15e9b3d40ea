"""Keep trusting the certificate that a running pod serves to the API server.

Otherwise a webhook that fails closed would refuse the very pod that replaces it. The restored `caBundle` has the
backup's authorities, followed by the newest.
"""

from base64 import b64decode, b64encode
from collections.abc import Iterator

from holdfast.formats.kubernetes.etcd_key import ParsedKey
from holdfast.objects.rules.manifest import Object, dig
from holdfast.objects.rules.workloads import entries
from holdfast.restore.impact.rules.changes import DEFINITIONS, Effect
from holdfast.restore.workloads.rules.owners import API_SERVICES
from holdfast.restore.workloads.rules.pod_facts import Pods
from holdfast.restore.workloads.rules.records import SnapshotMerge

_WEBHOOKS = ("mutatingwebhookconfigurations", "validatingwebhookconfigurations")
# Where the other kinds have `service` and `caBundle`.
_CLIENTS = {API_SERVICES: ("spec",), DEFINITIONS: ("spec", "conversion", "webhook", "clientConfig")}


def select_trust(merge: SnapshotMerge, running: Pods) -> Iterator[Effect]:
    """Edit the bundles, and yield what the plan must name."""
    for resource in (*_WEBHOOKS, *_CLIENTS):
        for key in filter(merge.differs, merge.backup.keys_of(resource)):
            if not (merge.backup.is_readable(key) and merge.newest.is_readable(key)):
                continue
            old, live = merge.backup.read(key), _clients(resource, merge.newest.read(key))
            bundles = [_bundle(merge, running, each, live) for each in _clients(resource, old)]
            if not any(bundles):
                continue
            if resource in _CLIENTS:
                merge.edit(key, {".".join((*_CLIENTS[resource], "caBundle")): bundles[0]})
            else:
                hooks = [
                    hook | {"clientConfig": hook["clientConfig"] | {"caBundle": bundle}} if bundle else hook
                    for hook, bundle in zip(entries(old, "webhooks"), bundles, strict=True)
                ]
                merge.edit(key, {"webhooks": hooks})
            yield Effect("trust_kept", f"{old['kind']} {key.name}")


def _clients(resource: str, obj: Object) -> list[Object]:
    if resource in _CLIENTS:
        return [dig(obj, *_CLIENTS[resource]) or {}]
    return [each.get("clientConfig") or {} for each in entries(obj, "webhooks")]


def _bundle(merge: SnapshotMerge, running: Pods, client: Object, live: list[Object]) -> str:
    """Return the client's bundle with the newest authorities of its Service, or "" if it needs none."""
    service, trusted = _service_of(client), b64decode(client.get("caBundle") or "")
    newer = {b64decode(each.get("caBundle") or "") for each in live if _service_of(each) == service}
    missing = sorted(each for each in newer if each.strip() not in trusted)
    selector = dig(merge.read(service), "spec", "selector") if missing else None
    pods = (pod for pod in running.values() if pod.key.namespace == service.namespace)
    if not (selector and any(selector.items() <= pod.labels.items() for pod in pods)):
        return ""
    return b64encode(b"\n".join(filter(None, (trusted, *missing)))).decode()


def _service_of(client: Object) -> ParsedKey:
    return ParsedKey("services", dig(client, "service", "namespace") or "", dig(client, "service", "name") or "")
