"""Both scripts take a large member's number of keys from its metrics, and let a small one count."""

import json
import subprocess
from pathlib import Path

from builders.real_etcd import running_etcd
from holdfast.common import node_scripts as node

# etcdctl prints the size as a number, and etcd's HTTP API as a string.
STATUSES = {"etcd_facts": '{{"dbSize":{}}}', "k3s/k3s_etcd_facts": '{{"dbSize": "{}"}}'}


def test_only_a_small_member_walks_its_index(tmp_path: Path) -> None:
    with running_etcd(tmp_path) as etcd:
        for name in ("kept", "kept", "deleted", "also kept"):
            etcd.put(name, b"value")
        etcd.etcdctl("del", "deleted")

        def count_keys(name: str, size: int) -> list[str]:
            body = node.script(name).partition("\ncount_keys()")[2].partition("\n}\n")[0]
            script = f"""{node.script("key_count")}
                answer=$0 status=$0 http_url={etcd.client_url} ca=/dev/null cert=/dev/null key_file=/dev/null
                etcd_url() {{ echo "$http_url"; }}
                ask() {{ echo walked; }}
                section() {{ cat; }}
                text_section() {{ echo "$2"; }}
                curl() {{ shift 13 && command curl -sf --noproxy '*' "$@"; }} # this etcd has no TLS
                count_keys(){body}
                }}
                count_keys"""
            return subprocess.check_output(["/bin/sh", "-c", script, STATUSES[name].format(size)], text=True).split()

        for name in STATUSES:
            code, response = count_keys(name, 100_000_000)
            assert (code, json.loads(response)["count"]) == ("0", 2)
            assert count_keys(name, 99_999_999) == ["walked"]
