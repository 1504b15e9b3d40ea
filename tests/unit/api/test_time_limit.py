"""Routes that check nodes respond within API Gateway's limit even if a node is down, and they name that node."""

from builders.fake_node_backups import CLUSTER
from builders.fake_node_restores import restorable_cluster
from builders.http_api import HttpApi
from doubles.memory_transports import MemoryTransport
from holdfast.adapters.transports.base import Running
from holdfast.api.request_context import REQUEST_BUDGET_S, TimeBudget
from holdfast.errors import TransientError
from holdfast.models.command import Command, CommandResult

# The connect timeout for a node that drops packets (INTERACTIVE_DEADLINES in adapters/transports/ssh/connection.py).
CONNECT_S = 4.0


class Clock:
    now = 0.0

    def __call__(self) -> float:
        return self.now

    def sleep(self, seconds: float) -> None:
        self.now += seconds


class SlowNodes(MemoryTransport):
    """`dead` nodes drop every packet, and `hanging` nodes never finish a step. Every call advances the clock."""

    dead: tuple[str, ...] = ()
    hanging: tuple[str, ...] = ()

    def __init__(self, nodes: MemoryTransport, clock: Clock) -> None:
        super().__init__(nodes.names, nodes.program)
        self.clock, self.contacted = clock, list[str]()

    def run(self, node: str, key: str, command: Command, handle: str = "") -> Running | CommandResult:
        self.contacted.append(node)
        self.clock.now += CONNECT_S if node in self.dead else 0.3
        if node in self.dead:
            raise TransientError("node_unreachable", f"{node}: no connection: timed out")
        return Running(handle="a command") if node in self.hanging else super().run(node, key, command, handle)


class Scene:
    def __init__(self, *, dead: tuple[str, ...] = (), hanging: tuple[str, ...] = ()) -> None:
        self.services, nodes, self.backup = restorable_cluster()
        self.clock = Clock()
        self.nodes = SlowNodes(nodes.transport(), self.clock)
        self.nodes.dead, self.nodes.hanging = dead, hanging
        self.services.transport = self.nodes

    def api(self) -> HttpApi:
        return HttpApi(self.services, time_budget=TimeBudget(sleep=self.clock.sleep, clock=self.clock))


def test_dead_node_is_contacted_once_and_named() -> None:
    for path in ("members", "restore-plans"):
        scene = Scene(dead=("n2",))
        body = {"backup": scene.backup} if path == "restore-plans" else None
        response = scene.api().call("POST" if body else "GET", f"/clusters/{CLUSTER}/{path}", body)
        assert response.status == 200, response.text
        assert "n2: no connection: timed out" in response.text
        assert scene.nodes.contacted.count("n2") == 1
        assert scene.clock.now < REQUEST_BUDGET_S


def test_hanging_node_times_out() -> None:
    scene = Scene(hanging=("n3",))
    response = scene.api().get(f"/clusters/{CLUSTER}/members")
    assert (response.status, "within 8 seconds" in response.text) == (200, True)
    assert scene.clock.now < REQUEST_BUDGET_S


def test_request_that_runs_out_of_time_suggests_the_cli_command() -> None:
    scene = Scene(dead=("n1", "n2", "n3"))
    api = scene.api()
    scene.clock.now = REQUEST_BUDGET_S - 6
    response = api.get(f"/clusters/{CLUSTER}/members")
    assert (response.status, response.value["code"]) == (504, "answer_takes_longer")
    assert response.value["hint"].endswith(f"holdfast member status {CLUSTER}")
