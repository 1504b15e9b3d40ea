"""The transport that runs commands and forwards ports through the cluster's own API. Start with transport.py."""
