"""How the survey reads a K3s or RKE2 server's settings from its files, systemd unit and environment."""

import json
import random
import shlex
import subprocess
from collections.abc import Mapping
from pathlib import Path
from typing import Any

import pytest
import yaml

from builders.shell import Shell, toolbox
from holdfast.common import node_scripts as node

FUNCTIONS = "".join(node.script(f"k3s/k3s_{name}") for name in ("yaml", "service", "settings"))
SECRET = "Tr0ub4dor"
SHELLS = ("dash", "busybox", "bash")
# As get.k3s.io writes it for `sh -s - server --server https://192.0.2.1:6443 ...`.
INSTALLED = f"""[Unit]
Description=Lightweight Kubernetes
[Service]
Type=notify
EnvironmentFile=-/etc/default/%N
EnvironmentFile=-/etc/sysconfig/%N
EnvironmentFile=-/etc/systemd/system/k3s.service.env
ExecStartPre=-/sbin/modprobe overlay
ExecStart=/usr/local/bin/k3s \\
    server \\
\t'--server' \\
\t'https://192.0.2.1:6443' \\
\t'--token' \\
\t'{SECRET}' \\
\t'--data-dir=/srv/with space' \\

"""


class Host:
    """A server's files in a temporary folder, with the shell that reads them."""

    def __init__(self, root: Path, shell: Shell, product: str = "k3s", unit: str = "k3s") -> None:
        self.root, self.shell, self.product, self.unit = root / "host", shell, product, unit
        self.path = toolbox(root / "tools", shell)
        self.root.mkdir()

    def write(self, files: Mapping[str, str]) -> "Host":
        for name, text in files.items():
            path = self.root / name.lstrip("/")
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_text(text)
        return self

    def run(self, script: str) -> str:
        values = f"set -u; LC_ALL=C; product={self.product} unit={self.unit} root={self.root}\n"
        shell = ("busybox", "sh") if self.shell == "busybox" else (self.shell,)
        done = subprocess.run(
            [*shell, "-c", f"{values}PATH={self.path}\n{FUNCTIONS}\n{script}"],
            capture_output=True,
            text=True,
            check=False,
            timeout=60,
        )
        assert (done.returncode, done.stderr) == (0, "")
        assert SECRET not in done.stdout
        return done.stdout

    def settings(self) -> dict[str, str]:
        lines = self.run(f"settings {self.root}/environ" if (self.root / "environ").exists() else "settings")
        return dict(line.split("=", 1) for line in lines.splitlines())


@pytest.mark.parametrize("shell", SHELLS)
def test_arguments_written_by_the_installer_are_read(tmp_path: Path, shell: Shell) -> None:
    found = Host(tmp_path, shell).write({"/etc/systemd/system/k3s.service": INSTALLED}).settings()
    assert (found["server"], found["token"]) == ("https://192.0.2.1:6443", "set")
    assert found["data-dir"] == "/srv/with space"


@pytest.mark.parametrize("shell", SHELLS)
@pytest.mark.parametrize(
    "text",
    [
        f'{{\n  "server": "https://192.0.2.1:9345",\n  "tls-san": ["a", "b"],\n  "token": "{SECRET}"\n}}',
        f'"server": "https://192.0.2.1:9345"\n"token": "{SECRET}"\n',
        f"  server:   https://192.0.2.1:9345 # the first one\n  token: {SECRET}\n",
        f"---\ntls-san:\n- a\n- 'b\n  server: https://wrong'\ntoken: >-\n  {SECRET}\n  server: wrong\nserver:\n  https://192.0.2.1:9345",
        f"{{server: https://192.0.2.1:9345, token: {SECRET}}}",
        f"token: &secret {SECRET}\nserver: !!str 'https://192.0.2.1:9345'\n",
    ],
    ids=["Rancher's JSON", "quoted keys", "indented", "several lines", "in braces", "with types"],
)
def test_configuration_file_is_read_in_any_yaml_style(tmp_path: Path, shell: Shell, text: str) -> None:
    found = Host(tmp_path, shell, "rke2", "rke2-server").write(
        {"/etc/rancher/rke2/config.yaml.d/50-rancher.yaml": text}
    )
    assert found.settings() | {"config": ""} == {"server": "https://192.0.2.1:9345", "token": "set", "config": ""}


@pytest.mark.parametrize("shell", SHELLS)
def test_arguments_override_files_which_override_the_environment(tmp_path: Path, shell: Shell) -> None:
    """K3s puts the files' values before the arguments (pkg/configfilearg), and the last value wins."""
    host = Host(tmp_path, shell, "rke2", "rke2-server").write(
        {
            "/usr/lib/systemd/system/rke2-server.service": "[Service]\n"
            "EnvironmentFile=-/usr/local/lib/systemd/system/%N.env\n"
            "Environment=RKE2_TOKEN=x 'ARGS=--etcd-snapshot-dir /c'\nExecStart=/usr/local/bin/rke2 server\n",
            "/usr/local/lib/systemd/system/rke2-server.env": "RKE2_URL='https://env:9345'\nRKE2_DATA_DIR=/env\n",
            "/etc/rancher/rke2/config.yaml": "server: https://file:9345\ndata-dir: /file\netcd-snapshot-dir: /a\n",
            "/etc/rancher/rke2/config.yaml.d/1.yml": "etcd-snapshot-dir: /b\nserver: ''\n",
            "/etc/rancher/rke2/config.yaml.d/notes.txt": "data-dir: /no\n",
        }
    )
    assert host.settings() == {
        "server": "",
        "data-dir": "/file",
        "etcd-snapshot-dir": "/b",
        "token": "set",
        "file": "/usr/local/lib/systemd/system/rke2-server.env",
        "config": "/etc/rancher/rke2/config.yaml",
    }
    drop_in = "[Service]\nExecStart=\nExecStart=/usr/local/bin/rke2 server $ARGS --disable-etcd\n"
    host.write({"/etc/systemd/system/rke2-server.service.d/10.conf": drop_in})
    assert host.settings()["etcd-snapshot-dir"] == "/c"
    assert host.settings()["disable-etcd"] == "true"


@pytest.mark.parametrize("shell", SHELLS)
def test_config_file_variable_overrides_the_argument(tmp_path: Path, shell: Shell) -> None:
    unit = "[Service]\nExecStart=/usr/local/bin/k3s server -c /srv/a.yaml --config=/srv/c.yaml\n"
    files = {f"/srv/{name}.yaml": f"data-dir: /{name}\n" for name in "abc"}
    host = Host(tmp_path, shell).write({"/etc/systemd/system/k3s.service": unit} | files)
    assert host.settings()["data-dir"] == "/a"
    host.write({"environ": f"K3S_CONFIG_FILE=/srv/b.yaml\0K3S_TOKEN={SECRET}\0K3S_URL=https://u:{SECRET}@s:6443\0"})
    found = host.settings()
    assert (found["data-dir"], found["token"], found["server"]) == ("/b", "set", "https://s:6443")


def test_k3s_binary_folder_is_not_mistaken_for_the_data_directory(tmp_path: Path) -> None:
    host = Host(tmp_path, "dash").write({"environ": f"K3S_DATA_DIR=/var/lib/rancher/k3s/data/{'ab' * 32}\0"})
    assert "data-dir" not in host.settings()


NAMES = (
    "server",
    "token",
    "data-dir",
    "etcd-snapshot-dir",
    "cluster-init",
    "node-label",
    "kubelet-arg",
    "it's",
    'a "b"',
)
TEXTS = (
    *("https://192.0.2.7:6443", "/srv/data dir", "/x", "", "true", "0 */6 * * *", "a: b", "- c", "#d", "e #f", "it's"),
    *(
        'say "x"',
        "\\back\\",
        "two\nlines",
        "server: https://wrong:1",
        "\nserver: https://wrong:2\n",
        "{",
        "]",
        "~",
        "  g",
    ),
    *("é", "x" * 200 + " " + "y" * 60, "'", "a, b}", "| h", "%", "@", "*i", "&j", "!k", "? l", "null", "12"),
)


def expected(config: Mapping[str, Any]) -> dict[str, str]:
    """Return the settings that the survey should print for this configuration."""
    found = {}
    for name, value in config.items():
        text = "" if value is None else str(value).lower() if isinstance(value, bool) else str(value)
        if name == "token":
            found[name] = "set" if text else ""
        elif name == "server" and (text == "" or text.startswith("https://")):
            found[name] = text
        elif name == "server":
            found[name] = "?"
        elif name == "cluster-init":
            found[name] = "true" if text == "true" else "false"
        elif name in ("data-dir", "etcd-snapshot-dir") and (text == "" or text.startswith("/")):
            found[name] = text
    return found


def serialize(rng: random.Random, config: Mapping[str, Any]) -> str:
    if rng.random() < 0.4:
        return json.dumps(config, indent=rng.choice([None, 1, 4]), ensure_ascii=rng.random() < 0.5)
    return yaml.safe_dump(
        dict(config),
        default_style=rng.choice([None, None, '"', "'", "|", ">"]),
        default_flow_style=rng.choice([None, False, False, True]),
        width=rng.choice([20, 80, 1000]),
        indent=rng.choice([2, 4, 7]),
        explicit_start=rng.random() < 0.3,
        sort_keys=False,
    )


@pytest.mark.parametrize("shell", SHELLS)
def test_generated_configurations_are_read_like_a_yaml_parser_does(tmp_path: Path, shell: Shell) -> None:
    rng, host = random.Random(20_261), Host(tmp_path, shell)
    documents = []
    for number in range(150):
        plain: dict[str, Any] = {name: rng.choice(TEXTS) for name in rng.sample(NAMES, rng.randint(1, 6))}
        if rng.random() < 0.4:
            plain["nested"] = {"server": rng.choice(TEXTS), "list": [rng.choice(TEXTS), {"token": SECRET}]}
            plain |= {"tls-san": [rng.choice(TEXTS) for _ in range(rng.randint(0, 3))], "cluster-init": True}
            plain["server"] = plain.pop("server", "")  # comes last
        text = serialize(rng, {name: SECRET if name == "token" and value else value for name, value in plain.items()})
        host.write({f"cases/{number:03}": text})
        documents.append(text)
    outputs = host.run('for each in "$root"/cases/*; do awk "$_report$_yaml" "$each"; echo ==; done').split("==\n")
    for text, found in zip(documents, outputs, strict=False):
        assert dict(line.split("=", 1) for line in found.splitlines()) == expected(yaml.safe_load(text)), text


@pytest.mark.parametrize("shell", SHELLS)
def test_arguments_are_split_like_systemd_does(tmp_path: Path, shell: Shell) -> None:
    rng, host = random.Random(20_262), Host(tmp_path, shell)
    values = ("/srv/data dir", "/x", 'a "b"', "it's", "--server=https://wrong:1", f"{SECRET}", "a\tb")
    for _ in range(15):
        words: list[str] = []
        want: dict[str, str] = {}
        for name in rng.choices(("data-dir", "token", "kubelet-arg", "cluster-init"), k=rng.randint(1, 6)):
            value = rng.choice(values[:2] if name == "data-dir" else values)
            if name == "cluster-init":
                words.append(f"--{name}")
                want[name] = "true"
                continue
            words += [f"--{name}={value}"] if rng.random() < 0.5 else [f"--{name}", value]
            want |= {"data-dir": {name: value}, "token": {name: "set"}}.get(name, {})
        separator = rng.choice([" ", " \\\n\t", "   \\\n# a comment\n  "])
        command = separator.join(["/usr/local/bin/k3s", "server", *map(shlex.quote, words)])
        host.write(
            {"/etc/systemd/system/k3s.service": f"[Service]\nExecStart={command}\n[Install]\nExecStart=/bin/true\n"}
        )
        found = host.settings()
        del found["config"]
        assert found == want, command
