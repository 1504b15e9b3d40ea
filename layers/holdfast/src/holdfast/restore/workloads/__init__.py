"""The state that a restore replaces: its emergency backup, the facts that stay, and what is undone."""
