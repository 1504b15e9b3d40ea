"""Access to the objects of a running cluster through its Kubernetes API. Start with cluster.py."""
