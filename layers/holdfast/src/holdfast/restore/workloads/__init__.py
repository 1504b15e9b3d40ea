"""Keep the applications running: merge the live pods, Nodes and volumes into the backup.

Start with merged_snapshot.py.
"""
