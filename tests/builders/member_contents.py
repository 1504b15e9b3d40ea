"""What the members of a scene hold, as its real nodes report it for a plan."""

from builders.node_services import CLUSTER
from builders.restore_scene import RestoreScene
from holdfast.models.node import MemberContents
from holdfast.models.restore import StartedPoll
from holdfast.restore.inspection.observe import observe_for_restore


def member_contents(scene: RestoreScene) -> set[MemberContents]:
    spec, name = scene.services.clusters.get(CLUSTER), scene.next_run_name()
    observed = observe_for_restore(scene.services, spec, name, None, None)
    while isinstance(observed, StartedPoll):
        scene.wait(observed.wait_s)
        observed = observe_for_restore(scene.services, spec, name, observed, None)
    return set(observed.contents.values())
