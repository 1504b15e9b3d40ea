"""The edits with which an etcd under systemd joins a cluster."""

from holdfast.formats.node_output.settings_files import CLUSTER_STATE, INITIAL_CLUSTER, PEER_URLS
from holdfast.models.settings import Setting, SettingsFile
from holdfast.restore.plan.rules.edits.members import joining
from holdfast.restore.plan.rules.edits.splices import combined

MEMBERS = "n1=https://192.0.2.1:2380,n2=https://192.0.2.2:2380"


def test_a_setting_that_is_a_flag_is_not_added_as_a_variable_too() -> None:
    """etcd refuses to start if a flag and a variable set the same thing."""
    flag = Setting(INITIAL_CLUSTER, "n1=https://192.0.2.1:2380", 60, 85)
    unit = SettingsFile(path="/etc/systemd/system/etcd.service", kind="etcd", settings=(flag,))
    peer_url = Setting(PEER_URLS, "https://192.0.2.1:2380", 33, 55)
    no_members = Setting(INITIAL_CLUSTER, None, 0, 0, lead="ETCD_INITIAL_CLUSTER=", trail="\n")
    no_state = Setting(CLUSTER_STATE, None, 0, 0, lead="ETCD_INITIAL_CLUSTER_STATE=", trail="\n")
    variables = SettingsFile(path="/etc/etcd.env", kind="etcd", settings=(peer_url, no_members, no_state))

    edits = combined(joining((unit, variables), MEMBERS))

    assert {each.file: each.values for each in edits} == {unit: {flag: MEMBERS}, variables: {no_state: "existing"}}
