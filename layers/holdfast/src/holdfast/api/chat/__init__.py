"""Chat commands, built on the same functions as the command line and the API. Start with requests.py."""
