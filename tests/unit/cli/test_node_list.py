"""Updating the nodes of a cluster file keeps everything else."""

import json
import re
from textwrap import indent
from typing import Any

import pytest
import yaml

from holdfast.cli.files.node_list import with_node_list, with_ssh_paths, with_worker_list
from holdfast.errors import InvalidInputError

NODES = [{"name": "n2", "host": "2001:db8::2"}, {"name": "n3", "host": "192.0.2.3"}]
HEAD = (
    "# Zürich\nid: prod-1\ndriver: kubeadm\ntransport:\n  kind: ssh\n  user: core\n  credentials: holdfast/a\n  nodes:"
)
TAIL = "\n\n# for the auditors\nretention: {keep_days: 400}\n"


@pytest.mark.parametrize("newline", ["\n", "\r\n"])
@pytest.mark.parametrize(
    "old",
    [
        " [{name: n1, host: a.example}]",
        "\n  - name: n1\n    host: a.example",
        "\n    - {name: n1, host: a.example}  # rack 1",
        "\n  - name: n1\n    host: >-\n      a.example",
    ],
)
def test_comments_and_other_settings_stay(old: str, newline: str) -> None:
    head, nodes, tail = (each.replace("\n", newline) for each in (HEAD, old, TAIL))
    text = with_node_list(head + nodes + tail, "file", NODES)
    assert (text[: len(head)], yaml.safe_load(text)["transport"]["nodes"], text[-len(tail) :]) == (head, NODES, tail)
    assert "rack" not in text


@pytest.mark.parametrize("newline", ["\n", "\r\n"])
@pytest.mark.parametrize("workers", [NODES, []])
@pytest.mark.parametrize(
    "old",
    [
        " [{name: n1, host: a.example}]  # rack 1",
        "\n  - name: n1\n    host: a.example",
        "\n  - {name: n1, host: a.example}\n  workers: []",
        "\n  - {name: n1, host: a.example}\n  workers:\n  - name: w1\n    host: b.example",
    ],
)
def test_workers_are_added_replaced_or_removed_and_the_rest_stays(old: str, workers: list[Any], newline: str) -> None:
    head, nodes, tail = (each.replace("\n", newline) for each in (HEAD, old, TAIL))
    text = with_worker_list(head + nodes + tail, "file", workers)
    transport = yaml.safe_load(text)["transport"]
    assert (transport.get("workers", []), transport["nodes"]) == (workers, [{"name": "n1", "host": "a.example"}])
    assert (text[: len(head)], text[-len(tail) :], "rack" in text) == (head, tail, "rack" in old)


def test_workers_are_added_to_json_as_json() -> None:
    text = json.dumps(yaml.safe_load(HEAD + " [{name: n1, host: a.example}]"), indent=2)
    assert json.loads(with_worker_list(text, "file", NODES))["transport"]["workers"] == NODES


def test_json_stays_json() -> None:
    assert (
        json.loads(with_node_list(json.dumps(yaml.safe_load(HEAD + " []")), "file", NODES))["transport"]["nodes"]
        == NODES
    )


def test_several_documents_are_refused() -> None:
    with pytest.raises(InvalidInputError, match="single document"):
        with_node_list(f"{HEAD} []\n---\n{HEAD} []", "file", NODES)


@pytest.mark.parametrize("is_shown", [False, True], ids=["plain", "from cluster show"])
def test_a_node_that_stays_keeps_its_comments_and_gets_its_new_values(is_shown: bool) -> None:
    kept = {"name": "kept", "host": "b.example", "host_keys": [f"SHA256:{'b' * 43}"]}
    old = f"""
    - name: gone  # retired
      host: a.example
    # one
    - port: 2222
      name: kept  # two
      # three
      host: b.example
      host_keys:  # four
        - SHA256:{"a" * 43}  # five
"""
    text = f"schedule: null\nwatch: null\ncluster:\n{indent(HEAD + old, '  ')}" if is_shown else HEAD + old
    text = with_node_list(text, "file", [kept, *NODES])
    value = yaml.safe_load(text)
    assert value.get("cluster", value)["transport"]["nodes"] == [kept, *NODES]
    assert re.findall(r"# (\w+)", text.partition("nodes:")[2]) == ["one", "two", "three", "four", "five"]


@pytest.mark.parametrize("newline", ["\n", "\r\n"])
@pytest.mark.parametrize("paths", [{}, {"ssh_config": "/new config"}, {"ssh_config": "/old", "identity": "/key"}])
@pytest.mark.parametrize("old", ["", "\n  ssh_config: /old  # mine\n  identity: /old-key"])
def test_ssh_paths_are_replaced_and_the_rest_stays(old: str, paths: dict[str, str], newline: str) -> None:
    without_paths = f"{HEAD}\n  - name: n1  # rack 1\n    host: a.example"
    text = with_ssh_paths((without_paths + old + TAIL).replace("\n", newline), "file", paths)

    assert yaml.safe_load(text)["transport"] == yaml.safe_load(without_paths)["transport"] | paths
    assert text.startswith(without_paths.replace("\n", newline))
    assert text.endswith(TAIL.replace("\n", newline))
