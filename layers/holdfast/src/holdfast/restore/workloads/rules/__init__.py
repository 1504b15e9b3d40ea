"""Choose which live objects a restore keeps, such as pods, volumes and leaders' locks. Start with selection.py."""
