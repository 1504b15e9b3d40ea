"""`holdfast demo`: an end-to-end backup and restore on this machine. Start reading at `story.py`."""
