"""`holdfast` with a Rancher double. One API server behind it stands in for all of its clusters."""

from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path
from unittest.mock import patch

from pydantic import SecretStr

from builders.command_line import CliResult, holdfast
from builders.kubernetes_api import kubernetes_api
from builders.kubernetes_state import KubernetesApiServer
from builders.services import MemoryServices
from doubles.memory_credentials import MemoryCredentials, MemorySecretWriter
from doubles.rancher.api import rancher_api
from doubles.rancher.clusters import add_cluster
from doubles.rancher.state import TOKEN, RancherServer
from holdfast.cli.clusters.rancher_sign_in import TOKEN_VARIABLE as VARIABLE

SETTINGS = {
    "etcd": {
        "snapshotScheduleCron": "0 */5 * * *",
        "snapshotRetention": 7,
        "s3": {"bucket": "rancher-snapshots", "folder": "prod", "endpoint": "s3.example.com"},
    }
}


class SharedSecrets(MemorySecretWriter):
    """A secret writer whose secrets can be read back, as in Secrets Manager."""

    def __init__(self, credentials: MemoryCredentials) -> None:
        super().__init__()
        self._credentials = credentials

    def put(self, name: str, text: SecretStr, *, replace: bool) -> bool:
        new = super().put(name, text, replace=replace)
        self._credentials.put(name, text.get_secret_value())
        return new


@dataclass
class RancherScene:
    rancher: RancherServer
    api: KubernetesApiServer
    ca: Path
    services: MemoryServices = field(default_factory=MemoryServices)

    def __post_init__(self) -> None:
        self.writer = SharedSecrets(self.services.credentials)

    def add(self, cluster_id: str, name: str, **options: object) -> None:
        add_cluster(self.rancher, cluster_id, name, downstream=self.api, **options)  # type: ignore[arg-type]

    def run(
        self,
        *arguments: str,
        token: str = TOKEN,
        on_prompt: Callable[[str], str] | None = None,
        while_waiting: Iterable[Callable[[], object]] = (),
    ) -> CliResult:
        """Run the CLI with the Rancher token in its environment."""
        account = type("Account", (), {"secrets": lambda *_: self.writer})()
        with (
            patch("holdfast.cli.connection.account_of", lambda _: account),
            patch.dict("os.environ", {VARIABLE: token}),
        ):
            return holdfast(*arguments, services=self.services, on_prompt=on_prompt, while_waiting=while_waiting)

    def directly(self, *arguments: str) -> tuple[str, ...]:
        """Return the arguments of `holdfast rancher`. A restore gets --rancher URL, and so starts no run."""
        is_run = arguments[0] == "restore" and "--rancher" not in arguments
        return ("rancher", *arguments, *(("--rancher", self.rancher.url, "--ca", str(self.ca)) if is_run else ()))

    def discover(self, *arguments: str, token: str = TOKEN, on_prompt: Callable[[str], str] | None = None) -> CliResult:
        options = ("--rancher", self.rancher.url, "--ca", str(self.ca))
        return self.run("cluster", "discover", *options, *arguments, token=token, on_prompt=on_prompt)


@contextmanager
def rancher_scene(folder: Path) -> Iterator[RancherScene]:
    """Start a Rancher that has no clusters yet."""
    server = KubernetesApiServer(enter={"s1": ()}, labels={"node-role.kubernetes.io/etcd": "true"})
    with kubernetes_api(server) as api, rancher_api() as rancher:
        ca = folder / "ca.pem"
        ca.write_text(rancher.authority.certificate)
        for kind in ("management.cattle.io.clusters", "provisioning.cattle.io.clusters"):
            rancher.objects[kind] = {}
        yield RancherScene(rancher, api, ca)
