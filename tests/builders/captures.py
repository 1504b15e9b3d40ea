"""Captures from real nodes, compared with what their etcd was given."""

import time
from contextlib import closing

from builders.node_services import CLUSTER, NodeServices
from holdfast.continuous.capture import capture_once
from holdfast.continuous.log import open_log
from holdfast.continuous.node_watch import NodeCommands
from holdfast.continuous.source import script_route
from holdfast.distributions import distribution_of
from holdfast.formats.snapshot.events import delete_event, put_event
from holdfast.models.cluster import node_transport
from holdfast.models.continuous import CaptureRoute
from holdfast_emulator.etcd_writer import EtcdWriter


def assert_captures_writes(services: NodeServices, etcd: EtcdWriter, *, by_script: bool = False) -> CaptureRoute:
    """Capture a transaction and a deletion, and return the route. `by_script` acts as if a port-forward had failed."""
    before = capture_once(services, CLUSTER, start_backup=False)
    assert before.route is not None
    if by_script:
        spec = services.clusters.get(CLUSTER)
        nodes = node_transport(spec.transport)
        assert nodes
        with closing(services.capture_nodes(nodes)) as transport:
            driver = distribution_of(spec.driver)
            survey = NodeCommands(services, transport, driver, before.route.member, time.sleep).survey()
        route = script_route(survey)
        assert services.captures.advance(before.model_copy(update={"serial": before.serial + 1, "route": route}))
    revision = etcd.put_many([(b"/captured/a", bytes(range(256))), (b"/captured/b", b"")])
    etcd.delete_prefix(b"/captured/")
    state = capture_once(services, CLUSTER, start_backup=False)
    log = open_log(services, CLUSTER, before.timeline)
    assert list(log.events(before.revision, state.revision, lambda key: key.startswith(b"/captured/"))) == [
        put_event(b"/captured/a", bytes(range(256)), revision),
        put_event(b"/captured/b", b"", revision, sub=1),
        delete_event(b"/captured/a", revision + 1),
        delete_event(b"/captured/b", revision + 1, sub=1),
    ]
    assert state.route is not None
    assert state.db_size > 0
    return state.route
