"""Holdfast: backup and restore of Kubernetes control planes, from outside the clusters."""

from holdfast.moved import install

__version__ = "0.2.0"

install()
del install
