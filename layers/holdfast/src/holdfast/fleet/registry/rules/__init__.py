"""Check cluster files and the installation, and estimate their cost. Start with installation_findings.py."""
