"""Everything that touches the outside world: storage, state, nodes, etcd and AWS. In each folder, start with base.py.

That file is the contract which the features use. Only runtime/wiring imports the implementations beside it.
"""
