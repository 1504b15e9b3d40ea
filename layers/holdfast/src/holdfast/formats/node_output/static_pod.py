"""Parse a container's flags and host mounts from a static pod manifest."""

import re
from dataclasses import dataclass
from functools import cached_property, lru_cache
from pathlib import PurePosixPath
from typing import Any

from holdfast.formats.node_output.yaml_text import items, mapping, read_yaml, text_of

_NUMBER = re.compile(r"[0-9]{1,10}", re.ASCII)


@dataclass(frozen=True)
class StaticPod:
    """One container of a static pod.

    `mounts` lists its hostPath volumes as (container path, node path). `runs_as` is "UID" or "UID:GID". It is "" if
    the user is root or not set.
    """

    manifest: str
    container: str
    image: str
    arguments: tuple[str, ...]
    mounts: tuple[tuple[str, str], ...]
    runs_as: str = ""

    def on_node(self, path: str) -> str | None:
        """Map a container path to the node through the longest matching mount; return None if it is not mounted."""
        parts = PurePosixPath(path).parts
        matching = [(prefix, host) for prefix, host in self._mount_prefixes if parts[: len(prefix)] == prefix]
        if not matching:
            return None
        prefix, host = max(matching, key=lambda pair: len(pair[0]))
        return str(PurePosixPath(host, *parts[len(prefix) :]))

    @cached_property
    def _mount_prefixes(self) -> list[tuple[tuple[str, ...], str]]:
        return [(PurePosixPath(mount_path).parts, host) for mount_path, host in self.mounts]

    @property
    def version(self) -> str:
        """The image's tag, or "" if it is referenced only by digest."""
        name, _, tag = self.image.partition("@")[0].rpartition(":")
        return tag if name and "/" not in tag else ""


@lru_cache(maxsize=32)  # a node reports the same manifests in every survey
def read_static_pod(manifest: str, text: str, container: str) -> StaticPod | None:
    """Return the named container, or None if it is absent. Raises PermanentError `node_output_unreadable`."""
    spec = mapping(read_yaml(manifest, text).get("spec"))
    matching = [each for each in map(mapping, items(spec.get("containers"))) if each.get("name") == container]
    if not matching:
        return None
    arguments = [text_of(each) for part in ("command", "args") for each in items(matching[0].get(part))]
    return StaticPod(
        manifest=manifest,
        container=container,
        image=text_of(matching[0].get("image")),
        arguments=tuple(arguments),
        mounts=_mounts(matching[0], spec),
        runs_as=_runs_as(matching[0], spec),
    )


def _runs_as(container: dict[str, Any], spec: dict[str, Any]) -> str:
    """Return the user and group. The container's security context overrides the pod's."""
    context = mapping(spec.get("securityContext")) | mapping(container.get("securityContext"))
    user, group = text_of(context.get("runAsUser")), text_of(context.get("runAsGroup"))
    if not _NUMBER.fullmatch(user) or not int(user):
        return ""
    return f"{user}:{group}" if _NUMBER.fullmatch(group) else user


def _mounts(container: dict[str, Any], spec: dict[str, Any]) -> tuple[tuple[str, str], ...]:
    volumes = {
        text_of(volume.get("name")): text_of(mapping(volume.get("hostPath")).get("path"))
        for volume in map(mapping, items(spec.get("volumes")))
    }
    mounts = []
    for mount in map(mapping, items(container.get("volumeMounts"))):
        host = volumes.get(text_of(mount.get("name")), "")
        mount_path = text_of(mount.get("mountPath"))
        if host.startswith("/") and mount_path.startswith("/"):
            mounts.append((mount_path, str(PurePosixPath(host) / text_of(mount.get("subPath")).lstrip("/"))))
    return tuple(mounts)
