"""Where Holdfast runs: in Lambda, or in one process on a data folder. Start with handler.py."""
