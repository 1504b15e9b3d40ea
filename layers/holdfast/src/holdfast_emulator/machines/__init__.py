"""Control-plane machines in Linux namespaces, for tests, the demo and benchmarks. Not for production.

Start with machine.py.
"""
