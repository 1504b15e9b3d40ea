"""Parts of the report of node_scripts/health.sh, for doubles of nodes."""

_TESTS = ("endpoint", "pods", "configmaps", "kube-scheduler", "kube-controller-manager", "node")
PASSED_PROOFS = {name: {"state": "passed"} for name in _TESTS}
