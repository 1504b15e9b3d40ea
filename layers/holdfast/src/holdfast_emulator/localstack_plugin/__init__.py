"""Code that runs in LocalStack's process. It may import only the standard library and LocalStack's dependencies.

Start with hooks.py.

LocalStack loads these modules through the entry points in pyproject.toml. Everything that touches the
internals of LocalStack 4.14.0 or moto is in this package, so an upgrade needs changes only here.
"""
