"""Error codes of the RKE1 scripts."""

from holdfast.errors import PermanentError
from holdfast.runs.rules.node_failures import failures_by_code

FAILURES = failures_by_code(
    {
        PermanentError: {
            "container_missing": (
                "Check the containers on the node: docker ps -a. Recreate a missing container with rke: see "
                "docs/distributions/rke1.md."
            ),
            "container_not_started": "Check the log of that container: docker logs CONTAINER",
            "container_not_stopped": (
                "Check the containers on the node: docker ps -a. Read Docker's log: journalctl -u docker"
            ),
        }
    }
)
