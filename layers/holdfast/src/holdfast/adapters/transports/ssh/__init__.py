"""The transport that runs commands over SSH."""
