"""Put new addresses into kubeadm's ConfigMaps, in rounds of node_scripts/restore/edit_configmaps.sh.

They may be encrypted in the snapshot, so they are read once the API is back. The journal is not signed, and therefore
carries only the redacted objects from one round to the next. Whatever is written into them comes from the plan.

kubeadm's ConfigMaps may be encrypted in the snapshot, so a move reads and edits them once the API is back. If that
fails, the outcome names the ConfigMap. A runbook tells you to edit them with `kubectl`.
"""

import json
import re
import shlex
from collections.abc import Iterator, Mapping
from dataclasses import dataclass

from holdfast.errors import PermanentError
from holdfast.formats.node_output.redacted import RedactedFile, embedded_yaml
from holdfast.formats.node_output.sections import sections
from holdfast.formats.node_output.settings_files import kubeconfig_settings
from holdfast.formats.node_output.yaml_places import Document, child, elements, scalar
from holdfast.models.addresses import host_of
from holdfast.models.advice import Task, Urgency
from holdfast.models.command import CommandResult
from holdfast.models.hosts import LOCAL_HOSTS
from holdfast.models.restore_reports import ConfigMapsReport
from holdfast.models.settings import Setting, SettingsFile
from holdfast.restore.execution.rules.rounds import Round
from holdfast.restore.outcomes.rules.tasks import stored_sentences
from holdfast.restore.plan.rules.edits.splices import FileEdit, edits_variable, written

_CLUSTER_INFO, _KUBEADM = "kube-public/cluster-info", "kube-system/kubeadm-config"
# Each ConfigMap, and its entry that has addresses.
ENTRIES = {_CLUSTER_INFO: "kubeconfig", "kube-system/kube-proxy": "kubeconfig.conf", _KUBEADM: "ClusterConfiguration"}
_ENDPOINT = "controlPlaneEndpoint"
# One to read, and up to three to write, because a controller may write at the same time.
_MAX_ROUNDS = 4
_JSON_CHARACTER = re.compile(r"\\u....|\\?.")


@dataclass(frozen=True)
class _Reading:
    edits: list[FileEdit]
    unreadable: list[str]
    published: str  # the server in cluster-info, once it is edited


def round_values(values: Mapping[str, str]) -> dict[str, str]:
    """Return the script's variables, given the plan's and those that the last round has recorded."""
    reading, count = _read(values, values.get("configmaps", "")), int(values.get("count", "0"))
    computed = {"edits": edits_variable(reading.edits), "published": reading.published if count else ""}
    return {**values, **computed, "configmaps": "", "pause_s": str(max(count - 1, 0))}


def after_round(values: Mapping[str, str], report: ConfigMapsReport) -> Round:
    reading, count = _read(values, report.configmaps), int(values.get("count", "0")) + 1
    servers = (each.value for edit in reading.edits for each in edit.values if each.name == "server")
    old, endpoint = values.get("old_server") or next(servers, None) or "", values["endpoint"]
    if count == 1 or (count < _MAX_ROUNDS and (reading.edits or report.has_failed)):
        return Round({}, {"configmaps": report.configmaps, "count": str(count), "old_server": old})
    left = (*reading.unreadable, *(each.file.path for each in reading.edits if not report.has_failed))
    warnings = [
        f"put the address {endpoint} into the ConfigMap {each} manually: it could not be edited" for each in left
    ]
    if old:
        text = f"the API is at {endpoint} now. Update each kubeconfig that has {old}: {_set_server(old, endpoint)}"
        moved = Task(text, urgency=Urgency.RECONNECT)
        warnings += [Task(worker_advice(endpoint), "each worker", Urgency.RECONNECT), moved]
    return Round(stored_sentences([*warnings, *dict.fromkeys(report.warnings)]), None)


def _set_server(old: str, new: str) -> str:
    """Select the entry by its address, because the current context may be another cluster's."""
    query = shlex.quote(f"jsonpath={{.clusters[?(@.cluster.server=={json.dumps(old)})].name}}")
    return f'kubectl config set-cluster "$(kubectl config view -o {query})" --server {shlex.quote(new)}'


def worker_advice(endpoint: str) -> str:
    """Holdfast has not seen these files, so kubectl edits them. A kubelet that is stopped stays so."""
    cluster = "\"$($k view --minify -o 'jsonpath={.clusters[0].name}')\""
    return (
        "on each worker that still uses the old address, run as root: "
        f"k='kubectl --kubeconfig /etc/kubernetes/kubelet.conf config' && $k set-cluster {cluster} "
        f"--server '{endpoint}' && systemctl try-restart kubelet"
    )


def _read(values: Mapping[str, str], packed: str) -> _Reading:
    output = CommandResult(0, packed.replace(",", "\n", 1).removesuffix(",") + "\n")
    found = sections("kubeadm's ConfigMaps", "holdfast-configmaps-1", output) if packed else {}
    edits, unreadable, published = [], [], values["endpoint"]
    for name in filter(found.__contains__, ENTRIES):
        redacted = RedactedFile.read(found[name])
        try:
            entry = child(Document(name, redacted.text).root, "data", ENTRIES[name])
            if entry is None:
                continue
            document = Document(name, embedded_yaml(scalar(entry)))
        except PermanentError:
            unreadable.append(name)
            continue
        if name == _KUBEADM:
            changes = dict(_cluster_configuration(document, values))
        else:
            servers = {each: each.value or "" for each in kubeconfig_settings(document) if each.name == "server"}
            changes = {each: values["endpoint"] for each, url in servers.items() if _is_outdated(url, values)}
            published = next(iter((servers | changes).values()), published) if name == _CLUSTER_INFO else published
        if changes:
            edits.append(_inside_string(name, redacted, entry.start_mark.index, changes))
    return _Reading(edits, unreadable, published)


def _is_outdated(url: str, values: Mapping[str, str]) -> bool:
    if url == values["endpoint"] or not LOCAL_HOSTS.isdisjoint(map(host_of, (url, values["endpoint"]))):
        return False
    gone = (each.partition("=")[0] for each in f"{values['former']} {values['successors']}".split())
    return bool(values["api_address"]) or host_of(url) in gone


def _cluster_configuration(document: Document, values: Mapping[str, str]) -> Iterator[tuple[Setting, str]]:
    root, address = document.root, values["endpoint"].removeprefix("https://")
    endpoint = next(document.at(_ENDPOINT, root, _ENDPOINT), None)
    if endpoint and endpoint.value:
        if _is_outdated(f"https://{endpoint.value}", values):
            yield endpoint, address
    elif values["api_address"] and root.value:
        yield endpoint or document.new_key(_ENDPOINT, root.value[0][0], root, _ENDPOINT), address
    members, urls = child(root, "etcd", "external", "endpoints"), values["etcd_servers"].split()
    if members and urls and any(host_of(scalar(each)) in values["former"].split() for each in elements(members)):
        items = document.whole_list("endpoints", members)
        yield items._replace(trail=""), items.trail.join(map(json.dumps, urls))


def _inside_string(name: str, redacted: RedactedFile, quote: int, changes: Mapping[Setting, str]) -> FileEdit:
    """Turn the changes of a document into those of the JSON string that holds it, which opens at `quote`."""
    offsets = [match.start() for match in _JSON_CHARACTER.finditer(redacted.text, quote + 1)]
    values = {
        Setting(each.name, each.value, offsets[each.start], offsets[each.end]): json.dumps(written(each, new))[1:-1]
        for each, new in changes.items()
    }
    return FileEdit(SettingsFile(path=name, kind="configmap", size=redacted.size, digest=redacted.digest), values)
