"""What `manage.py` finds in the app."""
