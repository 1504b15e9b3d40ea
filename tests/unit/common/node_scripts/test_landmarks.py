"""Both scripts that list a member's namespaces report the new and the Terminating ones of a real etcd."""

import subprocess
from pathlib import Path

import holdfast
from builders.real_etcd import running_etcd
from builders.wal_writer import message
from holdfast.runtime.workstation.etcd_binaries import etcd_binary

SOURCE = Path(holdfast.__file__).parent
CALLS = {
    "common/node_scripts/etcd_facts.sh": "list_folder",
    "distributions/k3s/scripts/k3s_etcd_facts.sh": "list_landmarks",
}


def test_names_first_revisions_and_phases_are_reported(tmp_path: Path) -> None:
    with running_etcd(tmp_path) as etcd:
        for name, phase in (("shop", b"Terminating"), ("default", b"Active")):
            content = message(f1=message(f1=name.encode()), f3=message(f1=phase))
            etcd.put(f"/registry/namespaces/{name}", b"k8s\0" + message(f2=content))
        clients = f"""prefix=/registry
            run_etcdctl() {{ {etcd_binary("etcdctl")} --endpoints={etcd.client_url} --dial-timeout=30s "$@"; }}
            etcd_http() {{ curl -s --noproxy '*' -d "$2" {etcd.client_url}/v3/$1; }}
        """
        for file, name in CALLS.items():
            body = (SOURCE / file).read_text().partition(f"\n{name}()")[2].partition("\n}\n")[0]
            script = f"{clients}{name}(){body}\n}}\n{name} namespaces"
            output = subprocess.run(["/bin/sh", "-c", script], capture_output=True, text=True, check=False).stdout
            lines = {" ".join(each.split()) for each in output.splitlines()}
            assert lines >= {"namespaces default shop .", "created namespaces default=3 shop=2 .", "terminating shop ."}
