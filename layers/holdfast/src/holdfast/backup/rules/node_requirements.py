"""Requirements for taking a snapshot on a node. The node scripts check them again."""

from collections.abc import Callable

from holdfast.common.text.figures import human_bytes
from holdfast.models.backup import Compression
from holdfast.models.node import NodeSurvey

# A node needs all of _TOOLS, but only one of _COMPRESSORS and one of _RUNTIMES.
_TOOLS = ("curl", "sha256sum", "setsid")
_COMPRESSORS = ("zstd", "gzip")
_RUNTIMES = ("crictl", "ctr", "docker")


def disk_space_problem(survey: NodeSurvey, expected_bytes: int, *, beside_data: bool = True) -> str:
    """Return why there is not enough disk space, or "".

    The work directory needs twice the database size. `beside_data` means that a containerized etcdctl first saves the
    snapshot next to etcd's data. If the data is on a separate disk, that disk also needs space for one copy.
    """
    if survey.work_free < 2 * expected_bytes:
        return _shortage(survey.work_free, "in the work directory", 2 * expected_bytes)
    in_container = survey.etcd is not None and survey.etcd.container
    if beside_data and in_container and not survey.data_on_work_disk and survey.data_free < expected_bytes:
        return _shortage(survey.data_free, "on etcd's file system", expected_bytes)
    return ""


def compression_of(survey: NodeSurvey) -> Compression:
    return "zstd" if "zstd" in survey.tools else "gzip"


def tools_problem(survey: NodeSurvey) -> str:
    missing = [tool for tool in _TOOLS if tool not in survey.tools]
    if not any(tool in survey.tools for tool in _COMPRESSORS):
        missing.append("zstd or gzip")
    return f"it has no {', '.join(missing)}" if missing else ""


def etcdctl_problem(survey: NodeSurvey) -> str:
    """Return why etcdctl cannot be run, or "". A containerized member only needs a runtime client."""
    if survey.etcd is None:
        return ""
    if survey.etcd.container:
        return "" if any(tool in survey.tools for tool in _RUNTIMES) else "it has none of crictl, ctr and docker"
    return "" if "etcdctl" in survey.tools else "it has no etcdctl"


def why_unusable(
    survey: NodeSurvey,
    expected_bytes: int,
    *,
    etcdctl_check: Callable[[NodeSurvey], str] = etcdctl_problem,
    extra_check: Callable[[NodeSurvey], str] = lambda _survey: "",
    beside_data: bool = True,
) -> str:
    """Return why the node cannot take a snapshot, or "". Distributions customize `etcdctl_check` and `extra_check`."""
    if survey.etcd is None:
        return survey.etcd_problem or "it has no etcd member"
    if not survey.root:
        return "commands do not run as root there"
    problem = tools_problem(survey) or etcdctl_check(survey) or extra_check(survey)
    return problem or disk_space_problem(survey, expected_bytes, beside_data=beside_data)


def _shortage(free: int, place: str, needed: int) -> str:
    return f"{human_bytes(free)} are free {place}, {human_bytes(needed)} are needed"
