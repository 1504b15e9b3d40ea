"""State kept between runs: specs, leases and run records. Backups remain usable if this state is lost."""
