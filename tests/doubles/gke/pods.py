"""A `kubectl` double on an admin workstation, for a user cluster whose control plane runs as pods.

Pods are processes on the workstation, and etcd is real. tests/cluster/test_control_plane_in_pods.py runs the same
operations against a real cluster.

Supported: apply and create -f - (JSON), get (one or more kinds, a name, -o jsonpath=, --field-selector on a pod's name
and phase, --ignore-not-found), scale, delete pod and exec. The double is also the controller, so a change has taken
effect when its command exits. A container sees the workstation's files with its volume mounted, and listens on its own
address instead of all addresses. A running pod counts as ready. There is no scheduler and no image, and
`kube-apiserver` only sleeps.

It runs on a machine that has only Python and Holdfast's sources.
"""

import argparse
import fcntl
import json
import os
import signal
import socket
import subprocess
import sys
import time
from pathlib import Path
from typing import Any, Never

from holdfast_emulator.machines.jsonpath import TemplateError, render

type Object = dict[str, Any]

HOME = Path("/var/lib/admin-cluster")
OBJECTS, LOCK, VOLUMES, SOCKET = HOME / "objects.json", HOME / "lock", HOME / "volumes", HOME / "socket"
# The program installed as kubectl. It avoids slow imports.
CLIENT = """import _socket, sys
server = _socket.socket(_socket.AF_UNIX)
server.connect("/var/lib/admin-cluster/socket")
streams = b"".join(number.to_bytes(4, "little") for number in (0, 1, 2))
server.sendmsg(["\\0".join(sys.argv[1:]).encode()], [(_socket.SOL_SOCKET, _socket.SCM_RIGHTS, streams)])
sys.exit(server.recv(1)[0])
"""
_CERTIFICATES = Path("/etcd.local.config/certificates")
_KINDS = {"persistentvolumes": "PersistentVolume", "persistentvolumeclaims": "PersistentVolumeClaim", "pods": "Pod"}
_KINDS |= {"pod": "Pod", "nodes": "Node", "statefulsets": "StatefulSet", "statefulset": "StatefulSet"}
_KINDS |= {"deployments": "Deployment", "deployment": "Deployment", "secrets": "Secret", "services": "Service"}
_KINDS |= {"configmaps": "ConfigMap"}
_PATH = "/opt/etcd:/usr/sbin:/usr/bin:/sbin:/bin"
_IN_POD = """hostname "$1" && mkdir -p /var/lib/etcd && mount --bind "$2" /var/lib/etcd && shift 2 && exec "$@" """


class KubectlError(Exception):
    """A failure. Its message goes to stderr, and the exit code is 1."""


class Cluster:
    """All objects, and the processes of the pods among them."""

    def __init__(self) -> None:
        stored: list[Object] = json.loads(OBJECTS.read_text()) if OBJECTS.exists() else []
        self.objects = {(each["kind"], each["metadata"]["name"]): each for each in stored}

    def save(self) -> None:
        temporary = OBJECTS.with_suffix(".new")
        temporary.write_text(json.dumps(list(self.objects.values())))
        temporary.rename(OBJECTS)

    def of_kind(self, kind: str) -> list[Object]:
        return [each for (each_kind, _), each in sorted(self.objects.items()) if each_kind == kind]

    def put(self, value: Object) -> None:
        kind, name = value["kind"], value["metadata"]["name"]
        self.objects[kind, name] = value
        if kind == "Secret":
            _CERTIFICATES.mkdir(parents=True, exist_ok=True)
            for file, text in value["stringData"].items():
                (_CERTIFICATES / file).write_text(text)
        if kind == "PersistentVolumeClaim":
            value["status"] = {"phase": "Bound"}
            (VOLUMES / name).mkdir(parents=True, exist_ok=True)
        if kind == "Pod":
            self._start(value)

    def reconcile(self) -> None:
        """Start or stop pods until each workload has its desired number of replicas."""
        for workload in (*self.of_kind("StatefulSet"), *self.of_kind("Deployment")):
            kind, name, replicas = workload["kind"], workload["metadata"]["name"], workload["spec"]["replicas"]
            owner = {"kind": kind, "name": name}
            if kind == "Deployment":
                owner = {"kind": "ReplicaSet", "name": f"{name}-5995d9c9f8"}
            names = [
                f"{name}-{number}" if kind == "StatefulSet" else f"{owner['name']}-{number}x" for number in range(9)
            ]
            for number, pod in enumerate(names):
                existing = self.objects.get(("Pod", pod))
                if existing and number >= replicas:
                    self.delete_pod(existing)
                elif not existing and number < replicas:
                    spec = json.loads(json.dumps(workload["spec"]["template"]["spec"]))
                    claims = [each["metadata"]["name"] for each in workload["spec"].get("volumeClaimTemplates", [])]
                    spec["volumes"] = [*spec["volumes"], *_claim_volumes(claims, pod)]
                    self.put({"kind": "Pod", "metadata": {"name": pod, "ownerReferences": [owner]}, "spec": spec})

    def delete_pod(self, pod: Object) -> None:
        del self.objects["Pod", pod["metadata"]["name"]]
        pid = pod["status"]["pid"]
        try:
            os.killpg(pid, signal.SIGKILL)
        except ProcessLookupError:
            return
        while Path(f"/proc/{pid}/exe").exists():
            time.sleep(0.02)

    def _start(self, pod: Object) -> None:
        name, spec = pod["metadata"]["name"], pod["spec"]
        claims = [each["persistentVolumeClaim"] for each in spec["volumes"] if "persistentVolumeClaim" in each]
        volume = VOLUMES / (claims[0]["claimName"] if claims else "none")
        volume.mkdir(exist_ok=True)
        if (user := spec.get("securityContext", {}).get("runAsUser")) and not any(volume.iterdir()):
            os.chown(volume, user, user)
        pod_address = f"$(getent hosts {name}.kube-etcd | cut -d ' ' -f 1)"
        command = [each.replace("0.0.0.0", pod_address) for each in _command(spec)]  # noqa: S104 - replaced by the pod's address
        enter = ["unshare", "--mount", "--uts", "sh", "-c", _IN_POD, "sh", name, str(volume), *_user(spec), *command]
        with (HOME / f"{name}.log").open("ab") as log:
            process = subprocess.Popen(
                enter, stdin=subprocess.DEVNULL, stdout=log, stderr=log, start_new_session=True, env={"PATH": _PATH}
            )
        ready = [{"type": "Ready", "status": "True"}]
        pod["status"] = {"phase": "Running", "pid": process.pid, "conditions": ready}


def _print(text: str) -> None:
    sys.stdout.write(f"{text}\n")


def _claim_volumes(templates: list[str], pod: str) -> list[Object]:
    return [{"name": each, "persistentVolumeClaim": {"claimName": f"{each}-{pod}"}} for each in templates]


def _command(spec: Object) -> list[str]:
    """Return the container's command. Everything except etcd is replaced by sleep."""
    command: list[str] = spec["containers"][0]["command"]
    return command if "etcd" in command[-1] and command[0] == "sh" else ["sleep", "86400"]


def _user(spec: Object) -> list[str]:
    user = spec.get("securityContext", {}).get("runAsUser")
    return ["setpriv", f"--reuid={user}", f"--regid={user}", "--clear-groups"] if user else []


def get(cluster: Cluster, options: argparse.Namespace) -> None:
    kinds, _, name = options.words[1].partition("/")
    name = name or "".join(options.words[2:3])
    objects = [each for kind in kinds.split(",") for each in cluster.of_kind(_KINDS[kind])]
    if name:
        objects = [each for each in objects if each["metadata"]["name"] == name]
        if not objects and options.ignore_not_found:
            return
        if not objects:
            raise KubectlError(f'Error from server (NotFound): {kinds} "{name}" not found')
    for field in filter(None, options.field_selector.split(",")):
        path, _, value = field.partition("=")
        objects = [each for each in objects if render(f"{{.{path}}}", each) == value]
    result = objects[0] if name else {"kind": "List", "items": objects}
    output_format, _, template = options.output.partition("=")
    try:
        sys.stdout.write(render(template, result) if output_format == "jsonpath" else json.dumps(result, indent=1))
    except TemplateError as error:
        raise KubectlError(f"error: {error}") from error


def scale(cluster: Cluster, options: argparse.Namespace) -> None:
    kind, _, name = options.words[1].partition("/")
    cluster.objects[_KINDS[kind], name]["spec"]["replicas"] = options.replicas
    _print(f"{kind}.apps/{name} scaled")


def create(cluster: Cluster, _options: argparse.Namespace) -> None:
    value = json.loads(sys.stdin.read())
    for item in value["items"] if value["kind"] == "List" else [value]:
        if item["kind"] == "Pod" and ("Pod", item["metadata"]["name"]) in cluster.objects:
            raise KubectlError(f'Error from server (AlreadyExists): pods "{item["metadata"]["name"]}" already exists')
        cluster.put(item)
        _print(f"{item['kind'].lower()}/{item['metadata']['name']} created")


def delete(cluster: Cluster, options: argparse.Namespace) -> None:
    for name in options.words[2:]:
        if pod := cluster.objects.get(("Pod", name)):
            cluster.delete_pod(pod)
            _print(f'pod "{name}" deleted')
        elif not options.ignore_not_found:
            raise KubectlError(f'Error from server (NotFound): pods "{name}" not found')


def execute(cluster: Cluster, options: argparse.Namespace, program: list[str]) -> int:
    name = options.words[1]
    pod = cluster.objects.get(("Pod", name))
    if pod is None:
        raise KubectlError(f'Error from server (NotFound): pods "{name}" not found')
    pid, user = pod["status"]["pid"], pod["spec"].get("securityContext", {}).get("runAsUser", 0)
    command = [each.replace("https://127.0.0.1:", f"https://{name}.kube-etcd:") for each in program]
    enter = ["nsenter", f"--target={pid}", "--mount", "--uts", f"--setuid={user}", f"--setgid={user}"]
    stdin = None if options.stdin else subprocess.DEVNULL
    result = subprocess.run([*enter, "env", "-i", f"PATH={_PATH}", *command], stdin=stdin, check=False)
    if result.returncode:
        sys.stderr.write(f"command terminated with exit code {result.returncode}\n")
    return result.returncode


_VERBS = {"get": get, "scale": scale, "apply": create, "create": create, "delete": delete}


def kubectl(argv: list[str]) -> int:
    """Run one command and return its exit code."""
    options, program = _parse(argv)
    if options.words[0] == "version":
        _print("Client Version: v1.28.9-gke.1")
        return 0
    if not os.access(options.kubeconfig, os.R_OK):
        raise KubectlError(f"error: stat {options.kubeconfig}: no such file or directory")
    if options.words[0] == "exec":
        return execute(Cluster(), options, program)
    with LOCK.open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        cluster = Cluster()
        _VERBS[options.words[0]](cluster, options)
        if options.words[0] != "get":
            cluster.reconcile()
            cluster.save()
    return 0


def _parse(argv: list[str]) -> tuple[argparse.Namespace, list[str]]:
    """Return the options, and the command for exec."""
    end = argv.index("--") if "--" in argv else len(argv)
    parser = argparse.ArgumentParser(allow_abbrev=False)
    for names in (("--kubeconfig",), ("-n", "--namespace"), ("-o", "--output"), ("-f",), ("-c", "--container")):
        parser.add_argument(*names, default="")
    for name in ("--field-selector", "--request-timeout", "--timeout"):
        parser.add_argument(name, default="")
    parser.add_argument("--replicas", type=int)
    parser.add_argument("--ignore-not-found", action="store_true")
    parser.add_argument("--grace-period", type=int)
    parser.add_argument("--client", action="store_true")
    parser.add_argument("--wait", default="true")
    parser.add_argument("-i", dest="stdin", action="store_true")
    parser.add_argument("words", nargs="+")
    return parser.parse_intermixed_args(argv[:end]), argv[end + 1 :]


def serve() -> None:
    """Serve each command in a forked child that uses the caller's streams.

    Starting Python for every call would take longer than most commands.
    """
    VOLUMES.mkdir(parents=True, exist_ok=True)
    signal.signal(signal.SIGCHLD, signal.SIG_DFL)
    with socket.socket(socket.AF_UNIX) as listener:
        SOCKET.unlink(missing_ok=True)
        listener.bind(str(SOCKET))
        listener.listen(64)
        while True:
            connection, _ = listener.accept()
            if os.fork() == 0:
                _handle(connection)
            connection.close()


def _handle(connection: socket.socket) -> Never:
    text, streams, _, _ = socket.recv_fds(connection, 1 << 16, 3)
    for number, stream in enumerate(streams):
        os.dup2(stream, number)
    try:
        code = kubectl(text.decode().split("\0"))
    except KubectlError as error:
        sys.stderr.write(f"{error}\n")
        code = 1
    sys.stdout.flush()
    sys.stderr.flush()
    connection.sendall(bytes([code]))
    os._exit(0)


if __name__ == "__main__":
    serve()
