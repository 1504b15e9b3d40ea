"""RKE2 uses the K3s scripts with a different binary and folder. Its etcd runs in a static pod."""

from holdfast.distributions.k3s.distribution import K3s


class Rke2(K3s):
    name = "rke2"
    admin_kubeconfig = "/etc/rancher/rke2/rke2.yaml"
