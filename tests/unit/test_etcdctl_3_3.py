"""etcd 3.3, which OpenShift 4.4 has, comes with an etcdctl that defaults to API 2."""

from contextlib import closing
from pathlib import Path

from holdfast.adapters.drill_sandbox.local import LocalTestbed

# As the real program answers.
ETCDCTL = """#!/bin/sh
[ "${ETCDCTL_API:-2}" = 3 ] || { echo "No help topic for '$1'" >&2; exit 3; }
printf 'etcdctl version: 3.3.15\\nAPI version: 3.3\\n'
"""


def test_a_drill_selects_api_3(tmp_path: Path) -> None:
    program = tmp_path / "etcdctl"
    program.write_text(ETCDCTL)
    program.chmod(0o755)
    with closing(LocalTestbed(tmp_path, 120)) as testbed:
        assert testbed.version_of(program) == "3.3.15"
