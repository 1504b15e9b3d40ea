"""The filter, and the edits of what is not a manifest: units, environment files, addresses and ConfigMaps."""

import json
import subprocess
from collections.abc import Iterable
from pathlib import Path

import pytest
import yaml
from hypothesis import given
from hypothesis import strategies as st

from builders.file_styles import STYLES
from builders.frames import framed_output
from holdfast.common.node_scripts import script
from holdfast.distributions.kubeadm import configmaps
from holdfast.formats.node_output.redacted import RedactedFile
from holdfast.formats.node_output.settings_files import read_settings_file
from holdfast.models.restore_reports import ConfigMapsReport
from holdfast.models.settings import HIDDEN, NodeSettings, SettingsFile
from holdfast.restore.plan.rules.edits.addresses import readdressed
from holdfast.restore.plan.rules.edits.members import joining
from holdfast.restore.plan.rules.edits.splices import FileEdit, combined, edit_command

PEER, VARIABLE = "--initial-advertise-peer-urls", "ETCD_INITIAL_ADVERTISE_PEER_URLS"
PIECES = [
    *"\n\r\t \"'\\#:,[]{}`=&*-@?é",
    "name",
    "command",
    "--name=",
    "ETCD_NAME=",
    PEER,
    "://",
    "a",
    "192.0.2.1",
    ": ",
]


def redacted(text: str, shows: str = "") -> str:
    command = ["sh", "-c", script("redact") + f"redact shows={shows} label=file -"]
    return subprocess.check_output(command, input=text.encode()).decode("ascii").partition("\n")[2][:-1]


def described(file: Path, text: str, kind: str) -> SettingsFile:
    file.write_text(text)
    return read_settings_file(str(file), kind, redacted(text, kind), is_yaml=False)


def apply(edits: Iterable[FileEdit]) -> None:
    for edit in combined(edits):
        subprocess.run(["sh", "-c", edit_command(edit)], check=True)


@given(st.lists(st.sampled_from(PIECES), max_size=80).map("".join), st.sampled_from(["", "flags", "addresses"]))
def test_every_byte_is_hidden_or_in_its_place(text: str, shows: str) -> None:
    section = redacted(f"{text}\n", shows)
    pairs = zip(RedactedFile.read(section).text, f"{text}\n".encode(), strict=True)
    assert all(shown in (HIDDEN, chr(byte)) for shown, byte in pairs)
    for kind in ("pod", "kubeconfig", "etcd"):
        file = read_settings_file("/file", kind, section, is_yaml=kind != "etcd")
        assert all(0 <= each.start <= each.end <= file.size for each in file.settings)


@pytest.mark.parametrize(
    ("before", "after"),
    [
        (
            f'# ETCD_INITIAL_CLUSTER=note\r\nETCD_INITIAL_CLUSTER="old"\r\n{VARIABLE}=u',
            (
                '# ETCD_INITIAL_CLUSTER=note\r\nETCD_INITIAL_CLUSTER="a=b"\r\n'
                f"ETCD_INITIAL_CLUSTER_STATE=existing\r\n{VARIABLE}=u"
            ),
        ),
        (
            f"initial-cluster:\n{PEER[2:]}: u\nforce-new-cluster: true\n",
            f"initial-cluster: a=b\ninitial-cluster-state: existing\n{PEER[2:]}: u\nforce-new-cluster: false\n",
        ),
        (
            f"ExecStart=/bin/etcd \\\n  {PEER} u \\\n  --initial-cluster \\\n old --initial-cluster-state=new\n",
            f"ExecStart=/bin/etcd \\\n  {PEER} u \\\n  --initial-cluster \\\n a=b --initial-cluster-state=existing\n",
        ),
        (
            f'ARGS="{PEER}=u --force-new-cluster"\n',
            f'ARGS="--initial-cluster=a=b --initial-cluster-state=existing {PEER}=u "\n',
        ),
        (
            f'Environment="{VARIABLE}=u" "ETCD_INITIAL_CLUSTER="\n',
            f'Environment=ETCD_INITIAL_CLUSTER_STATE=existing "{VARIABLE}=u" "ETCD_INITIAL_CLUSTER=a=b"\n',
        ),
        (
            'ETCD_INITIAL_CLUSTER="c=d, e=f,\\\ng=h"\nETCD_INITIAL_CLUSTER_STATE= new\n',
            'ETCD_INITIAL_CLUSTER="a=b"\nETCD_INITIAL_CLUSTER_STATE= existing\n',
        ),
        ("ETCD_INITIAL_CLUSTER=c=d,\\\n  e=f\nA=b\n", "ETCD_INITIAL_CLUSTER=a=b\nA=b\n"),
        (r'sh -c "etcd --initial-cluster-state=\"${X}\""', r'sh -c "etcd --initial-cluster-state=\"existing\""'),
    ],
)
def test_a_unit_is_edited_in_its_own_syntax(tmp_path: Path, before: str, after: str) -> None:
    apply(joining((described(tmp_path / "etcd", before, "etcd"),), "a=b"))
    assert (tmp_path / "etcd").read_bytes().decode() == after


def test_only_whole_addresses_are_replaced(tmp_path: Path) -> None:
    text = (
        'server: "https://{2}:6443"\nnode-ip: {0},{1} # was 192.0.2.1\ntls-san: [{0}, 192.0.2.10, 192.0.2.1/32]\n'
        "etcd-arg:\n- listen-metrics-urls=http://{0}:2381,http://[{1}]:2381\n- url=/events#https://{0}:8443/path\n"
        "K3S_URL='https://{2}:6443'\nExecStart=k3s '--node-ip' '{0}' --bind-address={0} --token swordfish\n"
    )
    old = text.format("192.0.2.1", "2001:db8::1", "n1.example")
    settings = NodeSettings(files=(described(tmp_path / "config", old, "addresses"),))
    hosts = {"n1.example:6443": "192.0.2.9:6443", "192.0.2.1": "192.0.2.44", "2001:db8::1": "2001:db8::4"}
    apply(readdressed(settings, hosts))
    assert (tmp_path / "config").read_text() == text.format("192.0.2.44", "2001:db8::4", "192.0.2.9")
    assert "swordfish" not in redacted(old, "addresses")


@pytest.mark.parametrize("style", sorted(STYLES.keys() - {"Windows"}))
def test_configmaps_get_the_new_addresses_in_any_style(tmp_path: Path, style: str) -> None:
    def documents(api: str, etcd: list[str]) -> dict[str, object]:
        external = {"endpoints": etcd, "caFile": "/ca.crt", "certFile": "/ca.crt"}
        return {
            "kube-public/cluster-info": {"clusters": [{"name": "", "cluster": {"server": f"https://{api}"}}]},
            "kube-system/kubeadm-config": {
                "note": "swordfish <&> Zürich\n",
                "controlPlaneEndpoint": api,
                "etcd": {"external": external},
            },
        }

    def as_served(name: str, value: object) -> str:
        text = json.dumps({"data": {configmaps.ENTRIES[name]: STYLES[style](value)}}, ensure_ascii=False)
        return text.translate({ord(each): f"\\u{ord(each):04x}" for each in "<&>"})

    members = ["https://192.0.2.5:2379", "https://192.0.2.6:2379"]
    values = {"endpoint": "https://[2001:db8::4]:6443", "former": "192.0.2.1 192.0.2.2", "successors": ""}
    values |= {"api_address": "", "etcd_servers": " ".join(members)}
    objects = {
        name: as_served(name, each) for name, each in documents("192.0.2.1:6443", ["https://192.0.2.2:2379"]).items()
    }
    shown = {name: redacted(text) for name, text in objects.items()}
    report = ConfigMapsReport(configmaps=framed_output("holdfast-configmaps-1", shown).stdout.replace("\n", ",", 1))

    edits = configmaps.round_values(values | (configmaps.after_round(values, report).values or {}))["edits"]

    assert "swordfish" not in str(shown)
    edited = {}
    for name, digest, _, splices in (line.split(" ", 3) for line in edits.splitlines()):
        (tmp_path / "object").write_text(objects[name])
        text = script("edits") + 'has_digest object "$0" && spliced object "$1"'
        (entry,) = json.loads(subprocess.check_output(["sh", "-c", text, digest, splices], cwd=tmp_path))[
            "data"
        ].values()
        edited[name] = next(yaml.load_all(entry, yaml.CSafeLoader))
    assert edited == documents("[2001:db8::4]:6443", members)
