"""OpenShift encrypts Routes with keys that are only in a Secret, and that share their names with kube-apiserver's."""

import base64
import json
from pathlib import Path

from nacl.secret import SecretBox

from builders.bolt_writer import etcd_database, put, with_checksum
from builders.command_line import holdfast

OWN, OTHER = b"a" * 32, b"b" * 32


def config(secret: bytes) -> bytes:
    providers = [{"secretbox": {"keys": [{"name": "1", "secret": base64.b64encode(secret).decode()}]}}]
    return json.dumps({"kind": "EncryptionConfiguration", "resources": [{"providers": providers}]}).encode()


def encrypted(secret: bytes, name: str, **fields: object) -> bytes:
    return b"k8s:enc:secretbox:v1:1:" + SecretBox(secret).encrypt(
        json.dumps(fields | {"metadata": {"name": name}}).encode()
    )


def test_a_route_is_decrypted_with_the_key_in_the_snapshots_secret(tmp_path: Path) -> None:
    data = {"encryption-config": base64.b64encode(config(OTHER)).decode()}
    secret = encrypted(OWN, "encryption-config", apiVersion="v1", kind="Secret", data=data)
    route = encrypted(OTHER, "web", apiVersion="route.openshift.io/v1", kind="Route", spec={"host": "shop.example"})
    records = [
        put(2, b"/kubernetes.io/secrets/openshift-apiserver/encryption-config", secret),
        put(3, b"/openshift.io/routes/shop/web", route),
    ]
    snapshot, keys = tmp_path / "snapshot.db", tmp_path / "keys.json"
    snapshot.write_bytes(with_checksum(etcd_database(records)))
    keys.write_bytes(config(OWN))
    shown = holdfast("snapshot", "get", str(snapshot), "routes/web", "-n", "shop", "--encryption-config", str(keys))
    assert "shop.example" in shown.stdout, shown.stderr
