"""List the user clusters of an admin cluster with `kubectl`."""

from typing import Annotated

from pydantic import StringConstraints

from holdfast.common import node_scripts as node
from holdfast.common.timeouts import SURVEY_S
from holdfast.distributions.gke.releases import ALL_ADVANCED_SINCE, read_release
from holdfast.errors import PermanentError
from holdfast.formats.node_output.etcdctl import last_error_line
from holdfast.formats.node_output.sections import sections
from holdfast.formats.node_output.unreadable import build_model
from holdfast.models.base import Model
from holdfast.models.cluster import NodeName
from holdfast.models.command import Command, CommandResult

FORMAT = "holdfast-gke-user-clusters-1"
_OptionalBool = Annotated[str, StringConstraints(pattern=r"^(?:true|false)?$")]


class UserCluster(Model):
    """A user cluster, as listed by kubectl. Unset fields are empty strings."""

    name: NodeName
    own_nodes: _OptionalBool = ""  # enableControlplaneV2
    advanced: _OptionalBool = ""  # enableAdvancedCluster
    release: Annotated[str, StringConstraints(pattern=r"^[0-9A-Za-z.+-]{0,60}$")] = ""  # gkeOnPremVersion

    @property
    def is_advanced(self) -> bool | None:
        """Whether it is advanced, or None if unknown: 1.31 and 1.32 have both kinds, and may omit the field."""
        release = read_release(self.release)
        if self.advanced == "true" or (release is not None and release >= ALL_ADVANCED_SINCE):
            return True
        if self.advanced == "false" or release is None or release < (1, 31, 0):
            return False
        return True if release >= (1, 33, 0) else None


def list_command(kubeconfig: str) -> Command:
    return Command(node.query_script("gke/gke_user_clusters"), {"kubeconfig": kubeconfig}, timeout_s=SURVEY_S)


def read_user_clusters(host: str, kubeconfig: str, result: CommandResult) -> tuple[UserCluster, ...]:
    """Parse the list. Raises PermanentError `managed_clusters_unknown`, or any error from `sections`."""
    context = f"{host}: the user clusters"
    output = sections(context, FORMAT, result)
    if output.get("code", "").strip() != "0":
        error = last_error_line(output.get("said", "")) or "no output"
        raise PermanentError(
            "managed_clusters_unknown",
            f"kubectl on {host} cannot list the user clusters: {error}",
            hint=f"Run it on that host: kubectl --kubeconfig {kubeconfig} get onpremuserclusters --all-namespaces",
        )
    rows = [line.split("|") for line in output.get("clusters", "").splitlines() if line.strip()]
    return tuple(
        build_model(context, UserCluster, **dict(zip(UserCluster.model_fields, row, strict=False))) for row in rows
    )
