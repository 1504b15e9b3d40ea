"""Choose the files and settings that a kubeadm survey keeps."""

from collections.abc import Mapping

from holdfast.formats.node_output.settings_files import KUBELET_FILES, read_settings
from holdfast.formats.node_output.units import Service
from holdfast.models.node import NodeSurvey
from holdfast.models.settings import NodeSettings, SettingsFile
from holdfast.restore.plan.rules.edits.moves import KUBECONFIGS, is_control_plane


def read_node_settings(
    output: Mapping[str, str], survey: NodeSurvey, services: Mapping[str, Service]
) -> NodeSettings | None:
    units = {path for unit in (survey.etcd_unit, survey.events_unit) if unit for path in unit.files}
    kubelet = services["kubelet.service"].files if "kubelet.service" in services else ()

    def kind_of(label: str, path: str) -> str:
        if label in ("manifest", "pod"):
            return "pod"
        if not survey.is_bundled(path):
            return ""
        if label != "options":
            return label
        if path in units:
            return "etcd"
        return "kubelet" if path in kubelet or "kubelet" in path else ""

    def is_foreign(file: SettingsFile) -> bool:
        """Other programs keep their own formats in the same folders."""
        is_manifest = f"manifest {file.path}" in output and file.name.endswith((".yaml", ".yml", ".json"))
        is_known = is_manifest or file.name in KUBECONFIGS
        return file.is_unreadable and file.kind in ("pod", "kubeconfig") and not is_known

    settings = read_settings(output, kind_of)
    if settings is None:
        return None
    files = (_only_needed(each, survey) for each in settings.files if not is_foreign(each))
    return settings.model_copy(update={"files": tuple(each for each in files if each.is_of_use)})


def _only_needed(file: SettingsFile, survey: NodeSurvey) -> SettingsFile:
    """Surveys are part of a run's state, whose size Step Functions limits."""
    if survey.topology != "none" and (is_control_plane(file) or file.name == "kubelet.conf"):
        return file
    needed = (*file.named("server"), *file.named("provider-id"))
    if survey.topology != "none" and file.kind == "kubelet":
        bundled = [each for each in file.settings if each.name in KUBELET_FILES and survey.is_bundled(each.value or "")]
        needed = tuple(each for each in file.settings if each not in bundled)
    return file.model_copy(update={"settings": needed, "digest": file.digest if needed else ""})
