"""Turn a kubeadm snapshot and its keys into what a backup through the nodes has: a survey and a bundle per machine.

The snapshot supplies the settings (recorded_machines.py), and the certificate authorities sign
whatever certificate is missing. A restore then cannot tell the result from a backup of those machines.
"""

import gzip
import io
import tarfile
from collections.abc import Iterator
from datetime import datetime
from pathlib import PurePosixPath

from holdfast.common.text.name_lists import join_all
from holdfast.distributions.imports import (
    Files,
    ImportedFiles,
    KeyMaker,
    Leaf,
    LooseFiles,
    MachineBundles,
    Pair,
    Signer,
)
from holdfast.distributions.kubeadm.recorded_keys import AUTHORITIES, encoded, kubeconfig, leaves, users
from holdfast.distributions.kubeadm.recorded_machines import (
    KUBELET,
    MANIFESTS,
    PKI,
    RECORDED_KEY,
    RecordedCluster,
    RecordedMachine,
    input_files,
    mounted_files,
)
from holdfast.distributions.kubeadm.recorded_survey import KUBELET_CLIENT, recorded_survey
from holdfast.distributions.kubeadm.values import API
from holdfast.errors import InvalidInputError, PermanentError
from holdfast.formats.node_output.certificates import authority_keys
from holdfast.formats.node_output.public_keys import public_keys
from holdfast.models.imports import MAX_MACHINES
from holdfast.models.node import Inventory, NodeSurvey
from holdfast.models.plan import Finding, warn

_ETC = "/etc/kubernetes"
# These fit only the machine that they were copied from.
_OWN_FILES = (f"{MANIFESTS}/", f"{_ETC}/controller-manager.conf", f"{_ETC}/scheduler.conf", f"{_ETC}/holdfast-")


def machine_bundles(imported: ImportedFiles) -> MachineBundles:
    """The result is empty unless the snapshot describes its machines. Raises InvalidInputError `companion_invalid`."""
    given, loose, configs, keys, now = (
        imported.given,
        imported.loose,
        imported.encryption_configs,
        imported.keys,
        imported.now,
    )
    cluster = RecordedCluster(imported.objects(RECORDED_KEY), is_encrypted=imported.is_encrypted)
    machines = cluster.machines(given)
    if not 0 < len(machines) <= MAX_MACHINES:
        return MachineBundles()
    shared, has_keys = _with_authorities(given, keys, now), bool(given) or imported.new_keys
    surveys, bundles, used = [], {}, set[str]()
    for machine in machines:
        files = _files_of(cluster, machine, shared, keys, now)
        for path, name in _found_elsewhere(machine, files, loose, configs):
            read = loose.get(name)
            files[path] = read() if read else configs[name]
            used.add(name)
        survey = _survey(machine, files, imported)
        if survey is None:
            return MachineBundles()
        surveys.append(survey if has_keys else survey.model_copy(update={"bundle_paths": (), "settings": None}))
        bundles[machine.name] = _bundle(machine, files, now)
    if not has_keys:
        return MachineBundles(tuple(surveys))
    return MachineBundles(tuple(surveys), bundles, tuple(sorted(used)), tuple(_findings(machines, surveys)))


def _with_authorities(given: Files, keys: KeyMaker, now: datetime) -> dict[str, bytes]:
    """Only the control plane trusts etcd's authority and the front proxy's, so new ones do no harm."""
    files = dict(given)
    for name, common_name in AUTHORITIES.items():
        if not (files.get(f"{PKI}/{name}.crt") and files.get(f"{PKI}/{name}.key")):
            files[f"{PKI}/{name}.crt"], files[f"{PKI}/{name}.key"] = keys.new_authority(common_name, now)
    if f"{PKI}/sa.key" not in files:
        files[f"{PKI}/sa.key"] = keys.new_signing_key()
    public = keys.public_key_of(files[f"{PKI}/sa.key"])
    if public is None:
        raise _invalid("sa.key contains no private key")
    files[f"{PKI}/sa.pub"] = files.get(f"{PKI}/sa.pub") or public
    return files


def _files_of(
    cluster: RecordedCluster, machine: RecordedMachine, shared: Files, keys: KeyMaker, now: datetime
) -> dict[str, bytes]:
    unfit = (f"{MANIFESTS}/", f"{_ETC}/holdfast-") if machine.has_own_copy else _OWN_FILES
    files = {path: text for path, text in shared.items() if not path.startswith(unfit)}
    authorities = {name: _authority(name, files, keys) for name in AUTHORITIES}
    for name, leaf in leaves(cluster, machine).items():
        paths = f"{PKI}/{name}.crt", f"{PKI}/{name}.key"
        if not authorities[leaf.authority].has_issued(Pair(*(files.get(each, b"") for each in paths)), leaf):
            files.update(zip(paths, authorities[leaf.authority].issue(leaf, now), strict=True))
    ca = files[f"{PKI}/ca.crt"]
    for name, (leaf, server) in users(cluster, machine).items():
        if not files.get(f"{_ETC}/{name}"):
            pair = authorities["ca"].issue(leaf, now)
            embedded = {"client-certificate-data": encoded(pair.certificate), "client-key-data": encoded(pair.key)}
            files[f"{_ETC}/{name}"] = kubeconfig(server, ca, leaf.name, embedded)
    kubelet = Leaf("ca", f"system:node:{machine.name}", "system:nodes")
    named = dict.fromkeys(("client-certificate", "client-key"), KUBELET_CLIENT)
    files[f"{_ETC}/kubelet.conf"] = kubeconfig(machine.api_url, ca, kubelet.name, named)
    files[_kubelet_pair(now)] = b"".join(authorities["ca"].issue(kubelet, now))
    files = {_in_own_pki(path, machine): text for path, text in files.items()}
    return files | dict(machine.manifests) | cluster.kubelet_files(machine)


def _in_own_pki(path: str, machine: RecordedMachine) -> str:
    return machine.pki + path.removeprefix(PKI) if path.startswith(f"{PKI}/") else path


def _authority(name: str, files: Files, keys: KeyMaker) -> Signer:
    authority = keys.signer(Pair(files[f"{PKI}/{name}.crt"], files[f"{PKI}/{name}.key"]))
    if authority is None:
        raise _invalid(f"{name}.key is not the key of {name}.crt")
    return authority


def _invalid(text: str) -> InvalidInputError:
    return InvalidInputError("companion_invalid", text, hint="Pass another copy of /etc/kubernetes/pki.")


def _kubelet_pair(now: datetime) -> str:
    return f"{KUBELET}/pki/kubelet-client-{now:%Y-%m-%d-%H-%M-%S}.pem"


def _found_elsewhere(
    machine: RecordedMachine, files: Files, loose: LooseFiles, configs: Files
) -> Iterator[tuple[str, str]]:
    """Yield each missing input of the static pods with the one loose file of its name, or of its kind."""
    encryption = machine.pods[API].on_node(machine.flag(API, "encryption-provider-config"))
    for path in sorted({*(path for _, path in input_files(machine)), *mounted_files(machine)} - set(files)):
        names = [name for name, read in loose.items() if read and PurePosixPath(name).name == PurePosixPath(path).name]
        names = [name for name in names if path.endswith(f"/{name}") or name.endswith(path)] or names
        if path == encryption:
            names = [name for name in names if name in configs] or list(configs)
        if len(names) == 1 and not path.startswith(f"{machine.pki}/etcd/"):
            yield path, names[0]


def _survey(machine: RecordedMachine, files: Files, imported: ImportedFiles) -> NodeSurvey | None:
    """Return None if Holdfast could not have backed up such a machine either."""
    try:
        survey = recorded_survey(machine, files, imported.now)
    except PermanentError:
        return None
    if not (survey.etcd and survey.apiserver):
        return None
    if not imported.given:
        return survey
    keys = {
        "authorities": authority_keys(files[f"{machine.pki}/ca.crt"]),
        "signing_keys": public_keys((imported.keys.public_key_of(files[f"{machine.pki}/sa.key"]) or b"").decode()),
    }
    return survey.model_copy(update={"inventory": (survey.inventory or Inventory()).model_copy(update=keys)})


def _bundle(machine: RecordedMachine, files: Files, now: datetime) -> bytes:
    """A copy has no owners, so each key goes to the user that its pod runs as."""
    owners = {path: int(pod.runs_as.partition(":")[0]) for pod, path in input_files(machine) if pod.runs_as}
    packed = io.BytesIO()
    with tarfile.open(fileobj=packed, mode="w") as archive:
        for path, text in sorted(files.items()):
            entry = tarfile.TarInfo(path.lstrip("/"))
            entry.size, entry.mtime, entry.uid = len(text), int(now.timestamp()), owners.get(path, 0)
            entry.mode = 0o600 if b"PRIVATE KEY" in text or not path.endswith((".crt", ".pub")) else 0o644
            archive.addfile(entry, io.BytesIO(text))
        link = tarfile.TarInfo(KUBELET_CLIENT.lstrip("/"))  # kubelet rotates its certificate only behind a link
        link.type, link.linkname, link.mtime = tarfile.SYMTYPE, _kubelet_pair(now), int(now.timestamp())
        archive.addfile(link)
    return gzip.compress(packed.getvalue(), mtime=0)


def _findings(machines: list[RecordedMachine], surveys: list[NodeSurvey]) -> Iterator[Finding]:
    if replaced := [PurePosixPath(path).name for each in machines for path in each.replaced]:
        text = f"the snapshot shows other settings than your {join_all(replaced)}, so the backup has the snapshot's"
        yield warn("imported", text)
    if missing := sorted({path for each in surveys for path in each.missing}):
        yield warn("imported", f"the control plane needs {join_all(missing)}, which the backup lacks"[:1000])
