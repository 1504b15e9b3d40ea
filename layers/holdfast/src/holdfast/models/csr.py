"""Kubelet certificate signing requests (CSRs), as a node reports them, and Holdfast's decisions."""

from datetime import datetime
from typing import Literal

from pydantic import BaseModel, ConfigDict, Field

from holdfast.models.base import Model, StoredModel
from holdfast.models.text import SafeText

CLIENT_SIGNER = "kubernetes.io/kube-apiserver-client-kubelet"
SERVING_SIGNER = "kubernetes.io/kubelet-serving"
CertificateUse = Literal["client", "serving"]
Action = Literal["approve", "refuse", "ignore"]


class CsrNode(StoredModel):
    """A Node, as reported by its kubelet."""

    name: str
    ready: str = ""  # the Ready condition
    addresses: tuple[str, ...] = ()  # names and IP addresses


class CsrMachine(StoredModel):
    """A Machine. Its addresses come from the platform, and not from the kubelet."""

    node: str = ""  # "" when the Machine has no Node yet
    addresses: tuple[str, ...] = ()


class CsrPage(StoredModel):
    """The report of the script openshift/csr_round: the requests that it approved, and a page of pending ones."""

    now: int  # the node's clock, as Unix time
    approved: tuple[SafeText, ...] = ()  # the names of the approved requests
    gone: tuple[SafeText, ...] = ()  # due for approval, but deleted, replaced or denied in the meantime
    packed: str = ""  # the API's JSON (gzip, base64); "" if no request is pending
    too_large: tuple[SafeText, ...] = ()  # requests too large for any page
    # The name of this page's last request, or "" on the last page.
    next: str = Field(default="", pattern=r"^[a-z0-9.-]{0,253}$")
    left: int = 0  # the number of requests after this page
    nodes: tuple[CsrNode, ...] = ()  # the nodes that this page's requests may refer to
    # The Machines of `nodes`, plus the Machines that have no node. None if the cluster has no Machine API.
    machines: tuple[CsrMachine, ...] | None = None
    shared: tuple[str, ...] = ()  # addresses in `nodes` that another node also claims
    # The first few nodes that are not Ready or have not joined yet. `not_ready_count` is their total number.
    not_ready: tuple[SafeText, ...] = ()
    not_ready_count: int = 0


class RequestContents(BaseModel):
    """The contents of the PKCS #10 request."""

    model_config = ConfigDict(frozen=True)

    flaw: str = ""  # why a kubelet cannot have made the request; "" if it is well-formed
    subject: tuple[tuple[str, str], ...] = ()  # attributes in order, by short name ("O", "CN")
    dns: tuple[str, ...] = ()
    ips: tuple[str, ...] = ()


class SigningRequest(BaseModel):
    """A CertificateSigningRequest. Names and users may contain any characters, so sanitize them before display."""

    model_config = ConfigDict(frozen=True)

    name: str
    uid: str
    created_at: datetime
    signer: str = ""  # "" before Kubernetes 1.18, which introduced signers
    username: str = ""
    groups: tuple[str, ...] = ()
    usages: tuple[str, ...] = ()
    decided: tuple[str, ...] = ()  # the types of the request's conditions
    asked: RequestContents  # the requested subject, DNS names and IP addresses


class Verdict(Model):
    """Holdfast's decision on a request."""

    name: SafeText
    uid: SafeText = ""
    use: CertificateUse | None = None
    node: SafeText = ""  # the node that would get the certificate; "" when there is none
    requestor: SafeText = ""
    action: Action
    code: str  # the reason, as an identifier
    why: SafeText


class CsrReport(Model):
    """The pending kubelet requests, as reported by one control-plane host."""

    host: str
    requests: tuple[Verdict, ...] = ()
    not_ready: tuple[SafeText, ...] = ()
    not_ready_count: int = 0
