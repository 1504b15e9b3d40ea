"""The audit trail, and the evidence reports that are built from it."""
