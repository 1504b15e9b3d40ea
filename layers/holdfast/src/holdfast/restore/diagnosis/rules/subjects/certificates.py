"""A node's certificates: which have expired or are another host's, and how to replace them."""

import shlex
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime
from pathlib import PurePosixPath

from holdfast.common.naming import parse_backup_id
from holdfast.common.text.figures import minute
from holdfast.common.text.name_lists import join_all, join_first
from holdfast.models.cluster import ClusterSpec
from holdfast.models.health import CureCommand, Fault
from holdfast.models.storage import Buckets
from holdfast.restore.diagnosis.rules.controls import PEER_CERTIFICATE
from holdfast.restore.diagnosis.rules.lines import chained
from holdfast.restore.diagnosis.rules.restarts import quietly, restart
from holdfast.restore.diagnosis.rules.subjects.files import extract, who_may_read
from holdfast.restore.diagnosis.rules.subjects.member_data import DataFacts
from holdfast.restore.diagnosis.rules.subjects.network import NetworkFacts
from holdfast.restore.diagnosis.rules.subjects.repair import Repair, RepairTable, in_turn, on_nodes
from holdfast.restore.diagnosis.rules.subjects.reported_node import COMPONENTS, ETCD


@dataclass(frozen=True, eq=False)
class CertificateFacts(DataFacts, NetworkFacts):
    @property
    def foreign_certificates(self) -> tuple[str, ...]:
        """etcd's certificates for another address, if they can explain why its member does not work."""
        paths, is_working = self.probe.foreign_certificates, self.status and self.status.leader_id != "0"
        if is_working or self.lost_address or self.has_bad_data:
            return ()
        return paths if any(each.endswith(f"/{PEER_CERTIFICATE}") for each in paths) else ()


def certificate_faults(node: CertificateFacts) -> Iterator[Fault]:
    if node.expired:
        paths, since = [path for path, _ in node.expired], minute(datetime.fromtimestamp(node.expired[0][1], UTC))
        detail = f"expired {since}: {join_first(paths, 2)}"
        yield Fault(cause="certificates_expired", text="certificates have expired on {nodes}", detail=detail)
    elif node.foreign_certificates:
        yield Fault(
            cause="certificates_foreign",
            text="etcd's certificates on {nodes} are for another host",
            detail=f"not valid for the member's own address: {join_first(node.foreign_certificates, 2)}",
            blocks_restore="with_own_files",
        )


def _renew_certificates(nodes: Sequence[CertificateFacts]) -> Repair:
    """kubelet's certificate comes first, because only kubelet can start the pods that the others' renewal stops."""
    expired = {path for node in nodes for path, _ in node.expired}
    layouts = [each for node in nodes if node.survey for each in (node.survey.etcd, node.survey.apiserver) if each]
    controls = nodes[0].controls
    if not controls.renewal:
        return Repair(controls.renewal_hint)
    if expired & {each.ca for each in layouts}:
        return Repair("A certificate authority has expired. Rotate it, and issue all of its certificates again.")
    if kubelets := [node for node in nodes if node.survey and expired & set(node.survey.kubelet_certificates)]:
        advice = "Issue kubelet's client certificate again, which needs the cluster CA's key, and restart only kubelet."
        if not all(node.survey and node.survey.kubelet_files for node in kubelets):
            advice += (
                " It is embedded in kubelet.conf, which no renewal covers. Replace that file with the output of "
                "`kubeadm kubeconfig user --org system:nodes --client-name system:node:NAME --config FILE`."
            )
        if expired - {path for node in kubelets if node.survey for path in node.survey.kubelet_certificates}:
            advice += " Then run this diagnosis again: a second round renews the other certificates."
        return Repair(advice, on_nodes(kubelets, _issue_kubelet_certificate))
    program = controls.renewal[0].split()[0]
    if not all(node.has_program(program) for node in nodes):
        return Repair(f"Install {program} on the nodes. {controls.renewal_hint}")

    def lines(node: CertificateFacts) -> Iterator[str]:
        restarts = () if node.controls.service_is_etcd else restart(node, *COMPONENTS)
        yield chained(*node.controls.renewal, *restarts)

    return in_turn("Renew them, and restart the control plane.", nodes, lines)


def _issue_kubelet_certificate(node: CertificateFacts) -> Iterator[str]:
    """kubelet keeps its certificate and key in one file behind a link, and rotates them again once it runs."""
    survey = node.survey
    if not (survey and survey.inventory and survey.node_name and survey.apiserver and survey.apiserver.ca):
        return
    link, ca = PurePosixPath(survey.kubelet_certificates[0]), PurePosixPath(survey.apiserver.ca)
    if link.name != "kubelet-client-current.pem" or str(ca.with_suffix(".key")) not in survey.inventory.files:
        return
    subject = shlex.quote(f"/O=system:nodes/CN=system:node:{survey.node_name}")
    signer = shlex.join(("-CA", str(ca), "-CAkey", str(ca.with_suffix(".key")), "-days", "365"))
    signer += ' -set_serial "$(date +%s)"'
    steps = (
        f"cd {shlex.quote(str(link.parent))} && umask 077 && new=$PWD/kubelet-client-$(date +%F-%H-%M-%S).pem",
        quietly(f'openssl req -new -key {link.name} -subj {subject} | openssl x509 -req {signer} -out "$new"'),
        f'openssl pkey -in {link.name} >>"$new" && ln -sf "$new" {link.name}',
    )
    yield f"({' && '.join(steps)}) && {node.controls.restart}"


def fetch_own_certificates(nodes: Sequence[CertificateFacts], spec: ClusterSpec, buckets: Buckets) -> Repair:
    def pairs(node: CertificateFacts) -> list[str]:
        return [f"{each.removesuffix('.crt')}.{kind}" for each in node.foreign_certificates for kind in ("crt", "key")]

    files = nodes[0].files
    if files is None or not all(files.bundle_of(node.name) for node in nodes):
        return Repair(
            f"Move {join_all(pairs(nodes[0]))} aside, and issue them again for each node's own name and address, with "
            "`kubeadm init phase certs etcd-peer --config FILE` and the same for etcd-server. Then restart etcd."
        )
    commands = [CureCommand(line=line) for line in buckets.store]
    for node in nodes:
        commands += extract(node.name, files, pairs(node), "/", spec, buckets, overwrites=True)
    taken = minute(parse_backup_id(files.manifest.backup_id)[0])
    advice = f"Replace them with each node's own, from the backup of {taken}, and restart etcd.{who_may_read(buckets)}"
    return Repair(advice, (*commands, *on_nodes(nodes, lambda node: restart(node, ETCD))))


REPAIRS: RepairTable[CertificateFacts] = {
    "certificates_expired": _renew_certificates,
}
