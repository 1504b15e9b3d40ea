"""Look up secrets by name. A cluster spec contains only a secret's name; only these adapters see its value.

Start with base.py.
"""
