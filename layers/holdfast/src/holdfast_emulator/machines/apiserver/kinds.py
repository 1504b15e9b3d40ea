"""The supported kinds, with their names, API paths and etcd keys."""

from dataclasses import dataclass, field


@dataclass(frozen=True)
class Column:
    """A table column.

    `path` is a JSONPath, or "@name" for a value that tables.py computes. `wide` columns appear only with -o wide.
    """

    name: str
    path: str
    wide: bool = False


AGE = Column("Age", "@age")


@dataclass(frozen=True)
class Kind:
    """A resource kind. `columns` follow the name column, and `etcd_folder` overrides the kind's folder in etcd.

    OpenShift's kinds are custom resources: they have a generation, and updates require a resourceVersion.
    """

    name: str
    plural: str
    group: str = ""
    version: str = "v1"
    namespaced: bool = False
    short: tuple[str, ...] = ()
    columns: tuple[Column, ...] = (AGE,)
    etcd_folder: str = ""
    subresources: tuple[str, ...] = field(default=("status",))

    @property
    def custom(self) -> bool:
        return self.group.endswith(("openshift.io", "x-k8s.io"))

    @property
    def api_version(self) -> str:
        return f"{self.group}/{self.version}" if self.group else self.version

    @property
    def resource(self) -> str:
        """The name in messages: etcds.operator.openshift.io, nodes."""
        return f"{self.plural}.{self.group}" if self.group else self.plural

    @property
    def kubectl_prefix(self) -> str:
        """The prefix that kubectl prints before a name: etcd.operator.openshift.io, node."""
        return f"{self.name.lower()}.{self.group}" if self.group else self.name.lower()

    @property
    def root(self) -> str:
        return f"/apis/{self.api_version}" if self.group else f"/api/{self.version}"

    def path(self, namespace: str = "", name: str = "", subresource: str = "") -> str:
        parts = [self.root, *(("namespaces", namespace) if self.namespaced and namespace else ()), self.plural]
        return "/".join(part for part in (*parts, name, subresource) if part)

    def key(self, prefix: str, namespace: str = "", name: str = "") -> str:
        """Return an object's etcd key or, without a name, the key prefix of the namespace or kind."""
        folder = self.etcd_folder or (f"{self.group}/{self.plural}" if self.custom else self.plural)
        return "/".join(part for part in (prefix, folder, namespace if self.namespaced else "") if part) + f"/{name}"


def _condition(name: str, kind: str) -> Column:
    return Column(name, f'{{.status.conditions[?(@.type=="{kind}")].status}}')


_STATES = tuple(_condition(each, each) for each in ("Available", "Progressing"))
_OPERATOR = "operator.openshift.io"
_CONFIG = "config.openshift.io"
_MACHINE = "machine.openshift.io"
_MACHINE_COLUMNS = (
    Column("Phase", "{.status.phase}"),
    Column("Type", "{.metadata.labels.machine\\.openshift\\.io/instance-type}"),
    Column("Region", "{.metadata.labels.machine\\.openshift\\.io/region}"),
    Column("Zone", "{.metadata.labels.machine\\.openshift\\.io/zone}"),
    AGE,
    Column("Node", "{.status.nodeRef.name}", wide=True),
    Column("ProviderID", "{.spec.providerID}", wide=True),
    Column("State", "{.status.providerStatus.instanceState}", wide=True),
)
_SET_COLUMNS = (
    Column("Desired", "{.spec.replicas}"),
    Column("Current", "{.status.replicas}"),
    Column("Ready", "{.status.readyReplicas}"),
    Column("Available", "{.status.availableReplicas}"),
    AGE,
)

# If two kinds share a name, the first wins.
KINDS = (
    Kind(
        "Node",
        "nodes",
        short=("no",),
        etcd_folder="minions",
        columns=(
            Column("Status", "@node-status"),
            Column("Roles", "@roles"),
            AGE,
            Column("Version", "{.status.nodeInfo.kubeletVersion}"),
            Column("Internal-IP", "@internal-ip", wide=True),
        ),
    ),
    Kind("Namespace", "namespaces", short=("ns",), columns=(Column("Status", "@namespace-status"), AGE)),
    Kind(
        "Pod",
        "pods",
        namespaced=True,
        short=("po",),
        columns=(
            Column("Ready", "@pod-ready"),
            Column("Status", "@pod-status"),
            Column("Restarts", "@pod-restarts"),
            AGE,
            Column("IP", "{.status.podIP}", wide=True),
            Column("Node", "{.spec.nodeName}", wide=True),
        ),
    ),
    Kind(
        "Secret",
        "secrets",
        namespaced=True,
        columns=(Column("Type", "{.type}"), Column("Data", "@data"), AGE),
        subresources=(),
    ),
    Kind(
        "ConfigMap",
        "configmaps",
        namespaced=True,
        short=("cm",),
        columns=(Column("Data", "@data"), AGE),
        subresources=(),
    ),
    Kind(
        "Lease",
        "leases",
        "coordination.k8s.io",
        namespaced=True,
        columns=(Column("Holder", "{.spec.holderIdentity}"), AGE),
        subresources=(),
    ),
    Kind(
        "CertificateSigningRequest",
        "certificatesigningrequests",
        "certificates.k8s.io",
        short=("csr",),
        columns=(
            AGE,
            Column("SignerName", "{.spec.signerName}"),
            Column("Requestor", "{.spec.username}"),
            Column("Condition", "@csr-condition"),
        ),
        subresources=("status", "approval"),
    ),
    *(
        Kind(name, f"{name.lower()}s", _OPERATOR)
        for name in ("Etcd", "KubeAPIServer", "KubeControllerManager", "KubeScheduler", "OpenShiftAPIServer")
    ),
    Kind("Authentication", "authentications", _CONFIG),
    Kind("Authentication", "authentications", _OPERATOR),
    Kind(
        "ClusterVersion",
        "clusterversions",
        _CONFIG,
        columns=(
            Column("Version", '{.status.history[?(@.state=="Completed")].version}'),
            *_STATES,
            Column("Since", '@since:{.status.conditions[?(@.type=="Progressing")].lastTransitionTime}'),
            Column("Status", '{.status.conditions[?(@.type=="Progressing")].message}'),
        ),
    ),
    Kind(
        "ClusterOperator",
        "clusteroperators",
        _CONFIG,
        short=("co",),
        columns=(
            Column("Version", '{.status.versions[?(@.name=="operator")].version}'),
            *_STATES,
            _condition("Degraded", "Degraded"),
            Column("Since", '@since:{.status.conditions[?(@.type=="Available")].lastTransitionTime}'),
        ),
    ),
    Kind("Infrastructure", "infrastructures", _CONFIG),
    Kind("Proxy", "proxies", _CONFIG),
    Kind("Machine", "machines", _MACHINE, "v1beta1", namespaced=True, columns=_MACHINE_COLUMNS),
    Kind("MachineSet", "machinesets", _MACHINE, "v1beta1", namespaced=True, columns=_SET_COLUMNS),
    Kind(
        "ControlPlaneMachineSet",
        "controlplanemachinesets",
        _MACHINE,
        namespaced=True,
        short=("cpms",),
        columns=(*_SET_COLUMNS[:-1], Column("State", "{.spec.state}"), AGE),
    ),
    Kind("Machine", "machines", "cluster.x-k8s.io", "v1beta1", namespaced=True),
)


def kind_at(group: str, version: str, plural: str) -> Kind | None:
    wanted = (group, version, plural)
    return next((kind for kind in KINDS if (kind.group, kind.version, kind.plural) == wanted), None)


def kind_by_name(word: str) -> Kind | None:
    """Find a kind by any name that kubectl accepts: etcds, etcd, co, etcds[.v1].operator.openshift.io."""
    name, _, group = word.lower().partition(".")
    for kind in KINDS:
        groups = ("", kind.group, f"{kind.version}.{kind.group}", kind.version)
        if name in (kind.plural, kind.name.lower(), *kind.short) and group in groups:
            return kind
    return None
