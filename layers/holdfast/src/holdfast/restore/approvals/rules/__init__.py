"""Who may approve a plan, and whether that approval still holds. Start with gate.py."""
