"""Pure helpers that several features share. Start with naming.py, which builds every id and key in a bucket."""
