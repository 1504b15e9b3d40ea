"""A throw-away etcd and kube-apiserver on this machine, for restore drills. Start with base.py."""
