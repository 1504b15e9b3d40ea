"""Save, replay and compare the copies of a cluster's data, and build points."""
