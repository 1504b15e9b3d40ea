"""Which machines a restore or replacement leaves the control plane on, and the address of its API."""

import re
from typing import Annotated

from pydantic import AfterValidator, Field

from holdfast.models.addresses import validate_host
from holdfast.models.base import Model

LOCAL_HOSTS = frozenset(("", "localhost", "127.0.0.1", "::1"))
_DEFAULT_PORT = "6443"
_ADDRESS = re.compile(r"(?:https://)?(\[[^\]]+\]|[^:/]+)(?::([0-9]{1,5}))?/?")


def _api_address(text: str) -> str:
    """Return HOST:PORT. As in a kubeconfig, a URL without a port means 443."""
    text = text.strip().lower()
    if not text:
        return ""
    match = _ADDRESS.fullmatch(text)
    if match is None or not 0 < int(match[2] or _DEFAULT_PORT) < 2**16:
        raise ValueError("expected HOST or HOST:PORT, such as api.example:6443 or [2001:db8::1]:6443")
    host = validate_host(match[1].strip("[]").removesuffix("."))
    port = match[2] or ("443" if text.startswith("https://") else _DEFAULT_PORT)
    return f"{url_host(host)}:{int(port)}"


def url_host(host: str) -> str:
    return f"[{host}]" if ":" in host else host


ApiAddress = Annotated[str, Field(max_length=300), AfterValidator(_api_address)]


class PlannedHost(Model):
    """A control-plane machine after the run."""

    node: str = Field(description="Its name in the cluster file.")
    name: str = Field(description="Its name in Kubernetes.")
    address: str = ""
    has_api_server: bool = True
    is_in_backup: bool = Field(default=True, description="Whether the backup's control plane had this name.")
    is_new: bool = Field(default=False, description="Whether the machine joins the cluster in this run.")
    replaces: str = Field(default="", description="The name of the machine whose place it takes.")
    former_address: str = Field(default="", description="The address of that machine.")
    files_of: str = Field(default="", description="The machine whose files are adapted for it, if it moves.")


class HostPlan(Model):
    """The control plane's machines after the run."""

    machines: tuple[PlannedHost, ...]
    retired: tuple[str, ...] = Field(default=(), description="The names of the machines that were replaced.")
    api_address: str = Field(default="", description="The API's new address, if the request set one.")
    workers: tuple[str, ...] = Field(
        default=(),
        description="The machines under `transport.workers` that get the API's new address.",
        exclude_if=lambda value: not value,
    )

    @property
    def moved(self) -> tuple[PlannedHost, ...]:
        return tuple(each for each in self.machines if each.files_of)
