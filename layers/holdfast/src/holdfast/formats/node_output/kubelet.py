"""Parse the kubelet's static pod path and version."""

from collections.abc import Mapping

from holdfast.formats.node_output.yaml_text import read_yaml, text_of


def static_pod_path(flags: Mapping[str, str], source: str, configuration: str) -> str:
    """Return the static pod directory, or "" if unset. As in the kubelet, the flag overrides the file.

    An empty configuration is ignored. Raises PermanentError `node_output_unreadable` for invalid YAML.
    """
    from_file = text_of(read_yaml(source, configuration).get("staticPodPath")) if configuration.strip() else ""
    return flags.get("pod-manifest-path", "") or from_file


def kubelet_version(text: str) -> str:
    """Return "v1.20.2" from the `kubelet --version` output "Kubernetes v1.20.2"."""
    name, _, version = text.strip().partition(" ")
    return version if name == "Kubernetes" else ""
