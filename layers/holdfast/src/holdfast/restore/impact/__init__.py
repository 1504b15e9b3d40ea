"""Compare a backup with the present, to show what a restore undoes. Start with undoes.py."""
