"""How a command or a file reaches a node. Start with base.py."""
