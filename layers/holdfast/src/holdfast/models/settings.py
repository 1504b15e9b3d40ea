"""Where a node's files have the settings that a restore may change. Nothing else of these files is recorded."""

from typing import Literal, NamedTuple

from pydantic import Field

from holdfast.models.base import StoredModel

# Stands for each byte that node_scripts/redact.sh has hidden.
HIDDEN = "•"
# "raw" is written as it is. The others are YAML scalars: without quotes in a block or in brackets, or with quotes.
type Style = Literal["raw", "plain", "flow", "'", '"']


class Setting(NamedTuple):
    """A flag, variable or key, named like a flag. A tuple, because surveys are part of a run's state.

    A new value replaces the bytes from `start` up to `end`. `prefix` goes inside its quotes, `lead` and `trail`
    outside. If `value` is None, the file lacks the setting, and this is where it would go.
    """

    name: str
    value: str | None
    start: int
    end: int
    style: Style = "raw"
    prefix: str = ""
    lead: str = ""
    trail: str = ""

    @property
    def is_whole(self) -> bool:
        """Whether the bytes from `start` up to `end` are as many as the prefix and the value have."""
        return self.end - self.start == len(self.prefix) + len(self.value or "")


class SettingsFile(StoredModel):
    """A file's settings. `size` includes a final line feed, even if the file lacks it."""

    path: str
    kind: Literal["pod", "kubeconfig", "kubelet", "etcd", "addresses", "configmap"]
    size: int = 0
    digest: str = ""  # see node_scripts/edits.sh
    settings: tuple[Setting, ...] = ()
    is_unreadable: bool = Field(default=False, exclude_if=lambda value: not value)
    # For a static pod: its name, its containers, and its hostPath volumes as "TYPE PATH", where TYPE may be "-".
    pod: str = Field(default="", exclude_if=lambda value: not value)
    containers: tuple[str, ...] = Field(default=(), exclude_if=lambda value: not value)
    mounts: tuple[str, ...] = Field(default=(), exclude_if=lambda value: not value)

    @property
    def name(self) -> str:
        return self.path.rpartition("/")[2]

    @property
    def is_of_use(self) -> bool:
        return bool(self.settings or self.containers or self.is_unreadable)

    def named(self, name: str) -> tuple[Setting, ...]:
        """Return each occurrence of a setting."""
        return tuple(each for each in self.settings if each.name == name and each.value is not None)

    def place_for(self, name: str) -> Setting | None:
        """Return where a missing setting can be added."""
        return next((each for each in self.settings if each.name == name and each.value is None), None)

    def value(self, name: str) -> str:
        """Return a setting's last value, or ""."""
        return next((each.value or "" for each in reversed(self.named(name))), "")


class NodeSettings(StoredModel):
    """A node's files. Unless it `is_complete`, the survey had room only for the control plane's manifests."""

    files: tuple[SettingsFile, ...] = ()
    is_complete: bool = True
    # They were rebuilt from a snapshot, so the bundle has no files beyond the survey's `bundle_paths`.
    is_imported: bool = Field(default=False, exclude_if=lambda value: not value)

    def of_kind(self, *kinds: str) -> tuple[SettingsFile, ...]:
        return tuple(each for each in self.files if each.kind in kinds)

    @property
    def embedded_kubelet_certificate(self) -> str:
        """The path of kubelet.conf if it holds its certificate, which nothing renews. Otherwise ""."""
        file = self.kubeconfig("kubelet.conf")
        return file.path if file and file.named("client-certificate") and not file.value("client-certificate") else ""

    def kubeconfig(self, name: str) -> SettingsFile | None:
        return next((each for each in self.of_kind("kubeconfig") if each.name == name), None)
