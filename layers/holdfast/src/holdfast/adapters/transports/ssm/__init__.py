"""The transport that runs commands through AWS Systems Manager. Start with transport.py."""
