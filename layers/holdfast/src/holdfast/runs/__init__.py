"""What every run needs: its services, lease, progress and permission. Start with services.py."""
