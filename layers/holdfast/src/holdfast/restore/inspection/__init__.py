"""Query the nodes for the facts that a diagnosis and a plan need. Start with observe.py."""
