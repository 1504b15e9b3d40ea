"""Find the registered clusters that blank machines may be meant for."""

from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from functools import partial
from secrets import token_hex

from holdfast.distributions import distribution_of
from holdfast.errors import HoldfastError
from holdfast.models.cluster import ClusterSpec
from holdfast.restore.diagnosis.rules.lost_machines import LostCluster
from holdfast.restore.diagnosis.silence import lost_cluster
from holdfast.restore.inspection.observe import transport_of
from holdfast.restore.inspection.stored_state import newest_with_files
from holdfast.runs.nodes.node_steps import new_step, poll_short_steps
from holdfast.runs.services import Services

_MAX_THREADS = 16


def find_lost_clusters(services: Services, driver: str) -> list[LostCluster]:
    """Return the clusters of this distribution that have a backup, and on whose machines no control plane is found."""
    specs = [each for each in services.clusters.readable()[0] if each.driver == driver]
    known = [lost_cluster(services, each, newest_with_files(services, each)) for each in specs]
    restorable = [each for each in known if each.newest and "new-hosts" in each.planner.modes]
    with ThreadPoolExecutor(_MAX_THREADS, "survey") as pool:
        lost = list(pool.map(partial(_lacks_control_plane, services), (each.spec for each in restorable)))
    return [each for each, is_lost in zip(restorable, lost, strict=True) if is_lost]


def _lacks_control_plane(services: Services, spec: ClusterSpec) -> bool:
    if not spec.transport.ssh_user:
        return False
    driver, began = distribution_of(spec.driver).for_cluster(spec), services.clock()
    query = f"members-{token_hex(6)}"
    steps = tuple(new_step(each, query, "Started", "survey", began) for each in spec.transport.node_names)
    try:
        with closing(services.nodes(transport_of(spec))) as transport:
            polled = poll_short_steps(transport, steps, lambda _: driver.survey(), services.clock, wait_for_node=False)
        read = partial(driver.read_survey, asked_at=began, read_at=services.clock())
        return not polled.running and all(read(*each).topology == "none" for each in polled.done.items())
    except HoldfastError:  # nothing is known of its machines
        return False
