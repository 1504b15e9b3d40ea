"""Choose which copy of the data is restored, and say which are lost. Start with copy_choice.py."""
