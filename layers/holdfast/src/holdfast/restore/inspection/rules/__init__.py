"""What the nodes have reported, and the quorum that follows from it."""
