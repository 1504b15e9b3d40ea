"""A real local MinIO: one server with one folder and HTTPS with a private CA, ready in a second.

The kernel kills the server when this process exits. It listens only on loopback, with its console and update checks
disabled.
"""

import contextlib
import json
import os
import ssl
import subprocess
import time
import urllib.request
import uuid
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

import boto3

from builders.embedded import PROJECT
from builders.sites import REGION, Site
from holdfast.adapters.drill_sandbox.child import kill_with_parent_argv
from holdfast_emulator.etcd_member import free_port
from holdfast_emulator.pki import issue_ca

PROGRAM = PROJECT / ".tools" / "minio" / "bin" / "minio"
CLIENT = PROJECT / ".tools" / "minio-client" / "bin" / "mc"
START_TIMEOUT_S = 60.0


class MinioError(RuntimeError):
    """MinIO did not start."""


def why_no_minio() -> str:
    """Return why MinIO cannot be started, or "" if it can."""
    return "" if PROGRAM.exists() else "MinIO is not installed: run `.ci/minio.sh .tools/minio`"


@contextlib.contextmanager
def minio_site(folder: Path) -> Iterator[Site]:
    """Run the server with its files below `folder`, and yield a site for its root user."""
    if why := why_no_minio():
        raise MinioError(why)
    certificates, data, output = folder / "certs", folder / "data", folder / "minio.out"
    certificates.mkdir(parents=True)
    data.mkdir()
    authority = issue_ca("The store's own CA")
    pair = authority.issue_member("minio")
    (certificates / "public.crt").write_text(pair.certificate)
    (certificates / "private.key").write_text(pair.key)
    ca_file = folder / "ca.pem"
    ca_file.write_text(authority.certificate)
    address, user, password = f"127.0.0.1:{free_port()}", "holdfast", uuid.uuid4().hex
    settings = {"MINIO_ROOT_USER": user, "MINIO_ROOT_PASSWORD": password, "MINIO_BROWSER": "off", "MINIO_UPDATE": "off"}
    command = ("server", "--quiet", "--address", address, "--certs-dir", str(certificates), str(data))
    with output.open("wb") as log:
        server = subprocess.Popen(
            kill_with_parent_argv(str(PROGRAM), *command),
            env=os.environ | settings | {"HOME": str(folder)},
            stdin=subprocess.DEVNULL,
            stdout=log,
            stderr=log,
        )
    try:
        url = f"https://{address}"
        _wait_until_ready(server, url, authority.certificate, output)
        session = boto3.Session(aws_access_key_id=user, aws_secret_access_key=password, region_name=REGION)
        yield Site("minio", url, session, "sha256", ca_file)
    finally:
        server.kill()
        server.wait()


def minio_user(site: Site, folder: Path, actions: list[str]) -> Site:
    """Return the site of a new user, who may do nothing but these actions. Needs CLIENT."""
    root, name, password = json.loads(site.keys), f"user-{uuid.uuid4().hex[:8]}", uuid.uuid4().hex
    statement = {"Effect": "Allow", "Action": actions, "Resource": ["arn:aws:s3:::*"]}
    (folder / "policy.json").write_text(json.dumps({"Version": "2012-10-17", "Statement": [statement]}))
    alias = site.url.replace("//", f"//{root['access_key']}:{root['secret_key']}@")
    variables = {"HOME": str(folder), "PATH": os.defpath, "MC_HOST_site": alias, "SSL_CERT_FILE": str(site.ca_file)}
    for line in (
        f"user add site {name} {password}",
        f"policy create site {name} policy.json",
        f"policy attach site {name} --user {name}",
    ):
        subprocess.run([CLIENT, "admin", *line.split()], cwd=folder, env=variables, check=True, capture_output=True)
    session = boto3.Session(aws_access_key_id=name, aws_secret_access_key=password, region_name=REGION)
    return replace(site, session=session)


def _wait_until_ready(server: "subprocess.Popen[bytes]", url: str, ca: str, output: Path) -> None:
    tls_context = ssl.create_default_context(cadata=ca)
    deadline, last_error = time.monotonic() + START_TIMEOUT_S, OSError("no request was sent")
    while time.monotonic() < deadline:
        if server.poll() is not None:
            raise MinioError(f"MinIO exited: {output.read_text()[-2000:]}")
        try:
            urllib.request.urlopen(f"{url}/minio/health/ready", timeout=5, context=tls_context).close()  # noqa: S310
        except OSError as error:  # includes URLError
            last_error = error
            time.sleep(0.05)
        else:
            return
    raise MinioError(f"{url} was not ready within {START_TIMEOUT_S:.0f} s: {last_error}")
