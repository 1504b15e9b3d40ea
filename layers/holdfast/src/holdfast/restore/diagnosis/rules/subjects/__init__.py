"""One module for each subject of a node's diagnosis, with its facts, its faults and their repairs.

Start with reported_node.py.
"""
