"""Access to the objects of a running cluster through its Kubernetes API."""
