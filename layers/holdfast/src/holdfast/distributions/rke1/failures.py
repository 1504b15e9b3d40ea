"""Error codes of the RKE1 scripts."""

from holdfast.errors import PermanentError
from holdfast.planning.node_failures import failures_by_code

FAILURES = failures_by_code(
    {
        PermanentError: {
            "container_missing": (
                "Check `docker ps -a` on the node. Recreate a missing container with rke: see "
                "docs/distributions/rke1.md."
            ),
            "container_not_started": "Check `docker logs` of that container.",
            "container_not_stopped": "Check `docker ps -a` and `journalctl -u docker` on the node.",
        }
    }
)
