"""Survey a machine that exists only as files, with the parser that reads a real node's survey."""

import re
from datetime import datetime
from pathlib import PurePosixPath

from holdfast.distributions.imports import Files
from holdfast.distributions.kubeadm.recorded_machines import (
    CONTROL_PLANE,
    KUBELET,
    MANIFESTS,
    RecordedMachine,
    input_files,
    mounted_files,
)
from holdfast.distributions.kubeadm.survey import survey_in
from holdfast.formats.node_output.redacted import digest
from holdfast.models.node import Inventory, NodeSurvey
from holdfast.models.settings import SettingsFile

KUBELET_CLIENT = f"{KUBELET}/pki/kubelet-client-current.pem"
# What node_scripts/redact.sh hides even in the settings that it shows: a URL's password and query, and special
# characters.
_HIDDEN = re.compile(rb"(?<=://)[^/\s]*@|\?\S*=\S*|[^\t\r\n -_a-~]+")


def recorded_survey(machine: RecordedMachine, files: Files, now: datetime) -> NodeSurvey:
    """Raises PermanentError `node_output_unreadable`. No disk, tool or time of a file is known."""
    paths = {*files, KUBELET_CLIENT}
    folders = {str(folder) for path in paths for folder in PurePosixPath(path).parents}
    addresses = dict.fromkeys((*machine.addresses("InternalIP"), machine.address))
    about = {
        "hostname": next(iter(machine.addresses("Hostname")), machine.name),
        "now": int(now.timestamp()),
        "uid": 0,
        "kubelet_version": f"Kubernetes {machine.node_info('kubeletVersion')}",
        "addresses": " ".join(addresses),
        "static_pod_path": MANIFESTS,
        "kubelet_config": f"{KUBELET}/config.yaml",
    }
    own_pods = {each.manifest for each in machine.pods.values()}
    sections = {
        "about": "\n".join(f"{name}={value}" for name, value in about.items()),
        "disks": "work none 0 0 0 - /",
        "paths": "\n".join((*(f"f {each}" for each in paths), *(f"d {each}" for each in folders))),
        "kubelet": f"--hostname-override={machine.name}",
        "kubelet-client": "\n".join(sorted(each for each in paths if each.startswith(f"{KUBELET}/pki/"))),
        "inventory": "\n".join(name[:15] for name in ("kubelet", *CONTROL_PLANE)),
        "settings": "complete",
        **{f"{label} {path}": _section(text) for path, text in files.items() if (label := _label(path, own_pods))},
    }
    survey = survey_in(machine.name, sections, asked_at=now, read_at=now)
    supplied = (each for each in mounted_files(machine) & paths if not survey.is_bundled(each))
    changes: dict[str, object] = {
        "bundle_paths": tuple(sorted((*survey.bundle_paths, *supplied))),
        "missing": tuple(sorted({path for _, path in input_files(machine)} - paths)),
        "inventory": (survey.inventory or Inventory()).model_copy(update={"data_mount": ""}),
    }
    if survey.settings:
        public = tuple(map(_public, survey.settings.files))
        changes["settings"] = survey.settings.model_copy(update={"files": public, "is_imported": True})
    return survey.model_copy(update=changes)


def _label(path: str, own_pods: set[str]) -> str:
    if path.startswith(f"{MANIFESTS}/"):
        return "manifest" if path in own_pods else "pod"
    if re.fullmatch(r"/etc/kubernetes/[^/]+\.conf", path):
        return "kubeconfig"
    return {f"{KUBELET}/config.yaml": "kubelet", f"{KUBELET}/kubeadm-flags.env": "options"}.get(path, "")


def _section(text: bytes) -> str:
    """Return a file in the format of node_scripts/redact.sh."""
    body = text.removeprefix(b"\xef\xbb\xbf")
    shown = _HIDDEN.sub(lambda match: b"`%d`" % len(match[0]), body).decode().replace("\r", "`r")
    return ("" if body == text else "`b") + shown.removesuffix("\n") + "\n"


def _public(file: SettingsFile) -> SettingsFile:
    """The files are not redacted, so a digest of all their text would let a reader guess a password in them."""
    literal = (each for each in file.settings if each.value and each.style in ("raw", "plain") and not each.lead)
    texts = {each.start: f"{each.prefix}{each.value}" for each in literal if each.is_whole}
    parts = sorted((start, text) for start, text in texts.items() if text.isascii())
    return file.model_copy(update={"digest": digest(parts, file.size) if file.digest else ""})
