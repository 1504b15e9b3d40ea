"""Read the clusters that Rancher manages, and request snapshots and restores from it. Start with base.py.

Only client.py does I/O. The object formats of each release come from Rancher's source (pkg/apis, pkg/capr/planner, and
pkg/controllers/management for RKE1). None of this was tested against a real Rancher.
"""
