"""Index, find and compare the Kubernetes objects in backups and snapshot files. Start with snapshot.py."""
