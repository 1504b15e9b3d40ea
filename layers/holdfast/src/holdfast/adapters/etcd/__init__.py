"""Access to a running etcd through its gRPC API. Start with base.py."""

import os

# gRPC's C core logs to stderr, including handshake failures that our errors already report. It reads this variable
# once, so the variable must be set before grpc is imported. Set it to DEBUG to see gRPC's logs.
os.environ.setdefault("GRPC_VERBOSITY", "NONE")
