"""The transport that runs commands over SSH. Start with transport.py."""
