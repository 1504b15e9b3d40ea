"""The only package that imports concrete adapters. Adapters that depend on a cluster's storage are in stores.py."""

from holdfast.runtime.wiring.services import AwsServices

__all__ = ["AwsServices"]
