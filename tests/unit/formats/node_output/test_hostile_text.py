"""For any input, every parser returns a value or raises PermanentError for unreadable or truncated output."""

from collections.abc import Callable
from typing import Any

import pytest
from hypothesis import example, given, settings
from hypothesis import strategies as st

from builders.frames import parse_outcome
from holdfast.distributions.kubeadm.survey import read_certificates_dir
from holdfast.distributions.openshift.api import api_error, read_cluster, read_release
from holdfast.distributions.openshift.survey import raft_index, read_etcd_env, read_host
from holdfast.formats.node_output.disk import read_df
from holdfast.formats.node_output.etcd_config import read_etcd_config
from holdfast.formats.node_output.kubelet import kubelet_version, static_pod_path
from holdfast.formats.node_output.process import etcd_settings, flags
from holdfast.formats.node_output.sections import pairs, sections
from holdfast.formats.node_output.static_pod import read_static_pod
from holdfast.formats.node_output.tools import tool_versions, version_in
from holdfast.formats.node_output.yaml_text import read_yaml
from holdfast.models.command import CommandResult

PODS = tuple(f"manifest /etc/kubernetes/manifests/{name}-pod.yaml" for name in ("etcd", "kube-apiserver"))
QUERIES = (
    *("version", "infrastructure", "operators", "encryption kubeapiserver", "proxy", "etcd", "nodes", "machines"),
    *("machine-set", "pods"),
)
PARSERS: dict[str, Callable[[str], Any]] = {
    "df": lambda text: read_df("n1", text),
    "etcd's configuration": lambda text: read_etcd_config("n1", text),
    "sections": lambda text: sections("n1", "holdfast-survey-1", CommandResult(0, text)),
    "sections of a packed body": lambda text: sections(
        "n1", "holdfast-survey-1", CommandResult(0, f"holdfast-survey-1 gzip 9\n{text}\n")
    ),
    "sections of a plain body": lambda text: sections(
        "n1", "holdfast-survey-1", CommandResult(0, f"holdfast-survey-1 plain {len(text)}\n{text}")
    ),
    "pairs": pairs,
    "kubeadm's ConfigMap": lambda text: read_certificates_dir("n1", text),
    "kubelet's configuration": lambda text: static_pod_path({}, "n1", text),
    "kubelet's version": kubelet_version,
    "flags": lambda text: flags(text.splitlines()),
    "etcd's settings": lambda text: etcd_settings(text.splitlines(), pairs(text)),
    "a manifest": lambda text: read_static_pod("etcd.yaml", text, "etcd"),
    "tools": lambda text: tool_versions({"curl": text}),
    "a version": version_in,
    "etcd.env": read_etcd_env,
    "revision.json": raft_index,
    "a release": read_release,
    "an OpenShift host": lambda text: read_host(
        dict.fromkeys(("scripts", "etcd-env", "data", "revision", *PODS), text)
    ),
    "an OpenShift API": lambda text: read_cluster({f"api {query}": text for query in QUERIES}),
    "an API that failed": lambda text: (
        api_error({"api version failed": text}),
        read_cluster({"api version": "", **{f"api {query} failed": text for query in QUERIES}}),
    ),
}
LINES = st.lists(
    st.sampled_from(["a: [", "- b", "&x [*x]", "{a: 1}", "? ", "---", "!!python/object:os.system x", "<<: 1"])
)


@pytest.mark.parametrize("parser", PARSERS)
@given(text=st.text() | st.binary().map(lambda data: data.decode("latin-1")) | LINES.map("\n".join))
@example(text="[" * 3_000)
@example(text="{a: " * 3_000)
@example(text="a: 2001-13-45\n")
@example(text="a: !!binary '*'\n")
@settings(deadline=None)
def test_any_text_is_read_or_unreadable(parser: str, text: str) -> None:
    assert parse_outcome(PARSERS[parser], text) in {"read", "node_output_unreadable", "node_output_truncated"}


def test_changing_a_parsed_document_does_not_affect_the_next_reader() -> None:
    read_yaml("n1", "a: {b: c}")["a"].clear()
    assert read_yaml("n2", "a: {b: c}") == {"a": {"b": "c"}}
