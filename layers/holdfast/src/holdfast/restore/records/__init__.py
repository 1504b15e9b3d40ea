"""What is stored of a run: its plan, journal and history, and how far it has got. Start with journal.py."""
