"""A run's events as a timeline, and its geometry on the page."""
