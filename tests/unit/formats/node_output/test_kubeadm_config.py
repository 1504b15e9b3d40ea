"""Parsing the kubeadm-config ConfigMap."""

import json

import pytest

from holdfast.distributions.kubeadm.survey import read_certificates_dir
from holdfast.errors import PermanentError


def config_map(cluster_configuration: str) -> str:
    return json.dumps({"kind": "ConfigMap", "data": {"ClusterConfiguration": cluster_configuration}})


@pytest.mark.parametrize(
    ("text", "folder"),
    [
        (config_map("certificatesDir: /srv/pki\nclusterName: lab\n"), "/srv/pki"),
        (config_map("clusterName: lab\n"), ""),
        ("\n", ""),
    ],
    ids=["custom folder", "not set", "unreachable API server"],
)
def test_certificates_dir_is_read_from_the_config_map(text: str, folder: str) -> None:
    assert read_certificates_dir("n1", text) == folder


@pytest.mark.parametrize("text", ["no JSON", "[]", '{"data": {}}', config_map("[")])
def test_invalid_config_map_is_rejected(text: str) -> None:
    with pytest.raises(PermanentError) as refused:
        read_certificates_dir("n1", text)
    assert refused.value.code == "node_output_unreadable"
