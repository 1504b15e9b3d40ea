"""The etcd operator: manages certificates and members, and reports their status.

It adds a learner for a host whose pod is waiting to join, and promotes it once it has caught up. Since 4.10, a
membership change causes a new revision, and no rollout starts while it could cost the quorum, unless the guard is off.
It never removes a member [inf: the real one does for deleted Machines].
"""

import contextlib
import subprocess

from doubles.oc.client import Api
from doubles.openshift.cluster import OpenShiftCluster
from doubles.openshift.layout import etcd_secrets
from doubles.openshift.operator_support import Knobs, ensure, master_readiness, set_status, write_files
from doubles.openshift.seed import Object, condition, require_kind, secret
from doubles.openshift.static_pods import StaticPodOperator, digest
from doubles.openshift.vendor import major_minor
from holdfast.errors import HoldfastError
from holdfast.models.etcd import EtcdFacts
from holdfast.runtime.workstation.etcd_binaries import etcd_binary

QUORUM_GUARD_OVERRIDE = "useUnsupportedUnsafeNonHANonProductionUnstableEtcd"
MIN_SAFE_VOTERS = 3


class EtcdOperator(StaticPodOperator):
    def __init__(self, cluster: OpenShiftCluster, knobs: Knobs) -> None:
        super().__init__("etcd", cluster, knobs)
        client_pair = cluster.signers.etcd.issue_client("etcd-operator")
        texts = {"ca": cluster.signers.etcd.certificate, "cert": client_pair.certificate, "key": client_pair.key}
        paths = write_files(cluster.folder / "operator", texts)
        self._flags = ["--cacert", paths["ca"], "--cert", paths["cert"], "--key", paths["key"]]
        self._highly_available = len(cluster.nodes) >= MIN_SAFE_VOTERS
        self._facts: EtcdFacts | None = None

    def reconcile(self, api: Api, value: Object) -> bool:
        self._facts = self._fetch_facts()
        self._issue_certificates(api)
        if self._facts:
            self._scale(api, self._facts)
            self._report_members(api, self._facts)
        promoting = self._facts is not None and any(each.is_learner for each in self._facts.members)
        return super().reconcile(api, value) or promoting

    def inputs(self, api: Api, value: Object, nodes: dict[str, bool]) -> dict[str, str]:
        inputs = super().inputs(api, value, nodes)
        known = [node.host for node in self.cluster.nodes if node.name in nodes]
        inputs["hosts"] = " ".join(f"{host.name}={host.address}" for host in known)
        inputs["certificates"] = digest(sorted((name, pair.certificate) for name, pair in self.cluster.secrets.items()))
        if major_minor(self.cluster.release.version) >= (4, 10):
            # A revision copies the ConfigMap etcd-endpoints, whose keys are the member ids. A restored member has a new
            # id, so even a single host gets a new revision.
            members = self._facts.members if self._facts else ()
            inputs["members"] = " ".join(
                sorted(f"{each.member_id}={url}" for each in members if not each.is_learner for url in each.peer_urls)
            )
        return inputs

    def blocked_reason(self, api: Api, value: Object) -> str:  # noqa: ARG002
        if major_minor(self.cluster.release.version) < (4, 10) or not self._highly_available:
            return ""
        overrides = (value.get("spec") or {}).get("unsupportedConfigOverrides") or {}
        healthy = len(self._healthy())
        if healthy >= MIN_SAFE_VOTERS or overrides.get(QUORUM_GUARD_OVERRIDE):
            return ""
        return f"EtcdQuorumController: {healthy} healthy voters are too few to roll out a revision safely"

    def is_healthy_on(self, name: str) -> bool:
        return self.cluster.node(name).host.peer_url in self._voters() and name in self._healthy()

    def _fetch_facts(self) -> EtcdFacts | None:
        try:
            return self.cluster.client().facts()
        except HoldfastError:
            return None

    def _voters(self) -> dict[str, str]:
        """Return the voters' names by peer URL."""
        members = self._facts.members if self._facts else ()
        return {url: each.name for each in members if not each.is_learner for url in each.peer_urls}

    def _healthy(self) -> set[str]:
        """Return the names of the voters that respond and have a leader."""
        responding = {each.endpoint for each in self._facts.statuses if each.leader_id != "0"} if self._facts else set()
        voters = self._voters().keys()
        hosts = self.cluster.hosts
        return {host.name for host in hosts if host.peer_url in voters and host.client_url in responding}

    def _issue_certificates(self, api: Api) -> None:
        """Recreate missing Secrets with new certificates."""
        existing = {each["metadata"]["name"] for each in api.items(require_kind("secret"), "openshift-etcd")}
        for node in self.cluster.nodes:
            node_secrets = {name for name in self.cluster.secrets if name.endswith(f"-{node.name}")}
            if node_secrets and node_secrets <= existing:
                continue
            for name, pair in etcd_secrets(self.cluster.signers, node.host).items():
                if name not in existing:
                    self.cluster.secrets[name] = pair
                    ensure(api, require_kind("secret"), "openshift-etcd", secret(name, pair))

    def _scale(self, api: Api, facts: EtcdFacts) -> None:
        known = {url for each in facts.members for url in each.peer_urls}
        for learner in (each for each in facts.members if each.is_learner):
            with contextlib.suppress(subprocess.SubprocessError):  # it has not caught up
                self._etcdctl("member", "promote", learner.member_id)
            return
        ready = master_readiness(api)
        for node in self.cluster.nodes:
            if node.host.peer_url not in known and ready.get(node.name) and self._is_waiting(node.name):
                with contextlib.suppress(subprocess.SubprocessError):  # another member is down
                    self._etcdctl("member", "add", node.name, f"--peer-urls={node.host.peer_url}", "--learner")
                return

    def _is_waiting(self, name: str) -> bool:
        """Return whether the host has a revisioned etcd pod, which waits to be added as a member."""
        return '"revision"' in self.cluster.node(name).manifest("etcd")

    def _report_members(self, api: Api, facts: EtcdFacts) -> None:
        voters, healthy = [each for each in facts.members if not each.is_learner], self._healthy()
        unhealthy = [each.name or "NAME-PENDING" for each in voters if each.name not in healthy]
        message = f"{len(voters)} members are available"
        if unhealthy:
            message = f"{len(healthy)} of {len(voters)} members are available, {', '.join(unhealthy)} is unhealthy"
        available = condition("EtcdMembersAvailable", "True", "EtcdQuorate", message)
        set_status(api, self.kind, "cluster", [available])

    def _etcdctl(self, *arguments: str) -> str:
        endpoints = (
            ",".join(each.endpoint for each in self._facts.statuses if each.leader_id != "0") if self._facts else ""
        )
        command = [
            str(etcd_binary("etcdctl")),
            *self._flags,
            f"--endpoints={endpoints}",
            "--command-timeout=4s",
            *arguments,
        ]
        result = subprocess.run(command, capture_output=True, text=True, check=True, timeout=10)
        return result.stdout
