"""Checks of the installation: stack, stores, network and buckets."""
