"""The HTTP API: a route calls a feature, and returns its result or a problem document. Start with app.py."""
