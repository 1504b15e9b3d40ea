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
