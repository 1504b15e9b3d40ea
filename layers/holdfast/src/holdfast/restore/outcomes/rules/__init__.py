"""Whether a restore has succeeded, and what to do if it has not. Start with restored_data.py."""
