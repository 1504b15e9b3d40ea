"""Find the data to restore: save, replay and compare the copies of a cluster's data. Start with source_search.py."""
