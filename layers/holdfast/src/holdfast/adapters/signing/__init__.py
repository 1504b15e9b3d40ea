"""The key that signs manifests and evidence reports, and the trusted public keys. Start with base.py."""
