"""Real S3 servers that lack optional calls: Garage, SeaweedFS and `rclone serve s3`.

Each listens on loopback without TLS, and the kernel kills it when this process exits.
"""

import json
import os
import secrets
import subprocess
from collections.abc import Callable, Iterator, Mapping
from contextlib import AbstractContextManager, contextmanager
from pathlib import Path

from botocore.exceptions import BotoCoreError, ClientError

from builders.embedded import PROJECT
from builders.sessions import new_session
from builders.sites import REGION, Site
from builders.waiting import wait_for
from holdfast.adapters.drill_sandbox.child import kill_with_parent_argv
from holdfast_emulator.etcd_member import free_port

_PROGRAMS = {"garage": "garage", "seaweedfs": "weed", "rclone": "rclone"}


def _program(server: str) -> Path:
    return PROJECT / ".tools" / server / "bin" / _PROGRAMS[server]


def why_no_server(server: str) -> str:
    """Return why `garage`, `seaweedfs` or `rclone` cannot be started, or "" if it can."""
    return "" if _program(server).exists() else f"{server} is not installed: run `.ci/s3_servers.sh .tools {server}`"


@contextmanager
def _running(server: str, folder: Path, *arguments: str, variables: Mapping[str, str] | None = None) -> Iterator[None]:
    with (folder / "server.out").open("ab") as log:
        process = subprocess.Popen(
            kill_with_parent_argv(str(_program(server)), *arguments),
            cwd=folder,
            env={"PATH": os.environ["PATH"], "HOME": str(folder), **(variables or {})},
            stdin=subprocess.DEVNULL,
            stdout=log,
            stderr=log,
        )
    try:
        yield
    finally:
        process.kill()
        process.wait()


def _new_keys() -> tuple[str, str]:
    return f"GK{secrets.token_hex(12)}", secrets.token_hex(32)


def _ready_site(server: str, port: int, keys: tuple[str, str], region: str = REGION) -> Site:
    """Return the site once it has stored an object."""
    site = Site(server, f"http://127.0.0.1:{port}", new_session(*keys, region=region), "none")
    client = site.client(attempts=1)

    def stores_objects() -> bool:
        try:
            if not client.list_buckets()["Buckets"]:
                client.create_bucket(Bucket="ready")
            client.put_object(Bucket="ready", Key="ready", Body=b"ready")
        except BotoCoreError, ClientError:
            return False
        return True

    wait_for(stores_objects, server, 120)
    return site


@contextmanager
def garage_site(folder: Path, address: str = "127.0.0.1", region: str = REGION) -> Iterator[Site]:
    """Run one Garage node with its files in the new `folder`. Its key may create buckets."""
    folder.mkdir(parents=True)
    port, rpc_port, keys = free_port(), free_port(), _new_keys()
    (folder / "garage.toml").write_text(
        f'metadata_dir = "{folder}/meta"\ndata_dir = "{folder}/data"\ndb_engine = "sqlite"\nreplication_factor = 1\n'
        f'rpc_bind_addr = "127.0.0.1:{rpc_port}"\nrpc_public_addr = "127.0.0.1:{rpc_port}"\n'
        f'rpc_secret = "{secrets.token_hex(32)}"\n'
        f'[s3_api]\ns3_region = "{region}"\napi_bind_addr = "{address}:{port}"\n'
    )
    variables = {"GARAGE_CONFIG_FILE": str(folder / "garage.toml")}

    def garage(*arguments: str, check: bool = True) -> str:
        command = [str(_program("garage")), *arguments]
        return subprocess.run(command, env=variables, capture_output=True, text=True, check=check).stdout

    with _running("garage", folder, "server", variables=variables):
        wait_for(lambda: "HEALTHY NODES" in garage("status", check=False), "Garage")
        garage("layout", "assign", "--zone", "here", "--capacity", "100G", garage("node", "id", "--quiet")[:16])
        garage("layout", "apply", "--version", "1")
        garage("key", "import", "--yes", "-n", "holdfast", *keys)
        garage("key", "allow", "--create-bucket", "holdfast")
        yield _ready_site("garage", port, keys, region)


@contextmanager
def seaweedfs_site(folder: Path) -> Iterator[Site]:
    folder.mkdir(parents=True)
    port, keys = free_port(), _new_keys()
    identity = {
        "name": "holdfast",
        "credentials": [{"accessKey": keys[0], "secretKey": keys[1]}],
        "actions": ["Admin", "Read", "List", "Tagging", "Write"],
    }
    (folder / "s3.json").write_text(json.dumps({"identities": [identity]}))
    options = ["-ip=127.0.0.1", "-ip.bind=127.0.0.1", f"-dir={folder}", "-s3", f"-s3.config={folder}/s3.json"]
    options += [f"-s3.port={port}", f"-s3.port.grpc={free_port()}", "-s3.port.iceberg=0"]
    options += [f"-{part}.port{kind}={free_port()}" for part in ("master", "volume", "filer") for kind in ("", ".grpc")]
    options += ["-master.volumeSizeLimitMB=64", "-volume.max=500", "-master.telemetry=false"]
    with _running("seaweedfs", folder, "server", *options):
        yield _ready_site("seaweedfs", port, keys)


@contextmanager
def rclone_site(folder: Path) -> Iterator[Site]:
    (folder / "data").mkdir(parents=True)
    port, keys = free_port(), _new_keys()
    with _running("rclone", folder, "serve", "s3", f"--addr=127.0.0.1:{port}", f"--auth-key={','.join(keys)}", "data"):
        yield _ready_site("rclone", port, keys)


SITES: Mapping[str, Callable[[Path], AbstractContextManager[Site]]] = {
    "garage": garage_site,
    "seaweedfs": seaweedfs_site,
    "rclone": rclone_site,
}
