"""What the nodes have reported, and the quorum that follows from it. Start with observed_cluster.py."""
