"""Build the adapters that the features use. No other package imports their implementations. Start with services.py."""

from holdfast.runtime.wiring.services import AwsServices

__all__ = ["AwsServices"]
