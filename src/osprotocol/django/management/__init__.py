"""The package in which Django looks for the app's management commands."""
