"""The Kubernetes objects in backups and snapshot files."""
