"""A real Docker in the test's own network, and a base image that is made of this machine's packages."""

import os
import re
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from builders.embedded import PROJECT
from builders.real_docker import PROGRAMS, docker_skip_reason
from builders.waiting import wait_for

BASE = "holdfast-base"
_WHEELS = PROJECT / ".tools/wheels"
_PACKAGES = re.findall(r"apt-get install (?:--\S+ )*(.*) \\", (PROJECT / "Dockerfile").read_text())[0].split()


def why_no_image() -> str:
    if not any(_WHEELS.glob("*.whl")):
        return "the image's wheels are missing; download them with: .ci/wheels.sh .tools/wheels"
    if subprocess.run(["dpkg", "--status", *_PACKAGES], capture_output=True, check=False).returncode:
        return f"the base image needs these Debian packages: {' '.join(_PACKAGES)}"
    return docker_skip_reason()


@dataclass(frozen=True)
class Docker:
    environment: dict[str, str]

    def shell(self, line: str, *, fails: bool = False) -> str:
        """Run a line in the clone, and return all of its output."""
        result = subprocess.run(
            ["sh", "-c", line], cwd=PROJECT, env=self.environment, input="", capture_output=True, text=True, check=False
        )
        assert bool(result.returncode) == fails, f"{line}\n{result.stdout}{result.stderr}"
        return result.stdout + result.stderr

    def is_up(self) -> bool:
        return (
            subprocess.run(["docker", "info"], env=self.environment, capture_output=True, check=False).returncode == 0
        )


@contextmanager
def docker_with_base() -> Iterator[Docker]:
    """Its daemon has no bridge and no firewall rules, so containers need `--network host`."""
    with tempfile.TemporaryDirectory(prefix="docker-") as name:  # a socket's path must be short
        folder = Path(name)
        variables = {"PATH": f"{PROGRAMS}:{os.environ['PATH']}", "DOCKER_HOST": f"unix://{folder}/socket"}
        docker = Docker(variables | {"HOME": name, "DOCKER_BUILDKIT": "0"})
        places = (f"--data-root={folder}/data", f"--exec-root={folder}/run", f"--pidfile={folder}/pid")
        network = ("--bridge=none", "--iptables=false", "--ip6tables=false", f"--host={variables['DOCKER_HOST']}")
        (folder / "daemon.json").write_text(f'{{"deprecated-key-path": "{folder}/key.json"}}')
        # In namespaces of its own, whatever the daemon has started or mounted ends with it.
        private = ("unshare", "--mount-proc", "--pid", "--fork", "--kill-child", "sh", "-c")
        command = [*private, 'mount -t tmpfs tmpfs /run && "$@"', "sh", "dockerd", *places, *network]
        with (
            (folder / "log").open("w") as log,
            subprocess.Popen(command, env=docker.environment, stdout=log, stderr=log) as daemon,
        ):
            try:
                wait_for(docker.is_up, "Docker", 60)
                _write_base(folder / "base")
                path = "ENV PATH=/usr/local/bin:/usr/sbin:/usr/bin PYTHONTZPATH=/usr/share/zoneinfo"
                docker.shell(f"tar -C {folder}/base -c . | docker import --change '{path}' - {BASE}")
                yield docker
            finally:
                daemon.kill()


def _write_base(root: Path) -> None:
    """It has this Python, the wheels in place of an index, and the packages that the Dockerfile would install."""
    listing = subprocess.check_output(["dpkg", "--listfiles", "coreutils", "dash", "sed", *_PACKAGES], text=True)
    files = {Path(line) for line in listing.splitlines() if re.match(r"(/usr)?/(bin|lib)/", line)}
    files = {file for file in files if file.is_file()}
    linked = [*files, Path(sys.executable).resolve(), *Path(sys.base_prefix).glob("lib/python3*/lib-dynload/*.so")]
    needed = subprocess.run(["ldd", *linked], capture_output=True, text=True, check=False).stdout
    files |= set(map(Path, re.findall(r"\s((?:/usr)?/lib\S+) \(", needed)))
    files |= {
        *Path("/usr/lib/x86_64-linux-gnu").glob("lib[sg][tc][dc][c_]*.so.*"),
        *Path("/lib").glob("*/lib[dmpru]*.so.?"),
    }
    for name in ("bin", "lib", "lib64"):
        (root / "usr" / name).mkdir(parents=True)
        (root / name).symlink_to(f"usr/{name}")
    for file in files:
        target = root / file.relative_to("/")
        target.parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(file, target)
    shutil.copytree(sys.base_prefix, root / "usr/local", symlinks=True, dirs_exist_ok=True)
    shutil.copytree("/usr/share/zoneinfo", root / "usr/share/zoneinfo", symlinks=True)
    shutil.copytree(_WHEELS, root / "wheels")
    texts = {
        "etc/passwd": "root:x:0:0::/root:/bin/sh\n",
        "etc/group": "root:x:0:\n",
        "etc/pip.conf": "[global]\nno-index = true\nfind-links = /wheels\n",
        "usr/bin/apt-get": "#!/bin/sh\n",
    }
    (root / "etc").mkdir()
    for name, text in texts.items():
        (root / name).write_text(text)
    (root / "usr/bin/apt-get").chmod(0o755)
    (root / "tmp").mkdir()
    (root / "tmp").chmod(0o1777)
