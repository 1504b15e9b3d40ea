"""State kept between runs: specs, leases and run records. Backups remain usable if it is lost. Start with base.py."""
