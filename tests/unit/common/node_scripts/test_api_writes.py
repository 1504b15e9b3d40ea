"""api_writes.sh retries what may pass, accepts what is already done, and reports the rest without failing."""

from collections import Counter
from pathlib import Path

import pytest

from builders.restore_node import RestoreNode
from builders.scripted_api import api_server


@pytest.fixture(params=["dash", "busybox"])
def node(request: pytest.FixtureRequest, tmp_path: Path) -> RestoreNode:
    return RestoreNode(tmp_path / "node", request.param)


def test_only_writes_that_did_not_take_effect_are_reported(node: RestoreNode) -> None:
    seen = Counter[str]()

    def respond(_: str, path: str) -> tuple[int, str]:
        seen[path] += 1
        return 200 if seen[path] > 1 else int(path[1:4]), "{}"

    writes = "\n".join(
        f"{each} {{}}" for each in ("DELETE /403", "DELETE /404", "POST /409", "POST /404b", "POST /503")
    )
    with api_server(respond) as url:
        report = node.run_ok("api_writes", api_url=url, writes=writes, limit_s="60")
    assert report == {"failed": {"1": "403", "4": "404"}}


def test_writes_after_the_time_limit_are_reported(node: RestoreNode) -> None:
    assert node.run_ok("api_writes", writes="DELETE /a {}", limit_s="0") == {"failed": {"1": "000"}}


@pytest.mark.parametrize(
    ("status", "labels", "methods"),
    [
        (404, "", ["GET", "POST"]),
        (200, "", ["GET", "POST", "PATCH"]),
        (200, '"node-role.kubernetes.io/control-plane":""', ["GET"]),
    ],
    ids=["deleted", "worker", "control plane"],
)
def test_an_ensured_node_is_written_only_if_it_lacks_its_role(
    node: RestoreNode, status: int, labels: str, methods: list[str]
) -> None:
    seen = []

    def respond(method: str, _: str) -> tuple[int, str]:
        seen.append(method)
        statuses = {"GET": status, "POST": 409 if status == 200 else 201, "PATCH": 200}
        return statuses[method], f'{{"metadata":{{"labels":{{{labels}}}}}}}'

    with api_server(respond) as url:
        report = node.run_ok("update_nodes", api_url=url, nodes='ensure n3 {"spec":{}}', limit_s="60")
    assert (seen, report) == (methods, {"warnings": []})
