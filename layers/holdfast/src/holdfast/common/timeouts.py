"""Timeouts for commands on nodes, and other limits of time that several packages share."""

from datetime import timedelta

SURVEY_S = 60
ETCD_FACTS_S = 60
BUNDLE_S = 300
RESTORE_FACTS_S = 60
# How long scripts wait for components. The kubelet scans its manifest folder every 20 s, and gives a pod 30 s to stop.
# etcd's startup probe allows about four minutes. A node becomes Ready about 40 s after its kubelet starts.
PODS_S = 300
UNIT_S = 300
ETCD_READY_S = 300
API_READY_S = 300
NODE_READY_S = 600
# How long API servers get to exit in a restore. They would wait for their watches until they are killed anyway, and the
# data that they serve is about to be replaced.
DRAIN_S = 1
# Added to a step's timeout, so that the step's script reports its own timeout instead of being killed.
TIMEOUT_MARGIN_S = 60
# How long a run locks its cluster. It exceeds the state machine's TimeoutSeconds (a test compares the two), so that a
# lease never expires during a run.
LEASE_DURATION = timedelta(hours=2)
# kube-apiserver keeps five minutes of history. A log that is further behind is about to lose writes.
MAX_LAG = timedelta(minutes=5)


def snapshot_timeout_s(size: int) -> int:
    """Return ten minutes per GiB, rounded up, with a minimum of ten minutes."""
    return 600 * max(1, -(-size // 1024**3))
