"""Build and sign the evidence reports, from the audit trail in runs/audit. Start with report.py."""
