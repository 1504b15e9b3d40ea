"""Create Holdfast's ServiceAccounts with the operator's kubectl, which also runs a kubeconfig's auth plugins."""

import json
import shlex
import subprocess
from base64 import b64decode
from collections.abc import Iterator
from contextlib import closing
from dataclasses import dataclass
from functools import cached_property
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any

import typer

from holdfast.cli.context import Session
from holdfast.cli.dry_run_option import NOTHING_CHANGED
from holdfast.cli.output.render import print_result
from holdfast.errors import PermanentError

if TYPE_CHECKING:
    from holdfast.adapters.credentials.writer import SecretWriter
    from holdfast.models.cluster import ClusterSpec
    from holdfast.models.credentials import KubernetesAccess

KubeContextOption = Annotated[
    str, typer.Option("--kube-context", metavar="NAME", help="Context in that kubeconfig (default: the current one).")
]
_ATTEMPTS = 60


@dataclass(frozen=True)
class AdminKubeconfig:
    """Methods raise PermanentError `kubectl_failed`, and the `kubeconfig_…` errors for a server that is unusable."""

    path: Path
    context: str = ""

    @property
    def endpoint(self) -> "KubernetesAccess":
        """The API server's address and CA, without a usable token."""
        return self._access("unknown")

    def restore_command(self, cluster_id: str) -> str:
        """Return the command that stores a token for restores. It names the context, as the current one may change."""
        options = ("--admin", str(self.path.expanduser()), "--kube-context", self._config["current-context"])
        return shlex.join(("holdfast", "credentials", "kubeconfig", cluster_id, *options, "--replace"))

    def check(self) -> str:
        """Check that the server is usable and that the user may grant roles, and return the server's URL."""
        server = self.endpoint.server
        self._kubectl(
            "check that you may create ClusterRoleBindings", "auth", "can-i", "create", "clusterrolebindings", "-A"
        )
        return server

    def backup_access(self, session: Session) -> "KubernetesAccess":
        """Create the account for backups, and return its lasting token."""
        from holdfast.objects.rules.provider import HOLDFAST_NAMESPACE
        from holdfast.objects.rules.service_accounts import BACKUP_ACCOUNT, backup_objects

        self._apply(backup_objects())
        read = ("get", "secret", BACKUP_ACCOUNT, "-n", HOLDFAST_NAMESPACE, "-o", "jsonpath={.data.token}")
        for _ in range(_ATTEMPTS):
            if token := self._kubectl("read the token", *read):
                return self._accepted(session, b64decode(token).decode())
            session.sleep(1)
        text = f"Kubernetes wrote no token into the Secret {HOLDFAST_NAMESPACE}/{BACKUP_ACCOUNT}"
        raise PermanentError("kubectl_failed", text, hint="Check that kube-controller-manager runs, and try again.")

    def restore_access(self, session: Session, *, dry_run: bool) -> "KubernetesAccess":
        """Create the account for restores, and return a token that lasts a day. A dry run has no real token."""
        from holdfast.objects.rules.provider import HOLDFAST_NAMESPACE
        from holdfast.objects.rules.service_accounts import RESTORE_ACCOUNT, restore_objects

        self.check()
        if dry_run:
            return self.endpoint
        self._apply(restore_objects())
        request = ("create", "token", RESTORE_ACCOUNT, "-n", HOLDFAST_NAMESPACE, "--duration=24h")
        return self._accepted(session, self._kubectl("request a token", *request))

    def _apply(self, objects: list[dict[str, Any]]) -> None:
        text = json.dumps({"apiVersion": "v1", "kind": "List", "items": objects})
        options = ("--server-side", "--force-conflicts", "--field-manager=holdfast", "--validate=false")
        self._kubectl("create the ServiceAccount", "apply", *options, "-f", "-", stdin=text)

    def _accepted(self, session: Session, token: str) -> "KubernetesAccess":
        """Wait until the token works, so that no secret holds an unusable one."""
        access = self._access(token)
        with closing(session.services.cluster_api(access)) as api:
            for _ in range(_ATTEMPTS):
                if (response := api.request("GET", "/api/v1/namespaces?limit=1")).ok:
                    return access
                session.sleep(1)
        raise PermanentError(
            "kubernetes_unauthorized",
            f"{access.server} rejects the ServiceAccount's token with HTTP status {response.status}",
            hint="Use a kubeconfig with the API server's own address, not that of a proxy such as Rancher or Teleport.",
        )

    def _access(self, token: str) -> "KubernetesAccess":
        from holdfast.adapters.credentials.formats import parse_kubernetes_access

        users = [{"name": each.get("name"), "user": {"token": token}} for each in self._config.get("users") or ()]
        return parse_kubernetes_access(str(self.path), json.dumps(self._config | {"users": users}))

    @cached_property
    def _config(self) -> dict[str, Any]:
        if not self.path.expanduser().exists():  # kubectl would only say that it has no current context
            text = f"the kubeconfig {self.path} does not exist"
            raise PermanentError("kubectl_failed", text, hint="Pass the path of one file, such as ~/.kube/config.")
        view = ("config", "view", "--minify", "--flatten", "--raw", "-o", "json")
        return dict(json.loads(self._kubectl(f"read {self.path}", *view)))

    def _kubectl(self, action: str, *arguments: str, stdin: str | None = None) -> str:
        """Return kubectl's output. Its errors, and the prompts of auth plugins, go to the terminal."""
        command = ["kubectl", f"--kubeconfig={self.path.expanduser()}", f"--context={self.context}", *arguments]
        try:
            process = subprocess.run(command, input=stdin, stdout=subprocess.PIPE, text=True, check=False)  # noqa: S603
        except OSError as error:
            text = f"cannot run kubectl: {error.strerror}"
            raise PermanentError("kubectl_failed", text, hint="Install kubectl 1.24 or later.") from error
        if process.returncode and process.stdout.split()[:1] == ["no"]:  # the answer of `auth can-i`
            text = f"the user in {self.path} may not grant roles"
            raise PermanentError("kubectl_failed", text, hint="Use the kubeconfig of a cluster admin.")
        if process.returncode:
            hint = "See kubectl's message above, and use the kubeconfig of a cluster admin."
            raise PermanentError("kubectl_failed", f"kubectl failed to {action}", hint=hint)
        return process.stdout.strip()


def init_with_account(
    session: Session,
    admin: AdminKubeconfig,
    spec: "ClusterSpec",
    path: Path,
    writer: "SecretWriter",
    *,
    replace: bool,
    dry_run: bool,
) -> None:
    """Create the account for backups, store its token and write the cluster file."""
    from holdfast.adapters.credentials.kubeconfig import build_kubeconfig
    from holdfast.cli.files.spec_folder import write_spec
    from holdfast.objects.rules.provider import HOLDFAST_NAMESPACE
    from holdfast.objects.rules.service_accounts import BACKUP_ACCOUNT

    server, secret = admin.check(), str(spec.transport.api_secret)
    if not dry_run:
        writer.put(secret, build_kubeconfig(spec.id, admin.backup_access(session)), replace=replace)
        write_spec(path.parent, spec, replace=replace)

    def view() -> Iterator[str]:
        account = f"the ServiceAccount {HOLDFAST_NAMESPACE}/{BACKUP_ACCOUNT}, which can only list"
        yield f"{'would write' if dry_run else 'wrote'} {path}: objects only, through the API at {server}"
        if dry_run:
            yield from (f"would create {account}, and store its token as the secret {secret}", NOTHING_CHANGED)
            return
        yield f"created {account}, and stored its token as the secret {secret}"
        yield from ("Next:", f"  holdfast cluster apply -f {path}", f"  holdfast cluster check {spec.id}")
        yield from ("Before a restore:", f"  {admin.restore_command(spec.id)}")

    value = {"cluster": spec, "file": str(path), "secret": secret}
    print_result(value | ({"dry_run": True} if dry_run else {}), view, as_json=session.as_json)
