"""Values to JSON and back, checked by reading them again."""
