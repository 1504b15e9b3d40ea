"""The edits with which an etcd member joins a cluster, or starts safely from restored files."""

from collections.abc import Iterable, Iterator

from holdfast.formats.node_output.settings_files import CLUSTER_STATE, FORCED, FORCED_ITEM, INITIAL_CLUSTER, PEER_URLS
from holdfast.models.node import EtcdLayout, EtcdUnit, NodeSurvey
from holdfast.models.settings import NodeSettings, SettingsFile
from holdfast.restore.plan.rules.edits.splices import FileEdit

type Files = tuple[SettingsFile, ...]

# The values that Go parses as true.
TRUE_VALUES = ("1", "t", "T", "true", "True", "TRUE")


def member_files(settings: NodeSettings, member: EtcdLayout | None, unit: EtcdUnit | None) -> Files:
    """Return the files that configure the cluster's own member, and not an etcd for events."""
    if member is None:
        return ()
    if not member.container:
        return tuple(each for each in settings.of_kind("etcd") if unit and each.path in unit.files)
    manifests = [each for each in settings.of_kind("pod") if each.named(PEER_URLS)]
    return tuple(each for each in manifests if _ports(each.value(PEER_URLS).split(",")) & _ports(member.peer_urls))


def _ports(urls: Iterable[str]) -> set[str]:
    """A member keeps its ports when it moves."""
    return {url.rstrip("/").rpartition(":")[2] for url in urls}


def join_problem(survey: NodeSurvey) -> str:
    """Return why the node's member cannot be made to join a cluster, or ""."""
    if survey.etcd is None or survey.settings is None or not survey.settings.is_complete:
        return ""
    if any(each.named(PEER_URLS) for each in member_files(survey.settings, survey.etcd, survey.etcd_unit)):
        return ""
    return f"{survey.node}: etcd's peer URL is not set in a manifest or unit that Holdfast can edit"


def joining(files: Files, initial_cluster: str) -> Iterator[FileEdit]:
    """Yield the edits with which an empty member joins the existing cluster."""
    for name, value in ((INITIAL_CLUSTER, initial_cluster), (CLUSTER_STATE, "existing")):
        # etcd refuses to start if both a flag and a variable set the same thing.
        is_option = any(each.style == "raw" for file in files for each in file.named(name))
        for file in files:
            yield FileEdit(file, dict.fromkeys(file.named(name), value))
            if (place := file.place_for(name)) and not (is_option and place.style == "raw"):
                yield FileEdit(file, {place: value})
    yield from without_force(files)


def without_force(files: Files) -> Iterator[FileEdit]:
    """Turn off --force-new-cluster. Left from a rescue, it drops the other members at every start."""
    for file in files:
        yield FileEdit(file, {each: "" for each in file.named(FORCED_ITEM) if each.value in TRUE_VALUES})
        forced = (each._replace(style="raw") for each in file.named(FORCED) if each.value in TRUE_VALUES)
        yield FileEdit(file, dict.fromkeys(forced, "false"))


def starting_empty(files: Files) -> Iterator[FileEdit]:
    """Have an etcd start as a new cluster if it has no data. With data, it ignores this setting."""
    for file in files:
        yield FileEdit(file, {each: "new" for each in file.named(CLUSTER_STATE) if each.value == "existing"})
