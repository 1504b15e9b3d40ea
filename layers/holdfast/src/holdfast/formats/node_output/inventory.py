"""Build a node's inventory from its survey."""

import re
from collections.abc import Sequence
from zlib import crc32

from holdfast.formats.node_output.process import flags
from holdfast.formats.node_output.public_keys import public_keys
from holdfast.formats.node_output.static_pod import StaticPod
from holdfast.models.node import Inventory
from holdfast.models.settings import HIDDEN

# Surveys are part of a run's state, whose size Step Functions limits.
_MAX_FILES, _MAX_FLAGS = 64, 100
_FILE = re.compile(r"^([0-9]{1,15}:[0-9]{1,12}) (/.{1,200})$", re.MULTILINE)
_KUBERNETES = {"kubelet", "kube-apiserver", "kube-controller-manager", "kube-scheduler"}
_FLAG = re.compile(r"[a-z][a-z0-9-]{0,70}")
_SECRET_NAME = re.compile(r"token|passw|secret|credential|key$")


def read_inventory(files: str, data_mount: str, pods: Sequence[StaticPod] = ()) -> Inventory:
    """`files` is the output of `inventory` in host.sh. Of several manifests for one pod, the first counts."""
    first = {pod.container: pod for pod in reversed(pods)}
    expected = {*first, *(_KUBERNETES if first.keys() & _KUBERNETES else ())}
    lines = files.splitlines()
    authorities, _, signing_keys = files.partition("\nsigning key\n")
    return Inventory(
        files={path: stamp for stamp, path in _FILE.findall(files)[:_MAX_FILES]},
        flags={name: _flag_marks(pod) for name, pod in first.items()},
        images={name: pod.image for name, pod in first.items()},
        manifests={name: pod.manifest for name, pod in first.items()},
        data_mount=data_mount,
        has_stopped_pods=any(name[:15] not in lines for name in expected),  # Linux shortens the names of processes
        authorities=public_keys(authorities),
        signing_keys=public_keys(signing_keys),
    )


def flag_mark(name: str, value: str) -> str:
    """Return "NAME=CHECKSUM", without the checksum if the value may be or contain a secret."""
    is_plain = value.startswith("/") or value in ("true", "false")
    if (_SECRET_NAME.search(name) and not is_plain) or any(each in value for each in ("@", "?", HIDDEN)):
        return f"{name}="
    return f"{name}={crc32(value.encode(errors='replace')) & 0xFFF:03x}"


def _flag_marks(pod: StaticPod) -> str:
    marks = [flag_mark(name, value) for name, value in flags(pod.arguments).items() if _FLAG.fullmatch(name)]
    return " ".join(marks[:_MAX_FLAGS])
