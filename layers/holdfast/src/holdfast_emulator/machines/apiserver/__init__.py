"""A test double for kube-apiserver, which a machine's kubelet starts with the flags in its manifest.

Start with handler.py.

It serves TLS with the node's certificates, and authenticates client certificates of system:masters (with impersonation)
and system:nodes. It stores objects in etcd (--etcd-servers, --etcd-prefix) under the same keys as Kubernetes. Reads are
linearizable and go to the first reachable member; /readyz fails if such a read fails.

The Kubernetes and OpenShift kinds in kinds.py support get, list with selectors, watch, create, replace, merge patch,
delete with finalizers, the status and approval subresources, version conflicts, generations, tables and discovery.
tests/contract/test_openshift_api.py compares this behaviour with that of a real API server.

Not implemented: schema validation, admission, strategic and JSON patches, pagination, server-side apply, pod grace
periods, encryption, garbage collection, RBAC and controllers. It writes JSON instead of protobuf. If a real server
stored an object as protobuf, the double reads only its name and, for a ConfigMap, its data.

A node is Ready while its lease is newer than --node-monitor-grace-period (40s). A node without a lease keeps its stored
status.

It imports only the standard library, because a machine has nothing but Python and these sources.
"""
