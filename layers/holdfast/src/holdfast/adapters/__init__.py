"""Everything that touches the outside world: storage, state, nodes, etcd and AWS. Start with storage/base.py.

Each folder's base.py is the contract that the features use. Only runtime/wiring imports the implementations beside it.
"""
