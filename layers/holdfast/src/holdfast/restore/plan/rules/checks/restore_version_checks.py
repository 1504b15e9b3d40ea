"""Check that the etcd versions of the backup, the restore tool and the server are compatible."""

import re
from collections.abc import Iterator

from holdfast.catalogue.rules.chosen_backup import ChosenBackup
from holdfast.models.plan import Finding, info, refuse, warn
from holdfast.models.restore import ChangeRequest
from holdfast.restore.execution.rules.restore_nodes import FILE_RESTORING_MODES
from holdfast.restore.inspection.rules.observed_cluster import ObservedCluster, survey_after_restore
from holdfast.runs.rules.etcd_versions import can_read_data, data_version, refuses_experimental, same_minor

# Matches "registry.k8s.io/etcd:3.5.21-0", with or without a digest.
_TAG = re.compile(r":v?(\d+\.\d+\.\d+)")


def check_etcd_versions(observed: ObservedCluster, backup: ChosenBackup, request: ChangeRequest) -> Iterator[Finding]:
    """Check the backup's version. Only tested upgrades are accepted, and an older etcd cannot read newer data."""
    backup_version = data_version(backup.manifest.source.etcd_version, backup.manifest.database.cluster_version)
    node_versions = _node_versions(observed, backup, request)
    if incompatible := [text for text, version in node_versions.items() if not can_read_data(version, backup_version)]:
        yield refuse(
            "version_differs",
            f"the backup is from etcd {backup_version}, which is incompatible with these nodes: "
            f"{'; '.join(incompatible)}",
            "Restore with the same minor version of etcd, then upgrade.",
        )
        return
    newer = [text for text, version in node_versions.items() if not same_minor(version, backup_version)]
    if newer and not any(check_tool_versions(observed, backup, request)):
        yield info(
            "version_newer",
            f"the backup is from etcd {backup_version}, and a newer etcd will upgrade its data: {'; '.join(newer)}",
            "The backup's etcd version cannot read the data afterwards.",
        )


def _node_versions(observed: ObservedCluster, backup: ChosenBackup, request: ChangeRequest) -> dict[str, str]:
    """Return {description: version} for each restore tool and each running member.

    Skips nodes that will have no member. If the restore brings back an etcd image from the backup, that image's version
    is used instead of the current one.
    """
    from_bundle = _bundle_images(observed, backup, request)
    surveys = [survey for survey in observed.surveys if survey_after_restore(request.mode, survey, backup).etcd]
    tool_versions = {each.node: observed.facts[each.node].etcd_tool for each in surveys if each.node in observed.facts}
    tool_versions |= {node: _version_of(image) for node, image in from_bundle.items()}
    tools = {f"{node} restores with {version}": version for node, version in tool_versions.items()}
    statuses = observed.etcd.statuses if observed.etcd and not from_bundle else ()
    running = {f"{status.endpoint} runs {status.version}": status.version for status in statuses}
    return {text: version for text, version in (tools | running).items() if version}


def _version_of(image: str) -> str:
    tag = _TAG.search(image)
    return tag[1] if tag else ""


def _bundle_images(observed: ObservedCluster, backup: ChosenBackup, request: ChangeRequest) -> dict[str, str]:
    """Map each node to its bundle's etcd image, if that differs from the node's current image.

    That image both restores and runs the member.
    """
    pairs = ((survey, survey_after_restore(request.mode, survey, backup).etcd) for survey in observed.surveys)
    return {
        current.node: target.image
        for current, target in pairs
        if target and target.container and target.image and current.etcd and target.image != current.etcd.image
    }


def check_images(observed: ObservedCluster, backup: ChosenBackup, request: ChangeRequest) -> Iterator[Finding]:
    """Warn that the nodes may lack the backup's etcd image.

    Holdfast has checked only the image that each node uses now, and a restore does not pull missing images.
    """
    if from_bundle := _bundle_images(observed, backup, request):
        yield warn(
            "etcd_image_brought",
            "the backup's manifests use a different etcd image, and the restore will use it too: "
            + "; ".join(f"{node}: {image}" for node, image in from_bundle.items()),
            "Make sure that the nodes have it, or the run will fail and roll back: crictl pull IMAGE",
        )


def check_tool_versions(observed: ObservedCluster, backup: ChosenBackup, request: ChangeRequest) -> Iterator[Finding]:
    """Refuse a restore tool that is newer than the etcd image, because etcd would crash on the tool's output."""
    incompatible = []
    from_bundle = _bundle_images(observed, backup, request)
    for survey in observed.surveys:
        layout, facts = survey_after_restore(request.mode, survey, backup).etcd, observed.facts.get(survey.node)
        version = _version_of(layout.image) if layout and survey.node not in from_bundle else ""
        if version and facts and facts.etcd_tool and not can_read_data(version, facts.etcd_tool):
            incompatible.append(f"{survey.node} restores with {facts.etcd_tool} and then starts {version}")
    if incompatible:
        yield refuse(
            "version_differs",
            f"etcd cannot start on data restored by a newer tool: {'; '.join(incompatible)}",
            "Put an etcdutl that matches the server's version on the node's PATH.",
        )


def check_removed_flags(observed: ObservedCluster, backup: ChosenBackup, request: ChangeRequest) -> Iterator[Finding]:
    """Warn if a bundle's manifest has an unversioned etcd image.

    That image may now be a newer etcd, which rejects the manifest's flags.
    """
    backup_version = backup.manifest.source.etcd_version
    nodes = [
        survey.node
        for survey in observed.surveys
        if request.mode in FILE_RESTORING_MODES and not refuses_experimental(backup_version)
        if (layout := survey_after_restore(request.mode, survey, backup).etcd) and not _TAG.search(layout.image)
        if survey.node in observed.facts and refuses_experimental(observed.facts[survey.node].etcd_tool)
    ]
    if nodes:
        yield warn(
            "etcd_flags_removed",
            f"the backup's manifests are for etcd {backup_version}, but {', '.join(nodes)} would start a newer "
            "version, and etcd 3.7 and later reject all --experimental-* flags",
            "If the manifests have such flags, use `--mode etcd`, which keeps the nodes' current manifests.",
        )
