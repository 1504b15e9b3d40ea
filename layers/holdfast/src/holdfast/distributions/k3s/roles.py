"""Choose the K3s or RKE2 server that is restored first. The other servers then join it, using their own settings.

The first server is the one that joins no other: its configuration has no `server` setting. If all have one, the plan
shows which Holdfast chose.
"""

from dataclasses import dataclass
from urllib.parse import urlsplit

from holdfast.catalogue.rules.chosen_backup import ChosenBackup
from holdfast.distributions.k3s.survey import CLUSTER_INIT, JOIN_URL, JOINS, TOKEN_ORIGIN
from holdfast.models.node import NodeSurvey
from holdfast.models.restore import ChangeRequest


def settings_after_restore(server: NodeSurvey, backup: ChosenBackup, request: ChangeRequest) -> dict[str, str]:
    """Return the settings that the server will have after the restore. A new host gets them from the backup."""
    at_backup = backup.survey_of(server.node) if request.mode == "new-hosts" else None
    return (at_backup or server).own


@dataclass(frozen=True)
class Roles:
    """The servers' roles in a restore.

    `first` is None if there are no servers. `standalone` are the servers that do not join another one.

    `guessed` means that `first` may be wrong, because the backup was made by an older Holdfast release that did not
    always detect which servers join. The planner cannot verify the guess, because its IAM role cannot read the
    configuration in the secrets bundles. Instead, the new servers check it before anything is changed.
    """

    first: NodeSurvey | None
    standalone: tuple[NodeSurvey, ...]
    guessed: bool

    @classmethod
    def of(cls, servers: tuple[NodeSurvey, ...], backup: ChosenBackup, request: ChangeRequest) -> "Roles":
        settings = {each.node: settings_after_restore(each, backup, request) for each in servers}
        standalone = tuple(each for each in servers if settings[each.node].get(JOINS) != "yes")
        is_old_survey = all(JOIN_URL not in settings[each.node] for each in standalone)
        guessed = request.mode == "new-hosts" and len(standalone) > 1 and is_old_survey
        if guessed:  # the first server generated the token that the others were given
            generated = (each for each in standalone if settings[each.node].get(TOKEN_ORIGIN) == "generated")
            return cls(next(generated, standalone[0]), standalone, guessed)
        return cls(standalone[0] if standalone else _best_first_server(servers, settings), standalone, guessed)


def _best_first_server(servers: tuple[NodeSurvey, ...], settings: dict[str, dict[str, str]]) -> NodeSurvey | None:
    """Choose a server when all servers are configured to join another one, directly or through a load balancer.

    Prefer the server that initialized the cluster, then a server that others join. `--cluster-reset` is run without the
    chosen server's `server` setting.
    """
    join_targets = {urlsplit(each.get(JOIN_URL, "")).hostname for each in settings.values()}

    def rank(server: NodeSurvey) -> tuple[bool, bool]:
        urls = server.etcd.client_urls if server.etcd else ()
        names = {server.node, server.node_name, server.hostname, *(urlsplit(url).hostname for url in urls)}
        return settings[server.node].get(CLUSTER_INIT) != "true", not names & join_targets

    return min(servers, key=rank, default=None)
