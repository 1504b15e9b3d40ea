"""`holdfast member status`: gather the facts about an outage, and advise a cure. Start with members.py."""
