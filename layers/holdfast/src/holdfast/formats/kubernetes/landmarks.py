"""The objects whose absence `member status` notes, such as namespaces, CRDs and the workloads in kube-system."""

import re

# Their folders in etcd, with kubectl's names for them. node_scripts/etcd_facts.sh lists the same folders.
FOLDERS = {
    "namespaces": "ns",
    "apiextensions.k8s.io/customresourcedefinitions": "crd",
    "deployments/kube-system": "deployment",
    "daemonsets/kube-system": "daemonset",
    "statefulsets/kube-system": "statefulset",
    "clusterrolebindings": "clusterrolebinding",
    "minions": "node",
}
MAX_PER_FOLDER = 1000
KEY = re.compile(rb"/(?:registry|kubernetes\.io)/(%b)/([a-z0-9][a-z0-9.:-]{0,252})" % "|".join(FOLDERS).encode())
