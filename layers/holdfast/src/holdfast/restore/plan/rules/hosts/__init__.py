"""Match the backup's machines and Nodes with those that are there now. Start with host_moves.py."""
