# The permissions of the transport `kubernetes`. Bind the roles of your `via` to one ServiceAccount.
#
# For `via: port-forward`, in etcd's namespace: kube-system, openshift-etcd, or `transport.etcd_namespace`.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: holdfast-port-forward
  namespace: kube-system
rules:
  - apiGroups: [""]
    resources: ["pods"]
    verbs: ["list"]
  - apiGroups: [""]
    resources: ["pods/portforward"]
    verbs: ["get", "create"]
---
# For `via: exec` and `via: pod`, this Role in `transport.namespace`, and the ClusterRole below. If etcd runs in another
# namespace, `exec` also needs permission to list `pods` and use `pods/exec` there.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: holdfast-pod
  namespace: kube-system
rules:
  - apiGroups: [""]
    resources: ["pods"]
    verbs: ["get", "list", "create", "delete"]
  - apiGroups: [""]
    resources: ["pods/exec"]
    verbs: ["get", "create"]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: holdfast-nodes
rules:
  - apiGroups: [""]
    resources: ["nodes"]
    verbs: ["get", "list"]
